"""Nodes that a pod could have had: its own that are down or removed, and those that are kept for other pods.

The filters describe only the nodes that remain. If those are full because another node has died, then the dead node
is the cause, and the pod's request is not.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.causes.base import Remark
from kschedctl.causes.facts import FailedAttempt, bound_pods_of, is_movable
from kschedctl.causes.filter_wording import node_state
from kschedctl.causes.naming import NamedNodes, kubectl_command, pools_scope
from kschedctl.causes.reasons import SHORTAGES, ReasonGroup, only_rejected_by, rejected_nodes
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.mismatch import field_of
from kschedctl.objects.node import Node
from kschedctl.objects.taint_roles import is_removal_taint
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.whatif.own_nodes import is_in_service, marks_out_of_service, own_nodes

NODES_DOWN: Final = "NodesDown"
"""The code of the remark that faulty nodes are the cause."""
_EXCLUSIONS: Final = (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY, CauseCode.HOST_PORT)
_HELD_BY_PODS: Final = (*SHORTAGES, *_EXCLUSIONS, CauseCode.VOLUME_ATTACH_LIMIT)
"""The rejections that end when a node is emptied."""


def faulty_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Lead with the pod's own nodes that have a fault in the input, if their return would place most of its pods."""
    if attempt.origins.daemon_set:
        return
    if _is_fault(attempt.main):
        if not any(_was_in_service(name, attempt) for name in attempt.nodes):
            yield Remark(NODES_DOWN, "")  # the main reason says it already
        return
    faults = [reason for reason in attempt.narrowing.limits if _is_fault(reason)]
    if not faults or attempt.is_drained:
        return
    lasting = (reason for reason in attempt.reasons if not (_is_fault(reason) or reason.cause.code in _HELD_BY_PODS))
    unusable = rejected_nodes(lasting)
    for fault in faults:
        names = [name for name in fault.nodes if name not in unusable and not _was_in_service(name, attempt)]
        capacities = {name: _capacity_when_emptied(name, attempt) for name in names}
        if names := [name for name in names if capacities[name]]:
            is_cause = 2 * sum(capacities.values()) > _missing_pod_count(attempt)
            yield _fault_remark(fault, names, attempt, is_cause=is_cause)
            return


def _fault_remark(fault: ReasonGroup, names: Sequence[str], attempt: FailedAttempt, *, is_cause: bool) -> Remark:
    nodes = NamedNodes(names)
    scope = pools_scope(map(attempt.node, names))
    subject = f"{nodes} {scope}" if scope else str(nodes)
    state = f"{subject} {'are' if names[1:] else 'is'} {node_state(fault.cause.key)}"
    if not is_cause:
        return Remark("SomeNodesDown", f"{state}, but could hold only some of the missing pods")
    others = "the other nodes are full" if attempt.main.cause.code in SHORTAGES else "no other node can take the pod"
    return Remark(
        NODES_DOWN,
        f"the taint {fault.cause.key} keeps new pods off {'those nodes' if names[1:] else 'that node'}",
        f"Repair or replace {nodes}",
        settings=(field_of(attempt.node(names[0]), "spec", "taints"),),
        commands=(kubectl_command("describe", "node", names[0]),),
        reason=f"{state}, and {others}",
    )


def _is_fault(reason: ReasonGroup) -> bool:
    """Return whether nodes are out of service by accident. Leading with a cordon would invite undoing a drain."""
    cause = reason.cause
    return marks_out_of_service(cause) and cause.code != CauseCode.CORDONED and not is_removal_taint(cause.key)


def _was_in_service(name: str, attempt: FailedAttempt) -> bool:
    """Return whether a node works in the input. If the question fails it, the headline says so already."""
    node = attempt.loaded.find(Node, name)
    return node is None or is_in_service(node)


def _capacity_when_emptied(name: str, attempt: FailedAttempt) -> int:
    """Count the copies of the pod that fit on a node with only its DaemonSet pods and static pods."""
    cluster = attempt.cluster
    row = cluster.nodes.row_of[name]
    staying = [record.pod_class.requests for record in attempt.pods_on([name]) if not is_movable(record)]
    counts = [int(cluster.nodes.allowed_pods[row]) - len(staying)]
    if attempt.main.cause.code in _EXCLUSIONS:
        counts.append(1)
    for resource, amount in attempt.decision.pod.pod_class.requests.items():
        if amount > 0:
            column = cluster.resources.column(resource)
            allocatable = 0 if column is None else int(cluster.nodes.allocatable[row, column])
            counts.append((allocatable - sum(requests.get(resource, 0) for requests in staying)) // amount)
    return max(min(counts), 0)


def _missing_pod_count(attempt: FailedAttempt) -> int:
    """Count the pods of the workload that have no node."""
    workload = attempt.cluster.objects.ownership.workload(attempt.workload)
    if isinstance(workload, Deployment | StatefulSet):
        bound = bound_pods_of(attempt.workload, attempt.cluster)
        return (workload.spec.replicas or 1) - sum(not record.pod.is_terminating for record in bound)
    return sum(not pod.spec.node_name for pod in attempt.loaded.descendant_pods(attempt.workload))


def removed_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Lead with the pod's own nodes if the question removes them all. A bound volume says that itself."""
    if not attempt.main.marks_foreign_nodes or attempt.origin.bound_claim or attempt.origins.daemon_set:
        return
    present = set(attempt.narrowing.all_nodes)
    removed = (node for node in attempt.loaded.nodes if node.name not in present)
    own = own_nodes(attempt.decision.pod.pod, removed, attempt.cluster.objects.find).nodes
    if not own or attempt.main.cause.key == HOSTNAME:
        return
    if own[1:]:
        reason = f"{NamedNodes([node.name for node in own], f'it can use {pools_scope(own)}').are} gone"
    else:
        place = f"{own[0].name} {pools_scope(own)}".rstrip()
        reason = f"the only node it can use, {place}, is gone"
    yield Remark("RemovedNodes", "", reason=reason)


def reserved_matches(attempt: FailedAttempt) -> Iterator[Remark]:
    """Name a tainted node that has what the pod's nodes lack. If that is its only PV, the taint is the cause."""
    main = attempt.main
    needs_volume = main.cause.code == CauseCode.NO_MATCHING_VOLUME and attempt.nodes == attempt.eligible_nodes
    if not (needs_volume or attempt.origins.bystanders):
        return
    for taint in (reason for reason in attempt.reasons if reason.is_lasting_taint and reason is not main):
        if not (names := only_rejected_by(taint, attempt.reasons)):
            continue
        nodes = NamedNodes(names)
        key = taint.cause.key
        if needs_volume:
            reason = f"the PV that matches PVC {main.cause.name} is on {nodes}, whose taint {key} it does not tolerate"
            yield Remark("ReservedVolume", "", reason=reason, covers_symptom=True)
        elif attempt.origins.bystanders.issuperset(names):
            yield Remark("IdleNodes", f'the taint "{key}" reserves {nodes} for other pods')
        return
