"""Checks for volumes that may not bind, or not attach to the node of a scheduled pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey, claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.multi_attach import (
    AttachConflict,
    ClaimUsers,
    are_revisions,
    attach_conflicts,
    requires_attachment,
)
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import claim_awaiting_scheduler
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.control_plane.workloads.replacement_pods import is_replaced_after_termination
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import (
    CreatedPods,
    Disruptions,
    PlannedNodes,
    SettledCluster,
    SinglePod,
)
from kschedctl.diagnosis.findings.wording import listed
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import add_op, to_document
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.pods.replacement import running_pod
from kschedctl.simulation.recorded.start_wording import attached_elsewhere_wording, joining_advice
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.volumes.attachments import waiting_for_volumes
from kschedctl.simulation.volumes.provisioner_refusals import refused_claim_field, simulated_volume_name
from kschedctl.whatif.risks.effects import DisruptionKind

if TYPE_CHECKING:
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.whatif.simulate import SimulationResult

MULTI_ATTACH = register(
    "multi-attach",
    Stage.START,
    Weight.BLOCKER,
    "A pod's ReadWriteOnce volume is attached to another node. Uncertain if the other pod may go away, if only "
    "scores put both on one node, or if the input does not show whether the volume attaches.",
    "{} is in use on another node",
    "Give each pod its own PVC, use a ReadWriteMany volume, or keep the pods that share it on one node",
    excuse=Excuse.SHARED,
)
NEW_PVC_SHARED = register(
    "new-pvc-shared",
    Stage.START,
    Weight.NOTE,
    "Pods share a new ReadWriteOnce PVC. They go to one node while its volume is provisioned, but later pods may not.",
    "a later pod may be unable to mount {}",
)
RECREATE_STEP = (
    "At the cost of an outage, set the Deployment's strategy to Recreate, so that the old pod releases the volume "
    "first"
)
"""For a conflict that no simulated rollout shows. The search for fixes tests that change for the others."""
VOLUME_LIMITS_UNKNOWN = register(
    "volume-limits-unknown",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A new node without a CSINode may get more volumes than the existing nodes suggest that it can attach.",
    "volume limits were not checked",
    "Copy an existing node with like, or add a CSINode with the Node's name to the file of --add-node",
    can_change="yes",
    excuse=Excuse.SHARED,
)
PVC_NEVER_BOUND = register(
    "pvc-never-bound",
    Stage.START,
    Weight.BLOCKER,
    "A pod sets `nodeName`, so the scheduler never selects a node for its WaitForFirstConsumer PVC.",
    "{} would never be bound",
    "Replace nodeName with a nodeSelector on kubernetes.io/hostname",
    excuse=Excuse.SHARED,
)
PVC_NOT_PROVISIONED = register(
    "pvc-not-provisioned",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "No PV matches a WaitForFirstConsumer PVC, and its provisioner refuses its selector or access mode. "
    "Uncertain if the provisioner only probably refuses a new PVC, or if the input shows no sign of it.",
    "{} would get no volume",
    "Provide a PV that matches the PVC, or give the PVC another StorageClass",
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(CreatedPods)
def refused_claims(created: CreatedPods) -> Iterator[Finding]:
    """Report each workload's first PVC for which the scheduler selects a node, and then waits for a volume in vain."""
    cluster = created.session.cluster
    reported_owners = set[object]()
    for record in created.pods:
        owner = (record.namespace, record.pod.metadata.controller or record.pod.name)
        if not record.pod.spec.volumes or owner in reported_owners:
            continue
        source_pod = record.pod.source
        if created.simulator and cluster.pods.node[record.id] < 0:
            continue  # it has a cause already
        for use in claim_uses(record.pod):
            claim = cluster.objects.find(PersistentVolumeClaim, use.key.name, record.namespace)
            if claim and refused_claim_field(claim, cluster.objects):
                workloads = (
                    [created.simulator.api_state.workload_of(source_pod)] if created.simulator and source_pod else []
                )
                if finding := _not_provisioned(claim, created.session, workloads):
                    reported_owners.add(owner)
                    yield finding
                    break


