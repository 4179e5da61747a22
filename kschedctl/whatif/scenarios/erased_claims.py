"""Find the data that a release erases, although its application goes on."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind, worst_first
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.losses import lost_claims
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.garbage_collector import owners_of
from kschedctl.whatif.scenarios.owner_deletions import Cascade, find_cascades, lost_with
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, applicable_changes, simulate


class ErasedClaim(NamedTuple):
    """A PVC whose data is erased, or may be.

    Attributes:
        loss: The PVC.
        evidence: A clause on why its data seems to be needed. Empty if the release just removes its application.
        cascade: The deletion that takes it, unless the PVC or its owner is simply pruned.
    """

    loss: ChangeLoss
    evidence: str
    cascade: Cascade | None = None


def erased_by_release(result: SimulationResult) -> list[ErasedClaim]:
    """Return the PVCs whose data a release erases, with the certain losses first."""
    cascades = result.cached(find_cascades)
    losses = lost_claims(result.api_state, result.leaving_pods)
    causes: dict[str, tuple[ChangeLoss, Cascade | None]] = {loss.name: (loss, None) for loss in losses}
    for cascade in cascades if result.api_state.loaded.has_any(PersistentVolumeClaim) else ():
        for loss in lost_with(cascade, result):
            if cascade.is_certain:
                causes[loss.name] = loss, cascade
            elif loss.destroys_data:
                causes.setdefault(loss.name, (replace(loss, kind=LossKind.POSSIBLE_DATA), cascade))
    removed = {key for cascade in cascades for key in cascade.removed}
    erased = []
    for loss in worst_first(loss for loss, _ in causes.values() if loss.destroys_data):
        _, cause = causes[loss.name]
        erased.append(ErasedClaim(loss, _why_needed(loss, result, cause, removed), cause))
    requested = _deleted_by_changes(result) if any(claim.evidence for claim in erased) else set()
    return [claim for claim in erased if claim.loss.name not in requested]


def _why_needed(
    loss: ChangeLoss, result: SimulationResult, cascade: Cascade | None, removed: Collection[WorkloadKey]
) -> str:
    """`removed` are the workloads that the release removes, although its simulation still has them."""
    state = result.api_state
    namespace, _, name = loss.name.partition("/")
    for user in _remaining_users(state, namespace, name, removed):
        return f"{user.in_words} still mounts PVC {name}"
    if cascade and (kept := _unasked_deletion(state.loaded, namespace, name, cascade)):
        return f"the change does not remove {kept}"
    for manifest in result.spec.manifests:
        if manifest.namespace == namespace and (new_name := _new_claim(manifest, state.loaded)):
            return f"the release adds PVC {namespace}/{new_name}, as a rename does, but moves no data to it"
    for user in _former_users(state.loaded, namespace, name):
        if successor := ("" if user in removed else _going_on(user, name, state)) or _moved(user, result):
            return successor
    return ""


def _unasked_deletion(loaded: Store, namespace: str, name: str, cascade: Cascade) -> str:
    """Name the PVC, its owner or its Namespace, if the release deletes that without removing it."""
    claim = loaded.find(PersistentVolumeClaim, name, namespace)
    titles = {WorkloadKey("PersistentVolumeClaim", namespace, name): f"the manifest of PVC {name}"}
    titles |= {owner.key: owner.key.in_words for owner in (owners_of(claim) if claim else ())}
    titles[WorkloadKey("Namespace", "default", namespace)] = f"what is in Namespace {namespace}"
    return next((titles[key] for key in titles if key in cascade.unasked_keys), "")


def _going_on(user: WorkloadKey, claim_name: str, state: ApiState) -> str:
    """Say so if a workload, or one of another kind that takes its name, keeps the replica that has mounted a PVC."""
    old = state.loaded.ownership.workload(user)
    for workload in _workloads_in(state, user.namespace):
        if workload.name == user.name and old and _keeps_replica(old, workload, claim_name):
            return f"{workload_key(workload).in_words} goes on without PVC {claim_name}"
    return ""


def _moved(user: WorkloadKey, result: SimulationResult) -> str:
    """Say so if the release adds a workload in another namespace."""
    loaded = result.api_state.loaded
    for key in (user_facing_key(obj) for obj in result.spec.manifests if isinstance(obj, WORKLOAD_TYPES)):
        is_elsewhere = (key.kind, key.name) == (user.kind, user.name) and key.namespace != user.namespace
        if is_elsewhere and not (loaded.ownership.workload(key) or any(loaded.descendant_pods(key))):
            return f"the release adds {key.in_words}, as a move does, but moves no data to it"
    return ""


def _keeps_replica(old: Workload, new: Workload, claim_name: str) -> bool:
    """A StatefulSet's own PVCs belong to one replica each, and any other PVC to all replicas."""
    if isinstance(old, StatefulSet) and isinstance(new, StatefulSet) and claim_name in _template_claims(old):
        return int(claim_name.rpartition("-")[2]) in desired_ordinals(new)
    return isinstance(new, DaemonSet | CronJob) or bool(replica_count(new))


