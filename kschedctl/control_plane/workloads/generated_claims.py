"""Claims generated for a pod: PVCs for generic ephemeral volumes and ResourceClaims from templates."""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.workloads.names import generated_names
from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.errors import InputError
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.meta import ObjectMeta, OwnerReference, TopLevel
from kschedctl.objects.pod import Pod, PodResourceClaimStatus
from kschedctl.objects.storage import PersistentVolumeClaim, PersistentVolumeClaimSpec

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
    claim_statuses = list(pod.status.resource_claim_statuses)
    resolved_names = {status.name for status in claim_statuses}
    for pod_claim in pod.spec.resource_claims:
        if pod_claim.resource_claim_template_name is None or pod_claim.name in resolved_names:
            continue
        template = find(ResourceClaimTemplate, pod_claim.resource_claim_template_name, pod.namespace)
        if template is not None:
            claim = _resource_claim(pod, pod_claim.name, template)
            claims.append(claim)
            claim_statuses.append(PodResourceClaimStatus(name=pod_claim.name, resource_claim_name=claim.name))
    status = replace(pod.status, resource_claim_statuses=tuple(claim_statuses))
    return replace(pod, status=status), tuple(claims)


def _owner_references(pod: Pod) -> tuple[OwnerReference, ...]:
    return (OwnerReference(api_version="v1", kind="Pod", name=pod.name, uid=pod.uid, controller=True),)


def ephemeral_claim(pod: Pod, volume_name: str, template: dict[str, Any]) -> PersistentVolumeClaim:
    """Create the PVC for a generic ephemeral volume, as the controller does.

    Raises:
        InputError: The template is not a valid PVC.
    """
    try:
        metadata = msgspec.convert(template.get("metadata") or {}, ObjectMeta)
        spec = msgspec.convert(template.get("spec") or {}, PersistentVolumeClaimSpec)
    except msgspec.ValidationError as error:
        template_description = f"the volumeClaimTemplate of volume {volume_name} in pod {pod.full_name}"
        raise InputError(f"{template_description} is invalid: {error}") from error
    return PersistentVolumeClaim(
        api_version="v1",
        kind="PersistentVolumeClaim",
        metadata=replace(
            metadata,
            name=f"{pod.name}-{volume_name}",
            namespace=pod.namespace,
            owner_references=_owner_references(pod),
        ),
        spec=spec,
    )


def _resource_claim(pod: Pod, pod_claim_name: str, template: ResourceClaimTemplate) -> ResourceClaim:
    template_metadata = template.spec.metadata
    return ResourceClaim(
        api_version="resource.k8s.io/v1",
        kind="ResourceClaim",
        metadata=replace(
            template_metadata,
            name=next(generated_names(f"{pod.name}-{pod_claim_name}-")),
            namespace=pod.namespace,
            annotations={**template_metadata.annotations, POD_CLAIM_ANNOTATION: pod_claim_name},
            owner_references=_owner_references(pod),
        ),
        spec=template.spec.spec,
    )
