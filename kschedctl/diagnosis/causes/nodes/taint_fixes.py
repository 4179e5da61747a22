"""Propose fixes for a pod that `spec.nodeName`, a cordon or a taint keeps off nodes.

A toleration always satisfies the scheduler, so the work is to decide whether it is right. A pod that selects pool=gpu
has probably just forgotten to tolerate that pool's taint. For a web server, the same toleration would take reserved
capacity, and is marked as disruptive.

The caller tests the candidates and ranks them by risk and cost. A "row" is the index of a node in the node table.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

import msgspec
import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.diagnosis.causes.facts import is_movable
from kschedctl.diagnosis.causes.lost_groups import retired_pools
from kschedctl.diagnosis.causes.managed_labels import is_maintenance_taint, is_managed_label
from kschedctl.diagnosis.causes.nodes.node_affinity_fixes import selects_pool, selects_value
from kschedctl.diagnosis.causes.nodes.node_state import FAULT_REPAIRS, left_behind_text, ready_agent_pod
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import RESERVED_NODES, FixKind, Risk
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import is_removal_taint, is_status_taint, is_system_taint
from kschedctl.objects.patches.json_patch import Operation, add_with_parents, remove_op, replace_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.tolerations import tolerates
from kschedctl.objects.well_known import CORDON_TAINT, OUT_OF_SERVICE_TAINT
from kschedctl.simulation.nodes.agents.lookup import removes_taint
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.whatif.own_nodes import OwnNodes, is_system_node, own_nodes
from kschedctl.whatif.own_pools import is_own_node_pool

DRAINED_COST_FACTOR = 1.75
_DRAINING_COST_FACTOR = 2
_MAX_NODES: Final = 3
_MAX_TAINT_SETS: Final = 8
_SYSTEM_COST_FACTOR: Final = 2
"""Even among disruptive fixes, those that put an application on system nodes come last."""


def is_reserving_taint(taint: Taint) -> bool:
    """Return whether a taint is known to mark a faulty, departing or reserved node."""
    is_known = is_status_taint(taint.key) or is_system_taint(taint.key)
    return is_known or is_managed_label(taint.key) or taint.key.endswith(("dedicated", "not-ready"))


def node_name_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateStep]:
    """Remove `spec.nodeName`."""
    node_name = context.document["spec"].get("nodeName")
    if node_name:
        patch = PodPatch((remove_op("spec", "nodeName"),))
        yield CandidateStep(FixKind.SELECTOR_DROP, f"Remove nodeName: {node_name}", (patch,), risk=Risk.TRADE_OFF)


def uncordon_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield an uncordon for each of the few nodes that come closest to fitting the pod.

    In a pool that is being replaced, an uncordon costs more than a new node.
    """
    retired = retired_pools(context.cluster.nodes.objects)
    for node_row in context.closest_rows(node_rows, _MAX_NODES).tolist():
        node = context.cluster.nodes.objects[node_row]
        operations = (remove_op("spec", "unschedulable"), *_taint_removals(node, CORDON_TAINT))
        edit = ObjectPatch(_node_reference(node), operations)
        step = CandidateStep(FixKind.UNCORDON, f"Uncordon {node.name}", (edit,), node_row=node_row)
        if (pool := node_pool(node)) in retired:
            note = f"That is only a stopgap if pool {pool} is being retired."
            step = msgspec.structs.replace(step, cost_factor=2, consequence=note)
        else:
            step = msgspec.structs.replace(step, cost_factor=_uncordon_cost_factor(context, node_row))
        yield (step,)


def _uncordon_cost_factor(context: FixContext, node_row: int) -> float:
    """Return the cost multiplier for uncordoning a node, which is higher if the uncordon undoes a drain.

    While pods are still terminating on the node, even a new node ranks better. An empty node may have been forgotten
    after its maintenance, so its uncordon still ranks better than a new node.
    """
    pods = context.cluster.pods
    movable_pod_ids = [pod_id for pod_id in context.cluster.usage.pods[node_row] if is_movable(pods.records[pod_id])]
    if not movable_pod_ids:
        return DRAINED_COST_FACTOR
    return _DRAINING_COST_FACTOR if pods.terminating[movable_pod_ids].any() else 1


