"""The namespaces that an incoming pod's affinity term applies to."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.core import Namespace
from kschedctl.objects.selectors import Selector


class EffectiveNamespaces(Struct, frozen=True):
    """The namespaces that a term applies to.

    kube-scheduler expands the namespace selector to names. Up to 1.36, it then also matches the selector
    against an empty label set, so one with only NotIn and DoesNotExist applies to every namespace. An empty
    selector always does.

    Attributes:
        names: The namespaces that the term lists or selects.
        includes_all: Whether it applies to all others too.
    """

    names: frozenset[str]
    includes_all: bool

    def __contains__(self, namespace: object) -> bool:
        return self.includes_all or namespace in self.names


class TermNamespaces(LastingExtension):
    """A per-cluster cache of the namespaces that each term selects."""

    read_kinds = (Namespace,)

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._namespaces_by_term: dict[tuple[frozenset[str], Selector], frozenset[str]] = {}

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> TermNamespaces:
        """Return the cluster's instance."""
        return cluster.extension(cls, cls)

    def selected_namespaces(self, term: AffinityTerm) -> frozenset[str]:
        """Return the namespaces that a term lists or selects, as its author intends."""
        cache_key = (term.namespaces, term.namespace_selector)
        namespace_names = self._namespaces_by_term.get(cache_key)
        if namespace_names is None:
            namespace_names = self._namespaces_by_term[cache_key] = self._resolve_namespaces(*cache_key)
        return namespace_names

    def effective_namespaces(self, term: AffinityTerm, *, keeps_selector: bool) -> EffectiveNamespaces:
        """Return the namespaces that kube-scheduler applies a term to.

        `keeps_selector` also matches the selector against an empty label set; see `EffectiveNamespaces`.
        """
        selector = term.namespace_selector
        includes_all = selector.matches({}) if keeps_selector else selector.matches_everything
        return EffectiveNamespaces(self.selected_namespaces(term), includes_all)

    def _resolve_namespaces(self, listed_namespaces: frozenset[str], selector: Selector) -> frozenset[str]:
        namespaces = self._cluster.objects.all(Namespace)
        selected = {name for (_, name), namespace in namespaces.items() if selector.matches(namespace.metadata.labels)}
        return listed_namespaces | selected
