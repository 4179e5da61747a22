"""Compare the plans without and with right-sizing, and find the workloads behind the difference."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.diagnosis.causes.base import named
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, pod_requests, to_saturated_units
from kschedctl.reports.consolidation.model import (
    ClusterSize,
    RecommendationRemark,
    ResizedPool,
    ResizedWorkload,
    RightSizingReport,
    TotalRequests,
)
from kschedctl.whatif.changes.utilization import Utilization, is_tainted_control_plane
from kschedctl.whatif.node_planning.consolidation import ConsolidationResult
from kschedctl.whatif.node_planning.right_sized_shrink import RightSizedPlan

_NodePrices = Mapping[str, tuple[str, float]]
"""For each node, the resource that limits its pool, and the price of one unit of it."""


def right_sizing_report(plan: RightSizedPlan, *, fits: bool) -> RightSizingReport:
    """Build the comparison. `fits` says whether the new requests work with all nodes."""
    alone = plan.alone
    both = plan.both
    nodes = alone.utilization_before.nodes
    names = _compared_nodes(plan)
    return RightSizingReport(
        today=_size(len(nodes), alone.cost, alone.utilization_before, names),
        shrink_alone=_size_after(alone, len(nodes), names),
        both=_size_after(both, len(nodes), names) if fits else None,
        workloads=_workloads(plan),
        remarks=[
            RecommendationRemark(named(remark.workload), remark.container or None, remark.reason, remark.text)
            for right_sizing in both.simulation.api_state.right_sizings
            for remark in right_sizing.remarks
        ],
        pools=sorted(_changed_pools(plan), key=lambda pool: pool.nodes_after - pool.nodes_before) if fits else [],
    )


def _changed_pools(plan: RightSizedPlan) -> Iterator[ResizedPool]:
    today = plan.alone.utilization_before
    removed = {removal.node.name for removal in plan.both.removals}
    workers = (node for node in today.nodes if not is_tainted_control_plane(node))
    for name, nodes in group_pairs((pool_or_instance_type(node) or "", node.name) for node in workers).items():
        kept = set(nodes) - removed
        pool = ResizedPool(
            name=name,
            nodes_before=len(nodes),
            nodes_after=len(kept),
            requested_before=_requested_shares(today, set(nodes)),
            requested_after=_requested_shares(plan.both.utilization_after, kept) if kept else {},
        )
        if pool.nodes_after != pool.nodes_before or pool.requested_after != pool.requested_before:
            yield pool


def _requested_shares(utilization: Utilization, nodes: Collection[str]) -> dict[str, float]:
    return {name: round(usage.requested_fraction, 4) for name, usage in utilization.total(nodes).items()}


def _compared_nodes(plan: RightSizedPlan) -> set[str]:
    """Leave out the pools on which right-sizing has no effect, so that their GPUs do not seem to be the limit."""
    workers = [node for node in plan.alone.utilization_before.nodes if not is_tainted_control_plane(node)]
    removed = Counter(pool_or_instance_type(removal.node) for removal in plan.both.removals)
    removed.subtract(pool_or_instance_type(removal.node) for removal in plan.alone.removals)
    pools = {pool for pool, difference in removed.items() if difference}
    if not pools:
        used_nodes = {task.node for task in plan.both.simulation.tasks if task.workload.kind != "DaemonSet"}
        pools = {pool_or_instance_type(node) for node in workers if node.name in used_nodes}
    return {node.name for node in workers if not pools or pool_or_instance_type(node) in pools}


def _size_after(result: ConsolidationResult, total: int, nodes: Collection[str]) -> ClusterSize:
    return _size(total - len(result.removals), result.cost - result.savings, result.utilization_after, nodes)


def _size(count: int, cost: float, utilization: Utilization, nodes: Collection[str]) -> ClusterSize:
    shares = _requested_shares(utilization, nodes)
    limiting = max(shares, key=shares.__getitem__) if any(shares.values()) else None
    return ClusterSize(count, round(cost, 6), limiting, shares)


def _workloads(plan: RightSizedPlan) -> list[ResizedWorkload]:
    before = plan.alone.simulation.api_state
    after = plan.both.simulation.api_state
    keys = sorted({key for right_sizing in after.right_sizings for key in right_sizing.patches})
    prices = dict(_unit_prices(plan))
    savings = {
        key: max(0, _cost(before.descendant_pods(key), prices) - _cost(after.descendant_pods(key), prices))
        for key in keys
    }
    total = sum(savings.values()) or 1
    return [
        ResizedWorkload(
            named(key),
            _total_requests(before.descendant_pods(key)),
            _total_requests(after.descendant_pods(key)),
            round(savings[key] / total, 4),
        )
        for key in sorted(keys, key=lambda key: -savings[key])
    ]


def _unit_prices(plan: RightSizedPlan) -> Iterator[tuple[str, tuple[str, float]]]:
    """Price only the pools that right-sizing makes cheaper, since lower requests elsewhere save nothing."""
    utilization = plan.alone.utilization_before
    for nodes in group_pairs((pool_or_instance_type(node), node.name) for node in utilization.nodes).values():
        names = set(nodes)
        prices = [removal.price for removal in plan.both.removals if removal.node.name in names]
        saved_alone = sum(removal.price for removal in plan.alone.removals if removal.node.name in names)
        usage = {
            name: use for name, use in utilization.total(names).items() if name in (CPU, MEMORY) and use.allocatable
        }
        if usage and round(sum(prices) - saved_alone, 6) > 0:
            _, resource = max((use.requested_fraction, name) for name, use in usage.items())
            unit_price = sum(prices) / len(prices) * len(nodes) / usage[resource].allocatable
            yield from ((name, (resource, unit_price)) for name in nodes)


def _cost(pods: Collection[Pod], prices: _NodePrices) -> float:
    priced_pods = ((pod, *prices[pod.spec.node_name]) for pod in pods if pod.spec.node_name in prices)
    return sum(_requests(pod)[resource] * unit_price for pod, resource, unit_price in priced_pods)


def _requests(pod: Pod) -> Counter[str]:
    requests = pod_requests(default_pod_spec(pod.spec))
    return Counter({name: to_saturated_units(name, amount) for name, amount in requests.items()})


def _total_requests(pods: Collection[Pod]) -> TotalRequests:
    totals = sum(map(_requests, pods), Counter[str]())
    return TotalRequests(len(pods), totals[CPU], totals[MEMORY])
