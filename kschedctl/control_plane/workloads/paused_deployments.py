"""Paused Deployments, which maintain their replica count but do not roll out a new template."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.control_plane.workloads.replica_sets import is_owned_by_deployment
from kschedctl.control_plane.workloads.workload import Workload, replica_count
from kschedctl.objects.apps import Deployment, ReplicaSet


def is_paused(workload: Workload) -> bool:
    """Return whether the workload is a paused Deployment."""
    return isinstance(workload, Deployment) and bool(workload.spec.paused)


def with_effective_template(deployment: Deployment, replica_sets: Iterable[ReplicaSet]) -> Deployment:
    """Return the Deployment with its effective template: if paused, that of its largest or latest ReplicaSet."""
    owned = [replica_set for replica_set in replica_sets if is_owned_by_deployment(replica_set, deployment)]
    if not is_paused(deployment) or not owned:
        return deployment
    largest = max(
        owned, key=lambda replica_set: (replica_count(replica_set) or 0, replica_set.metadata.creation_timestamp or "")
    )
    return replace(deployment, spec=replace(deployment.spec, template=largest.spec.template))
