"""Turn a fix into kubectl commands for the objects that define the pod."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import Operation, document_of, pointer
from kschedctl.advice.manifests import Manifests
from kschedctl.advice.measure import Consequence, Measure, ObjectPatch, Reference, pod_patches
from kschedctl.advice.search import Suggestion
from kschedctl.advice.situation import placed_anew
from kschedctl.advice.transfer import template_document, transferred
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.held_template import held_at, is_made
from kschedctl.workloads import Ownership
from kschedctl.workloads.template import template_path

_SOURCES: Final = {
    "helm.toolkit.fluxcd.io/name": "Flux HelmRelease",
    "kustomize.toolkit.fluxcd.io/name": "the source of Flux Kustomization",
    "argocd.argoproj.io/tracking-id": "the source of Argo CD Application",
    "argocd.argoproj.io/instance": "the source of Argo CD Application",
    "meta.helm.sh/release-name": "the values of Helm release",
}
_CLAIMS: Final = ("PersistentVolumeClaim", "ResourceClaim")
_IMMUTABLE: Final = ("PersistentVolumeClaim", "ResourceClaim", "ResourceClaimTemplate")
"""Kinds that must be recreated to change their spec."""


class PodHome(Struct, frozen=True):
    """Where a pod is defined.

    Attributes:
        target: The pod or its workload.
        file: Its manifest, or None if it is in the cluster.
        others: The workloads of equivalent pods in its group, which get the same change.
        manifests: Where other objects are defined.
        pod: The pod as JSON-like data. Patches refer to it.
        templates: The pod template of each workload, in the same form.
        owner: The controller that would revert a change to `target`.
        source: The Helm or GitOps source that `target` is deployed from.
        running: Whether the pod is bound to a node.
    """

    target: Reference
    file: str | None = None
    others: tuple[Reference, ...] = ()
    manifests: Manifests = Manifests()
    pod: Any = None
    templates: Mapping[Reference, Any] = {}
    owner: str = ""
    source: str = ""
    running: bool = False

    @property
    def targets(self) -> tuple[Reference, ...]:
        """The objects to patch."""
        return tuple(target for target in (self.target, *self.others) if not target.made)

    def patches(self, suggestion: Suggestion, target: Reference) -> list[list[dict[str, Any]]] | None:
        """Translate the pod's patches for `target`, or return None if it lacks a patched field."""
        patches: list[list[Operation]] | None = pod_patches(suggestion.changes)
        if self.pod is not None and target in self.templates:
            patches = transferred(patches or [], self.pod, self.templates[target])
        prefix = pointer(*(template_path(target.kind) if target.template is None else target.template))
        if patches is None:
            return None
        return [[{**one, "path": prefix + one["path"]} for one in patch] for patch in patches]

    def can_be_written(self, suggestion: Suggestion) -> bool:
        """Return whether every target has the fields that the fix changes."""
        return all(self.patches(suggestion, target) is not None for target in self.targets)

    def needs_new_pod(self, suggestion: Suggestion) -> bool:
        """Return whether the user must recreate the pod, because it is immutable and no rollout replaces it."""
        return self.file is None and (self._is_fixed(suggestion) or _has_new_claims(suggestion.changes))

    def _is_fixed(self, suggestion: Suggestion) -> bool:
        operations = (operation for patch in pod_patches(suggestion.changes) for operation in patch)
        if self.target.kind in ("Job", "CronJob") and not self.target.group:
            return any(operations)
        return self.target.kind == "Pod" and not all(map(_may_change, operations))

    def commands(
        self, suggestion: Suggestion, target: Reference, operations: list[Operation]
    ) -> Iterator[str]:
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
            for name in suggestion.proof.stale:
                yield kubectl.delete_pending(Reference("Pod", target.namespace, name))


def _has_new_claims(changes: Sequence[Measure]) -> bool:
    """Return whether a fix changes the template of one of the pod's PVCs or ResourceClaims."""
    return any(
        isinstance(edit, Consequence)
        and isinstance(edit.edit, ObjectPatch)
        and edit.edit.target.kind in _CLAIMS
        for change in changes
        for edit in change.edits
    )


def holder_of(template: TopLevel) -> Reference:
    """Return the custom resource that contains a synthesized workload's pod template."""
    owner = template.metadata.controller
    assert owner is not None
    group = owner.api_version.rpartition("/")[0]
    return Reference(
        owner.kind, template.namespace, owner.name, held_at(template), group, made=is_made(template)
    )


def home_of_existing(pod: PodRecord | Pod, ownership: Ownership) -> PodHome:
    """Return the pod's highest owner that is in the input, or the pod itself."""
    source = placed_anew(pod)
    nearest = ownership.workload(ownership.chain(source)[0])
    if nearest is not None and held_at(nearest) is not None:
        held = holder_of(nearest)
        templates = {} if held.made else {held: template_document(nearest)}
        return PodHome(held, pod=document_of(source), templates=templates)
    workload = next(filter(None, map(ownership.workload, reversed(ownership.chain(source)))), None)
    top, root = workload or source, ownership.root(source)
    target = Reference(type(top).__name__, top.namespace, top.name)
    return PodHome(
        target,
        pod=document_of(source),
        templates={target: template_document(workload)} if workload else {},
        owner=f"{root.kind} {root.name}" if top.metadata.controller else "",
        source=source_of(top),
        running=isinstance(pod, PodRecord) and bool(pod.pod.node_name),
    )


def source_of(obj: TopLevel) -> str:
    """Name the Flux, Argo CD or Helm source that an object is deployed from, if its metadata shows one."""
    marks = obj.metadata.labels | obj.metadata.annotations
    for key, source in _SOURCES.items():
        if key in marks:
            return f"{source} {marks[key].partition(':')[0]}"
    if marks.get("app.kubernetes.io/managed-by") == "Helm":
        release = marks.get("app.kubernetes.io/instance")
        return f"the values of Helm release {release}" if release else "the Helm values"
    return ""


def commands_of(suggestion: Suggestion, home: PodHome) -> list[str]:
    """Return the commands of a fix, in order. Changes that kubectl cannot make have none."""
    if suggestion.changes[0].kind == "gate":
        return []
    commands: list[str] = []
    files, by_file = home.manifests.files, dict[str, list[Operation]]()
    for change in suggestion.changes:
        patches = [edit for edit in change.edits if isinstance(edit, ObjectPatch)]
        if local := [edit for edit in patches if edit.target in files]:
            for edit in local:
                by_file.setdefault(files[edit.target], []).extend(edit.operations)
        elif not change.command:
            commands += [
                kubectl.recreate(e.target, e.operations) for e in patches if e.target.kind in _IMMUTABLE
            ]
        elif not (home.owner and any(edit.target == home.target for edit in patches)):
            commands.append(change.command)
    for target in home.targets:
        operations: list[Operation] = [op for patch in home.patches(suggestion, target) or () for op in patch]
        if home.file is None:
            commands += home.commands(suggestion, target, operations)
        elif operations:
            by_file.setdefault(home.file, []).extend(operations)
    return commands + [
        kubectl.patch_file(f, ops) for f, ops in by_file.items() if home.manifests.can_patch(f)
    ]


def _may_change(operation: Operation) -> bool:
    """Return whether the API server allows the operation on an existing pod."""
    path = operation["path"]
    added = operation["op"] == "add" and path in ("/spec/tolerations", "/spec/tolerations/-")
    return added or (operation["op"] == "remove" and path == "/spec/schedulingGates")
