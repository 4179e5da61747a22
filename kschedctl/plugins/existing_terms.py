"""Affinity terms of existing pods that match the incoming pod, computed once per label group.

Distinct terms are indexed by a label value that they require, so the incoming pod is checked only against
terms that name one of its labels. Each term lists the pod classes that have it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import StrEnum
from operator import attrgetter
from typing import TypeAlias
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.affinity_terms import AffinityTerm, AffinityTerms
from kschedctl.cluster.counts import PodCount
from kschedctl.cluster.pod_class import PodClass
from kschedctl.cluster.pod_classes import PodClasses
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.core import Namespace

Ints: TypeAlias = npt.NDArray[np.int64]
Mask: TypeAlias = npt.NDArray[np.bool_]


class Relation(StrEnum):
    """The type of an affinity term. The value is the verb used in reports."""

    REQUIRED = "needs"
    REQUIRED_ANTI = "keeps away"
    PREFERRED = "prefers"
    PREFERRED_ANTI = "avoids"

    def terms(self, terms: AffinityTerms) -> tuple[AffinityTerm, ...]:
        """Return a pod's terms of this type."""
        return dict(zip(Relation, _TERM_LISTS(terms), strict=True))[self]


_TERM_LISTS: Callable[[AffinityTerms], Sequence[tuple[AffinityTerm, ...]]] = attrgetter(
    *(relation.name.lower() for relation in Relation)
)


class _TermIndex:
    """An index of the distinct affinity terms of all pod classes."""

    def __init__(self) -> None:
        self.terms: list[AffinityTerm] = []
        """The distinct terms, in order of appearance."""
        self.owners: dict[Relation, dict[int, list[int]]] = {relation: {} for relation in Relation}
        """The classes that own each term, in ascending order, once per occurrence."""
        self._index: dict[AffinityTerm, int] = {}
        self._by_label: dict[tuple[str, str], list[int]] = {}
        self._for_anyone: list[int] = []
        self.seen = 0
        """The number of classes with terms that have been indexed."""

    def plausible(self, labels: Mapping[str, str]) -> Iterator[int]:
        yield from self._for_anyone
        for pair in labels.items():
            yield from self._by_label.get(pair, ())

    def catch_up(self, classes: Sequence[PodClass]) -> None:
        for pod_class in classes[self.seen :]:
            for owners, terms in zip(self.owners.values(), _TERM_LISTS(pod_class.terms), strict=True):
                for term in terms:
                    owners.setdefault(self._enter(term), []).append(pod_class.index)
        self.seen = len(classes)

    def _enter(self, term: AffinityTerm) -> int:
        index = self._index.setdefault(term, len(self.terms))
        if index == len(self.terms):
            self.terms.append(term)
            named = next((r for r in term.selector.requirements if r.operator == "In"), None)
            if named is None:
                self._for_anyone.append(index)
            else:
                for value in set(named.values):
                    self._by_label.setdefault((named.key, value), []).append(index)
        return index


_INDEXES: WeakKeyDictionary[PodClasses, _TermIndex] = WeakKeyDictionary()
"""An index depends only on pod classes, so it outlives the caches that a changed object resets."""


