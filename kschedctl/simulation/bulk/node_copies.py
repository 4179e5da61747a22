"""Count how many equivalent pods fit on a node by filtering many hypothetical versions of it at once."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows, Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.node_search import rows_allowed_by_pre_filter
from kschedctl.control_plane.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.scoring import score_without_error
from kschedctl.simulation.session import Session

MAX_HYPOTHETICAL_ROWS: Final = 4096
"""The target number of hypothetical rows per pass."""
NODE_LOCAL_READS: Final = (Reads.NODES, Reads.USAGE, Reads.ROW)
"""The inputs of plugins whose result for a node does not depend on pods on other nodes."""


def rows_with_added_pods(
    framework: Framework,
    pre_filter_phase: PreFilterPhase,
    cluster: ClusterState,
    node_rows: Ints,
    added_counts: Mapping[int, Ints],
) -> HypotheticalRows:
    """Return hypothetical copies of nodes with added pods.

    Args:
        framework: The scheduler profile.
        pre_filter_phase: The PreFilter result.
        cluster: The scheduler's cache.
        node_rows: The node row of each copy, int64 (W,).
        added_counts: For each pod ID, how many equivalent pods to add to each copy, int64 (W,). A count above 1
            requires `framework.has_additive_row_states`.
    """
    hypothetical_rows = framework.hypothetical_rows(pre_filter_phase, cluster, node_rows)
    for pod_id, copies_per_row in added_counts.items():
        for bit in range(int(copies_per_row.max(initial=0)).bit_length()):
            framework.add_or_remove_pods(
                pre_filter_phase, hypothetical_rows, np.where(copies_per_row >> bit & 1, pod_id, -1), 1 << bit
            )
    hypothetical_rows.non_zero = cluster.usage.non_zero[
        node_rows
    ]  # Score plugins read this, and only this module scores hypothetical rows
    for pod_id, copies_per_row in added_counts.items():
        hypothetical_rows.non_zero += (
            copies_per_row[:, np.newaxis] * cluster.pods.classes.non_zero[cluster.pods.pod_class[pod_id]]
        )
    return hypothetical_rows


class ReplicaGroup(Struct, frozen=True):
    """The equivalent pods within a set, all on one node.

    Attributes:
        template_pod: The unbound pod to copy.
        placed_copy: A copy that is already on the node.
        pods_per_set: The number of copies per set.
    """

    template_pod: AdmittedPod
    placed_copy: PodRecord
    pods_per_set: int


def count_sets_that_fit(session: Session, replica_groups: Sequence[ReplicaGroup], node_row: int, max_sets: int) -> int:
    """Count how many more consecutive sets would be scheduled entirely onto one node.

    The result is a lower bound. It can be 0 if adding pods to this node affects the feasibility or ranking of
    other nodes.

    Args:
        session: The cluster, which has just scheduled one such set.
        replica_groups: The pods of a set, in scheduling order.
        node_row: The node.
        max_sets: The maximum to count to.
    """
    set_count = min(
        max_sets, max(MAX_HYPOTHETICAL_ROWS // max(replica_group.pods_per_set for replica_group in replica_groups), 1)
    )
    cluster = session.cluster
    with cluster.fork():
        for replica_group in replica_groups:
            pod = cluster.add_pod(replica_group.template_pod)
            if not set_count or (repeated_cycle := _RepeatedCycle.for_pod(session, pod, node_row)) is None:
                return 0
            earlier_sets = np.arange(set_count).repeat(replica_group.pods_per_set)
            added_counts = {
                other_group.placed_copy.id: earlier_sets * other_group.pods_per_set for other_group in replica_groups
            }
            added_counts[replica_group.placed_copy.id] += np.tile(np.arange(replica_group.pods_per_set), set_count)
            hypothetical_rows = rows_with_added_pods(
                repeated_cycle.framework,
                repeated_cycle.phase,
                cluster,
                np.full(len(earlier_sets), node_row),
                added_counts,
            )
            set_count = repeated_cycle.count_unchanged(pod, hypothetical_rows) // replica_group.pods_per_set
            cluster.assume_copies(
                [replica_group.placed_copy.id], [replica_group.template_pod] * replica_group.pods_per_set
            )
    return set_count


def count_leading_true(passes_filters: npt.NDArray[np.bool_]) -> Ints:
    """Count the leading true values of each row, bool (A, m) -> int64 (A,)."""
    return np.asarray(np.logical_and.accumulate(passes_filters, axis=1).sum(axis=1))


class _RepeatedCycle(Struct, frozen=True):
    """The cycle state of a pod whose placement depends only on the pods of its selected node.

    Attributes:
        framework: The pod's scheduler profile.
        phase: The PreFilter result.
        scorers: The Score plugins to watch, with their states. Empty if no other node is feasible.
    """

    framework: Framework
    phase: PreFilterPhase
    scorers: Sequence[tuple[AnyPlugin, Any]] = ()

    @classmethod
    def for_pod(cls, session: Session, pod: PodRecord, node_row: int) -> _RepeatedCycle | None:
        """Return the state, or None if the pod goes to another node or depends on more than this node's pods."""
        cluster = session.cluster
        scheduler = session.scheduler
        framework = scheduler.framework(pod.pod.spec.scheduler_name)
        if (
            framework is None
            or not framework.has_only_in_tree_plugins
            or not framework.plugins_at(ExtensionPoint.SCORE)
        ):
            return None  # without Score plugins, the search stops at the first feasible node
        if cluster.nominations or scheduler.extenders.interested_clients(pod.pod):
            return None
        if scheduler.decide(pod, cluster).selected != node_row:
            return None
        pre_filter_phase = framework.run_pre_filter_plugins(pod, cluster)
        if (
            not _depends_on_counts(framework, pre_filter_phase)
            or len(rows_allowed_by_pre_filter(pre_filter_phase, cluster)) < cluster.present.count
        ):
            return None  # a narrowed node list moves the start of the next search
        filter_result = framework.run_filter_plugins(
            pod, pre_filter_phase, Rows(cluster), row_mask=cluster.present.mask
        )
        if any(plugin.spec.reads not in NODE_LOCAL_READS for plugin, _ in filter_result.first_rejections()):
            return None
        feasible_rows = np.flatnonzero(filter_result.feasible)
        if len(feasible_rows) == 1:
            return cls(framework, pre_filter_phase)
        scorers = _node_local_scorers(session, framework, pre_filter_phase, pod, feasible_rows)
        if scorers is None or any(
            plugin.spec.reads not in NODE_LOCAL_READS for plugin in active_filters(framework, pre_filter_phase)
        ):
            return None
        return cls(framework, pre_filter_phase, scorers)

    def count_unchanged(self, pod: PodRecord, hypothetical_rows: HypotheticalRows) -> int:
        """Count the leading rows in which the pod fits with unchanged scores. Row 0 is the current state."""
        is_row_unchanged = self.framework.run_filter_plugins(pod, self.phase, hypothetical_rows).feasible
        for plugin, score_state in self.scorers:
            raw_scores = score_without_error(plugin, score_state, hypothetical_rows)
            is_row_unchanged &= raw_scores == raw_scores[0]
        return int(count_leading_true(is_row_unchanged[np.newaxis, :])[0])