def _not_provisioned(
    claim: PersistentVolumeClaim, session: Session, workloads: Sequence[WorkloadKey]
) -> Finding | None:
    """Return the finding for a PVC that its provisioner would refuse, unless an existing PV binds it."""
    from kschedctl.diagnosis.causes.volumes.refused_claims import (  # few PVCs need it
        has_matching_volume,
        provisioner_refusal,
    )

    cluster = session.cluster
    is_assumed = (claim.namespace, claim.name) in ClusterStorage.of(cluster).assumed.node_by_claim
    is_simulated = claim.spec.volume_name == simulated_volume_name(claim) and claim.status.phase != "Bound"
    if not (is_assumed or is_simulated) and (claim.spec.volume_name or has_matching_volume(claim, cluster.objects)):
        return None
    cause = provisioner_refusal(claim, cluster.objects)
    if cause is None or cause.storage_class.volume_binding_mode != "WaitForFirstConsumer":
        return None
    key = WorkloadKey("PersistentVolumeClaim", claim.namespace, claim.name)
    return PVC_NOT_PROVISIONED.finding(
        cause.text(),
        [key],
        place=session.admission_inputs.release.locate_field(key, tuple(cause.field.split("."))),
        evidence=cause.evidence(),
        next_step=cause.hint(),
        blocks=workloads,
        settings=cause.settings(),
        follows_state=bool(workloads),
    )


@runs_on(CreatedPods)
def claims_without_scheduler(created: CreatedPods) -> Iterator[Finding]:
    """Yield one finding per PVC that only pods with a `nodeName` use."""
    finding_by_claim: dict[tuple[str, str], Finding] = {}
    for pod_record in created.pods:
        if claim := claim_awaiting_scheduler(created.session.cluster, pod_record):
            source_pod = pod_record.pod.source
            simulator = created.simulator
            workloads = [simulator.api_state.workload_of(source_pod)] if simulator and source_pod else []
            finding_by_claim.setdefault((pod_record.namespace, claim), _never_bound(pod_record, claim, workloads))
    yield from finding_by_claim.values()


def _never_bound(pod_record: PodRecord, claim: str, workloads: Sequence[WorkloadKey]) -> Finding:
    return PVC_NEVER_BOUND.finding(
        f"{pod_record.full_name} sets nodeName, so its PVC {claim} is never bound",
        [WorkloadKey("PersistentVolumeClaim", pod_record.namespace, claim)],
        evidence=[
            "With volumeBindingMode WaitForFirstConsumer, a PVC stays Pending until the scheduler picks a node.",
            "A pod with nodeName bypasses the scheduler, so this one never starts.",
        ],
        blocks=workloads,
        settings=[Setting(path="/spec/nodeName", value=pod_record.pod.node_name)],
    )


@runs_on(CreatedPods)
def shared_volumes(created: CreatedPods) -> Iterator[Finding]:
    """Yield one finding per PVC that scheduled pods use on two nodes."""
    cluster = created.session.cluster
    simulator = created.simulator
    conflicts = attach_conflicts(cluster, created.pods)
    for conflict, *_ in group_pairs(
        ((conflict.pod.namespace, conflict.claim), conflict) for conflict in conflicts
    ).values():
        source_pod = conflict.pod.pod.source
        workloads = [simulator.api_state.workload_of(source_pod)] if simulator and source_pod else []
        # When copies are only counted, those on the volume's node can start and may be enough.
        attached_row = cluster.pods.node[conflict.holder.id]
        some_start = simulator is None and any(
            pod.pod.spec.volumes and cluster.pods.node[pod.id] == attached_row for pod in created.pods
        )
        finding = multi_attach(conflict, may_resolve=some_start, workloads=workloads)
        yield replace(finding, proposals=tuple(_joining_proposals(created, conflict)))


def _joining_proposals(created: CreatedPods, conflict: AttachConflict) -> list[Proposal]:
    """Propose a pod affinity to the workload that has the volume, if its selector matches just that one pod."""
    from kschedctl.whatif.template_proposals import template_proposals  # only a failure needs it

    key = created.workload_of(conflict.pod.pod)
    holder_key = created.workload_of(conflict.holder.pod)
    holder = created.session.cluster.objects.ownership.workload(holder_key)
    if key == holder_key or not isinstance(holder, Deployment | StatefulSet):
        return []
    if holder.spec.selector is None or replica_count(holder) != 1:
        return []
    term = {"labelSelector": to_document(holder.spec.selector), "topologyKey": HOSTNAME}
    operation = add_op(term, "spec", "affinity", "podAffinity", "requiredDuringSchedulingIgnoredDuringExecution", "-")
    consequence = "Use a separate PVC only if it does not need this data."
    instruction = f"Require the node of {holder_key.name} with a pod affinity"
    prerequisite = f"Let the pod use node {conflict.holder_node}"
    proposals = template_proposals(key, instruction, consequence, operation)
    return [replace(proposal, prerequisite=prerequisite) for proposal in proposals]


