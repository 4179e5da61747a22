"""EKS Fargate, which starts a node for each pod."""

from __future__ import annotations

from collections.abc import Container, Iterator
from itertools import count
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod, MutationNote
from kschedctl.control_plane.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.meta import ObjectMeta, ResourceList
from kschedctl.objects.node import Node, NodeSpec, NodeStatus, Taint
from kschedctl.objects.pods.pod_requests import PODS, container_totals, parse_quantities
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.selectors import lenient_node_terms, required_node_affinity
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.platforms import EKS_COMPUTE_TYPE, EKS_FARGATE, FARGATE

_TOLERATION: Final = Toleration(key=EKS_COMPUTE_TYPE, operator="Exists")


def is_fargate_node(node: Node) -> bool:
    """Return whether a node exists only for its one pod."""
    return node.metadata.labels.get(EKS_COMPUTE_TYPE) == FARGATE


def fargate_node(pod: AdmittedPod, used_names: Container[str]) -> Node:
    """Return the node for a pod. It also has the pod's `unmet_needs`, which a check reports as the platform's."""
    node_name = next(node_name for n in count(1) if (node_name := f"fargate-{pod.name}-{n}") not in used_names)
    allocatable = _requests(pod)
    for resource, (min_quantity, _) in EKS_FARGATE.sizes.items():
        allocatable[resource] = max(allocatable.get(resource, ZERO), parse_quantity(min_quantity))
    wanted_labels = {HOSTNAME: node_name, **EKS_FARGATE.labels, **_other_labels(pod)}
    labels = {key: value for key, value in wanted_labels.items() if value is not None}
    resources: ResourceList = {name: str(amount) for name, amount in allocatable.items()}
    return Node(
        api_version="v1",
        kind="Node",
        metadata=ObjectMeta(name=node_name, labels=labels),
        spec=NodeSpec(taints=(Taint(key=EKS_COMPUTE_TYPE, value=FARGATE, effect="NoSchedule"),)),
        status=NodeStatus(allocatable={**resources, PODS: "1"}),
    )


class UnmetNeed(NamedTuple):
    """Something that a pod uses and Fargate lacks, the edit that does without it, and its path in the pod's spec.

    `removals` are the paths that the edit removes, if it does nothing else.
    """

    text: str
    edit: str
    path: tuple[str | int, ...]
    removals: tuple[tuple[str | int, ...], ...] = ()


def unmet_needs(pod: AdmittedPod) -> Iterator[UnmetNeed]:
    """Yield the resources and node labels that a pod needs and no Fargate node has."""
    for resource, quantity in _requests(pod).items():
        containers = enumerate(pod.spec.containers)
        index = next((index for index, container in containers if resource in container.resources.requests), None)
        path = ("initContainers",) if index is None else ("containers", index, "resources", "requests", resource)
        if resource in EKS_FARGATE.sizes:
            reserved = parse_quantity(EKS_FARGATE.reserved.get(resource, "0"))
            if quantity > (largest := parse_quantity(EKS_FARGATE.sizes[resource][1]) - reserved):
                text = f"{resource} requests above {largest} (it requests {quantity})"
                yield UnmetNeed(text, f"lower the {resource} requests to {largest} in total", path)
        elif quantity > ZERO:
            removals = tuple(_resource_paths(pod, resource))
            yield UnmetNeed(resource, f"remove {resource} from the container's resources", path, removals)
    for key, value in _other_labels(pod).items():
        text = f"nodes without {key}={EKS_FARGATE.labels.get(key)}" if value is None else f"nodes with {key}={value}"
        if key in (pod.spec.node_selector or {}):
            selector_path = ("nodeSelector", key)
            yield UnmetNeed(text, f"remove {key} from the nodeSelector", selector_path, (selector_path,))
        else:
            yield UnmetNeed(text, f"remove {key} from the required node affinity", ("affinity", "nodeAffinity"))


def _resource_paths(pod: AdmittedPod, resource: str) -> Iterator[tuple[str | int, ...]]:
    for group, index, container in pod.spec.indexed_containers():
        for side, amounts in (("limits", container.resources.limits), ("requests", container.resources.requests)):
            if resource in amounts:
                yield group, index, "resources", side, resource


def _requests(pod: AdmittedPod) -> dict[str, Quantity]:
    return dict(container_totals(pod.spec, lambda container: parse_quantities(container.resources.requests)))


def _other_labels(pod: AdmittedPod) -> dict[str, str | None]:
    """Return how a node's labels must differ from Fargate's to suit a pod. None stands for an absent label."""
    labels = EKS_FARGATE.labels
    selected: dict[str, str | None] = {
        key: value
        for key, value in (pod.spec.node_selector or {}).items()
        if value != labels.get(key) and not (key == HOSTNAME and is_pinned_to_fargate(pod))
    }
    affinity = required_node_affinity(pod.spec)
    differences_by_term = [
        {
            expression.key: None if expression.accepts(None) else next(iter(expression.values), "")
            for expression in term.expressions
            if not expression.accepts(labels.get(expression.key, "" if expression.key == HOSTNAME else None))
        }
        for term in (lenient_node_terms(affinity) if affinity else ())
    ]
    return selected | min(differences_by_term, key=len, default={})


def pin_to_fargate_node(pod: AdmittedPod, node: Node) -> AdmittedPod:
    """Return the pod in a form that the default profile can place only on its Fargate node."""
    spec = replace(
        pod.spec,
        scheduler_name=DEFAULT_SCHEDULER,
        node_selector={**(pod.spec.node_selector or {}), HOSTNAME: node.metadata.labels[HOSTNAME]},
        tolerations=(*pod.spec.tolerations, _TOLERATION),
        topology_spread_constraints=(),
    )
    mutation_note = MutationNote(
        str(WorkloadKey("Pod", pod.namespace, pod.name)), f"Fargate starts a node for this pod, shown as {node.name}"
    )
    return replace(pod, spec=spec, node_name="", mutations=(*pod.mutations, mutation_note))


def is_pinned_to_fargate(pod: AdmittedPod) -> bool:
    """Return whether a pod is the result of `pin_to_fargate_node`, which hides its scheduler name."""
    return any(toleration is _TOLERATION for toleration in pod.spec.tolerations)
