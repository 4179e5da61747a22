"""Scenarios for the choice of preemption victims."""

from __future__ import annotations

from tools.recorder.scenarios import api, constraints, device_api, draw, draw_small, storage_api
from tools.recorder.scenarios.api import (
    FEBRUARY,
    JANUARY,
    Json,
    names_of,
    set_requests,
)
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.storage_api import CSI_DRIVER


def basic(rng: Rng) -> Json:
    """Cover victim priorities, PDBs, preemption policies, default PriorityClasses, and a nominated pod."""
    nodes = draw.nodes(rng, 2, 7, tainted=0.12, extended=0.3)
    for node in nodes:
        cpu = rng.pick("2", "3", "4")
        for field in ("capacity", "allocatable"):
            node["status"][field].update(cpu=cpu, memory="8Gi")
    existing: list[Json] = []
    for node_name in names_of(nodes):
        for _ in rng.indexes(1, 6):
            existing.append(_basic_victim(rng, f"e{len(existing)}", node_name))
    objects = []
    for index in rng.indexes(0, 3):
        pdb = _pdb(rng, index, [0, 0, 1, 2])
        if rng.chance(0.15):
            pdb["status"]["disruptedPods"] = {f"e{rng.randint(0, len(existing))}": FEBRUARY}
        objects.append(pdb)
    objects += [api.priority_class(), api.priority_class("polite", policy="Never")]
    if rng.chance(0.3):
        objects.append(api.priority_class("std", rng.pick(5, 60), globalDefault=True))
    if rng.chance(0.2):
        nominated = draw.pod(rng, "nominated", priority=rng.pick(50, 2000), no_requests=0)
        set_requests(nominated, cpu="1", memory="512Mi")
        nominated["status"] = {"phase": "Pending", "nominatedNodeName": draw.name_from(rng, nodes)}
        existing.append(nominated)
    pods = [_basic_preemptor(rng, f"p{index}") for index in rng.indexes(1, 2)]
    return api.scenario(draw.namespaces(rng) + nodes + objects + existing, pods, simulate=rng.chance(0.4))


def _pdb(rng: Rng, index: int, allowed_options: list[int]) -> Json:
    namespace = rng.pick("default", "default", "prod")
    return api.pdb(f"pdb{index}", constraints.label_selector(rng), rng.choice(allowed_options), namespace)


def _basic_victim(rng: Rng, name: str, node_name: str) -> Json:
    pod = draw.pod(
        rng,
        name,
        node_name=node_name,
        namespace=None,
        priority=rng.pick(-10, 0, 0, 10, 50, 100, 500),
        no_requests=0.05,
        init=0.03,
        two_containers=0.1,
        extended=0.15,
    )
    for container in pod["spec"]["containers"]:
        container["resources"] = {
            "requests": {"cpu": rng.pick("300m", "500m", "700m", "1"), "memory": rng.pick("256Mi", "512Mi", "1Gi")}
        }
    pod["status"] = draw.running_status(rng)
    if rng.chance(0.07):
        api.terminate(pod)
    constraints.add_pod_affinity(rng, pod, 0.12, required=0.8, preferred=0.1)
    constraints.add_host_ports(rng, pod, 0.08)
    return pod


def _basic_preemptor(rng: Rng, name: str) -> Json:
    pod = draw.pod(rng, name, no_requests=0, init=0.05, extended=0.15)
    set_requests(pod, cpu=rng.pick("1", "1500m", "2", "3", "900m"), memory=rng.pick("512Mi", "2Gi", "4Gi"))
    roll = rng.random()
    if roll < 0.7:
        pod["spec"]["priorityClassName"] = "high"
    elif roll < 0.76:
        pod["spec"]["priorityClassName"] = "polite"
    elif roll < 0.92:
        pod["spec"]["priority"] = rng.pick(10, 50, 100)
    constraints.add_spread(rng, pod, 0.2)
    constraints.add_pod_affinity(rng, pod, 0.25, required=0.9, preferred=0.1)
    constraints.add_host_ports(rng, pod, 0.1)
    constraints.add_tolerations(rng, pod, 0.2)
    return pod


