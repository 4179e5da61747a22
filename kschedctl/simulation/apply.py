"""`kubectl apply` and `kubectl delete`: an object that exists is updated, never counted twice."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.admission.defaults import applied_namespace, default_node, default_pod_spec
from kschedctl.objects.apps import DaemonSet, Deployment, Job, JobStatus, StatefulSet
from kschedctl.objects.core import Namespace, PodDisruptionBudget, ResourceQuota
from kschedctl.objects.manifest_spec import ManifestPodSpec, with_pod_spec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import pod_requests
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.simulation.api_state import ApiState, ShutdownMode
from kschedctl.simulation.disruption_budgets import update_pdb
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.nodes import put_node, shutdown_mode
from kschedctl.simulation.operator_updates import replaced_pods
from kschedctl.simulation.pvc_binding import is_claim_unchanged, sync_volume
from kschedctl.simulation.replicas import is_paused_before_first_rollout
from kschedctl.simulation.run_state import AppliedWorkload
from kschedctl.simulation.stages import UnchangedNote
from kschedctl.simulation.tracked_pod import FreedBy
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.workloads import WORKLOAD_TYPES, Workload, generated_names, replica_count, workload_key
from kschedctl.workloads.job import idle_reason
from kschedctl.workloads.paused_deployments import is_paused, with_effective_template
from kschedctl.workloads.queued_jobs import with_default_queue, with_kueue_fields
from kschedctl.workloads.replica_sets import is_same_template, template_changed, with_rollback_template
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.workload import ReplicatedWorkload, pod_template

_DELETE_FIRST = "assuming that it is deleted first, as kubectl apply cannot make this change"


def apply_object(world: ApiState, obj: TopLevel, rollout: RolloutMode = RolloutMode.ROLLING) -> None:
    """Apply one object. The workload controller creates the pods of a workload later, once all changes are known."""
    match obj:
        case Pod():
            _apply_pod(world, obj)
        case Node():
            put_node(world, default_node(obj))
        case Namespace():
            world.put(applied_namespace(obj, world.find(Namespace, obj.name)))
        case PersistentVolume() if (old_volume := world.find(PersistentVolume, obj.name)) is not None:
            world.put(sync_volume(world, obj if obj.status.phase else _updated_volume(world, obj, old_volume)))
        case PersistentVolume() if not obj.status.phase:
            world.put(replace(obj, status=replace(obj.status, phase="Available")))
        case PersistentVolumeClaim():
            if not is_claim_unchanged(world, obj):
                world.sync_claim(obj)
        case PodDisruptionBudget() | ResourceQuota() | HorizontalPodAutoscaler():
            # The API server ignores a manifest's status.
            live_object = world.find(type(obj), obj.name, obj.namespace)
            stored = replace(obj, status=(live_object or type(obj)()).status)
            if isinstance(stored, PodDisruptionBudget):
                update_pdb(world, stored)
            else:
                world.put(stored)
        case _ if isinstance(obj, WORKLOAD_TYPES):
            _apply_workload(world, obj, rollout)
        case _:
            world.put(obj)


def _updated_volume(world: ApiState, manifest: PersistentVolume, live: PersistentVolume) -> PersistentVolume:
    """Keep the `claimRef.uid` that the controller wrote, as an apply does. A copy of the live PV replaces it."""
    claim_ref = manifest.spec.claim_ref
    live_ref = live.spec.claim_ref
    if live_ref is not None and (live.status.phase == "Bound" or not (claim_ref or live_ref.uid)):
        claim_ref = live_ref
    elif live_ref is not None and live_ref.uid and not (claim_ref and claim_ref.uid):
        # A provisioner names a PV after its PVC's UID, so such a manifest was exported from the cluster.
        if manifest.metadata.uid or live.name == f"pvc-{live_ref.uid}":
            world.notes.append(
                f"PV {live.name}: assuming kubectl replace, edit or patch; kubectl apply keeps its claimRef.uid"
            )
        else:
            claim_ref = live_ref
            world.notes.append(f"PV {live.name}: an apply keeps its claimRef.uid; to remove it, use --patch")
    return replace(manifest, spec=replace(manifest.spec, claim_ref=claim_ref), status=live.status)


def apply_without_pods(api_state: ApiState, obj: TopLevel) -> None:
    """Like `apply_object`, but only store a pod or a workload, for a caller that creates the pods itself."""
    if isinstance(obj, (Pod, *WORKLOAD_TYPES)):
        api_state.put(obj)
    else:
        apply_object(api_state, obj)


def delete_workload(world: ApiState, workload: Workload, *, is_graceful: bool = False) -> None:
    """Delete a workload with what it controls. If `is_graceful`, its pods keep their resources for a while."""
    for pod in world.pods_of(workload):
        world.remove(pod, shutdown_mode(world, pod) if is_graceful else ShutdownMode.IMMEDIATE)
    for obj in [obj for kind in WORKLOAD_TYPES for obj in world.all(kind)]:
        if (owner := obj.metadata.controller) and (owner.kind, obj.namespace, owner.name) == workload_key(workload):
            world.drop(obj)
    world.drop(workload)
    world.deployed.pop(workload_key(workload), None)
    world.scaled_workloads.pop(workload_key(workload), None)


def delete_old_pods(api_state: ApiState, workload: Workload) -> None:
    """Delete the pods that an applied workload replaces all at once."""
    for pod in () if is_paused(workload) else _old_pods(api_state, workload):
        if replica_count(workload) == 0:
            api_state.remove(pod)
        else:
            api_state.delete_pod(pod, reason=FreedBy.CHANGE)


def _old_pods(api_state: ApiState, workload: Workload) -> list[Pod]:
    if embedded_template_path(workload) is None:
        return api_state.pods_of(workload)
    return replaced_pods(api_state, workload)


def _apply_pod(api_state: ApiState, pod: Pod) -> None:
    if not pod.name and pod.metadata.generate_name:
        generated_name = next(generated_names(pod.metadata.generate_name, api_state.pod_names_in(pod.namespace)))
        pod = replace(pod, metadata=replace(pod.metadata, name=generated_name))
    old_pod = api_state.find(Pod, pod.name, pod.namespace)
    if old_pod is not None:
        api_state.delete_pod(old_pod, reason=FreedBy.CHANGE)
        if _placement(pod) != _placement(old_pod):
            api_state.notes.append(f"Pod {pod.full_name}: {_DELETE_FIRST}")
    api_state.create_pod(pod)


def _placement(pod: Pod) -> object:
    return pod_requests(default_pod_spec(pod.spec)), pod.spec.node_selector or {}, pod.spec.affinity


def _apply_workload(api_state: ApiState, workload: Workload, rollout_mode: RolloutMode) -> None:
    key = workload_key(workload)
    old_workload = api_state.ownership.workload(key)
    if old_workload is not None and old_workload.metadata.uid and not workload.metadata.uid:
        workload = replace(workload, metadata=replace(workload.metadata, uid=old_workload.metadata.uid))
    if isinstance(old_workload, Deployment):
        replica_sets = api_state.replica_sets_of(old_workload)
        old_workload = with_effective_template(old_workload, replica_sets)
        old_workload = with_rollback_template(old_workload, pod_template(workload), replica_sets)
    workload = with_kueue_fields(workload, old_workload)
    template = pod_template(workload)
    workload = with_default_queue(with_live_state(workload, old_workload), old_workload, api_state.find)
    pods = _old_pods(api_state, workload)
    is_recreated = embedded_template_path(workload) is not None or needs_recreating(workload, old_workload)
    if rollout_mode is RolloutMode.ROLLING and is_recreated:
        rollout_mode = RolloutMode.RECREATE
    earlier_apply = api_state.deployed.get(key)
    old_workload = earlier_apply.before if earlier_apply is not None and earlier_apply.rolls else old_workload
    starts_rollout = rollout_mode is RolloutMode.ROLLING and _starts_rollout(workload, old_workload)
    is_unchanged = rollout_mode is RolloutMode.ROLLING and bool(pods) and not starts_rollout
    if (
        is_unchanged
        and isinstance(workload, ROLLOUT_KINDS)
        and isinstance(old_workload, ROLLOUT_KINDS)
        and template_changed(old_workload.spec.template, workload.spec.template) is None
    ):
        api_state.maybe_changed_workloads.append(key)
    deferred_keys = (workload_key(obj) for release_step in api_state.release_steps for obj in release_step.objects)
    if rollout_mode is RolloutMode.RECREATE and key not in deferred_keys:
        delete_old_pods(api_state, workload)
    api_state.put(workload)
    old_pods = tuple(pods) if starts_rollout else ()
    applied_workload = AppliedWorkload(rollout_mode, old_workload, old_pods, starts_rollout, template=template)
    api_state.deployed[key] = applied_workload
    is_unchanged = is_unchanged and not pods_left_to_roll(api_state, workload, applied_workload)
    if no_op_note := _no_op_reason(api_state, workload, is_unchanged_rollout=is_unchanged):
        note = f"{key}: {no_op_note}"
        api_state.notes.append(UnchangedNote(note) if isinstance(no_op_note, UnchangedNote) else note)


def pods_left_to_roll(api_state: ApiState, workload: Workload, applied_workload: AppliedWorkload) -> list[Pod]:
    """Return the pods that an unfinished rollout of the applied template has yet to replace."""
    if applied_workload.rollout is not RolloutMode.ROLLING:
        return []
    if isinstance(workload, StatefulSet) and isinstance(applied_workload.before, StatefulSet):
        workload = replace(workload, status=applied_workload.before.status)
    if isinstance(workload, Deployment) and isinstance(applied_workload.before, Deployment):
        workload = replace(workload, status=applied_workload.before.status)
    if isinstance(workload, DaemonSet) and isinstance(applied_workload.before, DaemonSet):
        workload = replace(workload, metadata=applied_workload.before.metadata)  # has the template's generation
    return outdated_pods(workload, api_state.replica_sets_of(workload), api_state.pods_of)


def needs_recreating(workload: Workload, old_workload: Workload | None) -> bool:
    """Return whether a Job's template changed. It is immutable, so a deployment tool has to replace the Job."""
    if not isinstance(workload, Job) or not isinstance(old_workload, Job):
        return False
    old_template = old_workload.spec.template
    return not is_same_template(replace(workload.spec.template, metadata=old_template.metadata), old_template)


