"""Scenarios in which pod groups preempt or are preempted. `alpha` selects the PodGroup API of 1.36."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from tools.recorder.scenarios import api
from tools.recorder.scenarios.api import (
    ZONE,
    Json,
    name_of,
)
from tools.recorder.scenarios.draw import APPS
from tools.recorder.scenarios.group_cluster import PREEMPTION_GATE, TOPOLOGY_GATE, GroupCluster, constrain_members
from tools.recorder.scenarios.rng import Rng

_NODE_CPUS = ("2", "3", "4")
_DISRUPTION_MODES = ("all", "all", "single", None)


def group_preemptors(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover groups that preempt single pods and other groups."""
    cluster = GroupCluster(rng, alpha=alpha)
    cluster.add_nodes(rng.randint(2, 5), _NODE_CPUS, tainted=0.05)
    cluster.add_priority_classes({"high": 1000}, "Never" if rng.chance(0.08) else None)
    cluster.add_priority_classes({"mid": 100, "low": 10, "top": 5000})
    cluster.add_priority_classes({"highn": 1000, "nv": 0}, "Never")
    _add_mixed_victims(rng, cluster)
    if rng.chance(0.45):
        cluster.objects += _pdbs(rng)
    if alpha and rng.chance(0.85):
        cluster.enable(PREEMPTION_GATE)
    if rng.chance(0.2):
        cluster.enable(TOPOLOGY_GATE)
    for index in range(rng.pick(1, 1, 1, 2)):
        _add_preemptor(rng, cluster, f"g{index}")
    if rng.pick(False, False, False, True):
        cluster.add_pending("x0", None, "500m", "nv")
    return cluster.scenario()


def _fill_nodes(
    rng: Rng, nodes: list[Json], cpus: Sequence[str] = ("500m", "1", "1", "2"), stop_probability: float = 0.12
) -> Iterator[tuple[str, str]]:
    """Yield the node name and cpu request of pods that fill most of the nodes."""
    for node in nodes:
        free_cpu = float(node["status"]["allocatable"]["cpu"])
        while free_cpu > 0 and not rng.chance(stop_probability):
            cpu = rng.choice(cpus)
            free_cpu -= 0.5 if cpu == "500m" else int(cpu)
            yield name_of(node), cpu


def _group_priorities(cluster: GroupCluster) -> dict[str, int]:
    return {
        name_of(group): cluster.priorities[group["spec"].get("priorityClassName")]
        for group in api.of_kind(cluster.objects, "PodGroup")
    }


def _add_mixed_victims(rng: Rng, cluster: GroupCluster) -> None:
    for index in range(rng.pick(0, 1, 1, 2)):
        class_name = rng.pick(None, "low", "mid", "mid", "top")
        disruption = rng.choice(_DISRUPTION_MODES)
        cluster.add_group(f"v{index}", rng.pick(None, 1, 2), class_name, disruption=disruption)
    priorities = _group_priorities(cluster)
    for index, (node_name, cpu) in enumerate(_fill_nodes(rng, cluster.nodes)):
        if priorities and rng.chance(0.45):
            group = rng.choice(list(priorities))
            priority = priorities[group] if rng.chance(0.9) else rng.pick(0, 100)
            pod = cluster.add_running(f"e{index}", node_name, cpu, priority, group)
        else:
            pod = cluster.add_running(f"e{index}", node_name, cpu, priority=rng.pick(0, 0, 10, 100, 100, 2000, 2000))
        if rng.chance(0.03):
            api.terminate(pod)


def _pdbs(rng: Rng) -> Iterator[Json]:
    for index in rng.indexes(1, 2):
        allowed = rng.randint(0, 2)
        yield api.pdb(f"pdb{index}", api.match_app(rng.choice(APPS)), allowed, healthy=allowed + 1)


def _add_preemptor(rng: Rng, cluster: GroupCluster, name: str) -> None:
    size = rng.randint(1, 5)
    min_count = rng.pick(size, size, size, max(1, size - 1), 1, None)
    class_name = rng.choice(["high", "high", "high", "mid", "top"] + (["highn"] if rng.chance(0.25) else []))
    cluster.add_group(name, min_count, class_name)
    members = []
    for index in range(size):
        cpu = rng.pick("1", "1", "2") if index == 0 or rng.chance(0.2) else "1"
        members.append(cluster.add_pending(f"{name}-m{index}", name, cpu, class_name))
    if rng.chance(0.3):
        constrain_members(rng, members)
    if rng.chance(0.05) and class_name == "high":
        members[0]["spec"]["priorityClassName"] = "highn"
    if rng.chance(0.08):
        _add_ongoing_preemption(rng, cluster, members)
    if rng.chance(0.12):
        cluster.add_running(f"{name}-r0", cluster.random_node_name(), "500m", cluster.priorities[class_name], name)