def _deleted_by_changes(result: SimulationResult) -> set[str]:
    """Return the PVCs that go without the release too, so that the user has asked for it, as with `--delete`."""
    session = result.base_session
    changes = applicable_changes(session, SimulationSpec(changes=result.spec.changes))
    if not changes:
        return set()
    alone = simulate(session, result.session.scheduler.options, SimulationSpec(changes=changes, ignore_pending=True))
    return {loss.name for loss in lost_claims(alone.api_state, alone.leaving_pods)}


def _new_claim(manifest: TopLevel, loaded: Store) -> str | None:
    """Return the name of a PVC that a manifest adds, by itself or as a StatefulSet."""
    names: Iterable[str] = ()
    if isinstance(manifest, PersistentVolumeClaim):
        names = [manifest.name]
    elif isinstance(manifest, StatefulSet):
        live = loaded.find(StatefulSet, manifest.name, manifest.namespace)
        existing = set(_template_claims(live)) if live else set()  # An input may lack these PVCs.
        names = (name for name in _template_claims(manifest) if name not in existing)
    return next((name for name in names if loaded.find(PersistentVolumeClaim, name, manifest.namespace) is None), None)


def _template_claims(stateful_set: StatefulSet) -> Iterator[str]:
    for template in stateful_set.spec.volume_claim_templates:
        for ordinal in desired_ordinals(stateful_set):
            yield f"{template.name}-{stateful_set.name}-{ordinal}"


def _workloads_in(store: Store, namespace: str) -> Iterator[Workload]:
    """ReplicaSets and Jobs are left out, because they stay after their pods have ended."""
    workloads: list[Workload] = [
        *store.all(Deployment),
        *store.all(StatefulSet),
        *store.all(DaemonSet),
        *store.all(CronJob),
    ]
    return (workload for workload in workloads if workload.namespace == namespace)


def _mounting_workloads(store: Store, namespace: str, claim_name: str) -> Iterator[WorkloadKey]:
    for workload in _workloads_in(store, namespace):
        own_claims = _template_claims(workload) if isinstance(workload, StatefulSet) else ()
        if claim_name in (*pod_template(workload).spec.claim_names, *own_claims):
            yield user_facing_key(workload)


def _mounting_pods(store: Store, namespace: str, claim_name: str) -> Iterator[Pod]:
    pods = (pod for pod in store.pods_in(namespace) if not (pod.is_terminating or pod.is_terminal))
    return (pod for pod in pods if claim_name in pod.spec.claim_names)


def _remaining_users(
    state: ApiState, namespace: str, claim_name: str, removed: Collection[WorkloadKey]
) -> Iterator[WorkloadKey]:
    yield from (user for user in _mounting_workloads(state, namespace, claim_name) if user not in removed)
    for pod in _mounting_pods(state, namespace, claim_name):
        owners = state.loaded.ownership.owner_chain(pod)
        if not any(owner in state.deleted_objects or owner in removed for owner in owners):
            yield state.workload_of(pod)


def _former_users(loaded: Store, namespace: str, claim_name: str) -> Iterator[WorkloadKey]:
    yield from _mounting_workloads(loaded, namespace, claim_name)
    yield from map(loaded.workload_of, _mounting_pods(loaded, namespace, claim_name))