class ExistingTerms:
    """The affinity terms of a cluster's pods. For the attributes, see `_TermIndex`."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._index = _INDEXES.setdefault(cluster.pods.classes, _TermIndex())
        self.terms, self.owners, self.seen = self._index.terms, self._index.owners, 0
        self._towards: dict[int, TermsTowards] = {}

    def towards(self, pod: PodRecord) -> TermsTowards:
        """Return the up-to-date terms that match this pod."""
        if self.seen < len(classes := self._cluster.pods.classes.with_affinity):
            self._index.catch_up(classes)
            self.seen = len(classes)
        group = pod.pod_class.group
        known = self._towards.get(group)
        if known is None:
            known = self._towards[group] = TermsTowards(self._cluster, self, pod)
        known.catch_up()
        return known

    def plausible(self, labels: Mapping[str, str]) -> Iterator[int]:
        """Yield a duplicate-free superset of the terms that match these labels."""
        return self._index.plausible(labels)


class TermsTowards:
    """The existing terms that match one label group, summed by topology key and class."""

    def __init__(self, cluster: ClusterState, existing: ExistingTerms, pod: PodRecord) -> None:
        self._cluster = cluster
        self._existing = existing
        self._group = pod.pod_class.group
        self._namespace = pod.namespace
        self._labels = pod.pod_class.labels
        namespace = cluster.objects.find(Namespace, pod.namespace)
        self._namespace_labels: Mapping[str, str] = namespace.metadata.labels if namespace else {}
        self._decided = 0
        self._meant: dict[str, list[int]] = {}
        self._keys_of: dict[tuple[Relation, ...], tuple[int, list[str]]] = {}

    def catch_up(self) -> None:
        """Evaluate the terms added since the last call."""
        terms = self._existing.terms
        if self._decided == len(terms):
            return
        for index in self._existing.plausible(self._labels):
            if index >= self._decided and self.means(terms[index]):
                self._meant.setdefault(terms[index].key, []).append(index)
        self._decided = len(terms)

    def means(self, term: AffinityTerm) -> bool:
        """Return whether an existing pod's term matches the incoming pod."""
        return term.matches(self._namespace, self._namespace_labels, self._labels)

    def terms_of(self, pod_class: PodClass, key: str) -> Iterator[tuple[Relation, AffinityTerm]]:
        """Yield a class's terms with this topology key that match the incoming pod."""
        for relation in Relation:
            for term in relation.terms(pod_class.terms):
                if term.key == key and self.means(term):
                    yield relation, term

    def anti_keys(self) -> list[str]:
        """Return the topology keys of the matching required anti-affinity terms."""
        return self._keys(Relation.REQUIRED_ANTI)

    def anti(self, key: str) -> PodCount:
        """Count the matching required anti-affinity terms on each node."""
        found = self._count("anti", key, (Relation.REQUIRED_ANTI, False, 1))
        return self._listed(found, self._cluster.unlisted.anti)

    def anti_terms(self, key: str) -> list[AffinityTerm]:
        """Return the distinct matching required anti-affinity terms."""
        owners = self._existing.owners[Relation.REQUIRED_ANTI]
        return [self._existing.terms[term] for term in sorted(self._meant.get(key, ())) if term in owners]

    def preferred_keys(self, hard_weight: int) -> list[str]:
        """Return the topology keys of terms that count in the score."""
        required = (Relation.REQUIRED,) if hard_weight else ()
        return self._keys(Relation.PREFERRED, Relation.PREFERRED_ANTI, *required)

    def score(self, key: str, hard_weight: int, *, everywhere: bool) -> PodCount:
        """Sum the matching terms' weights per node. A required affinity term weighs `hard_weight`.

        Set `everywhere` if the incoming pod has preferred terms, because kube-scheduler then scans all nodes.
        Otherwise, pods in `ClusterState.unlisted` are excluded.
        """
        found = self._count(
            f"score{hard_weight}",
            key,
            (Relation.PREFERRED, True, 1),
            (Relation.PREFERRED_ANTI, True, -1),
            (Relation.REQUIRED, False, hard_weight),
        )
        return found if everywhere else self._listed(found, self._cluster.unlisted.terms)

    def touched(self, key: str, hard_weight: int, *, everywhere: bool) -> PodCount:
        """Count the scoring terms regardless of weight, since weights that cancel out do not cause a Skip."""
        found = self._count(
            f"met{bool(hard_weight)}",
            key,
            (Relation.PREFERRED, False, 1),
            (Relation.PREFERRED_ANTI, False, 1),
            (Relation.REQUIRED, False, int(bool(hard_weight))),
        )
        return found if everywhere else self._listed(found, self._cluster.unlisted.terms)

    def _listed(self, found: PodCount, overlooked: set[int]) -> PodCount:
        """Subtract the `overlooked` pods from a count."""
        if not overlooked:
            return found
        table, by_node = self._cluster.pods, found.by_node.copy()
        for pod in overlooked:
            by_node[table.node[pod]] -= found.weights.amounts.get(table.pod_class[pod], 0)
        return PodCount(found.weights, by_node, found.follower)

    def _keys(self, *relations: Relation) -> list[str]:
        """Return the topology keys of the matching terms of these types."""
        if not self._meant:
            return []
        seen, keys = self._keys_of.get(relations, (-1, []))
        if seen != self._existing.seen:
            owned = [self._existing.owners[relation].keys() for relation in relations]
            keys = [key for key, terms in self._meant.items() if not all(o.isdisjoint(terms) for o in owned)]
            self._keys_of[relations] = (self._existing.seen, keys)
        return keys

    def _count(self, what: str, key: str, *sums: tuple[Relation, bool, int]) -> PodCount:
        """Sum matching terms per node. Each entry of `sums` is `(relation, use term weights, factor)`."""

        def weigh(start: int) -> dict[int, int]:
            total: dict[int, int] = {}
            for relation, weighted, factor in sums:
                for term in self._meant.get(key, ()):
                    owners = self._existing.owners[relation].get(term, ())
                    for owner in owners[bisect_left(owners, start) :]:
                        weight = self._existing.terms[term].weight if weighted else 1
                        total[owner] = total.get(owner, 0) + factor * weight
            return total and {owner: weight for owner, weight in total.items() if weight}

        return self._cluster.counts.count(("existing", what, self._group, key), weigh)
