"""The RollingUpdate strategy of a Deployment."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import Deployment
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.rollout import WorkloadRollout
from kschedctl.workloads import replica_count

_DEFAULT_PERCENT = "25%"


def resolve_fenceposts(workload: Deployment, replicas: int) -> tuple[int, int]:
    """Resolve `maxSurge` and `maxUnavailable` to numbers, as upstream ResolveFenceposts does."""
    rolling_update = workload.spec.strategy.rolling_update if workload.spec.strategy else None
    max_surge = (
        rolling_update.max_surge if rolling_update and rolling_update.max_surge is not None else _DEFAULT_PERCENT
    )
    max_unavailable = (
        rolling_update.max_unavailable
        if rolling_update and rolling_update.max_unavailable is not None
        else _DEFAULT_PERCENT
    )
    rollout_limits = (
        scaled_value(max_surge, replicas, round_up=True),
        scaled_value(max_unavailable, replicas, round_up=False),
    )
    # If both round to zero, upstream allows one unavailable pod so that the rollout can proceed.
    return rollout_limits if any(rollout_limits) else (0, 1)


class DeploymentRollout(WorkloadRollout):
    """Scales the old ReplicaSets down and the new one up."""

    def __init__(
        self, api_state: ApiState, workload: Deployment, new_pods: Sequence[Pod], updated_pods: Sequence[Pod] = ()
    ) -> None:
        super().__init__(api_state, workload, new_pods, updated_pods)
        replicas = replica_count(workload) or 0
        max_surge, max_unavailable = resolve_fenceposts(workload, replicas)
        replicas -= len(updated_pods)
        self._max_pods, self._min_available = replicas + max_surge, replicas - max_unavailable
        self._has_claims = any(v.persistent_volume_claim for v in workload.spec.template.spec.volumes)

    def on_idle(self, api_state: ApiState) -> bool:
        """Delete as many old pods as `maxUnavailable` allows, then create as many new ones as `maxSurge` allows."""
        if not self._old_pod_keys and not self._pods_to_create:
            return False
        old_pods = self._old_pods()
        unready_pods, ready_pods = self._split_by_readiness(old_pods)
        started_count = sum(tracked_pod.placed for tracked_pod in self._created_pods) - len(
            list(self._multi_attach_errors())
        )
        max_scale_down = len(ready_pods) + started_count - len(self._unready_updated_pods()) - self._min_available
        pods_to_delete = [
            *unready_pods[: max(max_scale_down + len(unready_pods), 0)],
            *ready_pods[: max(max_scale_down, 0)],
        ]
        self._delete_pods(pods_to_delete)
        max_scale_up = max(self._max_pods - len(old_pods) + len(pods_to_delete) - len(self._created_pods), 0)
        pods_created_now, self._pods_to_create = (
            self._pods_to_create[:max_scale_up],
            self._pods_to_create[max_scale_up:],
        )
        self._create_pods(pods_created_now)
        self._step_count += bool(pods_created_now or pods_to_delete)
        return bool(pods_created_now or pods_to_delete)

    def _blocking_reason(self, old_pods: Sequence[Pod]) -> str:
        message = f"deleting the remaining {len(old_pods)} old pods would exceed maxUnavailable"
        return next(self._multi_attach_errors(), message) if old_pods else ""

    def _multi_attach_errors(self) -> Iterator[str]:
        """Describe each scheduled new pod that cannot start because its volume is attached to another node."""
        if not self._has_claims or self._api_state.session is None:
            return
        cluster = self._api_state.session.cluster
        claim_users = ClaimUsers(cluster)
        for tracked_pod in self._created_pods:
            node_row = cluster.row_of(tracked_pod.node or "")
            if (
                tracked_pod.record
                and node_row is not None
                and (attach_conflict := claim_users.attached_elsewhere(tracked_pod.record, node_row))
            ):
                claim, attached_pod = attach_conflict
                yield (
                    f"{tracked_pod.record.name} cannot start on {tracked_pod.node}: "
                    f"PVC {claim} is ReadWriteOnce and in use by "
                    f"{attached_pod.name} on {cluster.nodes.names[int(cluster.pods.node[attached_pod.id])]} "
                    "(Multi-Attach)"
                )
