"""Group Score plugins by what invalidates their cached results."""

from __future__ import annotations

from typing import Any

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.static_node_results import StaticNodeResults
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase


class ScoreGroups(Struct):
    """A profile's Score plugins other than those for taints, grouped by what their scores depend on.

    Attributes:
        pod: A pod that they apply to.
        static: Results that depend only on each Node object.
        node_count_plugins: Plugins whose scores also depend on the set of present nodes.
        by_node_count: Their results.
        by_row: Plugins that read a node's own pods, with their weights and states.
        by_pods: Plugins that read pods across the cluster, with their weights.
    """

    pod: PodRecord
    static: StaticNodeResults = field(default_factory=StaticNodeResults)
    node_count_plugins: list[AnyPlugin] = field(default_factory=list)
    by_node_count: StaticNodeResults = field(default_factory=StaticNodeResults)
    by_row: list[tuple[AnyPlugin, int, Any]] = field(default_factory=list)
    by_pods: list[tuple[AnyPlugin, int]] = field(default_factory=list)


def group_score_plugins(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState
) -> ScoreGroups | None:
    """Group the Score plugins by how they are cached. Return None if one cannot be cached."""
    score_groups = ScoreGroups(pod)
    rows = Rows(cluster)
    pre_scorers = framework.plugins_at(ExtensionPoint.PRE_SCORE)
    scorers = framework.plugins_at(ExtensionPoint.SCORE)
    only_pre_scorers = (plugin for plugin in pre_scorers if plugin not in scorers)
    if any(plugin.pre_score(pod, cluster, rows.index).status is not None for plugin in only_pre_scorers):
        return None
    for plugin in scorers:
        weight = framework.profile.weight(plugin.name)
        plugin_reads = plugin.spec.reads
        if plugin not in pre_scorers and (plugin_reads is Reads.PODS or plugin.score_state_missing is not None):
            return None
        if plugin_reads is Reads.PODS:
            score_groups.by_pods.append((plugin, weight))
        if plugin_reads is Reads.PODS or plugin.spec.reads_only_taints:
            continue
        pre_score_result = plugin.pre_score(pod, cluster, rows.index)
        if plugin in pre_scorers and pre_score_result.skip and pre_score_result.status is None:
            continue
        if pre_score_result.status is not None or pre_score_result.reads_devices:
            return None
        score_groups.node_count_plugins += [plugin] * pre_score_result.counts_nodes
        if plugin_reads in (Reads.USAGE, Reads.ROW):
            score_groups.by_row.append((plugin, weight, pre_score_result.state))
        elif plugin_reads is Reads.NODES or plugin.name in phase.skipped:
            results = score_groups.by_node_count if pre_score_result.counts_nodes else score_groups.static
            results.add_score(plugin, weight, pre_score_result.state, rows)
        else:
            return None
    return score_groups