def taint_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield, for each set of blocking taints, the tolerations for the pod and the removals from up to two nodes.

    A taint that signals a fault is repaired, and tolerated only by the pod that has to remove it. Nodes that are going
    away get no candidate.
    """
    rows_by_taints: dict[tuple[Taint, ...], list[int]] = {}
    for node_row in node_rows.tolist():
        blocking_taints = context.untolerated_taints(context.cluster.nodes.objects[node_row])
        if not any(is_removal_taint(taint.key) or taint.key == OUT_OF_SERVICE_TAINT for taint in blocking_taints):
            rows_by_taints.setdefault(blocking_taints, []).append(node_row)
    # The most promising set has the fewest taints, and then the most nodes.
    taint_sets = sorted(rows_by_taints, key=lambda taints: (len(taints), -len(rows_by_taints[taints])))
    for blocking_taints in taint_sets[:_MAX_TAINT_SETS]:
        tainted_rows = rows_by_taints[blocking_taints]
        own_taints = tuple(taint for taint in blocking_taints if _is_removed_by_pod(context, taint))
        other_taints = tuple(taint for taint in blocking_taints if taint not in own_taints)
        if not any(taint.key in FAULT_REPAIRS for taint in other_taints):
            yield tuple(_toleration_steps(context, blocking_taints))
        if own_taints and not other_taints:
            continue
        for node_row in context.closest_rows(np.array(tainted_rows, np.int64), 2).tolist():
            yield (*_toleration_steps(context, own_taints), *_taint_removal_steps(context, other_taints, node_row))


def _is_removed_by_pod(context: FixContext, taint: Taint) -> bool:
    return removes_taint(context.pod, context.cluster.objects.all(DaemonSet).values(), taint.key)


def _toleration_steps(context: FixContext, blocking_taints: tuple[Taint, ...]) -> Iterator[CandidateStep]:
    """Yield one step for each taint, which adds a toleration or corrects a faulty one.

    A step is disruptive if the taint announces maintenance, or reserves the nodes for other pods.
    """
    for taint in blocking_taints:
        toleration = Toleration(
            key=taint.key, operator="Equal" if taint.value else "Exists", value=taint.value, effect=taint.effect
        )
        operation = add_with_parents(context.document, msgspec.to_builtins(toleration), "spec", "tolerations", "-")
        step = CandidateStep(FixKind.TOLERATION, f"Tolerate {taint}", (PodPatch((operation,)),))
        for index, old in enumerate(context.pod.spec.tolerations):
            if _should_replace_toleration(old, taint, context):
                patch = PodPatch((replace_op(msgspec.to_builtins(toleration), "spec", "tolerations", index),))
                step = CandidateStep(FixKind.TOLERATION, f'Change the toleration of "{old.key}" to {taint}', (patch,))
        if is_maintenance_taint(taint):
            step = msgspec.structs.replace(
                step, risk=Risk.DISRUPTIVE, consequence="The nodes may be about to go down."
            )
        elif not _is_meant_for_tainted_nodes(context, taint):
            step = msgspec.structs.replace(
                step, risk=Risk.DISRUPTIVE, consequence=RESERVED_NODES, cost_factor=_taint_cost_factor(taint)
            )
        yield step


def _should_replace_toleration(toleration: Toleration, taint: Taint, context: FixContext) -> bool:
    """Return whether `toleration` is a failed attempt to tolerate `taint`: the key is right, but no taint matches.

    The result is false for a pod without a controller, because an existing pod can only gain tolerations.
    """
    if toleration.key != taint.key or context.pod.metadata.controller is None:
        return False
    pools = context.cluster.objects.all(NodePool).values()
    taints = chain(context.cluster.nodes.taints, *(pool.spec.template.spec.taints for pool in pools))
    # Another value may be meant for another pool, which has no nodes at the moment.
    is_other_pool = toleration.value not in ("", taint.value)
    return not is_other_pool and not any(tolerates(toleration, other) for other in taints)


def _is_meant_for_tainted_nodes(context: FixContext, taint: Taint) -> bool:
    """Return whether the pod seems to be meant for the nodes with `taint`, and only lacks the toleration.

    That is so if the pod removes the taint, requests the device that it is named for, or has it on all likely nodes.
    """
    all_nodes = context.cluster.nodes.objects
    if taint.key in context.own.demands.extended_resources or _is_removed_by_pod(context, taint):
        return True
    if any(taint.key in node.status.allocatable for node in all_nodes):
        return False  # the taint keeps a device for the pods that request it
    selects_by_label = selects_pool(context.spec) or selects_value(context.spec, taint.value)
    if is_system_taint(taint.key) and not selects_by_label:
        return False
    own = context.own_without_typos if selects_by_label else _own_nodes_anywhere(context)
    nodes = _likeliest_nodes(context, own)
    return bool(nodes) and all(str(taint) in map(str, node.spec.taints) for node in nodes)


def _own_nodes_anywhere(context: FixContext) -> OwnNodes:
    """Return the nodes that the pod would be meant for without its nodeSelector and affinity.

    Selecting a zone or a platform gives a pod no right to the reserved nodes there.
    """
    spec = msgspec.structs.replace(context.spec, node_selector={}, affinity=None)
    return own_nodes(Pod(spec=spec, metadata=context.pod.metadata), context.nodes, context.cluster.objects.find)


def _likeliest_nodes(context: FixContext, own: OwnNodes) -> list[Node]:
    """Return the nodes that the pod is most likely meant for, among those that it selects regardless of taints.

    Nodes that reach the pod's volumes are preferred. If the pod has no node or NodePool of its own, then non-system
    nodes are preferred, and next the nodes that its namespace uses. A preference that would leave no node is skipped.
    """
    row_of = context.cluster.nodes.row_of
    nodes = own.selected
    if (lacks_volume := context.rejected_by_plugin.get("VolumeBinding")) is not None:
        nodes = [node for node in nodes if not lacks_volume[row_of[node.name]]] or nodes
    pools = context.cluster.objects.all(NodePool).values()
    if own.nodes or any(is_own_node_pool(own.demands, pool, context.nodes) for pool in pools):
        return nodes
    nodes = [node for node in nodes if not is_system_node(node)] or nodes
    return [node for node in nodes if _runs_pod_of_same_namespace(context, row_of[node.name])] or nodes


def _runs_pod_of_same_namespace(context: FixContext, row: int) -> bool:
    """Return whether a node runs a pod of the same namespace, other than a DaemonSet's."""
    records = (context.cluster.pods.records[pod] for pod in context.cluster.usage.pods[row])
    return any(record.namespace == context.pod.namespace and not is_daemon_set_pod(record.pod) for record in records)


