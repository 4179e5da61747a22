"""Deletions that precede the manifests: an object that is both deleted and applied is created again."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import user_facing_key, workload_key
from kschedctl.errors import UsageError
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.pods.tracked_pod import FreedBy
from kschedctl.simulation.stages import DeletionNote
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Delete
from kschedctl.whatif.changes.targets import find_object_or_none


@dataclass(frozen=True, slots=True)
class _DeleteNewObject(Change):
    """Delete an object that only the manifests have, even if a step of the release has yet to apply it."""

    deletion: Delete
    manifest: TopLevel

    def apply(self, api_state: ApiState) -> None:
        for step in api_state.release_steps:
            for objects in (step.objects, step.awaited, step.finishing):
                objects[:] = [obj for obj in objects if obj is not self.manifest]
        if find_object_or_none(api_state, self.deletion.reference) is not None:
            self.deletion.apply(api_state)
        title = f"{self.manifest.kind} {self.manifest.name}"
        api_state.notes.append(DeletionNote(f"{title} is only in the manifests, so it is applied and then deleted"))


def deleted_manifests(manifests: Sequence[TopLevel], changes: Iterable[Change]) -> dict[Change, TopLevel]:
    """Return the manifest that each deletion names, if the release applies one."""
    deletions = [change for change in changes if isinstance(change, Delete) and not change.after_manifests]
    if not (deletions and manifests):
        return {}
    skipped_ids = set(map(id, Release(manifests, ()).skipped))
    store = Store(obj for obj in manifests if id(obj) not in skipped_ids)
    return {
        change: manifest
        for change in deletions
        if (manifest := find_object_or_none(store, change.reference)) is not None
    }


def delete_before_apply(api_state: ApiState, manifests: Sequence[TopLevel], changes: Sequence[Change]) -> list[Change]:
    """Apply the deletions of objects that the manifests create again, and return the other changes.

    An object that only the manifests have cannot be deleted first, so its deletion is among the other changes.
    """
    manifest_by_change = deleted_manifests(manifests, changes)
    other_changes = []
    for change in changes:
        if not isinstance(change, Delete) or (manifest := manifest_by_change.get(change)) is None:
            other_changes.append(change)
            continue
        if any(manifest is recreated for recreated in api_state.recreated):
            continue
        if (live := find_object_or_none(api_state, change.reference)) is None:
            other_changes.append(_DeleteNewObject(change, manifest))
            continue
        if workload_key(live) != workload_key(manifest) and user_facing_key(live) != user_facing_key(manifest):
            other_changes.append(change)  # a short name that means another object in the cluster
            continue
        pod_count = len(api_state.pods_of(live)) if isinstance(live, ROLLOUT_KINDS) else 0
        if isinstance(live, Pod) and live.metadata.controller is None:
            api_state.submit(AdmissionRequest.deletion(live, place=change.place))
            api_state.delete_pod(live, reason=FreedBy.CHANGE)  # it is not lost
        else:
            change.apply(api_state)
        api_state.recreated.append(manifest)
        note = f"{live.kind} {live.name} is deleted first, and then created from its manifest"
        if pod_count > 1:
            note += ", so all its pods stop at once"
        api_state.notes.append(DeletionNote(note))
    return other_changes


def check_claims_unused(api_state: ApiState) -> None:
    """Check that no scheduled pod uses a recreated PVC, because the pvc-protection finalizer would keep the old one.

    Raises:
        UsageError: A pod uses one.
    """
    for claim in [obj for obj in api_state.recreated if isinstance(obj, PersistentVolumeClaim)]:
        if user := next((pod for pod in api_state.pods_in(claim.namespace) if _holds(pod, claim.name)), None):
            raise UsageError(
                f"cannot recreate PVC {claim.full_name}: pod {user.name} uses it",
                hint=f"Also stop the pod, for example with --delete {user.namespace}/pod/{user.name}.",
            )


def _holds(pod: Pod, claim_name: str) -> bool:
    is_active = bool(pod.spec.node_name) and not pod.is_terminating and not pod.is_terminal
    return is_active and claim_name in pod.spec.claim_names
