"""Build the report from the chosen fleet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.least import least_of
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, UselessShape
from kschedctl.reports.quota_increases import increases_for
from kschedctl.reports.rooms.build import rooms_of
from kschedctl.reports.rooms.fragmentation import fragmentation_of
from kschedctl.reports.simulate.build import (
    evicted_victim,
    not_created_groups,
    pending_groups,
    with_blockers,
    workload_placements,
)
from kschedctl.reports.simulate.load_build import closed_nodes, load_changes
from kschedctl.whatif.changes.utilization import ResourceUse, Utilization
from kschedctl.whatif.fleet.catalogue import Catalogue
from kschedctl.whatif.fleet.wish import Fleet, Wish

_CLOSE: Final = 0.02
"""Resources whose utilization is this close to the highest also count as limiting."""


def plan_report(
    fleet: Fleet,
    wish: Wish,
    catalogue: Catalogue,
    head: ReportHead,
    *,
    path: str,
    max_cost: float | None,
    changes: Sequence[str],
) -> NodePlan:
    """Build the report. `wish` holds the fleet's requirements, and `path` is the catalog file."""
    found, unusable = fleet.found, set(fleet.unusable)
    homeless = {task.name for task in fleet.homeless}
    rooms = rooms_of(found.before, found.after, found.session.cluster)
    return NodePlan(
        scheduler=head.scheduler,
        cluster=head.cluster,
        changes=list(changes),
        catalogue=path,
        headroom=[str(kept) for kept in wish.headroom],
        survives={"nodes": wish.survive_nodes, "zones": wish.survive_zones},
        possible=fleet.possible and (max_cost is None or fleet.cost <= max_cost),
        priced=catalogue.priced,
        cost=round(fleet.cost, 6),
        max_cost=max_cost,
        bound=least_of(fleet.bound, priced=catalogue.priced),
        nodes=_bought(fleet, catalogue),
        not_bought=[
            UselessShape(
                shape=catalogue.shapes[column.shape].name,
                zone=column.zone,
                price_per_hour=catalogue.shapes[column.shape].price,
            )
            for column, count in zip(fleet.columns, fleet.mix, strict=True)
            if not count
        ],
        pods=len(found.relevant),
        placed=sum(task.placed for task in found.relevant),
        failed=list(fleet.failed),
        blocker=fleet.blocker,
        fail_mode=wish.fail_mode.value,
        not_created=not_created_groups(fleet.lacking),
        quota_increases=increases_for(found.relevant, found.session.quotas),
        pending_without=pending_groups(() if fleet.not_survived else fleet.shortfall),
        failed_without=list(fleet.not_survived),
        homeless=pending_groups(fleet.homeless),
        pending=pending_groups(task for task in fleet.lacking if task.name not in homeless),
        workloads=with_blockers(workload_placements(found.relevant, {}), head.cluster),
        evictions=[evicted_victim(eviction) for eviction in found.evictions],
        load=load_changes(*(_without(use, unusable) for use in (found.before, found.after))),
        unusable_nodes=list(fleet.unusable),
        not_counted=closed_nodes(found.before, found.after),
        rooms=rooms,
        fragmentation=fragmentation_of(
            [room for room in rooms if room.name not in unusable], found.session.cluster, found.relevant
        ),
        trials=fleet.trials,
        all_tried=fleet.all_tried,
    )


def _without(use: Utilization, nodes: set[str]) -> Utilization:
    rows = [row for row, node in enumerate(use.nodes) if node.name not in nodes]
    kept = tuple(use.nodes[row] for row in rows)
    return Utilization(kept, use.resources, use.requested[rows], use.allocatable[rows], use.counted[rows])


def _bought(fleet: Fleet, catalogue: Catalogue) -> list[BoughtNodes]:
    old = {node.name for node in fleet.found.before.nodes}
    by_node = {name: use for name, use in fleet.found.after.by_node().items() if name not in old}
    bought = []
    for column, count in zip(fleet.columns, fleet.mix, strict=True):
        if not count:
            continue
        shape = catalogue.shapes[column.shape]
        base = shape.bought(column.zone, count).name
        mine = [use for name, use in by_node.items() if name == base or name.startswith(f"{base}-new-")]
        shares = _shares(mine)
        fullest = max(shares.values(), default=0.0)
        full = [name for name, share in shares.items() if share >= fullest - _CLOSE]
        bought.append(
            BoughtNodes(
                shape=shape.name,
                zone=column.zone,
                count=count,
                price_per_hour=shape.price,
                cost=round(shape.price * count, 6),
                pods=sum(use["pods"].requested for use in mine),
                full=full,
                stranded={name: round(1 - share, 4) for name, share in shares.items() if name not in full},
            )
        )
    return bought


def _shares(nodes: Sequence[Mapping[str, ResourceUse]]) -> dict[str, float]:
    """Return the nodes' combined utilization for each resource that they have."""
    names = [name for name in (nodes[0] if nodes else ()) if any(use[name].allocatable for use in nodes)]
    return {
        name: ResourceUse(
            sum(use[name].requested for use in nodes), sum(use[name].allocatable for use in nodes)
        ).share
        for name in names
    }
