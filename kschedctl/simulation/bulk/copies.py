"""Count how many equivalent pods fit on a node by filtering many hypothetical versions of it at once.

In this module, a "world" is one hypothetical row: a node with some number of added pods.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import HypotheticalRows, Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.scoring import sure_scores
from kschedctl.scheduling.node_search import confined_rows
from kschedctl.scheduling.options import Sampling, TieBreak
from kschedctl.simulation.session import Session

Ints = npt.NDArray[np.int64]

MOST_WORLDS: Final = 4096
"""The target number of hypothetical rows per pass."""
OF_THE_ROW: Final = (Reads.NODES, Reads.USAGE, Reads.ROW)
"""The inputs of plugins whose result for a node does not depend on pods on other nodes."""


def worlds_with(
    framework: Framework,
    phase: PreFilterPhase,
    cluster: ClusterState,
    index: Ints,
    more: Mapping[int, Ints],
) -> HypotheticalRows:
    """Return hypothetical copies of nodes with added pods.

    Args:
        framework: The scheduler profile.
        phase: The PreFilter result.
        cluster: The scheduler's cache.
        index: The node row of each copy, int64 (W,).
        more: For each pod ID, how many equivalent pods to add to each copy, int64 (W,). A count above 1
            requires `framework.counts_pods`.
    """
    worlds = framework.hypothetical(phase, cluster, index)
    for pod, times in more.items():
        for bit in range(int(times.max(initial=0)).bit_length()):
            framework.change(phase, worlds, np.where(times >> bit & 1, pod, -1), 1 << bit)
    worlds.non_zero = cluster.usage.non_zero[
        index
    ]  # Score plugins read this, and only this module scores hypothetical rows
    for pod, times in more.items():
        worlds.non_zero += times[:, np.newaxis] * cluster.pods.classes.non_zero[cluster.pods.pod_class[pod]]
    return worlds


class KindInSet(Struct, frozen=True):
    """The equivalent pods within a set, all on one node.

    Attributes:
        model: The unbound pod to copy.
        placed: A copy that is already on the node.
        share: The number of copies per set.
    """

    model: AdmittedPod
    placed: PodRecord
    share: int


def sets_that_fit(session: Session, kinds: Sequence[KindInSet], row: int, most: int) -> int:
    """Count how many more consecutive sets would be scheduled entirely onto one node.

    The result is a lower bound. It can be 0 if adding pods to this node affects the feasibility or ranking of
    other nodes.

    Args:
        session: The cluster, which has just scheduled one such set.
        kinds: The pods of a set, in scheduling order.
        row: The node.
        most: The maximum to count to.
    """
    sets = min(most, max(MOST_WORLDS // max(kind.share for kind in kinds), 1))
    cluster = session.cluster
    with cluster.fork():
        for kind in kinds:
            pod = cluster.add_pod(kind.model)
            if not sets or (state := _RepeatedCycle.of(session, pod, row)) is None:
                return 0
            before = np.arange(sets).repeat(kind.share)
            more = {other.placed.id: before * other.share for other in kinds}
            more[kind.placed.id] += np.tile(np.arange(kind.share), sets)
            worlds = worlds_with(state.framework, state.phase, cluster, np.full(len(before), row), more)
            sets = state.count_unchanged(pod, worlds) // kind.share
            cluster.assume_copies([kind.placed.id], [kind.model] * kind.share)
    return sets


def leading(passes: npt.NDArray[np.bool_]) -> Ints:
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
    def of(cls, session: Session, pod: PodRecord, row: int) -> _RepeatedCycle | None:
        """Return the state, or None if the pod goes to another node or depends on more than this node's pods."""
        cluster, scheduler = session.cluster, session.scheduler
        framework = scheduler.framework(pod.pod.spec.scheduler_name)
        if framework is None or not framework.is_known or not framework.at(ExtensionPoint.SCORE):
            return None  # without Score plugins, the search stops at the first feasible node
        if cluster.nominations or scheduler.extenders.interested(pod.pod):
            return None
        if scheduler.decide(pod, cluster).selected != row:
            return None
        phase = framework.run_pre_filter(pod, cluster)
        if (
            not _depends_on_counts(framework, phase)
            or len(confined_rows(phase, cluster)) < cluster.present.count
        ):
            return None  # a narrowed node list moves the start of the next search
        found = framework.run_filters(pod, phase, Rows(cluster), among=cluster.present.mask)
        if any(plugin.spec.reads not in OF_THE_ROW for plugin, _ in found.first_rejections()):
            return None
        feasible = np.flatnonzero(found.feasible)
        if len(feasible) == 1:
            return cls(framework, phase)
        scorers = _scorers(session, framework, phase, pod, feasible)
        if scorers is None or any(p.spec.reads not in OF_THE_ROW for p in _filters(framework, phase)):
            return None
        return cls(framework, phase, scorers)

    def count_unchanged(self, pod: PodRecord, worlds: HypotheticalRows) -> int:
        """Count the leading rows in which the pod fits with unchanged scores. Row 0 is the current state."""
        unchanged = self.framework.run_filters(pod, self.phase, worlds).feasible
        for plugin, state in self.scorers:
            raw = sure_scores(plugin, state, worlds)
            unchanged &= raw == raw[0]
        return int(leading(unchanged[np.newaxis, :])[0])


def _filters(framework: Framework, phase: PreFilterPhase) -> list[AnyPlugin]:
    return [plugin for plugin in framework.at(ExtensionPoint.FILTER) if plugin.name not in phase.skipped]


def _depends_on_counts(framework: Framework, phase: PreFilterPhase) -> bool:
    """Return whether the plugin results for hypothetical rows depend only on the counts of added pods."""
    binders = (*framework.at(ExtensionPoint.RESERVE), *framework.at(ExtensionPoint.PRE_BIND))
    return (
        framework.counts_pods(phase)
        and all(plugin.name in phase.skipped for plugin in binders)
        and all(
            plugin.spec.reads in OF_THE_ROW or framework.follows_pods(plugin, phase)
            for plugin in _filters(framework, phase)
        )
    )


def _scorers(
    session: Session, framework: Framework, phase: PreFilterPhase, pod: PodRecord, feasible: Ints
) -> list[tuple[AnyPlugin, Any]] | None:
    """Return the Score plugins that read a node's own pods, with their states.

    Return None if sampling, random tie-breaking, devices or pods on other nodes can affect the choice.
    """
    options = session.scheduler.options
    if options.sampling is not Sampling.OFF or options.tie_break is TieBreak.RANDOM:
        return None
    found, prepared = [], framework.at(ExtensionPoint.PRE_SCORE)
    for plugin in framework.at(ExtensionPoint.SCORE):
        result = plugin.pre_score(pod, session.cluster, feasible)
        if result.skip and plugin in prepared:
            continue
        if result.reads_devices or (plugin not in prepared and plugin.score_state_missing is not None):
            return None
        if plugin.spec.reads in (Reads.USAGE, Reads.ROW):
            found.append((plugin, result.state))
        elif plugin.spec.reads is not Reads.NODES and (
            plugin.spec.reads is Reads.PODS or plugin.name not in phase.skipped
        ):
            return None
    return found
