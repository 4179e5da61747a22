"""Explain inter-pod affinity results: which pod, on which node, through which term."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Background, BackgroundPhase, Cell, Detail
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
from kschedctl.control_plane.scheduler.plugins.existing_affinity_terms import MatchingExistingTerms, TermType
from kschedctl.control_plane.scheduler.plugins.explanations.formatting import pod_text, selector_text, term_text
from kschedctl.control_plane.scheduler.plugins.explanations.single_row import select_row
from kschedctl.objects.text.phrases import format_names, same_domain_phrase
from kschedctl.objects.well_known import HOSTNAME


def affinity_details(state: AffinityFilterState, rows: Rows, row: int) -> Iterator[Detail]:
    """Yield every affinity and anti-affinity rule that rejects a row."""
    single_row = select_row(rows, row)
    row_counts: AffinityRowCounts | None = single_row.row_states.get(PLUGIN_NAME)
    count_deltas = [0] * len(state.counters) if row_counts is None else row_counts.deltas[0].tolist()
    domains = [
        _RowDomain(counter, single_row, delta) for counter, delta in zip(state.counters, count_deltas, strict=True)
    ]
    affinity_end = len(state.affinity)
    anti_affinity_end = len(state.affinity) + len(state.anti_affinity)
    yield from _unmet_affinity_details(state, domains[:affinity_end])
    blocked_by_existing = {
        domain.counter.topology_key: domain for domain in domains[anti_affinity_end:] if domain.count > 0
    }
    for term, domain in zip(state.terms.required_anti, domains[affinity_end:anti_affinity_end], strict=True):
        if domain.count <= 0:
            continue
        key = term.topology_key
        if label := exclusive_placement_label(term):
            existing_labels = map(exclusive_placement_label, state.existing_terms.anti_affinity_terms(key))
            is_mutual = key in blocked_by_existing and set(existing_labels) == {label}
            subject = f'Exclusive placement: each group of pods (by label {label}) needs its own "{key}"'
        else:
            is_mutual = key in blocked_by_existing and _is_mutual(state, term, domain.counter)
            subject = f"{'Mutual pod' if is_mutual else 'Pod'} anti-affinity to {term_text(term)} per {key}"
        text = f"{subject}: conflicts with {domain.describe_matches()}"
        yield Detail(PLUGIN_NAME, REASON_ANTI_AFFINITY, subject, text, cause=domain.cause(CauseCode.POD_ANTI_AFFINITY))
        if is_mutual:
            del blocked_by_existing[key]
    for key, domain in blocked_by_existing.items():
        subject = f"Running pods have anti-affinity to this pod per {key}"
        text = _describe_existing_anti_affinity(state, domain)
        cause = domain.cause(CauseCode.EXISTING_POD_ANTI_AFFINITY)
        yield Detail(PLUGIN_NAME, REASON_EXISTING_ANTI_AFFINITY, subject, text, cause=cause)


def exclusive_placement_label(term: AffinityTerm) -> str:
    """Return the label if a term selects all pods with another value of it, as JobSet and LeaderWorkerSet do."""
    requirements = term.selector.requirements
    is_exclusive = sorted(requirement.operator for requirement in requirements) == ["Exists", "NotIn"]
    return requirements[0].key if is_exclusive and requirements[0].key == requirements[1].key else ""


def _is_mutual(state: AffinityFilterState, term: AffinityTerm, pod_counter: TermCounter) -> bool:
    """Check whether the pod and the running pods exclude each other through the same term.

    This is typical of replicas, and is reported as one reason instead of two.
    """
    return any(
        counter.topology_key == term.topology_key
        and counter.counts.any()
        and state.existing_terms.anti_affinity_terms(term.topology_key) == [term]
        and counter.weights.amounts.keys() <= pod_counter.weights.amounts.keys()
        for counter in state.existing_anti_affinity
    )


class _RowDomain:
    """A term's count in the topology domain of one row."""

    def __init__(self, term_counter: TermCounter, single_row: Rows, count_delta: int) -> None:
        self.counter = term_counter
        self.cluster = single_row.cluster
        self.node = int(single_row.index[0])
        self.domain_code = int(term_counter.column.codes[self.node])
        self.count = 0 if self.domain_code < 0 else int(term_counter.counts[self.domain_code]) + count_delta

    @property
    def domain(self) -> str:
        """The domain as `key=value`."""
        return f"{self.counter.topology_key}={self.counter.column.values[self.domain_code]}"

    def pod(self) -> int | None:
        """Return a matching pod in the domain, preferring one on the node itself."""
        pod_class = self.cluster.pods.pod_class
        class_weights = self.counter.weights.amounts
        for pod in self.cluster.usage.pods[self.node]:
            if pod_class[pod] in class_weights:
                return pod
        return self.counter.example_pod(self.domain_code, self.cluster)

    def cause(self, code: CauseCode) -> Cause:
        """Return a cause that names that pod."""
        pod = self.pod()
        if pod is None:
            return Cause(code, self.counter.topology_key)
        pod_record = self.cluster.pods.records[pod]
        return Cause(code, self.counter.topology_key, "Pod", pod_record.namespace, pod_record.name)

    def describe_matches(self) -> str:
        """Name a matching pod and count the rest."""
        pod = self.pod()
        text = "a nominated pod" if pod is None else pod_text(pod, self.cluster)
        if self.count > 1:
            text += f" and {self.count - 1} more"
        return text if self.counter.topology_key == HOSTNAME else f"{text} in {self.domain}"


