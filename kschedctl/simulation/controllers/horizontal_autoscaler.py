"""HorizontalPodAutoscalers and KEDA ScaledObjects keep replica counts within bounds. Metrics are not simulated."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.objects.apps import Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.kinds import object_key
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.simulation.api_state import ApiState, AppliedWorkload
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.replicas import create_missing_pods, scale
from kschedctl.workloads import Workload, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.replica_bounds import ReplicaBounds, bounds_by_target
from kschedctl.workloads.workload import user_facing_key


class HorizontalAutoscaler(Controller):
    """Clamps replica counts, or moves them to the bound in `ApiState.replica_mode`."""

    def __init__(self) -> None:
        self._deferred: dict[WorkloadKey, AppliedWorkload] = {}

    def reconcile(self, api_state: ApiState) -> None:
        """Check every workload at the start, and later only those that changed or whose autoscaler changed."""
        mode, api_state.replica_mode = api_state.replica_mode, ReplicaMode.CURRENT
        scale_to_bound = mode is not ReplicaMode.CURRENT
        updated = {
            key for key in api_state.watch.objects if key[0] in (HorizontalPodAutoscaler, ScaledObject)
        }
        if not (
            scale_to_bound
            or updated
            or api_state.deployed
            or api_state.scaled_workloads
            or api_state.session is None
        ):
            return
        targets = replica_bounds_by_workload(api_state)
        if scale_to_bound and not targets:
            api_state.ignored_scaling.append(
                f"replicas {mode} has no effect: the input has no HorizontalPodAutoscaler or ScaledObject"
            )
        changed = (
            api_state.ownership.workload(key) for key in (*api_state.deployed, *api_state.scaled_workloads)
        )
        changed_keys = {
            key
            for workload in changed
            if workload
            for key in (workload_key(workload), user_facing_key(workload))
        }
        for key, bounds in targets.items():
            requested = (
                scale_to_bound
                or key in changed_keys
                or (type(bounds.source), object_key(bounds.source)) in updated
            )
            if not requested and (api_state.session is not None or api_state.ownership.workload(key) is None):
                continue
            if (workload := scale_target(api_state, key)) is not None:
                self._scale(api_state, workload, bounds, mode)
            elif requested:
                api_state.ignored_scaling.append(
                    f"{bounds} was ignored: {key} is not in the input or cannot be scaled"
                )

    def on_idle(self, api_state: ApiState) -> bool:
        """Start the rollouts that waited for their old revision to reach its peak."""
        deferred, self._deferred = self._deferred, {}
        api_state.deployed.update(deferred)
        return bool(deferred)

    def _scale(
        self, api_state: ApiState, workload: Workload, bounds: ReplicaBounds, mode: ReplicaMode
    ) -> None:
        key, replicas = workload_key(workload), replica_count(workload) or 0
        applied, desired = api_state.deployed.get(key), bounds.clamp(replicas)
        if mode is not ReplicaMode.CURRENT and bounds.is_active(replicas):
            desired = bounds.maximum if mode is ReplicaMode.MAX else bounds.minimum
        elif key in api_state.scaled_workloads or (applied and applied.scaled):
            if desired < replicas:
                api_state.ignored_scaling.append(
                    f"{replicas} replicas of {user_facing_key(workload)} were not simulated: {bounds} allows {desired}"
                )
        elif applied is not None and bounds.is_active(replicas):
            # Under the same load, the autoscaler returns to the count from before the apply.
            desired = bounds.clamp(max(replicas, _replicas_before(api_state, workload, applied)))
        if desired != replicas:
            scale(api_state, workload, desired)
            api_state.notes.append(f"{user_facing_key(workload)}: replicas set to {desired} by {bounds}")
        if (
            mode is ReplicaMode.MAX
            and applied
            and applied.rolls
            and isinstance(old := applied.before, Deployment)
        ):
            # A rollout at peak surges on top of a full set of old pods.
            create_missing_pods(api_state, replace(old, spec=replace(old.spec, replicas=desired)), None)
            self._deferred[key] = api_state.deployed.pop(key)
            api_state.scaled_workloads.pop(key, None)


def _replicas_before(api_state: ApiState, workload: Workload, applied: AppliedWorkload) -> int:
    if applied.before is not None:
        return replica_count(applied.before) or 0
    # Applying a custom resource has already deleted its pods.
    store = api_state if user_facing_key(workload) == workload_key(workload) else api_state.loaded
    return sum(not pod.is_terminating for pod in store.descendant_pods(user_facing_key(workload)))


def replica_bounds_by_workload(api_state: ApiState) -> dict[WorkloadKey, ReplicaBounds]:
    """Return the bounds of every autoscaled workload."""
    return bounds_by_target([*api_state.all(HorizontalPodAutoscaler), *api_state.all(ScaledObject)])


def scale_target(api_state: ApiState, key: WorkloadKey) -> Workload | None:
    """Return the workload with a key. A custom resource is scaled through its ReplicaSet, if it has exactly one."""
    workload = api_state.ownership.workload(key)
    if isinstance(workload, Deployment | StatefulSet | ReplicaSet | ReplicationController):
        return workload
    owned = [
        rs for rs in api_state.all(ReplicaSet) if rs.namespace == key.namespace and user_facing_key(rs) == key
    ]
    current = [rs for rs in owned if workload_key(rs) in api_state.deployed] or [
        rs for rs in owned if replica_count(rs)
    ]
    return current[0] if len(current) == 1 else None
