"""Select the nodes whose free capacity matters to unschedulable pods."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit

if TYPE_CHECKING:
    from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
    from kschedctl.reports.simulate.model import PendingGroup


def eligible_nodes(reasons: Sequence[ReasonGroup]) -> set[str]:
    """Return the nodes that reject a pod only for insufficient resources."""
    fit_plugin = NodeResourcesFit.spec.name
    insufficient_nodes = {node for reason in reasons if reason.plugin == fit_plugin for node in reason.nodes}
    return insufficient_nodes.difference(*(reason.nodes for reason in reasons if reason.plugin != fit_plugin))


def eligible_for_any_pod(pending_groups: Iterable[PendingGroup]) -> set[str] | None:
    """Return the nodes that are eligible for some pending pod, or None if no node rejected a pod."""
    eligible_nodes_per_group = [eligible_nodes(group.reasons) for group in pending_groups if group.reasons]
    return set[str]().union(*eligible_nodes_per_group) if eligible_nodes_per_group else None
