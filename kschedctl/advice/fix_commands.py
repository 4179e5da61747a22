"""Turn a fix into kubectl commands for the objects that define the pod."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import as_unbound_pod
from kschedctl.advice.fix_step import ControllerEffect, FixStep, ObjectPatch, PodPatch, Reference, pod_patches
from kschedctl.advice.manifests import ManifestFiles
from kschedctl.advice.search import Suggestion
from kschedctl.advice.template_patches import template_document, translate_patches
from kschedctl.objects.json_patch import Operation, pointer, to_document
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.sources.embedded_template import embedded_template_path, has_synthesized_template
from kschedctl.workloads import Ownership
from kschedctl.workloads.pod_template import template_path

_GITOPS_SOURCES: Final = {
    "helm.toolkit.fluxcd.io/name": "Flux HelmRelease",
    "kustomize.toolkit.fluxcd.io/name": "the source of Flux Kustomization",
    "argocd.argoproj.io/tracking-id": "the source of Argo CD Application",
    "argocd.argoproj.io/instance": "the source of Argo CD Application",
    "meta.helm.sh/release-name": "the values of Helm release",
}
_CLAIM_KINDS: Final = ("PersistentVolumeClaim", "ResourceClaim")
IMMUTABLE_KINDS: Final = ("PersistentVolumeClaim", "ResourceClaim", "ResourceClaimTemplate")
"""Kinds that must be recreated to change their spec."""


class PatchTarget(Struct, frozen=True):
    """Where a pod is defined.

    Attributes:
        target: The pod or its workload.
        file: Its manifest, or None if it is in the cluster.
        other_targets: The workloads of equivalent pods in its group, which get the same change.
        manifests: Where other objects are defined.
        pod: The pod as JSON-like data. Patches refer to it.
        templates: The pod template of each workload, in the same form.
        owner: The controller that would revert a change to `target`.
        source: The Helm or GitOps source that `target` is deployed from.
        running: Whether the pod is bound to a node.
    """

    target: Reference
    file: str | None = None
    other_targets: tuple[Reference, ...] = ()
    manifests: ManifestFiles = ManifestFiles()
    pod: Any = None
    templates: Mapping[Reference, Any] = {}
    owner: str = ""
    source: str = ""
    running: bool = False

    @property
    def targets(self) -> tuple[Reference, ...]:
        """The objects to patch."""
        return tuple(target for target in (self.target, *self.other_targets) if not target.is_synthesized)

    def patches(self, suggestion: Suggestion, target: Reference) -> list[list[dict[str, Any]]] | None:
        """Translate the pod's patches for `target`, or return None if it lacks a patched field."""
        patches: list[list[Operation]] | None = pod_patches(suggestion.changes)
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

    def can_apply(self, suggestion: Suggestion) -> bool:
        """Return whether every target has the fields that the fix changes."""
        return all(self.patches(suggestion, target) is not None for target in self.targets)

    def needs_new_pod(self, suggestion: Suggestion) -> bool:
        """Return whether the user must recreate the pod, because it is immutable and no rollout replaces it."""
        return self.file is None and (
            self._changes_immutable_fields(suggestion) or _has_new_claims(suggestion.changes)
        )

    def _changes_immutable_fields(self, suggestion: Suggestion) -> bool:
        operations = (operation for patch in pod_patches(suggestion.changes) for operation in patch)
        if self.target.kind in ("Job", "CronJob") and not self.target.group:
            return any(operations)
        return self.target.kind == "Pod" and not all(map(is_allowed_pod_update, operations))

    def commands(self, suggestion: Suggestion, target: Reference, operations: list[Operation]) -> Iterator[str]:
        """Yield the commands that patch or recreate a pod or workload in the cluster."""
        # A Job's template is immutable, and the API server rejects a copy of a live Job (the selector holds the
        # old UID), so `kubectl replace --force` would only delete it.
        if self.owner or (target.kind == "Job" and not target.group):
            return
        if target.kind == "Pod" and self.needs_new_pod(suggestion):
            if not self.running:  # deleting a running pod would bypass its PDB
                yield kubectl.recreate(target, operations)
        elif operations:
            yield kubectl.patch(target, operations)
        if target.kind not in ("Pod", "CronJob") and not target.group:
            for stale_pod_name in suggestion.verification.stale_pods:
                yield kubectl.delete_pending(Reference("Pod", target.namespace, stale_pod_name))


