"""Affinity terms of existing pods that match the incoming pod, computed once per label group.

Distinct terms are indexed by a label value that they require, so the incoming pod is checked only against
terms that name one of its labels. Each term lists the pod classes that have it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import StrEnum
from operator import attrgetter
from weakref import WeakKeyDictionary

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm, AffinityTerms
from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.pod_classes import PodClasses
from kschedctl.control_plane.scheduler.cache.pod_counts import PodCount
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.core import Namespace


class TermType(StrEnum):
    """The type of an affinity term. The value is the verb used in reports."""

    REQUIRED = "needs"
    REQUIRED_ANTI = "keeps away"
    PREFERRED = "prefers"
    PREFERRED_ANTI = "avoids"

    def select_terms(self, terms: AffinityTerms) -> tuple[AffinityTerm, ...]:
        """Return a pod's terms of this type."""
        return dict(zip(TermType, _get_term_lists(terms), strict=True))[self]


_get_term_lists: Callable[[AffinityTerms], Sequence[tuple[AffinityTerm, ...]]] = attrgetter(
    *(term_type.name.lower() for term_type in TermType)
)


class _TermIndex:
    """An index of the distinct affinity terms of all pod classes."""

    def __init__(self) -> None:
        self.terms: list[AffinityTerm] = []
        """The distinct terms, in order of appearance."""
        self.classes_by_term: dict[TermType, dict[int, list[int]]] = {term_type: {} for term_type in TermType}
        """The classes that own each term, in ascending order, once per occurrence."""
        self._index_by_term: dict[AffinityTerm, int] = {}
        self._terms_by_label: dict[tuple[str, str], list[int]] = {}
        self._unindexed_terms: list[int] = []
        self.indexed_class_count = 0
        """The number of classes with terms that have been indexed."""

    def candidate_terms(self, labels: Mapping[str, str]) -> Iterator[int]:
        yield from self._unindexed_terms
        for label_pair in labels.items():
            yield from self._terms_by_label.get(label_pair, ())

    def catch_up(self, classes: Sequence[PodClass]) -> None:
        for pod_class in classes[self.indexed_class_count :]:
            term_lists = _get_term_lists(pod_class.terms)
            for owner_classes, terms in zip(self.classes_by_term.values(), term_lists, strict=True):
                for term in terms:
                    owner_classes.setdefault(self._intern_term(term), []).append(pod_class.index)
        self.indexed_class_count = len(classes)

    def _intern_term(self, term: AffinityTerm) -> int:
        term_index = self._index_by_term.setdefault(term, len(self.terms))
        if term_index == len(self.terms):
            self.terms.append(term)
            in_requirement = next(
                (requirement for requirement in term.selector.requirements if requirement.operator == "In"), None
            )
            if in_requirement is None:
                self._unindexed_terms.append(term_index)
            else:
                for label_value in set(in_requirement.values):
                    self._terms_by_label.setdefault((in_requirement.key, label_value), []).append(term_index)
        return term_index


_INDEXES: WeakKeyDictionary[PodClasses, _TermIndex] = WeakKeyDictionary()
"""An index depends only on pod classes, so it outlives the caches that a changed object resets."""


class ExistingTerms(LastingExtension):
    """The affinity terms of a cluster's pods. For the attributes, see `_TermIndex`."""

    read_kinds = (Namespace,)

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._term_index = _INDEXES.setdefault(cluster.pods.classes, _TermIndex())
        self.terms = self._term_index.terms
        self.classes_by_term = self._term_index.classes_by_term
        self.indexed_class_count = 0
        self._matches_by_group: dict[int, MatchingExistingTerms] = {}

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> ExistingTerms:
        """Return the cluster's instance, up to date."""
        existing_terms = cluster.extension(cls, cls)
        existing_terms._catch_up()
        return existing_terms

    def _catch_up(self) -> None:
        if self.indexed_class_count < len(classes := self._cluster.pods.classes.with_affinity):
            self._term_index.catch_up(classes)
            self.indexed_class_count = len(classes)

    def matching(self, pod: PodRecord) -> MatchingExistingTerms:
        """Return the up-to-date terms that match this pod."""
        self._catch_up()
        group = pod.pod_class.group
        matching_terms = self._matches_by_group.get(group)
        if matching_terms is None:
            matching_terms = self._matches_by_group[group] = MatchingExistingTerms(self._cluster, self, pod)
        matching_terms.catch_up()
        return matching_terms

    def candidate_terms(self, labels: Mapping[str, str]) -> Iterator[int]:
        """Yield a duplicate-free superset of the terms that match these labels."""
        return self._term_index.candidate_terms(labels)


