"""One spread constraint or affinity term, with the number of selected pods in each domain."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum
from math import inf

from msgspec import Struct, field

from kschedctl.control_plane.autoscaling.karpenter.constraints import first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    Requirements,
    RequirementTerms,
    ValueSet,
    conflicting_key,
    single_value,
)
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.node import Taint
from kschedctl.objects.selectors import Selector


class TopologyKind(StrEnum):
    """The kind of constraint behind a topology group."""

    SPREAD = "topology spread"
    AFFINITY = "pod affinity"
    ANTI_AFFINITY = "pod anti-affinity"


class TopologyGroup(Struct, eq=False):
    """Pod counts for one constraint.

    Attributes:
        node_terms: A node counts only if it satisfies one of these. Empty if all nodes count.
        tolerations: A node counts only if these tolerate its taints. None if taints are ignored.
        counts: The pods per known domain. Hostnames without pods are omitted.
    """

    kind: TopologyKind
    key: str
    namespaces: frozenset[str]
    selector: Selector
    max_skew: int = 0
    min_domains: int = 0
    node_terms: Sequence[RequirementTerms] = ()
    tolerations: Sequence[Toleration] | None = None
    counts: dict[str, int] = field(default_factory=dict)

    def selects(self, pod: PodData) -> bool:
        """Return whether the group counts a pod."""
        return pod.namespace in self.namespaces and self.selector.matches(pod.labels)

    def counts_node(self, taints: Iterable[Taint], labels: Requirements) -> bool:
        """Return whether the pods on a node count."""
        if self.tolerations is not None and first_untolerated_taint(self.tolerations, taints):
            return False
        return not self.node_terms or any(conflicting_key(labels, terms) is None for terms in self.node_terms)

    def record(self, domain: str) -> None:
        """Count one pod."""
        self.counts[domain] = self.counts.get(domain, 0) + 1


class TopologyRule(Struct, frozen=True):
    """A topology group as it applies to one pod.

    Attributes:
        group: The group.
        pod_domains: The domains that the pod's node selector and required node affinity allow.
        selects_self: Whether the group counts the pod itself.
    """

    group: TopologyGroup
    pod_domains: ValueSet
    selects_self: bool

    def allows_host(self, hostname: str) -> bool:
        """Evaluate a constraint on the hostname. A new node can always be added, so the minimum count is 0."""
        group = self.group
        pod_count = group.counts.get(hostname, 0)
        if group.kind is TopologyKind.AFFINITY:
            return hostname in self.pod_domains and (pod_count > 0 or self._is_first_affinity_pod())
        if group.kind is TopologyKind.SPREAD:
            return pod_count + self.selects_self <= group.max_skew
        return not pod_count

    def next_domain_choices(self, node_domains: ValueSet) -> list[ValueSet]:
        """Return the requirements that Karpenter picks from at random for a node with these possible domains."""
        pods_by_domain = self.group.counts
        domains = [domain for domain in pods_by_domain if domain in node_domains]
        if self.group.kind is TopologyKind.SPREAD:
            return self._least_populated(domains)
        domains = [domain for domain in domains if domain in self.pod_domains]
        is_affinity = self.group.kind is TopologyKind.AFFINITY
        if matching_domains := frozenset(domain for domain in domains if bool(pods_by_domain[domain]) == is_affinity):
            return [ValueSet(matching_domains)]
        if is_affinity and self._is_first_affinity_pod():
            choices = domains or (domain for domain in pods_by_domain if domain in self.pod_domains)
            return [single_value(domain) for domain in sorted(choices)]
        return []

    def _least_populated(self, domains: Sequence[str]) -> list[ValueSet]:
        topology_group = self.group
        pods_by_domain = self.group.counts
        eligible_counts = [pod_count for domain, pod_count in pods_by_domain.items() if domain in self.pod_domains]
        global_minimum = 0 if len(eligible_counts) < topology_group.min_domains else min(eligible_counts, default=inf)
        lowest_count = min(map(pods_by_domain.__getitem__, domains), default=0)
        if lowest_count + self.selects_self - global_minimum > topology_group.max_skew:
            return []
        return [single_value(domain) for domain in sorted(domains) if pods_by_domain[domain] == lowest_count]

    def _is_first_affinity_pod(self) -> bool:
        """Return whether this is the first of several pods with affinity to each other."""
        return self.selects_self and not any(
            pod_count and domain in self.pod_domains for domain, pod_count in self.group.counts.items()
        )
