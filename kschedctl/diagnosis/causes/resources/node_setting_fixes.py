"""Propose node changes for shortages that no smaller request can solve.

A node that reports "Too many pods" needs a higher maxPods. A cluster in which no node advertises nvidia.com/gpu needs
the device plugin, and a node with 7 of its 8 GPUs allocatable needs a repair. These fixes are simulated by their
effect, which is a change to the node's `status.allocatable`.
"""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.unhealthy_devices import unhealthy_devices
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.products.accelerators import may_have_device

_DEFAULT_MAX_PODS = 110
_LOW_POD_LIMIT_COST_FACTOR = 0.34
"""This factor ranks a higher maxPods just before a new node."""


def node_setting_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Propose a higher pod limit for one full node, and a repair for each kind of device that nodes fail to offer."""
    pod_limits = context.cluster.nodes.allowed_pods
    node_rows = node_rows[pod_limits[node_rows] > 0]  # no kubelet has reported the resources of the others
    is_at_pod_limit = context.rows.pod_count[node_rows] >= pod_limits[node_rows]
    for node_row in context.closest_rows(node_rows[is_at_pod_limit], 1).tolist():
        yield (_raise_pod_limit(context, node_row),)
    for resource_name, request in context.requests.items():
        is_extended_resource = "/" in resource_name
        if is_extended_resource and not context.allocatable(resource_name).any():
            yield from _install_device_plugin(context, node_rows, resource_name, request)
        elif is_extended_resource:
            yield from _repair_devices(context, node_rows, resource_name, request)


def _repair_devices(
    context: FixContext, node_rows: Ints, resource_name: str, request: int
) -> Iterator[CandidateSteps]:
    """Yield a repair for each node on which the pod lacks only unhealthy devices."""
    free = context.free(resource_name)
    allocatable = context.allocatable(resource_name)
    for row in node_rows.tolist():
        node = context.cluster.nodes.objects[row]
        unhealthy_count = unhealthy_devices(node).get(resource_name, 0)
        if 0 < request - free[row] <= unhealthy_count:
            capacity = int(allocatable[row]) + unhealthy_count
            step = CandidateStep(
                FixKind.NODE_REPAIR,
                f"Repair {node.name}, which has {capacity} {resource_name} but only {allocatable[row]} allocatable",
                (_allocatable_patch(node.name, resource_name, capacity),),
                consequence="The log of its device plugin shows which devices are unhealthy.",
                node_row=row,
            )
            yield (step,)


def _install_device_plugin(
    context: FixContext, node_rows: Ints, resource_name: str, request: int
) -> Iterator[CandidateSteps]:
    """Yield the candidate that makes one node advertise a resource, unless no node's type can have that device."""
    nodes = context.cluster.nodes
    possible_rows = [
        row
        for row in node_rows.tolist()
        if may_have_device(nodes.objects[row].metadata.labels.get(INSTANCE_TYPE, ""), resource_name)
    ]
    if not possible_rows:
        return
    # The input does not show which node has the device, so assume the node with the most free cpu.
    node_row = possible_rows[context.free("cpu")[possible_rows].argmax()]
    fix_text = f"Install or repair the device plugin for {resource_name}"
    patch = _allocatable_patch(nodes.names[node_row], resource_name, request)
    yield (CandidateStep(FixKind.DEVICE_PLUGIN, fix_text, (patch,), node_row=node_row),)


def _raise_pod_limit(context: FixContext, node_row: int) -> CandidateStep:
    """Return the candidate that lets a node run one more pod, or twice its pods if its limit is needlessly low."""
    nodes = context.cluster.nodes
    pod_count = int(context.rows.pod_count[node_row])
    if _has_needlessly_low_pod_limit(context, node_row):
        new_limit = 2 * pod_count
        change_text = f"from {nodes.allowed_pods[node_row]} to {new_limit}"
        cost_factor = _LOW_POD_LIMIT_COST_FACTOR
    else:
        new_limit = pod_count + 1
        change_text = f"to at least {new_limit}"
        cost_factor = 1.0
    fix_text = f"Raise the kubelet's maxPods on {nodes.names[node_row]} {change_text}"
    patch = _allocatable_patch(nodes.names[node_row], "pods", new_limit)
    return CandidateStep(FixKind.POD_LIMIT, fix_text, (patch,), node_row=node_row, cost_factor=cost_factor)


def _allocatable_patch(node_name: str, resource_name: str, amount: int) -> ObjectPatch:
    operation = add_op(str(amount), "status", "allocatable", resource_name)
    return ObjectPatch(Reference("Node", "", node_name), (operation,))


def _has_needlessly_low_pod_limit(context: FixContext, node_row: int) -> bool:
    """Return whether a node has the cpu and memory for twice its pods, and would stay within the default maxPods.

    A cloud node never qualifies, because its network usually dictates the limit.
    """
    node = context.cluster.nodes.objects[node_row]
    is_in_cloud = bool(node.spec.provider_id) or INSTANCE_TYPE in node.metadata.labels or node_pool(node) is not None
    if is_in_cloud or 2 * context.rows.pod_count[node_row] > _DEFAULT_MAX_PODS:
        return False
    return all(2 * context.free(name)[node_row] >= context.allocatable(name)[node_row] for name in ("cpu", "memory"))
