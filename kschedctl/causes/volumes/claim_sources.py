"""Find the template that a generated PVC or ResourceClaim comes from."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ControllerEffect, Edit, ObjectPatch, PodPatch, Reference
from kschedctl.causes.volumes.pvc_helpers import volume_index
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.json_patch import Operation, pointer
from kschedctl.objects.pod import PodResourceClaim
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.scheduler.volumes.claims import ClaimUse
from kschedctl.workloads.stateful_set import desired_ordinals, expand_stateful_set, pod_ordinal


class ClaimSource(Struct, frozen=True):
    """A PVC or ResourceClaim and its source.

    Attributes:
        claim: The object that the scheduler sees.
        label: Its name in messages.
        template: The object to patch. None means the claim itself, and an empty reference means the pod.
        prefix: The JSON pointer to the claim within `template`.
        note: The consequence of changing it.
        exists: Whether the claim already exists, so that it needs the same change as its template.
    """

    claim: Reference
    label: str
    template: Reference | None = None
    prefix: str = ""
    note: str = ""
    exists: bool = False

    def edits(self, *operations: Operation) -> tuple[Edit, ...]:
        """Translate operations on the claim into edits of its source."""
        claim_patch = ObjectPatch(self.claim, operations)
        if self.template is None:
            return (claim_patch,)
        template_operations = tuple({**operation, "path": self.prefix + operation["path"]} for operation in operations)
        patch = (
            PodPatch(template_operations) if self.template == _POD else ObjectPatch(self.template, template_operations)
        )
        return patch, claim_patch if self.exists else ControllerEffect(claim_patch)


_POD = Reference("Pod", "", "")


def volume_claim_source(context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim) -> ClaimSource:
    """Trace a PVC to itself, an ephemeral volume or a volumeClaimTemplate."""
    claim_reference = Reference("PersistentVolumeClaim", claim.namespace, claim.name)
    if claim_use.ephemeral:
        index = volume_index(context, claim_use)
        template_pointer = pointer("spec", "volumes", index, "ephemeral", "volumeClaimTemplate")
        return ClaimSource(claim_reference, f"volume {claim_use.volume}", _POD, template_pointer)
    claim_exists = _exists(claim)
    stateful_set = stateful_set_of(context)
    for template_index, template in enumerate(stateful_set.spec.volume_claim_templates if stateful_set else ()):
        if stateful_set is not None and claim.name == f"{template.name}-{context.pod.name}":
            if claim_exists and not _is_repeated(context, stateful_set, template, claim):
                break
            note = "an existing StatefulSet must be recreated"
            if claim_exists:
                note = "the StatefulSet and its unbound PVC must be recreated, with --cascade=orphan"
            return ClaimSource(
                claim_reference,
                f"volumeClaimTemplate {template.name}",
                Reference("StatefulSet", stateful_set.namespace, stateful_set.name),
                pointer("spec", "volumeClaimTemplates", template_index),
                note,
                claim_exists,
            )
    return ClaimSource(claim_reference, f"PVC {claim.name}")


def _is_repeated(
    context: FixContext, stateful_set: StatefulSet, template: PersistentVolumeClaim, claim: PersistentVolumeClaim
) -> bool:
    """Return whether a PVC is unbound, and the template has yet to give another replica one like it."""
    names = (f"{template.name}-{stateful_set.name}-{ordinal}" for ordinal in desired_ordinals(stateful_set))
    return (
        not claim.spec.volume_name
        and template.spec.resources == claim.spec.resources
        and template.spec.storage_class_name in (None, claim.spec.storage_class_name)
        and not all(
            _exists(context.cluster.objects.find(PersistentVolumeClaim, name, claim.namespace)) for name in names
        )
    )


def _exists(claim: PersistentVolumeClaim | None) -> bool:
    """Return False also for a PVC that only the simulation has created."""
    if claim is None:
        return False
    return bool(claim.metadata.uid or claim.metadata.creation_timestamp or claim.status.phase == "Bound")


def resource_claim_source(context: FixContext, pod_claim: PodResourceClaim, claim: ResourceClaim) -> ClaimSource:
    """Trace a ResourceClaim to itself or its ResourceClaimTemplate."""
    claim_reference = Reference("ResourceClaim", claim.namespace, claim.name)
    template_name = pod_claim.resource_claim_template_name
    if (
        template_name is None
        or context.cluster.objects.find(ResourceClaimTemplate, template_name, claim.namespace) is None
    ):
        return ClaimSource(claim_reference, f"ResourceClaim {claim.name}")
    template_reference = Reference("ResourceClaimTemplate", claim.namespace, template_name)
    return ClaimSource(claim_reference, f"ResourceClaimTemplate {template_name}", template_reference, pointer("spec"))


def is_stateful_set_claim(context: FixContext, claim: str) -> bool:
    """Return whether a PVC comes from a volumeClaimTemplate of the pod's StatefulSet."""
    owner = context.pod.metadata.controller
    return owner is not None and owner.kind == "StatefulSet" and claim.endswith(f"-{context.pod.name}")


def stateful_set_of(context: FixContext) -> StatefulSet | None:
    """Return the pod's StatefulSet, if it is in the input."""
    owner = context.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet":
        return None
    return context.cluster.objects.find(StatefulSet, owner.name, context.record.namespace)


def claim_from_stateful_set(context: FixContext, claim: str) -> PersistentVolumeClaim | None:
    """Build a PVC from its volumeClaimTemplate, if that is in the input."""
    if (stateful_set := stateful_set_of(context)) is None:
        return None
    generated = expand_stateful_set(stateful_set, [pod_ordinal(context.pod.name)]).others
    return next((obj for obj in generated if isinstance(obj, PersistentVolumeClaim) and obj.name == claim), None)