def _starts_rollout(workload: Workload, old_workload: Workload | None) -> bool:
    """Return whether the controller replaces running pods with pods from the new template."""
    if is_paused(workload) or not isinstance(workload, ROLLOUT_KINDS):
        return False
    return not isinstance(old_workload, ROLLOUT_KINDS) or not is_same_template(
        workload.spec.template, old_workload.spec.template
    )


def _no_op_reason(api_state: ApiState, workload: Workload, *, is_unchanged_rollout: bool) -> str:
    """Explain why applying a workload replaces or creates no pods. Return "" if that is no surprise."""
    if isinstance(workload, Job) and (reason := idle_reason(workload)):
        return f"no pods, as it {reason}"
    if is_paused_before_first_rollout(api_state, workload) and not api_state.pods_of(workload):
        return "no pods before its first rollout, as it is paused"
    if is_paused(workload):
        return "no rollout, as it is paused"
    if not is_unchanged_rollout:
        return ""
    if workload_key(workload) in api_state.maybe_changed_workloads:
        return "assuming no rollout; the cluster input does not show whether env, args or probes changed"
    if isinstance(workload, ROLLOUT_KINDS):
        return UnchangedNote("no rollout, as its pod template is unchanged")
    return "no rollout, as its controller never replaces running pods"


