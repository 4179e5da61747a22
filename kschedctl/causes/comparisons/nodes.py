"""Compare a pod with a node's own fields: its name, labels, taints and allocatable resources."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.refused_fields import containers_by_path
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.inherited import written_spec
from kschedctl.causes.reasons import ReasonGroup
from kschedctl.causes.resources.request_parts import contributing_containers, sum_requests
from kschedctl.objects.mismatch import (
    POD_SPEC,
    REPLICAS,
    Distance,
    Labels,
    Mismatch,
    compare_node_selection,
    compare_taints,
    field_of,
    name_distance,
)
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.similar_names import is_similar
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE


def compare_labels(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Compare the labels that a pod selects."""
    return compare_node_selection(spec, Labels.of(node), node.name)


def compare_topology_keys(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Compare the labels over which a pod must spread."""
    for index, constraint in enumerate(spec.topology_spread_constraints):
        if constraint.when_unsatisfiable == DO_NOT_SCHEDULE:
            needs = field_of(POD_SPEC, "topologySpreadConstraints", index, "topologyKey")
            yield from Labels.of(node).compare(Requirement(constraint.topology_key, "Exists"), needs)


def compare_tolerations(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Compare a node's taints. That of a cordon stands for the field that sets it."""
    for mismatch in compare_taints(node.spec.taints, field_of(node, "spec", "taints"), spec.tolerations):
        yield _cordon(node) if mismatch.key == CORDON_TAINT and node.spec.unschedulable else mismatch


def _cordon(node: Node) -> Mismatch:
    return Mismatch(None, field_of(node, "spec", "unschedulable"), CORDON_TAINT, Distance.UNRELATED, None)


def node_fields(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare the name, labels or taints for which a node rejects the pod."""
    pod = facts.pod.pod
    match reason.cause.code:
        case CauseCode.NODE_NAME:
            has = field_of(node, "metadata", "name")
            yield Mismatch(field_of(POD_SPEC, "nodeName"), has, distance=name_distance(pod.node_name, node.name))
        case CauseCode.NODE_SELECTOR | CauseCode.NODE_AFFINITY:
            yield from compare_labels(pod.spec, node)
        case CauseCode.SPREAD_LABEL:
            yield from compare_topology_keys(pod.spec, node)
        case CauseCode.UNTOLERATED_TAINT:
            yield from compare_tolerations(pod.spec, node)
        case CauseCode.CORDONED:
            yield _cordon(node)


def request_fields(pod: AdmittedPod, resource: str, objects: ObjectStore) -> list[Setting]:
    """Return the fields that add up to a request, the largest first. An injected container has none."""
    spec = pod.spec
    # The request for an extended resource is only a copy of the limit.
    field_by_name = {
        container.name: field_of(
            Setting(path=path),
            "resources",
            "limits" if "/" in resource and resource in container.resources.limits else "requests",
            resource,
        )
        for path, container in containers_by_path(written_spec(pod, objects)).items()
    }
    amounts = {
        field_by_name[container.name]: amount
        for container in contributing_containers(resource, spec)
        if container.name in field_by_name and (amount := sum_requests(resource, [container])) != ZERO
    }
    if spec.resources and resource in spec.resources.requests:
        amount = parse_quantities(spec.resources.requests)[resource]
        amounts[field_of(POD_SPEC, "resources", "requests", resource)] = amount
    if resource in spec.overhead:
        amounts[field_of(POD_SPEC, "overhead", resource)] = parse_quantities(spec.overhead)[resource]
    return sorted(amounts, key=amounts.__getitem__, reverse=True)


def allocatable_amount(node: Node, resource: str) -> int:
    """Return how much of a resource a node has, in the scheduler's units."""
    return to_resource_units(resource, parse_quantities(node.status.allocatable).get(resource, ZERO))


def allocatable(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare a request with what a node has, or with the pods that hold it."""
    cluster = facts.session.cluster
    if reason.cause.code == CauseCode.TOO_MANY_PODS:
        yield Mismatch(REPLICAS, field_of(node, "status", "allocatable", "pods"), "pods", Distance.TRANSIENT)
        return
    resource = reason.cause.key
    fields = request_fields(facts.pod.pod, resource, cluster.objects)
    needs = next(iter(fields), None)
    parts = tuple(fields[1:])
    has = field_of(node, "status", "allocatable", resource)
    size = allocatable_amount(node, resource)
    if not size:
        is_misspelled = any(is_similar(name, resource) for name in node.status.allocatable if name != resource)
        yield Mismatch(needs, has, resource, Distance.NEAR if is_misspelled else Distance.ABSENT, via=parts)
    elif size < facts.pod.pod_class.requests.get(resource, 0):
        yield Mismatch(needs, has, resource, via=parts, amount=size)
    else:
        yield Mismatch(needs, has, resource, Distance.TRANSIENT, via=parts, amount=size)
