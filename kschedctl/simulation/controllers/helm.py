"""Apply manifests as Helm does: the pre hooks one by one, then the release, then the post hooks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import Job
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.api_state import ApiState, AppliedWorkload
from kschedctl.simulation.apply import apply_manifests, apply_object, delete_old_pods, delete_workload
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, expand, workload_key
from kschedctl.workloads.helm_hooks import HelmRelease, is_hook, runs_to_completion
from kschedctl.workloads.workload import user_facing_key


def install_release(
    api_state: ApiState, manifests: Sequence[TopLevel], rollout_mode: RolloutMode, *, runs_in_phases: bool = True
) -> None:
    """Apply manifests, and leave the order of their pods to `HelmController` unless `runs_in_phases` is false.

    Workloads are stored at once, so that changes can refer to them.
    """
    helm_release = HelmRelease(manifests, api_state.objects if any(map(is_hook, manifests)) else ())
    pre_hooks, post_hooks, skipped_hooks = map(
        _pods_and_workloads, (helm_release.pre_hooks, helm_release.post_hooks, helm_release.skipped_hooks)
    )
    for hooks, hook_timing in ((pre_hooks, "before"), (post_hooks, "after"), (skipped_hooks, "")):
        if hooks:
            timing_description = (
                f"that run {hook_timing if runs_in_phases else 'alongside'} the release"
                if hook_timing
                else "not part of this release"
            )
            api_state.notes.append(
                f"Helm hooks {timing_description}: {format_names([str(user_facing_key(hook)) for hook in hooks])}"
            )
    for hook in (*pre_hooks, *post_hooks):
        if isinstance(hook, Job) and (old_hook_job := api_state.ownership.workload(workload_key(hook))) is not None:
            delete_workload(api_state, old_hook_job)  # the default policy, before-hook-creation
    objects = list(
        {id(obj): obj for obj in (*helm_release.pre_hooks, *helm_release.resources, *helm_release.post_hooks)}.values()
    )
    if runs_in_phases and (pre_hooks or post_hooks):
        late_objects = list(_created_too_late(api_state, pre_hooks, helm_release.resources))
        main_step = [*late_objects, *_pods_and_workloads(helm_release.resources)]
        api_state.release_steps = [*([hook] for hook in pre_hooks), main_step, *([hook] for hook in post_hooks)]
        objects = [obj for obj in objects if not isinstance(obj, Pod) and obj not in late_objects]
    apply_manifests(api_state, objects, rollout_mode)


def _pods_and_workloads(objects: Sequence[TopLevel]) -> list[TopLevel]:
    return [obj for obj in objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))]


def _created_too_late(
    api_state: ApiState, pre_hooks: Sequence[TopLevel], release_objects: Sequence[TopLevel]
) -> Iterator[TopLevel]:
    """Yield the release's new PVCs and PriorityClasses that a pre hook needs before they exist."""
    objects_hooks_need: set[tuple[type[TopLevel], tuple[str, str | None]]] = set()
    for hook in pre_hooks:
        if isinstance(hook, Pod | Job):
            spec = hook.spec if isinstance(hook, Pod) else hook.spec.template.spec
            claims = (volume.persistent_volume_claim for volume in spec.volumes)
            objects_hooks_need |= {(PersistentVolumeClaim, (hook.namespace, c.claim_name)) for c in claims if c}
            objects_hooks_need.add((PriorityClass, ("", spec.priority_class_name)))
    for obj in release_objects:
        namespace, name = key = object_key(obj)
        if (type(obj), key) in objects_hooks_need and api_state.find(type(obj), name, namespace) is None:
            yield obj


class HelmController(Controller):
    """Starts each of `ApiState.release_steps` when the one before it is done. It must precede `WorkloadController`."""

    def __init__(self) -> None:
        self._deferred_workloads: dict[WorkloadKey, AppliedWorkload] = {}
        self._is_next_step_due = True
        self._current_hook: WorkloadKey | None = None
        self._hook_blocked_pods: list[TrackedPod] = []
        self._last_progress: tuple[int, ...] = ()

    def reconcile(self, api_state: ApiState) -> None:
        """Hold back the workloads of later steps, and start the next step if it is due."""
        for key in (workload_key(obj) for release_step in api_state.release_steps for obj in release_step):
            if key in api_state.deployed:
                self._deferred_workloads[key] = api_state.deployed.pop(key)
            api_state.scaled_workloads.pop(key, None)
        if not (self._is_next_step_due and api_state.release_steps):
            return
        self._is_next_step_due, self._current_hook, self._last_progress = False, None, ()
        for obj in api_state.release_steps.pop(0):
            key = workload_key(obj)
            if not isinstance(obj, WORKLOAD_TYPES):
                apply_object(api_state, obj)
            elif key in self._deferred_workloads and (workload := api_state.ownership.workload(key)) is not None:
                applied_workload = api_state.deployed[key] = self._deferred_workloads[key]
                if applied_workload.rollout is RolloutMode.RECREATE and not is_hook(obj):
                    delete_old_pods(api_state, workload)
            if runs_to_completion(obj):
                self._current_hook = next(reversed(api_state.tracked_pods)).workload if isinstance(obj, Pod) else key

    def on_idle(self, api_state: ApiState) -> bool:
        """Complete the current hook's pods. If one cannot start, report the later steps as not created."""
        while self._hook_blocked_pods:
            api_state.tracked_pods.pop(self._hook_blocked_pods.pop(), None)
        if self._current_hook is not None:
            tracked_pods = [
                tracked_pod
                for tracked_pod in api_state.tracked_by_key.values()
                if tracked_pod.workload == self._current_hook
            ]
            for tracked_pod in tracked_pods:
                if tracked_pod.placed and (pod := api_state.pod(tracked_pod.key)) is not None:
                    api_state.finish_pod(pod)
            if any(tracked_pod.placed for tracked_pod in tracked_pods):
                return True
            if tracked_pods:
                self._hook_blocked_pods = list(self._blocked_pods(api_state))
                api_state.tracked_pods.update(dict.fromkeys(self._hook_blocked_pods))
                return False
            self._current_hook, self._is_next_step_due = None, True
        elif api_state.release_steps:
            # As with `helm --wait`, continue only after a whole round in which no rollout advanced.
            progress_counts = (
                len(api_state.tracked_pods),
                sum(tracked_pod.placed for tracked_pod in api_state.tracked_pods),
                len(api_state.outdated_pods),
            )
            self._is_next_step_due, self._last_progress = (progress_counts == self._last_progress, progress_counts)
        return bool(api_state.release_steps)

    def _blocked_pods(self, api_state: ApiState) -> Iterator[TrackedPod]:
        reason = BlockReason(Stage.APPLY, BlockCode.HELM_HOOK, self._current_hook, f"Helm hook {self._current_hook}")
        for obj in (
            obj
            for release_step in api_state.release_steps
            for obj in release_step
            if workload_key(obj) != self._current_hook
        ):
            pods: Sequence[Pod] = [obj] if isinstance(obj, Pod) else []
            if (applied_workload := self._deferred_workloads.get(workload_key(obj))) and (
                workload := api_state.ownership.workload(workload_key(obj))
            ):
                keeps_pods = applied_workload.rollout is RolloutMode.ROLLING and not applied_workload.rolls
                pods = expand(workload, nodes=api_state.nodes, taken=api_state.pod_names_in(obj.namespace)).pods
                pods = pods[len(api_state.pods_of(workload)) if keeps_pods else 0 :]
            for pod in pods:
                yield TrackedPod(pod, None, user_facing_key(obj), PodOrigin.NEW, blocked=reason)
