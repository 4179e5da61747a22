"""Claim cleanup after a pod is deleted: generated claims are deleted and shared ResourceClaims released."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim


def owned_generated_claims(pod: Pod, find_object: ObjectLookup) -> list[TopLevel]:
    """Return the generated PVCs and ResourceClaims that the pod owns and that are deleted with it."""
    pvc_names = [f"{pod.name}-{volume.name}" for volume in pod.spec.volumes if volume.ephemeral is not None]
    resource_claim_names = [
        status.resource_claim_name for status in pod.status.resource_claim_statuses if status.resource_claim_name
    ]
    extended_claim_status = pod.status.extended_resource_claim_status
    if extended_claim_status is not None:
        resource_claim_names.append(extended_claim_status.resource_claim_name)
    claims: list[TopLevel | None] = [
        *(find_object(PersistentVolumeClaim, claim_name, pod.namespace) for claim_name in pvc_names),
        *(find_object(ResourceClaim, claim_name, pod.namespace) for claim_name in resource_claim_names),
    ]
    return [claim for claim in claims if claim is not None and _is_owned_by(claim, pod)]


def released_claims(pod: Pod, find_object: ObjectLookup) -> Iterator[ResourceClaim]:
    """Yield the pod's shared ResourceClaims without its reservation, deallocated if no consumer remains."""
    claim_names = [claim.resource_claim_name for claim in pod.spec.resource_claims if claim.resource_claim_name]
    for claim_name in claim_names:
        claim = find_object(ResourceClaim, claim_name, pod.namespace)
        if claim is None:
            continue
        remaining_consumers = tuple(consumer for consumer in claim.status.reserved_for if consumer.uid != pod.uid)
        status = replace(claim.status, reserved_for=remaining_consumers)
        if not remaining_consumers:
            status = replace(status, allocation=None)
        yield replace(claim, status=status)


def _is_owned_by(claim: TopLevel, pod: Pod) -> bool:
    owner = claim.metadata.controller
    return owner is not None and owner.kind == "Pod" and owner.uid == pod.uid
