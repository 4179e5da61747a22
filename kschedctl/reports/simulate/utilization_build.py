"""Compute utilization before and after a simulation."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from kschedctl.reports.simulate.model import ClosedNode, FullestNode, Load, LoadChange, ResourceLoad
from kschedctl.whatif.changes.utilization import (
    POOL_KEYS,
    ZONE_KEYS,
    ResourceUsage,
    UnschedulableReason,
    Utilization,
)

MAX_FULLEST_NODES = 10


def utilization_changes(before: Utilization, after: Utilization) -> list[ResourceLoad]:
    """Return each resource's utilization in total, by zone and by pool."""
    total = (before.total(), after.total())
    zones = (before.by_label(ZONE_KEYS), after.by_label(ZONE_KEYS))
    pools = (before.by_label(POOL_KEYS), after.by_label(POOL_KEYS))
    names = [*after.resources, *(name for name in before.resources if name not in after.resources)]
    return [
        ResourceLoad(
            resource=name,
            before=_load_report(total[0].get(name)),
            after=_load_report(total[1].get(name)),
            fullest=_fullest_nodes(after, name),
            zones=_changes_by_group(zones, name),
            pools=_changes_by_group(pools, name),
        )
        for name in names
    ]


def unschedulable_node_reports(before: Utilization, after: Utilization) -> list[ClosedNode]:
    """Return the nodes that are cordoned or NotReady before or after, sorted by name."""
    reasons_before, reasons_after = before.unschedulable_nodes, after.unschedulable_nodes
    return [
        ClosedNode(
            name=name,
            before=_reason_value(reasons_before.get(name)),
            after=_reason_value(reasons_after.get(name)),
        )
        for name in sorted({*reasons_before, *reasons_after})
    ]


def _reason_value(reason: UnschedulableReason | None) -> Literal["cordoned", "not ready"] | None:
    return None if reason is None else reason.value


def _load_report(usage: ResourceUsage | None) -> Load | None:
    return None if usage is None else Load(requested=usage.requested, allocatable=usage.allocatable)


def _changes_by_group(
    sides: tuple[Mapping[str, Mapping[str, ResourceUsage]], Mapping[str, Mapping[str, ResourceUsage]]],
    resource: str,
) -> dict[str, LoadChange]:
    before, after = sides
    changes = {
        name: LoadChange(
            before=_load_report(before.get(name, {}).get(resource)),
            after=_load_report(after.get(name, {}).get(resource)),
        )
        for name in sorted({*before, *after})
    }
    return {name: change for name, change in changes.items() if change.before or change.after}


def _fullest_nodes(after: Utilization, resource: str) -> list[FullestNode]:
    shares = sorted(after.requested_fractions(resource).items(), key=lambda item: (-item[1], item[0]))
    return [FullestNode(node=node, share=round(share, 4)) for node, share in shares[:MAX_FULLEST_NODES]]
