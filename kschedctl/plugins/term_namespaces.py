"""The namespaces that an incoming pod's affinity term applies to."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.cluster.affinity_terms import AffinityTerm
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.core import Namespace
from kschedctl.objects.selectors import Selector


class ReachedNamespaces(Struct, frozen=True):
    """The namespaces that a term applies to.

    kube-scheduler expands the namespace selector to names. Up to 1.36, it then also matches the selector
    against an empty label set, so one with only NotIn and DoesNotExist applies to every namespace. An empty
    selector always does.

    Attributes:
        named: The namespaces that the term lists or selects.
        everywhere: Whether it applies to all others too.
    """

    named: frozenset[str]
    everywhere: bool

    def __contains__(self, namespace: object) -> bool:
        return self.everywhere or namespace in self.named


class TermNamespaces:
    """A per-cluster cache of the namespaces that each term selects."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._known: dict[tuple[frozenset[str], Selector], frozenset[str]] = {}

    @classmethod
    def of(cls, cluster: ClusterState) -> TermNamespaces:
        """Return the cluster's instance."""
        return cluster.extension(cls, cls)

    def named(self, term: AffinityTerm) -> frozenset[str]:
        """Return the namespaces that a term lists or selects, as its author intends."""
        key = (term.namespaces, term.namespace_selector)
        known = self._known.get(key)
        if known is None:
            known = self._known[key] = self._expand(*key)
        return known

    def reached(self, term: AffinityTerm, *, keeps_selector: bool) -> ReachedNamespaces:
        """Return the namespaces that kube-scheduler applies a term to.

        `keeps_selector` also matches the selector against an empty label set; see `ReachedNamespaces`.
        """
        selector = term.namespace_selector
        everywhere = selector.matches({}) if keeps_selector else selector.everything
        return ReachedNamespaces(self.named(term), everywhere)

    def _expand(self, listed: frozenset[str], selector: Selector) -> frozenset[str]:
        everyone = self._cluster.objects.all(Namespace).items()
        return listed | {name for (_, name), obj in everyone if selector.matches(obj.metadata.labels)}
