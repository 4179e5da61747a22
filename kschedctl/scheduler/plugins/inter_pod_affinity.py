"""InterPodAffinity: pod affinity and anti-affinity."""

from __future__ import annotations

import numpy as np

from kschedctl.scheduler.cache.affinity_terms import AffinityTerm, AffinityTerms
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_counts import PodCount
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.cluster_event import Interest
from kschedctl.scheduler.framework.configuration.plugin_args import InterPodAffinityArgs
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.int64_arithmetic import min_and_max
from kschedctl.scheduler.framework.plugin import Plugin, PreFilterResult, PreScoreResult, RowState, Scores
from kschedctl.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.scheduler.framework.scoring import MAX_NODE_SCORE
from kschedctl.scheduler.framework.status import Background, Code, Detail, Status
from kschedctl.scheduler.framework.verdicts import Verdicts, first_failures
from kschedctl.scheduler.framework.versions import VersionBehavior
from kschedctl.scheduler.plugins.affinity_counts import (
    PLUGIN_NAME,
    REASON_AFFINITY,
    REASON_ANTI_AFFINITY,
    REASON_EXISTING_ANTI_AFFINITY,
    AffinityFilterState,
    AffinityRowCounts,
    TermCounter,
)
from kschedctl.scheduler.plugins.affinity_namespaces import TermNamespaces
from kschedctl.scheduler.plugins.existing_affinity_terms import ExistingTerms
from kschedctl.scheduler.plugins.signatures import SignatureFragments


