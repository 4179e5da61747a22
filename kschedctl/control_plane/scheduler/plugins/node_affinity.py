"""NodeAffinity: node selector, node affinity, and the affinity a profile adds."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import NodeAffinityArgs
from kschedctl.control_plane.scheduler.framework.extension_points import FILTER_AND_SCORE
from kschedctl.control_plane.scheduler.framework.normalize_score import default_normalize_score
from kschedctl.control_plane.scheduler.framework.plugin import (
    Plugin,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
    Scores,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.explanations.node_labels import (
    added_affinity_mismatch,
    label_mismatches,
)
from kschedctl.control_plane.scheduler.plugins.explanations.preferred_node_affinity import preferred_affinity_score_gap
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, node_affinity_signature
from kschedctl.control_plane.workloads.uneven_labels import selected_label_keys, selects_by_name
from kschedctl.objects.constraints import PreferredSchedulingTerm
from kschedctl.objects.meta import NodeSelectorTerm
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import (
    NodeTerm,
    SelectorError,
    lenient_node_terms,
    parse_node_selector,
    parse_preferred_terms,
    required_node_affinity,
)

REASON_POD_AFFINITY_MISMATCH = "node(s) didn't match Pod's node affinity/selector"
REASON_ENFORCED = "node(s) didn't match scheduler-enforced node affinity"
REASON_CONFLICT = "pod affinity terms conflict"

WeightedTerms = tuple[tuple[int, NodeTerm], ...]


class _PreFilterState(Struct, frozen=True):
    enforced: Mask
    """bool (N,): nodes that match the affinity added by the profile."""
    matching: Mask
    """bool (N,): nodes that match the pod's selector and required affinity."""
    spec: PodSpec


