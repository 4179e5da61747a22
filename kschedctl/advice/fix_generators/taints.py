"""Fixes for nodeName, cordons and taints."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import numpy as np

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.node_affinity import selects_pool
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, PodPatch, Reference
from kschedctl.advice.json_patch import Operation, add_with_parents, remove_op
from kschedctl.advice.risk import Risk
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT, NOT_READY_TAINT, UNREACHABLE_TAINT
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.plugins.node_affinity import required_node_mask
from kschedctl.whatif.changes.utilization import CONTROL_PLANE_ROLES

_MAX_NODES: Final = 3
_MAX_TAINTS: Final = 8
_FAULT_REPAIRS: Final = {
    "node.cloudprovider.kubernetes.io/uninitialized": "Check that the cloud controller manager is running, "
    "and read its logs to see why it has not initialized",
    NOT_READY_TAINT: "Repair NotReady node",
    UNREACHABLE_TAINT: "Restore unreachable node",
    "node.kubernetes.io/memory-pressure": "Free memory on",
    "node.kubernetes.io/disk-pressure": "Free disk space on",
    "node.kubernetes.io/pid-pressure": "Reduce the number of processes on",
    "node.kubernetes.io/network-unavailable": "Repair the network plugin on",
    "node.cilium.io/agent-not-ready": "Get the Cilium agent ready on",
    "ebs.csi.aws.com/agent-not-ready": "Get the EBS CSI driver ready on",
    "efs.csi.aws.com/agent-not-ready": "Get the EFS CSI driver ready on",
    "karpenter.sh/unregistered": "Have Karpenter register",
}
"""The fix for each taint that signals a fault. Such taints are never tolerated."""
_NODE_REMOVAL_TAINTS: Final = (
    "ToBeDeletedByClusterAutoscaler",
    "karpenter.sh/disrupt",
    "node.kubernetes.io/out-of-service",
    CORDON_TAINT,
)
_SYSTEM_TAINTS: Final = CONTROL_PLANE_ROLES | {"CriticalAddonsOnly"}


def node_name_fixes(context: FixContext, rows: Ints) -> Iterator[FixStep]:
    """Remove `spec.nodeName`."""
    name = context.document["spec"].get("nodeName")
    if name:
        patch = PodPatch((remove_op("spec", "nodeName"),))
        yield FixStep("selector-drop", f"Remove nodeName: {name}", (patch,), risk=Risk.TRADE_OFF)


def uncordon_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Uncordon one of the closest nodes."""
    for row in context.closest_rows(rows, _MAX_NODES).tolist():
        node = context.cluster.nodes.objects[row]
        operations = (remove_op("spec", "unschedulable"), *_taint_removals(node, CORDON_TAINT))
        edit, command = ObjectPatch(_node_reference(node), operations), kubectl.kubectl("uncordon", node.name)
        yield (FixStep("uncordon", f"Uncordon {node.name}", (edit,), node_row=row, command=command),)


def taint_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Tolerate or remove taints, or repair the faults that they signal."""
    by_taints: dict[tuple[Taint, ...], list[int]] = {}
    for row in rows.tolist():
        blocking = untolerated_taints(context, context.cluster.nodes.objects[row])
        if not any(taint.key.startswith(_NODE_REMOVAL_TAINTS) for taint in blocking):
            by_taints.setdefault(blocking, []).append(row)
    for blocking, group in sorted(by_taints.items(), key=lambda item: (len(item[0]), -len(item[1])))[
        :_MAX_TAINTS
    ]:
        if not any(taint.key in _FAULT_REPAIRS for taint in blocking):
            yield tuple(_toleration_steps(context, blocking))
        for row in context.closest_rows(np.array(group, np.int64), 2).tolist():
            yield tuple(_taint_removal_steps(context.cluster.nodes.objects[row], blocking, row))


def untolerated_taints(context: FixContext, node: Node) -> tuple[Taint, ...]:
    """Return the taints, other than a cordon, that keep the pod off a node."""
    tolerations = context.spec.tolerations
    return tuple(
        taint
        for taint in node.spec.taints
        if taint.is_hard
        and not (node.spec.unschedulable and taint.key == CORDON_TAINT)
        and not is_tolerated(tolerations, taint, allow_comparison=context.allows_comparison_operators)
    )


def _toleration_steps(context: FixContext, blocking: tuple[Taint, ...]) -> Iterator[FixStep]:
    for taint in blocking:
        toleration = Toleration(
            key=taint.key,
            operator="Equal" if taint.value else "Exists",
            value=taint.value,
            effect=taint.effect,
        )
        operation = add_with_parents(
            context.document, msgspec.to_builtins(toleration), "spec", "tolerations", "-"
        )
        step = FixStep("toleration", f"Tolerate {taint}", (PodPatch((operation,)),))
        if not _is_own_pool(context, taint):
            step = msgspec.structs.replace(
                step, risk=Risk.DISRUPTIVE, note="uses nodes that are reserved for other workloads"
            )
        yield step


def _is_own_pool(context: FixContext, taint: Taint) -> bool:
    """Return whether the pod asks for the tainted nodes by label or device, or the cluster has no others."""
    is_device = any(taint.key in node.status.allocatable for node in context.cluster.nodes.objects)
    if taint.key in _SYSTEM_TAINTS or (is_device and taint.key not in context.requests):
        return False
    cluster, devices = context.cluster, [name for name in context.requests if "/" in name]
    selected_mask = cluster.present.mask.copy()
    if selects_pool(context.spec):
        selected_mask &= required_node_mask(context.spec, cluster)
    for name in devices:
        selected_mask &= context.allocatable(name) > 0
    tainted = (
        str(taint) in map(str, cluster.nodes.objects[row].spec.taints)
        for row in np.flatnonzero(selected_mask)
    )
    return taint.key in devices or (bool(selected_mask.any()) and all(tainted))


def _taint_removal_steps(node: Node, blocking: tuple[Taint, ...], row: int) -> Iterator[FixStep]:
    for key in dict.fromkeys(taint.key for taint in blocking if taint.key in _FAULT_REPAIRS):
        # A fault usually sets a NoSchedule and a NoExecute taint, and one repair removes both.
        edit = ObjectPatch(_node_reference(node), _taint_removals(node, key))
        yield FixStep(
            "node-repair", f"{_FAULT_REPAIRS[key]} {node.name}", (edit,), node_row=row, dedup_key=key
        )
    for index, taint in reversed(list(enumerate(node.spec.taints))):
        if taint not in blocking or taint.key in _FAULT_REPAIRS:
            continue
        edit = ObjectPatch(_node_reference(node), (remove_op("spec", "taints", index),))
        command = kubectl.kubectl("taint", "nodes", node.name, f"{taint}-")
        yield FixStep(
            "taint", f"Remove taint {taint} from {node.name}", (edit,), node_row=row, command=command
        )


def _taint_removals(node: Node, key: str) -> tuple[Operation, ...]:
    """Remove all taints with a key, last first, so that the indexes stay valid."""
    indexes = [index for index, taint in enumerate(node.spec.taints) if taint.key == key]
    return tuple(remove_op("spec", "taints", index) for index in reversed(indexes))


def _node_reference(node: Node) -> Reference:
    return Reference("Node", "", node.name)
