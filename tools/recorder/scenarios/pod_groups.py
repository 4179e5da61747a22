"""Scenarios for placing PodGroups and CompositePodGroups. `alpha` selects the PodGroup API of 1.36."""

from __future__ import annotations

from tools.recorder.scenarios import api, device_api, draw
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    name_of,
    names_of,
    present,
)
from tools.recorder.scenarios.group_cluster import PREEMPTION_GATE, TOPOLOGY_GATE, GroupCluster, constrain_members
from tools.recorder.scenarios.rng import Rng


def gangs(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover minCount, partly running groups, missing PodGroups, and groups whose pods are inconsistent."""
    cluster = GroupCluster(rng, alpha=alpha)
    cluster.add_nodes(rng.randint(2, 6), ("2", "4", "4", "3920m", "8"), tainted=0.1)
    cluster.add_priority_classes({"high": 1000, "low": -10, "mid": 50})
    cluster.add_priority_classes({"highn": 1000, "nv": 0}, "Never")
    if rng.chance(0.5):
        cluster.enable(PREEMPTION_GATE)
    if rng.chance(0.2):
        cluster.enable(TOPOLOGY_GATE)
    only_workload_gate = alpha and rng.chance(0.06)
    gates_off = rng.chance(0.04)
    config = None
    schedulers = ["default-scheduler"]
    if rng.chance(0.15):
        config = api.config(api.profile(), api.profile(name="other"))
        schedulers.append("other")
    elif rng.chance(0.05):
        config = api.config(api.profile({"multiPoint": api.disable("GangScheduling")}))
    cluster.add_load(6, cpus=("500m", "1", "1500m"), priorities=(0, 0, 100, 2000))
    for index in range(rng.pick(1, 1, 2, 2, 3)):
        _add_gang(rng, cluster, f"g{index}", schedulers)
    for index in rng.indexes(0, 3):
        pod = cluster.add_pending(f"x{index}", None, rng.pick("500m", "1", "2"))
        pod["spec"] |= present(priorityClassName=rng.pick("highn", "highn", "nv", "nv", "nv", "mid", "low", None))
    if rng.chance(0.5):
        rng.shuffle(cluster.pending)
    if gates_off:
        return api.scenario(cluster.objects, cluster.pending, config, simulate=True)
    if only_workload_gate:
        cluster.gates = {"GenericWorkload": True}
    return cluster.scenario(config)


def _add_gang(rng: Rng, cluster: GroupCluster, name: str, schedulers: list[str]) -> None:
    size = rng.randint(1, 6)
    min_count = None if rng.chance(0.25) else max(1, rng.pick(size, size, size - 1, size - 2, size + 1, 1, 2))
    class_name = rng.pick(None, None, "high", "low", "mid")
    namespace = "default" if rng.chance(0.9) else "prod"
    if not rng.chance(0.05):
        cluster.add_group(name, min_count, class_name if cluster.has_group_priority else None, namespace=namespace)
    usual_cpu = rng.pick("500m", "1", "1", "1500m", "2", "3")
    members = []
    for index in range(size):
        cpu = usual_cpu if rng.chance(0.85) else rng.pick("500m", "1", "2", "5")
        memory = rng.pick(None, "512Mi", "2Gi") if rng.chance(0.3) else None
        members.append(cluster.add_pending(f"{name}-m{index}", name, cpu, class_name, memory, namespace))
    constrain_members(rng, members)
    if rng.choice(schedulers) == "other":
        for pod in members:
            pod["spec"]["schedulerName"] = "other"
    _add_inconsistency(rng, members, class_name, schedulers)
    for index in range(rng.pick(0, 0, 0, 1, 2)):
        cluster.add_running(
            f"{name}-r{index}",
            cluster.random_node_name(),
            rng.pick("500m", "1"),
            cluster.priorities[class_name],
            name,
            namespace,
        )
    if rng.chance(0.04):
        members[0]["spec"]["schedulingGroup"] = {"podGroupName": "nowhere"}


def _add_inconsistency(rng: Rng, members: list[Json], class_name: str | None, schedulers: list[str]) -> None:
    """Sometimes give one pod another scheduler, a scheduling gate, another priority, or another preemption policy."""
    last_spec = members[-1]["spec"]
    roll = rng.random()
    if roll < 0.04 and len(schedulers) > 1:
        last_spec["schedulerName"] = "default-scheduler" if "schedulerName" in last_spec else "other"
    elif roll < 0.07:
        last_spec["schedulerName"] = "nobody"
    elif roll < 0.12:
        rng.choice(members)["spec"]["schedulingGates"] = api.named("example.com/wait")
    elif roll < 0.17:
        pod = rng.choice(members)
        pod["spec"]["priorityClassName"] = rng.pick("high", "low", "mid")
    elif roll < 0.2 and class_name in (None, "high"):
        rng.choice(members)["spec"]["priorityClassName"] = "highn" if class_name else "nv"


def topology(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover groups that must fit in one topology domain, and the placement plugins."""
    cluster = GroupCluster(rng, alpha=alpha)
    cluster.add_nodes(rng.randint(3, 9), ("2", "4", "4", "8"), racks=rng.randint(2, 4), tainted=0.08)
    cluster.add_priority_classes({"high": 1000, "mid": 100})
    cluster.add_priority_classes({"nv": 0}, "Never")
    cluster.add_load(8)
    cluster.enable(TOPOLOGY_GATE)
    if rng.chance(0.5):
        cluster.enable(PREEMPTION_GATE)
    config = api.config(_placement_profile(rng)) if rng.chance(0.2) else None
    for index in range(rng.pick(1, 1, 2, 2)):
        _add_topology_group(rng, cluster, f"g{index}")
    if rng.pick(False, False, True):
        cluster.add_pending("x0", None, "1", "nv")
    return cluster.scenario(config)


def _placement_profile(rng: Rng) -> Json:
    plugins = ("PodGroupPodsCount", "NodeResourcesFit")
    roll = rng.random()
    if roll < 0.4:
        return api.profile({"placementScore": api.enable(rng.choice(plugins), rng.pick(2, 3, 10))})
    if roll < 0.6:
        return api.profile({"placementScore": api.disable(rng.pick(*plugins, "*"))})
    if roll < 0.8:
        strategy = rng.pick("LeastAllocated", "MostAllocated")
        resources = [{"name": "cpu", "weight": rng.pick(1, 5)}, {"name": "memory", "weight": rng.pick(1, 3)}]
        return api.profile(args=api.fit_args(strategy, resources))
    return api.profile({"placementGenerate": api.disable("TopologyPlacementGenerator")})


def _add_topology_group(rng: Rng, cluster: GroupCluster, name: str) -> None:
    size = rng.randint(1, 6)
    min_count = rng.pick(size, size, max(1, size - 1), max(1, size // 2), None)
    key = rng.pick(ZONE, ZONE, "rack", "rack", HOSTNAME, "missing", None)
    class_name = rng.pick(None, None, "high", "mid")
    cluster.add_group(name, min_count, class_name if cluster.has_group_priority else None, topology_key=key)
    usual_cpu = rng.pick("500m", "1", "1", "2")
    members = []
    for index in range(size):
        cpu = usual_cpu if rng.chance(0.9) else "2"
        memory = rng.pick(None, "1Gi") if rng.chance(0.4) else None
        members.append(cluster.add_pending(f"{name}-m{index}", name, cpu, class_name, memory))
    if rng.chance(0.4):
        constrain_members(rng, members)
    if rng.chance(0.3):
        domain = rng.choice(cluster.nodes)["metadata"]["labels"].get(key)
        domain_nodes = [node for node in cluster.nodes if node["metadata"]["labels"].get(key) == domain]
        for index in rng.indexes(1, 2):
            node_name = draw.name_from(rng, domain_nodes if rng.chance(0.85) else cluster.nodes)
            cluster.add_running(f"{name}-r{index}", node_name, "500m", cluster.priorities[class_name], name)


def composites(rng: Rng) -> Json:
    """Cover nested CompositePodGroups with minGroupCount and topology constraints."""
    cluster = GroupCluster(rng)
    cluster.add_nodes(rng.randint(3, 7), ("2", "4", "4", "8"), racks=3, tainted=0.05)
    cluster.add_priority_classes({"high": 1000}, "Never" if rng.chance(0.1) else None)
    cluster.add_priority_classes({"nv": 0}, "Never")
    cluster.add_load(7)
    class_name = rng.pick(None, None, "high")
    leaf_count = rng.randint(1, 3)
    nested = rng.chance(0.35)
    if not rng.chance(0.04):
        _add_composite(rng, cluster, "root", leaf_count + int(nested), class_name)
    for index in range(leaf_count):
        _add_leaf(rng, cluster, f"l{index}", class_name, "root")
    if nested:
        nested_count = rng.randint(1, 2)
        _add_composite(rng, cluster, "sub", nested_count, class_name, "root")
        for index in range(nested_count):
            _add_leaf(rng, cluster, f"s{index}", class_name, "sub")
    if rng.chance(0.4):
        cluster.add_group("solo", rng.pick(None, 2))
        for index in range(2):
            cluster.add_pending(f"solo-m{index}", "solo", rng.pick("1", "2"))
    if rng.chance(0.3):
        cluster.add_pending("x0", None, "1", "nv")
    if rng.chance(0.3):
        rng.shuffle(cluster.pending)
    cluster.enable(TOPOLOGY_GATE)
    cluster.enable("CompositePodGroup")
    if rng.chance(0.15):
        cluster.enable("PodGroupPreemptionPolicy")
    return cluster.scenario()


def _add_composite(
    rng: Rng, cluster: GroupCluster, name: str, size: int, class_name: str | None, parent: str | None = None
) -> None:
    min_groups = rng.pick(size, size, max(1, size - 1), 1, size + 1) if rng.chance(0.75) else None
    key = rng.pick(ZONE, "rack") if rng.chance(0.4) else None
    disruption = rng.pick("single", "all") if rng.chance(0.3) else None
    cluster.add_composite(name, min_groups, class_name, topology_key=key, disruption=disruption, parent=parent)


def _add_leaf(rng: Rng, cluster: GroupCluster, name: str, class_name: str | None, parent: str) -> None:
    size = rng.randint(1, 4)
    min_count = rng.pick(size, size, max(1, size - 1), None, size + 1)
    key = rng.pick("rack", HOSTNAME) if rng.chance(0.2) else None
    cluster.add_group(name, min_count, class_name, parent=parent, topology_key=key)
    cpu = rng.pick("500m", "1", "1", "2")
    for index in range(size if rng.chance(0.95) else 0):
        cluster.add_pending(f"{name}-m{index}", name, cpu, class_name)
    if rng.chance(0.1):
        cluster.add_running(f"{name}-r0", cluster.random_node_name(), "500m", cluster.priorities[class_name], name)


def resource_claims(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover ResourceClaims that a group shares, that are generated for it, or that belong to one of its pods."""
    cluster = GroupCluster(rng, alpha=alpha)
    cluster.add_nodes(rng.randint(2, 5), ("4", "8"), racks=2, tainted=0.03)
    cluster.objects.append(device_api.device_class())
    for index, node_name in enumerate(names_of(cluster.nodes)):
        if rng.chance(0.8):
            devices = device_api.plain_devices(rng.randint(1, 3))
            cluster.objects.append(device_api.resource_slice(f"s{index}", node_name, devices))
    if rng.chance(0.35):
        selector = api.node_selector(ZONE, [rng.pick("z1", "z2")])
        devices = device_api.plain_devices(rng.randint(1, 2), "x")
        cluster.objects.append(device_api.resource_slice("net", None, devices, pool="net", nodeSelector=selector))
    for gate, probability in (("DRAWorkloadResourceClaims", 0.85), (TOPOLOGY_GATE, 0.3), (PREEMPTION_GATE, 0.4)):
        if rng.chance(probability):
            cluster.enable(gate)
    for index in range(rng.pick(1, 1, 2)):
        _add_device_group(rng, cluster, index)
    return cluster.scenario()


def _add_device_group(rng: Rng, cluster: GroupCluster, number: int) -> None:
    name = f"g{number}"
    size = rng.randint(1, 4)
    min_count = rng.pick(size, size, max(1, size - 1), None)
    mode = rng.pick("shared", "shared", "template", "own", "both")
    shared_references = []
    if mode in ("shared", "both"):
        cluster.objects.append(_shared_claim(rng, f"c{number}", name, cluster.nodes))
        shared_references.append(device_api.reference("shared", f"c{number}"))
    key = rng.pick(None, ZONE, "rack") if TOPOLOGY_GATE in cluster.gates else None
    group = cluster.group(name, min_count, topology_key=key)
    if mode == "template":
        _add_template(rng, cluster, f"t{number}", group)
        shared_references.append({"name": "shared", "resourceClaimTemplateName": f"t{number}"})
    if shared_references and rng.chance(0.85):
        group["spec"]["resourceClaims"] = shared_references
    cluster.objects.append(group)
    for index in range(size):
        pod = cluster.add_pending(f"{name}-m{index}", name, rng.pick("500m", "1", "2"))
        references = list(shared_references) if rng.chance(0.9) else []
        if mode in ("own", "both"):
            cluster.objects.append(device_api.claim(f"o{number}{index}", [device_api.request(count=1)]))
            references.append(device_api.reference("own", f"o{number}{index}"))
        if references:
            device_api.use_references(pod, references)
            pod.update(present(status=group.get("status")))


def _shared_claim(rng: Rng, name: str, group_name: str, nodes: list[Json]) -> Json:
    count = rng.randint(1, 2)
    if not rng.chance(0.2):
        return device_api.claim(name, [device_api.request(count=count)])
    node_name = draw.name_from(rng, nodes)
    consumer = rng.optional(
        0.5, apiGroup="scheduling.k8s.io", resource="podgroups", name=group_name, uid=f"default/{group_name}"
    )
    status = device_api.allocated_status(device_api.result(node_name), node_name, consumer)
    return device_api.claim(name, [device_api.request(count=1)]) | {"status": status}


def _add_template(rng: Rng, cluster: GroupCluster, name: str, group: Json) -> None:
    """Add a ResourceClaimTemplate and, usually, the ResourceClaim that was generated from it for the group."""
    group_name = name_of(group)
    claim = device_api.claim(
        f"{group_name}-shared",
        [device_api.request(count=1)],
        annotations={device_api.POD_CLAIM_ANNOTATION: "shared"},
        ownerReferences=api.owned_by(group["apiVersion"], "PodGroup", group_name, f"default/{group_name}"),
    )
    template = api.manifest(
        device_api.API_VERSION, "ResourceClaimTemplate", name, {"namespace": "default"}, spec={"spec": claim["spec"]}
    )
    cluster.objects.append(template)
    if rng.chance(0.85):
        cluster.objects.append(claim)
        group["status"] = {"resourceClaimStatuses": [device_api.reference("shared", name_of(claim))]}