def _unmet_affinity_details(state: AffinityFilterState, domains: Sequence[_RowDomain]) -> Iterator[Detail]:
    """Yield a detail for each required affinity term that a row does not satisfy."""
    is_first_replica = state.self_match and not any(domain.counter.counts.any() for domain in domains)
    for term, domain in zip(state.terms.required, domains, strict=True):
        if domain.domain_code < 0:
            subject = text = f"Missing node label {term.topology_key}, required by pod affinity to {term_text(term)}"
        elif domain.count <= 0 and not is_first_replica:
            subject = f"Pod affinity to {term_text(term)} finds no such pod {same_domain_phrase(term.topology_key)}"
            text = f"{subject} ({domain.domain})"
        else:
            continue
        cause = Cause(CauseCode.POD_AFFINITY, term.topology_key)
        yield Detail(PLUGIN_NAME, REASON_AFFINITY, subject, text, cause=cause)


def _describe_existing_anti_affinity(state: AffinityFilterState, domain: _RowDomain) -> str:
    """Name the running pod and the term whose anti-affinity rejects the row."""
    pod = domain.pod()
    if pod is None:
        return f"A nominated pod has anti-affinity to this pod per {domain.counter.topology_key}"
    pod_class = domain.cluster.pods.records[pod].pod_class
    term = next(
        class_term
        for term_type, class_term in state.existing_terms.class_terms(pod_class, domain.counter.topology_key)
        if term_type is TermType.REQUIRED_ANTI
    )
    owner = pod_class.controller
    owner_text = f"{owner.kind}/{owner.name}" if owner else "no controller"
    return f"{domain.describe_matches()} ({owner_text}) has anti-affinity to {term_text(term)} per {term.topology_key}"


def filter_backgrounds(state: AffinityFilterState, cluster: ClusterState) -> Iterator[Background]:
    """Yield one table per required term, listing the domains that have matching pods."""
    terms = state.terms
    for term, term_counter in zip(terms.required, state.affinity, strict=True):
        notes = [
            *_matching_pod_notes(term_counter, cluster),
            *_other_namespace_notes(term, term_counter, cluster),
            *_self_affinity_notes(state),
            *namespace_selector_notes(term, cluster, state.keeps_namespace_selector),
        ]
        if len(terms.required) > 1:
            notes.insert(0, "Only pods that match all required affinity terms count.")
        title = f"Pod affinity to {term_text(term)} per {term.topology_key}"
        yield _domain_table(BackgroundPhase.FILTER, title, "attracts", term_counter, cluster, notes)
    reported_keys = set()
    for term, term_counter in zip(terms.required_anti, state.anti_affinity, strict=True):
        is_mutual = _is_mutual(state, term, term_counter)
        title_prefix = "Mutual pod anti-affinity to" if is_mutual else "Pod anti-affinity to"
        title = f"{title_prefix} {term_text(term)} per {term.topology_key}"
        notes = [*namespace_selector_notes(term, cluster, state.keeps_namespace_selector)]
        yield _domain_table(BackgroundPhase.FILTER, title, "repels", term_counter, cluster, notes)
        if is_mutual:
            reported_keys.add(term.topology_key)
    for term_counter in state.existing_anti_affinity:
        if term_counter.topology_key in reported_keys or not term_counter.counts.any():
            continue
        title = f"Running pods with anti-affinity to this pod per {term_counter.topology_key}"
        yield _domain_table(BackgroundPhase.FILTER, title, "repels", term_counter, cluster, [], state.existing_terms)


def _matching_pod_notes(term_counter: TermCounter, cluster: ClusterState) -> Iterator[str]:
    """Name a running pod that satisfies an affinity term."""
    domains = np.flatnonzero(term_counter.counts)
    if len(domains) and (pod := term_counter.example_pod(int(domains[0]), cluster)) is not None:
        other_count = int(term_counter.counts.sum()) - 1
        remainder = f"and {other_count} more" if other_count else "only"
        yield f"The pod affinity matches {pod_text(pod, cluster)} {remainder}."


def _self_affinity_notes(state: AffinityFilterState) -> Iterator[str]:
    """Explain the self-affinity exception, which applies while no pod matches anywhere."""
    if any(term_counter.counts.any() for term_counter in state.affinity):
        return
    if state.self_match:
        yield "This pod matches its own affinity, so the first replica can use any node with the topology label."
    else:
        yield "This pod does not match its own affinity, so a matching pod must run first."


