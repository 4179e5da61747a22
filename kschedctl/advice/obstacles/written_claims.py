"""Find the template that a generated PVC or ResourceClaim comes from."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.advice.json_patch import Operation, pointer
from kschedctl.advice.measure import Consequence, Edit, ObjectPatch, PodPatch, Reference
from kschedctl.advice.obstacles.claim_parts import place_of
from kschedctl.advice.situation import Situation
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import PodResourceClaim
from kschedctl.objects.resource import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.volumes.claims import ClaimUse
from kschedctl.workloads.stateful_set import expand_stateful_set, ordinal_of


class WrittenClaim(Struct, frozen=True):
    """A PVC or ResourceClaim and its source.

    Attributes:
        claim: The object that the scheduler sees.
        label: Its name in messages.
        template: The object to patch. None means the claim itself, and an empty reference means the pod.
        prefix: The JSON pointer to the claim within `template`.
        note: The consequence of changing it.
    """

    claim: Reference
    label: str
    template: Reference | None = None
    prefix: str = ""
    note: str = ""

    def edits(self, *operations: Operation) -> tuple[Edit, ...]:
        """Translate operations on the claim into edits of its source."""
        own = ObjectPatch(self.claim, operations)
        if self.template is None:
            return (own,)
        written = tuple({**one, "path": self.prefix + one["path"]} for one in operations)
        patch = PodPatch(written) if self.template == _POD else ObjectPatch(self.template, written)
        return patch, Consequence(own)


_POD = Reference("Pod", "", "")


def written_volume_claim(situation: Situation, use: ClaimUse, claim: PersistentVolumeClaim) -> WrittenClaim:
    """Trace a PVC to itself, an ephemeral volume or a volumeClaimTemplate."""
    reference = Reference("PersistentVolumeClaim", claim.namespace, claim.name)
    if use.ephemeral:
        prefix = pointer("spec", "volumes", place_of(situation, use), "ephemeral", "volumeClaimTemplate")
        return WrittenClaim(reference, f"volume {use.volume}", _POD, prefix)
    exists = claim.metadata.uid or claim.metadata.creation_timestamp or claim.status.phase == "Bound"
    stateful_set = None if exists else stateful_set_of(situation)
    for at, template in enumerate(stateful_set.spec.volume_claim_templates if stateful_set else ()):
        if stateful_set is not None and claim.name == f"{template.name}-{situation.pod.name}":
            target = Reference("StatefulSet", stateful_set.namespace, stateful_set.name)
            note = "an existing StatefulSet must be recreated"
            label = f"volumeClaimTemplate {template.name}"
            return WrittenClaim(reference, label, target, pointer("spec", "volumeClaimTemplates", at), note)
    return WrittenClaim(reference, f"PVC {claim.name}")


def written_device_claim(situation: Situation, entry: PodResourceClaim, claim: ResourceClaim) -> WrittenClaim:
    """Trace a ResourceClaim to itself or its ResourceClaimTemplate."""
    reference = Reference("ResourceClaim", claim.namespace, claim.name)
    name = entry.resource_claim_template_name
    if name is None or situation.cluster.objects.find(ResourceClaimTemplate, name, claim.namespace) is None:
        return WrittenClaim(reference, f"ResourceClaim {claim.name}")
    target = Reference("ResourceClaimTemplate", claim.namespace, name)
    return WrittenClaim(reference, f"ResourceClaimTemplate {name}", target, pointer("spec"))


def is_named_by_set(situation: Situation, claim: str) -> bool:
    """Return whether a PVC comes from a volumeClaimTemplate of the pod's StatefulSet."""
    owner = situation.pod.metadata.controller
    return owner is not None and owner.kind == "StatefulSet" and claim.endswith(f"-{situation.pod.name}")


def stateful_set_of(situation: Situation) -> StatefulSet | None:
    """Return the pod's StatefulSet, if it is in the input."""
    owner = situation.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet":
        return None
    return situation.cluster.objects.find(StatefulSet, owner.name, situation.record.namespace)


def claim_of_set(situation: Situation, claim: str) -> PersistentVolumeClaim | None:
    """Build a PVC from its volumeClaimTemplate, if that is in the input."""
    stateful_set = stateful_set_of(situation)
    claims = (
        expand_stateful_set(stateful_set, [ordinal_of(situation.pod.name)]).others
        if stateful_set is not None
        else ()
    )
    return next(
        (other for other in claims if isinstance(other, PersistentVolumeClaim) and other.name == claim), None
    )
