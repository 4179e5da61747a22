"""Queueing hints for InterPodAffinity."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.objects.core import Namespace


class AffinityHints:
    """Requeues when a pod starts to satisfy affinity or stops violating anti-affinity, or a domain changes."""

    def __init__(self, version_behavior: VersionBehavior) -> None:
        self._version_behavior = version_behavior

    def interests(self) -> tuple[Interest, ...]:
        """Register for pod additions, deletions and label changes, and for node label changes."""
        pod_actions = Action.ADD | Action.DELETE | Action.UPDATE_POD_LABEL
        interests = (
            Interest(Resource.ASSIGNED_POD, pod_actions, self._is_schedulable_after_pod_change),
            Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL, _is_schedulable_after_node_change),
        )
        own_label_change = Interest(Resource.TARGET_POD, Action.UPDATE_POD_LABEL)
        return (*interests, own_label_change) if self._version_behavior.repelled_pods_wake else interests

    def _is_schedulable_after_pod_change(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        terms = pod.pod_class.terms
        old_pod = event.old
        new_pod = event.new
        if not (self._version_behavior.nominations_wake_by_topology or (new_pod or old_pod).pod.node_name):
            return False
        if terms.errors:
            return True
        affinity = () if new_pod is None else terms.required
        anti_affinity = () if old_pod is None else terms.required_anti
        pod_versions = [version for version in (old_pod, new_pod) if version is not None]
        labels = self._namespace_labels((*affinity, *anti_affinity), pod_versions, cluster)
        if labels is None:
            return True
        if _pod_matches_all_terms(affinity, new_pod, labels) and not _pod_matches_all_terms(affinity, old_pod, labels):
            return True
        was_blocking = self._matches_anti_affinity(anti_affinity, old_pod, labels)
        if was_blocking and not self._matches_anti_affinity(anti_affinity, new_pod, labels):
            return True
        if new_pod is not None or not self._version_behavior.repelled_pods_wake:
            return False
        deleted_pod_terms = old_pod.pod_class.terms
        labels = self._namespace_labels(deleted_pod_terms.required_anti, [pod], cluster)
        if deleted_pod_terms.errors or labels is None:
            return True
        return self._matches_anti_affinity(deleted_pod_terms.required_anti, pod, labels)

    def _namespace_labels(
        self, terms: Sequence[AffinityTerm], pod_versions: Sequence[PodRecord], cluster: ClusterState
    ) -> Mapping[str, str] | None:
        """Return the namespace labels that the hint sees for a pod, or None if it needs them but they are unknown."""
        if not self._version_behavior.hints_read_namespace_labels:
            return {}
        namespace_name = pod_versions[0].namespace
        if (namespace := cluster.objects.find(Namespace, namespace_name)) is not None:
            return namespace.metadata.labels
        for term in terms:
            needs_labels = term.namespace_selector.requirements and namespace_name not in term.namespaces
            if needs_labels and any(term.selector.matches(pod.pod.labels) for pod in pod_versions):
                return None
        return {}

    def _matches_anti_affinity(
        self, terms: Sequence[AffinityTerm], pod: PodRecord | None, namespace_labels: Mapping[str, str]
    ) -> bool:
        if self._version_behavior.any_anti_term_wakes:
            return any(_pod_matches_term(term, pod, namespace_labels) for term in terms)
        return _pod_matches_all_terms(terms, pod, namespace_labels)


def _pod_matches_all_terms(
    terms: Sequence[AffinityTerm], pod: PodRecord | None, namespace_labels: Mapping[str, str]
) -> bool:
    """Return whether there is at least one term and all terms match the pod, given its namespace's labels."""
    return bool(terms) and all(_pod_matches_term(term, pod, namespace_labels) for term in terms)


def _pod_matches_term(term: AffinityTerm, pod: PodRecord | None, namespace_labels: Mapping[str, str]) -> bool:
    return pod is not None and term.matches(pod.namespace, namespace_labels, pod.pod.labels)


def _is_schedulable_after_node_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether a node joined an affinity domain or left an anti-affinity domain."""
    terms = pod.pod_class.terms
    if terms.errors:
        return True
    new_labels = event.new.metadata.labels
    if event.old is None:
        return bool(terms.required_anti) or any(term.topology_key in new_labels for term in terms.required)
    old_labels = event.old.metadata.labels
    enters_domain = any(
        term.topology_key in new_labels and new_labels[term.topology_key] != old_labels.get(term.topology_key)
        for term in terms.required
    )
    return enters_domain or any(
        term.topology_key in old_labels and old_labels[term.topology_key] != new_labels.get(term.topology_key)
        for term in terms.required_anti
    )
