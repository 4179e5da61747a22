"""Changes that edit or add one object where it is defined: in the manifests if they have it, else in the cluster."""

from __future__ import annotations

import dataclasses
from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.partial_document import PartialDocument
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, names_of, with_marks_of
from kschedctl.control_plane.workloads.right_sizing import ResizeRemark
from kschedctl.control_plane.workloads.workload import key_of, user_facing_key
from kschedctl.errors import UsageError
from kschedctl.objects.apps import Deployment
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import Operation, pointer, to_document, value_at
from kschedctl.objects.references import ObjectNames, object_names
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.workloads.apply import apply_object
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.namespacing import with_default_namespace
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.whatif.changes.autoscaler_changes import AutoscalerChange
from kschedctl.whatif.changes.changes import Change, Delete
from kschedctl.whatif.changes.decoding import check_field_names, check_workload, decode_manifest, unknown_field_error
from kschedctl.whatif.changes.patch_formats import Original, PatchPathError, with_json_patch, with_strategic_patch
from kschedctl.whatif.changes.saved_resizes import is_named, is_resize, outcome_in
from kschedctl.whatif.changes.targets import DEFAULT_NAMESPACE, find_object, find_object_or_none
from kschedctl.whatif.changes.writes import write_request

if TYPE_CHECKING:
    from kschedctl.sources.operators.custom_workloads import PodTemplates
    from kschedctl.sources.validation.unknown_fields import UnknownField

_BINDING_FIELDS: Final = {
    "PersistentVolume": ("/spec/claimRef", "/spec/claimRef/uid"),
    "PersistentVolumeClaim": (pointer("metadata", "annotations", SELECTED_NODE_ANNOTATION),),
}
"""What controllers write to bind a volume. An apply keeps these fields, and no `Merge` covers their kinds."""


class DefinitionPatch(Change):
    """A patch that edits an object's manifest before the release is applied, or else the live object."""

    reference: str
    rollout: RolloutMode
    recreate: bool = False

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        from kschedctl.whatif.changes.patching import patch_object  # slow to import

        obj = find_object(api_state, self.reference)
        patch_object(
            api_state,
            obj,
            self.edit,
            self.rollout,
            f"cannot patch {self.reference}",
            self.place,
            recreate=self.recreate,
        )

    @abstractmethod
    def edit(self, original: Original) -> PartialDocument:
        """Patch a copy of the object's document.

        Raises:
            UsageError: The patch does not apply, or has an unknown field.
        """


@dataclass(frozen=True, slots=True)
class JsonPatch(DefinitionPatch):
    """Apply a JSON Patch (RFC 6902). If the manifests have the object, they are patched before they are applied.

    Attributes:
        reference: The object, by its full name.
        operations: `add`, `replace` and `remove` operations. One that resizes a container may have its name in
            `container`, and the old value in `before`.
        rollout: What happens to the running pods of a workload that is patched in the cluster.
        recreate: Delete a live object and create it again with the patch, so that immutable fields can change.
    """

    reference: str
    operations: Sequence[Operation]
    rollout: RolloutMode = RolloutMode.ROLLING
    recreate: bool = dataclasses.field(default=False, kw_only=True, repr=False)

    def edit(self, original: Original) -> PartialDocument:
        """See `DefinitionPatch.edit`."""
        return with_json_patch(original, self.operations)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        patch = self
        if self.has_saved_resize:
            obj = find_object(api_state, self.reference)
            loaded = api_state.loaded.find(type(obj), obj.name, object_key(obj)[0])
            patch, remarks = self.resolved(to_document(obj), loaded and to_document(loaded))
            api_state.resize_remarks += remarks
        if patch.operations or not self.operations:
            DefinitionPatch.apply(patch, api_state)

    @property
    def has_saved_resize(self) -> bool:
        """Whether it resizes a container, and may have been written for another state of its object."""
        return any(is_named(each) or (self.place is not None and is_resize(each)) for each in self.operations)

    def resolved(self, document: Any, loaded: Any = None) -> tuple[JsonPatch, tuple[ResizeRemark, ...]]:
        """Return the plain patch for the containers as an object has them, and what a report must say about it."""
        outcome = outcome_in(document, self.operations, loaded)
        key = reference_key(self.reference)
        differences = dict.fromkeys(outcome.unnamed, "") | outcome.differences
        remarks = tuple(ResizeRemark(key, name, text, self.place) for name, text in differences.items())
        return dataclasses.replace(self, operations=outcome.operations).defined_at(self.place), remarks


@dataclass(frozen=True, slots=True)
class _BindingRemoval(JsonPatch):
    """Remove the binding fields that an object still has after its manifest is applied, unless it is bound by then."""

    def apply(self, api_state: ApiState) -> None:
        obj = find_object_or_none(api_state, self.reference)
        document = {} if obj is None else to_document(obj)
        is_bound = value_at(document, "/status/phase") == "Bound"
        if not is_bound and (operations := removals_within(document, self.operations)):
            JsonPatch(self.reference, operations).defined_at(self.place).apply(api_state)


