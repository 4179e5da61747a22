"""Find the template that a Deployment had before a rollout that has not finished.

That rollout may be a failed upgrade. Helm then patches from the last deployed revision (`prepareUpgrade` in
pkg/action/upgrade.go), and so does not remove a field that only the failed one has added.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.control_plane.workloads.replica_sets import is_owned_by_deployment
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.go.semantics import parse_int

_REVISION: Final = "deployment.kubernetes.io/revision"


def earlier_replica_set(deployment: Deployment, replica_sets: Iterable[ReplicaSet]) -> ReplicaSet | None:
    """Return the ReplicaSet of the last finished rollout, unless that is the newest one."""
    owned = [replica_set for replica_set in replica_sets if is_owned_by_deployment(replica_set, deployment)]
    older = sorted(owned, key=_revision)[:-1]
    if active := [replica_set for replica_set in older if replica_set.spec.replicas != 0]:
        return active[0]
    # With Recreate or a large maxUnavailable, a stuck rollout has no old pods.
    conditions = deployment.status.conditions
    is_failing = any(each.type in ("Available", "Progressing") and each.status == "False" for each in conditions)
    has_finished = any(each.reason == "NewReplicaSetAvailable" for each in conditions)
    return older[-1] if older and is_failing and not has_finished else None


def _revision(replica_set: ReplicaSet) -> int:
    return parse_int(replica_set.metadata.annotations.get(_REVISION, "")) or 0
