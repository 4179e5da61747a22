"""Compute utilization before and after a simulation."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from kschedctl.reports.simulate.model import ClosedNode, FullestNode, Load, LoadChange, ResourceLoad
from kschedctl.whatif.changes.utilization import ResourceUsage, UnschedulableReason, Utilization

MAX_FULLEST_NODES = 10


def utilization_changes(usage_before: Utilization, usage_after: Utilization) -> list[ResourceLoad]:
    """Return each resource's utilization in total, by zone and by pool."""
    cluster_usage_pair = (usage_before.total(), usage_after.total())
    zone_usage_pair = (usage_before.by_zone(), usage_after.by_zone())
    pool_usage_pair = (usage_before.by_pool(), usage_after.by_pool())
    removed_resources = [name for name in usage_before.resources if name not in usage_after.resources]
    return [
        ResourceLoad(
            resource=resource_name,
            before=_load_report(cluster_usage_pair[0].get(resource_name)),
            after=_load_report(cluster_usage_pair[1].get(resource_name)),
            fullest=_fullest_nodes(usage_after, resource_name),
            zones=_changes_by_group(zone_usage_pair, resource_name),
            pools=_changes_by_group(pool_usage_pair, resource_name),
        )
        for resource_name in (*usage_after.resources, *removed_resources)
    ]


def unschedulable_node_reports(usage_before: Utilization, usage_after: Utilization) -> list[ClosedNode]:
    """Return the nodes that are cordoned or NotReady before or after, sorted by name."""
    before = usage_before.unschedulable_nodes
    after = usage_after.unschedulable_nodes
    return [
        ClosedNode(name=name, before=_reason_value(before.get(name)), after=_reason_value(after.get(name)))
        for name in sorted({*before, *after})
    ]


def _reason_value(reason: UnschedulableReason | None) -> Literal["cordoned", "not ready"] | None:
    return None if reason is None else reason.value


def _load_report(usage: ResourceUsage | None) -> Load | None:
    return None if usage is None else Load(requested=usage.requested, allocatable=usage.allocatable)


def _changes_by_group(
    usage_pair: tuple[Mapping[str, Mapping[str, ResourceUsage]], Mapping[str, Mapping[str, ResourceUsage]]],
    resource: str,
) -> dict[str, LoadChange]:
    usage_before, usage_after = usage_pair
    change_by_group = {
        group_name: LoadChange(
            before=_load_report(usage_before.get(group_name, {}).get(resource)),
            after=_load_report(usage_after.get(group_name, {}).get(resource)),
        )
        for group_name in sorted({*usage_before, *usage_after})
    }
    return {group_name: change for group_name, change in change_by_group.items() if change.before or change.after}


def _fullest_nodes(usage_after: Utilization, resource: str) -> list[FullestNode]:
    shares = sorted(usage_after.requested_fractions(resource).items(), key=lambda item: (-item[1], item[0]))
    return [FullestNode(node=node, share=round(share, 4)) for node, share in shares[:MAX_FULLEST_NODES]]
