"""Inter-pod affinity terms, parsed once per distinct pod spec."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from kschedctl.objects.constraints import PodAffinityTerm, WeightedPodAffinityTerm
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector


class AffinityTerm(Struct, frozen=True, cache_hash=True):
    """A parsed pod affinity or anti-affinity term.

    Attributes:
        selector: The pod label selector.
        topology_key: The topology key.
        namespaces: Namespace names. Defaults to the pod's own if the term has no namespaces or
            namespaceSelector.
        namespace_selector: The namespace label selector. Matches nothing if unset.
        weight: The weight of a preferred term, or 0 for a required one.
    """

    selector: Selector
    topology_key: str
    namespaces: frozenset[str]
    namespace_selector: Selector
    weight: int = 0

    def matches(self, namespace: str, namespace_labels: Mapping[str, str], labels: Mapping[str, str]) -> bool:
        """Return whether the term selects a pod with this namespace and these labels."""
        namespace_matches = namespace in self.namespaces or self.namespace_selector.matches(namespace_labels)
        return namespace_matches and self.selector.matches(labels)


class AffinityTerms(Struct, frozen=True):
    """A pod's four term lists. A list with an unparsable term is left empty and adds an entry to `errors`."""

    required: tuple[AffinityTerm, ...] = ()
    required_anti: tuple[AffinityTerm, ...] = ()
    preferred: tuple[AffinityTerm, ...] = ()
    preferred_anti: tuple[AffinityTerm, ...] = ()
    errors: tuple[str, ...] = ()
    has_affinity: bool = False
    """Whether the pod sets podAffinity or podAntiAffinity, even to an empty value."""


NO_TERMS = AffinityTerms()


def parse_affinity_terms(spec: PodSpec, namespace: str) -> AffinityTerms:
    """Parse the affinity terms of a pod in `namespace`."""
    affinity = spec.affinity
    if affinity is None or (affinity.pod_affinity is None and affinity.pod_anti_affinity is None):
        return NO_TERMS
    errors: list[str] = []

    def parse(list_name: str, terms: Sequence[PodAffinityTerm | WeightedPodAffinityTerm]) -> tuple[AffinityTerm, ...]:
        try:
            return tuple(_parse_term(term, namespace) for term in terms)
        except SelectorError as error:
            errors.append(f"{list_name}: {error}")
            return ()

    pod_affinity = affinity.pod_affinity
    anti_affinity = affinity.pod_anti_affinity
    return AffinityTerms(
        required=parse("requiredAffinityTerms", pod_affinity.required if pod_affinity else ()),
        required_anti=parse("requiredAntiAffinityTerms", anti_affinity.required if anti_affinity else ()),
        preferred=parse("preferredAffinityTerms", pod_affinity.preferred if pod_affinity else ()),
        preferred_anti=parse("preferredAntiAffinityTerms", anti_affinity.preferred if anti_affinity else ()),
        errors=tuple(errors),
        has_affinity=True,
    )


def _parse_term(api_term: PodAffinityTerm | WeightedPodAffinityTerm, namespace: str) -> AffinityTerm:
    if isinstance(api_term, WeightedPodAffinityTerm):
        term = api_term.pod_affinity_term
        weight = api_term.weight
    else:
        term = api_term
        weight = 0
    uses_own_namespace = not term.namespaces and term.namespace_selector is None
    return AffinityTerm(
        selector=parse_label_selector(term.label_selector),
        topology_key=term.topology_key,
        namespaces=frozenset((namespace,) if uses_own_namespace else term.namespaces),
        namespace_selector=parse_label_selector(term.namespace_selector),
        weight=weight,
    )