@runs_on(CreatedPods)
def volumes_shared_by_chance(created: CreatedPods) -> Iterator[Finding]:
    """Name the PVCs whose pods are together only by their scores, which depend on when other pods come and go."""
    if created.simulator is None or len(created.pods) < 2:
        return
    users = ClaimUsers(created.session.cluster)
    by_class = {pod.pod_class.index: pod for pod in created.pods if pod.pod.spec.volumes}
    for claim, pod in {claim: pod for pod in by_class.values() if (claim := users.shared_claim(pod))}.items():
        affinity = pod.pod.spec.affinity
        if pod.pod.source is None or pod.pod.node_name or (affinity and affinity.pod_affinity):
            continue
        if (node_count := _feasible_node_count(created.session, pod)) > 1:
            yield MULTI_ATTACH.finding(
                f"PVC {claim.name} is ReadWriteOnce, and no rule keeps the pods that share it on one node",
                [WorkloadKey("PersistentVolumeClaim", *claim)],
                evidence=[f"{pod.full_name} fits on {node_count} nodes, but can start on only one (Multi-Attach)."],
                weight=Weight.UNKNOWN,
                blocks=[created.simulator.api_state.workload_of(pod.pod.source)],
            )
        elif claim in ClusterStorage.of(created.session.cluster).assumed.node_by_claim:
            yield from _shared_while_provisioning(created.simulator, claim, pod)


def _shared_while_provisioning(simulator: Simulator, claim: ClaimKey, pod: PodRecord) -> Iterator[Finding]:
    """Report a PVC whose selected node keeps its pods together, which ends once the PVC is bound."""
    with simulator.fork() as fork:
        fork.api_state.commit_claims()
        fork.sync()
        node_count = _feasible_node_count(fork.session, pod)
    if node_count > 1:
        key = WorkloadKey("PersistentVolumeClaim", *claim)
        yield NEW_PVC_SHARED.finding(
            f"the pods that share ReadWriteOnce PVC {key.full_name} can run on only one node, and a later one "
            "may not start",
            [key],
            evidence=[
                "The first pods all go to the node for which the volume is provisioned.",
                f"After that, a new pod can go to any of {node_count} nodes, as in the next rollout (Multi-Attach).",
            ],
            next_step=MULTI_ATTACH.next_step,
            place=simulator.session.admission_inputs.release.locate_field(key, ("spec", "accessModes")),
        )


def _feasible_node_count(session: Session, pod: PodRecord) -> int:
    with session.deciding(pod) as decision:
        return 0 if decision.feasible is None else len(decision.feasible)


@runs_on(SinglePod)
def shared_volume_of_pod(single_pod: SinglePod) -> Iterator[Finding]:
    """Check the selected node, to which the pod is not bound."""
    decision = single_pod.decision
    if decision is None or (node_row := decision.selected) is None:
        return
    cluster = decision.cluster
    # An extender can select a node that does not exist.
    if node_row < cluster.nodes.count and (conflict := ClaimUsers(cluster).conflict(decision.pod, node_row)):
        # The pod of a manifest may replace the other one, and kube-scheduler may take another of the tied nodes.
        may_resolve = single_pod.may_replace_pods or cluster.pods.node[conflict.holder.id] in decision.ties
        yield multi_attach(conflict, may_resolve=may_resolve)


def multi_attach(
    conflict: AttachConflict, *, may_resolve: bool = False, workloads: Sequence[WorkloadKey] = ()
) -> Finding:
    """Return the finding for a conflict. It has `workloads` if their controllers were simulated."""
    is_certain = conflict.is_certain and not may_resolve
    rollout_step = "" if is_certain and workloads else RECREATE_STEP
    is_in_rollout = are_revisions(conflict.pod, conflict.holder)
    finding = MULTI_ATTACH.finding(
        f"PVC {conflict.pod.namespace}/{conflict.claim} is ReadWriteOnce, but pods on two nodes need it",
        [WorkloadKey("PersistentVolumeClaim", conflict.pod.namespace, conflict.claim)],
        evidence=[
            f"It is in use by {conflict.holder.full_name} on {conflict.holder_node}.",
            f"{conflict.pod.full_name} goes to {conflict.node}, and cannot attach it until that pod terminates "
            "(Multi-Attach).",
        ],
        weight=blocker_if(is_certain),
        blocks=workloads,
        next_step=rollout_step if is_in_rollout else joining_advice(conflict),
        settings=[Setting(path="/spec/strategy")] if is_in_rollout else (),
    )
    if not (is_in_rollout and is_certain and workloads):
        return finding
    words = attached_elsewhere_wording(
        conflict.claim, conflict.node, conflict.holder.full_name, conflict.holder_node, is_rollout=True
    )
    return replace(
        finding, message=words.reason, evidence=words.evidence, alternative=words.alternative, follows_state=True
    )