def _has_new_claims(steps: Sequence[FixStep]) -> bool:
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
    top_owner, root_owner = workload or unbound_pod, ownership.root_owner(unbound_pod)
    target = Reference(type(top_owner).__name__, top_owner.namespace, top_owner.name)
    return PatchTarget(
        target,
        pod=to_document(unbound_pod),
        templates={target: template_document(workload)} if workload else {},
        owner=f"{root_owner.kind} {root_owner.name}" if top_owner.metadata.controller else "",
        source=deployment_source(top_owner),
        running=isinstance(pod, PodRecord) and bool(pod.pod.node_name),
    )


def deployment_source(obj: TopLevel) -> str:
    """Name the Flux, Argo CD or Helm source that an object is deployed from, if its metadata shows one."""
    labels_and_annotations = obj.metadata.labels | obj.metadata.annotations
    for gitops_key, source_description in _GITOPS_SOURCES.items():
        if gitops_key in labels_and_annotations:
            return f"{source_description} {labels_and_annotations[gitops_key].partition(':')[0]}"
    if labels_and_annotations.get("app.kubernetes.io/managed-by") == "Helm":
        release_name = labels_and_annotations.get("app.kubernetes.io/instance")
        return f"the values of Helm release {release_name}" if release_name else "the Helm values"
    return ""


def is_manual(step: FixStep) -> bool:
    """Return whether a change only stands for something that a person has to find out or repair."""
    is_patch = any(
        isinstance(edit, PodPatch) or (isinstance(edit, ObjectPatch) and edit.target.kind in IMMUTABLE_KINDS)
        for edit in step.edits
    )
    return step.kind == "gate" or not (step.command or is_patch)


def fix_commands(suggestion: Suggestion, patch_target: PatchTarget) -> list[str]:
    """Return the commands of a fix, in order. Changes that kubectl cannot make have none."""
    if suggestion.changes[0].kind == "gate":
        return []
    commands: list[str] = []
    file_by_object, operations_by_file = patch_target.manifests.files, dict[str, list[Operation]]()
    for step in suggestion.changes:
        patches = [edit for edit in step.edits if isinstance(edit, ObjectPatch)]
        if file_edits := [edit for edit in patches if edit.target in file_by_object]:
            for edit in file_edits:
                operations_by_file.setdefault(file_by_object[edit.target], []).extend(edit.operations)
        elif not step.command:
            if any(edit.target.kind == "StatefulSet" for edit in patches):
                continue  # recreating only the PVC would leave its template as it is
            commands += [
                kubectl.recreate(object_patch.target, object_patch.operations)
                for object_patch in patches
                if object_patch.target.kind in IMMUTABLE_KINDS
            ]
        elif not (patch_target.owner and any(edit.target == patch_target.target for edit in patches)):
            commands.append(step.command)
    for target in patch_target.targets:
        operations: list[Operation] = [
            patch_operation for patch in patch_target.patches(suggestion, target) or () for patch_operation in patch
        ]
        if patch_target.file is None:
            commands += patch_target.commands(suggestion, target, operations)
        elif operations:
            operations_by_file.setdefault(patch_target.file, []).extend(operations)
    return commands + [
        kubectl.patch_file(file_path, file_operations)
        for file_path, file_operations in operations_by_file.items()
        if patch_target.manifests.can_patch(file_path)
    ]


def is_allowed_pod_update(operation: Operation) -> bool:
    """Return whether the API server allows the operation on an existing pod."""
    path = operation["path"]
    adds_toleration = operation["op"] == "add" and path in ("/spec/tolerations", "/spec/tolerations/-")
    return adds_toleration or (operation["op"] == "remove" and path == "/spec/schedulingGates")
