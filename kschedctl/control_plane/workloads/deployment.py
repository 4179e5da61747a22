"""How the Deployment controller sizes its ReplicaSets. Each function follows the upstream one of the same name."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.objects.apps import Deployment
from kschedctl.objects.int_or_percent import scaled_value

_DEFAULT_PERCENT: Final = "25%"


class ReplicaSetSize(Struct, eq=False):
    """A ReplicaSet's `spec.replicas` and available pods. Lists of them are sorted oldest first."""

    replicas: int
    available: int

    def scale_to(self, replicas: int) -> None:
        """Resize it. Unavailable pods are deleted first."""
        self.replicas = replicas
        self.available = min(self.available, replicas)


def is_rolling_update(deployment: Deployment) -> bool:
    """Return whether the strategy is RollingUpdate, the default."""
    return deployment.spec.strategy is None or deployment.spec.strategy.type != "Recreate"


def resolve_fenceposts(workload: Deployment, replicas: int) -> tuple[int, int]:
    """Resolve `maxSurge` and `maxUnavailable` to numbers."""
    rolling_update = workload.spec.strategy.rolling_update if workload.spec.strategy else None
    max_surge, max_unavailable = (
        _DEFAULT_PERCENT if limit is None else limit
        for limit in ((rolling_update.max_surge, rolling_update.max_unavailable) if rolling_update else (None, None))
    )
    rollout_limits = (
        scaled_value(max_surge, replicas, round_up=True),
        scaled_value(max_unavailable, replicas, round_up=False),
    )
    # If both round to zero, upstream allows one unavailable pod so that the rollout can proceed.
    return rollout_limits if any(rollout_limits) else (0, 1)


def is_scaling_event(deployment: Deployment, previous: Deployment) -> bool:
    """Return whether `replicas` changed. Upstream compares it with a copy in an annotation of each ReplicaSet."""
    return _replicas(deployment) != _replicas(previous)


def scale(deployment: Deployment, previous: Deployment, replica_sets: Sequence[ReplicaSetSize]) -> None:
    """Resize the only active ReplicaSet, or share `replicas` plus `maxSurge` among several by their sizes."""
    active_sets = [replica_set for replica_set in replica_sets if replica_set.replicas]
    if len(active_sets) == 1:
        active_sets[0].scale_to(_replicas(deployment))
    if len(active_sets) < 2 or not is_rolling_update(deployment):
        return
    allowed_size = _max_total(deployment) if _replicas(deployment) else 0
    previous_size = _max_total(previous) or _total(active_sets)
    unassigned_count = allowed_size - _total(active_sets)
    is_growing = unassigned_count > 0
    # Among equal sizes, newer ReplicaSets grow first and older ones shrink first.
    active_sets = sorted(active_sets[::-1] if is_growing else active_sets, key=lambda active: -active.replicas)
    sizes = []
    for replica_set in active_sets:
        proportional_size = (2 * replica_set.replicas * allowed_size + previous_size) // (2 * previous_size)
        fraction = proportional_size - replica_set.replicas
        proportion = unassigned_count and (min if is_growing else max)(fraction, unassigned_count)
        sizes.append(replica_set.replicas + proportion)
        unassigned_count -= proportion
    sizes[0] = max(sizes[0] + unassigned_count, 0)
    for replica_set, size in zip(active_sets, sizes, strict=True):
        replica_set.scale_to(size)


def rollout_rolling(deployment: Deployment, new_set: ReplicaSetSize, old_sets: Sequence[ReplicaSetSize]) -> None:
    """Resize the ReplicaSets until the rollout has to wait for a pod to become available."""
    while _reconcile_new_replica_set(deployment, new_set, old_sets) or _reconcile_old_replica_sets(
        deployment, new_set, old_sets
    ):
        pass


def _reconcile_new_replica_set(
    deployment: Deployment, new_set: ReplicaSetSize, old_sets: Sequence[ReplicaSetSize]
) -> bool:
    size = new_set.replicas
    new_set.scale_to(min(max(_max_total(deployment) - _total(old_sets), size), _replicas(deployment)))
    return new_set.replicas != size


def _reconcile_old_replica_sets(
    deployment: Deployment, new_set: ReplicaSetSize, old_sets: Sequence[ReplicaSetSize]
) -> bool:
    replicas = _replicas(deployment)
    old_count = _total(old_sets)
    min_available = max(replicas - resolve_fenceposts(deployment, replicas)[1], 0)
    max_scaled_down = old_count + new_set.available - min_available
    if max_scaled_down <= 0:
        return False
    for old_set in old_sets:  # cleanupUnhealthyReplicas
        unhealthy_count = min(max_scaled_down, old_set.replicas - old_set.available)
        old_set.scale_to(old_set.replicas - unhealthy_count)
        max_scaled_down -= unhealthy_count
    spare_count = max(new_set.available + sum(old_set.available for old_set in old_sets) - min_available, 0)
    for old_set in old_sets:  # scaleDownOldReplicaSetsForRollingUpdate
        scale_down_count = min(spare_count, old_set.replicas)
        old_set.scale_to(old_set.replicas - scale_down_count)
        spare_count -= scale_down_count
    return _total(old_sets) < old_count


def _replicas(deployment: Deployment) -> int:
    return replica_count(deployment) or 0


def _max_total(deployment: Deployment) -> int:
    replicas = _replicas(deployment)
    return replicas + (resolve_fenceposts(deployment, replicas)[0] if is_rolling_update(deployment) else 0)


def _total(replica_sets: Sequence[ReplicaSetSize]) -> int:
    return sum(replica_set.replicas for replica_set in replica_sets)
