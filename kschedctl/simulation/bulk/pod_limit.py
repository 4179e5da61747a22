"""An upper bound on the pods that the nodes can hold. Equivalent pods beyond it are counted, not created."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.control_plane.scheduler.framework.configuration.profile import SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import controller_references, pod_template
from kschedctl.objects.node import Node
from kschedctl.objects.pods.pod_requests import PODS
from kschedctl.objects.quantity import parse_quantity
from kschedctl.simulation.controllers.registry import hook_controllers
from kschedctl.simulation.store import Store


def max_pods_to_create(nodes: Iterable[Node], configuration: SchedulerConfiguration) -> int | None:
    """Return one more than the total allocatable pods, or None if a profile does not enforce that limit.

    At least one of that many equivalent pods stays pending. Its result holds for every further copy, which
    would see the same cluster, stay pending too, and take nothing from other pods. `nodes` must include those
    that are added later.
    """
    fit_plugin = NodeResourcesFit.spec.name
    if not all(fit_plugin in profile.plugins(ExtensionPoint.FILTER) for profile in configuration.profiles):
        return None
    nodes = list(nodes)
    return None if any(map(is_fargate_node, nodes)) else 1 + total_allocatable_pods(nodes)


def has_hooked_workload(store: Store) -> bool:
    """Return whether a hook applies to any workload. Its pods are then not equivalent, and cannot be counted."""
    workloads = (
        workload for kind in WORKLOAD_TYPES for workload in store.all(kind) if isinstance(workload, WORKLOAD_TYPES)
    )
    pods = (
        replace(
            pod_template(workload).metadata,
            namespace=workload.namespace,
            owner_references=controller_references(workload),
        )
        for workload in workloads
    )
    controllers = [controller for controller in hook_controllers() if controller.is_needed(store)]
    return bool(controllers) and any(
        controller.selects_in(metadata, store) for metadata in pods for controller in controllers
    )


def total_allocatable_pods(nodes: Iterable[Node]) -> int:
    """Return the total allocatable pods of the nodes, whether or not a profile enforces it."""
    return sum(max(parse_quantity(default_node(node).status.allocatable.get(PODS, 0)).value(), 0) for node in nodes)
