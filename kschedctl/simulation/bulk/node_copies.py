"""Count how many equivalent pods fit on a node by filtering many hypothetical versions of it at once.

In this module, a "world" is one hypothetical row: a node with some number of added pods.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.node_rows import HypotheticalRows, Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.node_search import rows_allowed_by_pre_filter
from kschedctl.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.plugin import AnyPlugin
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.scheduler.framework.scoring import score_without_error
from kschedctl.simulation.session import Session

MAX_HYPOTHETICAL_ROWS: Final = 4096
"""The target number of hypothetical rows per pass."""
NODE_LOCAL_READS: Final = (Reads.NODES, Reads.USAGE, Reads.ROW)
"""The inputs of plugins whose result for a node does not depend on pods on other nodes."""


def rows_with_added_pods(
    framework: Framework,
    phase: PreFilterPhase,
    cluster: ClusterState,
    node_rows: Ints,
    added_counts: Mapping[int, Ints],
) -> HypotheticalRows:
    """Return hypothetical copies of nodes with added pods.

    Args:
        framework: The scheduler profile.
        phase: The PreFilter result.
        cluster: The scheduler's cache.
        node_rows: The node row of each copy, int64 (W,).
        added_counts: For each pod ID, how many equivalent pods to add to each copy, int64 (W,). A count above 1
            requires `framework.has_additive_row_states`.
    """
    hypothetical_rows = framework.hypothetical_rows(phase, cluster, node_rows)
    for pod_id, counts in added_counts.items():
        for bit in range(int(counts.max(initial=0)).bit_length()):
            framework.add_or_remove_pods(
                phase, hypothetical_rows, np.where(counts >> bit & 1, pod_id, -1), 1 << bit
            )
    hypothetical_rows.non_zero = cluster.usage.non_zero[
        node_rows
    ]  # Score plugins read this, and only this module scores hypothetical rows
    for pod_id, counts in added_counts.items():
        hypothetical_rows.non_zero += (
            counts[:, np.newaxis] * cluster.pods.classes.non_zero[cluster.pods.pod_class[pod_id]]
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


def count_sets_that_fit(session: Session, groups: Sequence[ReplicaGroup], row: int, max_sets: int) -> int:
    """Count how many more consecutive sets would be scheduled entirely onto one node.

    The result is a lower bound. It can be 0 if adding pods to this node affects the feasibility or ranking of
    other nodes.

    Args:
        session: The cluster, which has just scheduled one such set.
        groups: The pods of a set, in scheduling order.
        row: The node.
        max_sets: The maximum to count to.
    """
    set_count = min(max_sets, max(MAX_HYPOTHETICAL_ROWS // max(group.pods_per_set for group in groups), 1))
    cluster = session.cluster
    with cluster.fork():
        for group in groups:
            pod = cluster.add_pod(group.template_pod)
            if not set_count or (state := _RepeatedCycle.for_pod(session, pod, row)) is None:
                return 0
            earlier_sets = np.arange(set_count).repeat(group.pods_per_set)
            added_counts = {other.placed_copy.id: earlier_sets * other.pods_per_set for other in groups}
            added_counts[group.placed_copy.id] += np.tile(np.arange(group.pods_per_set), set_count)
            hypothetical_rows = rows_with_added_pods(
                state.framework, state.phase, cluster, np.full(len(earlier_sets), row), added_counts
            )
            set_count = state.count_unchanged(pod, hypothetical_rows) // group.pods_per_set
            cluster.assume_copies([group.placed_copy.id], [group.template_pod] * group.pods_per_set)
    return set_count


def count_leading_true(passes: npt.NDArray[np.bool_]) -> Ints:
    """Count the leading true values of each row, bool (A, m) -> int64 (A,)."""
    return np.asarray(np.logical_and.accumulate(passes, axis=1).sum(axis=1))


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
    def for_pod(cls, session: Session, pod: PodRecord, row: int) -> _RepeatedCycle | None:
        """Return the state, or None if the pod goes to another node or depends on more than this node's pods."""
        cluster, scheduler = session.cluster, session.scheduler
        framework = scheduler.framework(pod.pod.spec.scheduler_name)
        if (
            framework is None
            or not framework.has_only_in_tree_plugins
            or not framework.plugins_at(ExtensionPoint.SCORE)
        ):
            return None  # without Score plugins, the search stops at the first feasible node
        if cluster.nominations or scheduler.extenders.interested_clients(pod.pod):
            return None
        if scheduler.decide(pod, cluster).selected != row:
            return None
        phase = framework.run_pre_filter_plugins(pod, cluster)
        if (
            not _depends_on_counts(framework, phase)
            or len(rows_allowed_by_pre_filter(phase, cluster)) < cluster.present.count
        ):
            return None  # a narrowed node list moves the start of the next search
        filter_result = framework.run_filter_plugins(pod, phase, Rows(cluster), row_mask=cluster.present.mask)
        if any(plugin.spec.reads not in NODE_LOCAL_READS for plugin, _ in filter_result.first_rejections()):
            return None
        feasible = np.flatnonzero(filter_result.feasible)
        if len(feasible) == 1:
            return cls(framework, phase)
        scorers = _node_local_scorers(session, framework, phase, pod, feasible)
        if scorers is None or any(
            p.spec.reads not in NODE_LOCAL_READS for p in _active_filters(framework, phase)
        ):
            return None
        return cls(framework, phase, scorers)

    def count_unchanged(self, pod: PodRecord, hypothetical_rows: HypotheticalRows) -> int:
        """Count the leading rows in which the pod fits with unchanged scores. Row 0 is the current state."""
        unchanged = self.framework.run_filter_plugins(pod, self.phase, hypothetical_rows).feasible
        for plugin, state in self.scorers:
            raw = score_without_error(plugin, state, hypothetical_rows)
            unchanged &= raw == raw[0]
        return int(count_leading_true(unchanged[np.newaxis, :])[0])


