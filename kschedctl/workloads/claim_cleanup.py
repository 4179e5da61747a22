"""Claim cleanup after a pod is deleted: generated claims are deleted and shared ResourceClaims released."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.workloads.replacement_pods import ObjectLookup


def owned_generated_claims(pod: Pod, find: ObjectLookup) -> list[TopLevel]:
    """Return the generated PVCs and ResourceClaims that the pod owns and that are deleted with it."""
    pvc_names = [f"{pod.name}-{volume.name}" for volume in pod.spec.volumes if volume.ephemeral is not None]
    resource_claim_names = [
        s.resource_claim_name for s in pod.status.resource_claim_statuses if s.resource_claim_name
    ]
    extended = pod.status.extended_resource_claim_status
    if extended is not None:
        resource_claim_names.append(extended.resource_claim_name)
    claims: list[TopLevel | None] = [
        *(find(PersistentVolumeClaim, name, pod.namespace) for name in pvc_names),
        *(find(ResourceClaim, name, pod.namespace) for name in resource_claim_names),
    ]
    return [claim for claim in claims if claim is not None and _is_owned_by(claim, pod)]


def released_claims(pod: Pod, find: ObjectLookup) -> Iterator[ResourceClaim]:
    """Yield the pod's shared ResourceClaims without its reservation, deallocated if no consumer remains."""
    claim_names = [
        entry.resource_claim_name for entry in pod.spec.resource_claims if entry.resource_claim_name
    ]
    for name in claim_names:
        claim = find(ResourceClaim, name, pod.namespace)
        if claim is None:
            continue
        remaining = tuple(consumer for consumer in claim.status.reserved_for if consumer.uid != pod.uid)
        status = replace(claim.status, reserved_for=remaining)
        if not remaining:
            status = replace(status, allocation=None)
        yield replace(claim, status=status)


def _is_owned_by(claim: TopLevel, pod: Pod) -> bool:
    owner = claim.metadata.controller
    return owner is not None and owner.kind == "Pod" and owner.uid == pod.uid
