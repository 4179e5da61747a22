"""DefaultStorageClass and PersistentVolumeClaimResize."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_storage_class
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.update_validation import expansion_problem
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.scheduler.volumes.claims import CLASS_ANNOTATION
from kschedctl.control_plane.workloads.workload import key_of, setting_of
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass


class DefaultStorageClass(AdmissionPlugin):
    """Gives the default class to a new PVC that names none, so that quotas and policies see it."""

    name = "DefaultStorageClass"
    reads = (StorageClass,)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        return isinstance(request.object, PersistentVolumeClaim)

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`. An update keeps the class that the PVC got when it was created."""
        claim = request.object
        assert isinstance(claim, PersistentVolumeClaim)
        if claim.metadata.annotations.get(CLASS_ANNOTATION, claim.spec.storage_class_name) is not None:
            return request
        if isinstance(request.old_object, PersistentVolumeClaim):
            name = request.old_object.spec.storage_class_name
        else:
            default_class = default_storage_class(self.state.objects.all(StorageClass).values())
            name = default_class.name if default_class else None
        return replace(request, object=replace(claim, spec=replace(claim.spec, storage_class_name=name)))


class PersistentVolumeClaimResize(AdmissionPlugin):
    """Refuses to grow a PVC whose class forbids that."""

    name = "PersistentVolumeClaimResize"
    reads = (StorageClass,)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        return request.verb is Verb.UPDATE and not (request.is_answered or request.may_recreate)

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        old_claim = request.old_object
        if not (isinstance(old_claim, PersistentVolumeClaim) and isinstance(request.object, PersistentVolumeClaim)):
            return
        storage_class = self.state.objects.find(StorageClass, old_claim.spec.storage_class_name or "")
        if storage_class and storage_class.allow_volume_expansion is None and self.inputs.cluster.is_old_snapshot:
            storage_class = None  # earlier releases did not store the field
        if problem := expansion_problem(old_claim, request.object, storage_class):
            # Deleting the PVC is no way out if an operator manages it.
            violation = RuleViolation.of(problem, rule="apply-rejected", is_immutable=not request.sender)
            if request.sender:
                old, new = (claim.spec.resources.requests["storage"] for claim in (old_claim, request.object))
                line = f" in {place.file}:{place.line}" if (place := request.place) and place.line else ""
                violation = replace(violation, origin=f"the size rises from {old} to {new}{line}")
            yield _blaming_class(violation, storage_class) if storage_class else violation


def _blaming_class(violation: RuleViolation, storage_class: StorageClass) -> RuleViolation:
    """Add the field of the StorageClass that refuses a larger PVC, and propose to set it."""
    key = key_of(storage_class)
    proposal = Proposal(
        f"Set allowVolumeExpansion: true in {key.in_words}",
        "First check that its CSI driver can expand volumes.",
        [ProposedPatch.of(key, add_op(True, "allowVolumeExpansion"))],
        names_object=True,
    )
    return replace(
        violation,
        flaw=f"asks for more storage, but {key.in_words} allows no expansion",
        settings=(setting_of(key, "allowVolumeExpansion"),),
        proposals=(proposal,),
    )
