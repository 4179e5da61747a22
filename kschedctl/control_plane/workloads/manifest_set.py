"""The manifests of a release, with their source locations."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads.workload import (
    WORKLOAD_TYPES,
    WorkloadKey,
    key_of,
    user_facing_key,
    workload_key,
)
from kschedctl.errors import Place
from kschedctl.objects.kinds import object_key
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames
from kschedctl.products.deploy_tools import BUNDLE_DEPTH, BUNDLE_OPTIONS, DELETION, HELM_ACTION
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.manifests.charts import HelmRun
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.provenance import ManifestDocument, SkippedObject

if TYPE_CHECKING:
    from kschedctl.control_plane.admission.dry_run import DryRunResults
    from kschedctl.control_plane.workloads.merge.documents import Merge
    from kschedctl.control_plane.workloads.right_sizing import ResizeRemark
    from kschedctl.sources.validation.unknown_fields import UnknownField

REFERENCED_KINDS: Final = ("ServiceAccount", "ConfigMap", "Secret")
"""The kinds that pods need, but of which only the names are simulated."""
_OWN_MARKS: Final = (BUNDLE_DEPTH, BUNDLE_OPTIONS, DELETION, HELM_ACTION)


class EditObjection(Struct, frozen=True):
    """Why an operator may not carry out a field of a custom resource, or why the field `is_refused`.

    If it `is_cautious`, the simulation has assumed the worse case, so that only a no is in doubt.
    """

    resource: WorkloadKey
    path: FieldPath
    evidence: str
    is_refused: bool = False
    is_cautious: bool = False
    next_step: str = ""


class ManifestSet(Struct, frozen=True):
    """Loaded manifests.

    Attributes:
        objects: The objects, in input order. One that is among the `merges` is as the API server would store it.
        source_locations: The source location of each object.
        skipped_counts: Counts of ignored objects by `(apiVersion, kind)`.
        unknown_fields: Fields that the Kubernetes API does not define.
        skipped_objects: The ignored objects, with their locations.
        raw_input: The raw input, for locating fields. None if there are no manifests.
        dry_run: The API server's answers, if it was asked.
        base_objects: The ignored objects of the base revision, which a deploy tool prunes if this one lacks them.
            None if there is no base revision.
        namespace: The namespace of the ignored objects that name none.
        edited: The custom resources in which only application settings differ from the base revision.
        restarted: Their live workloads, as a restart leaves them.
        base_documents: The manifests of the base revision, as written.
        operator_objects: The live objects that custom resources were completed from, for doing so after a patch.
        is_for_deployment: Whether a gate judges them, so that no object may be merely hypothetical.
        base_resources: The custom resources of the base revision. Those of a base revision are its own.
        live_resources: The custom resources in the cluster input.
        live_bundles: The Applications and HelmReleases of an export. Their settings count unless a manifest has them.
        live_controllers: The cluster's Deployments that have known flags. The same holds for those.
        objections: The edits of custom resources that their operators refuse, or may.
        helm: How Helm applies them, if they were rendered from a chart.
        is_baseline: Whether they only show the cluster without the change that a gate judges.
        merges: How their deploy tool merges them into the live objects, if the input shows that.
        edits: The same for the manifests that have a live object's uid. Those replace it, as with `kubectl edit`.
        omissions: The renderer's notes on the parts of a change that it has left out.
        resize_remarks: The containers that files of changes resize by position, or with outdated amounts.
    """

    objects: tuple[TopLevel, ...] = ()
    source_locations: tuple[Place, ...] = ()
    skipped_counts: Mapping[tuple[str, str], int] = msgspec.field(default_factory=dict)
    unknown_fields: Sequence[UnknownField] = ()
    skipped_objects: Sequence[SkippedObject] = ()
    raw_input: LoadedObjects | None = None
    dry_run: DryRunResults | None = None
    base_objects: Sequence[SkippedObject] | None = None
    namespace: str = "default"
    edited: Sequence[WorkloadKey] = ()
    restarted: Sequence[TopLevel] = ()
    base_documents: Sequence[Mapping[str, Any]] = ()
    operator_objects: Sequence[TopLevel] | None = None
    is_for_deployment: bool = False
    base_resources: Mapping[WorkloadKey, Mapping[str, Any]] = {}
    live_resources: Sequence[SkippedObject] = ()
    live_bundles: Sequence[Mapping[str, Any]] = ()
    live_controllers: Sequence[TopLevel] = ()
    objections: Sequence[EditObjection] = ()
    helm: HelmRun | None = None
    is_baseline: bool = False
    merges: Mapping[WorkloadKey, Merge] = {}
    edits: Mapping[WorkloadKey, Merge] = {}
    omissions: Sequence[SkippedObject] = ()
    resize_remarks: tuple[ResizeRemark, ...] = ()

    @property
    def custom_resources(self) -> list[tuple[WorkloadKey, ManifestDocument]]:
        """The manifests from which pods are derived."""
        return [
            (user_facing_key(last), document)
            for document in (self.raw_input.documents if self.raw_input else ())
            if document.object_indexes
            and (last := self.objects[document.object_indexes[-1]]).kind != document.data.get("kind")
            if embedded_template_path(last) is not None
        ]

    def base_document(self, document: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a manifest as the base revision has it. The result is empty if it is new, or there is no base."""
        identity = _identity(document)
        return next((other for other in self.base_documents if _identity(other) == identity), {})

    def locate_field(self, target_key: WorkloadKey, field_path: FieldPath = ()) -> Place | None:
        """Locate an object's field, or its nearest existing parent. Return None if the object is not here."""
        for object_index, manifest_object in enumerate(self.objects):
            if target_key in (workload_key(manifest_object), user_facing_key(manifest_object)):
                return None if self.raw_input is None else self.raw_input.place_of(object_index, field_path)
        return None

    def locate_in_document(self, place: Place | None, field_path: FieldPath) -> Place | None:
        """Locate a field of the manifest of any kind that starts at `place`. Any other place stays as it is."""
        for document in self.raw_input.documents if self.raw_input and place else ():
            if document.place == place:
                return document.position.place_of_object((*document.path, *field_path))
        return place

    def documents_by_id(self) -> dict[int, Mapping[str, Any]]:
        """Return each object's document with all its fields, by `id()` of the object. It includes any merge."""
        documents = () if self.raw_input is None else self.raw_input.documents
        return {
            id(self.objects[index]): document.data
            for document in documents
            for index in document.object_indexes
            if document.data.get("kind") == self.objects[index].kind
        }

    def as_written(self, document: ManifestDocument) -> ManifestDocument:
        """Return a document as its file has it, without the fields of the live object."""
        indexes = document.object_indexes
        merge = self.merges.get(key_of(self.objects[indexes[0]])) if self.merges and indexes else None
        return replace(document, data=merge.written) if merge and merge.merged is document.data else document

    def written_document(self, index: int) -> ManifestDocument | None:
        """Return the document of one of the `objects` as its file has it, or None if none was loaded."""
        documents = self.raw_input.documents if self.raw_input else ()
        return next((self.as_written(document) for document in documents if index in document.object_indexes), None)

    @property
    def skipped_directories(self) -> Sequence[str]:
        """Subdirectories that hold manifests but were not read."""
        return () if self.raw_input is None else self.raw_input.skipped_directories

    @property
    def workload_locations(self) -> Mapping[WorkloadKey, Place]:
        """The source location of each workload and bare pod."""
        located_objects = zip(self.objects, self.source_locations, strict=True)
        return {
            user_facing_key(manifest_object): source_location
            for manifest_object, source_location in located_objects
            if isinstance(manifest_object, (Pod, *WORKLOAD_TYPES))
        }

    @property
    def pods_and_workloads(self) -> list[TopLevel]:
        """The objects that are pods, or that create some."""
        return [obj for obj in self.objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))]

    @property
    def embedded_templates(self) -> list[TopLevel]:
        """The stand-in objects for the pod templates of custom resources."""
        return [
            manifest_object for manifest_object in self.objects if embedded_template_path(manifest_object) is not None
        ]

    def embedded_template_for(self, pod: Pod) -> TopLevel | None:
        """Return the stand-in for a pod's template, if the pod comes from a custom resource."""
        if (owner := pod.metadata.controller) is None:
            return None
        template_key = (pod.namespace, owner.name)
        return next((template for template in self.embedded_templates if object_key(template) == template_key), None)


