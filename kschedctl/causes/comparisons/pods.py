"""Compare a pod with other pods: affinity, anti-affinity, topology spread and host ports."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.refused_fields import containers_by_path
from kschedctl.causes.base import named
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.owners import in_workload
from kschedctl.causes.reasons import ReasonGroup
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.core import Namespace
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.mismatch import (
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
from kschedctl.objects.node import Node
from kschedctl.objects.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_AFFINITY: Final = field_of(POD_SPEC, "affinity", "podAffinity", REQUIRED_TERMS)
_ANTI_AFFINITY: Final = field_of(POD_SPEC, "affinity", "podAntiAffinity", REQUIRED_TERMS)
_POD_LABELS: Final = Setting(path="/metadata/labels")
_STRATEGY: Final = Setting(path="/spec/strategy")


def _field_in_owner(facts: PodFacts, record: PodRecord, field: Setting) -> Setting:
    owner = named(root_owner(record.pod, facts.session.cluster.objects))
    return in_workload(field, owner) or Setting(object=owner, path="")


def _is_own(facts: PodFacts, record: PodRecord) -> bool:
    return root_owner(record.pod, facts.session.cluster.objects) == facts.workload


def _namespace_labels(facts: PodFacts, name: str) -> Labels:
    namespace = facts.session.cluster.objects.find(Namespace, name)
    field = field_of(missing_object(Namespace, name), "metadata", "labels")
    return Labels(namespace.metadata.labels if namespace else {}, field)


def _selects(facts: PodFacts, term: AffinityTerm, record: PodRecord) -> bool:
    return term.matches(record.namespace, _namespace_labels(facts, record.namespace).values, record.pod.labels)


def _in_same_domain(facts: PodFacts, records: Sequence[PodRecord], node: Node, key: str) -> bool:
    value = node.metadata.labels.get(key)
    return value is not None and any(facts.node_of(record).metadata.labels.get(key) == value for record in records)


def affinity(facts: PodFacts, _: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare each term with the closest pod, or else the node with those of the pods that the term selects."""
    rules = facts.pod.pod.spec.affinity
    terms = rules.pod_affinity.required if rules and rules.pod_affinity else ()
    mismatches: list[Mismatch] = []
    for index, (term, parsed) in enumerate(zip(terms, facts.pod.pod_class.terms.required, strict=False)):
        field = field_of(_AFFINITY, index)
        selected = [pod for pods in facts.bound_pods if _selects(facts, parsed, pods[0]) for pod in pods]
        if not selected:
            mismatches += _closest_pod(facts, term, field)
        elif not _in_same_domain(facts, selected, node, term.topology_key):
            mismatches.append(_other_domain(term.topology_key, field, node, facts.node_of(selected[0])))
    # If each term is met, then no single pod meets all of them.
    yield from mismatches or (Mismatch(field_of(_AFFINITY, index)) for index in range(len(terms)))


def _other_domain(key: str, term_field: Setting, node: Node, wanted_node: Node) -> Mismatch:
    needs = field_of(term_field, "topologyKey")
    for side in (node, wanted_node):
        for mismatch in Labels.of(side).compare(Requirement(key, "Exists"), needs):
            return mismatch
    return Mismatch(term_field, field_of(node, "metadata", "labels", key), key)


def _closest_pod(facts: PodFacts, term: PodAffinityTerm, field: Setting) -> list[Mismatch]:
    def compare(record: PodRecord) -> list[Mismatch]:
        labels = Labels(record.pod.labels, _field_in_owner(facts, record, _POD_LABELS))
        mismatches = labels.compare_selector(term.label_selector, field_of(field, "labelSelector"))
        # Among pods whose labels merely differ, none is the one that was meant.
        mismatches = (
            mismatch if mismatch.distance <= Distance.NEAR else replace(mismatch, has=None, via=())
            for mismatch in mismatches
        )
        return [*mismatches, *_compare_namespace(facts, term, field, record.namespace)]

    def rank(mismatches: list[Mismatch]) -> tuple[bool, int]:
        return any(mismatch.has is None for mismatch in mismatches), total_distance(mismatches)

    candidates = (compare(pods[0]) for pods in facts.bound_pods)
    return min(candidates, key=rank, default=[Mismatch(field_of(field, "labelSelector"))])


