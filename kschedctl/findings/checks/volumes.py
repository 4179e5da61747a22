"""Checks for volumes that may not bind, or not attach to the node of a scheduled pod."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress

from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import CreatedPods, Disruptions, PlannedNodes, SettledCluster, SinglePod
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.objects.storage import CsiNode
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.volumes.attachments import AttachmentError, attachable_volumes
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.scheduler.volumes.csi_migration import COUNTED_PLUGINS
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers, are_revisions, requires_attachment
from kschedctl.scheduler.volumes.unscheduled_claims import claim_awaiting_scheduler
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.replacement_pods import is_replaced_after_termination

MULTI_ATTACH = register(
    "multi-attach",
    Stage.START,
    Weight.BLOCKER,
    "A pod's ReadWriteOnce volume is attached to another node. Uncertain if the other pod may go away, or if the "
    "input does not show whether the volume attaches.",
    "{} is in use on another node",
    "Give each pod its own PVC, use a ReadWriteMany volume, or keep the pods that share it on one node",
)
RECREATE_STEP = (
    "Set the Deployment's strategy to Recreate, so that the old pod releases the volume first (a short outage)"
)
VOLUME_LIMITS_UNKNOWN = register(
    "volume-limits-unknown",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Pods with PVCs are placed on new nodes whose attachment limits are unknown.",
    "volume limits were not checked",
)
PVC_NEVER_BOUND = register(
    "pvc-never-bound",
    Stage.START,
    Weight.BLOCKER,
    "A pod sets `nodeName`, so the scheduler never selects a node for its WaitForFirstConsumer PVC.",
    "{} would never be bound",
    "Replace nodeName with a nodeSelector on kubernetes.io/hostname",
)


@runs_on(CreatedPods)
def claims_without_scheduler(created: CreatedPods) -> Iterator[Finding]:
    """Yield one finding per PVC that only pods with a `nodeName` use."""
    finding_by_claim: dict[tuple[str, str], Finding] = {}
    for pod_record in created.pods:
        if claim := claim_awaiting_scheduler(created.session.cluster, pod_record):
            source_pod, simulator = pod_record.pod.source, created.simulator
            workloads = [simulator.api_state.workload_of(source_pod)] if simulator and source_pod else []
            finding_by_claim.setdefault((pod_record.namespace, claim), _never_bound(pod_record, claim, workloads))
    yield from finding_by_claim.values()


def _never_bound(pod_record: PodRecord, claim: str, workloads: Sequence[WorkloadKey]) -> Finding:
    return PVC_NEVER_BOUND.finding(
        f"{pod_record.full_name} sets nodeName and bypasses the scheduler, so its PVC {claim}, which has "
        "volumeBindingMode WaitForFirstConsumer, stays Pending and the pod never starts",
        [WorkloadKey("PersistentVolumeClaim", pod_record.namespace, claim)],
        blocks=workloads,
    )


@runs_on(CreatedPods)
def shared_volumes(created: CreatedPods) -> Iterator[Finding]:
    """Yield one finding per PVC that scheduled pods use on two nodes."""
    cluster = created.session.cluster
    node_rows = cluster.pods.node
    pods_with_volumes = [record for record in created.pods if record.pod.spec.volumes and node_rows[record.id] >= 0]
    if not pods_with_volumes:
        return
    claim_users, reported_claims = ClaimUsers(cluster), set[tuple[str, str]]()
    for record in pods_with_volumes:
        node_row = int(node_rows[record.id])
        conflict = claim_users.attached_elsewhere(record, node_row)
        if conflict is not None and (record.namespace, conflict[0]) not in reported_claims:
            reported_claims.add((record.namespace, conflict[0]))
            source_pod, simulator = record.pod.source, created.simulator
            workloads = [simulator.api_state.workload_of(source_pod)] if simulator and source_pod else []
            # When copies are only counted, those on the volume's node can start and may be enough.
            attached_row = node_rows[conflict[1].id]
            some_start = simulator is None and any(node_rows[other.id] == attached_row for other in pods_with_volumes)
            yield multi_attach(record, node_row, cluster, *conflict, may_resolve=some_start, workloads=workloads)


@runs_on(SinglePod)
def shared_volume_of_pod(single_pod: SinglePod) -> Iterator[Finding]:
    """Check the selected node, to which the pod is not bound."""
    decision = single_pod.decision
    if decision is None or (node_row := decision.selected) is None:
        return
    cluster, record = decision.cluster, decision.pod
    # An extender can select a node that does not exist.
    has_claims = node_row < cluster.nodes.count and any(
        volume.persistent_volume_claim for volume in record.pod.spec.volumes
    )
    if has_claims and (conflict := ClaimUsers(cluster).attached_elsewhere(record, node_row)):
        # The pod of a manifest may replace the other one, and kube-scheduler may take another of the tied nodes.
        may_resolve = single_pod.may_replace_pods or cluster.pods.node[conflict[1].id] in decision.ties
        yield multi_attach(record, node_row, cluster, *conflict, may_resolve=may_resolve)


def multi_attach(
    pod: PodRecord,
    node_row: int,
    cluster_state: ClusterState,
    claim: str,
    claim_user: PodRecord,
    *,
    may_resolve: bool = False,
    workloads: Sequence[WorkloadKey] = (),
) -> Finding:
    """Describe a pod on the node in `node_row` whose PVC is in use by a pod on another node."""
    from kschedctl.simulation.nodes import is_unreachable

    attached_node = cluster_state.nodes.objects[int(cluster_state.pods.node[claim_user.id])]
    is_leaving = claim_user.pod.is_terminating and not is_unreachable(attached_node)
    needs_attachment = requires_attachment(cluster_state, pod.namespace, claim)
    return MULTI_ATTACH.finding(
        f"PVC {claim} is ReadWriteOnce and in use by {claim_user.full_name} on {attached_node.name}: "
        f"kube-scheduler places {pod.full_name} on {cluster_state.nodes.names[node_row]}, "
        "where its volume cannot be attached until that pod terminates (Multi-Attach)",
        [WorkloadKey("PersistentVolumeClaim", pod.namespace, claim)],
        weight=blocker_if(bool(needs_attachment) and not (may_resolve or is_leaving)),
        blocks=workloads,
        next_step=RECREATE_STEP if are_revisions(pod, claim_user) else "",
    )


@runs_on(Disruptions)
def volumes_of_unreachable_nodes(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the replacement pods whose volume stays attached, because the old pod never finishes terminating."""
    from kschedctl.simulation.nodes import UNREACHABLE_NO_EXECUTE, tolerates_forever

    if not disruptions.survival.is_required or disruptions.survival.mode is not FailMode.UNREACHABLE:
        return
    cluster_state, api_state = disruptions.result.session.cluster, disruptions.result.api_state
    claim_users, claim_by_pod = ClaimUsers(cluster_state), dict[str, WorkloadKey]()
    for record in disruptions.displaced:
        if (
            record.pod_class.controller is not None
            and not tolerates_forever(record.pod.spec, UNREACHABLE_NO_EXECUTE)
            and (conflict := claim_users.attached_elsewhere(record, -1))
            and not is_replaced_after_termination(running_pod(record.pod, ""), api_state.find)
        ):
            claim_by_pod[record.full_name] = WorkloadKey("PersistentVolumeClaim", record.namespace, conflict[0])
    if claim_by_pod:
        claims = claim_by_pod.values()
        yield MULTI_ATTACH.finding(
            f"a replacement for {format_names(sorted(claim_by_pod))} cannot start while its ReadWriteOnce volume is "
            "attached to the unreachable node (Multi-Attach)",
            sorted(set(claims)),
            weight=blocker_if(any(requires_attachment(cluster_state, key.namespace, key.name) for key in claims)),
        )


