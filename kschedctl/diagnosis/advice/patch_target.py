"""Find the object that a user must edit to change a pod.

A fix is tested by patching `/spec/tolerations` of a pod such as web-5d8f-x2k. The user must instead patch
`/spec/template/spec/tolerations` of Deployment web. A `PatchTarget` names that object, translates patches for it, and
knows whether an operator, Helm or a GitOps tool would undo the edit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import Ownership
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice.template_patches import template_document, translate_patches
from kschedctl.diagnosis.causes.owners import deployment_source
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps, edits_of, pod_patches
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, ObjectPatch, Reference
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import pointer, to_document
from kschedctl.objects.pod import Pod
from kschedctl.sources.operators.embedded_template import embedded_template_path, has_synthesized_template
from kschedctl.whatif.changes.immutable_patches import is_allowed_pod_update

_CLAIM_KINDS: Final = ("PersistentVolumeClaim", "ResourceClaim")


class PatchTarget(Struct, frozen=True):
    """Where a pod is defined.

    Attributes:
        target: The pod or its workload.
        file: The file with the manifest of `target`, or None if `target` is only in the cluster.
        other_targets: The workloads of equivalent pods in its group, which get the same change.
        pod: The pod as JSON-like data. Patches refer to it.
        templates: The pod template of each workload, in the same form.
        owner: The controller that would revert a change to `target`.
        source: The Helm or GitOps source that `target` is deployed from.
    """

    target: Reference
    file: str | None = None
    other_targets: tuple[Reference, ...] = ()
    pod: Any = None
    templates: Mapping[Reference, Any] = {}
    owner: str = ""
    source: str = ""

    @property
    def targets(self) -> tuple[Reference, ...]:
        """The objects to patch. A custom resource that has no real pod template is left out."""
        return tuple(target for target in (self.target, *self.other_targets) if not target.is_synthesized)

    def patches(self, steps: CandidateSteps, target: Reference) -> list[list[dict[str, Any]]] | None:
        """Return one patch of `target` for each pod patch in the steps, or None if its template lacks their fields."""
        patches = pod_patches(steps)
        if self.pod is not None and target in self.templates:
            template_patches = translate_patches(patches, self.pod, self.templates[target])
            if template_patches is None:
                return None
            patches = template_patches
        path_to_template = template_path(target.kind) if target.template_path is None else target.template_path
        prefix = pointer(*path_to_template)
        return [[{**operation, "path": prefix + operation["path"]} for operation in patch] for patch in patches]

    def can_apply(self, steps: CandidateSteps) -> bool:
        """Return whether every target has the fields that the fix changes."""
        return all(self.patches(steps, target) is not None for target in self.targets)

    def needs_new_pod(self, steps: CandidateSteps) -> bool:
        """Return whether the user must recreate the pod, because it is immutable and no rollout replaces it."""
        return self.file is None and (self._changes_immutable_fields(steps) or _changes_claim_template(steps))

    def _changes_immutable_fields(self, steps: CandidateSteps) -> bool:
        """Return whether the steps edit the pod of an existing Job, or a field that is immutable in a bare pod."""
        operations = (operation for patch in pod_patches(steps) for operation in patch)
        if self.target.kind in ("Job", "CronJob") and not self.target.group:
            return any(operations)
        return self.target.kind == "Pod" and not all(map(is_allowed_pod_update, operations))


def _changes_claim_template(steps: Sequence[CandidateStep]) -> bool:
    """Return whether a fix changes the template of a PVC or ResourceClaim, which takes effect only for a new pod."""
    controller_edits = [edit.edit for edit in edits_of(steps) if isinstance(edit, ControllerEffect)]
    return any(isinstance(edit, ObjectPatch) and edit.target.kind in _CLAIM_KINDS for edit in controller_edits)


def custom_resource_reference(stand_in: TopLevel) -> Reference:
    """Return the custom resource, such as a RayCluster, that a built-in workload stands in for in simulations."""
    owner = stand_in.metadata.controller
    assert owner is not None
    return Reference(
        owner.kind,
        stand_in.namespace,
        owner.name,
        template_path=embedded_template_path(stand_in),
        group=owner.api_version.rpartition("/")[0],
        is_synthesized=has_synthesized_template(stand_in),
    )


def patch_target_for_pod(pod: PodRecord | Pod, ownership: Ownership) -> PatchTarget:
    """Return where to edit a pod: in the custom resource with its template, its highest known workload, or itself."""
    unbound_pod = as_unbound_pod(pod)
    pod_document = to_document(unbound_pod)
    # The direct owner comes first. An owner that is not in the input is None.
    owners = [ownership.workload(key) for key in ownership.owner_chain(unbound_pod)]
    direct_owner = owners[0]
    if direct_owner is not None and embedded_template_path(direct_owner) is not None:
        custom_resource = custom_resource_reference(direct_owner)
        templates = {} if custom_resource.is_synthesized else {custom_resource: template_document(direct_owner)}
        return PatchTarget(custom_resource, pod=pod_document, templates=templates)

    highest_workload = next((owner for owner in reversed(owners) if owner is not None), None)
    edited_object = highest_workload or unbound_pod
    top_owner = ownership.top_owner(unbound_pod)
    target = Reference(type(edited_object).__name__, edited_object.namespace, edited_object.name)
    return PatchTarget(
        target,
        pod=pod_document,
        templates={target: template_document(highest_workload)} if highest_workload else {},
        owner=f"{top_owner.kind} {top_owner.name}" if edited_object.metadata.controller else "",
        source=deployment_source(edited_object),
    )


def patch_target_for_pods(pods: Sequence[Pod | PodRecord], ownership: Ownership) -> PatchTarget:
    """Return the first pod's target, extended by the objects that define the other pods, which get the same edit."""
    first, *others = [patch_target_for_pod(pod, ownership) for pod in pods]
    other_targets = dict.fromkeys(other.target for other in others if other.target != first.target)
    templates = dict(first.templates)
    for other in others:
        templates.update(other.templates)
    return replace(first, other_targets=tuple(other_targets), templates=templates)
