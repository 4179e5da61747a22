"""Select the nodes whose free capacity matters to unschedulable pods."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.diagnosis.causes.reasons import ReasonGroup


def eligible_nodes(reasons: Sequence[ReasonGroup]) -> set[str]:
    """Return the nodes that reject a pod only for insufficient resources."""
    fit_plugin = NodeResourcesFit.spec.name
    insufficient_nodes = {node for reason in reasons if reason.plugin == fit_plugin for node in reason.nodes}
    return insufficient_nodes.difference(*(reason.nodes for reason in reasons if reason.plugin != fit_plugin))
