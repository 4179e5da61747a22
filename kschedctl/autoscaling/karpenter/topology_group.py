"""One spread constraint or affinity term, with the number of selected pods in each domain."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum
from math import inf

from msgspec import Struct, field

from kschedctl.autoscaling.karpenter.constraints import first_untolerated_taint
from kschedctl.autoscaling.karpenter.pod_batch import PodData
from kschedctl.autoscaling.karpenter.requirements import (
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
        count = group.counts.get(hostname, 0)
        if group.kind is TopologyKind.AFFINITY:
            return hostname in self.pod_domains and (count > 0 or self._is_first_affinity_pod())
        return count + self.selects_self <= group.max_skew if group.kind is TopologyKind.SPREAD else not count

    def next_domain_choices(self, node_domains: ValueSet) -> list[ValueSet]:
        """Return the requirements that Karpenter picks from at random for a node with these possible domains."""
        counts = self.group.counts
        domains = [domain for domain in counts if domain in node_domains]
        if self.group.kind is TopologyKind.SPREAD:
            return self._least_populated(domains)
        domains = [domain for domain in domains if domain in self.pod_domains]
        is_affinity = self.group.kind is TopologyKind.AFFINITY
        if matching := frozenset(domain for domain in domains if bool(counts[domain]) == is_affinity):
            return [ValueSet(matching)]
        if is_affinity and self._is_first_affinity_pod():
            return [
                single_value(domain)
                for domain in sorted(domains or (d for d in counts if d in self.pod_domains))
            ]
        return []

    def _least_populated(self, domains: Sequence[str]) -> list[ValueSet]:
        group, counts = self.group, self.group.counts
        eligible = [count for domain, count in counts.items() if domain in self.pod_domains]
        minimum = 0 if len(eligible) < group.min_domains else min(eligible, default=inf)
        lowest = min(map(counts.__getitem__, domains), default=0)
        if lowest + self.selects_self - minimum > group.max_skew:
            return []
        return [single_value(domain) for domain in sorted(domains) if counts[domain] == lowest]

    def _is_first_affinity_pod(self) -> bool:
        """Return whether this is the first of several pods with affinity to each other."""
        return self.selects_self and not any(
            count and domain in self.pod_domains for domain, count in self.group.counts.items()
        )
