"""Build the report from a consolidated cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.scheduler.cache.node_table import node_allocatable
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.diagnosis.findings.checks.drains import loses_empty_dir
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.reports.consolidation.model import Consolidation, RemovedNode, StayingNodes
from kschedctl.reports.drain.scale_down import ScaleDownReport
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation, Failure
from kschedctl.reports.explain.node_rejections import group_node_rejections
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.simulate.build import not_created_groups, pending_groups
from kschedctl.reports.simulate.utilization_build import unschedulable_node_reports, utilization_changes
from kschedctl.reports.wording.lower_bound import round_lower_bound
from kschedctl.whatif.changes.utilization import PODS, ZONE_KEYS, Utilization, is_tainted_control_plane
from kschedctl.whatif.node_planning.consolidation import ConsolidationRequirements, ConsolidationResult, NodeRemoval
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason


def consolidation_report(
    consolidation: ConsolidationResult,
    requirements: ConsolidationRequirements,
    header: ReportHeader,
    *,
    catalog_path: str | None,
    has_prices: bool,
    changes: Sequence[str],
    scale_down: Sequence[ScaleDownReport] = (),
) -> Consolidation:
    """Build the report. `catalog_path` is the catalog file, if any, and `has_prices` says whether it has prices."""
    simulation = consolidation.simulation
    final_utilization = consolidation.utilization_after
    moved_pod_names = [entry.pod.full_name for removal in consolidation.removals for entry in removal.evicted_pods]
    cumulative_savings = accumulate(removal.price for removal in consolidation.removals)
    node_capacities = node_capacities_before_after(
        consolidation.utilization_before, final_utilization, consolidation.session.cluster
    )
    return Consolidation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        catalogue=catalog_path,
        headroom=[str(reservation) for reservation in requirements.headroom],
        survives={"nodes": requirements.survival.nodes, "zones": requirements.survival.zones},
        possible=False,  # derived from the verdict
        found=bool(consolidation.removals),
        priced=has_prices,
        unpriced=list(consolidation.unpriced_nodes),
        total=simulation.session.cluster.nodes.count,
        cost=round(consolidation.cost, 6),
        cost_after=round(consolidation.cost - consolidation.savings, 6),
        bound=round_lower_bound(consolidation.lower_bound, has_prices=has_prices),
        nodes=[
            _removed_node_report(entry, running_total)
            for entry, running_total in zip(consolidation.removals, cumulative_savings, strict=True)
        ],
        stays=_kept_node_groups(consolidation),
        scale_down=list(scale_down),
        given_back=_freed_resources(consolidation),
        rounds=len(consolidation.drains),
        moved=len(set(moved_pod_names)),
        moves=len(moved_pod_names),
        waves=sum(drain_result.waves for drain_result in consolidation.drains),
        seconds=sum(drain_result.seconds for drain_result in consolidation.drains),
        failed=list(consolidation.failed.failed) if consolidation.failed else [],
        blocker=consolidation.failed.skip_reason if consolidation.failed else "",
        fail_mode=requirements.survival.mode.value,
        lacking=pending_groups(consolidation.unscheduled_pods),
        not_created=not_created_groups(consolidation.unscheduled_pods),
        pending=pending_groups(pod for pod in simulation.tasks if pod not in consolidation.unscheduled_pods),
        load=utilization_changes(consolidation.utilization_before, final_utilization),
        worker_load=utilization_changes(_workers(consolidation.utilization_before), _workers(final_utilization)),
        not_counted=unschedulable_node_reports(consolidation.utilization_before, final_utilization),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(node_capacities, consolidation.session.cluster),
        trials=consolidation.orders_tried,
        all_tried=consolidation.search_finished,
    )


def _workers(usage: Utilization) -> Utilization:
    is_worker = np.array([not is_tainted_control_plane(node) for node in usage.nodes], bool)
    return replace(usage, is_schedulable=usage.is_schedulable & is_worker)


def _removed_node_report(removal: NodeRemoval, cumulative_savings: float) -> RemovedNode:
    evicted_pods = removal.evicted_pods
    destinations = Counter(pod.task.node for pod in evicted_pods if pod.task is not None and pod.task.node is not None)
    return RemovedNode(
        name=removal.node.name,
        shape=None if removal.node_type is None else removal.node_type.name,
        zone=removal.node.metadata.first_label(ZONE_KEYS),
        pool=pool_or_instance_type(removal.node),
        round=removal.round,
        price_per_hour=removal.price,
        saved=round(cumulative_savings, 6),
        pods=len(evicted_pods),
        waves=len({pod.wave for pod in evicted_pods}),
        waited_for=list(dict.fromkeys(pdb.name for pod in evicted_pods for pdb in pod.blocking_pdbs)),
        destinations=dict(sorted(destinations.items(), key=lambda item: (-item[1], natural_key(item[0])))),
        loses_empty_dir=any(loses_empty_dir(drained.pod) for drained in evicted_pods),
    )


def _kept_node_groups(consolidation: ConsolidationResult) -> list[StayingNodes]:
    reasons = consolidation.keep_reasons
    texts = {node: _keep_reason_text(reason) for node, reason in reasons.items()}
    kept_groups = [
        StayingNodes(
            hold=reasons[nodes[0]].code.value,
            text=texts[nodes[0]],
            nodes=nodes,
            pods=[pod for node in nodes for pod in reasons[node].pods],
            tried=reasons[nodes[0]].is_tried,
            effect=reasons[nodes[0]].effect,
            needed_by=reasons[nodes[0]].needed_by,
        )
        for nodes in grouped(sorted(reasons, key=natural_key), lambda node: (reasons[node].code, texts[node]))
    ]
    return sorted(kept_groups, key=lambda group: -len(group.nodes))


def filter_reasons_by_node(decision: Decision) -> dict[str, tuple[str, ...]]:
    """Inspect a decision for `consolidation_report`. There is one per kept node, so a full explanation is too slow."""
    node_names = decision.node_names
    reasons_by_row = {}
    shared_reasons = dict[tuple[str, ...], tuple[str, ...]]()
    for rejection in group_node_rejections(decision):
        reasons = tuple(_filter_reasons(rejection.failures))
        reasons_by_row.update(dict.fromkeys(rejection.rows, shared_reasons.setdefault(reasons, reasons)))
    return {node_names[row]: reasons_by_row[row] for row in sorted(reasons_by_row)}


def _keep_reason_text(keep_reason: KeepReason) -> str:
    """Say why a node is kept, adding the most common filter reason of its first unschedulable pod."""
    reasons_by_node = keep_reason.inspection
    if isinstance(reasons_by_node, Explanation):
        reasons_by_node = {node.name: _filter_reasons(node.all_failures) for node in reasons_by_node.nodes}
    elif not isinstance(reasons_by_node, dict):
        reasons_by_node = {}
    reason_counts = Counter(
        text for name, texts in reasons_by_node.items() if name in keep_reason.own_nodes for text in texts
    )
    return f"{keep_reason.text} ({reason_counts.most_common(1)[0][0]})" if reason_counts else keep_reason.text


def _filter_reasons(failures: Sequence[Failure]) -> Iterator[str]:
    """Yield a node's filter reasons without amounts, so that they can be counted."""
    for failure in failures:
        yield from (
            f"Insufficient {detail.subject}" if detail.needs is not None else detail.text for detail in failure.details
        )
        if not failure.details:
            yield from failure.reasons


def _freed_resources(consolidation: ConsolidationResult) -> dict[str, int]:
    freed_by_resource: Counter[str] = Counter()
    for removal in consolidation.removals:
        freed_by_resource.update(node_allocatable(default_node(removal.node)))
    return {resource: amount for resource, amount in freed_by_resource.items() if amount and resource != PODS}
