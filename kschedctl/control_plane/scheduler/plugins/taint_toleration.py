"""TaintToleration: filters by NoSchedule and NoExecute taints, and scores by PreferNoSchedule taints."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import FILTER_AND_SCORE
from kschedctl.control_plane.scheduler.framework.normalize_score import default_normalize_score_reversed
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult, PreScoreResult, Scores
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Reason, Verdicts
from kschedctl.control_plane.scheduler.plugins.explanations.taints import soft_taint_score_gap, untolerated_text
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, tolerations_signature
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.node import Taint
from kschedctl.objects.pods.tolerations import is_tolerated

UNTOLERATED_TAINT = "node(s) had untolerated taint"
REASON = f"{UNTOLERATED_TAINT}(s)"
_PREFER_NO_SCHEDULE = "PreferNoSchedule"


class _UntoleratedTaints(Struct, frozen=True):
    untolerated: frozenset[Taint]
    columns: tuple[int, ...]
    """The indices of the untolerated taints in `NodeTable.taints`."""
    tolerations: tuple[Toleration, ...]


class TaintToleration(Plugin[_UntoleratedTaints, _UntoleratedTaints]):
    """Matches tolerations once per distinct taint instead of once per node."""

    spec = PluginSpec(
        name="TaintToleration",
        points=FILTER_AND_SCORE,
        reads=Reads.NODES,
        reads_only_taints=True,
        keeps_scores=False,
        score_state_missing='failed to read "PreScoreTaintToleration" from cycleState: not found',
        score_title="Taint",
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the tolerations."""
        return tolerations_signature(pod.pod.spec)

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on nodes that become tolerable and on new tolerations."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.nodes import taint_interests

        return taint_interests(comparison_operators=self.context.gates.enabled("TaintTolerationComparisonOperators"))

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[_UntoleratedTaints]:
        """Compute the hard taints that the pod does not tolerate."""
        return PreFilterResult(self._untolerated_taints(cluster, pod, lambda taint: taint.is_hard))

    def _untolerated_taints(
        self, cluster: ClusterState, pod: PodRecord, is_relevant: Callable[[Taint], bool]
    ) -> _UntoleratedTaints:
        allow_comparison = self.context.gates.enabled("TaintTolerationComparisonOperators")
        tolerations = pod.pod.spec.tolerations
        taints = cluster.nodes.taints
        taint_columns = [
            i
            for i, taint in enumerate(taints)
            if is_relevant(taint) and not is_tolerated(tolerations, taint, allow_comparison=allow_comparison)
        ]
        return _UntoleratedTaints(frozenset(taints[i] for i in taint_columns), tuple(taint_columns), tolerations)

    def filter(self, state: _UntoleratedTaints, rows: Rows) -> Verdicts:
        """Reject rows that carry any of the untolerated taints."""
        if not state.columns:
            return PASS
        taint_counts = rows.column(rows.cluster.nodes.taint_counts).T.take(state.columns, axis=0)
        is_tainted = np.logical_or.reduce(taint_counts)
        return Verdicts.reject(is_tainted, Code.UNRESOLVABLE, self._rejection_reason(state, rows))

    def _rejection_reason(self, state: _UntoleratedTaints, rows: Rows) -> Reason:
        return _first_taint_reason(state, rows) if self.context.facts.taint_reason_names_the_taint else REASON

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[_UntoleratedTaints]:
        """Compute the soft taints that the pod does not tolerate. Never skip."""
        taints = self._untolerated_taints(cluster, pod, lambda taint: taint.effect == _PREFER_NO_SCHEDULE)
        return PreScoreResult(taints)

    def score(self, state: _UntoleratedTaints, rows: Rows) -> Scores:
        """Return how many untolerated soft taints each row has, duplicates counted."""
        taint_counts = rows.column(rows.cluster.nodes.taint_counts)[:, list(state.columns)]
        return np.asarray(taint_counts.sum(axis=1, dtype=np.int64))

    def normalize(self, state: _UntoleratedTaints, scores: Scores, feasible: Ints) -> Scores:
        """Give higher scores to nodes with fewer untolerated taints."""
        return default_normalize_score_reversed(scores)

    def details(self, state: _UntoleratedTaints, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Return every untolerated taint of the node."""
        taints = [taint for taint in rows.node(row).spec.taints if taint in state.untolerated]
        reason = self._rejection_reason(state, rows)
        reason_text = reason if isinstance(reason, str) else reason(row)
        texts = [untolerated_text(taint, state.tolerations) for taint in taints]
        return tuple(
            Detail(self.name, reason_text, text, text, cause=Cause(CauseCode.UNTOLERATED_TAINT, taint.key))
            for taint, text in zip(taints, texts, strict=True)
        )

    def detail_inputs(self, state: _UntoleratedTaints, rows: Rows) -> tuple[Ints]:
        """Return each row's list of taints."""
        return (rows.column(rows.cluster.nodes.taint_lists),)

    def details_of(self, state: _UntoleratedTaints, rows: Rows, index: Ints) -> list[tuple[Detail, ...]]:
        """Return details for many rows, sharing them between nodes with the same taints."""
        taints = rows.cluster.nodes.taint_lists[rows.index[index]].tolist()
        row_by_taints = dict(zip(taints, index.tolist(), strict=True))
        details = super().details_of(state, rows, np.array(list(row_by_taints.values()), np.int64))
        return list(map(dict(zip(row_by_taints, details, strict=True)).__getitem__, taints))

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Return the soft taints that count against either node."""
        nodes = cluster.nodes.objects
        return soft_taint_score_gap(pod.pod.spec.tolerations, [nodes[other], nodes[row]])


def _first_taint_reason(state: _UntoleratedTaints, rows: Rows) -> Callable[[int], str]:
    """Build the 1.34 reason, which names each node's first untolerated taint."""

    def reason_for_row(row: int) -> str:
        taint = next(node_taint for node_taint in rows.node(row).spec.taints if node_taint in state.untolerated)
        return f"{UNTOLERATED_TAINT} {{{taint.key}: {taint.value}}}"

    return reason_for_row
