"""Build the cluster as it would be if some changes had never been made.

This is no request to an API server, so immutable fields and a node's status can go back too. Running pods keep their
nodes and take the restored template, because a rollout would move them, which can make a trial pass by itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.quota import total_usage
from kschedctl.causes.differences import in_one_patch
from kschedctl.causes.since.difference import Edit, StateDifference
from kschedctl.causes.since.fields import CONDITION_TAINTS
from kschedctl.causes.since.state import RecordedState
from kschedctl.errors import UsageError
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget, ResourceQuota
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import Operation
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec
from kschedctl.sources.custom_workloads import PodTemplates
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import JsonPatch, with_patches
from kschedctl.whatif.changes.patch_formats import with_json_patch
from kschedctl.whatif.changes.patching import patched_object
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.replica_sets import is_same_template
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.stateful_set import pod_ordinal
from kschedctl.workloads.workload import key_of, pod_template

_Replacements = dict[int, TopLevel | None]
"""New versions by the `id()` of the current ones. None deletes an object."""
_WithSpec = TypeVar("_WithSpec", Pod, PodTemplateSpec)


class Rewound(Struct, frozen=True):
    """The inputs of a trial.

    Attributes:
        objects: The cluster. It has no Events, since those describe what really happened.
        release: The manifests.
        omitted: The manifests that are not applied.
        unsettled: The workloads whose controllers have pods to create or delete.
    """

    objects: Sequence[TopLevel]
    release: ManifestSet
    omitted: frozenset[WorkloadKey] = frozenset()
    unsettled: tuple[WorkloadKey, ...] = ()


class Rewinder:
    """Undoes differences in the `current` state and a `release`. Trials share the objects that it builds."""

    def __init__(self, current: RecordedState, release: ManifestSet, pod_templates: PodTemplates | None) -> None:
        self._store = current.store
        self._objects = [obj for obj in current.objects if type(obj) is not CoreEvent]
        self._release = release
        self._pod_templates = pod_templates
        self._manifest_ids = set(map(id, release.objects))
        self._documents = release.documents_by_id()
        # `explain` searches once for each workload, with the same edits.
        self._by_edits: dict[frozenset[Edit], _Replacements] = self._store.shared_cache.setdefault(Rewinder, {})

    def without(self, differences: Sequence[StateDifference]) -> Rewound:
        """Return the inputs with some differences undone."""
        release = self._release
        replacements: _Replacements = {}
        removed = [obj for difference in differences for obj in difference.removed]
        added = [obj for difference in differences for obj in difference.added]
        unsettled = [key_of(obj) for obj in removed if isinstance(obj, WORKLOAD_TYPES)]
        all_edits = (edit for difference in differences for edit in difference.edits)
        for target_id, edits in group_pairs((id(edit.target), edit) for edit in all_edits).items():
            target = edits[0].target
            with suppress(UsageError):  # two values may be valid only together
                if target_id in self._manifest_ids:
                    release = self._with_manifest(release, target, edits)
                    continue
                if (cache_key := frozenset(edits)) not in self._by_edits:
                    self._by_edits[cache_key] = self._edited(target, edits)
                replacements |= self._by_edits[cache_key]
                if _needs_controller(target, replacements[target_id]):
                    unsettled.append(key_of(target))
        replacements |= dict.fromkeys(map(id, added))
        namespaces = {obj.namespace for obj in self._objects if id(obj) in replacements and type(obj) is Pod}
        kept = filter(None, (replacements.get(id(obj), obj) for obj in self._objects))
        objects = [
            _recounted(obj) if type(obj) is ResourceQuota and obj.namespace in namespaces else obj for obj in kept
        ]
        omitted = frozenset(key_of(obj) for obj in added if id(obj) in self._manifest_ids)
        return Rewound([*objects, *removed], release, omitted, tuple(unsettled))

    def _with_manifest(self, release: ManifestSet, manifest: TopLevel, edits: Sequence[Edit]) -> ManifestSet:
        kind, namespace, name = key_of(manifest)
        operations = _patch(self._documents.get(id(manifest)) or known_document(manifest, {}), edits)
        patch = JsonPatch("/".join(filter(None, (namespace, kind, name))), operations)
        return with_patches(release, [patch], self._pod_templates)

    def _edited(self, current: TopLevel, edits: Sequence[Edit]) -> _Replacements:
        operations = _patch(known_document(current, {}), edits)
        restored, _ = patched_object(current, partial(with_json_patch, operations=operations), "", {})
        if isinstance(restored, Node):
            restored = _with_condition_taints(restored, operations)
        elif isinstance(restored, PodDisruptionBudget) and any(op["path"].startswith("/spec") for op in operations):
            restored = replace(restored, status=PodDisruptionBudget().status)
        elif isinstance(restored, WORKLOAD_TYPES) and isinstance(current, WORKLOAD_TYPES):
            return self._with_dependents(current, restored)
        return {id(current): restored}

    def _with_dependents(self, current: Workload, restored: Workload) -> _Replacements:
        store = self._store
        template = pod_template(current)
        if isinstance(restored, Deployment | StatefulSet | DaemonSet):  # the patch would start a rollout
            unmarked = replace(restored.spec.template, kschedctl_digest=template.kschedctl_digest)
            restored = replace(restored, spec=replace(restored.spec, template=unmarked))
        old_template = pod_template(restored)
        replacements: _Replacements = {id(current): restored}
        replica_sets = store.replica_sets_of(current) if isinstance(current, Deployment) else []
        pods = store.descendant_pods(key_of(current))
        if old_template != template:
            outdated = set(map(id, outdated_pods(current, replica_sets, store.pods_of)))
            updated = [pod for pod in pods if id(pod) not in outdated]
            now, before = (
                replace(revision, spec=default_pod_spec(revision.spec)) for revision in (template, old_template)
            )
            replacements |= dict(zip(map(id, updated), _pods_with_template(updated, now, before), strict=True))
        surplus = (replica_count(current) or 0) - (replica_count(restored) or 0)
        if surplus > 0:
            replacements |= dict.fromkeys(map(id, sorted(pods, key=_seniority)[replica_count(restored) :]))
        owners = filter(None, (pod.metadata.controller for pod in pods if key_of(current).kind == "CronJob"))
        children: list[ReplicaSet | Job] = [
            *(child for child in replica_sets if is_same_template(template, child.spec.template)),
            *filter(None, (store.find(Job, owner.name, current.namespace) for owner in owners)),
        ]
        for child in children:
            fields: dict[str, Any] = {"template": _with_template(child.spec.template, template, old_template)}
            if isinstance(child, ReplicaSet) and surplus > 0:
                fields["replicas"] = min(child.spec.replicas or 0, replica_count(restored) or 0)
            replacements[id(child)] = replace(child, spec=replace(child.spec, **fields))
        return replacements


def _patch(document: Any, edits: Iterable[Edit]) -> Sequence[Operation]:
    return in_one_patch(document, [operation for edit in edits for operation in edit.operations])


def _needs_controller(current: TopLevel, restored: TopLevel | None) -> bool:
    if not (isinstance(current, WORKLOAD_TYPES) and isinstance(restored, WORKLOAD_TYPES)):
        return False
    if isinstance(current, DaemonSet):
        now, before = (pod_template(version).spec for version in (current, restored))
        return any(
            getattr(now, name) != getattr(before, name) for name in ("node_selector", "affinity", "tolerations")
        )
    return (replica_count(restored) or 0) > (replica_count(current) or 0)


def _seniority(pod: Pod) -> tuple[int, bool, str]:
    is_numbered = pod.metadata.controller is not None and pod.metadata.controller.kind == "StatefulSet"
    ordinal = (pod_ordinal(pod.name) or 0) if is_numbered else 0
    return ordinal, not pod.spec.node_name, pod.metadata.creation_timestamp or ""


def _recounted(quota: ResourceQuota) -> ResourceQuota:
    """Forget the reported usage of pods, so that those of the trial are counted."""
    of_pods = total_usage(quota, ())
    used = {name: amount for name, amount in quota.status.used.items() if name not in of_pods}
    return replace(quota, status=replace(quota.status, used=used))


def _with_condition_taints(node: Node, operations: Sequence[Operation]) -> Node:
    """Remove the taints that the node lifecycle controller would."""
    is_healed = any(operation["path"] == "/status/conditions" for operation in operations)

    def stays(key: str) -> bool:
        if key == f"{CONDITION_TAINTS}unschedulable":
            return node.spec.unschedulable
        return not (is_healed and key.startswith(CONDITION_TAINTS))

    taints = tuple(taint for taint in node.spec.taints if stays(taint.key))
    return replace(node, spec=replace(node.spec, taints=taints))


def _pods_with_template(
    pods: Sequence[Pod], template: PodTemplateSpec, old_template: PodTemplateSpec
) -> Iterator[Pod]:
    """Let replicas share the parts of their specs, as loaded ones do. That makes admission faster."""
    for _, group in groupby(pods, key=lambda pod: (replace(pod.spec, node_name=""), pod.metadata.labels)):
        replicas = list(group)
        model = _with_template(replicas[0], template, old_template)
        for pod in replicas:
            metadata = replace(pod.metadata, labels=model.metadata.labels)
            if _gets_other_images(pod, model.spec):  # its status is about the images that it no longer has
                yield replace(pod, metadata=metadata, spec=replace(model.spec, node_name=""), status=Pod().status)
            else:
                yield replace(pod, metadata=metadata, spec=replace(model.spec, node_name=pod.spec.node_name))


def _gets_other_images(pod: Pod, spec: PodSpec) -> bool:
    """Return whether a pod cannot pull some images, and another spec has none of those."""
    statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    failing = {status.name for status in statuses if "Image" in status.waiting_reason}
    images = {container.image for container in pod.spec.all_containers if container.name in failing}
    return bool(images) and images.isdisjoint(container.image for container in spec.all_containers)


def _with_template(obj: _WithSpec, template: PodTemplateSpec, old_template: PodTemplateSpec) -> _WithSpec:
    labels = _rebased(obj.metadata.labels, template.metadata.labels, old_template.metadata.labels)
    spec = _rebased(obj.spec, template.spec, old_template.spec)
    if spec.priority_class_name != obj.spec.priority_class_name:
        spec = replace(spec, priority=None)
    if isinstance(obj, PodTemplateSpec):
        obj = replace(obj, kschedctl_security=old_template.kschedctl_security)
    return replace(obj, metadata=replace(obj.metadata, labels=labels), spec=spec)


def _rebased(value: Any, now: Any, before: Any) -> Any:
    """Change a pod's value as its template changes from `now` to `before`, and keep what admission added."""
    if now == before:
        return value
    if isinstance(value, Struct) and now is not None and before is not None:
        names = (PodSpec if isinstance(value, PodSpec) else type(value)).__struct_fields__
        return replace(
            value,
            **{name: _rebased(getattr(value, name), getattr(now, name), getattr(before, name)) for name in names},
        )
    if value == now:
        return before
    if isinstance(value, Mapping):
        return {key: entry for key, entry in value.items() if key not in (now or ())} | dict(before or {})
    if not isinstance(value, tuple):
        return before
    if not all(getattr(entry, "name", "") for entry in (*value, *now, *before)):
        if len(value) != len(now):
            return (*before, *(entry for entry in value if entry not in now))
        return tuple(map(_rebased, value, now, before)) if len(now) == len(before) else before
    own, current = ({entry.name: entry for entry in entries} for entries in (value, now))
    restored = [_rebased(own.pop(entry.name, entry), current.get(entry.name), entry) for entry in before]
    return (*restored, *(entry for name, entry in own.items() if name not in current))
