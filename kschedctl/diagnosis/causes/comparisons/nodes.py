"""Compare a pod with a node's own fields: its name, labels, taints and allocatable resources.

Each `compare` function yields a `Mismatch` for every requirement that the node fails. If a container requests 6 CPUs
and the node has 4, the mismatch's `needs` is that container's `resources.requests.cpu`, and its `has` is the node's
`status.allocatable.cpu`. Further fields that contribute, such as a sidecar's request, are in `via`.
"""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.refused_fields import containers_by_path
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.inherited import written_spec
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.resources.request_parts import contributing_containers, sum_requests
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.reporting.mismatch import (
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
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.text.similar_names import is_similar
from kschedctl.objects.well_known import CORDON_TAINT


def compare_labels(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Yield a mismatch for each rule of the pod's nodeSelector and required node affinity that the node fails."""
    return compare_node_selection(spec, Labels.of(node), node.name)


def compare_topology_keys(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Yield a mismatch for each DoNotSchedule spread constraint whose topologyKey is no label of the node."""
    for index, constraint in enumerate(spec.topology_spread_constraints):
        if constraint.when_unsatisfiable == DO_NOT_SCHEDULE:
            needs = field_of(POD_SPEC, "topologySpreadConstraints", index, "topologyKey")
            yield from Labels.of(node).compare(Requirement(constraint.topology_key, "Exists"), needs)


def compare_tolerations(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Yield a mismatch for each untolerated taint. A cordon is reported as `spec.unschedulable`, which users edit."""
    for mismatch in compare_taints(node.spec.taints, field_of(node, "spec", "taints"), spec.tolerations):
        yield _cordon(node) if mismatch.key == CORDON_TAINT and node.spec.unschedulable else mismatch


def _cordon(node: Node) -> Mismatch:
    """Return the mismatch of a cordoned node: no field of the pod is at fault, and `unschedulable` must go."""
    has = field_of(node, "spec", "unschedulable")
    return Mismatch(needs=None, has=has, key=CORDON_TAINT, distance=Distance.UNRELATED, required=None)


def compare_node_fields(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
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
    """Return the fields that make up a pod's request for a resource, the largest amount first.

    A container that admission injects is left out, because the user's manifest has no field for it.
    """
    field_by_container = {}
    for path, container in containers_by_path(written_spec(pod, objects)).items():
        # The request for an extended resource, such as nvidia.com/gpu, is only a copy of the limit.
        section = "limits" if "/" in resource and resource in container.resources.limits else "requests"
        field_by_container[container.name] = field_of(Setting(path=path), "resources", section, resource)

    spec = pod.spec
    amount_by_field = {}
    for container in contributing_containers(resource, spec):
        amount = sum_requests(resource, [container])
        if container.name in field_by_container and amount != ZERO:
            amount_by_field[field_by_container[container.name]] = amount
    if spec.resources and resource in spec.resources.requests:
        pod_level_field = field_of(POD_SPEC, "resources", "requests", resource)
        amount_by_field[pod_level_field] = parse_quantities(spec.resources.requests)[resource]
    if resource in spec.overhead:
        amount_by_field[field_of(POD_SPEC, "overhead", resource)] = parse_quantities(spec.overhead)[resource]
    return sorted(amount_by_field, key=lambda field: amount_by_field[field], reverse=True)


def allocatable_amount(node: Node, resource: str) -> int:
    """Return how much of a resource a node has, in the scheduler's units."""
    return to_resource_units(resource, parse_quantities(node.status.allocatable).get(resource, ZERO))


def compare_allocatable(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield one mismatch for the resource or pod slot that a node is short of.

    Its distance says whether the node has no such resource (ABSENT, or NEAR if it has a similar name), is too small
    even when empty (the default, DIFFERENT), or is only full (TRANSIENT).
    """
    cluster = facts.session.cluster
    if reason.cause.code == CauseCode.TOO_MANY_PODS:
        yield Mismatch(REPLICAS, field_of(node, "status", "allocatable", "pods"), "pods", Distance.TRANSIENT)
        return
    resource = reason.cause.key
    fields = request_fields(facts.pod.pod, resource, cluster.objects)
    needs = next(iter(fields), None)
    smaller_requests = tuple(fields[1:])
    has = field_of(node, "status", "allocatable", resource)
    size = allocatable_amount(node, resource)
    if not size:
        is_misspelled = any(is_similar(name, resource) for name in node.status.allocatable if name != resource)
        yield Mismatch(needs, has, resource, Distance.NEAR if is_misspelled else Distance.ABSENT, via=smaller_requests)
    elif size < facts.pod.pod_class.requests.get(resource, 0):
        yield Mismatch(needs, has, resource, via=smaller_requests, amount=size)
    else:
        yield Mismatch(needs, has, resource, Distance.TRANSIENT, via=smaller_requests, amount=size)