class NodeAffinity(Plugin[_PreFilterState, Ints]):
    """Evaluates terms once per distinct label value and maps the results to nodes."""

    spec = PluginSpec(
        name="NodeAffinity",
        points=FILTER_AND_SCORE,
        args=NodeAffinityArgs,
        reads=Reads.NODES,
        keeps_scores=False,
        narrows_to="Node affinity only allows",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        added_affinity = context.args.added_affinity if context.args else None
        self._added_node_selector: tuple[NodeTerm, ...] | None = None
        self._added_preferred: WeightedTerms = ()
        self._has_added_preferred = added_affinity is not None and bool(added_affinity.preferred)
        self._added_required = added_affinity.required if added_affinity is not None else None
        if added_affinity is not None:
            if added_affinity.required is not None:
                self._added_node_selector = parse_node_selector(added_affinity.required)
            self._added_preferred = parse_preferred_terms(added_affinity.preferred)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the node selector and node affinity."""
        return node_affinity_signature(pod.pod.spec)

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on new and relabeled nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.nodes import affinity_interests

        return affinity_interests(self._added_node_selector)

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[_PreFilterState]:
        """Compute the matching nodes. Narrow the node set if every term names its nodes."""
        spec = pod.pod.spec
        required_selector = required_node_affinity(spec)
        state = _PreFilterState(self._enforced_mask(cluster), required_node_mask(spec, cluster), spec)
        if required_selector is None and spec.node_selector is None and self._added_node_selector is None:
            return PreFilterResult(state, skip=True)
        named_nodes = _named_nodes(required_selector.node_selector_terms) if required_selector else None
        if named_nodes is not None and not named_nodes:
            return PreFilterResult(state, status=Status(Code.UNRESOLVABLE, (REASON_CONFLICT,)))
        return PreFilterResult(state, nodes=named_nodes)

    def _enforced_mask(self, cluster: ClusterState) -> Mask:
        if self._added_node_selector is None:
            return np.ones(cluster.nodes.count, bool)
        return cluster.nodes.match_terms(self._added_node_selector)

    def filter(self, state: _PreFilterState, rows: Rows) -> Verdicts:
        """Check the profile's added affinity first, then the pod's."""
        matches_enforced = rows.column(state.enforced)
        matches_pod_affinity = rows.column(state.matching)
        if matches_enforced.all() and matches_pod_affinity.all():
            return PASS
        return first_failures(
            Verdicts.reject(~matches_enforced, Code.UNRESOLVABLE, REASON_ENFORCED),
            Verdicts.reject(~matches_pod_affinity, Code.UNRESOLVABLE, REASON_POD_AFFINITY_MISMATCH),
        )

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[Ints]:
        """Compute raw scores for all nodes, int64 (N,). Skip if there are no preferred terms."""
        affinity = pod.pod.spec.affinity
        preferred_terms: Sequence[PreferredSchedulingTerm] = ()
        if affinity and affinity.node_affinity:
            preferred_terms = affinity.node_affinity.preferred
        try:
            pod_terms = parse_preferred_terms(preferred_terms)
        except SelectorError as error:
            return PreScoreResult(status=Status(Code.ERROR, (str(error),)))
        weight_by_node = np.zeros(cluster.nodes.count, np.int64)
        for weight, term in (*self._added_preferred, *pod_terms):
            weight_by_node += weight * cluster.nodes.match_terms((term,))
        return PreScoreResult(weight_by_node, skip=not preferred_terms and not self._has_added_preferred)

    def score(self, state: Ints, rows: Rows) -> Scores:
        """Return the sum of the weights of matching terms."""
        return np.asarray(rows.column(state))

    def normalize(self, state: Ints, scores: Scores, feasible: Ints) -> Scores:
        """Scale scores so that the best is 100."""
        return default_normalize_score(scores)

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Return the preferred terms that only one of the nodes matches."""
        return preferred_affinity_score_gap(pod, self._added_preferred, row, other, cluster)

    def pre_filter_cause(self, pod: PodRecord, cluster: ClusterState) -> Cause:
        """Attribute the rejection to the pod's required node affinity."""
        return Cause(CauseCode.NODE_AFFINITY)

    def detail_inputs(self, state: _PreFilterState, rows: Rows) -> list[Ints] | None:
        """Return the labels that the pod selects, unless a node's name or the profile has a say."""
        if self._added_node_selector is not None or selects_by_name(state.spec):
            return None
        return [rows.column(rows.cluster.nodes.column(key).codes) for key in sorted(selected_label_keys(state.spec))]

    def details(self, state: _PreFilterState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the node labels that fail the selector or each term."""
        labels = rows.node(row).metadata.labels
        node_name = rows.node(row).name
        if not state.enforced[rows.index[row]]:
            assert self._added_required is not None
            subject, text = added_affinity_mismatch(self._added_required, labels, node_name)
            return (Detail(self.name, REASON_ENFORCED, subject, text, cause=Cause(CauseCode.PROFILE_NODE_AFFINITY)),)
        return tuple(
            Detail(
                self.name,
                REASON_POD_AFFINITY_MISMATCH,
                mismatch.subject,
                mismatch.text,
                cause=mismatch.cause,
                found=(mismatch.actual,) if mismatch.actual else (),
            )
            for mismatch in label_mismatches(state.spec, labels, node_name)
        )


def required_node_mask(spec: PodSpec, cluster: ClusterState) -> Mask:
    """Return the nodes that match the node selector and required affinity, bool (N,), ignoring invalid terms."""
    matches_pod_affinity = cluster.nodes.match_labels(spec.node_selector or {})
    required_selector = required_node_affinity(spec)
    if required_selector is not None:
        matches_pod_affinity &= cluster.nodes.match_terms(lenient_node_terms(required_selector))
    return matches_pod_affinity


def _named_nodes(terms: tuple[NodeSelectorTerm, ...]) -> frozenset[str] | None:
    """Return the node names to which the terms confine the pod, or None if some term does not name any."""
    node_names: set[str] = set()
    for term in terms:
        name_sets = [
            set(field.values) for field in term.match_fields if field.key == "metadata.name" and field.operator == "In"
        ]
        if not name_sets:
            return None
        node_names |= set.intersection(*name_sets)
    return frozenset(node_names) if terms else None
