"""Count a workload's pods by node or zone, and tell whether they are uneven.

Kubernetes applies a spreading rule only when it schedules a pod, so running pods can break their own rule. The rules
are the pod's spread constraints and its preferred anti-affinity. Pods without a rule are uneven only if they crowd
into one node or zone, since no rule asks for more.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.constraints import PodAffinityTerm, TopologySpreadConstraint
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import is_system_node, own_nodes

_DEFAULT_MAX_SKEW: Final = {HOSTNAME: 3, ZONE: 5}
"""The soft constraints that kube-scheduler gives a pod without any."""
_MIN_PODS_TOGETHER: Final = {HOSTNAME: 2, ZONE: 3}
"""Two replicas often share a zone by chance."""
_MIN_KEY_SIMILARITY: Final = 0.85


class SpreadSetting(Struct, frozen=True):
    """A spread constraint or a preferred anti-affinity term, with its `path` in the pod spec."""

    term: TopologySpreadConstraint | PodAffinityTerm
    path: tuple[str | int, ...]

    @property
    def max_skew(self) -> int | None:
        """The constraint's maxSkew, or None for anti-affinity."""
        return self.term.max_skew if isinstance(self.term, TopologySpreadConstraint) else None

    @property
    def is_hard(self) -> bool:
        """Whether kube-scheduler enforces the rule."""
        return isinstance(self.term, TopologySpreadConstraint) and self.term.when_unsatisfiable == DO_NOT_SCHEDULE

    @property
    def selector(self) -> Selector | None:
        """The selector of the pods that the rule counts, or None if it is invalid."""
        try:
            return parse_label_selector(self.term.label_selector)
        except SelectorError:
            return None

    def selects(self, pod: Pod) -> bool:
        """Return whether the rule counts a pod."""
        selector = self.selector
        return selector is not None and selector.matches(pod.metadata.labels)


class PodDistribution(Struct, frozen=True):
    """The pods in each domain of one topology key.

    Attributes:
        topology_key: The node label. If no node has the key of the rule, this is the one that was probably meant.
        counts: The pods in each domain, the fullest first.
        domain_by_node: The domain of each node that the pods use or are meant for.
        rule: The rule that asks for spreading, if there is one.
        workloads: The workloads of the counted pods.
    """

    topology_key: str
    counts: dict[str, int]
    domain_by_node: dict[str, str]
    rule: SpreadSetting | None = None
    workloads: frozenset[WorkloadKey] = frozenset()

    @property
    def is_shared(self) -> bool:
        """Whether the rule counts the pods of several workloads."""
        return len(self.workloads) > 1

    @property
    def fullest(self) -> str:
        """The domain with the most pods."""
        return next(iter(self.counts))

    @property
    def skew(self) -> int:
        """The difference between the fullest and the emptiest domain."""
        return max(self.counts.values(), default=0) - min(self.counts.values(), default=0)

    @property
    def is_together(self) -> bool:
        """Whether one domain has all the pods."""
        return sum(count > 0 for count in self.counts.values()) == 1

    @property
    def emptiest(self) -> list[str]:
        """The domains with the fewest pods."""
        fewest = min(self.counts.values())
        return [domain for domain, count in self.counts.items() if count == fewest]

    @property
    def is_uneven(self) -> bool:
        """Whether the pods break their rule, or crowd into one domain without a rule."""
        if self.rule is not None:
            return self.skew > (self.rule.max_skew or 1)
        if self.is_together:
            return self.skew >= _MIN_PODS_TOGETHER[self.topology_key]
        exceeds_default = self.skew > _DEFAULT_MAX_SKEW[self.topology_key]
        return exceeds_default and 2 * self.counts[self.fullest] > sum(self.counts.values())

    @property
    def needs_attention(self) -> bool:
        """Whether the skew is more than what preferences leave behind in any busy cluster."""
        if self.rule is None:
            return self.is_together and self.topology_key == HOSTNAME
        has_empty_zone = self.topology_key != HOSTNAME and 0 in self.counts.values()
        return self.rule.is_hard or self.is_together or has_empty_zone


def bound_pods(store: Store, workload: WorkloadKey) -> list[Pod]:
    """Return the pods of a workload that have a node and are not terminating."""
    return [pod for pod in store.descendant_pods(workload) if pod.spec.node_name and not pod.is_terminating]


def domain_of(node: Node, topology_key: str) -> str | None:
    """Return a node's domain. The hostname label is replaced by the name that kubectl shows."""
    return node.name if topology_key == HOSTNAME else node.metadata.labels.get(topology_key)


def spread_rules(pod: Pod) -> Iterator[SpreadSetting]:
    """Yield a pod's spread constraints, and then its preferred anti-affinity terms."""
    for index, constraint in enumerate(pod.spec.topology_spread_constraints):
        yield SpreadSetting(constraint, ("topologySpreadConstraints", index))
    path = ("affinity", "podAntiAffinity", "preferredDuringSchedulingIgnoredDuringExecution")
    for index, preference in enumerate(pod.spec.anti_affinity.preferred):
        yield SpreadSetting(preference.pod_affinity_term, (*path, index, "podAffinityTerm"))


