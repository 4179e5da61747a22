"""Checks for volumes that may not attach to the node of a scheduled pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    CreatedPods,
    Disruptions,
    PlannedNodes,
    SinglePod,
)
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.objects.storage import CsiNode
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers, requires_attachment
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import UNREACHABLE_NO_EXECUTE, is_unreachable, tolerates_forever
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.replacement_pods import is_replaced_after_termination

MULTI_ATTACH = register(
    "multi-attach",
    Stage.START,
    Weight.BLOCKER,
    "A pod's ReadWriteOnce volume is attached to another node. An unknown if the other pod may go away, or if the "
    "input does not show whether the volume attaches.",
    "{} is in use on another node",
    "Give each pod its own PVC, use a ReadWriteMany volume, or keep the pods that share it on one node",
)
VOLUME_LIMITS_UNKNOWN = register(
    "volume-limits-unknown",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A plan puts pods with PVCs on new nodes whose attachment limits are unknown.",
    "volume limits were not checked",
)


@runs_on(CreatedPods)
def shared_volumes(new: CreatedPods) -> Iterator[Finding]:
    """Yield one finding per PVC that scheduled pods use on two nodes."""
    state = new.session.cluster
    mounting = [record for record in new.pods if record.pod.spec.volumes and state.pods.node[record.id] >= 0]
    users, reported = ClaimUsers(state) if mounting else None, set[tuple[str, str]]()
    for record in mounting:
        row = int(state.pods.node[record.id])
        conflict = users.attached_elsewhere(record, row) if users else None
        if conflict is not None and (record.namespace, conflict[0]) not in reported:
            reported.add((record.namespace, conflict[0]))
            source, simulator = record.pod.source, new.simulator
            workloads = [simulator.api_state.workload_of(source)] if simulator and source else []
            # When copies are only counted, those on the volume's node can start and may be enough.
            node = state.pods.node[conflict[1].id]
            some_start = simulator is None and any(state.pods.node[copy.id] == node for copy in mounting)
            yield multi_attach(record, row, state, *conflict, may_resolve=some_start, workloads=workloads)


@runs_on(SinglePod)
def shared_volume_of_pod(single: SinglePod) -> Iterator[Finding]:
    """Check the selected node, to which the pod is not bound."""
    decision = single.decision
    if decision is None or (row := decision.selected) is None:
        return
    state, record = decision.cluster, decision.pod
    # An extender can select a node that does not exist.
    has_claims = row < state.nodes.count and any(v.persistent_volume_claim for v in record.pod.spec.volumes)
    if has_claims and (conflict := ClaimUsers(state).attached_elsewhere(record, row)):
        # The pod of a manifest may replace the other one, and kube-scheduler may take another of the tied nodes.
        may_resolve = single.may_replace_pods or state.pods.node[conflict[1].id] in decision.ties
        yield multi_attach(record, row, state, *conflict, may_resolve=may_resolve)


def multi_attach(
    pod: PodRecord,
    row: int,
    state: ClusterState,
    claim: str,
    user: PodRecord,
    *,
    may_resolve: bool = False,
    workloads: Sequence[WorkloadKey] = (),
) -> Finding:
    """Describe a pod on the node in `row` whose PVC is in use by a pod on another node."""
    other = state.nodes.objects[int(state.pods.node[user.id])]
    is_leaving = user.pod.is_terminating and not is_unreachable(other)
    attaches = requires_attachment(state, pod.namespace, claim)
    return MULTI_ATTACH.finding(
        f"PVC {claim} is ReadWriteOnce and in use by {user.full_name} on {other.name}: kube-scheduler places "
        f"{pod.full_name} on {state.nodes.names[row]}, where its volume cannot be attached until that pod "
        "terminates (Multi-Attach)",
        [WorkloadKey("PersistentVolumeClaim", pod.namespace, claim)],
        weight=blocker_if(bool(attaches) and not (may_resolve or is_leaving)),
        blocks=workloads,
    )


@runs_on(Disruptions)
def volumes_of_unreachable_nodes(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the replacement pods whose volume stays attached, because the old pod never finishes terminating."""
    if not disruptions.survival.is_required or disruptions.survival.mode is not FailMode.UNREACHABLE:
        return
    state, world = disruptions.result.session.cluster, disruptions.result.api_state
    users, claims = ClaimUsers(state), dict[str, WorkloadKey]()
    for record in disruptions.displaced:
        if (
            record.pod_class.controller is not None
            and not tolerates_forever(record.pod.spec, UNREACHABLE_NO_EXECUTE)
            and (conflict := users.attached_elsewhere(record, -1))
            and not is_replaced_after_termination(running_pod(record.pod, ""), world.find)
        ):
            claims[record.full_name] = WorkloadKey("PersistentVolumeClaim", record.namespace, conflict[0])
    if claims:
        yield MULTI_ATTACH.finding(
            f"a replacement for {format_names(sorted(claims))} cannot start while its ReadWriteOnce volume is "
            "attached to the unreachable node (Multi-Attach)",
            sorted(set(claims.values())),
            weight=blocker_if(
                any(requires_attachment(state, key.namespace, key.name) for key in claims.values())
            ),
        )


@runs_on(PlannedNodes)
def attach_limits(planned: PlannedNodes) -> Iterator[Finding]:
    """Name the added nodes that got pods with PVCs but have no CSINode, in a cluster that has CSINodes."""
    world = planned.result.api_state
    nodes = {
        task.node
        for task in world.tracked_pods
        if task.node
        and world.loaded.find(Node, task.node) is None
        and world.find(CsiNode, task.node) is None
        and any(volume.persistent_volume_claim or volume.ephemeral for volume in task.pod.spec.volumes)
    }
    if nodes and world.all(CsiNode):
        yield VOLUME_LIMITS_UNKNOWN.finding(
            f"volume attachment limits were not checked on {format_names(sorted(nodes))}; "
            "to check them, base the node type on an existing node with like: NODE"
        )
