"""Builders of objects that a controller has created, and of random clusters that run them."""

import random

from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationSpec
from tests.support import manifests as m
from tests.support.whatif import CONFIGURATION, objects


def owned(obj, owner, day=1):
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"name": owner["metadata"]["name"]}
    created = f"2026-01-{day:02}T00:00:00Z"
    obj["metadata"] |= {"ownerReferences": [reference | {"controller": True}], "creationTimestamp": created}
    return obj


def running(owner, name, spec, node="a1", labels=None):
    """Return a pod of a workload. It is pending if `node` is empty."""
    pod = m.pod(name, spec | {"nodeName": node}) | {"status": {"phase": "Running" if node else "Pending"}}
    pod["metadata"]["labels"] = owner["spec"]["template"]["metadata"]["labels"] | (labels or {})
    return owned(pod, owner)


def on_nodes(deployment, *nodes):
    name = deployment["metadata"]["name"]
    spec = deployment["spec"]["template"]["spec"]
    replica_set = owned(m.workload("ReplicaSet", f"{name}-1", spec, replicas=len(nodes)), deployment)
    replica_set["spec"] |= {key: deployment["spec"][key] for key in ("selector", "template")}
    return [deployment, replica_set, *(running(replica_set, f"{name}-1-{n}", spec, n) for n in nodes)]


def random_spec(rng, name, image):
    constraints = rng.choice(
        [{}, {}, m.zone_spread(name), m.one_per_node(name), {"nodeSelector": {m.ZONE: rng.choice("abc")}}]
    )
    return m.pod_spec(rng.choice([100, 250, 500, 900, 1500, 2500]), image=image, **constraints)


def random_question(seed):
    """Return a cluster that is 20% to 80% full, and a release or drain for it."""
    rng = random.Random(seed)
    free = {f"n{i}": rng.choice([4000, 8000]) for i in range(rng.randint(4, 14))}
    cluster = [m.node(name, "abc"[i % 3], cpu) for i, (name, cpu) in enumerate(free.items())]
    zone_of = {name: "abc"[i % 3] for i, name in enumerate(free)}
    spare = sum(free.values()) * rng.uniform(0.2, 0.8)
    deployments = []
    for index in range(60):
        name = f"app{index}"
        spec = random_spec(rng, name, "example.com/app:1")
        zone = spec.get("nodeSelector", {}).get(m.ZONE)
        cpu = m.cpu_request(spec)
        nodes = [node for node in free if free[node] >= cpu and zone in (None, zone_of[node])]
        nodes = rng.sample(nodes, min(len(nodes), rng.randint(1, 3)))
        if sum(free.values()) <= spare or not nodes:
            continue
        deployment = m.deployment(name, len(nodes), spec)
        replica_set = owned(m.workload("ReplicaSet", f"{name}-1", spec, replicas=len(nodes)), deployment)
        replica_set["spec"] |= {key: deployment["spec"][key] for key in ("selector", "template")}
        cluster += [deployment, replica_set, *(running(replica_set, f"{name}-1-{n}", spec, n) for n in nodes)]
        free |= {node: free[node] - cpu for node in nodes}
        deployments.append(name)
    session = Session(objects(cluster), CONFIGURATION)
    if rng.random() < 0.4:
        node = rng.choice(list(free))
        return Question(lambda s, options, spec: drain(s, options, [node], spec=spec)), session, SimulationSpec()
    names = rng.sample([*deployments, "new0", "new1"], rng.randint(1, 3))
    release = [m.deployment(name, rng.randint(1, 4), random_spec(rng, name, "example.com/app:2")) for name in names]
    return Question(), session, SimulationSpec(objects(release))
