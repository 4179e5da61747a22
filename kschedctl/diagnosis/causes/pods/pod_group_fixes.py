"""Propose fixes for a pod group, whose pods are scheduled together or not at all.

For example, a group needs 8 pods in one rack, and the best rack holds 6. The candidates are to lower minCount, to
allow a whole zone, to add nodes to the rack, to evict other pods, or to lower a request. The caller tests them.

A "domain" is one value of the topology key, such as one rack. A "row" is the index of a node in the node table.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary
from kschedctl.diagnosis.causes.pools.new_node_fixes import add_nodes_like
from kschedctl.diagnosis.causes.resources.eviction_fixes import single_evictions_per_node
from kschedctl.diagnosis.causes.resources.request_fixes import lower_request_step
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, risk_of_reduction
from kschedctl.objects.patches.json_patch import remove_op, replace_op
from kschedctl.objects.pod_groups import PodGroup, Workload

_NODE_TYPE_LABELS: Final = ("kubernetes.io/os", "kubernetes.io/arch", "node.kubernetes.io/instance-type", "beta.")
"""Labels that describe a node's type, not its location."""
_MAX_KEYS: Final = 4
_MAX_DOMAINS: Final = 3
_MAX_EVICTIONS: Final = 6


def lower_min_count(cluster: ClusterState, group_summary: GroupSummary, min_count: int) -> CandidateStep | None:
    """Return the step that lowers the group's minimum size to `min_count`. A deeper cut has a higher cost.

    Return None if a Workload object should define the group, but the input lacks that definition.
    """
    namespace, group_name, *subgroup_names = group_summary.name.split("/")
    kind = group_summary.kind
    count_field = "minCount"
    path: tuple[str | int, ...] = ("spec", "schedulingPolicy", "gang")
    if kind == "CompositePodGroup":
        count_field = "minGroupCount"
    elif kind == "Workload":
        workload = cluster.objects.find(Workload, group_name, namespace)
        pod_group_names = [workload_group.name for workload_group in workload.spec.pod_groups] if workload else []
        if not pod_group_names or subgroup_names[0] not in pod_group_names:
            return None
        path = ("spec", "podGroups", pod_group_names.index(subgroup_names[0]), "policy", "gang")
    assert group_summary.minimum is not None
    group_reference = Reference(kind, namespace, group_name)
    operation = replace_op(min_count, *path, count_field)
    # The minimum of a PodGroup is mutable from the API versions of Kubernetes 1.37 on.
    pod_group = cluster.objects.find(PodGroup, group_name, namespace) if kind == "PodGroup" else None
    is_mutable = pod_group is not None and not pod_group.api_version.endswith("/v1alpha2")
    return CandidateStep(
        FixKind.MIN_COUNT,
        f"Lower {count_field} to {min_count}",
        (ObjectPatch(group_reference, (operation,)),),
        cost_factor=round(0.5 + 1.5 * (1 - min_count / group_summary.minimum), 2),
        is_manual=not is_mutable,
        consequence=""
        if is_mutable
        else f"The group can then start with fewer pods. An existing {kind} may have to be recreated.",
        risk=risk_of_reduction(group_summary.minimum, min_count),
        dedup_key="minimum",
    )


def topology_key_fixes(cluster: ClusterState, group_summary: GroupSummary) -> Iterator[CandidateStep]:
    """Widen the topology key, narrowest first, and then remove the constraint."""
    topology_key = group_summary.topology_key
    if topology_key is None or group_summary.kind == "Workload":
        return
    namespace, group_name, *_ = group_summary.name.split("/")
    group_reference = Reference(group_summary.kind, namespace, group_name)
    path = ("spec", "schedulingConstraints", "topology")
    for wider_key in wider_keys(cluster, topology_key):
        operation = replace_op(wider_key, *path, 0, "key")
        fix_text = f"Widen the topology key from {topology_key} to {wider_key}"
        yield CandidateStep(
            FixKind.TOPOLOGY_KEY, fix_text, (ObjectPatch(group_reference, (operation,)),), dedup_key="topology"
        )
    fix_text = f"Remove the topology constraint ({topology_key})"
    edit = ObjectPatch(group_reference, (remove_op("spec", "schedulingConstraints"),))
    yield CandidateStep(FixKind.TOPOLOGY_KEY, fix_text, (edit,), cost_factor=1.3, dedup_key="topology")


