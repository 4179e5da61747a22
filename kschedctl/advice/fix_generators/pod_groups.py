"""Fixes for a pod group as a whole."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.evictions import single_evictions_per_node
from kschedctl.advice.fix_generators.new_nodes import add_nodes_like
from kschedctl.advice.fix_generators.resources import lower_request_step
from kschedctl.advice.fix_step import FixStep, ObjectPatch, Reference
from kschedctl.advice.json_patch import remove_op, replace_op
from kschedctl.advice.risk import risk_of_reduction
from kschedctl.objects.pod_groups import PodGroup, Workload
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.group_summary import GroupSummary

_NODE_TYPE_LABELS: Final = (
    "kubernetes.io/os",
    "kubernetes.io/arch",
    "node.kubernetes.io/instance-type",
    "beta.",
)
"""Labels that describe a node's type, not its location."""
_MAX_KEYS: Final = 4
_MAX_DOMAINS: Final = 3
_MAX_EVICTIONS: Final = 6


def lower_min_count(cluster: ClusterState, group: GroupSummary, min_count: int) -> FixStep | None:
    """Lower the group's minCount. Return None if its object is not in the input."""
    namespace, name, *rest = group.name.split("/")
    kind, field = group.kind, "minCount"
    path: tuple[str | int, ...] = ("spec", "schedulingPolicy", "gang")
    if kind == "CompositePodGroup":
        field = "minGroupCount"
    elif kind == "Workload":
        workload = cluster.objects.find(Workload, name, namespace)
        names = [entry.name for entry in workload.spec.pod_groups] if workload else []
        if not names or rest[0] not in names:
            return None
        path = ("spec", "podGroups", names.index(rest[0]), "policy", "gang")
    assert group.minimum is not None
    target, operation = Reference(kind, namespace, name), replace_op(min_count, *path, field)
    # The minimum of a PodGroup is mutable from the API versions of Kubernetes 1.37 on.
    pod_group = cluster.objects.find(PodGroup, name, namespace) if kind == "PodGroup" else None
    mutable = pod_group is not None and not pod_group.api_version.endswith("/v1alpha2")
    return FixStep(
        "min-count",
        f"Lower {field} to {min_count}",
        (ObjectPatch(target, (operation,)),),
        cost_factor=round(0.5 + 1.5 * (1 - min_count / group.minimum), 2),
        command=kubectl.patch(target, [operation]) if mutable else "",
        note=""
        if mutable
        else f"the group can start with fewer pods; an existing {kind} may have to be recreated",
        risk=risk_of_reduction(group.minimum, min_count),
        dedup_key="minimum",
    )


def topology_key_fixes(cluster: ClusterState, group: GroupSummary) -> Iterator[FixStep]:
    """Widen the topology key, narrowest first, and then remove the constraint."""
    key = group.topology_key
    if key is None or group.kind == "Workload":
        return
    namespace, name, *_ = group.name.split("/")
    target = Reference(group.kind, namespace, name)
    path = ("spec", "schedulingConstraints", "topology")
    for wider_key in wider_keys(cluster, key):
        operation = replace_op(wider_key, *path, 0, "key")
        text = f"Widen the topology key from {key} to {wider_key}"
        yield FixStep("topology-key", text, (ObjectPatch(target, (operation,)),), dedup_key="topology")
    text = f"Remove the topology constraint ({key})"
    edit = ObjectPatch(target, (remove_op("spec", "schedulingConstraints"),))
    yield FixStep("topology-key", text, (edit,), cost_factor=1.3, dedup_key="topology")


def wider_keys(cluster: ClusterState, key: str) -> list[str]:
    """Return the labels whose domains are unions of the domains of `key`, narrowest first."""
    nodes = cluster.nodes.objects
    key_values = [node.metadata.labels.get(key) for node in nodes]
    ranked_keys = []
    for other_key in sorted({name for node in nodes for name in node.metadata.labels} - {key}):
        if other_key.startswith(_NODE_TYPE_LABELS):
            continue
        values = [node.metadata.labels.get(other_key) for node in nodes]
        value_pairs = {
            (key_value, value)
            for key_value, value in zip(key_values, values, strict=True)
            if key_value is not None
        }
        domains = {value for _, value in value_pairs}
        if None not in domains and len(value_pairs) == len({key_value for key_value, _ in value_pairs}) > len(
            domains
        ):
            ranked_keys.append((-len(domains), other_key))
    return [other_key for _, other_key in sorted(ranked_keys)][:_MAX_KEYS]


def best_domains(context: FixContext, group: GroupSummary) -> list[tuple[str, Ints]]:
    """Return the label and rows of the domains with the most feasible nodes.

    Without a topology constraint, the cluster is one domain.
    """
    count, key = context.cluster.nodes.count, group.topology_key
    if key is None:
        return [("", np.arange(count))]
    rows: dict[str, list[int]] = {}
    for row, node in enumerate(context.cluster.nodes.objects):
        value = node.metadata.labels.get(key)
        if value is not None:
            rows.setdefault(value, []).append(row)
    feasible = np.ones(count, bool)
    for mask in context.rejected_by_plugin.values():
        feasible &= ~mask
    order = sorted(rows, key=lambda value: (-int(feasible[rows[value]].sum()), -len(rows[value]), value))
    return [(f"{key}={value}", np.array(rows[value], np.int64)) for value in order[:_MAX_DOMAINS]]


def new_nodes_in_domain(context: FixContext, rows: Ints, domain: str, max_nodes: int) -> list[FixStep]:
    """Return changes that add 1 to `max_nodes` nodes to a domain."""
    suffix = f" with {domain}" if domain else ""
    steps = (add_nodes_like(context, rows, count, suffix) for count in range(1, max_nodes + 1))
    return [step for step in steps if step is not None]


def evictions_in_domain(context: FixContext, rows: Ints) -> list[FixStep]:
    """Return evictions that each free capacity for one more pod, least important first."""
    plugins = {name for name, mask in context.rejected_by_plugin.items() if mask[rows].any()}
    return list(single_evictions_per_node(context, rows, plugins))[:_MAX_EVICTIONS]


def smaller_requests(context: FixContext, rows: Ints, members: int) -> list[FixStep]:
    """Lower the only insufficient request to values that divide a node's free capacity, largest first."""
    requests = context.requests
    insufficient = [name for name, request in requests.items() if (context.free(name)[rows] < request).any()]
    if len(insufficient) != 1:
        return []
    (name,) = insufficient
    free_amounts = context.free_without_protected(name)[rows].tolist()
    shares = {free // parts for free in free_amounts for parts in range(1, members + 1)}
    amounts = sorted((share for share in shares if 0 < share < requests[name]), reverse=True)
    return [step for limit in amounts if (step := lower_request_step(context, name, limit)) is not None]
