"""Find the fields behind a rejection that other pods cause: affinity, anti-affinity, spread and host ports.

Suppose that a pod's affinity selects `app=cahce`, and the pods of Deployment cache have `app=cache`. The result is a
`Mismatch` whose `needs` is that selector, and whose `has` is the label in the Deployment's template. Its distance is
NEAR, as for any typo. The distance is TRANSIENT if no field is wrong, and the other pods are merely in the way.

`facts.pod` is the rejected pod. `facts.bound_pods` are groups of equivalent pods, so the first pod stands for its
group.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.refused_fields import containers_by_path
from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.owners import in_workload
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.core import Namespace
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.mismatch import (
    POD_SPEC,
    REPLICAS,
    REQUIRED_TERMS,
    Distance,
    Labels,
    Mismatch,
    closest,
    field_of,
    missing_object,
    name_distance,
    total_distance,
)
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import Requirement

_AFFINITY: Final = field_of(POD_SPEC, "affinity", "podAffinity", REQUIRED_TERMS)
_ANTI_AFFINITY: Final = field_of(POD_SPEC, "affinity", "podAntiAffinity", REQUIRED_TERMS)
_POD_LABELS: Final = Setting(path="/metadata/labels")
_STRATEGY: Final = Setting(path="/spec/strategy")


def _field_in_owner(facts: PodFacts, record: PodRecord, field: Setting) -> Setting:
    """Translate a pod's field to the field of its workload, which is what a user edits, or else name the workload."""
    owner = named(root_owner(record.pod, facts.session.cluster.objects))
    return in_workload(field, owner) or Setting(object=owner, path="")


def _is_same_workload(facts: PodFacts, record: PodRecord) -> bool:
    return root_owner(record.pod, facts.session.cluster.objects) == facts.workload


def _namespace_labels(facts: PodFacts, name: str) -> Labels:
    """Return a Namespace's labels with the field that holds them. They are empty if the input lacks the Namespace."""
    namespace = facts.session.cluster.objects.find(Namespace, name)
    field = field_of(missing_object(Namespace, name), "metadata", "labels")
    return Labels(namespace.metadata.labels if namespace else {}, field)


def _selects(facts: PodFacts, term: AffinityTerm, record: PodRecord) -> bool:
    return term.matches(record.namespace, _namespace_labels(facts, record.namespace).values, record.pod.labels)


def _in_same_domain(facts: PodFacts, records: Sequence[PodRecord], node: Node, key: str) -> bool:
    """Return whether any of the pods runs on a node with the same value of the topology label `key` as `node`."""
    value = node.metadata.labels.get(key)
    return value is not None and any(facts.node_of(record).metadata.labels.get(key) == value for record in records)


