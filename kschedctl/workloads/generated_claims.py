"""Claims generated for a pod: PVCs for generic ephemeral volumes and ResourceClaims from templates."""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.errors import InputError
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.meta import ObjectMeta, OwnerReference, TopLevel
from kschedctl.objects.pod import Pod, PodResourceClaimStatus
from kschedctl.objects.storage import PersistentVolumeClaim, PersistentVolumeClaimSpec
from kschedctl.workloads.names import generated_names
from kschedctl.workloads.replacement_pods import ObjectLookup

POD_CLAIM_ANNOTATION = "resource.kubernetes.io/pod-claim-name"


def with_generated_claims(pod: Pod, find: ObjectLookup) -> tuple[Pod, tuple[TopLevel, ...]]:
    """Generate a pod's claims, and return the pod with its updated status along with the claims.

    A missing ResourceClaimTemplate generates no claim, which the scheduler then reports.

    Raises:
        InputError: An ephemeral volume's `volumeClaimTemplate` is invalid.
    """
    if not any(v.ephemeral for v in pod.spec.volumes) and not pod.spec.resource_claims:
        return pod, ()
    claims: list[TopLevel] = [
        ephemeral_claim(pod, volume.name, volume.ephemeral.volume_claim_template)
        for volume in pod.spec.volumes
        if volume.ephemeral is not None
    ]
    statuses = list(pod.status.resource_claim_statuses)
    resolved_names = {status.name for status in statuses}
    for entry in pod.spec.resource_claims:
        if entry.resource_claim_template_name is None or entry.name in resolved_names:
            continue
        template = find(ResourceClaimTemplate, entry.resource_claim_template_name, pod.namespace)
        if template is not None:
            claim = _resource_claim(pod, entry.name, template)
            claims.append(claim)
            statuses.append(PodResourceClaimStatus(name=entry.name, resource_claim_name=claim.name))
    status = replace(pod.status, resource_claim_statuses=tuple(statuses))
    return replace(pod, status=status), tuple(claims)


def _owner_references(pod: Pod) -> tuple[OwnerReference, ...]:
    return (OwnerReference(api_version="v1", kind="Pod", name=pod.name, uid=pod.uid, controller=True),)


def ephemeral_claim(pod: Pod, volume: str, template: dict[str, Any]) -> PersistentVolumeClaim:
    """Create the PVC for a generic ephemeral volume, as the controller does.

    Raises:
        InputError: The template is not a valid PVC.
    """
    try:
        metadata = msgspec.convert(template.get("metadata") or {}, ObjectMeta)
        spec = msgspec.convert(template.get("spec") or {}, PersistentVolumeClaimSpec)
    except msgspec.ValidationError as error:
        source = f"the volumeClaimTemplate of volume {volume} in pod {pod.full_name}"
        raise InputError(f"{source} is invalid: {error}") from error
    return PersistentVolumeClaim(
        api_version="v1",
        kind="PersistentVolumeClaim",
        metadata=replace(
            metadata,
            name=f"{pod.name}-{volume}",
            namespace=pod.namespace,
            owner_references=_owner_references(pod),
        ),
        spec=spec,
    )


def _resource_claim(pod: Pod, entry: str, template: ResourceClaimTemplate) -> ResourceClaim:
    template_metadata = template.spec.metadata
    return ResourceClaim(
        api_version="resource.k8s.io/v1",
        kind="ResourceClaim",
        metadata=replace(
            template_metadata,
            name=next(generated_names(f"{pod.name}-{entry}-")),
            namespace=pod.namespace,
            annotations={**template_metadata.annotations, POD_CLAIM_ANNOTATION: entry},
            owner_references=_owner_references(pod),
        ),
        spec=template.spec.spec,
    )
