"""Write a cycle's ResourceClaim changes to the API server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from kschedctl.objects.dra import DeviceClass, ResourceClaim
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.queue.api_server import ApiServer

ClaimsByKey = Mapping[tuple[str, str], ResourceClaim]
ClaimChange = tuple[ResourceClaim | None, ResourceClaim | None]
"""The old and new versions of a ResourceClaim. None means that it does not exist."""


def changed_claims(pod: PodRecord, cluster: ClusterState, api: ApiServer) -> list[ClaimChange]:
    """Return the ResourceClaims that differ between the scheduler's cache and the API server."""
    if not pod.pod.spec.resource_claims and not cluster.objects.all(DeviceClass):
        return []
    from kschedctl.scheduler.dra.cluster_devices import ClusterDevices  # needed only with DRA

    cached = {(claim.namespace, claim.name): claim for claim in ClusterDevices.for_cluster(cluster).claims()}
    stored = api.objects.all(ResourceClaim)
    return list(_differences(stored, cached))


def _differences(stored: ClaimsByKey, cached: ClaimsByKey) -> Iterator[ClaimChange]:
    for key, claim in cached.items():
        if claim is not stored.get(key):
            yield stored.get(key), claim
    for key, claim in stored.items():
        if key not in cached:
            yield claim, None


def write_claims(changes: list[ClaimChange], api: ApiServer) -> None:
    """Create, update or delete the changed ResourceClaims."""
    for old, new in changes:
        if new is not None:
            api.put_object(new, old)
        elif old is not None:
            api.remove_object(old)


def unreserve_claims(changes: list[ClaimChange], api: ApiServer) -> None:
    """Remove a pod's reservations after a failed binding. The devices stay allocated."""
    for old, new in changes:
        if old is None or new is None:
            continue
        unreserved = replace(new, status=replace(new.status, reserved_for=old.status.reserved_for))
        api.put_object(unreserved, new)