def compare_affinity(facts: PodFacts, _: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield why each required pod affinity term fails on a node: it selects no pod, or its pods are elsewhere."""
    affinity = facts.pod.pod.spec.affinity
    terms = affinity.pod_affinity.required if affinity and affinity.pod_affinity else ()
    parsed_terms = facts.pod.pod_class.terms.required
    mismatches: list[Mismatch] = []
    for index, (term, parsed_term) in enumerate(zip(terms, parsed_terms, strict=False)):
        term_field = field_of(_AFFINITY, index)
        selected = [pod for group in facts.bound_pods if _selects(facts, parsed_term, group[0]) for pod in group]
        if not selected:
            mismatches += _compare_with_closest_pod(facts, term, term_field)
        elif not _in_same_domain(facts, selected, node, term.topology_key):
            mismatches.append(_domain_mismatch(term.topology_key, term_field, node, facts.node_of(selected[0])))
    if not mismatches:
        # Each term is met by some pod, but the scheduler needs one pod that meets all of them.
        mismatches = [Mismatch(field_of(_AFFINITY, index)) for index in range(len(terms))]
    yield from mismatches


def _domain_mismatch(topology_key: str, term_field: Setting, node: Node, selected_pod_node: Node) -> Mismatch:
    """Return why two nodes are not in one topology domain: one lacks the label, or else their values differ."""
    has_label = Requirement(topology_key, "Exists")
    for compared_node in (node, selected_pod_node):
        missing_label = next(Labels.of(compared_node).compare(has_label, field_of(term_field, "topologyKey")), None)
        if missing_label is not None:
            return missing_label
    return Mismatch(term_field, field_of(node, "metadata", "labels", topology_key), topology_key)


def _compare_with_closest_pod(facts: PodFacts, term: PodAffinityTerm, term_field: Setting) -> list[Mismatch]:
    """Return the mismatches between a term that selects no pod and the bound pod that it comes closest to."""
    selector_field = field_of(term_field, "labelSelector")

    def compare(record: PodRecord) -> list[Mismatch]:
        """Return why the term does not select one pod, by its labels and by its namespace."""
        labels = Labels(record.pod.labels, _field_in_owner(facts, record, _POD_LABELS))
        mismatches = []
        for mismatch in labels.compare_selector(term.label_selector, selector_field):
            # Only a typo suggests that this pod was meant. Otherwise, the pod is not named.
            is_typo = mismatch.distance <= Distance.NEAR
            mismatches.append(mismatch if is_typo else replace(mismatch, has=None, via=()))
        return mismatches + _compare_namespace(facts, term, term_field, record.namespace)

    def rank(mismatches: list[Mismatch]) -> tuple[bool, int]:
        has_unrelated_label = any(mismatch.has is None for mismatch in mismatches)
        return has_unrelated_label, total_distance(mismatches)

    candidates = (compare(group[0]) for group in facts.bound_pods)
    return min(candidates, key=rank, default=[Mismatch(selector_field)])


def _compare_namespace(facts: PodFacts, term: PodAffinityTerm, term_field: Setting, name: str) -> list[Mismatch]:
    """Return why an affinity term does not cover the namespace `name`, or an empty list if it does.

    The namespaceSelector and each listed namespace are alternatives, and the closest one is reported. A term with
    neither covers only the pod's own namespace.
    """
    has = field_of(missing_object(Namespace, name), "metadata", "name")
    alternatives = []
    if term.namespace_selector is not None:
        selector_field = field_of(term_field, "namespaceSelector")
        alternatives.append(
            list(_namespace_labels(facts, name).compare_selector(term.namespace_selector, selector_field))
        )
    for index, listed in enumerate(term.namespaces):
        needs = field_of(term_field, "namespaces", index)
        alternatives.append([] if listed == name else [Mismatch(needs, has, distance=name_distance(listed, name))])
    if not alternatives and name != facts.pod.namespace:
        return [Mismatch(field_of(term_field, "namespaces"), has)]
    return closest(alternatives) or []


def compare_anti_affinity(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield one mismatch for the first anti-affinity term that keeps the pod off a node.

    The term is the pod's own or a bound pod's, as `reason` says. It is paired with the label that it selects, or with
    the number of replicas if both pods belong to one workload.
    """
    is_own_rule = reason.cause.code == CauseCode.POD_ANTI_AFFINITY
    for pods in facts.bound_pods:
        pod_with_rule, repelled_pod = (facts.pod, pods[0]) if is_own_rule else (pods[0], facts.pod)
        for index, term in enumerate(pod_with_rule.pod_class.terms.required_anti):
            if not (_selects(facts, term, repelled_pod) and _in_same_domain(facts, pods, node, term.topology_key)):
                continue
            needs = field_of(_ANTI_AFFINITY, index)
            if _is_same_workload(facts, pods[0]):
                yield _conflict_with_own_replica(facts, needs, pods[0])
                return
            keys = [requirement.key for requirement in term.selector.requirements]
            has = _field_in_owner(facts, repelled_pod, field_of(_POD_LABELS, *keys[:1]))
            yield Mismatch(_field_in_owner(facts, pod_with_rule, needs), has, distance=Distance.TRANSIENT)
            return


def _conflict_with_own_replica(facts: PodFacts, rule_field: Setting, replica: PodRecord) -> Mismatch:
    """Pair a rule that keeps a workload's pods apart with the field that makes them too many.

    That field is `replicas`, or the rollout `strategy` if the replica in the way is from another revision.
    """
    is_rollout = replica.pod.metadata.controller != facts.pod.pod.metadata.controller
    if is_rollout:
        return Mismatch(rule_field, _STRATEGY, distance=Distance.TRANSIENT, via=(REPLICAS,))
    return Mismatch(rule_field, REPLICAS, distance=Distance.TRANSIENT)


def compare_spread(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield one mismatch for the spread constraint that the pod would violate on a node.

    Too few domains point to the node's topology label, and too much skew points to the number of replicas.
    """
    constraint = Setting(path=pointer(*reason.field_path))
    domain_label = field_of(node, "metadata", "labels", reason.cause.key)
    if not reason.field_path:  # The constraint is a default of the scheduler's profile, and no field of the pod.
        yield Mismatch(None, domain_label, reason.cause.key, Distance.TRANSIENT)
    elif reason.cause.code == CauseCode.SPREAD_MIN_DOMAINS:
        needs = field_of(constraint, "minDomains")
        yield Mismatch(needs, domain_label, reason.cause.key, Distance.TRANSIENT, via=(constraint, REPLICAS))
    else:
        yield Mismatch(constraint, REPLICAS, reason.cause.key, Distance.TRANSIENT, via=(domain_label,))


def compare_host_port(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield one mismatch between the pod's host port and the first pod on the node that already uses the port."""
    cluster = facts.session.cluster
    port = reason.cause.key
    needs = Setting(path=pointer(*reason.field_path))
    for pod_id in cluster.usage.pods[cluster.nodes.row_of[node.name]]:
        other_pod = cluster.pods.records[pod_id]
        port_field = _host_port_field(other_pod, port)
        if port_field is None:
            continue
        if _is_same_workload(facts, other_pod):
            mismatch = _conflict_with_own_replica(facts, needs, other_pod)
        else:
            mismatch = Mismatch(needs, _field_in_owner(facts, other_pod, port_field), port, Distance.TRANSIENT)
        if facts.pod.pod.spec.host_network:  # With hostNetwork, every containerPort is a host port.
            mismatch = replace(mismatch, via=(field_of(POD_SPEC, "hostNetwork"), *mismatch.via))
        yield mismatch
        return


def _host_port_field(record: PodRecord, port_and_protocol: str) -> Setting | None:
    """Return the field with which a pod uses a host port such as `8080/TCP`, or None if the pod does not."""
    for path, container in containers_by_path(record.pod.spec).items():
        for index, port in enumerate(container.ports):
            if f"{port.host_port}/{port.protocol or 'TCP'}" == port_and_protocol:
                return field_of(Setting(path=path), "ports", index, "hostPort")
    return None
