"""EKS Fargate, which starts a node for each pod."""

from __future__ import annotations

from collections.abc import Container
from itertools import count
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod, MutationNote
from kschedctl.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.meta import ObjectMeta, ResourceList
from kschedctl.objects.node import Node, NodeSpec, NodeStatus, Taint
from kschedctl.objects.pod_requests import PODS, container_totals, parse_quantities
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.platforms import EKS_COMPUTE_TYPE, EKS_FARGATE, FARGATE

_TOLERATION: Final = Toleration(key=EKS_COMPUTE_TYPE, operator="Exists")


def is_fargate_node(node: Node) -> bool:
    """Return whether a node exists only for its one pod."""
    return node.metadata.labels.get(EKS_COMPUTE_TYPE) == FARGATE


def fargate_node(pod: AdmittedPod, used_names: Container[str]) -> Node:
    """Return the node for a pod. The pod does not fit it if it needs what Fargate lacks, such as a GPU."""
    node_name = next(node_name for n in count(1) if (node_name := f"fargate-{pod.name}-{n}") not in used_names)
    total_requests = container_totals(pod.spec, lambda container: parse_quantities(container.resources.requests))
    node_resources: ResourceList = {
        resource: str(
            min(
                max(total_requests.get(resource, ZERO), parse_quantity(min_quantity)),
                parse_quantity(max_quantity) - parse_quantity(EKS_FARGATE.reserved.get(resource, "0")),
            )
        )
        for resource, (min_quantity, max_quantity) in EKS_FARGATE.sizes.items()
    }
    labels = {
        HOSTNAME: node_name,
        EKS_COMPUTE_TYPE: FARGATE,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
    }
    return Node(
        api_version="v1",
        kind="Node",
        metadata=ObjectMeta(name=node_name, labels=labels),
        spec=NodeSpec(taints=(Taint(key=EKS_COMPUTE_TYPE, value=FARGATE, effect="NoSchedule"),)),
        status=NodeStatus(allocatable={**dict.fromkeys(total_requests, "0"), **node_resources} | {PODS: "1"}),
    )


def pin_to_fargate_node(pod: AdmittedPod, node: Node) -> AdmittedPod:
    """Return the pod in a form that the default profile can place only on its Fargate node."""
    spec = replace(
        pod.spec,
        scheduler_name=DEFAULT_SCHEDULER,
        node_selector={**(pod.spec.node_selector or {}), HOSTNAME: node.name},
        tolerations=(*pod.spec.tolerations, _TOLERATION),
        topology_spread_constraints=(),
    )
    mutation_note = MutationNote(pod.full_name, f"Fargate starts a node for this pod, shown as {node.name}")
    return replace(pod, spec=spec, node_name="", mutations=(*pod.mutations, mutation_note))


def is_pinned_to_fargate(pod: AdmittedPod) -> bool:
    """Return whether a pod is the result of `pin_to_fargate_node`, which hides its scheduler name."""
    return any(toleration is _TOLERATION for toleration in pod.spec.tolerations)
