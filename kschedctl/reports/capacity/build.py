"""Build the report from a filled cluster."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.capacity.model import AskedPod, Capacity, DaemonsFirst, NodeCapacity, Target
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.rejection_reasons import group_reasons
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.quota_increases import quota_increases
from kschedctl.reports.simulate.utilization_build import unschedulable_node_reports, utilization_changes
from kschedctl.whatif.capacity import fill_cluster as whatif
from kschedctl.whatif.capacity.fill_cluster import FillRequest, MissingNodes


def capacity_report(
    request: FillRequest,
    capacity_result: whatif.CapacityResult,
    header: ReportHeader,
    *,
    changes: Sequence[str] = (),
    target: Target | None = None,
    group: str | None = None,
) -> Capacity:
    """Build the report. The last decision must have been inspected with `make_explainer`.

    `group` names the PodGroup that each set copies, if any.
    """
    fill_result = capacity_result.fill_result
    blocking_source = None if fill_result.blocking_supply is None else request.wanted[fill_result.blocking_supply]
    before = capacity_result.utilization_before
    after = capacity_result.utilization_after
    node_capacities = node_capacities_before_after(before, after, capacity_result.session.cluster)
    return Capacity(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        headroom=[str(reservation) for reservation in request.headroom],
        pods=[
            AskedPod(source=str(source.key), share=source.pods_per_set, fits=fill_result.sets * source.pods_per_set)
            for source in request.wanted
        ],
        sets=fill_result.sets,
        limit=capacity_result.max_sets if blocking_source is None else None,
        blocking=None if blocking_source is None else str(blocking_source.key),
        message=fill_result.message,
        blocked_by_quota=fill_result.blocked_by_quota,
        blocked_by=blocked_by(fill_result.reason),
        quota_increases=quota_increases(capacity_result.exceeded_quotas),
        cause=fill_result.inspected.cause if isinstance(fill_result.inspected, Explanation) else None,
        reasons=blocking_reasons(capacity_result),
        nodes=_node_capacities(request, capacity_result),
        daemons=[
            DaemonsFirst(workload=str(daemon_set_key), placed=placed_pod_count, wanted=wanted_pod_count)
            for daemon_set_key, (placed_pod_count, wanted_pod_count) in capacity_result.daemon_set_pod_counts.items()
        ],
        target=target,
        group=group,
        load=utilization_changes(before, after),
        not_counted=unschedulable_node_reports(before, after),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(node_capacities, capacity_result.session.cluster),
    )


def target_report(
    target_sets: int, fitting_sets: int, node_types: Sequence[str], missing_nodes: MissingNodes | None
) -> Target:
    """Compare the number that fits with a target."""
    result_at_max = missing_nodes.result_at_max if missing_nodes else None
    return Target(
        wanted=target_sets,
        missing=max(target_sets - fitting_sets, 0),
        shapes=list(node_types),
        nodes=missing_nodes.nodes if missing_nodes else None,
        tried=missing_nodes.max_tried if missing_nodes else 0,
        reasons=blocking_reasons(result_at_max) if result_at_max else [],
    )


def blocking_reasons(capacity_result: whatif.CapacityResult) -> list[ReasonGroup]:
    """Return why nodes reject the next pod, most common reason first."""
    next_pod_explanation = capacity_result.fill_result.inspected
    return list(next_pod_explanation.reasons) if isinstance(next_pod_explanation, Explanation) else []


def _node_capacities(request: FillRequest, capacity_result: whatif.CapacityResult) -> list[NodeCapacity]:
    fill_result = capacity_result.fill_result
    explained_nodes = fill_result.inspected.nodes if isinstance(fill_result.inspected, Explanation) else []
    limits = {node.name: [reason.text for reason in group_reasons([node])] for node in explained_nodes}
    zero_counts = [0] * len(request.wanted)
    nodes = [
        NodeCapacity(name=name, fits=fill_result.by_node.get(name, zero_counts), limits=limits.get(name, []))
        for name in capacity_result.session.cluster.nodes.names
    ]
    return sorted(nodes, key=lambda node: -node.total)
