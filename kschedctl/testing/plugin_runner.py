"""Schedule one pod with a custom plugin added to the default profile."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.testing.sample_cluster import Data, add_pending_pod, session_with_plugins


class PluginAnswer(Struct, frozen=True):
    """The result of `try_plugin`.

    Attributes:
        node: The selected node, or None if the pod was not scheduled.
        rejected: The plugin's message for each node that it rejected.
        scores: The plugin's score (0 to 100) for each feasible node.
        message: The FailedScheduling message, or why scheduling was not attempted.
    """

    node: str | None
    rejected: Mapping[str, str]
    scores: Mapping[str, int]
    message: str


def try_plugin(
    plugin: type[AnyPlugin],
    objects: Iterable[Data],
    candidate: Data,
    args: Mapping[str, Any] | None = None,
    version: str | None = None,
) -> PluginAnswer:
    """Schedule a pod with the default plugins and `plugin`.

    Args:
        plugin: Enabled at all its extension points.
        objects: The cluster, as manifests.
        candidate: The pod, as a manifest.
        args: The plugin's arguments, as in `pluginConfig`.
        version: The kube-scheduler version.
    """
    session = session_with_plugins([plugin], objects, {plugin.spec.name: args}, version)
    decision = session.scheduler.decide(add_pending_pod(session, candidate), session.cluster)
    name = plugin.spec.name
    names = session.cluster.nodes.names
    rejected: dict[str, str] = {}
    for row in range(session.cluster.nodes.count) if decision.filters is not None else ():
        for status in decision.row_failures(row):
            if status.plugin == name:
                rejected[names[row]] = status.message
    scores: dict[str, int] = {}
    for column in () if decision.scores is None else decision.scores.columns:
        if column.plugin == name:
            rows = decision.scores.feasible.tolist() if decision.scores is not None else []
            scores = dict(zip((names[row] for row in rows), column.normalized.tolist(), strict=True))
    return PluginAnswer(decision.selected_node, rejected, scores, decision.event or decision.message)