def binding_removals(change: Change) -> list[Operation]:
    """Return the operations of a patch that clear the binding of a PV or PVC, which no edit of a manifest does."""
    if not isinstance(change, JsonPatch):
        return []
    paths = _BINDING_FIELDS.get(reference_key(change.reference).kind, ())
    return [operation for operation in change.operations if operation["op"] == "remove" and operation["path"] in paths]


def removals_within(document: Any, removals: Iterable[Operation]) -> list[Operation]:
    """Return the removals whose fields a document has."""
    return [removal for removal in removals if value_at(document, removal["path"]) is not None]


def manifest_operations(patch: JsonPatch, manifest: Any) -> list[Operation]:
    """Return the operations of a patch without the `binding_removals` that find nothing in a manifest's document."""
    absent = [removal for removal in binding_removals(patch) if value_at(manifest, removal["path"]) is None]
    return [operation for operation in patch.operations if operation not in absent]


@dataclass(frozen=True, slots=True)
class StrategicPatch(DefinitionPatch):
    """Apply a strategic merge patch, as `kubectl patch` does. If the manifests have the object, they are patched.

    Attributes:
        reference: The object, by its full name.
        patch: The fields to set, and any directives such as `$patch: delete`.
        rollout: What happens to the running pods of a workload that is patched in the cluster.
    """

    reference: str
    patch: Mapping[str, Any]
    rollout: RolloutMode = RolloutMode.ROLLING

    def edit(self, original: Original) -> PartialDocument:
        """See `DefinitionPatch.edit`."""
        return with_strategic_patch(original, self.patch)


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

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        failure = f"cannot add {self.reference}"
        loaded = decode_manifest(self.manifest, failure)
        for field in loaded.unknown:
            raise unknown_field_error(failure, field.place.field or "", field.hint)
        check_field_names(None, {}, self.manifest, failure)
        if not loaded.objects:
            self._add_name(api_state, loaded, failure)
        objects = [with_default_namespace(obj, self.namespace) for obj in loaded.objects]
        if objects and objects[0].kind != self.manifest["kind"]:  # they stand for a custom resource's pod templates
            self._submit_document(api_state, loaded, exists=False)
        for obj in objects:
            check_workload(None, obj, failure)
            old = api_state.find(type(obj), obj.name, object_key(obj)[0])
            if obj.kind == self.manifest["kind"]:
                document = self.manifest
                if old is not None and old.metadata.kschedctl_ownership:
                    from kschedctl.whatif.changes.merges import applied_alone  # few changes update an object

                    obj, document = applied_alone(obj, document, old, list(api_state.all(Deployment)))
                api_state.submit(write_request(api_state, obj, old, document=document, place=self.place))
                api_state.documents = {**api_state.documents, key_of(obj): (document, True)}
            apply_object(api_state, obj)

    def _add_name(self, api_state: ApiState, loaded: LoadedObjects, failure: str) -> None:
        """Record that a ServiceAccount, ConfigMap or Secret exists."""
        if not (added := names_of(loaded.skipped_objects)):
            raise UsageError(f"{failure}: its kind is not simulated", hint="Check apiVersion, or pass it with -f.")
        namespace = reference_key(self.reference).namespace
        empty = object_names(namespace, {})
        record = api_state.find(ObjectNames, empty.name, namespace) or empty
        self._submit_document(api_state, loaded, exists=added[0].names[0] in record.names)
        api_state.put(replace(record, names=tuple(sorted({*record.names, *added[0].names}))))

    def _submit_document(self, api_state: ApiState, loaded: LoadedObjects, *, exists: bool) -> None:
        key = reference_key(self.reference)
        for document in loaded.documents[:1]:  # that of a Secret has no data
            verb = Verb.UPDATE if exists else Verb.CREATE
            api_state.submit(AdmissionRequest(verb, key, document=document.data, place=self.place))


def decode_node(manifest: Mapping[str, Any]) -> Node:
    """Read the manifest of a node.

    Raises:
        UsageError: It is invalid, or of another kind.
    """
    match decode_manifest(manifest, "invalid node template").objects:
        case [Node() as node]:
            check_field_names(Node, {}, manifest, "invalid node template")
            return node
    raise UsageError("the template is not a Node", hint="Set apiVersion: v1 and kind: Node.")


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
    in_cluster: list[Change] = []
    for change in changes:
        if isinstance(change, DefinitionPatch) and manifest_index(manifests, change.reference) is not None:
            if removals := binding_removals(change):
                in_cluster.append(_BindingRemoval(change.reference, removals).defined_at(change.place))
        elif not isinstance(change, AutoscalerChange):
            in_cluster.append(change)
    return in_cluster