def wider_keys(cluster: ClusterState, topology_key: str) -> list[str]:
    """Return the node label keys that group whole domains of `topology_key`, as zones group racks, narrowest first."""
    node_labels = [node.metadata.labels for node in cluster.nodes.objects if topology_key in node.metadata.labels]
    domain_count = len({labels[topology_key] for labels in node_labels})
    other_keys = {key for labels in node_labels for key in labels} - {topology_key}
    domain_count_by_key = {}
    for key in other_keys:
        if key.startswith(_NODE_TYPE_LABELS) or any(key not in labels for labels in node_labels):
            continue
        value_pairs = {(labels[topology_key], labels[key]) for labels in node_labels}
        splits_a_domain = len(value_pairs) > domain_count
        wider_domain_count = len({labels[key] for labels in node_labels})
        if not splits_a_domain and wider_domain_count < domain_count:
            domain_count_by_key[key] = wider_domain_count
    return sorted(domain_count_by_key, key=lambda key: (-domain_count_by_key[key], key))[:_MAX_KEYS]


def best_domains(context: FixContext, group_summary: GroupSummary) -> list[tuple[str, Ints]]:
    """Return the label and rows of the domains with the most feasible nodes.

    Without a topology constraint, the cluster is one domain.
    """
    node_count = context.cluster.nodes.count
    topology_key = group_summary.topology_key
    if topology_key is None:
        return [("", np.arange(node_count))]
    rows_by_domain: dict[str, list[int]] = {}
    for row, node in enumerate(context.cluster.nodes.objects):
        domain_value = node.metadata.labels.get(topology_key)
        if domain_value is not None:
            rows_by_domain.setdefault(domain_value, []).append(row)
    feasible_mask = np.ones(node_count, bool)
    for mask in context.rejected_by_plugin.values():
        feasible_mask &= ~mask

    def rank(domain: str) -> tuple[int, int, str]:
        rows = rows_by_domain[domain]
        feasible_count = int(feasible_mask[rows].sum())
        return -feasible_count, -len(rows), domain

    domains = sorted(rows_by_domain, key=rank)[:_MAX_DOMAINS]
    return [(f"{topology_key}={domain}", np.array(rows_by_domain[domain], np.int64)) for domain in domains]


def new_nodes_in_domain(context: FixContext, node_rows: Ints, domain: str, max_nodes: int) -> list[CandidateStep]:
    """Return changes that add 1 to `max_nodes` nodes to a domain."""
    domain_suffix = f" with {domain}" if domain else ""
    steps = (add_nodes_like(context, node_rows, node_count, domain_suffix) for node_count in range(1, max_nodes + 1))
    return [step for step in steps if step is not None]


def evictions_in_domain(context: FixContext, node_rows: Ints) -> list[CandidateStep]:
    """Return evictions that each free capacity for one more pod, least important first."""
    plugins = {plugin_name for plugin_name, mask in context.rejected_by_plugin.items() if mask[node_rows].any()}
    return list(single_evictions_per_node(context, node_rows, plugins))[:_MAX_EVICTIONS]


def smaller_requests(context: FixContext, node_rows: Ints, member_count: int) -> list[CandidateStep]:
    """Return steps that lower the pod's request, the smallest cut first, if exactly one resource is insufficient.

    Only the values at which one more pod fits on a node are worth testing. For 12 free cpu, these are 12, 6, 4, and so
    on, down to the share of each of `member_count` pods.
    """
    requests = context.requests
    short_resources = [name for name, request in requests.items() if (context.free(name)[node_rows] < request).any()]
    if len(short_resources) != 1:
        return []
    (resource_name,) = short_resources
    free_amounts = context.free_without_protected(resource_name)[node_rows].tolist()
    free_shares = {free // pods_per_node for free in free_amounts for pods_per_node in range(1, member_count + 1)}
    candidate_amounts = sorted((share for share in free_shares if 0 < share < requests[resource_name]), reverse=True)
    steps = (lower_request_step(context, resource_name, max_request) for max_request in candidate_amounts)
    return [step for step in steps if step is not None]
