"""Fixes for a pod group as a whole."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import put, remove
from kschedctl.advice.measure import Measure, ObjectPatch, Reference
from kschedctl.advice.obstacles.departures import room_makers
from kschedctl.advice.obstacles.more_nodes import more_nodes
from kschedctl.advice.obstacles.resources import lowered
from kschedctl.advice.risk import risk_of_cut
from kschedctl.advice.situation import Ints, Situation
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.groups import PodGroup, Workload
from kschedctl.scheduling.group_answer import GroupAnswer

_PROPERTIES: Final = ("kubernetes.io/os", "kubernetes.io/arch", "node.kubernetes.io/instance-type", "beta.")
"""Labels that describe a node's type, not its location."""
_MOST_KEYS: Final = 4
_MOST_DOMAINS: Final = 3
_MOST_LEAVING: Final = 6


def smaller_minimum(cluster: ClusterState, group: GroupAnswer, minimum: int) -> Measure | None:
    """Lower the group's minCount. Return None if its object is not in the input."""
    namespace, name, *rest = group.name.split("/")
    kind, field = group.kind, "minCount"
    where: tuple[str | int, ...] = ("spec", "schedulingPolicy", "gang")
    if kind == "CompositePodGroup":
        field = "minGroupCount"
    elif kind == "Workload":
        workload = cluster.objects.find(Workload, name, namespace)
        names = [entry.name for entry in workload.spec.pod_groups] if workload else []
        if not names or rest[0] not in names:
            return None
        where = ("spec", "podGroups", names.index(rest[0]), "policy", "gang")
    assert group.minimum is not None
    target, operation = Reference(kind, namespace, name), put(minimum, *where, field)
    # The minimum of a PodGroup is mutable from the API versions of Kubernetes 1.37 on.
    own = cluster.objects.find(PodGroup, name, namespace) if kind == "PodGroup" else None
    mutable = own is not None and not own.api_version.endswith("/v1alpha2")
    return Measure(
        "min-count",
        f"Lower {field} to {minimum}",
        (ObjectPatch(target, (operation,)),),
        size=round(0.5 + 1.5 * (1 - minimum / group.minimum), 2),
        command=kubectl.patch(target, [operation]) if mutable else "",
        note=""
        if mutable
        else f"the group can start with fewer pods; an existing {kind} may have to be recreated",
        risk=risk_of_cut(group.minimum, minimum),
        topic="minimum",
    )


def other_keys(cluster: ClusterState, group: GroupAnswer) -> Iterator[Measure]:
    """Widen the topology key, narrowest first, and then remove the constraint."""
    key = group.topology_key
    if key is None or group.kind == "Workload":
        return
    namespace, name, *_ = group.name.split("/")
    target = Reference(group.kind, namespace, name)
    path = ("spec", "schedulingConstraints", "topology")
    for other in wider_keys(cluster, key):
        operation = put(other, *path, 0, "key")
        text = f"Widen the topology key from {key} to {other}"
        yield Measure("topology-key", text, (ObjectPatch(target, (operation,)),), topic="topology")
    text = f"Remove the topology constraint ({key})"
    edit = ObjectPatch(target, (remove("spec", "schedulingConstraints"),))
    yield Measure("topology-key", text, (edit,), size=1.3, topic="topology")


def wider_keys(cluster: ClusterState, key: str) -> list[str]:
    """Return the labels whose domains are unions of the domains of `key`, narrowest first."""
    nodes = cluster.nodes.objects
    own = [node.metadata.labels.get(key) for node in nodes]
    found = []
    for other in sorted({name for node in nodes for name in node.metadata.labels} - {key}):
        if other.startswith(_PROPERTIES):
            continue
        values = [node.metadata.labels.get(other) for node in nodes]
        inside = {(mine, value) for mine, value in zip(own, values, strict=True) if mine is not None}
        domains = {value for _, value in inside}
        if None not in domains and len(inside) == len({mine for mine, _ in inside}) > len(domains):
            found.append((-len(domains), other))
    return [other for _, other in sorted(found)][:_MOST_KEYS]


def domains_of(situation: Situation, group: GroupAnswer) -> list[tuple[str, Ints]]:
    """Return the label and rows of the domains with the most feasible nodes.

    Without a topology constraint, the cluster is one domain.
    """
    count, key = situation.cluster.nodes.count, group.topology_key
    if key is None:
        return [("", np.arange(count))]
    rows: dict[str, list[int]] = {}
    for row, node in enumerate(situation.cluster.nodes.objects):
        value = node.metadata.labels.get(key)
        if value is not None:
            rows.setdefault(value, []).append(row)
    free = np.ones(count, bool)
    for mask in situation.refusals.values():
        free &= ~mask
    order = sorted(rows, key=lambda value: (-int(free[rows[value]].sum()), -len(rows[value]), value))
    return [(f"{key}={value}", np.array(rows[value], np.int64)) for value in order[:_MOST_DOMAINS]]


def nodes_in(situation: Situation, rows: Ints, domain: str, most: int) -> list[Measure]:
    """Return changes that add 1 to `most` nodes to a domain."""
    within = f" with {domain}" if domain else ""
    found = (more_nodes(situation, rows, count, within) for count in range(1, most + 1))
    return [change for change in found if change is not None]


def leaving_in(situation: Situation, rows: Ints) -> list[Measure]:
    """Return evictions that each free capacity for one more pod, least important first."""
    plugins = {name for name, mask in situation.refusals.items() if mask[rows].any()}
    return list(room_makers(situation, rows, plugins))[:_MOST_LEAVING]


def smaller_requests(situation: Situation, rows: Ints, members: int) -> list[Measure]:
    """Lower the only insufficient request to values that divide a node's free capacity, largest first."""
    needs = situation.needs
    short = [name for name, need in needs.items() if (situation.free(name)[rows] < need).any()]
    if len(short) != 1:
        return []
    (name,) = short
    there = situation.free_without_spared(name)[rows].tolist()
    pieces = {left // parts for left in there for parts in range(1, members + 1)}
    amounts = sorted((piece for piece in pieces if 0 < piece < needs[name]), reverse=True)
    return [change for limit in amounts if (change := lowered(situation, name, limit)) is not None]
