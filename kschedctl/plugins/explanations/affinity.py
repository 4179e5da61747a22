"""Explain inter-pod affinity results: which pod, on which node, through which term."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.affinity_terms import AffinityTerm
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.cause import Cause, CauseCode
from kschedctl.framework.status import Background, BackgroundOf, Cell, Detail
from kschedctl.objects.phrases import names_text
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.plugins.affinity_counts import (
    PLUGIN,
    REASON_AFFINITY,
    REASON_ANTI_AFFINITY,
    REASON_EXISTING,
    AffinityRowCounts,
    FilterState,
    TermCounter,
)
from kschedctl.plugins.existing_terms import Relation, TermsTowards
from kschedctl.plugins.explanations.one_row import only
from kschedctl.plugins.explanations.wording import pod_text, selector_text, term_text
from kschedctl.plugins.term_namespaces import TermNamespaces

Ints = npt.NDArray[np.int64]


def affinity_details(state: FilterState, rows: Rows, row: int) -> Iterator[Detail]:
    """Yield every affinity and anti-affinity rule that rejects a row."""
    one = only(rows, row)
    changed: AffinityRowCounts | None = one.row_states.get(PLUGIN)
    deltas = [0] * len(state.counters) if changed is None else changed.deltas[0].tolist()
    places = [_Place(counter, one, delta) for counter, delta in zip(state.counters, deltas, strict=True)]
    wanted, unwanted = len(state.affinity), len(state.affinity) + len(state.anti)
    yield from _unmet(state, places[:wanted])
    repelling = {place.counter.key: place for place in places[unwanted:] if place.count > 0}
    for term, place in zip(state.terms.required_anti, places[wanted:unwanted], strict=True):
        if place.count > 0:
            mutual = term.key in repelling and _is_mutual(state, term, place.counter)
            subject = f"{'Mutual pod' if mutual else 'Pod'} anti-affinity to {term_text(term)} per {term.key}"
            if label := _group_label(term):
                subject = (
                    f'Exclusive placement: each group of pods (by label {label}) needs its own "{term.key}"'
                )
                mutual = term.key in repelling and set(
                    map(_group_label, state.towards.anti_terms(term.key))
                ) == {label}
            yield Detail(
                PLUGIN,
                REASON_ANTI_AFFINITY,
                subject,
                f"{subject}: conflicts with {place.example()}",
                cause=place.cause(CauseCode.POD_ANTI_AFFINITY),
            )
            if mutual:
                del repelling[term.key]
    for place in repelling.values():
        subject = f"Running pods have anti-affinity to this pod per {place.counter.key}"
        yield Detail(
            PLUGIN,
            REASON_EXISTING,
            subject,
            _repeller(state, place),
            cause=place.cause(CauseCode.EXISTING_POD_ANTI_AFFINITY),
        )


def _group_label(term: AffinityTerm) -> str:
    """Return the label if a term selects all pods with another value of it, as JobSet and LeaderWorkerSet do."""
    requirements = term.selector.requirements
    is_exclusive = sorted(r.operator for r in requirements) == ["Exists", "NotIn"]
    return requirements[0].key if is_exclusive and requirements[0].key == requirements[1].key else ""


def _is_mutual(state: FilterState, term: AffinityTerm, own: TermCounter) -> bool:
    """Check whether the pod and the running pods exclude each other through the same term.

    This is typical of replicas, and is reported as one reason instead of two.
    """
    theirs = next((counter for counter in state.existing if counter.key == term.key), None)
    return (
        theirs is not None
        and bool(theirs.counts.any())
        and state.towards.anti_terms(term.key) == [term]
        and theirs.weights.amounts.keys() <= own.weights.amounts.keys()
    )


class _Place:
    """A term's count in the topology domain of one row."""

    def __init__(self, counter: TermCounter, one: Rows, delta: int) -> None:
        self.counter = counter
        self.cluster = one.cluster
        self.node = int(one.index[0])
        self.code = int(counter.column.codes[self.node])
        self.count = 0 if self.code < 0 else int(counter.counts[self.code]) + delta

    @property
    def domain(self) -> str:
        """The domain as `key=value`."""
        return f"{self.counter.key}={self.counter.column.values[self.code]}"

    def pod(self) -> int | None:
        """Return a matching pod in the domain, preferring one on the node itself."""
        pod_class, weights = self.cluster.pods.pod_class, self.counter.weights.amounts
        own = next((pod for pod in self.cluster.usage.pods[self.node] if pod_class[pod] in weights), None)
        return self.counter.example(self.code, self.cluster) if own is None else own

    def cause(self, code: CauseCode) -> Cause:
        """Return a cause that names that pod."""
        pod = self.pod()
        if pod is None:
            return Cause(code, self.counter.key)
        record = self.cluster.pods.records[pod]
        return Cause(code, self.counter.key, "Pod", record.namespace, record.name)

    def example(self) -> str:
        """Name a matching pod and count the rest."""
        pod = self.pod()
        text = "a nominated pod" if pod is None else pod_text(pod, self.cluster)
        more = f" and {self.count - 1} more" if self.count > 1 else ""
        return f"{text}{more} in {self.domain}" if self.counter.key != HOSTNAME else text + more