def _active_filters(framework: Framework, phase: PreFilterPhase) -> list[AnyPlugin]:
    return [
        plugin for plugin in framework.plugins_at(ExtensionPoint.FILTER) if plugin.name not in phase.skipped
    ]


def _depends_on_counts(framework: Framework, phase: PreFilterPhase) -> bool:
    """Return whether the plugin results for hypothetical rows depend only on the counts of added pods."""
    binders = (*framework.plugins_at(ExtensionPoint.RESERVE), *framework.plugins_at(ExtensionPoint.PRE_BIND))
    return (
        framework.has_additive_row_states(phase)
        and all(plugin.name in phase.skipped for plugin in binders)
        and all(
            plugin.spec.reads in NODE_LOCAL_READS or framework.tracks_pod_changes(plugin, phase)
            for plugin in _active_filters(framework, phase)
        )
    )


def _node_local_scorers(
    session: Session, framework: Framework, phase: PreFilterPhase, pod: PodRecord, feasible: Ints
) -> list[tuple[AnyPlugin, Any]] | None:
    """Return the Score plugins that read a node's own pods, with their states.

    Return None if sampling, random tie-breaking, devices or pods on other nodes can affect the choice.
    """
    options = session.scheduler.options
    if options.sampling is not Sampling.OFF or options.tie_break is TieBreak.RANDOM:
        return None
    scorers, pre_score_plugins = [], framework.plugins_at(ExtensionPoint.PRE_SCORE)
    for plugin in framework.plugins_at(ExtensionPoint.SCORE):
        result = plugin.pre_score(pod, session.cluster, feasible)
        if result.skip and plugin in pre_score_plugins:
            continue
        if result.reads_devices or (
            plugin not in pre_score_plugins and plugin.score_state_missing is not None
        ):
            return None
        if plugin.spec.reads in (Reads.USAGE, Reads.ROW):
            scorers.append((plugin, result.state))
        elif plugin.spec.reads is not Reads.NODES and (
            plugin.spec.reads is Reads.PODS or plugin.name not in phase.skipped
        ):
            return None
    return scorers
