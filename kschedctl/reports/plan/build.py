"""Build the report from the chosen fleet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.lower_bound import round_lower_bound
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, UselessShape
from kschedctl.reports.quota_increases import increases_for_blocked_pods
from kschedctl.reports.simulate.build import (
    not_created_groups,
    pending_groups,
    victim_report,
    with_blockers,
    workload_placements,
)
from kschedctl.reports.simulate.utilization_build import unschedulable_node_reports, utilization_changes
from kschedctl.whatif.changes.utilization import ResourceUsage, Utilization
from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog
from kschedctl.whatif.node_planning.requirements import NodePlanResult, PlanRequirements

_LIMITING_MARGIN: Final = 0.02
"""Resources whose utilization is this close to the highest also count as limiting."""


def plan_report(
    node_plan: NodePlanResult,
    requirements: PlanRequirements,
    catalog: NodeTypeCatalog,
    header: ReportHeader,
    *,
    catalog_path: str,
    max_cost: float | None,
    changes: Sequence[str],
) -> NodePlan:
    """Build the report. `requirements` holds the fleet's requirements, and `catalog_path` is the catalog file."""
    simulation, unusable = node_plan.simulation, set(node_plan.unusable_nodes)
    unplaceable_names = {tracked_pod.name for tracked_pod in node_plan.unplaceable_pods}
    node_capacities = node_capacities_before_after(
        simulation.utilization_before, simulation.utilization_after, simulation.session.cluster
    )
    return NodePlan(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        catalogue=catalog_path,
        headroom=[str(reservation) for reservation in requirements.headroom],
        survives={"nodes": requirements.survive_nodes, "zones": requirements.survive_zones},
        possible=node_plan.meets_requirements and (max_cost is None or node_plan.cost <= max_cost),
        priced=catalog.priced,
        cost=round(node_plan.cost, 6),
        max_cost=max_cost,
        bound=round_lower_bound(node_plan.lower_bound, has_prices=catalog.priced),
        nodes=_added_node_reports(node_plan, catalog),
        not_bought=[
            UselessShape(
                shape=catalog.shapes[column.node_type_index].name,
                zone=column.zone,
                price_per_hour=catalog.shapes[column.node_type_index].price,
            )
            for column, count in zip(node_plan.columns, node_plan.mix, strict=True)
            if not count
        ],
        pods=len(simulation.pods_in_verdict),
        placed=sum(tracked_pod.placed for tracked_pod in simulation.pods_in_verdict),
        failed=list(node_plan.failed),
        blocker=node_plan.blocker,
        fail_mode=requirements.fail_mode.value,
        not_created=not_created_groups(node_plan.unscheduled_pods),
        quota_increases=increases_for_blocked_pods(simulation.pods_in_verdict, simulation.session.quotas),
        pending_without=pending_groups(
            () if node_plan.failed_domains_without_new_nodes else node_plan.unscheduled_without_new_nodes
        ),
        failed_without=list(node_plan.failed_domains_without_new_nodes),
        homeless=pending_groups(node_plan.unplaceable_pods),
        pending=pending_groups(
            tracked_pod
            for tracked_pod in node_plan.unscheduled_pods
            if tracked_pod.name not in unplaceable_names
        ),
        workloads=with_blockers(workload_placements(simulation.pods_in_verdict, {}), header.cluster),
        evictions=[victim_report(eviction) for eviction in simulation.evictions],
        load=utilization_changes(
            *(
                _without_nodes(usage, unusable)
                for usage in (simulation.utilization_before, simulation.utilization_after)
            )
        ),
        unusable_nodes=list(node_plan.unusable_nodes),
        not_counted=unschedulable_node_reports(simulation.utilization_before, simulation.utilization_after),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(
            [node_capacity for node_capacity in node_capacities if node_capacity.name not in unusable],
            simulation.session.cluster,
            simulation.pods_in_verdict,
        ),
        trials=node_plan.trials,
        all_tried=node_plan.search_finished,
    )


def _without_nodes(usage: Utilization, nodes: set[str]) -> Utilization:
    rows = [row for row, node in enumerate(usage.nodes) if node.name not in nodes]
    kept = tuple(usage.nodes[row] for row in rows)
    return Utilization(
        kept, usage.resources, usage.requested[rows], usage.allocatable[rows], usage.is_schedulable[rows]
    )


def _added_node_reports(node_plan: NodePlanResult, catalog: NodeTypeCatalog) -> list[BoughtNodes]:
    existing_nodes = {node.name for node in node_plan.simulation.utilization_before.nodes}
    by_node = {
        name: usage
        for name, usage in node_plan.simulation.utilization_after.by_node().items()
        if name not in existing_nodes
    }
    added = []
    for column, count in zip(node_plan.columns, node_plan.mix, strict=True):
        if not count:
            continue
        node_type = catalog.shapes[column.node_type_index]
        name_prefix = node_type.add_nodes_change(column.zone, count).name
        usages = [
            usage
            for name, usage in by_node.items()
            if name == name_prefix or name.startswith(f"{name_prefix}-new-")
        ]
        shares = _combined_utilization(usages)
        max_utilization = max(shares.values(), default=0.0)
        limiting_resources = [
            name for name, share in shares.items() if share >= max_utilization - _LIMITING_MARGIN
        ]
        added.append(
            BoughtNodes(
                shape=node_type.name,
                zone=column.zone,
                count=count,
                price_per_hour=node_type.price,
                cost=round(node_type.price * count, 6),
                pods=sum(usage["pods"].requested for usage in usages),
                full=limiting_resources,
                stranded={
                    name: round(1 - share, 4)
                    for name, share in shares.items()
                    if name not in limiting_resources
                },
            )
        )
    return added


def _combined_utilization(nodes: Sequence[Mapping[str, ResourceUsage]]) -> dict[str, float]:
    """Return the nodes' combined utilization for each resource that they have."""
    names = [name for name in (nodes[0] if nodes else ()) if any(usage[name].allocatable for usage in nodes)]
    return {
        name: ResourceUsage(
            sum(usage[name].requested for usage in nodes), sum(usage[name].allocatable for usage in nodes)
        ).requested_fraction
        for name in names
    }
