"""Find the object that a user must edit to change a PVC or ResourceClaim.

The scheduler sees PVC data-db-0, but the user wrote the volumeClaimTemplate "data" of StatefulSet db. A fix is first
expressed as a patch of the claim. `ClaimSource.edits` then moves that patch to the template.
"""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.scheduler.volumes.claims import ClaimUse
from kschedctl.control_plane.workloads.stateful_set import (
    claim_name,
    desired_ordinals,
    expand_stateful_set,
    pod_ordinal,
)
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, Edit, ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.volumes.pvc_helpers import volume_index
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.patches.json_patch import Operation, pointer
from kschedctl.objects.pod import PodResourceClaim
from kschedctl.objects.storage import PersistentVolumeClaim


class ClaimSource(Struct, frozen=True):
    """A PVC or ResourceClaim and its source.

    Attributes:
        claim: The object that the scheduler sees.
        label: The name of the source in messages, such as "volumeClaimTemplate data".
        template: The object that holds the claim's template, or None if the claim itself is the source.
            For an ephemeral volume, this is `_PENDING_POD`.
        prefix: The JSON Pointer to the claim's template within that object.
        note: The consequence of changing the template.
        exists: Whether the claim already exists, so that it needs the same change as its template.
        siblings: The existing claims of other replicas, which need it too.
    """

    claim: Reference
    label: str
    template: Reference | None = None
    prefix: str = ""
    note: str = ""
    exists: bool = False
    siblings: tuple[Reference, ...] = ()

    def edits(self, *operations: Operation) -> tuple[Edit, ...]:
        """Return the edits that apply JSON Patch operations to the claim and to its template, if it has one."""
        claim_patch = ObjectPatch(self.claim, operations)
        if self.template is None:
            return (claim_patch,)
        template_operations = tuple({**operation, "path": self.prefix + operation["path"]} for operation in operations)
        template_patch: Edit
        if self.template == _PENDING_POD:
            template_patch = PodPatch(template_operations)
        else:
            template_patch = ObjectPatch(self.template, template_operations)
        if self.exists:
            return template_patch, claim_patch, *(ObjectPatch(other, operations) for other in self.siblings)
        # A controller will create the claim from the new template, so the claim's patch is only simulated.
        return template_patch, ControllerEffect(claim_patch)


_PENDING_POD = Reference("Pod", "", "")


def volume_claim_source(context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim) -> ClaimSource:
    """Return where to edit a PVC: in the pod's ephemeral volume, in a volumeClaimTemplate, or in the PVC itself.

    Changing a volumeClaimTemplate means recreating the StatefulSet. For a PVC that already exists, that is only
    worthwhile if other replicas have, or would have, the same problem.
    """
    claim_reference = Reference("PersistentVolumeClaim", claim.namespace, claim.name)
    if claim_use.ephemeral:
        index = volume_index(context, claim_use)
        template_pointer = pointer("spec", "volumes", index, "ephemeral", "volumeClaimTemplate")
        return ClaimSource(claim_reference, f"volume {claim_use.volume}", _PENDING_POD, template_pointer)
    claim_exists = _exists_in_cluster(claim)
    stateful_set = stateful_set_of(context)
    if stateful_set is None:
        return ClaimSource(claim_reference, f"PVC {claim.name}")
    for template_index, template in enumerate(stateful_set.spec.volume_claim_templates):
        if claim.name == f"{template.name}-{context.pod.name}":
            others = _claims_of_other_replicas(context, stateful_set, template, claim)
            siblings = [other for other in others if other.spec == claim.spec]
            will_get_more = len(others) + 1 < len(desired_ordinals(stateful_set))
            if claim_exists and not (_is_like_template(claim, template) and (siblings or will_get_more)):
                break
            note = "an existing StatefulSet must be recreated"
            if claim_exists:
                claims = "PVCs" if siblings else "PVC"
                note = f"the StatefulSet and its unbound {claims} must be recreated, with --cascade=orphan"
            return ClaimSource(
                claim_reference,
                f"volumeClaimTemplate {template.name}",
                Reference("StatefulSet", stateful_set.namespace, stateful_set.name),
                pointer("spec", "volumeClaimTemplates", template_index),
                note,
                claim_exists,
                tuple(Reference("PersistentVolumeClaim", other.namespace, other.name) for other in siblings),
            )
    return ClaimSource(claim_reference, f"PVC {claim.name}")


def _is_like_template(claim: PersistentVolumeClaim, template: PersistentVolumeClaim) -> bool:
    """Return whether a PVC is unbound, and has the size, class and data that its template gives to further ones."""
    own, further = claim.spec, template.spec
    has_same_size = further.resources == own.resources
    has_same_class = further.storage_class_name in (None, own.storage_class_name)
    has_same_data = further.selector == own.selector and further.data_source == own.data_source
    return has_same_size and has_same_class and has_same_data and not own.volume_name


def _claims_of_other_replicas(
    context: FixContext, stateful_set: StatefulSet, template: PersistentVolumeClaim, claim: PersistentVolumeClaim
) -> list[PersistentVolumeClaim]:
    """Return the PVCs that the other replicas already have from a template, lowest ordinal first."""
    claims = filter(_exists_in_cluster, context.cluster.objects.all(PersistentVolumeClaim).values())
    others = {other.name: other for other in claims if other.namespace == claim.namespace and other.name != claim.name}
    desired = desired_ordinals(stateful_set)  # There may be a billion.
    ordinals = sorted(ordinal for ordinal in set(map(pod_ordinal, others)) if ordinal in desired)
    names = (claim_name(stateful_set, template, ordinal) for ordinal in ordinals)
    return [others[name] for name in names if name in others]


def _exists_in_cluster(claim: PersistentVolumeClaim) -> bool:
    """Return whether a PVC is from the real cluster, and not just from a manifest or a simulated controller."""
    return bool(claim.metadata.uid or claim.metadata.creation_timestamp or claim.status.phase == "Bound")


def resource_claim_source(context: FixContext, pod_claim: PodResourceClaim, claim: ResourceClaim) -> ClaimSource:
    """Return where to edit a ResourceClaim: in its ResourceClaimTemplate if the input has that, or else directly."""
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
