"""Scenarios that schedule many pods in order, including those for the real cycle's node sampling."""

from __future__ import annotations

from tools.recorder.scenarios import api, constraints, draw, storage_api
from tools.recorder.scenarios.api import (
    BETA_REGION,
    BETA_ZONE,
    REGION,
    ZONE,
    Json,
    name_of,
    names_of,
    present,
    set_requests,
)
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.storage_api import CSI_DRIVER


def mixed(rng: Rng) -> Json:
    """Cover a few pods with mixed constraints, applying every placement and preemption."""
    nodes = draw.nodes(rng, 3, 8, tainted=0.15, images=0.2)
    bound = draw.bound_pods(rng, nodes, 2, 12)
    pods = []
    for index in rng.indexes(4, 14):
        pod = draw.pod(rng, f"p{index}", namespace=rng.pick("default", "prod"))
        constraints.add_spread(rng, pod, 0.3)
        constraints.add_pod_affinity(rng, pod, 0.3)
        constraints.add_tolerations(rng, pod, 0.3)
        if rng.chance(0.2):
            pod["spec"]["priorityClassName"] = "high"
        constraints.add_host_ports(rng, pod, 0.1)
        pods.append(pod)
    return api.scenario([*draw.namespaces(rng), *nodes, api.priority_class(), *bound], pods, simulate=True)


def large_mixed(rng: Rng) -> Json:
    """Cover over a hundred pods with mixed constraints, volumes, PDBs, and nominations."""
    nodes = draw.nodes(rng, 30, 40, tainted=0.12, images=0.1, hostname=0.99)
    objects = _storage_and_policies(rng, nodes)
    existing = draw.bound_pods(rng, nodes, 60, 120)
    for pod in existing:
        constraints.add_pod_affinity(rng, pod, 0.15)
    for index in range(3):
        nominated = draw.pod(rng, f"nom{index}", priority=rng.pick(50, 2000), no_requests=0)
        nominated["status"] = {"phase": "Pending", "nominatedNodeName": draw.name_from(rng, nodes)}
        existing.append(nominated)
    pods = []
    for index in rng.indexes(120, 150):
        namespace = rng.pick("default", "default", "prod")
        pod = draw.pod(rng, f"p{index:03d}", namespace=namespace, no_requests=0.25)
        constraints.add_spread(rng, pod, 0.3)
        constraints.add_pod_affinity(rng, pod, 0.25)
        constraints.add_tolerations(rng, pod, 0.3)
        if rng.chance(0.2):
            pod["spec"]["priorityClassName"] = rng.pick("high", "mid")
            set_requests(pod, cpu=rng.pick("1", "2", "3"), memory="1Gi")
        if rng.chance(0.15):
            pvc = storage_api.pvc(
                f"c{index}",
                mode=rng.pick("ReadWriteOnce", "ReadWriteOncePod"),
                class_name=rng.pick("wffc", "local"),
                size=rng.pick("1Gi", "5Gi"),
                namespace=namespace,
                uid=f"c{index}",
            )
            objects.append(pvc)
            pod["spec"]["volumes"] = [storage_api.pvc_volume(name_of(pvc))]
        if rng.chance(0.03):
            pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes)}
        constraints.add_host_ports(rng, pod, 0.05)
        pods.append(pod)
    return api.scenario(draw.namespaces(rng) + nodes + objects + existing, pods, simulate=True)


def _storage_and_policies(rng: Rng, nodes: list[Json]) -> list[Json]:
    objects = [api.priority_class(), api.priority_class("mid", 50), *storage_api.dynamic_and_local_classes()]
    for node_name in names_of(nodes):
        objects.append(storage_api.csi_node(node_name, {CSI_DRIVER: rng.pick(1, 2, 5)}, topologyKeys=[]))
        if rng.chance(0.4):
            objects.append(storage_api.local_pv(f"l-{node_name}", rng.pick("2Gi", "10Gi"), node_name, "/m"))
    for index in range(3):
        namespace = rng.pick("default", "prod")
        objects.append(api.pdb(f"pdb{index}", constraints.label_selector(rng), rng.pick(0, 1, 3), namespace))
    return objects


def _constrained_pod(rng: Rng, name: str) -> Json:
    pod = draw.pod(rng, name)
    constraints.add_spread(rng, pod, 0.2)
    constraints.add_pod_affinity(rng, pod, 0.15)
    constraints.add_tolerations(rng, pod, 0.2)
    return pod


