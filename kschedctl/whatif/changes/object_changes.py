"""Changes that edit or add one object where it is defined: in the manifests if they have it, else in the cluster."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from io import BytesIO
from typing import TYPE_CHECKING, Any

import msgspec
from msgspec.structs import replace

from kschedctl.errors import InputError, InputErrors, Place, UsageError
from kschedctl.objects.json_patch import Operation, apply_operation, check_path, to_document
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.products.deploy_tools import BUNDLE_DEPTH, BUNDLE_OPTIONS
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.apply import apply_object
from kschedctl.simulation.modes import RolloutMode
from kschedctl.sources.load import load
from kschedctl.sources.namespacing import with_default_namespace
from kschedctl.whatif.changes.autoscaler_changes import AutoscalerChange
from kschedctl.whatif.changes.changes import Change, Patch
from kschedctl.whatif.changes.targets import DEFAULT_NAMESPACE, find_object
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.workload import user_facing_key

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates


class PatchPathError(UsageError):
    """A JSON Patch names a field or a list entry that the object does not have."""


@dataclass(frozen=True, slots=True)
class JsonPatch(Change):
    """Apply a JSON Patch (RFC 6902). If the manifests have the object, they are patched before they are applied.

    Attributes:
        reference: The object, by its full name.
        operations: `add`, `replace` and `remove` operations.
        rollout: What happens to the running pods of a workload that is patched in the cluster.
    """

    reference: str
    operations: Sequence[Operation]
    rollout: RolloutMode = RolloutMode.ROLLING

    def apply(self, world: ApiState) -> None:
        """See `Change.apply`."""
        obj = find_object(world, self.reference)
        document = to_document(obj)
        patch = _merge_patch_between(document, self.patched(document, is_complete=False))
        metadata = {**patch.get("metadata", {}), "name": obj.name}
        kind = reference_key(self.reference).kind
        Patch({**patch, "kind": kind, "metadata": metadata}, self.rollout, obj.namespace).apply(world)

    def patched(self, document: Any, *, is_complete: bool) -> Any:
        """Return a patched copy of the object's document. See `check_path` for `is_complete`.

        Raises:
            PatchPathError: A path does not exist.
        """
        document = json.loads(json.dumps(document))  # unlike a deep copy, this separates YAML aliases
        for operation in self.operations:
            try:
                check_path(document, operation, is_complete=is_complete)
            except LookupError as error:
                raise PatchPathError(
                    f"cannot patch {self.reference}: cannot {operation['op']} {operation['path']}: path not found",
                    place=self.place,
                    hint="Correct the path, or add its parent first.",
                ) from error
            apply_operation(document, operation)
        return document


def _merge_patch_between(old: Any, new: Any) -> Any:
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    changed = {key: _merge_patch_between(old.get(key), value) for key, value in new.items() if old.get(key) != value}
    return dict.fromkeys(old.keys() - new.keys()) | changed


@dataclass(frozen=True, slots=True)
class AddObject(Change):
    """Apply one more manifest.

    Attributes:
        manifest: The object as JSON-like data.
        namespace: The namespace to use if it has none.
    """

    manifest: Mapping[str, Any]
    namespace: str = DEFAULT_NAMESPACE

    @property
    def reference(self) -> str:
        """The object, as `NAMESPACE/KIND/NAME`."""
        metadata = self.manifest["metadata"]
        return f"{metadata.get('namespace') or self.namespace}/{self.manifest['kind']}/{metadata['name']}"

    def apply(self, world: ApiState) -> None:
        """See `Change.apply`."""
        objects = _decode(self.manifest, self.namespace, None, f"cannot add {self.reference}", self.place)
        if not objects:
            raise UsageError(f"cannot add {self.reference}: its kind is not simulated", hint="Pass it with -f.")
        for obj in objects:
            apply_object(world, obj)


def decode_node(manifest: Mapping[str, Any]) -> Node:
    """Read the manifest of a node.

    Raises:
        UsageError: It is invalid, or of another kind.
    """
    match _decode(manifest, DEFAULT_NAMESPACE, None, "invalid node template", None):
        case [Node() as node]:
            return node
    raise UsageError("the template is not a Node", hint="Set apiVersion: v1 and kind: Node.")


def _decode(
    manifest: Mapping[str, Any], namespace: str, pod_templates: PodTemplates | None, failure: str, place: Place | None
) -> list[TopLevel]:
    """Read a manifest as `-f` does. An error starts with `failure`."""
    try:
        stream = BytesIO(json.dumps(manifest).encode())
        loaded = load(["-"], check_fields=True, pod_templates=pod_templates, stdin=stream)
    except (InputError, InputErrors) as error:
        problem = error.problems[0] if isinstance(error, InputErrors) else error
        field = problem.place.field if problem.place else None
        message = ": ".join(filter(None, [failure, field, problem.message]))
        raise UsageError(message, place=place, hint=problem.hint) from error
    return [with_default_namespace(obj, namespace) for obj in loaded.objects]


def reference_key(reference: str) -> WorkloadKey:
    """Split `[NAMESPACE/]KIND/NAME`, and spell out the kind. A cluster-scoped object gets an empty namespace."""
    namespace, kind_name, name = [DEFAULT_NAMESPACE, *reference.split("/")][-3:]
    if (kind := find_kind(kind_name)) is None:
        return WorkloadKey(kind_name, namespace, name)
    return WorkloadKey(kind.kind, namespace if kind.namespaced else "", name)


def manifest_index(manifests: Sequence[TopLevel], reference: str) -> int | None:
    """Return the position of the last manifest that defines an object, or that stands for a custom resource."""
    key = reference_key(reference)
    for index in reversed(range(len(manifests))):
        other = user_facing_key(manifests[index])
        if (other.name, other.kind.lower()) == (key.name, key.kind.lower()) and key.namespace in ("", other.namespace):
            return index
    return None


def cluster_changes(manifests: Sequence[TopLevel], changes: Iterable[Change]) -> list[Change]:
    """Return the changes that `with_patches` and `with_autoscaler_changes` leave to the simulation."""
    return [
        change
        for change in changes
        if not isinstance(change, AutoscalerChange)
        if not isinstance(change, JsonPatch) or manifest_index(manifests, change.reference) is None
    ]


def with_patches(release: ManifestSet, changes: Iterable[Change], pod_templates: PodTemplates | None) -> ManifestSet:
    """Return a release as if its files had been edited with the JSON Patches for its objects.

    Raises:
        UsageError: A patch does not apply, or its result is invalid.
    """
    for change in changes:
        if isinstance(change, JsonPatch) and (index := manifest_index(release.objects, change.reference)) is not None:
            release = _with_patch(release, index, change, pod_templates)
    return release


def _with_patch(release: ManifestSet, index: int, patch: JsonPatch, pod_templates: PodTemplates | None) -> ManifestSet:
    objects = list(release.objects)
    if release.raw_input is None:  # the objects were not read from files
        obj = objects[index]
        patched = msgspec.convert(patch.patched(to_document(obj), is_complete=False), type(obj))
        objects[index] = with_dry_run_of(obj, patched)
        return replace(release, objects=tuple(objects))
    documents = list(release.raw_input.documents)
    position, document = next(pair for pair in enumerate(documents) if index in pair[1].object_indexes)
    data, failure = patch.patched(document.data, is_complete=True), f"cannot patch {patch.reference}"
    new_objects = _decode(data, objects[index].namespace, pod_templates, failure, patch.place)
    indexes = document.object_indexes
    if [obj.name for obj in new_objects] != [release.raw_input.objects[each].name for each in indexes]:
        message = f"{failure}: a patch cannot rename, add or remove objects or pod templates"
        raise UsageError(message, place=patch.place, hint="Edit the manifest instead.")
    for each, obj in zip(indexes, new_objects, strict=True):
        old = objects[each].metadata  # its name may be generated
        marks = {key: old.annotations[key] for key in (BUNDLE_DEPTH, BUNDLE_OPTIONS) if key in old.annotations}
        metadata = replace(obj.metadata, name=old.name, annotations=obj.metadata.annotations | marks)
        objects[each] = with_dry_run_of(objects[each], replace(obj, metadata=metadata))
    documents[position] = replace(document, data=data)
    return replace(release, objects=tuple(objects), raw_input=replace(release.raw_input, documents=tuple(documents)))
