"""PodTopologySpread: spreads matching pods evenly across topology domains."""

from __future__ import annotations

from functools import partial

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.domains import spread_over
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.arithmetic import extremes
from kschedctl.framework.cluster_event import Interest
from kschedctl.framework.configuration.args import PodTopologySpreadArgs
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.plugin import (
    Plugin,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
    RowState,
    Scores,
)
from kschedctl.framework.plugin_spec import PluginSpec, Reads
from kschedctl.framework.scoring import MAX_SCORE
from kschedctl.framework.status import Background, Code, Detail, Status
from kschedctl.framework.verdicts import Verdicts, first_of
from kschedctl.objects.selectors import SelectorError
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.plugins.signatures import Fragments
from kschedctl.plugins.spread_constraints import HARD, ConstraintBuilder, SpreadConstraint
from kschedctl.plugins.spread_counts import (
    PLUGIN,
    REASON_LABEL,
    REASON_SKEW,
    HardCounts,
    SoftCounts,
    SoftState,
    SpreadRowCounts,
)

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]
Floats = npt.NDArray[np.float64]


class PodTopologySpread(Plugin[tuple[HardCounts, ...], SoftState]):
    """Evaluates selectors once per distinct label set and keeps counts per domain."""

    spec = PluginSpec(
        name=PLUGIN,
        points=frozenset(
            {ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER, ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE}
        ),
        args=PodTopologySpreadArgs,
        reads=Reads.PODS,
        keeps_scores=False,
        has_row_state=True,
        filter_state_missing='reading "PreFilterPodTopologySpread" from cycleState: not found',
        score_state_missing='reading "PreScorePodTopologySpread" from cycleState: not found',
        score_title="Spread",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._constraints = ConstraintBuilder(context)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> Fragments | None:
        """Return an empty signature, or None if the pod's own or default constraints may apply."""
        return None if self._constraints.may_apply(pod) else {}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on changes to the pods and nodes that a constraint counts."""
        from kschedctl.plugins.hints.spread import SpreadHints

        return SpreadHints(
            partial(self._constraints.applying, action=HARD),
            nominations=self.context.facts.nominations_wake_by_topology,
        ).interests()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[HardCounts, ...]]:
        """Compute the hard constraints with their counts. Skip if there are none."""
        try:
            ground = self._constraints.ground(pod, cluster)
        except SelectorError as error:
            text = f"get constraints from pod: obtaining pod's hard topology spread constraints: {error}"
            return PreFilterResult(status=Status(Code.ERROR, (text,)))
        if ground is None:
            return PreFilterResult(skip=True, for_good=True)
        each = zip(ground.constraints, ground.eligible, ground.domains, strict=True)
        return PreFilterResult(
            tuple(
                _hard_counts(constraint, eligible, domains, ground.labelled, pod, cluster)
                for constraint, eligible, domains in each
            )
        )

    def filter(self, state: tuple[HardCounts, ...], rows: Rows) -> Verdicts:
        """Check each constraint in order: the node must have the label and stay within maxSkew."""
        row_counts: SpreadRowCounts | None = rows.row_states.get(self.name)
        steps: list[Verdicts] = []
        for i, hard in enumerate(state):
            if not hard.constraint.column.complete:
                missing = rows.column(hard.constraint.column.codes) < 0
                steps.append(Verdicts.reject(missing, Code.UNRESOLVABLE, REASON_LABEL))
            skewed = hard.is_skewed(rows, None if row_counts is None else row_counts.deltas[:, i])
            steps.append(Verdicts.reject(skewed, Code.UNSCHEDULABLE, REASON_SKEW))
        return first_of(*steps)

    def row_state(self, state: tuple[HardCounts, ...], rows: Rows) -> SpreadRowCounts:
        """Start with zero deltas."""
        return SpreadRowCounts(np.zeros((len(rows), len(state)), np.int64))

    def change(
        self, state: tuple[HardCounts, ...], row_state: RowState, rows: Rows, pods: Ints, sign: int
    ) -> None:
        """Update each row's domain count for a matching pod in the namespace, even if it is terminating."""
        assert isinstance(row_state, SpreadRowCounts)
        at = np.flatnonzero(pods >= 0)
        pod_class = rows.cluster.pods.pod_class[pods[at]]
        for i, hard in enumerate(state):
            counted = (hard.weights[pod_class] != 0) & hard.eligible[rows.index[at]]
            row_state.deltas[at, i] += sign * counted

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[SoftState]:
        """Compute the soft constraints with their weights and counts. Skip if there are none."""
        try:
            ground = self._constraints.scoring_ground(pod, cluster)
        except SelectorError as error:
            text = f"calculating preScoreState: obtaining pod's soft topology spread constraints: {error}"
            return PreScoreResult(status=Status(Code.ERROR, (text,)))
        if ground is None:
            return PreScoreResult(skip=True, for_good=True)
        weights = ground.weights(feasible)
        each = zip(ground.constraints, weights, ground.counted, strict=True)
        counts = tuple(
            SoftCounts(constraint, weight, _soft_counts(constraint, counted, pod, cluster))
            for constraint, weight, counted in each
        )
        return PreScoreResult(SoftState(counts, ground.ignored, ground.ignores))

    def score(self, state: SoftState, rows: Rows) -> Scores:
        """Return raw scores, for which lower is better. Ignored rows get 0."""
        total: Floats = np.zeros(len(rows))
        for soft in state.counts:
            counts = rows.column(soft.counts)
            if rows.emptied and soft.constraint.key == HOSTNAME:
                counts = np.zeros_like(counts)  # this would count the node's own pods, which are unknown
            added = counts * soft.weight + float(soft.constraint.max_skew - 1)
            column = soft.constraint.column
            total += added if column.complete else np.where(rows.column(column.codes) >= 0, added, 0.0)
        rounded: Scores = (total + np.copysign(0.5, total)).astype(np.int64)
        return np.where(rows.column(state.ignored), 0, rounded) if state.ignores else rounded

    def normalize(self, state: SoftState, scores: Scores, feasible: Ints) -> Scores:
        """Invert and scale scores so that the best is 100. Ignored nodes get 0."""
        ignored = state.ignored[feasible]
        counted = scores[~ignored] if state.ignores else scores
        if not len(counted):
            return np.zeros(len(scores), np.int64)
        lowest, highest = extremes(counted)
        if highest <= 0:
            return np.where(ignored, 0, MAX_SCORE)
        normalized: Scores = MAX_SCORE * (highest + lowest - scores) // highest
        return np.where(ignored, 0, normalized) if state.ignores else normalized

    def details(self, state: tuple[HardCounts, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Return the count of the node's domain, the minimum, and the skew that would follow."""
        from kschedctl.plugins.explanations.spread import spread_details

        return tuple(spread_details(state, rows, row))

    def details_of(self, state: tuple[HardCounts, ...], rows: Rows, index: Ints) -> list[tuple[Detail, ...]]:
        """Return details for many rows, sharing them between real rows in the same domains."""
        if rows.row_states or not state:
            return super().details_of(state, rows, index)
        columns = [rows.column(hard.constraint.column.codes)[index].tolist() for hard in state]
        domains = list(zip(*columns, strict=True))
        first_rows = dict(zip(reversed(domains), index[::-1].tolist(), strict=True))
        details = {key: self.details(state, rows, row) for key, row in first_rows.items()}
        return list(map(details.__getitem__, domains))

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Compare the number of matching pods for the two nodes."""
        from kschedctl.plugins.explanations.spread import spread_gap

        state = self.pre_score(pod, cluster, feasible).state
        assert state is not None
        return spread_gap(state, row, other, cluster)

    def background(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        state: tuple[HardCounts, ...] | None,
        feasible: Ints | None,
    ) -> tuple[Background, ...]:
        """Return the domains of every constraint with their counts, and which of them count."""
        from kschedctl.plugins.explanations.spread import hard_background, soft_backgrounds

        tolerated = self._constraints.tolerated(pod, cluster)
        found = [hard_background(hard, pod, cluster, tolerated) for hard in state or ()]
        if feasible is not None:
            scoring = self.pre_score(pod, cluster, feasible)
            if scoring.state is not None:
                found += soft_backgrounds(scoring.state, pod, cluster)
        return tuple(found)


def _hard_counts(
    constraint: SpreadConstraint,
    eligible: Mask,
    domains: Mask,
    labelled: Mask,
    pod: PodRecord,
    cluster: ClusterState,
) -> HardCounts:
    pods = constraint.pods(pod, cluster)
    nothing = constraint.counts_nothing
    return HardCounts(
        constraint=constraint,
        counts=np.zeros(len(domains), np.int64) if nothing else pods.by_domain(constraint.column, eligible),
        present=domains,
        labelled=labelled,
        eligible=eligible,
        weights=pods.weights,
        own=int(constraint.selector.matches(pod.pod.labels)),
    )


def _soft_counts(constraint: SpreadConstraint, counted: Mask, pod: PodRecord, cluster: ClusterState) -> Ints:
    """Count matching pods in each node's domain, or on the node itself for the hostname key, int64 (N,)."""
    column, count = constraint.column, cluster.nodes.count
    if constraint.counts_nothing:
        return np.zeros(count, np.int64)
    pods = constraint.pods(pod, cluster)
    if constraint.key == HOSTNAME:
        return pods.by_node
    sums = pods.by_domain(column, counted)
    if (blank := column.code_of.get("")) is not None:
        sums[blank] += pods.by_node[counted & (column.codes < 0)].sum()
    return spread_over(column, sums)