class MatchingExistingTerms:
    """The existing terms that match one label group, summed by topology key and class."""

    def __init__(self, cluster: ClusterState, existing_terms: ExistingTerms, pod: PodRecord) -> None:
        self._cluster = cluster
        self._existing_terms = existing_terms
        self._label_group = pod.pod_class.group
        self._namespace = pod.namespace
        self._labels = pod.pod_class.labels
        namespace = cluster.objects.find(Namespace, pod.namespace)
        self._namespace_labels: Mapping[str, str] = namespace.metadata.labels if namespace else {}
        self._evaluated_count = 0
        self._terms_by_key: dict[str, list[int]] = {}
        self._topology_keys_cache: dict[tuple[TermType, ...], tuple[int, list[str]]] = {}

    def catch_up(self) -> None:
        """Evaluate the terms added since the last call."""
        terms = self._existing_terms.terms
        if self._evaluated_count == len(terms):
            return
        for term_index in self._existing_terms.candidate_terms(self._labels):
            if term_index >= self._evaluated_count and self.matches_pod(terms[term_index]):
                self._terms_by_key.setdefault(terms[term_index].topology_key, []).append(term_index)
        self._evaluated_count = len(terms)

    def matches_pod(self, term: AffinityTerm) -> bool:
        """Return whether an existing pod's term matches the incoming pod."""
        return term.matches(self._namespace, self._namespace_labels, self._labels)

    def class_terms(self, pod_class: PodClass, topology_key: str) -> Iterator[tuple[TermType, AffinityTerm]]:
        """Yield a class's terms with this topology key that match the incoming pod."""
        for term_type in TermType:
            for term in term_type.select_terms(pod_class.terms):
                if term.topology_key == topology_key and self.matches_pod(term):
                    yield term_type, term

    def anti_affinity_keys(self) -> list[str]:
        """Return the topology keys of the matching required anti-affinity terms."""
        return self._topology_keys(TermType.REQUIRED_ANTI)

    def anti(self, topology_key: str) -> PodCount:
        """Count the matching required anti-affinity terms on each node."""
        pod_counts = self._sum_terms("anti", topology_key, (TermType.REQUIRED_ANTI, False, 1))
        return self._without_overlooked(pod_counts, self._cluster.unlisted.with_required_anti_affinity)

    def anti_affinity_terms(self, topology_key: str) -> list[AffinityTerm]:
        """Return the distinct matching required anti-affinity terms."""
        owner_classes = self._existing_terms.classes_by_term[TermType.REQUIRED_ANTI]
        matching_terms = sorted(self._terms_by_key.get(topology_key, ()))
        return [self._existing_terms.terms[term] for term in matching_terms if term in owner_classes]

    def preferred_keys(self, hard_weight: int) -> list[str]:
        """Return the topology keys of terms that count in the score."""
        required_term_types = (TermType.REQUIRED,) if hard_weight else ()
        return self._topology_keys(TermType.PREFERRED, TermType.PREFERRED_ANTI, *required_term_types)

    def score(self, topology_key: str, hard_weight: int, *, scans_all_nodes: bool) -> PodCount:
        """Sum the matching terms' weights per node. A required affinity term weighs `hard_weight`.

        Set `scans_all_nodes` if the incoming pod has preferred terms, because kube-scheduler then scans all nodes.
        Otherwise, pods in `ClusterState.unlisted` are excluded.
        """
        pod_counts = self._sum_terms(
            f"score{hard_weight}",
            topology_key,
            (TermType.PREFERRED, True, 1),
            (TermType.PREFERRED_ANTI, True, -1),
            (TermType.REQUIRED, False, hard_weight),
        )
        if scans_all_nodes:
            return pod_counts
        return self._without_overlooked(pod_counts, self._cluster.unlisted.with_affinity)

    def scoring_term_counts(self, topology_key: str, hard_weight: int, *, scans_all_nodes: bool) -> PodCount:
        """Count the scoring terms regardless of weight, since weights that cancel out do not cause a Skip."""
        pod_counts = self._sum_terms(
            f"met{bool(hard_weight)}",
            topology_key,
            (TermType.PREFERRED, False, 1),
            (TermType.PREFERRED_ANTI, False, 1),
            (TermType.REQUIRED, False, int(bool(hard_weight))),
        )
        if scans_all_nodes:
            return pod_counts
        return self._without_overlooked(pod_counts, self._cluster.unlisted.with_affinity)

    def _without_overlooked(self, pod_counts: PodCount, overlooked_pods: set[int]) -> PodCount:
        """Subtract the `overlooked_pods` pods from a count."""
        if not overlooked_pods:
            return pod_counts
        pod_table = self._cluster.pods
        counts_by_node = pod_counts.by_node.copy()
        for pod in overlooked_pods:
            counts_by_node[pod_table.node[pod]] -= pod_counts.weights.amounts.get(pod_table.pod_class[pod], 0)
        return PodCount(pod_counts.weights, counts_by_node, pod_counts.cursor)

    def _topology_keys(self, *term_types: TermType) -> list[str]:
        """Return the topology keys of the matching terms of these types."""
        if not self._terms_by_key:
            return []
        cached_class_count, topology_keys = self._topology_keys_cache.get(term_types, (-1, []))
        if cached_class_count != self._existing_terms.indexed_class_count:
            used_terms = [self._existing_terms.classes_by_term[term_type].keys() for term_type in term_types]
            topology_keys = [
                topology_key
                for topology_key, terms in self._terms_by_key.items()
                if not all(used_term_ids.isdisjoint(terms) for used_term_ids in used_terms)
            ]
            self._topology_keys_cache[term_types] = (self._existing_terms.indexed_class_count, topology_keys)
        return topology_keys

    def _sum_terms(self, cache_name: str, topology_key: str, *summands: tuple[TermType, bool, int]) -> PodCount:
        """Sum matching terms per node. Each entry of `summands` is `(relation, use term weights, factor)`."""

        def class_weights(first_class: int) -> dict[int, int]:
            weight_by_class: dict[int, int] = {}
            for term_type, uses_term_weight, factor in summands:
                for term in self._terms_by_key.get(topology_key, ()):
                    owner_classes = self._existing_terms.classes_by_term[term_type].get(term, ())
                    for owner_class in owner_classes[bisect_left(owner_classes, first_class) :]:
                        weight = self._existing_terms.terms[term].weight if uses_term_weight else 1
                        weight_by_class[owner_class] = weight_by_class.get(owner_class, 0) + factor * weight
            return weight_by_class and {owner: weight for owner, weight in weight_by_class.items() if weight}

        return self._cluster.counts.count(("existing", cache_name, self._label_group, topology_key), class_weights)