def _compare_namespace(facts: PodFacts, term: PodAffinityTerm, field: Setting, name: str) -> list[Mismatch]:
    has = field_of(missing_object(Namespace, name), "metadata", "name")
    options = []
    if term.namespace_selector is not None:
        selector_field = field_of(field, "namespaceSelector")
        options.append(list(_namespace_labels(facts, name).compare_selector(term.namespace_selector, selector_field)))
    for index, listed in enumerate(term.namespaces):
        needs = field_of(field, "namespaces", index)
        options.append([] if listed == name else [Mismatch(needs, has, distance=name_distance(listed, name))])
    if not options and name != facts.pod.namespace:
        return [Mismatch(field_of(field, "namespaces"), has)]
    return closest(options) or []


def anti_affinity(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Name a term that repels, and the labels that it selects. Between a workload's own pods, that is their number."""
    is_own_rule = reason.cause.code == CauseCode.POD_ANTI_AFFINITY
    for pods in facts.bound_pods:
        holder, target = (facts.pod, pods[0]) if is_own_rule else (pods[0], facts.pod)
        for index, term in enumerate(holder.pod_class.terms.required_anti):
            if not (_selects(facts, term, target) and _in_same_domain(facts, pods, node, term.topology_key)):
                continue
            needs = field_of(_ANTI_AFFINITY, index)
            if _is_own(facts, pods[0]):
                yield _own_replicas(facts, needs, pods[0])
                return
            keys = [requirement.key for requirement in term.selector.requirements]
            has = _field_in_owner(facts, target, field_of(_POD_LABELS, *keys[:1]))
            yield Mismatch(_field_in_owner(facts, holder, needs), has, distance=Distance.TRANSIENT)
            return


def _own_replicas(facts: PodFacts, needs: Setting, other: PodRecord) -> Mismatch:
    """Describe a rule that allows one pod in each domain. In a rollout, the strategy decides how many there are."""
    is_rollout = other.pod.metadata.controller != facts.pod.pod.metadata.controller
    has, *via = (_STRATEGY, REPLICAS) if is_rollout else (REPLICAS,)
    return Mismatch(needs, has, distance=Distance.TRANSIENT, via=tuple(via))


def spread(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Name the constraint that one more pod would break, with the replicas or the domains that it counts."""
    constraint = Setting(path=pointer(*reason.field_path))
    has = field_of(node, "metadata", "labels", reason.cause.key)
    if not reason.field_path:  # a default of the scheduler's profile
        yield Mismatch(None, has, reason.cause.key, Distance.TRANSIENT)
    elif reason.cause.code == CauseCode.SPREAD_MIN_DOMAINS:
        needs = field_of(constraint, "minDomains")
        yield Mismatch(needs, has, reason.cause.key, Distance.TRANSIENT, via=(constraint, REPLICAS))
    else:
        yield Mismatch(constraint, REPLICAS, reason.cause.key, Distance.TRANSIENT, via=(has,))


def host_port(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Name the pod's port, and that of the pod that holds it."""
    cluster = facts.session.cluster
    needs = Setting(path=pointer(*reason.field_path))
    via = (field_of(POD_SPEC, "hostNetwork"),) * facts.pod.pod.spec.host_network
    for record in map(cluster.pods.records.__getitem__, cluster.usage.pods[cluster.nodes.row_of[node.name]]):
        for path, container in containers_by_path(record.pod.spec).items():
            for index, port in enumerate(container.ports):
                if f"{port.host_port}/{port.protocol or 'TCP'}" != reason.cause.key:
                    continue
                has = _field_in_owner(facts, record, field_of(Setting(path=path), "ports", index, "hostPort"))
                other_workload = Mismatch(needs, has, reason.cause.key, Distance.TRANSIENT)
                mismatch = _own_replicas(facts, needs, record) if _is_own(facts, record) else other_workload
                yield replace(mismatch, via=(*via, *mismatch.via))
                return
