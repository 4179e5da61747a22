"""Point to the nodes that a pending pod is missing, because they are down, removed, or reserved for other pods.

For example, one of three nodes is NotReady, and kube-scheduler reports "Insufficient cpu" for the other two. The dead
node is the cause, and the pod's request is not. A `Remark` with a `reason` puts such a fact into the headline.

A pod's "own nodes" are the nodes that it is meant for. "The input" is the cluster before any simulated change.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import POD_CONFLICTS, SHORTAGES, CauseCode
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.facts import FailedAttempt, bound_pods_of, is_movable
from kschedctl.diagnosis.causes.filter_wording import node_state
from kschedctl.diagnosis.causes.naming import NamedNodes, kubectl_command, pools_scope
from kschedctl.diagnosis.causes.reasons import ReasonGroup, only_rejected_by, rejected_nodes
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_removal_taint
from kschedctl.objects.reporting.mismatch import field_of
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.whatif.own_nodes import is_in_service, marks_out_of_service, own_nodes

NODES_DOWN: Final = "NodesDown"
"""The code of the remark that faulty nodes are the cause."""
_HELD_BY_PODS: Final = (*SHORTAGES, *POD_CONFLICTS, CauseCode.VOLUME_ATTACH_LIMIT)
"""The rejections that end when a node is emptied."""


def faulty_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield at most one remark about nodes that are down in the input, and could hold the pod once repaired.

    The remark blames these nodes only if they could hold more than half of the workload's missing pods.
    """
    if attempt.origins.daemon_set:
        return
    if _is_fault(attempt.main):
        if not any(_was_in_service(name, attempt) for name in attempt.nodes):
            yield Remark(NODES_DOWN, "")  # The headline already names the fault, so only the code is needed.
        return
    faults = [reason for reason in attempt.narrowing.limits if _is_fault(reason)]
    if not faults or attempt.is_drained:
        return
    lasting_reasons = (
        reason for reason in attempt.reasons if not (_is_fault(reason) or reason.cause.code in _HELD_BY_PODS)
    )
    unusable_after_repair = rejected_nodes(lasting_reasons)
    for fault in faults:
        names = [
            name for name in fault.nodes if name not in unusable_after_repair and not _was_in_service(name, attempt)
        ]
        capacities = {name: capacity_when_emptied(name, attempt) for name in names}
        useful_names = [name for name in names if capacities[name] > 0]
        if useful_names:
            is_cause = 2 * sum(capacities.values()) > _missing_pod_count(attempt)
            yield _fault_remark(fault, useful_names, attempt, is_cause=is_cause)
            return


def _fault_remark(fault: ReasonGroup, node_names: Sequence[str], attempt: FailedAttempt, *, is_cause: bool) -> Remark:
    """Say that nodes are down: as the headline with advice if `is_cause`, and otherwise as a further fact."""
    nodes = NamedNodes(node_names)
    scope = pools_scope(map(attempt.node, node_names))
    subject = f"{nodes} {scope}" if scope else str(nodes)
    state = f"{subject} {'are' if len(node_names) > 1 else 'is'} {node_state(fault.cause.key)}"
    if not is_cause:
        return Remark("SomeNodesDown", f"{state}, but could hold only some of the missing pods")
    others = "no other node can take the pod"
    if attempt.main.cause.code in SHORTAGES:
        others = f"the other nodes are {'too small' if attempt.main.too_large else 'full'}"
    return Remark(
        NODES_DOWN,
        "",
        f"Repair or replace {nodes}",
        settings=(field_of(attempt.node(node_names[0]), "spec", "taints"),),
        commands=(kubectl_command("describe", "node", node_names[0]),),
        reason=f"{state}, and {others}",
    )


def _is_fault(reason: ReasonGroup) -> bool:
    """Return whether `reason` shows nodes that are out of service by accident.

    A cordon or a removal taint is deliberate. Blaming one would invite the user to undo a drain.
    """
    cause = reason.cause
    return marks_out_of_service(cause) and cause.code != CauseCode.CORDONED and not is_removal_taint(cause.key)


def _was_in_service(node_name: str, attempt: FailedAttempt) -> bool:
    """Return whether a node works in the input or was added later, so that any fault of the node is simulated."""
    node = attempt.loaded.find(Node, node_name)
    return node is None or is_in_service(node)


def capacity_when_emptied(node_name: str, attempt: FailedAttempt) -> int:
    """Count the copies of the pod that fit on a node with only its DaemonSet pods and static pods."""
    cluster = attempt.cluster
    row = cluster.nodes.row_of[node_name]
    staying_requests = [record.pod_class.requests for record in attempt.pods_on([node_name]) if not is_movable(record)]
    upper_bounds = [int(cluster.nodes.allowed_pods[row]) - len(staying_requests)]
    if attempt.main.cause.code in POD_CONFLICTS:
        upper_bounds.append(1)
    for resource, amount in attempt.decision.pod.pod_class.requests.items():
        if amount > 0:
            column = cluster.resources.column(resource)
            allocatable = 0 if column is None else int(cluster.nodes.allocatable[row, column])
            upper_bounds.append(
                (allocatable - sum(requests.get(resource, 0) for requests in staying_requests)) // amount
            )
    return max(min(upper_bounds), 0)


def _missing_pod_count(attempt: FailedAttempt) -> int:
    """Count the pods of the workload that have no node."""
    workload = attempt.cluster.objects.ownership.workload(attempt.workload)
    if isinstance(workload, Deployment | StatefulSet):
        bound = bound_pods_of(attempt.workload, attempt.cluster)
        return (workload.spec.replicas or 1) - sum(not record.pod.is_terminating for record in bound)
    return sum(not pod.spec.node_name for pod in attempt.loaded.descendant_pods(attempt.workload))


def removed_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline that blames the removal, if the simulation has removed all of the pod's own nodes.

    A pod that a bound volume, a DaemonSet or a hostname ties to its nodes is left to a more specific explanation.
    """
    if not attempt.main.marks_foreign_nodes or attempt.origin.bound_claim or attempt.origins.daemon_set:
        return
    remaining_names = set(attempt.narrowing.all_nodes)
    removed = (node for node in attempt.loaded.nodes if node.name not in remaining_names)
    lost_nodes = own_nodes(attempt.decision.pod.pod, removed, attempt.cluster.objects.find).nodes
    if not lost_nodes or attempt.main.cause.key == HOSTNAME:
        return
    if len(lost_nodes) > 1:
        reason = f"{NamedNodes([node.name for node in lost_nodes], f'it can use {pools_scope(lost_nodes)}').are} gone"
    else:
        place = f"{lost_nodes[0].name} {pools_scope(lost_nodes)}".rstrip()
        reason = f"the only node it can use, {place}, is gone"
    yield Remark("RemovedNodes", "", reason=reason)


def reserved_volume(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline if the pod's own nodes have no matching PV, and only a taint keeps it off nodes with one."""
    cause = attempt.main.cause
    if cause.code != CauseCode.NO_MATCHING_VOLUME or attempt.nodes != attempt.eligible_nodes:
        return
    for reason in attempt.reasons:
        if reason.is_lasting_taint and (names := only_rejected_by(reason, attempt.reasons)):
            place = f"{NamedNodes(names)}, whose taint {reason.cause.key} it does not tolerate"
            yield Remark("ReservedVolume", "", reason=f"the PV that matches PVC {cause.name} is on {place}")
            return