def _taint_removal_steps(
    context: FixContext, blocking_taints: tuple[Taint, ...], node_row: int
) -> Iterator[CandidateStep]:
    """Yield the steps that together clear one node's blocking taints: a repair for a fault, and else a removal."""
    node = context.cluster.nodes.objects[node_row]
    for taint_key in dict.fromkeys(taint.key for taint in blocking_taints if taint.key in FAULT_REPAIRS):
        # A fault usually sets a NoSchedule and a NoExecute taint, and one repair removes both.
        edit = ObjectPatch(_node_reference(node), _taint_removals(node, taint_key))
        if agent_pod := ready_agent_pod(node, taint_key, loaded_records(context.session.autoscaling.loaded)):
            yield CandidateStep(
                FixKind.SETTING,
                f"Remove the startup taint {taint_key} from {node.name}",
                (edit,),
                consequence=f"{left_behind_text(agent_pod)} Its logs may show why.",
                node_row=node_row,
                dedup_key=taint_key,
            )
            continue
        yield CandidateStep(
            FixKind.NODE_REPAIR,
            f"{FAULT_REPAIRS[taint_key]} {node.name}",
            (edit,),
            node_row=node_row,
            dedup_key=taint_key,
        )
    for taint_index, taint in reversed(list(enumerate(node.spec.taints))):
        if taint not in blocking_taints or taint.key in FAULT_REPAIRS:
            continue
        edit = ObjectPatch(_node_reference(node), (remove_op("spec", "taints", taint_index),))
        text = f"Remove taint {taint} from {node.name}"
        yield CandidateStep(FixKind.TAINT, text, (edit,), node_row=node_row, cost_factor=_taint_cost_factor(taint))


def _taint_cost_factor(taint: Taint) -> int:
    return _SYSTEM_COST_FACTOR if is_system_taint(taint.key) else 1


def _taint_removals(node: Node, taint_key: str) -> tuple[Operation, ...]:
    """Remove all taints with a key, last first, so that the indexes stay valid."""
    taint_indexes = [taint_index for taint_index, taint in enumerate(node.spec.taints) if taint.key == taint_key]
    return tuple(remove_op("spec", "taints", taint_index) for taint_index in reversed(taint_indexes))


def _node_reference(node: Node) -> Reference:
    return Reference("Node", "", node.name)
