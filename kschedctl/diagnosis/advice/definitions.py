"""Look up where the objects that a fix changes are defined, and whether the changes can be made there.

The manifests that the user passes with `-f` are called the release. If the release has Deployment web, a fix for web
edits that file. Otherwise the fix patches the live object in the cluster. An object that is in neither, such as a node
that only the simulation added, cannot be changed by a fix at all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec import Struct

from kschedctl.control_plane.apiserver.request import AdmissionResponse, Admitted, Refused
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.advice.fix_admission import FixAdmission
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.suspects.spellings import Spellings
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import (
    Operation,
    add_op,
    apply_patch,
    remove_op,
    value_at,
)
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.loss import ChangeLoss
from kschedctl.simulation.store import Store
from kschedctl.sources.files.content import GENERATED_PREFIXES
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, Delete, EvictPod, LabelNodes, Scale, TaintNodes
from kschedctl.whatif.changes.immutable_patches import with_recreation
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import (
    AddObject,
    JsonPatch,
    binding_removals,
    manifest_index,
    manifest_operations,
    reference_key,
    removals_within,
)
from kschedctl.whatif.trial_record import Revision

if TYPE_CHECKING:
    from kschedctl.control_plane.workloads.merge.documents import Merge


def change_target(change: Change) -> Reference | None:
    """Return the one object that a change edits, adds or deletes, or None for a change such as adding nodes."""
    match change:
        case JsonPatch() | AddObject() | Delete() | EvictPod():
            return Reference(*reference_key(change.reference))
        case Scale(workload):
            return Reference(*reference_key(workload))
        case Cordon() | LabelNodes() | TaintNodes():
            return Reference("Node", "", change.nodes)
    return None


def required_object(change: Change) -> Reference | None:
    """Return the object that must exist for a change: its target, or the node that new nodes are copied from."""
    if isinstance(change, AddObject):
        return None
    if isinstance(change, AddNode) and change.like:
        return Reference("Node", "", change.like)
    return change_target(change)


class SplitPatch(NamedTuple):
    """A patch of a manifest, by where its operations take effect. `live` is the object in the cluster."""

    for_manifest: Sequence[Operation]
    for_live: Sequence[Operation] = ()
    live: Any = None


class Definitions(Struct, frozen=True, dict=True):
    """Where objects are defined: in the release, or else in the cluster as it was loaded."""

    release: ManifestSet
    cluster: Store
    base: ManifestSet | None = None
    """The base revision of the release, if there is one."""
    admission: FixAdmission | None = None
    """Checks the changes of a fix as the API server would. Without it, all changes count as admitted."""
    cluster_documents: Mapping[WorkloadKey, ManifestDocument] = {}
    """The objects of a handwritten cluster, as they are written."""

    @cached_property
    def known_losses(self) -> dict[str, frozenset[ChangeLoss]]:
        """The cache of `losses.losses_of`, since the search and the report ask about the same changes."""
        return {}

    @cached_property
    def spellings(self) -> Spellings:
        """The words in all these objects, which are slow to collect."""
        return Spellings(self.cluster, self.release.objects)

    def refuses(self, changes: Sequence[Change]) -> bool:
        """Return whether the API server would refuse one of a fix's changes."""
        return self._admission_answer(changes) is Refused

    def may_refuse(self, changes: Sequence[Change]) -> bool:
        """Return whether the API server would refuse one of the changes, or the input leaves that open."""
        return self._admission_answer(changes) is not Admitted

    def _admission_answer(self, changes: Sequence[Change]) -> type[AdmissionResponse]:
        """Return the worst answer that admission gives to any of the changes."""
        if self.admission is None:
            return Admitted
        targets = (change_target(change) for change in changes)
        live_objects = (self.live_object(target) for target in targets if target is not None)
        existing_objects = (obj for obj in live_objects if obj is not None)
        return self.admission.answer([self.as_sent(change) for change in changes], existing_objects)

    def as_sent(self, change: Change) -> Change:
        """Return a change as it reaches the API server.

        A patch of a live object's immutable fields is marked as a recreation, since the user deletes the object and
        creates a patched copy. All other changes stay as they are.
        """
        if not isinstance(change, JsonPatch) or manifest_index(self.release.objects, change.reference) is not None:
            return change
        return with_recreation(change)

    def revision_of(self, workload: WorkloadKey) -> Revision:
        """Return which revision of a workload a question is about."""
        return "new" if self.file_of(Reference(*workload)) else "deployed"

    def file_of(self, target: Reference) -> str | None:
        """Return the file that defines an object, if the release has it."""
        index = manifest_index(self.release.objects, target.path)
        locations = self.release.source_locations
        return locations[index].file if locations and index is not None else None

    def overriding_file(self, change: Change) -> str | None:
        """Return where the user has patched what a change edits in a manifest, so that editing that has no effect."""
        index = manifest_index(self.release.objects, change.reference) if isinstance(change, JsonPatch) else None
        document = None if index is None else self.release.written_document(index)
        place = document.patched_at([operation["path"] for operation in self.as_patch(change)]) if document else None
        return place.file if place else None

    def merge_of(self, change: Change) -> Merge | None:
        """Return how the object of a patch is merged into the live one, if the input shows that."""
        return self.release.merges.get(reference_key(change.reference)) if isinstance(change, JsonPatch) else None

    def kept_field_patch(self, change: Change) -> Sequence[Operation]:
        """Return what a patch of a manifest does to the live object instead, since only that has the fields."""
        return self.split(change).for_live if isinstance(change, JsonPatch) else ()

    def split(self, patch: JsonPatch) -> SplitPatch:
        """Divide a patch of a manifest between its file and the fields of the live object that an apply keeps."""
        if merge := self.merge_of(patch):
            return SplitPatch(*merge.split(patch.operations), merge.live)
        removals = binding_removals(patch)
        if not removals or manifest_index(self.release.objects, patch.reference) is None:
            return SplitPatch(patch.operations)
        target = Reference(*reference_key(patch.reference))
        live_object = self.live_object(target)
        live = known_document(live_object, {}) if live_object else {}
        return SplitPatch(manifest_operations(patch, self.document(target)), removals_within(live, removals), live)

    def as_separate_patches(self, change: Change) -> list[Change]:
        """Split a patch that edits both a live object and its manifest."""
        merge = self.merge_of(change)
        if merge is None or not isinstance(change, JsonPatch):
            return [change]
        parts = group_pairs((merge.live_path_of(each) is None, each) for each in change.operations)
        if len(parts) < 2:
            return [change]
        return [JsonPatch(change.reference, tuple(parts[is_written]), change.rollout) for is_written in (False, True)]

    def live_object(self, target: Reference) -> TopLevel | None:
        """Return an object as it was loaded from the cluster, or None if it does not exist or its kind is unknown."""
        kind = find_kind(target.kind)
        return None if kind is None else self.cluster.find(kind.type, target.name, target.namespace)

    def document(self, target: Reference, earlier_changes: Sequence[Change] = ()) -> Any:
        """Return the JSON that a patch would edit after `earlier_changes`: the manifest, the live object, or None."""
        index = manifest_index(self.release.objects, target.path)
        obj = self.live_object(target) if index is None else self.release.objects[index]
        if obj is None:
            return None
        document = self._manifest_by_object_id.get(id(obj)) or known_document(obj, {})
        for change in earlier_changes:
            if isinstance(change, JsonPatch) and change.reference == target.path:
                document = apply_patch(document, manifest_operations(change, document))
        return document

    def has(self, target: Reference) -> bool:
        """Return whether the cluster or the release has an object. One that a simulation created is in neither."""
        return self.live_object(target) is not None or manifest_index(self.release.objects, target.path) is not None

    def can_make(self, changes: Sequence[Change]) -> bool:
        """Return whether there are changes, and all the objects and fields that they need exist in the input."""
        for change in changes:
            needed = required_object(change)
            if needed is not None and not self.has(needed):
                return False
            if needed is not None and self._edits_missing_template(change, needed):
                return False
        return bool(changes) and not any(self._removes_unwritten_field(change) for change in changes)

    def _edits_missing_template(self, change: Change, target: Reference) -> bool:
        """Return whether a change edits the pod template of a workload that the input has without one."""
        workload = self.live_object(target)
        if not isinstance(workload, WORKLOAD_TYPES) or pod_template(workload).spec.containers or self.file_of(target):
            return False
        return any("/template/spec/" in operation["path"] for operation in self.as_patch(change))

    def _removes_unwritten_field(self, change: Change) -> bool:
        """Return whether a patch of a manifest removes a field that only the live object has."""
        if not isinstance(change, JsonPatch):
            return False
        index = manifest_index(self.release.objects, change.reference)
        if index is None:
            return False
        manifest = self._manifest_by_object_id.get(id(self.release.objects[index]))
        if manifest is None:
            return False
        written_paths: list[str] = []
        for operation in manifest_operations(change, manifest):
            path = operation["path"]
            if operation["op"] != "remove":
                written_paths.append(f"{path}/")
            elif value_at(manifest, path) is None and not f"{path}/".startswith(tuple(written_paths)):
                return True
        return False

    @cached_property
    def _manifest_by_object_id(self) -> Mapping[int, Any]:
        """Each manifest with the live fields that its apply keeps, by the `id()` of its object."""
        return self.release.documents_by_id()

    def pending_pods(self, workload: Reference) -> list[Pod]:
        """Return the pods of a workload that wait for a node in the cluster."""
        pods = self.cluster.descendant_pods(workload.key)
        return [pod for pod in pods if not (pod.spec.node_name or pod.is_terminating)]

    def as_patch(self, change: Change) -> Sequence[Operation]:
        """Return what a change does to one object as a JSON Patch, or nothing if it has no such form."""
        match change:
            case JsonPatch(_, operations):
                return operations
            case Scale(_, replicas):
                return [add_op(replicas, "spec", "replicas")]
            case Cordon(_, cordoned):
                return [add_op(cordoned, "spec", "unschedulable")]
            case LabelNodes(_, key, value):
                return [add_op(value, "metadata", "labels", key)]
            case TaintNodes(name, taint, remove=True):
                node = self.cluster.find(Node, name)
                if node is not None and taint in node.spec.taints:
                    return [remove_op("spec", "taints", node.spec.taints.index(taint))]
        return []

    @cached_property
    def unpatchable_files(self) -> set[str | None]:
        """The inputs that `kubectl patch --local` cannot read again, or in which it would patch several objects."""
        locations = (*self.release.source_locations, *(skipped.place for skipped in self.release.skipped_objects))
        return {
            file
            for file, object_count in Counter(place.file or "" for place in locations).items()
            if object_count > 1 or file == "stdin" or file.startswith((*GENERATED_PREFIXES, "/dev/", "/proc/"))
        }