def _add_ongoing_preemption(rng: Rng, cluster: GroupCluster, members: list[Json]) -> None:
    for pod in members:
        pod["status"] = {"nominatedNodeName": cluster.random_node_name()}
    if rng.chance(0.7):
        for victim in api.of_kind(cluster.objects, "Pod"):
            if rng.chance(0.25):
                api.terminate(victim)
                victim["status"]["conditions"] = [api.condition("DisruptionTarget", "PreemptionByScheduler")]


def group_victims(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover single pods that preempt pods of running groups. Every preemptor is restricted to one node."""
    cluster = GroupCluster(rng, alpha=alpha)
    cluster.add_nodes(rng.randint(2, 4), _NODE_CPUS, tainted=0)
    for node in cluster.nodes:
        node["metadata"]["labels"]["own"] = name_of(node)
    cluster.add_priority_classes({"high": 1000, "mid": 100, "low": 10})
    for index in rng.indexes(1, 3):
        class_name = rng.pick(None, "low", "mid", "high")
        cluster.add_group(f"v{index}", rng.pick(None, 1, 2), class_name, disruption=rng.choice(_DISRUPTION_MODES))
    priorities = _group_priorities(cluster)
    for index, (node_name, cpu) in enumerate(_fill_nodes(rng, cluster.nodes, ("500m", "1", "1"), 0.1)):
        if rng.chance(0.6):
            group = rng.choice(list(priorities))
            priority = priorities[group] if rng.chance(0.85) else rng.pick(0, 100)
            cluster.add_running(f"e{index}", node_name, cpu, priority, group)
        else:
            cluster.add_running(f"e{index}", node_name, cpu, priority=rng.pick(0, 0, 10, 100, 1000))
    if rng.chance(0.5):
        cluster.objects += _pdbs(rng)
    for index in rng.indexes(1, 3):
        pod = cluster.add_pending(f"x{index}", None, rng.pick("1", "1500m", "2"), rng.pick("high", "high", "mid"))
        pod["spec"]["nodeSelector"] = {"own": cluster.random_node_name()}
    cluster.enable(PREEMPTION_GATE)
    return cluster.scenario()


def composites(rng: Rng) -> Json:
    """Cover CompositePodGroups as preemptors and as victims."""
    cluster = GroupCluster(rng)
    cluster.add_nodes(rng.randint(2, 5), _NODE_CPUS, racks=2, tainted=0.03)
    cluster.add_priority_classes({"high": 1000, "mid": 100, "low": 10})
    _add_composite_victims(rng, cluster)
    if rng.chance(0.3):
        cluster.objects.append(api.pdb("pdb", api.match_app(rng.choice(APPS)), rng.randint(0, 1), healthy=2))
    leaf_count = rng.randint(1, 3)
    class_name = rng.pick("high", "high", "mid")
    _add_composite(rng, cluster, "root", leaf_count, class_name)
    for number in range(leaf_count):
        size = rng.randint(1, 3)
        cluster.add_group(f"l{number}", rng.pick(size, size, max(1, size - 1), None), class_name, parent="root")
        for index in range(size):
            cluster.add_pending(f"l{number}-m{index}", f"l{number}", rng.pick("500m", "1", "1"), class_name)
    if rng.chance(0.3):
        cluster.add_group("solo", rng.pick(None, 2), "high")
        for index in range(2):
            cluster.add_pending(f"solo-m{index}", "solo", "1", "high")
    cluster.enable(TOPOLOGY_GATE)
    cluster.enable("CompositePodGroup")
    return cluster.scenario()


def _add_composite(
    rng: Rng, cluster: GroupCluster, name: str, size: int, class_name: str | None, disruption: str | None = None
) -> None:
    min_groups = rng.pick(size, size, max(1, size - 1)) if rng.chance(0.7) else None
    key = rng.pick(ZONE, "rack") if rng.chance(0.15) else None
    cluster.add_composite(name, min_groups, class_name, topology_key=key, disruption=disruption)


def _add_composite_victims(rng: Rng, cluster: GroupCluster) -> None:
    for number in range(rng.pick(0, 1, 1, 2)):
        name = f"vc{number}"
        class_name = rng.pick(None, "low", "mid")
        size = rng.randint(1, 2)
        _add_composite(rng, cluster, name, size, class_name, rng.choice(_DISRUPTION_MODES))
        for index in range(size):
            cluster.add_group(
                f"{name}-l{index}",
                rng.pick(None, 1),
                class_name,
                parent=name,
                disruption=rng.pick("all", "single", None),
            )
    if rng.pick(False, False, True):
        cluster.add_group("v0", None, "low", disruption=rng.pick("all", None))
    priorities = _group_priorities(cluster)
    for index, (node_name, cpu) in enumerate(_fill_nodes(rng, cluster.nodes)):
        group = rng.choice(list(priorities)) if priorities and rng.chance(0.6) else None
        priority = priorities[group] if group else rng.pick(0, 10, 100, 2000)
        cluster.add_running(f"e{index}", node_name, cpu, priority, group)
