"""Carry out the plan that keeps today's safety, and then lose each node of the pool in turn."""

import json
import random

import pytest

from tests.e2e import convergence
from tests.support import manifests as m
from tests.support import node_agents
from tests.support.cases import labeled
from tests.support.node_pools import TYPE, shape

CPUS = {"small": 2, "medium": 4, "large": 8}


def random_workloads(rng, node_count):
    """Return workloads that request 30% to 45% of a pool of medium nodes."""
    objects = [m.storage_class(), m.workload("DaemonSet", "agent", m.pod_spec(rng.choice([50, 150])))]
    if rng.random() < 0.4:
        objects.append(m.stateful_set("db", rng.randint(1, 2), m.pod_spec(600), zonal=True))
    cpu_left = 4000 * node_count * rng.uniform(0.3, 0.45)
    while cpu_left > 800:
        name = f"app{len(objects)}"
        cpu = rng.choice([300, 500, 700, 900, 1300, 1700])
        replicas = min(rng.randint(1, 4), max(int(cpu_left // cpu), 1))
        rules = rng.choice([{}, {}, m.zone_spread(name), m.one_per_node(name) if replicas < 4 else {}])
        objects.append(m.deployment(name, replicas, m.pod_spec(cpu, **rules)))
        if replicas > 1 and rng.random() < 0.2:
            objects.append(m.pdb(name, maxUnavailable=1))
        cpu_left -= cpu * replicas
    return objects


def write_catalogue(rng, path):
    shapes = [shape(name, cpus, round(cpus * rng.uniform(0.03, 0.06), 3)) for name, cpus in CPUS.items()]
    path.write_text(json.dumps({"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}))
    return str(path)


def pool_node(name, zone, node_type):
    return labeled(m.node(name, zone, 1000 * CPUS[node_type]), {TYPE: node_type})


def register(cluster, *nodes):
    for node in nodes:
        cluster.plane.request("POST", "/api/v1/nodes", node)
    cluster.wait("ready nodes", lambda: "not-ready" not in json.dumps(cluster.plane.items("/api/v1/nodes")))
    cluster.settle()


def set_cordon(cluster, names, *, cordoned):
    for name in names:
        cluster.plane.request("PATCH", f"/api/v1/nodes/{name}", {"spec": {"unschedulable": cordoned}})
    convergence.sync_scheduler(cluster.plane)


def replicas(cluster):
    return {pod["metadata"]["uid"]: pod for pod in cluster.pods() if pod["metadata"]["labels"]["app"] != "agent"}


def pending_apps(cluster):
    cluster.settle()
    return {pod["metadata"]["labels"]["app"] for pod in replicas(cluster).values() if "nodeName" not in pod["spec"]}


def carry_out(cluster, plan, nodes):
    """Add, drain and delete nodes as a plan says, and return the nodes that are left."""
    added = []
    if plan["kind"] == "NodePlan":
        rounds = [plan["replacement"]["removed"]]
        for group in plan["nodes"]:
            added += [
                pool_node(f"{group['zone']}-new{n}", group["zone"], group["shape"]) for n in range(group["count"])
            ]
    else:
        rounds = [[node["name"] for node in plan["nodes"] if node["round"] == n + 1] for n in range(plan["rounds"])]
    register(cluster, *added)
    for names in rounds:
        set_cordon(cluster, names, cordoned=True)
        for name in names:
            assert cluster.drain(name) == "drained"
            cluster.delete_nodes(name)
            cluster.settle()
    removed = {name for names in rounds for name in names}
    return [node for node in [*nodes, *added] if node["metadata"]["name"] not in removed]


def restore(cluster, node, others, pods_before):
    """Bring a lost node back with its pods. An empty one would make the next loss too easy."""
    name = node["metadata"]["name"]
    set_cordon(cluster, others, cordoned=True)
    register(cluster, node | {"spec": {"unschedulable": True}})
    for uid, pod in replicas(cluster).items():
        if uid not in pods_before:
            node_agents.remove_pod(cluster.plane, pod)

    def bind_replacements():
        pods = replicas(cluster).values()
        unbound = [pod for pod in pods if "nodeName" not in pod["spec"]]
        for pod in unbound:
            binding = m.manifest("v1", "Binding", pod["metadata"]["name"], target={"name": name})
            cluster.plane.request("POST", f"{node_agents.pod_path(pod)}/binding", binding)
        return not unbound and len(pods) == len(pods_before)

    cluster.wait("the pods of the restored node", bind_replacements)
    set_cordon(cluster, [name, *others], cordoned=False)
    cluster.settle()


@pytest.mark.parametrize("seed", range(20))
def test_recommended_plan_survives_the_loss_of_each_node(cluster, seed):
    rng = random.Random(seed)
    zones = "abc"[: rng.randint(1, 3)]
    names = [f"{zones[index % len(zones)]}{index}" for index in range(rng.randint(6, 7))]
    nodes = [pool_node(name, name[0], "medium") for name in names]
    register(cluster, *nodes)
    cluster.apply(*random_workloads(rng, len(nodes)))
    question = ["--shrink"] if seed % 2 else ["--replace-pool", "general"]
    catalogue = write_catalogue(rng, cluster.directory / "catalogue.json")
    prediction = cluster.snapshot().predict("plan", *question, "--survive", "today", "--catalogue", catalogue)
    prediction.check(passed=True)
    safety = prediction.report["safety"]
    prediction.compare("promise", (safety["asToday"], safety["alreadyFailing"]), (True, []))

    nodes = carry_out(cluster, prediction.report, nodes)
    prediction.compare("pending after the plan", set(), pending_apps(cluster))
    left = [node["metadata"]["name"] for node in nodes]
    print(f"{names} became {left}; the bare minimum is {safety['minimum']}")
    for name, node in zip(left, nodes, strict=True):
        pods_before = replicas(cluster)
        cluster.delete_nodes(name)
        prediction.compare(f"pending after the loss of {name}", set(), pending_apps(cluster))
        assert len(replicas(cluster)) == len(pods_before)
        restore(cluster, node, [other for other in left if other != name], pods_before)