@runs_on(SettledCluster)
def exceeded_attach_limits(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Name an added node without a CSINode that gets more volumes than an existing node may attach.

    Limits can depend on the instance type, so those of other nodes do not prove a failure.
    """
    if settled_cluster.further.new_nodes and not settled_cluster.is_preparation:
        return  # `attach_limits` covers the nodes that a search added
    api_state, cluster = settled_cluster.result.api_state, settled_cluster.result.session.cluster
    limits: dict[str, int] = {}
    for csi_node in api_state.loaded.all(CsiNode):
        for driver in csi_node.spec.drivers:
            if driver.allocatable is not None and (limit := driver.allocatable.count):
                limits[driver.name] = min(limit, limits.get(driver.name, limit))
    for node in api_state.all(Node) if limits else ():
        if api_state.loaded.find(Node, node.name) or api_state.find(CsiNode, node.name):
            continue
        row, catalog = cluster.row_of(node.name), ClusterStorage.of(cluster).catalog
        driver_by_volume: dict[str, str] = {}
        for pod_id in () if row is None else cluster.usage.pods[row]:
            with suppress(AttachmentError):
                pod = cluster.pods.records[pod_id].pod
                driver_by_volume |= attachable_volumes(pod, catalog, COUNTED_PLUGINS, strict=False)
        for name, count in sorted(Counter(driver_by_volume.values()).items()):
            if count > limits.get(name, count):
                yield VOLUME_LIMITS_UNKNOWN.finding(
                    f"new node {node.name} gets {count} volumes of {name}, but its attach limit is unknown "
                    f"(the lowest on existing nodes is {limits[name]})",
                    next_step="Add a CSINode with the Node's name to the node file, or copy a node with like=NODE",
                )
                return


@runs_on(PlannedNodes)
def attach_limits(planned_nodes: PlannedNodes) -> Iterator[Finding]:
    """Name the added nodes that got pods with PVCs but have no CSINode, in a cluster that has CSINodes."""
    api_state = planned_nodes.result.api_state
    nodes_without_limits = {
        tracked_pod.node
        for tracked_pod in api_state.tracked_pods
        if tracked_pod.node
        and api_state.loaded.find(Node, tracked_pod.node) is None
        and api_state.find(CsiNode, tracked_pod.node) is None
        and any(volume.persistent_volume_claim or volume.ephemeral for volume in tracked_pod.pod.spec.volumes)
    }
    if nodes_without_limits and api_state.all(CsiNode):
        yield VOLUME_LIMITS_UNKNOWN.finding(
            f"volume attachment limits were not checked on {format_names(sorted(nodes_without_limits))}; "
            "to check them, base the node type on an existing node with like: NODE"
        )
