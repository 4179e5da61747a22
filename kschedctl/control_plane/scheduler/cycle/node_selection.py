"""The second half of a scheduling cycle: node search, then node selection or PostFilter.

Every decision takes this path, whether its plugin results are fresh or reused from an equivalent pod.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
from msgspec import Struct, structs

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import EmptiedRows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.evaluation import Evaluation
from kschedctl.control_plane.scheduler.cycle.node_search import NodeSearch, find_nodes_that_pass_filters
from kschedctl.control_plane.scheduler.cycle.policy import SchedulingPolicy
from kschedctl.control_plane.scheduler.cycle.post_filter import (
    RUN_POST_FILTER,
    PostFilterMode,
    PostFilterResult,
    run_post_filter_plugins,
)
from kschedctl.control_plane.scheduler.extenders.chain import ExtenderFilterResult
from kschedctl.control_plane.scheduler.framework.filter_phase import FilterPhase
from kschedctl.control_plane.scheduler.framework.fit_error import fit_error_message
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.scoring import ScorePhase, run_score_plugins
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.preemption.result import PreemptionResult
from kschedctl.objects.node import Node

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cycle.best_nodes import BestNodes


def score_extender_nodes(
    framework: Framework, pod: PodRecord, cluster: ClusterState, feasible_rows: Ints, nodes: Sequence[Node]
) -> ScorePhase:
    """Score the Node objects from an extender's response. kube-scheduler treats them as having no pods.

    Args:
        framework: The pod's profile.
        pod: The pod to schedule.
        cluster: The cluster, which is left unchanged.
        feasible_rows: int64 (F,), the rows. Unknown nodes have rows beyond the end of the node table.
        nodes: The returned objects, which may differ from those in the cluster.
    """
    node_table = cluster.nodes
    node_by_row = dict(sorted(zip(feasible_rows.tolist(), nodes, strict=True)))
    changed_nodes = {
        row: node
        for row, node in node_by_row.items()
        if row >= node_table.count or not _is_same_node(node, node_table.objects[row])
    }
    undo_mark = cluster.mark()
    if changed_nodes:
        removed_rows = np.flatnonzero(~cluster.present.mask).tolist()
        unknown_nodes = [node for row, node in changed_nodes.items() if row >= node_table.count]
        cluster_nodes = [changed_nodes.get(row, node_table.objects[row]) for row in node_table.insertion_order]
        cluster.set_nodes(cluster_nodes + unknown_nodes, [*node_table.names, *(node.name for node in unknown_nodes)])
        cluster.lose_nodes([*removed_rows, *range(node_table.count, node_table.count + len(unknown_nodes))])
    try:
        return run_score_plugins(framework, pod, cluster, feasible_rows, make_rows=EmptiedRows)
    finally:
        cluster.undo_to(undo_mark)


def _is_same_node(node: Node, other_node: Node) -> bool:
    return (node.metadata, node.spec, node.status) == (other_node.metadata, other_node.spec, other_node.status)


def finish_cycle(
    policy: SchedulingPolicy,
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    evaluation: Evaluation,
    cached_failure: Decision | None = None,
    post_filter: PostFilterMode = RUN_POST_FILTER,
    *,
    ranks: Ints | None = None,
) -> Decision:
    """Turn an evaluation into a decision, and advance the start of the next node search.

    Args:
        policy: The configuration and options.
        framework: The pod's profile.
        pod: The pod to schedule.
        cluster: The cluster, unchanged since the evaluation.
        evaluation: Plugin results for this pod or an equivalent one.
        cached_failure: The equivalent pod's failed decision, whose PostFilter result can be reused.
        post_filter: How to run PostFilter if no node is feasible.
        ranks: int64 (N,). If given, only the feasible nodes of the lowest rank are scored.
    """
    return _Cycle(policy, framework, pod, cluster, evaluation, post_filter, ranks).finish(cached_failure)


class _Cycle(Struct, frozen=True):
    """The context shared by the steps of one decision."""

    policy: SchedulingPolicy
    framework: Framework
    pod: PodRecord
    cluster: ClusterState
    evaluation: Evaluation
    post_filter: PostFilterMode
    ranks: Ints | None

    @property
    def _node_count(self) -> int:
        """The number of nodes in scope."""
        scope = self.evaluation.scope
        return self.cluster.present.count if scope is None else len(scope)

    def finish(self, cached_failure: Decision | None) -> Decision:
        status = self.evaluation.phase.status
        if status is not None and status.code is Code.ERROR:
            return self._error_decision(status.message)
        if self.evaluation.best_nodes is not None and self.policy.can_use_best_nodes_cache(self.pod):
            return self._select_cached_best(self.evaluation.best_nodes)
        node_search, extender_result = self._find_nodes_that_fit_pod()
        if extender_result.error is not None:
            return self._error_decision(extender_result.error)
        if self.policy.extenders.is_enabled:
            node_search = node_search.without(_silently_dropped_rows(node_search, extender_result, self.cluster))
        if len(extender_result.feasible):
            return self._select_host(node_search, extender_result)
        if cached_failure is not None:
            return cached_failure.updated(pod=self.pod)
        return self._unschedulable_decision(node_search, extender_result)

    def _select_cached_best(self, best_nodes: BestNodes) -> Decision:
        """Select the cached best node. The search covers all nodes, so its start index does not move."""
        return Decision(
            self.pod,
            self.cluster,
            Outcome.SCHEDULED,
            framework=self.framework,
            evaluation=self.evaluation,
            feasible=best_nodes.feasible,
            selected=best_nodes.best_row(),
            evaluated=len(self.evaluation.search_order),
        )

    def _error_decision(self, message: str) -> Decision:
        return Decision(self.pod, self.cluster, Outcome.ERROR, message, self.framework, self.evaluation)

    def _find_nodes_that_pass_extenders(self, feasible_rows: Ints) -> ExtenderFilterResult:
        return self.policy.extenders.filter(self.pod, self.cluster, feasible_rows)

    def _find_nodes_that_fit_pod(self) -> tuple[NodeSearch, ExtenderFilterResult]:
        """Search for feasible nodes and filter them through the extenders.

        `ExtenderFilterResult` carries any error.
        """
        evaluation = self.evaluation
        nominated_row = evaluation.nominated
        filter_phase = evaluation.filters
        nominated_fits = nominated_row is not None and bool(evaluation.feasible_mask[nominated_row])
        nominated_statuses: Mapping[str, Status] = {}
        if nominated_fits and self.policy.stops_at_nominated_node:
            nominated_only = np.array([nominated_row])
            extender_result = self._find_nodes_that_pass_extenders(nominated_only)
            if extender_result.error is None and len(extender_result.feasible):
                return NodeSearch(nominated_only, nominated_only), extender_result
            nominated_statuses = extender_result.statuses  # upstream only logs an error here
        target_count = self.policy.target(self.framework, len(evaluation.search_order))
        node_search = find_nodes_that_pass_filters(
            evaluation.search_order,
            evaluation.feasible_mask,
            self.cluster.next_start,
            target_count,
            stops_at_target=self.framework.version.facts.search_stops_at_target,
            node_ranks=self.ranks,
        )
        if nominated_row is not None and nominated_fits and not self.policy.stops_at_nominated_node:
            node_search = node_search.including(nominated_row)
            return node_search, self._find_nodes_that_pass_extenders(node_search.feasible)
        error = None
        if filter_phase is not None:
            node_search, error = _truncate_at_error(node_search, filter_phase)
            if (
                nominated_row is not None
                and filter_phase.codes[nominated_row] > Code.ERROR
                and nominated_row not in node_search.examined
            ):
                node_search = NodeSearch(np.append(node_search.examined, nominated_row), node_search.feasible)
        status_rows = map(self.cluster.row_of, nominated_statuses)
        reexamined_rows = [row for row in status_rows if row is None or evaluation.feasible_mask[row]]
        self.cluster.advance_start(len(node_search.examined) + len(reexamined_rows), self._node_count)
        if error is not None:
            return node_search, ExtenderFilterResult(node_search.feasible, error=error)
        result = self._find_nodes_that_pass_extenders(node_search.feasible)
        if nominated_statuses:
            result = structs.replace(result, statuses={**nominated_statuses, **result.statuses})
        return node_search, result

    def _prioritize_nodes(self, extender_result: ExtenderFilterResult) -> ScorePhase:
        feasible_rows = extender_result.feasible
        returned_nodes = extender_result.returned_nodes
        if returned_nodes is None:
            scores = self.evaluation.score(self.pod, self.cluster, feasible_rows)
        else:
            scores = score_extender_nodes(self.framework, self.pod, self.cluster, feasible_rows, returned_nodes)
        extenders = self.policy.extenders
        if scores.error is not None or not extenders.interested_clients(self.pod.pod):
            return scores
        nodes = returned_nodes or [self.cluster.nodes.objects[row] for row in feasible_rows.tolist()]
        return scores.with_columns(extenders.prioritize(self.pod, nodes))

    def _select_host(self, node_search: NodeSearch, extender_result: ExtenderFilterResult) -> Decision:
        evaluation = self.evaluation
        feasible_rows = extender_result.feasible
        scores: ScorePhase | None = None
        # Upstream skips scoring if only one node is feasible.
        if len(feasible_rows) > 1 or self.policy.options.score_single:
            scores = self._prioritize_nodes(extender_result)
        error = None if scores is None else scores.error
        uses_nominated = evaluation.nominated is not None and evaluation.nominated in feasible_rows
        if error is not None and (not uses_nominated or self.policy.options.score_single):
            # kube-scheduler selects a nominated node without scoring it.
            return self._error_decision(error).updated(fault=scores.fault if scores else None)
        scores = scores if error is None else None
        best_positions = None if scores is None else scores.best_positions
        if uses_nominated:
            selected_row = evaluation.nominated
        elif best_positions is None:
            selected_row = int(feasible_rows[0])
        else:
            node_names = self.cluster.nodes.names
            if extender_result.unknown_nodes:
                node_names = [*node_names, *extender_result.unknown_nodes]
            selected_row = self.policy.choose(self.pod, best_positions, feasible_rows, node_names)
        tied_rows = np.array([selected_row]) if best_positions is None else feasible_rows[best_positions]
        return Decision(
            self.pod,
            self.cluster,
            Outcome.SCHEDULED,
            framework=self.framework,
            evaluation=evaluation,
            examined=self._examined_mask(node_search.examined),
            feasible=feasible_rows,
            scores=None if evaluation.filters is None else scores,
            tied=tied_rows,
            selected=selected_row,
            evaluated=len(node_search.examined),
            extender_result=extender_result if self.policy.extenders.is_enabled else None,
        )

    def _examined_mask(self, examined_rows: Ints) -> Mask | None:
        """Return the examined nodes as a bool (N,) mask, or None if per-node verdicts were not kept."""
        if self.evaluation.filters is None:
            return None
        mask = np.zeros(self.cluster.nodes.count, bool)
        mask[examined_rows] = True
        return mask

    def _unschedulable_decision(self, node_search: NodeSearch, extender_result: ExtenderFilterResult) -> Decision:
        pre_filter_phase = self.evaluation.phase
        filter_phase = self.evaluation.filters
        total_node_count = 1 if self.framework.is_resize(self.pod) else self._node_count
        examined_mask = self._examined_mask(node_search.examined)
        default_status = pre_filter_phase.status or self.evaluation.absent_nodes_status
        default_code = Code.UNRESOLVABLE if default_status is None else default_status.code
        status_codes = np.full(self.cluster.nodes.count, default_code, np.uint8)
        reason_counts: Counter[str] = Counter()
        reported_count = len(node_search.examined)
        if filter_phase is not None and examined_mask is not None:
            has_plugin_status = examined_mask.copy()
            for node, status in extender_result.statuses.items():
                row = self.cluster.row_of(node)
                reported_count += row is None or not examined_mask[row]
                reason_counts.update(status.reasons)
                if row is not None:
                    has_plugin_status[row] = False
                    status_codes[row] = status.code
            status_codes[has_plugin_status] = filter_phase.codes[has_plugin_status]
            reason_counts.update(filter_phase.reason_counts(has_plugin_status))
        unreported_count = total_node_count - reported_count
        if self.evaluation.absent_nodes_status is not None and unreported_count:
            reason_counts[self.evaluation.absent_nodes_status.message] += unreported_count
        post_filter_result = self._run_post_filter(status_codes)
        pre_filter_message = "" if pre_filter_phase.status is None else pre_filter_phase.status.message
        return Decision(
            self.pod,
            self.cluster,
            Outcome.UNSCHEDULABLE,
            post_filter_result.message,
            framework=self.framework,
            evaluation=self.evaluation,
            examined=examined_mask,
            feasible=extender_result.feasible,
            evaluated=len(node_search.examined),
            event=fit_error_message(
                total_node_count, reason_counts, pre_filter=pre_filter_message, post_filter=post_filter_result.message
            ),
            event_reasons=(pre_filter_message,) if pre_filter_message else tuple(reason_counts),
            preemption=post_filter_result.preemption,
            keeps_nomination=post_filter_result.keeps_nomination,
            extender_result=extender_result if self.policy.extenders.is_enabled else None,
        )

    def _run_post_filter(self, status_codes: npt.NDArray[np.uint8]) -> PostFilterResult:
        """Run PostFilter, given each node's status code, uint8 (N,)."""
        if not self.policy.options.preemption or not self.post_filter.enabled:
            return PostFilterResult(keeps_nomination=not self.post_filter.enabled)
        pod = self.pod
        cluster = self.cluster
        framework = self.framework
        pre_filter_phase = self.evaluation.phase
        nominated_row = None if self.evaluation.is_batch_hint else self.evaluation.nominated
        nominated_node = "" if nominated_row is None else cluster.nodes.names[nominated_row]

        def try_preemption() -> PreemptionResult:
            if skip_message := self.post_filter.skip_preemption_message:
                return PreemptionResult(eligible=False, message=skip_message)
            limits = self.policy.candidate_limits(framework, pod)
            preempt = partial(self.policy.preempt, candidate_limits=limits, extenders=self.policy.extenders)
            result = preempt(framework, pre_filter_phase, pod, cluster, status_codes, nominated_node)
            return self.policy.nominate(pod, result)

        return run_post_filter_plugins(framework, pre_filter_phase, pod, cluster, try_preemption)


def _silently_dropped_rows(
    node_search: NodeSearch, extender_result: ExtenderFilterResult, cluster: ClusterState
) -> Ints:
    """Return the rows that an extender dropped without giving a reason, int64 (k,)."""
    dropped_rows = node_search.feasible[~np.isin(node_search.feasible, extender_result.feasible)].tolist()
    node_names = cluster.nodes.names
    return np.array([row for row in dropped_rows if node_names[row] not in extender_result.statuses], np.int64)


def _truncate_at_error(node_search: NodeSearch, filter_phase: FilterPhase) -> tuple[NodeSearch, str | None]:
    """Truncate the search at the first node with a filter error, and also return that error."""
    if not filter_phase.has_errors:
        return node_search, None
    error_positions = np.flatnonzero(filter_phase.codes[node_search.examined] == Code.ERROR)
    if not len(error_positions):
        return node_search, None
    first_error = int(error_positions[0])
    error = filter_phase.row_error(int(node_search.examined[first_error])) or ""
    return NodeSearch(node_search.examined[:first_error], node_search.feasible), error