class InterPodAffinity(Plugin[AffinityFilterState, Ints]):
    """Evaluates terms once per label set and pod class, and counts matches per topology domain."""

    spec = PluginSpec(
        name=PLUGIN_NAME,
        points=frozenset(
            {ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER, ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE}
        ),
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
        ignored = self.context.args.ignore_preferred_terms_of_existing_pods
        return {} if ignored else {"Labels": dict(sorted(pod.pod.labels.items()))}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on added, deleted and relabeled pods, and on nodes that change domain."""
        from kschedctl.scheduler.plugins.queueing_hints.affinity import AffinityHints

        return AffinityHints(self.context.facts).interests()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[AffinityFilterState]:
        """Compute the counters. Skip if nothing could reject a node."""
        terms, keeps_ns_selector = pod.pod_class.terms, self.context.facts.terms_keep_their_namespace_selector
        if terms.errors:
            error_text = terms.errors[0] if len(terms.errors) == 1 else f"[{', '.join(terms.errors)}]"
            return PreFilterResult(status=Status(Code.UNRESOLVABLE, (f"parsing pod: {error_text}",)))
        existing_terms = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
        if not (terms.required or terms.required_anti or existing_terms.anti_affinity_keys()):
            return PreFilterResult(skip=True, for_good=True)
        state = AffinityFilterState(
            affinity=tuple(
                TermCounter.from_pod_count(
                    term.topology_key,
                    _count_matching_pods(terms.required, cluster, keeps_ns_selector),
                    cluster,
                )
                for term in terms.required
            ),
            anti_affinity=tuple(
                TermCounter.from_pod_count(
                    term.topology_key,
                    _count_matching_pods((term,), cluster, keeps_ns_selector),
                    cluster,
                    with_match_mask=True,
                )
                for term in terms.required_anti
            ),
            existing_anti_affinity=tuple(
                TermCounter.from_pod_count(key, existing_terms.anti(key), cluster, with_match_mask=True)
                for key in existing_terms.anti_affinity_keys()
            ),
            self_match=all(
                _term_matches_pod(term, pod, cluster, keeps_ns_selector) for term in terms.required
            ),
            terms=terms,
            existing_terms=existing_terms,
            keeps_namespace_selector=keeps_ns_selector,
        )
        has_existing_anti_affinity = any(counter.counts.any() for counter in state.existing_anti_affinity)
        return PreFilterResult(
            state, skip=not (has_existing_anti_affinity or terms.required or terms.required_anti)
        )

    def filter(self, state: AffinityFilterState, rows: Rows) -> Verdicts:
        """Check the pod's affinity, then its anti-affinity, then existing pods' anti-affinity."""
        row_counts: AffinityRowCounts | None = rows.row_states.get(self.name)
        deltas = None if row_counts is None else row_counts.deltas
        checks = []
        if state.affinity:
            satisfied = self._satisfy_pod_affinity(state, rows, deltas)
            checks.append(Verdicts.reject(~satisfied, Code.UNRESOLVABLE, REASON_AFFINITY))
        if state.anti_affinity:
            conflicts = _any_counter_matches(state.anti_affinity, len(state.affinity), rows, deltas)
            checks.append(Verdicts.reject(conflicts, Code.UNSCHEDULABLE, REASON_ANTI_AFFINITY))
        if state.existing_anti_affinity:
            conflicts = _any_counter_matches(
                state.existing_anti_affinity, len(state.affinity) + len(state.anti_affinity), rows, deltas
            )
            checks.append(Verdicts.reject(conflicts, Code.UNSCHEDULABLE, REASON_EXISTING_ANTI_AFFINITY))
        return first_failures(*checks)

    def _satisfy_pod_affinity(self, state: AffinityFilterState, rows: Rows, deltas: Ints | None) -> Mask:
        """Return the rows that have every topology key and a pod matching all terms in each domain.

        If no matching pod exists anywhere, a pod that matches its own terms only needs the keys.
        """
        has_keys = np.ones(len(rows), bool)
        satisfied = np.ones(len(rows), bool)
        total = np.zeros(len(rows), np.int64)
        for i, counter in enumerate(state.affinity):
            has_keys &= counter.has_topology_key(rows)
            satisfied &= counter.counts_by_row(rows, None if deltas is None else deltas[:, i]) > 0
            total += counter.counts.sum()
            if deltas is not None:
                total += deltas[:, i]
        if state.self_match:
            satisfied |= total == 0
        return has_keys & satisfied

    def row_state(self, state: AffinityFilterState, rows: Rows) -> AffinityRowCounts:
        """Start with zero deltas."""
        return AffinityRowCounts(np.zeros((len(rows), len(state.counters)), np.int64))

    def change(
        self, state: AffinityFilterState, row_state: RowState, rows: Rows, pods: Ints, sign: int
    ) -> None:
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
        existing = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
        hard_weight = args.hard_pod_affinity_weight
        keys = existing.preferred_keys(hard_weight)
        if not (has_preferred or keys):
            return PreScoreResult(skip=True, for_good=True)
        any_match = False
        raw, column = np.zeros(cluster.nodes.count, np.int64), cluster.nodes.column
        keeps_ns_selector = self.context.facts.terms_keep_their_namespace_selector
        for sign, term_list in ((1, terms.preferred), (-1, terms.preferred_anti)):
            for term in term_list:
                counts = _count_matching_pods((term,), cluster, keeps_ns_selector).domain_sum_by_node(
                    column(term.topology_key)
                )
                any_match = any_match or bool(np.count_nonzero(counts))
                raw += sign * term.weight * counts
        for key in keys:
            raw += (
                counts := existing.score(key, hard_weight, scans_all_nodes=has_preferred).domain_sum_by_node(
                    column(key)
                )
            )
            if not any_match:
                any_match = bool(
                    counts.any()
                    or existing.scoring_term_counts(key, hard_weight, scans_all_nodes=has_preferred)
                    .domain_sum_by_node(column(key))
                    .any()
                )
        return PreScoreResult(raw, skip=not any_match)

    def score(self, state: Ints, rows: Rows) -> Scores:
        """Return the sum of the weights in the row's domains; may be negative."""
        return np.asarray(rows.column(state))

    def normalize(self, state: Ints, scores: Scores, feasible: Ints) -> Scores:
        """Scale linearly from worst to best, or to 0 if all are equal. Divide first, as upstream does."""
        lowest, highest = min_and_max(scores)
        if lowest == highest:
            return np.zeros(len(scores), np.int64)
        share = (scores - lowest) / float(highest - lowest)
        return (float(MAX_NODE_SCORE) * share).astype(np.int64)

    def details(self, state: AffinityFilterState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the matching pod, the direction of the term, and its topology."""
        from kschedctl.scheduler.plugins.explanations.affinity import affinity_details

        return tuple(affinity_details(state, rows, row))

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Compare the two nodes' sums of matching term weights."""
        raw = self.pre_score(pod, cluster, feasible).state
        assert raw is not None
        return f"matched weight {int(raw[row])} vs {int(raw[other])} on {cluster.nodes.names[other]}"

    def background(
        self, pod: PodRecord, cluster: ClusterState, state: AffinityFilterState | None, feasible: Ints | None
    ) -> tuple[Background, ...]:
        """List the matching pods of each term by domain."""
        is_scored = feasible is not None and not self.pre_score(pod, cluster, feasible).skip
        if state is None and not is_scored:
            return ()
        from kschedctl.scheduler.plugins.explanations.affinity import filter_backgrounds, score_backgrounds

        tables = [] if state is None else [*filter_backgrounds(state, cluster)]
        if is_scored:
            hard_weight = self.context.args.hard_pod_affinity_weight
            existing_terms = cluster.extension(ExistingTerms, ExistingTerms).matching(pod)
            score_counters = [
                TermCounter.from_pod_count(
                    key, existing_terms.score(key, hard_weight, scans_all_nodes=True), cluster
                )
                for key in existing_terms.preferred_keys(hard_weight)
            ]
            facts = self.context.facts
            preferred = _preferred_term_counters(pod.pod_class.terms, cluster, facts)
            keeps_ns_selector = facts.terms_keep_their_namespace_selector
            tables += score_backgrounds(preferred, score_counters, existing_terms, cluster, keeps_ns_selector)
        return tuple(tables)


def _preferred_term_counters(
    terms: AffinityTerms, cluster: ClusterState, facts: VersionBehavior
) -> list[tuple[int, AffinityTerm, TermCounter]]:
    """Return the pod's preferred terms, each with the sign of its weight and its match counts."""
    signed = [(1, term) for term in terms.preferred] + [(-1, term) for term in terms.preferred_anti]
    keeps_ns_selector = facts.terms_keep_their_namespace_selector
    return [
        (
            sign,
            term,
            TermCounter.from_pod_count(
                term.topology_key, _count_matching_pods((term,), cluster, keeps_ns_selector), cluster
            ),
        )
        for sign, term in signed
    ]


def _count_matching_pods(
    terms: tuple[AffinityTerm, ...], cluster: ClusterState, keeps_ns_selector: bool
) -> PodCount:
    """Count the pods on each node that match all `terms`."""

    def class_weights(start: int) -> dict[int, int]:
        namespaces_for, classes = (
            TermNamespaces.for_cluster(cluster).effective_namespaces,
            cluster.pods.classes,
        )
        first, *others = [
            classes.matching_indexes(t.selector, namespaces_for(t, keeps_selector=keeps_ns_selector), start)
            for t in terms
        ]
        return dict.fromkeys(set(first).intersection(*others), 1)

    return cluster.counts.count(("meant", terms, keeps_ns_selector), class_weights)


def _term_matches_pod(
    term: AffinityTerm, pod: PodRecord, cluster: ClusterState, keeps_ns_selector: bool
) -> bool:
    """Return whether the incoming pod matches its own term."""
    namespaces = TermNamespaces.for_cluster(cluster).effective_namespaces(
        term, keeps_selector=keeps_ns_selector
    )
    return pod.namespace in namespaces and term.selector.matches(pod.pod.labels)


def _any_counter_matches(
    counters: tuple[TermCounter, ...], offset: int, rows: Rows, deltas: Ints | None
) -> Mask:
    """Return the rows whose domain has any positive counter, bool (R,). Their deltas start at `offset`."""
    masks = [
        counter.has_match(rows, None if deltas is None else deltas[:, i])
        for i, counter in enumerate(counters, offset)
    ]
    return masks[0] if len(masks) == 1 else np.logical_or.reduce(masks)