def tied_candidates(rng: Rng) -> Json:
    """Cover tied candidate nodes, overlapping PDBs, terminating victims, ReadWriteOncePod volumes, and nominations."""
    nodes = draw.nodes(rng, 3, 12, tainted=0.05, cordoned=0.02, extended=0.1, hostname=1)
    uniform = rng.chance(0.5)
    for node in nodes:
        capacity = node["status"]["capacity"]
        capacity.update(cpu="4" if uniform else rng.pick("3", "4"), memory="8Gi", pods=rng.pick("110", "110", "5"))
        node["status"]["allocatable"].update(capacity, cpu="4" if uniform else rng.pick("3", "4"))
    objects = [
        api.priority_class(),
        api.priority_class("higher", 5000),
        storage_api.storage_class("wffc"),
        device_api.device_class(expression=None),
    ]
    existing: list[Json] = []
    for node_name in names_of(nodes):
        for _ in range(rng.pick(2, 3, 4, 4, 8, 15)):
            pod = _tied_victim(rng, f"e{len(existing)}", node_name, uniform)
            existing.append(pod)
            if rng.chance(0.1):
                objects += _add_exclusive_volume(pod, f"v{len(existing)}")
            constraints.add_host_ports(rng, pod, 0.08)
            constraints.add_pod_affinity(rng, pod, 0.1, required=0.8, preferred=0.1)
    objects += [
        storage_api.csi_node(name, {CSI_DRIVER: rng.pick(1, 2)}, topologyKeys=[])
        for name in names_of(nodes)
        if rng.chance(0.5)
    ]
    objects += [_pdb(rng, index, [0, 0, 1, 1, 2, 3]) for index in rng.indexes(0, 5)]
    for index in rng.indexes(0, 3):
        nominated = draw.pod(rng, f"nom{index}", priority=rng.pick(5, 50, 2000, 1000), no_requests=0, init=0)
        set_requests(nominated, cpu=rng.pick("1", "2"), memory="512Mi")
        nominated["status"] = {"phase": "Pending", "nominatedNodeName": draw.name_from(rng, nodes)}
        existing.append(nominated)
    pvcs = [pvc for pvc in api.of_kind(objects, "PersistentVolumeClaim") if pvc["metadata"]["namespace"] == "default"]
    pods = [_tied_preemptor(rng, f"p{index}", nodes, pvcs) for index in rng.indexes(1, 4)]
    return api.scenario(draw.namespaces(rng) + nodes + objects + existing, pods, simulate=rng.chance(0.5))


def _tied_victim(rng: Rng, name: str, node_name: str, uniform: bool) -> Json:
    priority = rng.pick(0, 0, 0, 10, 10, 100) if rng.chance(0.6) else 0
    pod = draw.pod(
        rng,
        name,
        node_name=node_name,
        namespace=None,
        priority=priority,
        no_requests=0,
        init=0,
        two_containers=0,
        extended=0,
    )
    set_requests(pod, cpu="1" if uniform else rng.pick("500m", "1", "250m"), memory=rng.pick("256Mi", "512Mi"))
    pod["status"] = {"phase": "Running"}
    if rng.chance(0.8):
        pod["status"]["startTime"] = rng.pick(JANUARY, JANUARY, "2026-01-02T00:00:00Z", "2026-01-03T10:00:00Z")
    if rng.chance(0.08):
        api.terminate(pod)
        if rng.chance(0.6):
            pod["status"]["conditions"] = [
                api.condition("DisruptionTarget", rng.pick("PreemptionByScheduler", "EvictionByEvictionAPI"))
            ]
    return pod


def _add_exclusive_volume(pod: Json, name: str) -> list[Json]:
    """Give the pod a ReadWriteOncePod volume, and return its PersistentVolume and PVC."""
    pod["spec"]["volumes"] = [storage_api.pvc_volume(name)]
    pv = storage_api.pv(name, "wffc", modes=["ReadWriteOncePod"], csi=storage_api.csi_source(name))
    return [pv, storage_api.bind_new_pvc(pv, name, namespace=pod["metadata"]["namespace"], uid=name)]


def _tied_preemptor(rng: Rng, name: str, nodes: list[Json], pvcs: list[Json]) -> Json:
    pod = draw.pod(rng, name, no_requests=0, init=0.05, two_containers=0.1, extended=0)
    set_requests(pod, cpu=rng.pick("1", "1500m", "2", "3"), memory=rng.pick("512Mi", "2Gi"))
    pod["spec"]["priorityClassName"] = rng.pick("high", "high", "higher")
    if pvcs and rng.chance(0.3):
        pod["spec"]["volumes"] = [storage_api.pvc_volume(draw.name_from(rng, pvcs))]
    constraints.add_spread(rng, pod, 0.15)
    constraints.add_pod_affinity(rng, pod, 0.2, required=0.9, preferred=0.1)
    constraints.add_host_ports(rng, pod, 0.1)
    if rng.chance(0.2):
        pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes)}
    return pod


def _sized_containers(cpu: str, memory: str | None = None) -> list[Json]:
    return [api.container("c", image="x", cpu=cpu, memory=memory)]


