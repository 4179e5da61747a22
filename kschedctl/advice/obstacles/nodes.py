"""Fixes for nodeName, cordons and taints."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import numpy as np

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import Operation, add_within, remove
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, PodPatch, Reference
from kschedctl.advice.obstacles.node_affinity import selects_pool
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT, NOT_READY_TAINT, UNREACHABLE_TAINT
from kschedctl.plugins.node_affinity import required_node_mask
from kschedctl.whatif.changes.utilization import CONTROL_PLANE_ROLES

_MOST_NODES: Final = 3
_MOST_TAINTS: Final = 8
_FAULTS: Final = {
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
_RETIRING: Final = (
    "ToBeDeletedByClusterAutoscaler",
    "karpenter.sh/disrupt",
    "node.kubernetes.io/out-of-service",
    CORDON_TAINT,
)
_SYSTEM: Final = CONTROL_PLANE_ROLES | {"CriticalAddonsOnly"}


def node_name(situation: Situation, rows: Ints) -> Iterator[Measure]:
    """Remove `spec.nodeName`."""
    name = situation.document["spec"].get("nodeName")
    if name:
        patch = PodPatch((remove("spec", "nodeName"),))
        yield Measure("selector-drop", f"Remove nodeName: {name}", (patch,), risk=Risk.TRADE_OFF)


def uncordoning(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Uncordon one of the closest nodes."""
    for row in situation.nearest(rows, _MOST_NODES).tolist():
        node = situation.cluster.nodes.objects[row]
        operations = (remove("spec", "unschedulable"), *_taint_removals(node, CORDON_TAINT))
        edit, command = ObjectPatch(_reference(node), operations), kubectl.kubectl("uncordon", node.name)
        yield (Measure("uncordon", f"Uncordon {node.name}", (edit,), row=row, command=command),)


def taints(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Tolerate or remove taints, or repair the faults that they signal."""
    by_taints: dict[tuple[Taint, ...], list[int]] = {}
    for row in rows.tolist():
        blocking = untolerated(situation, situation.cluster.nodes.objects[row])
        if not any(taint.key.startswith(_RETIRING) for taint in blocking):
            by_taints.setdefault(blocking, []).append(row)
    for blocking, group in sorted(by_taints.items(), key=lambda item: (len(item[0]), -len(item[1])))[
        :_MOST_TAINTS
    ]:
        if not any(taint.key in _FAULTS for taint in blocking):
            yield tuple(_tolerating(situation, blocking))
        for row in situation.nearest(np.array(group, np.int64), 2).tolist():
            yield tuple(_removing(situation.cluster.nodes.objects[row], blocking, row))


def untolerated(situation: Situation, node: Node) -> tuple[Taint, ...]:
    """Return the taints, other than a cordon, that keep the pod off a node."""
    tolerations = situation.spec.tolerations
    return tuple(
        taint
        for taint in node.spec.taints
        if taint.is_hard
        and not (node.spec.unschedulable and taint.key == CORDON_TAINT)
        and not is_tolerated(tolerations, taint, comparison=situation.comparison)
    )


def _tolerating(situation: Situation, blocking: tuple[Taint, ...]) -> Iterator[Measure]:
    for taint in blocking:
        toleration = Toleration(
            key=taint.key,
            operator="Equal" if taint.value else "Exists",
            value=taint.value,
            effect=taint.effect,
        )
        operation = add_within(
            situation.document, msgspec.to_builtins(toleration), "spec", "tolerations", "-"
        )
        change = Measure("toleration", f"Tolerate {taint}", (PodPatch((operation,)),))
        if not _is_own_pool(situation, taint):
            change = msgspec.structs.replace(
                change, risk=Risk.DISRUPTIVE, note="uses nodes that are reserved for other workloads"
            )
        yield change


def _is_own_pool(situation: Situation, taint: Taint) -> bool:
    """Return whether the pod asks for the tainted nodes by label or device, or the cluster has no others."""
    is_device = any(taint.key in node.status.allocatable for node in situation.cluster.nodes.objects)
    if taint.key in _SYSTEM or (is_device and taint.key not in situation.needs):
        return False
    cluster, devices = situation.cluster, [name for name in situation.needs if "/" in name]
    wanted = cluster.present.mask.copy()
    if selects_pool(situation.spec):
        wanted &= required_node_mask(situation.spec, cluster)
    for name in devices:
        wanted &= situation.total(name) > 0
    tainted = (
        str(taint) in map(str, cluster.nodes.objects[row].spec.taints) for row in np.flatnonzero(wanted)
    )
    return taint.key in devices or (bool(wanted.any()) and all(tainted))


def _removing(node: Node, blocking: tuple[Taint, ...], row: int) -> Iterator[Measure]:
    for key in dict.fromkeys(taint.key for taint in blocking if taint.key in _FAULTS):
        # A fault usually sets a NoSchedule and a NoExecute taint, and one repair removes both.
        edit = ObjectPatch(_reference(node), _taint_removals(node, key))
        yield Measure("node-repair", f"{_FAULTS[key]} {node.name}", (edit,), row=row, topic=key)
    for at, taint in reversed(list(enumerate(node.spec.taints))):
        if taint not in blocking or taint.key in _FAULTS:
            continue
        edit = ObjectPatch(_reference(node), (remove("spec", "taints", at),))
        command = kubectl.kubectl("taint", "nodes", node.name, f"{taint}-")
        yield Measure("taint", f"Remove taint {taint} from {node.name}", (edit,), row=row, command=command)


def _taint_removals(node: Node, key: str) -> tuple[Operation, ...]:
    """Remove all taints with a key, last first, so that the indexes stay valid."""
    indexes = [index for index, taint in enumerate(node.spec.taints) if taint.key == key]
    return tuple(remove("spec", "taints", index) for index in reversed(indexes))


def _reference(node: Node) -> Reference:
    return Reference("Node", "", node.name)
