"""Load manifests with their namespaces and source locations."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any, BinaryIO

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.validation.field import Field
from kschedctl.errors import InputError, Place
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames
from kschedctl.observer import SILENT, Observer
from kschedctl.products.deploy_tools import KUSTOMIZATION
from kschedctl.sources.document import raise_all
from kschedctl.sources.embedded_template import TEMPLATE_FROM, embedded_template_path
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.load import LoadedObjects, load
from kschedctl.sources.namespacing import namespace_conflicts, with_default_namespace
from kschedctl.sources.provenance import SkippedObject
from kschedctl.workloads import WORKLOAD_TYPES, Ownership, WorkloadKey, workload_key
from kschedctl.workloads.generate_name import with_generated_names
from kschedctl.workloads.workload import user_facing_key

if TYPE_CHECKING:
    from kschedctl.admission.dry_run import DryRunResults
    from kschedctl.sources.custom_workloads import PodTemplates
    from kschedctl.sources.unknown_fields import UnknownField


class ManifestSet(Struct, frozen=True):
    """Loaded manifests.

    Attributes:
        objects: The objects, in input order.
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

    def locate_field(self, target_key: WorkloadKey, field_path: FieldPath = ()) -> Place | None:
        """Locate an object's field, or its nearest existing parent. Return None if the object is not here."""
        for object_index, manifest_object in enumerate(self.objects):
            if target_key in (workload_key(manifest_object), user_facing_key(manifest_object)):
                return None if self.raw_input is None else self.raw_input.place_of(object_index, field_path)
        return None

    def documents_by_id(self) -> dict[int, Mapping[str, Any]]:
        """Return each object's manifest as written, by `id()` of the object."""
        documents = () if self.raw_input is None else self.raw_input.documents
        return {
            id(self.objects[index]): document.data
            for document in documents
            for index in document.object_indexes
            if document.data.get("kind") == self.objects[index].kind
        }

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


def names_of(skipped_objects: Sequence[SkippedObject]) -> list[ObjectNames]:
    """Return a record for each ServiceAccount, ConfigMap and Secret, with the metadata that orders a release."""
    records = []
    for each in skipped_objects:
        if each.api_version == "v1" and each.kind in ("ServiceAccount", "ConfigMap", "Secret"):
            fields = Field("", each.data.get("metadata"))
            labels, annotations = (
                {key: str(value) for key, value in fields[part].mapping.items() if value is not None}
                for part in ("labels", "annotations")
            )
            name, namespace = fields["name"].text, fields["namespace"].text
            metadata = ObjectMeta(name=name, namespace=namespace, labels=labels, annotations=annotations)
            records.append(ObjectNames(metadata=metadata, names=(f"{each.kind}/{metadata.name}",)))
    return records


def load_manifests(
    paths: Sequence[str],
    *,
    namespace: str | None = None,
    pod_templates: PodTemplates | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> ManifestSet:
    """Read manifests, including Helm and Kustomize output.

    Args:
        paths: As for `sources.load`.
        namespace: The namespace for objects that have none, as with `kubectl -n`.
        pod_templates: Pod template locations in custom resources, or None for the built-in ones.
        stdin: The stream to read for the path `-`.
        observer: Receives warnings about skipped input.

    Raises:
        InputError: An object is invalid, is in another namespace, or has neither name nor generateName.
        InputErrors: There are several such problems.
    """
    if not paths:
        return ManifestSet()
    loaded_input = load(paths, check_fields=True, pod_templates=pod_templates, stdin=stdin, observer=observer)
    raise_all([*namespace_conflicts(loaded_input, namespace), *_missing_name_errors(loaded_input)])
    objects = tuple(with_generated_names([with_default_namespace(obj, namespace) for obj in loaded_input.objects]))
    source_locations = tuple(map(loaded_input.place_of, range(len(loaded_input.objects))))
    skipped_objects = loaded_input.skipped_objects
    if any(kind == KUSTOMIZATION.kind for _, kind in loaded_input.skipped):
        from kschedctl.whatif.ordered_bundles import with_bundle_marks

        objects, skipped_objects = with_bundle_marks(objects, source_locations, skipped_objects)
    return ManifestSet(
        objects,
        source_locations,
        loaded_input.skipped,
        loaded_input.unknown,
        skipped_objects,
        loaded_input,
        namespace=namespace or "default",
    )


def with_referenced_templates(manifest_set: ManifestSet, cluster_objects: Sequence[TopLevel]) -> ManifestSet:
    """Give each Rollout with a `workloadRef` the template that it names, from the manifests or the cluster.

    Raises:
        InputError: The workload was not found.
    """
    objects = list(manifest_set.objects)
    for object_index, manifest_object in enumerate(objects):
        if not isinstance(manifest_object, ReplicaSet) or not (
            template_reference := manifest_object.metadata.annotations.get(TEMPLATE_FROM)
        ):
            continue
        kind, _, name = template_reference.partition("/")
        template_workload = Ownership(chain(cluster_objects, objects)).workload(
            WorkloadKey(kind, manifest_object.namespace, name)
        )
        if not isinstance(template_workload, Deployment | ReplicaSet):
            raise InputError(
                f"{template_reference} not found in the manifests or the cluster",
                place=manifest_set.locate_field(
                    workload_key(manifest_object), embedded_template_path(manifest_object) or ()
                ),
                hint="Pass the Deployment or ReplicaSet that holds the pod template with -f.",
            )
        spec = replace(
            manifest_object.spec, template=template_workload.spec.template, selector=template_workload.spec.selector
        )
        objects[object_index] = replace(manifest_object, spec=spec)
    return replace(manifest_set, objects=tuple(objects))


def _missing_name_errors(loaded_input: LoadedObjects) -> Iterator[InputError]:
    """Yield an error for each unnamed object. An unnamed pod is reported as a result instead."""
    for object_index, manifest_object in enumerate(loaded_input.objects):
        if not (manifest_object.name or manifest_object.metadata.generate_name or isinstance(manifest_object, Pod)):
            yield InputError(
                f"{manifest_object.kind}: metadata.name: Required value: name or generateName is required",
                place=loaded_input.place_of(object_index),
            )