def _identity(document: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(Field("", document).at(path).text for path in ("kind", "metadata.namespace", "metadata.name"))


def with_marks_of(original: TopLevel, edited: TopLevel) -> TopLevel:
    """Restore what a manifest lost when it was decoded again: a generated name, our annotations and its dry run."""
    old = original.metadata
    marks = {key: old.annotations[key] for key in _OWN_MARKS if key in old.annotations}
    metadata = replace(edited.metadata, name=old.name, annotations=edited.metadata.annotations | marks)
    return with_dry_run_of(original, replace(edited, metadata=metadata))


def names_of(skipped_objects: Sequence[SkippedObject]) -> list[ObjectNames]:
    """Return a record for each ServiceAccount, ConfigMap and Secret, with the metadata that orders a release."""
    return [record_of(obj) for obj in skipped_objects if obj.api_version == "v1" and obj.kind in REFERENCED_KINDS]


def record_of(obj: SkippedObject) -> ObjectNames:
    """Return what stands for an object of a kind that is not simulated in the steps of a release."""
    fields = Field("", obj.data.get("metadata"))
    labels, annotations = (
        {key: str(value) for key, value in fields[part].mapping.items() if value is not None}
        for part in ("labels", "annotations")
    )
    name = fields["name"].text
    metadata = ObjectMeta(name=name, namespace=fields["namespace"].text, labels=labels, annotations=annotations)
    return ObjectNames(metadata=metadata, names=(f"{obj.kind}/{name}",))