@runs_on(Disruptions)
def separated_volume_users(disruptions: Disruptions) -> Iterator[Finding]:
    """Repeat the trials that move pods which share a volume. Those trials ask only whether pods are scheduled."""
    survival = disruptions.survival
    if not (survival.is_required or disruptions.drains):
        return
    for node in ClaimUsers(disruptions.result.session.cluster).nodes_with_shared_claims():
        from kschedctl.whatif.risks.disruption import Disruption

        is_drained = any(drained.name == node for drained in disruptions.drained_nodes)
        if not is_drained and not (survival.is_required and survival.mode is FailMode.GONE):
            continue
        with disruptions.result.simulator.fork() as fork:
            Disruption(DisruptionKind.DRAIN if is_drained else DisruptionKind.NODE_LOSS, (node,)).simulate(fork)
            conflicts = waiting_for_volumes(fork.session, (pod for pod in fork.tasks if pod.running_on))
        selected = disruptions.restarted
        for pod, conflict in conflicts.items():
            # The trials of `check` report the certain ones as risks.
            if selected is None or (pod.workload in selected and not conflict.is_certain):
                finding = multi_attach(conflict, workloads=[pod.workload])
                yield replace(finding, message=f"without {node}, {finding.message}")
                break


@runs_on(Disruptions)
def volumes_of_unreachable_nodes(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the replacement pods whose volume stays attached, because the old pod never finishes terminating."""
    from kschedctl.simulation.nodes.lifecycle import UNREACHABLE_NO_EXECUTE, tolerates_forever

    if not disruptions.survival.is_required or disruptions.survival.mode is not FailMode.UNREACHABLE:
        return
    cluster_state = disruptions.result.session.cluster
    api_state = disruptions.result.api_state
    claim_users = ClaimUsers(cluster_state)
    claim_by_pod = dict[str, WorkloadKey]()
    for record in disruptions.displaced:
        if (
            record.pod_class.controller is not None
            and not tolerates_forever(record.pod.spec, UNREACHABLE_NO_EXECUTE)
            and (conflict := claim_users.conflict(record, -1))
            and not is_replaced_after_termination(running_pod(record.pod, ""), api_state.find)
        ):
            claim_by_pod[record.full_name] = WorkloadKey("PersistentVolumeClaim", record.namespace, conflict.claim)
    if claim_by_pod:
        claims = claim_by_pod.values()
        yield MULTI_ATTACH.finding(
            f"the ReadWriteOnce volume of {listed(sorted(claim_by_pod))} stays attached to the unreachable node",
            sorted(set(claims)),
            evidence=["A replacement pod cannot start until it is detached (Multi-Attach)."],
            next_step="Have failed nodes deleted, or tainted node.kubernetes.io/out-of-service, once they are "
            "powered off",
            weight=blocker_if(any(requires_attachment(cluster_state, key.namespace, key.name) for key in claims)),
        )


@runs_on(SettledCluster)
def volumes_on_added_nodes(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Check the nodes that changes and autoscalers add."""
    return _unknown_attach_limit(settled_cluster.result)


@runs_on(PlannedNodes)
def volumes_on_planned_nodes(planned_nodes: PlannedNodes) -> Iterator[Finding]:
    """Check the nodes that a search adds."""
    return _unknown_attach_limit(planned_nodes.result)


@runs_on(Disruptions)
def volumes_after_failures(disruptions: Disruptions) -> Iterator[Finding]:
    """Check the new nodes again, since a spare one gets its volumes only when another fails."""
    if (survival := disruptions.survival).is_required:
        yield from _unknown_attach_limit(disruptions.result, survival.nodes, survival.zones)


def _unknown_attach_limit(result: SimulationResult, lost_nodes: int = 0, lost_zones: int = 0) -> Iterator[Finding]:
    """Limits depend on the instance type, so those of other nodes raise a doubt, and never prove a failure."""
    from kschedctl.diagnosis.findings.new_node_volumes import NewNodeVolumes

    volumes = NewNodeVolumes(result)
    if excess := volumes.first_excess():
        amount = f"gets {excess.count} volumes of {excess.driver}"
    elif (lost_nodes or lost_zones) and (excess := volumes.first_excess(lost_nodes, lost_zones)):
        amount = f"may get {excess.count} volumes of {excess.driver} after a failure"
    else:
        return
    yield VOLUME_LIMITS_UNKNOWN.finding(
        f"new node {excess.node} {amount}, but its attach limit is unknown",
        evidence=[f"Judging by the existing nodes, it may be as low as {excess.limit}."],
    )
