"""The RollingUpdate strategy of a Deployment."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import Deployment
from kschedctl.objects.int_or_percent import scaled
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.rollout import WorkloadRollout
from kschedctl.simulation.world import World
from kschedctl.volumes.attached_elsewhere import ClaimUsers
from kschedctl.workloads import replicas_of

_DEFAULT_SHARE = "25%"


def surge_and_unavailable(workload: Deployment, replicas: int) -> tuple[int, int]:
    """Resolve `maxSurge` and `maxUnavailable` to numbers, as upstream ResolveFenceposts does."""
    update = workload.spec.strategy.rolling_update if workload.spec.strategy else None
    surge = update.max_surge if update and update.max_surge is not None else _DEFAULT_SHARE
    unavailable = update.max_unavailable if update and update.max_unavailable is not None else _DEFAULT_SHARE
    limits = scaled(surge, replicas, up=True), scaled(unavailable, replicas, up=False)
    return limits if any(limits) else (0, 1)


class DeploymentRollout(WorkloadRollout):
    """Scales the old ReplicaSets down and the new one up."""

    def __init__(
        self, world: World, workload: Deployment, new: Sequence[Pod], updated: Sequence[Pod] = ()
    ) -> None:
        super().__init__(world, workload, new, updated)
        replicas = replicas_of(workload) or 0
        surge, unavailable = surge_and_unavailable(workload, replicas)
        replicas -= len(updated)
        self._max_pods, self._min_available = replicas + surge, replicas - unavailable
        self._has_claims = any(v.persistent_volume_claim for v in workload.spec.template.spec.volumes)

    def on_idle(self, world: World) -> bool:
        """Delete as many old pods as `maxUnavailable` allows, then create as many new ones as `maxSurge` allows."""
        if not self._old and not self._new:
            return False
        old = self._old_pods()
        unready, ready = self._by_readiness(old)
        started = sum(task.placed for task in self._created) - len(list(self._multi_attach_errors()))
        spare = len(ready) + started - len(self._unready_updated()) - self._min_available
        deleted = [*unready[: max(spare + len(unready), 0)], *ready[: max(spare, 0)]]
        self._delete(deleted)
        allowed = max(self._max_pods - len(old) + len(deleted) - len(self._created), 0)
        created, self._new = self._new[:allowed], self._new[allowed:]
        self._create(created)
        self._steps += bool(created or deleted)
        return bool(created or deleted)

    def _blocker(self, old: Sequence[Pod]) -> str:
        too_few = f"deleting the remaining {len(old)} old pods would exceed maxUnavailable"
        return next(self._multi_attach_errors(), too_few) if old else ""

    def _multi_attach_errors(self) -> Iterator[str]:
        """Describe each scheduled new pod that cannot start because its volume is attached to another node."""
        if not self._has_claims or self._world.session is None:
            return
        cluster = self._world.session.cluster
        users = ClaimUsers(cluster)
        for task in self._created:
            row = cluster.row_of(task.node or "")
            if task.record and row is not None and (conflict := users.attached_elsewhere(task.record, row)):
                claim, other = conflict
                yield (
                    f"{task.record.name} cannot start on {task.node}: PVC {claim} is ReadWriteOnce and in use by "
                    f"{other.name} on {cluster.nodes.names[int(cluster.pods.node[other.id])]} (Multi-Attach)"
                )