def has_pod_affinity(pod: Pod) -> bool:
    """Return whether a pod asks to be near other pods, so that its replicas may be meant to be together."""
    affinity = pod.spec.affinity.pod_affinity if pod.spec.affinity else None
    return affinity is not None and bool(affinity.required or affinity.preferred)


def uneven_distribution(store: Store, session: Session, pods: Sequence[Pod]) -> PodDistribution | None:
    """Return the worst way in which the bound pods of one revision are uneven, or None if they are even."""
    if not pods or not (
        len(pods) > 1 or pods[0].spec.topology_spread_constraints
    ):  # a constraint may count other pods
        return None
    uneven = [distribution for distribution in _distributions(store, session, pods) if distribution.is_uneven]
    return max(uneven, key=lambda distribution: distribution.needs_attention, default=None)


def _distributions(store: Store, session: Session, pods: Sequence[Pod]) -> Iterator[PodDistribution]:
    sample = pods[0]
    nodes = _candidate_nodes(store, pods)
    ruled_keys = set()
    for rule in spread_rules(sample):
        if counted_pods := _counted_pods(store, rule, pods):
            topology_key = _meant_key(rule.term.topology_key, store.nodes)
            distribution = _distribution(
                topology_key,
                counted_nodes(rule.term, session.find(sample.namespace, sample.name), nodes, session),
                counted_pods,
                rule,
            )
            if len(distribution.counts) > 1:  # One domain has no skew, but the pods may still crowd into it.
                ruled_keys.add(topology_key)
                yield replace(distribution, workloads=frozenset(map(store.workload_of, counted_pods)))
    for topology_key in _DEFAULT_MAX_SKEW:
        if topology_key not in ruled_keys and not has_pod_affinity(sample):
            yield _distribution(topology_key, nodes, pods, None)


def _candidate_nodes(store: Store, pods: Sequence[Pod]) -> list[Node]:
    """Return the nodes that the pods use or are meant for. If that is one node, the question is why not the others."""
    # The volume of one replica says nothing about where the others belong.
    sample = replace(pods[0], spec=replace(pods[0].spec, volumes=()))
    all_nodes = store.nodes
    names = own_nodes(sample, all_nodes, store.find).names.union(pod.spec.node_name for pod in pods)
    if len(names) == 1 and len(pods) > 1:
        return [node for node in all_nodes if node.name in names or not is_system_node(node)]
    return [node for node in all_nodes if node.name in names]


def counted_nodes(
    rule: TopologySpreadConstraint | PodAffinityTerm, record: PodRecord | None, nodes: Sequence[Node], session: Session
) -> Sequence[Node]:
    """Return those of some nodes that the pod's scheduler counts for a rule."""
    framework = session.scheduler.framework(record.pod.spec.scheduler_name) if record else None
    name = PodTopologySpread.spec.name
    plugin = framework.plugin(name) if framework and framework.has_plugin(name) else None
    if record is None or not isinstance(plugin, PodTopologySpread) or isinstance(rule, PodAffinityTerm):
        return nodes
    is_included = plugin.constraint_builder.included_nodes(rule, record, session.cluster)
    return [node for node in nodes if is_included[session.cluster.nodes.row_of[node.name]]]


def _counted_pods(store: Store, rule: SpreadSetting, pods: Sequence[Pod]) -> Sequence[Pod]:
    """Return the pods that a rule is meant to spread. There are none if it keeps the pods away from other ones."""
    sample = pods[0]
    if (selector := rule.selector) is None:
        return ()
    matching = [pod for pod in store.pods_matching(sample.namespace, selector) if not pod.is_terminating]
    term = rule.term
    if isinstance(term, PodAffinityTerm):
        looks_elsewhere = term.namespace_selector is not None or set(term.namespaces) - {sample.namespace}
        return pods if rule.selects(sample) or not (matching or looks_elsewhere) else ()
    if not rule.selects(sample):
        return pods
    labels = {key: value for key, value in sample.metadata.labels.items() if key in term.match_label_keys}
    return [pod for pod in matching if labels.items() <= pod.metadata.labels.items()]


def _meant_key(topology_key: str, nodes: Sequence[Node]) -> str:
    """Return the key if a node has it, or else the label that it most resembles, or else the hostname."""
    known_keys = sorted({key for node in nodes for key in node.metadata.labels})
    if topology_key in known_keys:
        return topology_key
    if ZONE in known_keys and topology_key.lower().endswith("zone"):
        return ZONE
    return next(iter(get_close_matches(topology_key, known_keys, 1, _MIN_KEY_SIMILARITY)), HOSTNAME)


def _distribution(
    topology_key: str, nodes: Sequence[Node], pods: Sequence[Pod], rule: SpreadSetting | None
) -> PodDistribution:
    domain_by_node = {node.name: domain for node in nodes if (domain := domain_of(node, topology_key))}
    counts = Counter(dict.fromkeys(sorted(domain_by_node.values()), 0))
    counts.update(domain_by_node[pod.spec.node_name] for pod in pods if pod.spec.node_name in domain_by_node)
    return PodDistribution(topology_key, dict(counts.most_common()), domain_by_node, rule)