def _other_namespace_notes(term: AffinityTerm, term_counter: TermCounter, cluster: ClusterState) -> Iterator[str]:
    """Point out matching pods in namespaces that the term does not cover."""
    if not term_counter.counts.any() and (other_namespaces := _other_namespaces_with_matches(term, cluster)):
        yield f"Pods with these labels run in {format_names(other_namespaces)}, outside the term's namespaces."


def _other_namespaces_with_matches(term: AffinityTerm, cluster: ClusterState) -> list[str]:
    """Return the namespaces outside a term's that have running pods that match its label selector."""
    pod_table = cluster.pods
    is_matching = pod_table.classes.groups.matching(term.selector)
    label_groups = pod_table.classes.group[pod_table.pod_class[pod_table.node >= 0]]
    namespaces = map(pod_table.classes.groups.namespace, set(label_groups[is_matching[label_groups]].tolist()))
    return sorted(set(namespaces) - TermNamespaces.for_cluster(cluster).selected_namespaces(term))


def namespace_selector_notes(term: AffinityTerm, cluster: ClusterState, keeps_selector: bool) -> Iterator[str]:
    """Point out namespaces whose pods count although the namespace selector excludes them."""
    selector = term.namespace_selector
    if not keeps_selector or selector.matches_everything or not selector.matches({}):
        return
    if excluded := _other_namespaces_with_matches(term, cluster):
        yield (
            f"The namespace selector {selector_text(selector)} excludes {format_names(excluded)}, but their "
            "pods count: kube-scheduler treats a selector without a positive requirement as all namespaces."
        )


def _domain_table(
    phase: BackgroundPhase,
    title: str,
    effect_word: str,
    term_counter: TermCounter,
    cluster: ClusterState,
    notes: Sequence[str],
    existing_terms: MatchingExistingTerms | None = None,
) -> Background:
    """Tabulate the domains with matching pods, highest count first."""
    table_rows: list[tuple[Cell, ...]] = []
    for domain_code in np.flatnonzero(term_counter.counts).tolist():
        pod = term_counter.example_pod(domain_code, cluster)
        assert pod is not None
        domain = term_counter.column.values[domain_code]
        count = int(term_counter.counts[domain_code])
        cells: list[Cell] = [domain, count, effect_word, pod_text(pod, cluster)]
        if existing_terms is not None:
            cells.append(_format_matching_terms(existing_terms, cluster.pods.records[pod], term_counter.topology_key))
        table_rows.append(tuple(cells))
    table_rows.sort(key=lambda row: (-abs(int(row[1] or 0)), str(row[0])))
    columns = ("domain", "pods", "effect", "example", *(("term",) if existing_terms is not None else ()))
    if not table_rows:
        notes = ["No matching pod runs on a node with the topology label.", *notes]
    return Background(PLUGIN_NAME, phase, title, columns if table_rows else (), tuple(table_rows), tuple(notes))


def _format_matching_terms(existing_terms: MatchingExistingTerms, owner_pod: PodRecord, topology_key: str) -> str:
    """Format a running pod's terms that match the candidate for a topology key."""
    return "; ".join(
        f"{term_type.value} {term_text(term)}"
        for term_type, term in existing_terms.class_terms(owner_pod.pod_class, topology_key)
    )


def score_backgrounds(
    preferred_terms: Sequence[tuple[int, AffinityTerm, TermCounter]],
    existing_counters: Sequence[TermCounter],
    existing_terms: MatchingExistingTerms,
    cluster: ClusterState,
    keeps_selector: bool,
) -> Iterator[Background]:
    """Yield one table per term or topology key that contributes to the score.

    Args:
        preferred_terms: The pod's preferred terms with their signs (+1 affinity, -1 anti-affinity) and counters.
        existing_counters: Score counters per topology key, from running pods' terms that match the pod.
        existing_terms: Those terms.
        cluster: The cluster state.
        keeps_selector: Whether a namespace selector is also matched against an empty label set.
    """
    for sign, term, term_counter in preferred_terms:
        verb, effect_word = ("Prefers", "attracts") if sign > 0 else ("Avoids", "repels")
        title = f"{verb} {term_text(term)} per {term.topology_key}, score {sign * term.weight:+d} for each pod"
        notes = [*namespace_selector_notes(term, cluster, keeps_selector)]
        yield _domain_table(BackgroundPhase.SCORE, title, effect_word, term_counter, cluster, notes)
    for term_counter in existing_counters:
        if not term_counter.counts.any():
            continue
        title = f"Score from running pods' affinity terms per {term_counter.topology_key}"
        table = _domain_table(BackgroundPhase.SCORE, title, "", term_counter, cluster, [], existing_terms)
        rows = tuple((domain, score, example, terms) for domain, score, _, example, terms in table.rows)
        yield Background(PLUGIN_NAME, table.phase, title, ("domain", "points", "example", "term"), rows, table.notes)
