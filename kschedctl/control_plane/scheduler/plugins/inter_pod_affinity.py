"""InterPodAffinity: pod affinity and anti-affinity."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm, AffinityTerms
from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_counts import PodCount
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import InterPodAffinityArgs
from kschedctl.control_plane.scheduler.framework.extension_points import FILTER_AND_SCORE
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import min_and_max
from kschedctl.control_plane.scheduler.framework.plugin import (
    Plugin,
    PreFilterResult,
    PreScoreResult,
    RowState,
    Scores,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE
from kschedctl.control_plane.scheduler.framework.status import Background, Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.affinity_counts import (
    PLUGIN_NAME,
    REASON_AFFINITY,
    REASON_ANTI_AFFINITY,
    REASON_EXISTING_ANTI_AFFINITY,
    AffinityFilterState,
    AffinityRowCounts,
    TermCounter,
)
from kschedctl.control_plane.scheduler.plugins.affinity_namespaces import TermNamespaces
from kschedctl.control_plane.scheduler.plugins.existing_affinity_terms import ExistingTerms
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments


class InterPodAffinity(Plugin[AffinityFilterState, Ints]):
    """Evaluates terms once per label set and pod class, and counts matches per topology domain."""

    spec = PluginSpec(
        name=PLUGIN_NAME,
        points=FILTER_AND_SCORE,
        args=InterPodAffinityArgs,
        reads=Reads.PODS,
        keeps_scores=False,
        has_row_state=True,
        filter_state_missing='error reading "PreFilterInterPodAffinity" from cycleState: not found',
        score_state_missing='reading "PreScoreInterPodAffinity" from cycleState: not found',
        score_title="Affinity",
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return the labels, which other pods' terms may match. A pod with its own terms cannot be batched."""
        if pod.pod_class.terms.has_affinity:
            return None
        ignores_preferred_terms = self.context.args.ignore_preferred_terms_of_existing_pods
        return {} if ignores_preferred_terms else {"Labels": dict(sorted(pod.pod.labels.items()))}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on added, deleted and relabeled pods, and on nodes that change domain."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.affinity import AffinityHints

        return AffinityHints(self.context.facts).interests()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[AffinityFilterState]:
        """Compute the counters. Skip if nothing could reject a node."""
        terms = pod.pod_class.terms
        keeps_ns_selector = self.context.facts.terms_keep_their_namespace_selector
        if terms.errors:
            error_text = terms.errors[0] if len(terms.errors) == 1 else f"[{', '.join(terms.errors)}]"
            return PreFilterResult(status=Status(Code.UNRESOLVABLE, (f"parsing pod: {error_text}",)))
        existing_terms = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
        if not (terms.required or terms.required_anti or existing_terms.anti_affinity_keys()):
            return PreFilterResult(skip=True, for_good=True)
        state = AffinityFilterState(
            affinity=tuple(
                _term_counter(term.topology_key, terms.required, cluster, keeps_ns_selector) for term in terms.required
            ),
            anti_affinity=tuple(
                _term_counter(term.topology_key, (term,), cluster, keeps_ns_selector, with_match_mask=True)
                for term in terms.required_anti
            ),
            existing_anti_affinity=tuple(
                TermCounter.from_pod_count(key, existing_terms.anti(key), cluster, with_match_mask=True)
                for key in existing_terms.anti_affinity_keys()
            ),
            self_match=all(_term_matches_pod(term, pod, cluster, keeps_ns_selector) for term in terms.required),
            terms=terms,
            existing_terms=existing_terms,
            keeps_namespace_selector=keeps_ns_selector,
        )
        has_existing_anti_affinity = any(counter.counts.any() for counter in state.existing_anti_affinity)
        return PreFilterResult(state, skip=not (has_existing_anti_affinity or terms.required or terms.required_anti))

    def filter(self, state: AffinityFilterState, rows: Rows) -> Verdicts:
        """Check the pod's affinity, then its anti-affinity, then existing pods' anti-affinity."""
        row_counts: AffinityRowCounts | None = rows.row_states.get(self.name)
        count_deltas = None if row_counts is None else row_counts.deltas
        check_verdicts = []
        if state.affinity:
            is_satisfied = self._satisfy_pod_affinity(state, rows, count_deltas)
            check_verdicts.append(Verdicts.reject(~is_satisfied, Code.UNRESOLVABLE, REASON_AFFINITY))
        if state.anti_affinity:
            has_conflict = _any_counter_matches(state.anti_affinity, len(state.affinity), rows, count_deltas)
            check_verdicts.append(Verdicts.reject(has_conflict, Code.UNSCHEDULABLE, REASON_ANTI_AFFINITY))
        if state.existing_anti_affinity:
            first_index = len(state.affinity) + len(state.anti_affinity)
            has_conflict = _any_counter_matches(state.existing_anti_affinity, first_index, rows, count_deltas)
            check_verdicts.append(Verdicts.reject(has_conflict, Code.UNSCHEDULABLE, REASON_EXISTING_ANTI_AFFINITY))
        return first_failures(*check_verdicts)

    def _satisfy_pod_affinity(self, state: AffinityFilterState, rows: Rows, count_deltas: Ints | None) -> Mask:
        """Return the rows that have every topology key and a pod matching all terms in each domain.

        If no matching pod exists anywhere, a pod that matches its own terms only needs the keys.
        """
        has_keys = np.ones(len(rows), bool)
        is_satisfied = np.ones(len(rows), bool)
        total_matching_pods = np.zeros(len(rows), np.int64)
        for i, counter in enumerate(state.affinity):
            has_keys &= counter.has_topology_key(rows)
            is_satisfied &= counter.counts_by_row(rows, None if count_deltas is None else count_deltas[:, i]) > 0
            total_matching_pods += counter.counts.sum()
            if count_deltas is not None:
                total_matching_pods += count_deltas[:, i]
        if state.self_match:
            is_satisfied |= total_matching_pods == 0
        return has_keys & is_satisfied

    def row_state(self, state: AffinityFilterState, rows: Rows) -> AffinityRowCounts:
        """Start with zero deltas."""
        return AffinityRowCounts(np.zeros((len(rows), len(state.counters)), np.int64))

    def change(self, state: AffinityFilterState, row_state: RowState, rows: Rows, pods: Ints, sign: int) -> None:
        """Update each row's domain counts by the changed pod's class weights."""
        assert isinstance(row_state, AffinityRowCounts)
        changed_rows = np.flatnonzero(pods >= 0)
        pod_class = rows.cluster.pods.pod_class[pods[changed_rows]]
        for i, counter in enumerate(state.counters):
            has_key = counter.column.codes[rows.index[changed_rows]] >= 0
            row_state.deltas[changed_rows, i] += sign * np.where(has_key, counter.weights[pod_class], 0)

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[Ints]:
        """Compute raw scores of all nodes, int64 (N,). Skip if no term was met anywhere."""
        args = self.context.args
        terms = pod.pod_class.terms
        has_preferred = bool(terms.preferred or terms.preferred_anti)
        if args.ignore_preferred_terms_of_existing_pods and not has_preferred:
            return PreScoreResult(skip=True, for_good=True)
        existing_terms = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
        hard_weight = args.hard_pod_affinity_weight
        topology_keys = existing_terms.preferred_keys(hard_weight)
        if not (has_preferred or topology_keys):
            return PreScoreResult(skip=True, for_good=True)
        any_match = False
        raw_scores = np.zeros(cluster.nodes.count, np.int64)
        keeps_ns_selector = self.context.facts.terms_keep_their_namespace_selector
        for sign, term in _signed_preferred_terms(terms):
            pod_count = _count_matching_pods((term,), cluster, keeps_ns_selector)
            counts_by_node = pod_count.domain_sum_by_node(cluster.nodes.column(term.topology_key))
            any_match = any_match or bool(np.count_nonzero(counts_by_node))
            raw_scores += sign * term.weight * counts_by_node
        for key in topology_keys:
            column = cluster.nodes.column(key)
            weights = existing_terms.score(key, hard_weight, scans_all_nodes=has_preferred).domain_sum_by_node(column)
            raw_scores += weights
            any_match = any_match or bool(weights.any())
            if not any_match:
                term_counts = existing_terms.scoring_term_counts(key, hard_weight, scans_all_nodes=has_preferred)
                any_match = bool(term_counts.domain_sum_by_node(column).any())
        return PreScoreResult(raw_scores, skip=not any_match)

    def score(self, state: Ints, rows: Rows) -> Scores:
        """Return the sum of the weights in the row's domains; may be negative."""
        return np.asarray(rows.column(state))

    def normalize(self, state: Ints, scores: Scores, feasible: Ints) -> Scores:
        """Scale linearly from worst to best, or to 0 if all are equal. Divide first, as upstream does."""
        min_score, max_score = min_and_max(scores)
        if min_score == max_score:
            return np.zeros(len(scores), np.int64)
        score_fraction = (scores - min_score) / float(max_score - min_score)
        return (float(MAX_NODE_SCORE) * score_fraction).astype(np.int64)

    def details(self, state: AffinityFilterState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the matching pod, the direction of the term, and its topology."""
        from kschedctl.control_plane.scheduler.plugins.explanations.affinity import affinity_details

        return tuple(affinity_details(state, rows, row))

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Compare the two nodes' sums of matching term weights."""
        raw_scores = self.pre_score(pod, cluster, feasible).state
        assert raw_scores is not None
        return f"matched weight {int(raw_scores[row])} vs {int(raw_scores[other])} on {cluster.nodes.names[other]}"

    def background(
        self, pod: PodRecord, cluster: ClusterState, state: AffinityFilterState | None, feasible: Ints | None
    ) -> tuple[Background, ...]:
        """List the matching pods of each term by domain."""
        is_scored = feasible is not None and not self.pre_score(pod, cluster, feasible).skip
        if state is None and not is_scored:
            return ()
        from kschedctl.control_plane.scheduler.plugins.explanations.affinity import (
            filter_backgrounds,
            score_backgrounds,
        )

        background_tables = [] if state is None else [*filter_backgrounds(state, cluster)]
        if is_scored:
            hard_weight = self.context.args.hard_pod_affinity_weight
            existing_terms = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
            score_counters = [
                TermCounter.from_pod_count(key, existing_terms.score(key, hard_weight, scans_all_nodes=True), cluster)
                for key in existing_terms.preferred_keys(hard_weight)
            ]
            keeps_selector = self.context.facts.terms_keep_their_namespace_selector
            preferred = [
                (sign, term, _term_counter(term.topology_key, (term,), cluster, keeps_selector))
                for sign, term in _signed_preferred_terms(pod.pod_class.terms)
            ]
            background_tables += score_backgrounds(preferred, score_counters, existing_terms, cluster, keeps_selector)
        return tuple(background_tables)


def _signed_preferred_terms(terms: AffinityTerms) -> list[tuple[int, AffinityTerm]]:
    """Return the pod's preferred terms, each with the sign of its weight."""
    return [(1, term) for term in terms.preferred] + [(-1, term) for term in terms.preferred_anti]


def _term_counter(
    key: str,
    terms: tuple[AffinityTerm, ...],
    cluster: ClusterState,
    keeps_selector: bool,
    with_match_mask: bool = False,
) -> TermCounter:
    pod_count = _count_matching_pods(terms, cluster, keeps_selector)
    return TermCounter.from_pod_count(key, pod_count, cluster, with_match_mask=with_match_mask)


def _count_matching_pods(terms: tuple[AffinityTerm, ...], cluster: ClusterState, keeps_ns_selector: bool) -> PodCount:
    """Count the pods on each node that match all `terms`."""

    def class_weights(first_class: int) -> dict[int, int]:
        namespaces_for = TermNamespaces.for_cluster(cluster).effective_namespaces
        classes = cluster.pods.classes
        first_term_classes, *other_term_classes = [
            classes.matching_indexes(
                term.selector, namespaces_for(term, keeps_selector=keeps_ns_selector), first_class
            )
            for term in terms
        ]
        return dict.fromkeys(set(first_term_classes).intersection(*other_term_classes), 1)

    return cluster.counts.count(("meant", terms, keeps_ns_selector), class_weights)


def _term_matches_pod(term: AffinityTerm, pod: PodRecord, cluster: ClusterState, keeps_ns_selector: bool) -> bool:
    """Return whether the incoming pod matches its own term."""
    namespaces = TermNamespaces.for_cluster(cluster).effective_namespaces(term, keeps_selector=keeps_ns_selector)
    return pod.namespace in namespaces and term.selector.matches(pod.pod.labels)


def _any_counter_matches(
    counters: tuple[TermCounter, ...], first_counter_index: int, rows: Rows, count_deltas: Ints | None
) -> Mask:
    """Return the rows whose domain has any positive counter, bool (R,).

    Their deltas start at `first_counter_index`.
    """
    match_masks = [
        counter.has_match(rows, None if count_deltas is None else count_deltas[:, i])
        for i, counter in enumerate(counters, first_counter_index)
    ]
    return match_masks[0] if len(match_masks) == 1 else np.logical_or.reduce(match_masks)
