"""Queueing hints for InterPodAffinity."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kschedctl.cluster.affinity_terms import AffinityTerm
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.framework.versions import Facts
from kschedctl.objects.core import Namespace


class AffinityHints:
    """Requeues when a pod starts to satisfy affinity or stops violating anti-affinity, or a domain changes."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts

    def interests(self) -> tuple[Interest, ...]:
        """Register for pod additions, deletions and label changes, and for node label changes."""
        pods = Action.ADD | Action.DELETE | Action.UPDATE_POD_LABEL
        found = (
            Interest(Resource.ASSIGNED_POD, pods, self._pod_changes),
            Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL, _node_moves),
        )
        own = Interest(Resource.TARGET_POD, Action.UPDATE_POD_LABEL)
        return (*found, own) if self._facts.repelled_pods_wake else found

    def _pod_changes(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        terms, old, new = pod.pod_class.terms, event.old, event.new
        if not (self._facts.nominations_wake_by_topology or (new or old).pod.node_name):
            return False
        if terms.errors:
            return True
        wanted = () if new is None else terms.required
        unwanted = () if old is None else terms.required_anti
        labels = self._namespace_labels(
            (*wanted, *unwanted), [p for p in (old, new) if p is not None], cluster
        )
        if labels is None:
            return True
        if _meant_by_all(wanted, new, labels) and not _meant_by_all(wanted, old, labels):
            return True
        if self._repelled(unwanted, old, labels) and not self._repelled(unwanted, new, labels):
            return True
        if new is not None or not self._facts.repelled_pods_wake:
            return False
        theirs = old.pod_class.terms
        labels = self._namespace_labels(theirs.required_anti, [pod], cluster)
        return bool(theirs.errors) or labels is None or self._repelled(theirs.required_anti, pod, labels)

    def _namespace_labels(
        self, terms: Sequence[AffinityTerm], versions: Sequence[PodRecord], cluster: ClusterState
    ) -> Mapping[str, str] | None:
        """Return the namespace labels that the hint sees for a pod, or None if it needs them but they are unknown."""
        if not self._facts.hints_read_namespace_labels:
            return {}
        name = versions[0].namespace
        if (namespace := cluster.objects.find(Namespace, name)) is not None:
            return namespace.metadata.labels
        selective = (t for t in terms if t.namespace_selector.requirements and name not in t.namespaces)
        return None if any(t.selector.matches(pod.pod.labels) for t in selective for pod in versions) else {}

    def _repelled(
        self, terms: Sequence[AffinityTerm], pod: PodRecord | None, labels: Mapping[str, str]
    ) -> bool:
        if self._facts.any_anti_term_wakes:
            return any(_means(term, pod, labels) for term in terms)
        return _meant_by_all(terms, pod, labels)


def _meant_by_all(terms: Sequence[AffinityTerm], pod: PodRecord | None, labels: Mapping[str, str]) -> bool:
    """Return whether there is at least one term and all terms match the pod, given its namespace's labels."""
    return bool(terms) and all(_means(term, pod, labels) for term in terms)


def _means(term: AffinityTerm, pod: PodRecord | None, labels: Mapping[str, str]) -> bool:
    return pod is not None and term.matches(pod.namespace, labels, pod.pod.labels)


def _node_moves(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether a node joined an affinity domain or left an anti-affinity domain."""
    terms = pod.pod_class.terms
    if terms.errors:
        return True
    after = event.new.metadata.labels
    if event.old is None:
        return bool(terms.required_anti) or any(term.key in after for term in terms.required)
    before = event.old.metadata.labels
    enters = any(term.key in after and after[term.key] != before.get(term.key) for term in terms.required)
    return enters or any(
        term.key in before and before[term.key] != after.get(term.key) for term in terms.required_anti
    )
