"""The RollingUpdate strategy of a Deployment."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kschedctl.control_plane.scheduler.volumes.multi_attach import AttachConflict
from kschedctl.control_plane.workloads.deployment import (
    ReplicaSetSize,
    is_scaling_event,
    resolve_fenceposts,
    rollout_rolling,
    scale,
)
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.apps import Deployment
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.rollout import RolloutWait, WorkloadRollout
from kschedctl.simulation.pods.pod_start import StartRule
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.workloads.replica_sets import (
    add_replicas,
    get_pods_to_delete,
    pods_by_replica_set,
    replica_set_age_key,
)

__all__ = ["DeploymentRollout", "resolve_fenceposts"]


class DeploymentRollout(WorkloadRollout):
    """Scales the old ReplicaSets down and the new one up. `previous` is the Deployment before it was applied."""

    def __init__(
        self,
        api_state: ApiState,
        workload: Deployment,
        new_pods: Sequence[Pod],
        updated_pods: Sequence[Pod] = (),
        previous: Deployment | None = None,
    ) -> None:
        super().__init__(api_state, workload, new_pods, updated_pods)
        self._deployment = workload
        self._is_complete = False
        self._scaled_from = previous if previous and is_scaling_event(workload, previous) else None
        self._has_claims = bool(workload.spec.template.spec.claim_names)

    def step(self) -> bool:
        """Sync the Deployment. Changes follow the apply, so the pods that they delete are available at first."""
        evicted = set() if self._has_waited or self._step_count else self._evicted_ready_pods()
        for key in evicted:
            self._api_state.tracked_by_key[key].follows_rollout = True
        has_changed = self._sync(evicted)
        if evicted and has_changed:  # removing the pods of a stuck revision makes room for new ones at once
            self._sync(evicted)
        return has_changed

    def _evicted_ready_pods(self) -> set[Key]:
        """Return the replacements of the old pods that were ready in the input, and left an unchanged node."""
        api_state = self._api_state
        return {
            tracked_pod.key
            for pod in self._old_pods()
            if (tracked_pod := api_state.tracked_by_key.get(pod_key(pod))) and tracked_pod.running_on
            if not tracked_pod.placed
            if (node := api_state.find(Node, tracked_pod.running_on))
            and node is api_state.loaded.find(Node, node.name)
            if (loaded_pod := api_state.loaded.pod(pod_key(tracked_pod.pod))) and is_ready(loaded_pod)
        }

    def _sync(self, evicted: Collection[Key]) -> bool:
        """Follow upstream syncDeployment: a changed `replicas` resizes the existing ReplicaSets before the rollout."""
        if self._is_complete:
            return False
        api_state = self._api_state
        replica_sets = [*pods_by_replica_set(api_state, self._old_pods()), self._updated_pods()]
        sizes = [ReplicaSetSize(len(pods), len(self._split_by_readiness(pods)[1])) for pods in replica_sets]
        for pods, size in zip(replica_sets, sizes, strict=True) if evicted else ():
            size.available += sum(pod_key(pod) in evicted for pod in pods)
        *old_sets, new_set = sizes
        new_set.available -= len(self._attach_conflicts())
        if self._scaled_from is not None:
            by_age = sorted(range(len(sizes)), key=lambda index: replica_set_age_key(api_state, replica_sets[index]))
            scale(self._deployment, self._scaled_from, [sizes[index] for index in by_age])
            self._scaled_from = None
        rollout_rolling(self._deployment, new_set, old_sets)
        self._is_complete = not any(old_set.replicas for old_set in old_sets)
        has_changed = self._manage_replicas(replica_sets, [size.replicas for size in sizes])
        self._step_count += has_changed
        return has_changed

    def _manage_replicas(self, replica_sets: Sequence[Sequence[Pod]], sizes: Sequence[int]) -> bool:
        """Bring each ReplicaSet to its size, and return whether any changed. The last is the new one."""
        related_pods = [pod for pods in replica_sets for pod in pods]
        pods_to_delete = [
            pod
            for pods, size in zip(replica_sets, sizes, strict=True)
            for pod in get_pods_to_delete(self._api_state, pods, size, related_pods)
        ]
        self._delete_pods(pods_to_delete)
        added_old_pods = [
            tracked_pod
            for pods, size in zip(replica_sets[:-1], sizes, strict=False)
            for tracked_pod in add_replicas(self._api_state, pods, size)
        ]
        self._old_pod_keys |= {tracked_pod.pod.name: tracked_pod.key for tracked_pod in added_old_pods}
        missing_count = max(sizes[-1] - len(replica_sets[-1]), 0)
        new_pods = self._pods_to_create[:missing_count]
        self._pods_to_create = self._pods_to_create[missing_count:]
        self._create_pods(new_pods)
        for tracked_pod in added_old_pods:  # causes and fixes concern a workload's first pod, which must be a new one
            self._api_state.tracked_pods[tracked_pod] = self._api_state.tracked_pods.pop(tracked_pod)
        return bool(pods_to_delete or added_old_pods or new_pods)

    def _blocking_reason(self, old_pods: Sequence[Pod]) -> RolloutWait:
        message = f"deleting the remaining {len(old_pods)} old pods would exceed maxUnavailable"
        return RolloutWait(str(next(iter(self._attach_conflicts()), message)) if old_pods else "")

    def _attach_conflicts(self) -> list[AttachConflict]:
        """Return the conflicts of the updated pods that would otherwise count as available."""
        session = self._api_state.session
        if session is None or not self._has_claims:
            return []
        _, available_pods = self._split_by_readiness(self._updated_pods())
        tracked_keys = self._api_state.tracked_by_key
        starting_pods = [pod for pod in available_pods if pod_key(pod) in tracked_keys or not is_ready(pod)]
        return list(filter(None, map(StartRule(session).attach_conflict, starting_pods)))