def native_cycle(rng: Rng) -> Json:
    """Cover the real cycle's sampling, start node rotation, and tie-break. One worker keeps it deterministic."""
    count = rng.pick(5, 20, 99, 130, 200, 260)
    nodes = draw.nodes(rng, count, count, tainted=0.1, images=0.05)
    bound = draw.bound_pods(rng, nodes, 0, 30)
    pods = [_constrained_pod(rng, f"p{index}") for index in rng.indexes(10, 30)]
    config = api.config(parallelism=1)
    if rng.chance(0.4):
        config["percentageOfNodesToScore"] = rng.pick(1, 10, 40, 70, 100)
    return api.scenario(nodes + bound, pods, config, native=True)


def large_native_cycle(rng: Rng) -> Json:
    """Cover the real cycle with hundreds of pods on up to 1,500 nodes."""
    count = rng.pick(300, 500, 800, 1200, 1500)
    nodes = draw.nodes(rng, count, count, tainted=0.1, images=0.02)
    bound = draw.bound_pods(rng, nodes, 100, 300)
    pods = []
    for index in rng.indexes(200, 400):
        pod = _constrained_pod(rng, f"p{index:03d}")
        constraints.add_node_affinity(rng, pod, 0.15)
        pods.append(pod)
    config = api.config(parallelism=1)
    if rng.chance(0.4):
        config["percentageOfNodesToScore"] = rng.pick(1, 10, 40, 100)
    return api.scenario([*nodes, api.service("s", {"app": "web"}), *bound], pods, config, native=True)


def zone_order(rng: Rng) -> Json:
    """Cover the node order by stable and beta zone labels, and profiles that share the start node rotation."""
    count = rng.pick(40, 120, 150, 260)
    nodes = draw.nodes(rng, count, count, tainted=0.05, zoned=False, images=0.1)
    for node in nodes:
        labels = node["metadata"]["labels"]
        labels.pop(REGION, None)
        if rng.chance(0.8):
            labels[rng.choice([ZONE] * 4 + [BETA_ZONE])] = rng.pick("z1", "z2", "z3", "z4", "")
        if rng.chance(0.6):
            labels[rng.choice([REGION] * 4 + [BETA_REGION])] = rng.pick("r1", "r2", "")
        if rng.chance(0.1):
            labels[BETA_ZONE] = rng.pick("z1", "zb")
    bound = draw.bound_pods(rng, nodes, 0, 30)
    pods = []
    for index in rng.indexes(10, 40):
        pod = draw.pod(rng, f"p{index}", namespace=rng.pick("default", "prod"))
        if rng.chance(0.3):
            pod["spec"]["schedulerName"] = rng.pick("second", "default-scheduler")
        constraints.add_spread(rng, pod, 0.2)
        constraints.add_pod_affinity(rng, pod, 0.15)
        if rng.chance(0.05):
            pod["spec"]["priority"] = 10
        pods.append(pod)
    config = api.config(_sampling_profile(rng, "default-scheduler"), _sampling_profile(rng, "second"), parallelism=1)
    if rng.chance(0.3):
        config["percentageOfNodesToScore"] = rng.pick(5, 50, 100)
    return api.scenario(nodes + bound, pods, config, native=True)


def _sampling_profile(rng: Rng, name: str) -> Json:
    percentage = rng.pick(0, 1, 30, 100) if rng.chance(0.4) else None
    plugins = rng.optional(0.2, score=api.disable("*")) | rng.optional(0.1, filter=api.disable("*"))
    return api.profile(plugins, name=name) | present(percentageOfNodesToScore=percentage)


def sampling(rng: Rng) -> Json:
    """Cover the real cycle on more nodes than it samples, some of which are too small."""
    small_share = rng.pick(0.05, 0.2, 0.3)
    nodes = [
        api.node(
            f"n{index:03d}",
            "1" if rng.chance(small_share) else rng.pick("4", "8", "16"),
            labels={ZONE: f"z{index % 3}"},
        )
        for index in rng.indexes(130, 190)
    ]
    pods = [api.pod(f"p{index}", rng.pick("500m", "2", "2", "3"), "1Gi") for index in range(8)]
    return api.scenario(nodes, pods, native=True)
