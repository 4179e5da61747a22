"""What a simulated cluster has lost since it was loaded: PVCs, bare pods, the work of Jobs, and availability.

Losses follow from the pods that have stopped and the objects that were deleted, whichever change or controller did it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, pod_ordinal
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, Store, pod_key
from kschedctl.sources.snapshots.stored_kinds import writer_release

_FIRST_RELEASE_WITH_POLICIES: Final = (0, 10, 0)
_UNKNOWN_POLICY: Final = "this snapshot is too old to show the StatefulSet's retention policy"
_LOSS_BY_RECLAIM_POLICY: Final = {"Retain": LossKind.CLAIM, "Delete": LossKind.DATA, "Recycle": LossKind.DATA}


def lost_claims(state: ApiState, leaving: Iterable[Pod] = ()) -> Iterator[ChangeLoss]:
    """Yield the bound PVCs that are deleted once the `leaving` pods have stopped too."""
    loaded = state.loaded
    stopped = state.stopped_pods | {pod_key(pod): pod for pod in leaving}
    reasons = dict(_deleted_by_retention_policy(state))
    for candidate in loaded.all(PersistentVolumeClaim) if stopped or state.deleted_objects else ():
        if (own_reason := _deletion_reason(candidate, state, stopped)) is not None:
            reasons[candidate.namespace, candidate.name] = own_reason
    for (namespace, name), reason in reasons.items():
        claim = loaded.find(PersistentVolumeClaim, name, namespace)
        if claim is None:  # The input lacks the PVC of a running pod.
            yield ChangeLoss(LossKind.POSSIBLE_DATA, f"{namespace}/{name}", reason)
        elif claim.spec.volume_name and claim.status.phase not in ("Pending", "Lost"):
            volume_name = claim.spec.volume_name
            volume = state.find(PersistentVolume, volume_name) or loaded.find(PersistentVolume, volume_name)
            policy = volume.spec.persistent_volume_reclaim_policy if volume and reason != _UNKNOWN_POLICY else ""
            kind = _LOSS_BY_RECLAIM_POLICY.get(policy, LossKind.POSSIBLE_DATA)
            yield ChangeLoss(kind, claim.full_name, reason, volume_name)


def _deletion_reason(claim: PersistentVolumeClaim, state: ApiState, stopped: Mapping[Key, Pod]) -> str | None:
    """Return why a PVC goes, or None if it stays. The reason is empty if a change names the PVC itself."""
    deleted = state.deleted_objects
    owners = [WorkloadKey(owner.kind, claim.namespace, owner.name) for owner in claim.metadata.owner_references]
    stopped_owners = {owner: pod for owner in owners if owner.kind == "Pod" and (pod := stopped.get(owner[1:]))}
    uses = (use for pod in stopped_owners.values() for use in claim_uses(pod))
    if any(use.ephemeral and use.key.name == claim.name for use in uses):
        return None  # An ephemeral volume is meant to end with its pod.
    if key_of(claim) in state.replaced_by_release:
        return "the release deletes that PVC before it creates it again"
    if key_of(claim) in deleted:
        return ""
    for key in (
        WorkloadKey("Namespace", "", claim.namespace),
        WorkloadKey("PersistentVolume", "", claim.spec.volume_name),
    ):
        if key in deleted:
            return f"{key.kind} {key.name} is deleted"
    # The garbage collector waits for the last owner.
    if owners and all(owner in stopped_owners or _deletes_dependents(owner, state) for owner in owners):
        return f"its owner, {owners[0].kind} {owners[0].name}, is deleted"
    holders = claim_holders(claim, state.loaded.pods_in(claim.namespace)) if claim.metadata.deletion_timestamp else []
    if holders and all(pod_key(pod) in stopped for pod in holders):
        return "that PVC is terminating, and stays only while a pod uses it"
    return None


def claim_holders(claim: PersistentVolumeClaim, pods: Iterable[Pod]) -> list[Pod]:
    """Return the pods for which the pvc-protection finalizer keeps a PVC. Pending pods do not count."""
    key = (claim.namespace, claim.name)
    return [pod for pod in pods if pod.spec.node_name and any(use.key == key for use in claim_uses(pod))]


def _deletes_dependents(owner: WorkloadKey, state: ApiState) -> bool:
    """Return whether an owner is deleted with its PVCs. A StatefulSet gives them up if its policy becomes Retain."""
    deleted = state.deleted_objects.get(owner)
    policy = deleted.spec.persistent_volume_claim_retention_policy if isinstance(deleted, StatefulSet) else None
    return deleted is not None and (policy is None or policy.when_deleted == "Delete")


def _deleted_by_retention_policy(state: ApiState) -> Iterator[tuple[Key, str]]:
    """Yield the PVCs that StatefulSets delete with their replicas, each with the reason."""
    for old in state.loaded.all(StatefulSet):
        deleted = state.deleted_objects.get(key_of(old))
        new = deleted or state.find(StatefulSet, old.name, old.namespace)
        if not isinstance(new, StatefulSet) or (new is old and not deleted):
            continue
        # An apply may keep a policy that the manifest omits.
        policy = new.spec.persistent_volume_claim_retention_policy or old.spec.persistent_volume_claim_retention_policy
        if policy and (policy.when_deleted if deleted else policy.when_scaled) == "Delete":
            reason = f"StatefulSet {old.name} has {'whenDeleted' if deleted else 'whenScaled'}: Delete"
        elif policy is None and not deleted and _predates_policies(state):  # whenDeleted shows in the PVCs' owners
            reason = _UNKNOWN_POLICY
        else:
            continue
        pods = state.loaded.pods_of(old)
        bound = {pod_ordinal(pod.name) for pod in pods if pod.spec.node_name}
        for ordinal in sorted({*desired_ordinals(old), *(pod_ordinal(pod.name) for pod in pods)}):
            if deleted or ordinal not in desired_ordinals(new):
                for template in old.spec.volume_claim_templates:
                    name = f"{template.name}-{old.name}-{ordinal}"
                    if ordinal in bound or state.loaded.find(PersistentVolumeClaim, name, old.namespace):
                        yield (old.namespace, name), reason


def _predates_policies(state: ApiState) -> bool:
    headers = state.admission_inputs.cluster.headers if state.admission_inputs else ()
    return any(release < _FIRST_RELEASE_WITH_POLICIES for release in filter(None, map(writer_release, headers)))


def lost_work(store: Store, stopped: Iterable[Pod]) -> Iterator[ChangeLoss]:
    """Yield the bare pods among some pods that stop, and the Jobs of the others."""
    for pod in stopped:
        if _is_on_working_node(store, pod) and not (pod.is_terminating or pod.is_terminal):
            owner = pod.metadata.controller
            if owner is None:
                yield ChangeLoss(LossKind.POD, pod.full_name)
            elif owner.kind == "Job" and pod.status.phase != "Pending":  # It has no progress before it starts.
                yield ChangeLoss(LossKind.JOB_PROGRESS, f"{pod.namespace}/{owner.name}")


def outages(store: Store, stopped: Mapping[Key, Pod]) -> Iterator[ChangeLoss]:
    """Yield the workloads that have no ready pod if some pods stop at the same time."""
    served = (pod for pod in stopped.values() if (owner := pod.metadata.controller) and owner.kind != "Job")
    for workload in set(map(store.workload_of, served)):
        pods = running_pods(store, workload)
        if pods and all(pod_key(pod) in stopped for pod in pods):
            yield ChangeLoss(LossKind.OUTAGE, workload.full_name)


def running_pods(store: Store, workload: WorkloadKey) -> list[Pod]:
    """Return the pods of a workload that are ready, on nodes that work."""
    return [pod for pod in store.descendant_pods(workload) if is_ready(pod) and _is_on_working_node(store, pod)]


def _is_on_working_node(store: Store, pod: Pod) -> bool:
    """A user with rights in one namespace sees no Nodes, so a bound pod then counts as running."""
    node = store.find(Node, pod.spec.node_name)
    return not node.is_down if node else bool(pod.spec.node_name) and not store.has_any(Node)
