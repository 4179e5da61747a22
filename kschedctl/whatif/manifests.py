"""Load manifests with their namespaces and source locations."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, BinaryIO

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import InputError, Place
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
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
    """

    objects: tuple[TopLevel, ...] = ()
    source_locations: tuple[Place, ...] = ()
    skipped_counts: Mapping[tuple[str, str], int] = msgspec.field(default_factory=dict)
    unknown_fields: Sequence[UnknownField] = ()
    skipped_objects: Sequence[SkippedObject] = ()
    raw_input: LoadedObjects | None = None

    def locate_field(self, key: WorkloadKey, field: FieldPath = ()) -> Place | None:
        """Locate an object's field, or its nearest existing parent. Return None if the object is not here."""
        index = next(
            (
                index
                for index, obj in enumerate(self.objects)
                if key in (workload_key(obj), user_facing_key(obj))
            ),
            None,
        )
        return None if index is None or self.raw_input is None else self.raw_input.place_of(index, field)

    @property
    def skipped_directories(self) -> Sequence[str]:
        """Subdirectories that hold manifests but were not read."""
        return () if self.raw_input is None else self.raw_input.skipped_directories

    @property
    def workload_locations(self) -> Mapping[WorkloadKey, Place]:
        """The source location of each workload and bare pod."""
        pairs = zip(self.objects, self.source_locations, strict=True)
        return {
            user_facing_key(obj): place for obj, place in pairs if isinstance(obj, (Pod, *WORKLOAD_TYPES))
        }

    @property
    def embedded_templates(self) -> list[TopLevel]:
        """The stand-in objects for the pod templates of custom resources."""
        return [obj for obj in self.objects if embedded_template_path(obj) is not None]

    def embedded_template_for(self, pod: Pod) -> TopLevel | None:
        """Return the stand-in for a pod's template, if the pod comes from a custom resource."""
        if (owner := pod.metadata.controller) is None:
            return None
        return next(
            (t for t in self.embedded_templates if object_key(t) == (pod.namespace, owner.name)), None
        )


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
    loaded = load(paths, check_fields=True, pod_templates=pod_templates, stdin=stdin, observer=observer)
    raise_all([*namespace_conflicts(loaded, namespace), *_missing_name_errors(loaded)])
    indexes = range(len(loaded.objects))
    objects = tuple(with_generated_names([with_default_namespace(obj, namespace) for obj in loaded.objects]))
    source_locations = tuple(map(loaded.place_of, indexes))
    return ManifestSet(
        objects, source_locations, loaded.skipped, loaded.unknown, loaded.skipped_objects, loaded
    )


def with_referenced_templates(manifest_set: ManifestSet, existing: Sequence[TopLevel]) -> ManifestSet:
    """Give each Rollout with a `workloadRef` the template that it names, from the manifests or the cluster.

    Raises:
        InputError: The workload was not found.
    """
    objects = list(manifest_set.objects)
    for index, obj in enumerate(objects):
        if not isinstance(obj, ReplicaSet) or not (target := obj.metadata.annotations.get(TEMPLATE_FROM)):
            continue
        kind, _, name = target.partition("/")
        source = Ownership(chain(existing, objects)).workload(WorkloadKey(kind, obj.namespace, name))
        if not isinstance(source, Deployment | ReplicaSet):
            raise InputError(
                f"{target} not found in the manifests or the cluster",
                place=manifest_set.locate_field(workload_key(obj), embedded_template_path(obj) or ()),
                hint="Pass the Deployment or ReplicaSet that holds the pod template with -f.",
            )
        spec = replace(obj.spec, template=source.spec.template, selector=source.spec.selector)
        objects[index] = replace(obj, spec=spec)
    return replace(manifest_set, objects=tuple(objects))


def _missing_name_errors(loaded: LoadedObjects) -> Iterator[InputError]:
    """Yield an error for each unnamed object. An unnamed pod is reported as a result instead."""
    for index, obj in enumerate(loaded.objects):
        if not (obj.name or obj.metadata.generate_name or isinstance(obj, Pod)):
            yield InputError(
                f"{obj.kind}: metadata.name: Required value: name or generateName is required",
                place=loaded.place_of(index),
            )