def _unmet(state: FilterState, places: Sequence[_Place]) -> Iterator[Detail]:
    """Yield a detail for each required affinity term that a row does not satisfy."""
    first = state.self_match and not any(place.counter.counts.any() for place in places)
    for term, place in zip(state.terms.required, places, strict=True):
        if place.code < 0:
            text = f"Missing node label {term.key}, required by pod affinity to {term_text(term)}"
            yield Detail(PLUGIN, REASON_AFFINITY, text, text, cause=Cause(CauseCode.POD_AFFINITY, term.key))
        elif place.count <= 0 and not first:
            subject = f"Pod affinity requires {term_text(term)} in the same {term.key}"
            yield Detail(
                PLUGIN,
                REASON_AFFINITY,
                subject,
                f"{subject}; no match in {place.domain}",
                cause=Cause(CauseCode.POD_AFFINITY, term.key),
            )


def _repeller(state: FilterState, place: _Place) -> str:
    """Name the running pod and the term whose anti-affinity rejects the row."""
    pod = place.pod()
    if pod is None:
        return f"A nominated pod has anti-affinity to this pod per {place.counter.key}"
    pod_class = place.cluster.pods.records[pod].pod_class
    term = next(
        t for r, t in state.towards.terms_of(pod_class, place.counter.key) if r is Relation.REQUIRED_ANTI
    )
    owner = (
        f"{pod_class.controller.kind}/{pod_class.controller.name}"
        if pod_class.controller
        else "no controller"
    )
    return f"{place.example()} ({owner}) has anti-affinity to {term_text(term)} per {term.key}"


def filter_backgrounds(state: FilterState, cluster: ClusterState) -> Iterator[Background]:
    """Yield one table per required term, listing the domains that have matching pods."""
    terms = state.terms
    for term, counter in zip(terms.required, state.affinity, strict=True):
        notes = [
            *_partners(counter, cluster),
            *_elsewhere(term, counter, cluster),
            *_first_pod(state),
            *quirk_notes(term, cluster, state.keeps_namespace_selector),
        ]
        if len(terms.required) > 1:
            notes.insert(0, "Only pods that match all required affinity terms count.")
        title = f"Pod affinity to {term_text(term)} per {term.key}"
        yield _table(BackgroundOf.FILTER, title, "attracts", counter, cluster, notes)
    told = set()
    for term, counter in zip(terms.required_anti, state.anti, strict=True):
        mutual = _is_mutual(state, term, counter)
        what = "Mutual pod anti-affinity to" if mutual else "Pod anti-affinity to"
        title = f"{what} {term_text(term)} per {term.key}"
        notes = [*quirk_notes(term, cluster, state.keeps_namespace_selector)]
        yield _table(BackgroundOf.FILTER, title, "repels", counter, cluster, notes)
        if mutual:
            told.add(term.key)
    for counter in state.existing:
        if counter.key in told or not counter.counts.any():
            continue
        title = f"Running pods with anti-affinity to this pod per {counter.key}"
        yield _table(BackgroundOf.FILTER, title, "repels", counter, cluster, [], state.towards)


def _partners(counter: TermCounter, cluster: ClusterState) -> Iterator[str]:
    """Name a running pod that satisfies an affinity term."""
    domains = np.flatnonzero(counter.counts)
    if len(domains) and (pod := counter.example(int(domains[0]), cluster)) is not None:
        others = int(counter.counts.sum()) - 1
        yield f"The pod affinity matches {pod_text(pod, cluster)}{f' and {others} more' if others else ' only'}."


def _first_pod(state: FilterState) -> Iterator[str]:
    """Explain the self-affinity exception, which applies while no pod matches anywhere."""
    if any(counter.counts.any() for counter in state.affinity):
        return
    if state.self_match:
        yield "This pod matches its own affinity, so the first replica can use any node with the topology label."
    else:
        yield "This pod does not match its own affinity, so a matching pod must run first."


