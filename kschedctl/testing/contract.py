"""Checks that a plugin follows the plugin contract."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.node_plugin import NodePlugin
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin, Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import PreFilterPhase
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.errors import PluginError
from kschedctl.simulation.session import Session
from kschedctl.testing.sample_cluster import CANDIDATES, SAMPLE, Data, add_pending_pod, session_with_plugins

_METHOD_BY_POINT: Final = {
    P.PRE_ENQUEUE: "pre_enqueue",
    P.QUEUE_SORT: "queue_order",
    P.PRE_FILTER: "pre_filter",
    P.FILTER: "filter",
    P.POST_FILTER: "post_filter",
    P.PRE_SCORE: "pre_score",
    P.SCORE: "score",
    P.RESERVE: "reserve",
    P.PERMIT: "permit",
    P.PRE_BIND: "pre_bind",
}
_PER_NODE_METHODS: Final = {P.FILTER: "filter_node", P.SCORE: "score_node"}
_NODE_PLUGIN_BUILTIN_POINTS: Final = frozenset({P.PRE_FILTER, P.PRE_SCORE})
"""Extension points that `NodePlugin` implements itself, whether or not the spec lists them."""


def check_plugin(
    plugin: type[AnyPlugin],
    args: Mapping[str, Any] | None = None,
    *,
    objects: Sequence[Data] = SAMPLE,
    candidates: Sequence[Data] = CANDIDATES,
    version: str | None = None,
) -> None:
    """Check that a plugin follows the contract.

    - Repeated calls return the same result.
    - The result for a node does not depend on which other nodes are evaluated.
    - Adding or removing a pod hypothetically gives the same result as really doing so.
    - The spec lists the implemented extension points and declares what the plugin reads.
    - Normalized scores are between 0 and 100.
    - Evaluating a pod does not change the cluster, and undoing a placement restores it.

    Args:
        plugin: Enabled at all its extension points.
        args: The plugin's arguments, as in `pluginConfig`.
        objects: Manifests of a cluster that exercises the plugin.
        candidates: Manifests of the pods to schedule.
        version: The kube-scheduler version.

    Raises:
        AssertionError: The plugin breaks the contract. The message lists every violation found.
    """
    problems = list(_spec_problems(plugin))
    for candidate in candidates:
        session = session_with_plugins([plugin], objects, {plugin.spec.name: args}, version)
        name = f"pod {candidate['metadata']['name']}"
        try:
            problems += (f"{name}: {text}" for text in _ContractCheck(plugin, session, candidate).problems())
        except PluginError as error:
            problems.append(f"{name}: {error}")
    if problems:
        lines = "\n".join(f"- {text}" for text in dict.fromkeys(problems))
        raise AssertionError(f"plugin {plugin.spec.name} breaks the contract:\n{lines}")


def _spec_problems(plugin: type[AnyPlugin]) -> Iterator[str]:
    """Yield mismatches between the extension points in the spec and the methods of the class."""
    is_node_plugin = issubclass(plugin, NodePlugin)
    for point, method in _METHOD_BY_POINT.items():
        if is_node_plugin and point in _NODE_PLUGIN_BUILTIN_POINTS:
            continue
        base: type[AnyPlugin] = Plugin
        if is_node_plugin and getattr(plugin, method) is getattr(NodePlugin, method):
            method = _PER_NODE_METHODS.get(point, method)
            base = NodePlugin
        defined = getattr(plugin, method) is not getattr(base, method, None)
        if point in plugin.spec.points and not defined:
            yield f"the spec lists {point}, but the class has no {method}"
        if defined and point not in plugin.spec.points:
            yield f"the class has {method}, but the spec does not list {point}, so it is never called"


class _ContractCheck:
    """The contract checks for one candidate pod."""

    def __init__(self, plugin: type[AnyPlugin], session: Session, candidate: Data) -> None:
        self._spec = plugin.spec
        self._session = session
        self._cluster: ClusterState = session.cluster
        self._pod = add_pending_pod(session, candidate)
        (self._framework,) = session.scheduler.frameworks.values()
        self._plugin = self._framework.plugin(plugin.spec.name)

    def problems(self) -> Iterator[str]:
        before = self._cluster.journal.revision
        if P.PRE_ENQUEUE in self._spec.points:
            yield from self._check_repeatable(
                "pre_enqueue", lambda: self._plugin.pre_enqueue(self._pod, self._cluster)
            )
        if P.QUEUE_SORT in self._spec.points:
            yield from self._check_queue_order()
        if P.FILTER in self._spec.points:
            yield from self._check_filter()
        if P.SCORE in self._spec.points:
            yield from self._check_score()
        if self._cluster.journal.revision != before:
            yield "evaluating the pod changes the cluster"
        yield from self._check_placement_undo()

    def _check_repeatable(self, method_name: str, call: Callable[[], object]) -> Iterator[str]:
        if call() != call():
            yield f"{method_name} returns a different result when called again"

    def _check_queue_order(self) -> Iterator[str]:
        orders = [self._plugin.queue_order(record, self._cluster) for record in self._cluster.pods.records]
        try:
            sorted(orders)
        except TypeError as error:
            yield f"queue_order returns values that cannot be compared: {error}"
        yield from self._check_repeatable("queue_order", lambda: self._plugin.queue_order(self._pod, self._cluster))

    # Filter

    def _run_pre_filter(self) -> PreFilterPhase:
        return self._framework.run_pre_filter_plugins(self._pod, self._cluster)

    def _filter_results(self, rows: Rows, phase: PreFilterPhase) -> list[tuple[str, ...]]:
        """Return the Filter code and reasons for each row, or an empty tuple if the row passes."""
        if self._plugin.name in phase.skipped:
            return [()] * len(rows)
        state = self._framework.filter_state(self._plugin, self._pod, phase, self._cluster)
        verdicts = self._plugin.filter(state, rows)
        codes = [0] * len(rows) if verdicts.codes is None else verdicts.codes.tolist()
        return [(str(code), *verdicts.reasons_of(row)) if code else () for row, code in enumerate(codes)]

    def _check_filter(self) -> Iterator[str]:
        phase = self._run_pre_filter()
        cluster = self._cluster
        if phase.status is not None and phase.status.plugin != self._plugin.name:
            return
        if phase.status is not None:
            yield from self._check_repeatable("pre_filter", lambda: self._run_pre_filter().status)
            return
        baseline = self._filter_results(Rows(cluster), phase)
        is_repeatable = baseline == self._filter_results(Rows(cluster), phase)
        if not is_repeatable or baseline != self._filter_results(Rows(cluster), self._run_pre_filter()):
            yield "filter returns a different result when called again"
        order = np.arange(cluster.nodes.count)[::-1][::2].copy()
        if self._filter_results(Rows(cluster, order), phase) != [baseline[row] for row in order.tolist()]:
            yield "filter returns a different result for a node when given fewer nodes"
        yield from self._check_hypothetical_rows(phase, baseline)
        yield from self._check_declared_reads(baseline)

    def _check_hypothetical_rows(self, phase: PreFilterPhase, baseline: list[tuple[str, ...]]) -> Iterator[str]:
        """Check hypothetical pod additions and removals on single rows, as preemption makes them."""
        cluster = self._cluster
        all_rows = np.arange(self._cluster.nodes.count)
        if self._filter_results(self._framework.hypothetical_rows(phase, cluster, all_rows), phase) != baseline:
            yield "filter returns different results for unchanged hypothetical rows"
            return
        for other in self._other_pods():
            for row in range(cluster.nodes.count):
                if cluster.pods.node[other.id] == row:
                    sign = -1
                    action = "removed from"
                elif cluster.pods.node[other.id] < 0:
                    sign = 1
                    action = "added to"
                else:
                    continue
                rows = self._framework.hypothetical_rows(phase, cluster, all_rows)
                pods = np.full(cluster.nodes.count, -1)
                pods[row] = other.id
                self._framework.add_or_remove_pods(phase, rows, pods, sign)
                hypothetical_result = self._filter_results(rows, phase)[row]
                if hypothetical_result != self._results_after_real_change(other, row)[row]:
                    name = cluster.nodes.names[row]
                    yield (
                        f"filter's result for node {name} differs when pod {other.name} is {action} it hypothetically "
                        "instead of really: read only the given rows, or track pods with has_row_state"
                    )
                    return

    def _results_after_real_change(self, other: PodRecord, row: int) -> list[tuple[str, ...]]:
        """Return the Filter results after really adding `other` to the node, or removing it."""
        start = self._cluster.mark()
        if self._cluster.pods.node[other.id] < 0:
            self._cluster.assume(other.id, row)
        else:
            self._cluster.remove(other.id)
        phase = self._run_pre_filter()
        all_rejected: list[tuple[str, ...]] = [("",)] * len(self._cluster.nodes)
        results = all_rejected if phase.status else self._filter_results(Rows(self._cluster), phase)
        self._cluster.undo_to(start)
        return results

    def _check_declared_reads(self, baseline: list[tuple[str, ...]]) -> Iterator[str]:
        """Check that Filter depends only on what `spec.reads` declares."""
        reads = self._spec.reads
        if reads not in (Reads.NODES, Reads.ROW):
            return
        for other in self._other_pods():
            if self._cluster.pods.node[other.id] >= 0:
                continue
            for row in range(self._cluster.nodes.count):
                results = self._results_after_real_change(other, row)
                changed = [index for index, result in enumerate(results) if result != baseline[index]]
                if any(reads is Reads.NODES or index != row for index in changed):
                    yield f"the spec declares Reads.{reads.name}, but adding a pod changes more than that allows"
                    return

    def _other_pods(self) -> list[PodRecord]:
        return [record for record in self._cluster.pods.records if record.id != self._pod.id]

    # Score

    def _check_score(self) -> Iterator[str]:
        cluster = self._cluster
        all_rows = np.arange(self._cluster.nodes.count)
        prepared = self._plugin.pre_score(self._pod, cluster, all_rows)
        if prepared.skip or prepared.status is not None:
            return
        raw = self._plugin.score(prepared.state, Rows(cluster, all_rows))
        if isinstance(raw, Status):
            return
        yield from self._check_repeatable(
            "score", lambda: _as_list(self._plugin.score(prepared.state, Rows(cluster, all_rows)))
        )
        subset = all_rows[::-2].copy()
        if _as_list(self._plugin.score(prepared.state, Rows(cluster, subset))) != raw[subset].tolist():
            yield "score returns a different result for a node when given fewer nodes"
        final = self._plugin.normalize(prepared.state, raw.copy(), all_rows)
        out_of_range = [int(score) for score in final.tolist() if not 0 <= score <= MAX_NODE_SCORE]
        if out_of_range:
            yield (
                f"final score {out_of_range[0]} is outside 0 to {MAX_NODE_SCORE}: implement normalize or stay in range"
            )
        if self._spec.keeps_scores and final.tolist() != raw.tolist():
            yield "normalize changes scores: set keeps_scores=False in the spec"

    # Reserve, Permit and PreBind

    def _check_placement_undo(self) -> Iterator[str]:
        before = self._cluster.journal.revision
        start = self._cluster.mark()
        decision = self._session.scheduler.decide(self._pod, self._cluster)
        if decision.selected is not None:
            place_pod(decision)
        self._cluster.undo_to(start)
        if self._cluster.journal.revision != before:
            yield "undoing the journal does not revert its reservations"


def _as_list(scores: object) -> object:
    return scores.tolist() if isinstance(scores, np.ndarray) else scores
