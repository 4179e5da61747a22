"""Find the objects that define a pod, so that a fix can patch them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.template_patches import template_document, translate_patches
from kschedctl.causes.owners import deployment_source
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps, pod_patches
from kschedctl.causes.steps.context import as_unbound_pod
from kschedctl.causes.steps.edits import ControllerEffect, ObjectPatch, Reference
from kschedctl.objects.json_patch import Operation, pointer, to_document
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.sources.embedded_template import embedded_template_path, has_synthesized_template
from kschedctl.whatif.changes.immutable_patches import is_allowed_pod_update
from kschedctl.workloads import Ownership
from kschedctl.workloads.pod_template import template_path

_CLAIM_KINDS: Final = ("PersistentVolumeClaim", "ResourceClaim")


class PatchTarget(Struct, frozen=True):
    """Where a pod is defined.

    Attributes:
        target: The pod or its workload.
        file: Its manifest, or None if it is in the cluster.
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
        """The objects to patch."""
        return tuple(target for target in (self.target, *self.other_targets) if not target.is_synthesized)

    def patches(self, steps: CandidateSteps, target: Reference) -> list[list[dict[str, Any]]] | None:
        """Translate the pod's patches for `target`, or return None if it lacks a patched field."""
        patches: list[list[Operation]] | None = pod_patches(steps)
        if self.pod is not None and target in self.templates:
            patches = translate_patches(patches or [], self.pod, self.templates[target])
        template_pointer = pointer(
            *(template_path(target.kind) if target.template_path is None else target.template_path)
        )
        if patches is None:
            return None
        return [
            [{**operation, "path": template_pointer + operation["path"]} for operation in patch] for patch in patches
        ]

    def can_apply(self, steps: CandidateSteps) -> bool:
        """Return whether every target has the fields that the fix changes."""
        return all(self.patches(steps, target) is not None for target in self.targets)

    def needs_new_pod(self, steps: CandidateSteps) -> bool:
        """Return whether the user must recreate the pod, because it is immutable and no rollout replaces it."""
        return self.file is None and (self._changes_immutable_fields(steps) or _has_new_claims(steps))

    def _changes_immutable_fields(self, steps: CandidateSteps) -> bool:
        operations = (operation for patch in pod_patches(steps) for operation in patch)
        if self.target.kind in ("Job", "CronJob") and not self.target.group:
            return any(operations)
        return self.target.kind == "Pod" and not all(map(is_allowed_pod_update, operations))


def _has_new_claims(steps: Sequence[CandidateStep]) -> bool:
    """Return whether a fix changes the template of one of the pod's PVCs or ResourceClaims."""
    return any(
        isinstance(edit, ControllerEffect)
        and isinstance(edit.edit, ObjectPatch)
        and edit.edit.target.kind in _CLAIM_KINDS
        for step in steps
        for edit in step.edits
    )


def custom_resource_reference(template: TopLevel) -> Reference:
    """Return the custom resource that contains a synthesized workload's pod template."""
    owner = template.metadata.controller
    assert owner is not None
    api_group = owner.api_version.rpartition("/")[0]
    return Reference(
        owner.kind,
        template.namespace,
        owner.name,
        embedded_template_path(template),
        api_group,
        is_synthesized=has_synthesized_template(template),
    )


def patch_target_for_pod(pod: PodRecord | Pod, ownership: Ownership) -> PatchTarget:
    """Return the pod's highest owner that is in the input, or the pod itself."""
    unbound_pod = as_unbound_pod(pod)
    direct_owner = ownership.workload(ownership.owner_chain(unbound_pod)[0])
    if direct_owner is not None and embedded_template_path(direct_owner) is not None:
        custom_resource = custom_resource_reference(direct_owner)
        templates = {} if custom_resource.is_synthesized else {custom_resource: template_document(direct_owner)}
        return PatchTarget(custom_resource, pod=to_document(unbound_pod), templates=templates)
    workload = next(filter(None, map(ownership.workload, reversed(ownership.owner_chain(unbound_pod)))), None)
    top_owner = workload or unbound_pod
    root_owner = ownership.top_owner(unbound_pod)
    target = Reference(type(top_owner).__name__, top_owner.namespace, top_owner.name)
    return PatchTarget(
        target,
        pod=to_document(unbound_pod),
        templates={target: template_document(workload)} if workload else {},
        owner=f"{root_owner.kind} {root_owner.name}" if top_owner.metadata.controller else "",
        source=deployment_source(top_owner),
    )


def patch_target_for_pods(pods: Sequence[Pod | PodRecord], ownership: Ownership) -> PatchTarget:
    """Return the objects that define some equivalent pods."""
    first, *others = targets = [patch_target_for_pod(pod, ownership) for pod in pods]
    other_targets = dict.fromkeys(other.target for other in others if other.target != first.target)
    templates = {target: template for patch_target in targets for target, template in patch_target.templates.items()}
    return replace(first, other_targets=tuple(other_targets), templates=templates)
