"""Create the topology groups of a pass, count the cluster's pods in them, and record placements."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader, StateNode
from kschedctl.control_plane.autoscaling.karpenter.constraints import PodConstraints, first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import NodePoolTemplate
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodBatch, PodData
from kschedctl.control_plane.autoscaling.karpenter.requirements import ANY_VALUE, Requirements, build_terms
from kschedctl.control_plane.autoscaling.karpenter.topology_group import TopologyGroup, TopologyKind, TopologyRule
from kschedctl.objects.constraints import PodAffinityTerm, Toleration, TopologySpreadConstraint
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import LabelSelector, LabelSelectorRequirement
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import EVERYTHING, lenient_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.add_on_versions import SPREAD_SKIPS_OTHER_POOLS, SPREADS_DIFFER_BY_NODE_VALUES, Version


class TopologyTracker:
    """The topology groups of one pass.

    Each required anti-affinity term also has an inverse group. It counts the pods that have the term, and
    constrains the pods that the term selects.
    """

    def __init__(
        self,
        api: ApiReader,
        nodes: Sequence[StateNode],
        templates: Sequence[NodePoolTemplate],
        batch: PodBatch,
        version: Version,
    ) -> None:
        self._api = api
        self._nodes = nodes
        self._templates = templates
        self._version = version
        self._excluded_pod_uids = {pod.uid for pod, _ in batch.pods if pod.spec.node_name}
        self._groups: dict[Hashable, TopologyGroup] = {}
        self._inverse_group_by_key: dict[Hashable, TopologyGroup] = {}
        self._groups_counting_pod: dict[PodData, list[TopologyGroup]] = {}
        self._node_labels: dict[str, Requirements] = {}
        self._count_bound_anti_affinity()
        self._inverse_groups_by_pod = {
            pod_data: self._inverse_groups(pod_data.namespace, pod_data.constraints)
            for pod_data in dict.fromkeys(pod_data for _, pod_data in batch.pods)
        }

    def rules(self, pod: PodData, constraints: PodConstraints) -> list[TopologyRule]:
        """Return the rules for a pod. As upstream, a group created now knows nothing of earlier placements."""
        groups = [self._spread_group(pod, constraints, constraint) for constraint in constraints.spread]
        for kind, terms in (
            (TopologyKind.AFFINITY, constraints.affinity + constraints.preferred_affinity),
            (TopologyKind.ANTI_AFFINITY, constraints.anti_affinity + constraints.preferred_anti_affinity),
        ):
            for term in terms:
                group = self._term_group(kind, term, pod.namespace)
                groups.append(self._register(group, term.label_selector, constraints.tolerations))
        groups += [group for group in self._inverse_group_by_key.values() if group.selects(pod)]
        required_terms = dict(constraints.node_term_alternatives()[0])
        return [
            TopologyRule(group, required_terms.get(group.key, ANY_VALUE), group.selects(pod))
            for group in dict.fromkeys(groups)
        ]

    def record(self, pod: PodData, hostname: str, taints: Sequence[Taint], labels: Requirements) -> None:
        """Count a placed pod. If its domain is undecided, only anti-affinity counts it, in every possible one."""
        if pod not in self._groups_counting_pod:
            selecting_groups = [group for group in self._groups.values() if group.selects(pod)]
            self._groups_counting_pod[pod] = selecting_groups + self._inverse_groups_by_pod[pod]
        for group in self._groups_counting_pod[pod]:
            if not group.counts_node(taints, labels):
                continue
            domains = labels.get(group.key, ANY_VALUE)
            if group.key == HOSTNAME:
                group.record(hostname)
            elif group.kind is TopologyKind.ANTI_AFFINITY or (len(domains.values) == 1 and not domains.is_complement):
                for domain in domains.values:
                    group.record(domain)

    def _spread_group(
        self, pod: PodData, constraints: PodConstraints, spread: TopologySpreadConstraint
    ) -> TopologyGroup:
        selector = spread.label_selector
        if selector is not None:
            keys = [key for key in spread.match_label_keys if key in pod.labels]
            added = tuple(LabelSelectorRequirement(key, "In", (pod.labels[key],)) for key in keys)
            selector = replace(selector, match_expressions=selector.match_expressions + added)
        node_term_alternatives = constraints.node_term_alternatives()
        honors_affinity = spread.node_affinity_policy != "Ignore"
        honors_taints = spread.node_taints_policy == "Honor"
        topology_group = TopologyGroup(
            TopologyKind.SPREAD,
            spread.topology_key,
            frozenset((pod.namespace,)),
            lenient_selector(selector),
            spread.max_skew,
            spread.min_domains or 0,
            node_term_alternatives if honors_affinity and all(node_term_alternatives) else (),
            constraints.tolerations if honors_taints else None,
        )
        # Groups are shared if they differ only in what upstream's hash does not see, such as minDomains.
        sees_values = SPREADS_DIFFER_BY_NODE_VALUES.holds_in(self._version)
        node_keys = _odd_count_items(
            frozenset(terms if sees_values else dict(terms)) for terms in node_term_alternatives
        )
        node_filter = honors_affinity, honors_taints, node_keys, _odd_count_items(constraints.tolerations)
        return self._register(topology_group, selector, topology_group.tolerations, node_filter)

    def _term_group(self, kind: TopologyKind, term: PodAffinityTerm, namespace: str) -> TopologyGroup:
        namespaces = set(term.namespaces)
        if term.namespace_selector is not None:
            selector = lenient_selector(term.namespace_selector)
            namespaces.update(
                namespace.name for namespace in self._api.all(Namespace) if selector.matches(namespace.metadata.labels)
            )
            if selector.matches_everything:  # the input may lack Namespace objects
                namespaces.add(namespace)
        elif not namespaces:
            namespaces.add(namespace)
        return TopologyGroup(kind, term.topology_key, frozenset(namespaces), lenient_selector(term.label_selector))

    def _register(
        self,
        group: TopologyGroup,
        selector: LabelSelector | None,
        tolerations: Sequence[Toleration] | None,
        node_filter: Hashable = None,
    ) -> TopologyGroup:
        """Return the existing group that equals this one, or else fill this one from the cluster."""
        existing_group = self._groups.setdefault((_group_hash_key(group, selector), node_filter), group)
        if existing_group is not group:
            return existing_group
        self._groups_counting_pod.clear()
        self._add_pool_domains(group, tolerations)
        for existing_node in self._nodes if group.key != HOSTNAME else ():
            domain = existing_node.labels.get(group.key)
            if (
                domain is not None
                and domain not in group.counts
                and existing_node.node
                and self._counts_node(group, existing_node.node)
            ):
                group.counts[domain] = 0
        for namespace in group.namespaces:
            # A missing selector counts every existing pod, although it selects no new one.
            for pod in self._api.pods_matching(namespace, EVERYTHING if selector is None else group.selector):
                if (node := self._bound_node(pod)) and not pod.is_terminating and self._counts_node(group, node):
                    domain = node.metadata.labels.get(group.key, node.name if group.key == HOSTNAME else None)
                    if domain is not None:
                        group.record(domain)
        return group

    def _add_pool_domains(self, topology_group: TopologyGroup, tolerations: Sequence[Toleration] | None) -> None:
        node_terms = topology_group.node_terms if SPREAD_SKIPS_OTHER_POOLS.holds_in(self._version) else ()
        for template in self._templates:
            if node_terms and not any(map(template.may_satisfy, node_terms)):
                continue
            if tolerations is None or not first_untolerated_taint(tolerations, template.taints):
                topology_group.counts.update(dict.fromkeys(template.topology_domains(topology_group.key), 0))

    def _counts_node(self, topology_group: TopologyGroup, node: Node) -> bool:
        if topology_group.node_terms and node.name not in self._node_labels:
            self._node_labels[node.name] = dict(build_terms(node.metadata.labels))
        return topology_group.counts_node(node.spec.taints, self._node_labels.get(node.name, {}))

    def _bound_node(self, pod: Pod) -> Node | None:
        """Return the node that a pod stays on."""
        node_name = pod.spec.node_name
        return self._api.find(Node, node_name) if node_name and pod.uid not in self._excluded_pod_uids else None

    def _inverse_groups(self, namespace: str, constraints: PodConstraints) -> list[TopologyGroup]:
        groups = []
        for term in constraints.anti_affinity:
            group = self._term_group(TopologyKind.ANTI_AFFINITY, term, namespace)
            key = _group_hash_key(group, term.label_selector)
            groups.append(self._inverse_group_by_key.setdefault(key, group))
            if groups[-1] is group:
                self._add_pool_domains(group, constraints.tolerations)
        return groups

    def _count_bound_anti_affinity(self) -> None:
        groups_by_affinity: dict[tuple[str, int], list[TopologyGroup]] = {}
        for pod in self._api.all(Pod):
            affinity = pod.spec.affinity
            if affinity is None or affinity.pod_anti_affinity is None or not affinity.pod_anti_affinity.required:
                continue
            if pod.is_terminal or (node := self._bound_node(pod)) is None:
                continue
            affinity_key = pod.namespace, id(affinity)  # replicas share the object
            if affinity_key not in groups_by_affinity:
                constraints = PodConstraints.from_spec(pod.spec)
                groups_by_affinity[affinity_key] = self._inverse_groups(pod.namespace, constraints)
            for topology_group in groups_by_affinity[affinity_key]:
                if topology_group.key in node.metadata.labels:
                    topology_group.record(node.metadata.labels[topology_group.key])


def _group_hash_key(group: TopologyGroup, selector: LabelSelector | None) -> Hashable:
    selector_key = selector and (
        frozenset(selector.match_labels.items()),
        frozenset(
            (expression.key, expression.operator, _odd_count_items(expression.values))
            for expression in selector.match_expressions
        ),
    )
    return (group.kind, group.key, group.namespaces, group.max_skew, selector_key)


def _odd_count_items(items: Iterable[Hashable]) -> frozenset[Hashable]:
    """Return what upstream's hash of a list depends on. It combines items with XOR, so pairs cancel."""
    return frozenset(item for item, count in Counter(items).items() if count % 2)