def active_filters(framework: Framework, pre_filter_phase: PreFilterPhase) -> list[AnyPlugin]:
    """Return the filter plugins that PreFilter has not skipped."""
    return [
        plugin for plugin in framework.plugins_at(ExtensionPoint.FILTER) if plugin.name not in pre_filter_phase.skipped
    ]


def _depends_on_counts(framework: Framework, pre_filter_phase: PreFilterPhase) -> bool:
    """Return whether the plugin results for hypothetical rows depend only on the counts of added pods."""
    binding_plugins = (*framework.plugins_at(ExtensionPoint.RESERVE), *framework.plugins_at(ExtensionPoint.PRE_BIND))
    return (
        framework.has_additive_row_states(pre_filter_phase)
        and all(plugin.name in pre_filter_phase.skipped for plugin in binding_plugins)
        and all(
            plugin.spec.reads in NODE_LOCAL_READS or framework.tracks_pod_changes(plugin, pre_filter_phase)
            for plugin in active_filters(framework, pre_filter_phase)
        )
    )


def _node_local_scorers(
    session: Session, framework: Framework, pre_filter_phase: PreFilterPhase, pod: PodRecord, feasible_rows: Ints
) -> list[tuple[AnyPlugin, Any]] | None:
    """Return the Score plugins that read a node's own pods, with their states.

    Return None if sampling, random tie-breaking, devices or pods on other nodes can affect the choice.
    """
    options = session.scheduler.options
    if options.sampling is not Sampling.OFF or options.tie_break is TieBreak.RANDOM:
        return None
    scorers = []
    pre_score_plugins = framework.plugins_at(ExtensionPoint.PRE_SCORE)
    for plugin in framework.plugins_at(ExtensionPoint.SCORE):
        pre_score_result = plugin.pre_score(pod, session.cluster, feasible_rows)
        if pre_score_result.skip and plugin in pre_score_plugins:
            continue
        if pre_score_result.reads_devices or (
            plugin not in pre_score_plugins and plugin.score_state_missing is not None
        ):
            return None
        if plugin.spec.reads in (Reads.USAGE, Reads.ROW):
            scorers.append((plugin, pre_score_result.state))
        elif plugin.spec.reads is not Reads.NODES and (
            plugin.spec.reads is Reads.PODS or plugin.name not in pre_filter_phase.skipped
        ):
            return None
    return scorers