def with_patches(release: ManifestSet, changes: Iterable[Change], pod_templates: PodTemplates | None) -> ManifestSet:
    """Return a release as if its files had been edited with the patches for its objects.

    A JSON Patch of a field that only the live object has changes that object, ahead of the apply.

    Raises:
        UsageError: A patch does not apply, or its result is invalid.
    """
    for change in changes:
        if release.merges and isinstance(change, Delete):
            release = _without_live_object(release, change)
        elif (
            isinstance(change, DefinitionPatch)
            and (index := manifest_index(release.objects, change.reference)) is not None
        ):
            if isinstance(change, JsonPatch) and change.has_saved_resize:
                change, remarks = change.resolved(_document_at(release, index))
                release = replace(release, resize_remarks=(*release.resize_remarks, *remarks))
            try:
                is_merged = key_of(release.objects[index]) in {*release.merges, *release.edits}
                release = (_with_merged_patch if is_merged else _with_patch)(release, index, change, pod_templates)
            except UsageError as error:
                error.place = change.place
                raise
            if release.operator_objects is not None and embedded_template_path(release.objects[index]) is not None:
                from kschedctl.whatif.operator_context import with_operator_context  # rarely needed

                release = with_operator_context(release, release.operator_objects, pod_templates)
    return release


def _document_at(release: ManifestSet, index: int) -> Any:
    documents = release.raw_input.documents if release.raw_input else ()
    document = next((each for each in documents if index in each.object_indexes), None)
    return document.data if document else to_document(release.objects[index])


def _without_live_object(release: ManifestSet, deletion: Delete) -> ManifestSet:
    from kschedctl.whatif.changes.merges import without_merges  # only a release with merges needs it
    from kschedctl.whatif.changes.recreation import deleted_manifests

    return without_merges(release, map(key_of, deleted_manifests(release.objects, [deletion]).values()))


def _with_merged_patch(
    release: ManifestSet, index: int, patch: DefinitionPatch, pod_templates: PodTemplates | None
) -> ManifestSet:
    """Patch a manifest and the live fields that it keeps, and merge the two again."""
    from kschedctl.whatif.changes.merges import with_new_manifest, without_merges

    key = key_of(release.objects[index])
    live_patch: Sequence[Operation] = ()
    if isinstance(patch, JsonPatch) and (merge := release.merges.get(key)):
        operations, live_patch = merge.split(patch.operations)
        patch = JsonPatch(patch.reference, operations, patch.rollout).defined_at(patch.place)
    patched = _with_patch(without_merges(release, [key]), index, patch, pod_templates)
    manifest = patched.objects[index]
    written = patched.documents_by_id()[id(manifest)]
    try:
        return with_new_manifest(replace(patched, merges=release.merges), manifest, written, live_patch)
    except (LookupError, TypeError, ValueError) as error:
        message = f"cannot patch {patch.reference}: a path was not found in the live object"
        raise PatchPathError(message, hint="Correct the path, or add its parent first.") from error


def _with_patch(
    release: ManifestSet, index: int, patch: DefinitionPatch, pod_templates: PodTemplates | None
) -> ManifestSet:
    objects = list(release.objects)
    failure = f"cannot patch {patch.reference}"
    if isinstance(patch, JsonPatch) and binding_removals(patch):
        if not (operations := manifest_operations(patch, to_document(objects[index]))):
            return release
        patch = JsonPatch(patch.reference, operations, patch.rollout).defined_at(patch.place)
    if release.raw_input is None:  # the objects were not read from files
        from kschedctl.whatif.changes.patching import patched_object

        objects[index] = patched_object(objects[index], patch.edit, failure, {})[0]
        return replace(release, objects=tuple(objects))
    documents = list(release.raw_input.documents)
    position, document = next(pair for pair in enumerate(documents) if index in pair[1].object_indexes)
    kind = type(objects[index]) if objects[index].kind == document.data.get("kind") else None
    data = patch.edit(Original(document.data, kind, True, failure)).new
    loaded = decode_manifest(data, failure, pod_templates)
    new_objects = [with_default_namespace(obj, objects[index].namespace) for obj in loaded.objects]
    indexes = document.object_indexes
    if [obj.name for obj in new_objects] != [release.raw_input.objects[index].name for index in indexes]:
        message = f"{failure}: a patch cannot rename, add or remove objects or pod templates"
        raise UsageError(message, hint="Edit the manifest instead.")
    for target, obj in zip(indexes, new_objects, strict=True):
        check_workload(objects[target], obj, failure)
        objects[target] = with_marks_of(objects[target], obj)
    documents[position] = replace(document, data=data, patches=(*document.patches, (patch.place, document.data)))
    return replace(
        release,
        objects=tuple(objects),
        unknown_fields=_remaining_unknown_fields(release, indexes, loaded, failure),
        raw_input=replace(release.raw_input, documents=tuple(documents)),
    )


def _remaining_unknown_fields(
    release: ManifestSet, indexes: Sequence[int], patched: LoadedObjects, failure: str
) -> list[UnknownField]:
    """Forget the unknown fields that a patch has removed, and reject any that it added to a pod template."""

    def name_of(field: UnknownField) -> str:
        return (field.place.field or "").rpartition(".")[2]

    old_names = {name_of(field) for field in release.unknown_fields if field.index in indexes}
    for field in patched.unknown:
        if name_of(field) not in old_names:
            raise unknown_field_error(failure, field.place.field or "", field.hint)
    names = set(map(name_of, patched.unknown))
    return [field for field in release.unknown_fields if field.index not in indexes or name_of(field) in names]