def with_live_state(workload: Workload, old_workload: TopLevel | None) -> Workload:
    """Keep a replica count or ServiceAccount that the manifest omits, a Job's status, and a paused template."""
    if isinstance(workload, Job):  # The API server ignores a manifest's status.
        if isinstance(old_workload, Job) and not needs_recreating(workload, old_workload):
            return replace(workload, status=old_workload.status)
        return workload if workload.status == JobStatus() else replace(workload, status=JobStatus())
    if isinstance(old_workload, WORKLOAD_TYPES):
        workload = _with_live_account(workload, old_workload)
    if not isinstance(workload, ReplicatedWorkload) or not isinstance(old_workload, ReplicatedWorkload):
        return workload
    replicas = old_workload.spec.replicas if workload.spec.replicas is None else workload.spec.replicas
    template = old_workload.spec.template if is_paused(workload) else workload.spec.template
    return replace(workload, spec=replace(workload.spec, replicas=replicas, template=template))


def _with_live_account(workload: Workload, live: Workload) -> Workload:
    """The API server refills serviceAccountName from serviceAccount, which a manifest must clear explicitly."""
    spec = pod_template(workload).spec
    live_account = pod_template(live).spec.service_account_name
    if spec.service_account_name or not live_account or not isinstance(spec, ManifestPodSpec):
        return workload
    if "serviceAccount" in (spec.written.get("spec") or {}):
        return workload
    return with_pod_spec(workload, replace(spec, service_account_name=live_account))


def apply_manifests(world: ApiState, objects: Iterable[TopLevel], rollout: RolloutMode) -> None:
    """Apply objects in their order."""
    for obj in objects:
        apply_object(world, obj, rollout)
