"""Build the report from a consolidated cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate

from kschedctl.admission.defaults import default_node
from kschedctl.objects.quantity import parse_quantity
from kschedctl.reports.consolidation.model import Consolidation, RemovedNode, StayingNodes
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation, NodeReport
from kschedctl.reports.explain.rejection_reasons import natural_key
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.lower_bound import round_lower_bound
from kschedctl.reports.simulate.build import not_created_groups, pending_groups
from kschedctl.reports.simulate.utilization_build import unschedulable_node_reports, utilization_changes
from kschedctl.whatif.changes.utilization import PODS, POOL_KEYS, ZONE_KEYS
from kschedctl.whatif.node_planning.consolidation import (
    ConsolidationRequirements,
    ConsolidationResult,
    NodeRemoval,
)
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason


def consolidation_report(
    result: ConsolidationResult,
    requirements: ConsolidationRequirements,
    header: ReportHeader,
    *,
    path: str | None,
    has_prices: bool,
    changes: Sequence[str],
) -> Consolidation:
    """Build the report. `path` is the catalog file, if any, and `has_prices` says whether it has prices."""
    simulation, after = result.simulation, result.utilization_after
    moved = [entry.pod.full_name for removal in result.removals for entry in removal.evicted_pods]
    cumulative_savings = accumulate(removal.price for removal in result.removals)
    node_capacities = node_capacities_before_after(result.utilization_before, after, result.session.cluster)
    return Consolidation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        catalogue=path,
        headroom=[str(reservation) for reservation in requirements.headroom],
        survives={"nodes": requirements.survival.nodes, "zones": requirements.survival.zones},
        possible=bool(result.removals),
        priced=has_prices,
        total=simulation.session.cluster.nodes.count,
        cost=round(result.cost, 6),
        cost_after=round(result.cost - result.savings, 6),
        bound=round_lower_bound(result.lower_bound, has_prices=has_prices),
        nodes=[
            _removed_node_report(entry, total)
            for entry, total in zip(result.removals, cumulative_savings, strict=True)
        ],
        stays=_kept_node_groups(result),
        given_back=_freed_resources(result),
        rounds=len(result.drains),
        moved=len(set(moved)),
        moves=len(moved),
        waves=sum(drained.waves for drained in result.drains),
        seconds=sum(drained.seconds for drained in result.drains),
        failed=list(result.failed.failed) if result.failed else [],
        blocker=result.failed.skip_reason if result.failed else "",
        fail_mode=requirements.survival.mode.value,
        lacking=pending_groups(result.unscheduled_pods),
        not_created=not_created_groups(result.unscheduled_pods),
        pending=pending_groups(
            tracked_pod for tracked_pod in simulation.tasks if tracked_pod not in result.unscheduled_pods
        ),
        load=utilization_changes(result.utilization_before, after),
        not_counted=unschedulable_node_reports(result.utilization_before, after),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(node_capacities, result.session.cluster),
        trials=result.orders_tried,
        all_tried=result.search_finished,
    )


def _removed_node_report(removal: NodeRemoval, cumulative_savings: float) -> RemovedNode:
    moved = removal.evicted_pods
    destinations = Counter(
        drained_pod.task.node
        for drained_pod in moved
        if drained_pod.task is not None and drained_pod.task.node is not None
    )
    return RemovedNode(
        name=removal.node.name,
        shape=None if removal.node_type is None else removal.node_type.name,
        zone=removal.node.metadata.first_label(ZONE_KEYS),
        pool=removal.node.metadata.first_label(POOL_KEYS),
        round=removal.round,
        price_per_hour=removal.price,
        saved=round(cumulative_savings, 6),
        pods=len(moved),
        waves=len({drained_pod.wave for drained_pod in moved}),
        waited_for=list(
            dict.fromkeys(budget.name for drained_pod in moved for budget in drained_pod.blocking_pdbs)
        ),
        destinations=dict(sorted(destinations.items(), key=lambda item: (-item[1], natural_key(item[0])))),
    )


def _kept_node_groups(result: ConsolidationResult) -> list[StayingNodes]:
    groups: dict[tuple[str, str], list[tuple[str, KeepReason]]] = {}
    for name, entry in sorted(result.keep_reasons.items(), key=lambda item: natural_key(item[0])):
        groups.setdefault((entry.code.value, _keep_reason_text(entry, name)), []).append((name, entry))
    kept_groups = [
        StayingNodes(
            hold=entry[0][1].code.value,
            text=text,
            nodes=[name for name, _ in entry],
            pods=[pod for _, reason in entry for pod in reason.pods],
        )
        for (_, text), entry in groups.items()
    ]
    return sorted(kept_groups, key=lambda group: -len(group.nodes))


def _keep_reason_text(keep_reason: KeepReason, node_name: str) -> str:
    """Say why a node is kept, adding the most common filter reason of its first unschedulable pod."""
    inspected = keep_reason.inspection
    nodes = inspected.nodes if isinstance(inspected, Explanation) else []
    reason_counts = Counter(
        text for node in nodes if node.name != node_name for text in _filter_reasons(node)
    )
    return f"{keep_reason.text}: {reason_counts.most_common(1)[0][0]}" if reason_counts else keep_reason.text


def _filter_reasons(node: NodeReport) -> Iterator[str]:
    """Yield a node's filter reasons without amounts, so that they can be counted."""
    for failure in node.all_failures:
        yield from (
            f"Insufficient {detail.subject}" if detail.needs is not None else detail.text
            for detail in failure.details
        )
        if not failure.details:
            yield from failure.reasons


def _freed_resources(result: ConsolidationResult) -> dict[str, int]:
    totals: Counter[str] = Counter()
    for removal in result.removals:
        for name, raw in default_node(removal.node).status.allocatable.items():
            if name != PODS:
                totals[name] += (
                    parse_quantity(raw).milli_value() if name == "cpu" else parse_quantity(raw).value()
                )
    return {name: total for name, total in totals.items() if total}