def _elsewhere(term: AffinityTerm, counter: TermCounter, cluster: ClusterState) -> Iterator[str]:
    """Point out matching pods in namespaces that the term does not cover."""
    if counter.counts.any():
        return
    if others := sorted(_namespaces_with(term, cluster) - TermNamespaces.of(cluster).named(term)):
        yield f"Pods with these labels run in {names_text(others)}, outside the term's namespaces."


def _namespaces_with(term: AffinityTerm, cluster: ClusterState) -> set[str]:
    """Return the namespaces with running pods that match a term's label selector."""
    table = cluster.pods
    meant = table.classes.groups.matching(term.selector)
    groups = table.classes.group[table.pod_class[table.node >= 0]]
    return {table.classes.groups.namespace(group) for group in set(groups[meant[groups]].tolist())}


def quirk_notes(term: AffinityTerm, cluster: ClusterState, keeps_selector: bool) -> Iterator[str]:
    """Point out namespaces whose pods count although the namespace selector excludes them."""
    selector = term.namespace_selector
    if not keeps_selector or selector.everything or not selector.matches({}):
        return
    if foreign := sorted(_namespaces_with(term, cluster) - TermNamespaces.of(cluster).named(term)):
        yield (
            f"The namespace selector {selector_text(selector)} excludes {names_text(foreign)}, but their "
            "pods count: kube-scheduler treats a selector without a positive requirement as all namespaces."
        )


def _table(
    asked: BackgroundOf,
    title: str,
    effect: str,
    counter: TermCounter,
    cluster: ClusterState,
    notes: Sequence[str],
    towards: TermsTowards | None = None,
) -> Background:
    """Tabulate the domains with matching pods, highest count first."""
    rows: list[tuple[Cell, ...]] = []
    for code in np.flatnonzero(counter.counts).tolist():
        pod = counter.example(code, cluster)
        assert pod is not None
        cells: list[Cell] = [
            counter.column.values[code],
            int(counter.counts[code]),
            effect,
            pod_text(pod, cluster),
        ]
        if towards is not None:
            cells.append(_terms(towards, cluster.pods.records[pod], counter.key))
        rows.append(tuple(cells))
    rows.sort(key=lambda row: (-abs(int(row[1] or 0)), str(row[0])))
    columns = ("domain", "pods", "effect", "example", *(("term",) if towards is not None else ()))
    if not rows:
        notes = ["No matching pod runs on a node with the topology label.", *notes]
    return Background(PLUGIN, asked, title, columns if rows else (), tuple(rows), tuple(notes))


def _terms(towards: TermsTowards, owner: PodRecord, key: str) -> str:
    """Format a running pod's terms that match the candidate for a topology key."""
    return "; ".join(
        f"{relation.value} {term_text(term)}" for relation, term in towards.terms_of(owner.pod_class, key)
    )


def score_backgrounds(
    wishes: Sequence[tuple[int, AffinityTerm, TermCounter]],
    existing: Sequence[TermCounter],
    towards: TermsTowards,
    cluster: ClusterState,
    keeps_selector: bool,
) -> Iterator[Background]:
    """Yield one table per term or topology key that contributes to the score.

    Args:
        wishes: The pod's preferred terms with their signs (+1 affinity, -1 anti-affinity) and counters.
        existing: Score counters per topology key, from running pods' terms that match the pod.
        towards: Those terms.
        cluster: The cluster state.
        keeps_selector: Whether a namespace selector is also matched against an empty label set.
    """
    for sign, term, counter in wishes:
        verb, effect = ("Prefers", "attracts") if sign > 0 else ("Avoids", "repels")
        title = f"{verb} {term_text(term)} per {term.key}, score {sign * term.weight:+d} for each pod"
        notes = [*quirk_notes(term, cluster, keeps_selector)]
        yield _table(BackgroundOf.SCORE, title, effect, counter, cluster, notes)
    for counter in existing:
        if not counter.counts.any():
            continue
        found = _table(
            BackgroundOf.SCORE,
            f"Score from running pods' affinity terms per {counter.key}",
            "",
            counter,
            cluster,
            [],
            towards,
        )
        at = found.columns.index("pods") if found.columns else 0
        columns = tuple("points" if name == "pods" else name for name in found.columns if name != "effect")
        rows = tuple(row[: at + 1] + row[at + 2 :] for row in found.rows)
        yield Background(found.plugin, found.asked, found.title, columns, rows, found.notes)