def event_messages(rng: Rng) -> Json:
    """Cover the preemption part of the FailedScheduling event, and victims without a start time."""
    nodes = draw_small.nodes(rng, 1, 3, cpu="4")
    for node in nodes:
        node["status"]["allocatable"]["pods"] = "110"
    bound = []
    for index in rng.indexes(4, 12):
        pod = draw_small.pod(
            rng,
            f"e{index}",
            draw.name_from(rng, nodes),
            priority=rng.pick(0, 0, 1, -3),
            containers=_sized_containers(rng.pick("500m", "1", "1")),
        )
        if rng.chance(0.4):
            pod["status"]["startTime"] = f"2026-01-0{rng.randint(1, 9)}T00:00:00Z"
        bound.append(pod)
    pdbs = [api.pdb(f"b{index}", api.match_app(rng.pick("web", "db")), rng.pick(0, 1)) for index in rng.indexes(0, 2)]
    pods = [
        draw_small.pod(
            rng, f"p{index}", priority=100, containers=_sized_containers(rng.pick("1", "2", "3", "3500m", "9"))
        )
        for index in range(3)
    ]
    if rng.chance(0.2):
        pods[0]["spec"]["preemptionPolicy"] = "Never"
    config = None
    if rng.chance(0.25):
        config = api.plugin_config({"postFilter": api.disable(rng.pick("DynamicResources", "DefaultPreemption"))})
    return api.scenario(nodes + bound + pdbs, pods, config, simulate=rng.chance(0.4))


def victim_order(rng: Rng) -> Json:
    """Cover equally important victims, victims without labels, and PDBs with empty or negative selectors."""
    nodes = draw_small.two_zone_nodes(rng, 1, 4, cpus=["4"])
    bound = []
    for node_name in names_of(nodes):
        count = rng.pick(2, 4, 4, 8, 16)
        for index in range(count):
            pod = api.pod(
                f"{node_name}-{index}",
                f"{4000 // count}m",
                node_name=node_name,
                priority=rng.pick(0, 0, 0, 5),
                started=api.start_time(rng.pick(0, 0, 1)),
                namespace=rng.pick("default", "default", "default", "other"),
            )
            pod["metadata"].update(
                uid=f"{rng.getrandbits(48):012x}", labels=rng.pick({}, {"app": "web"}, {"app": "db"})
            )
            if rng.chance(0.35):
                del pod["status"]["startTime"]
            bound.append(pod)
    selectors = [
        {},
        {},
        None,
        api.match_app("web"),
        api.match_expression("app", "DoesNotExist"),
        api.match_expression("app", "NotIn", ["db"]),
    ]
    pdbs = [
        api.max_unavailable_pdb(f"b{index}", rng.choice(selectors), rng.pick(0, 0, 1, 3))
        for index in range(rng.pick(0, 1, 1, 2))
    ]
    pods = [
        api.pod(f"p{index}", rng.pick("500m", "1", "2", "3"), priority=rng.pick(3, 100, 100)) for index in range(3)
    ]
    return api.scenario(nodes + bound + pdbs, pods, simulate=rng.chance(0.4))


def deferred_resize(rng: Rng) -> Json:
    """Cover the alpha version of preemption for a deferred resize, with the resized pods as candidates."""
    nodes = draw_small.nodes(rng, 1, 3, cpu="4")
    for node in nodes:
        if rng.chance(0.3):
            node["spec"]["podPreemptionPolicy"] = rng.optional(0.5, disableResizePreemption=["AllPods"])
        node["status"]["allocatable"]["pods"] = rng.pick("110", "110", "3")
    bound = [
        draw_small.pod(
            rng,
            f"e{index}",
            draw.name_from(rng, nodes),
            priority=rng.pick(0, 1, 200),
            containers=_sized_containers(rng.pick("500m", "1", "2")),
        )
        for index in rng.indexes(1, 6)
    ]
    for pod in bound:
        pod["status"]["startTime"] = f"2026-01-01T00:0{rng.randint(0, 9)}:00Z"
    pods = []
    for index in range(2):
        pod = draw_small.pod(
            rng,
            f"p{index}",
            draw.name_from(rng, nodes),
            priority=rng.pick(0, 100),
            containers=_sized_containers(rng.pick("1", "2", "3", "9"), "1Gi"),
        )
        pod["status"]["conditions"] = [
            api.condition("PodResizePending", rng.pick("Deferred", "Deferred", "Infeasible"))
        ]
        pod["status"]["containerStatuses"] = [api.container_status("c", {"cpu": "500m", "memory": "1Gi"})]
        if rng.chance(0.4):
            pod["spec"]["nodeSelector"] = {"disk": "none"}
        pods.append(pod)
    # A resized pod has only one possible node, which the real cycle does not score.
    config = api.plugin_config({"preScore": api.disable("*"), "score": api.disable("*")})
    gates = None if rng.chance(0.15) else {"InPlacePodVerticalScalingSchedulerPreemption": True}
    return api.scenario(nodes + bound + pods, pods, config, gates)
