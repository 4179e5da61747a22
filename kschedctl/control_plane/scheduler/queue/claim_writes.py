"""Write a cycle's ResourceClaim changes to the API server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer
from kschedctl.objects.dra import DeviceClass, ResourceClaim

ClaimsByKey = Mapping[tuple[str, str], ResourceClaim]
ClaimChange = tuple[ResourceClaim | None, ResourceClaim | None]
"""The old and new versions of a ResourceClaim. None means that it does not exist."""


def changed_claims(pod: PodRecord, cluster: ClusterState, api: ApiServer) -> list[ClaimChange]:
    """Return the ResourceClaims that differ between the scheduler's cache and the API server."""
    if not pod.pod.spec.resource_claims and not cluster.objects.all(DeviceClass):
        return []
    from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices  # needed only with DRA

    cached_claims = {(claim.namespace, claim.name): claim for claim in ClusterDevices.for_cluster(cluster).claims()}
    stored_claims = api.objects.all(ResourceClaim)
    return list(_differences(stored_claims, cached_claims))


def _differences(stored_claims: ClaimsByKey, cached_claims: ClaimsByKey) -> Iterator[ClaimChange]:
    for claim_key, claim in cached_claims.items():
        if claim is not stored_claims.get(claim_key):
            yield stored_claims.get(claim_key), claim
    for claim_key, claim in stored_claims.items():
        if claim_key not in cached_claims:
            yield claim, None


def write_claims(claim_changes: list[ClaimChange], api: ApiServer) -> None:
    """Create, update or delete the changed ResourceClaims."""
    for old_claim, new_claim in claim_changes:
        if new_claim is not None:
            api.put_object(new_claim, old_claim)
        elif old_claim is not None:
            api.remove_object(old_claim)


def unreserve_claims(claim_changes: list[ClaimChange], api: ApiServer) -> None:
    """Remove a pod's reservations after a failed binding. The devices stay allocated."""
    for old_claim, new_claim in claim_changes:
        if old_claim is not None and new_claim is not None:
            status = replace(new_claim.status, reserved_for=old_claim.status.reserved_for)
            api.put_object(replace(new_claim, status=status), new_claim)
