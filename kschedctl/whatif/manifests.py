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
from kschedctl.sources.held_template import TEMPLATE_FROM, held_at
from kschedctl.sources.lines import FieldPath
from kschedctl.sources.load import Loaded, load
from kschedctl.sources.namespacing import in_namespace, other_namespaces
from kschedctl.sources.provenance import UnreadObject
from kschedctl.workloads import WORKLOADS, Ownership, WorkloadKey, key_of
from kschedctl.workloads.made_up_names import with_made_up_names
from kschedctl.workloads.workload import known_as

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates
    from kschedctl.sources.unknown_fields import UnknownField


class Release(Struct, frozen=True):
    """Loaded manifests.

    Attributes:
        objects: The objects, in input order.
        at: The source location of each object.
        skipped: Counts of ignored objects by `(apiVersion, kind)`.
        unknown: Fields that the Kubernetes API does not define.
        unread: The ignored objects, with their locations.
        loaded: The raw input, for locating fields. None if there are no manifests.
    """

    objects: tuple[TopLevel, ...] = ()
    at: tuple[Place, ...] = ()
    skipped: Mapping[tuple[str, str], int] = msgspec.field(default_factory=dict)
    unknown: Sequence[UnknownField] = ()
    unread: Sequence[UnreadObject] = ()
    loaded: Loaded | None = None

    def place_of(self, key: WorkloadKey, field: FieldPath = ()) -> Place | None:
        """Locate an object's field, or its nearest existing parent. Return None if the object is not here."""
        at = next((at for at, obj in enumerate(self.objects) if key in (key_of(obj), known_as(obj))), None)
        return None if at is None or self.loaded is None else self.loaded.place_of(at, field)

    @property
    def left_out(self) -> Sequence[str]:
        """Subdirectories that hold manifests but were not read."""
        return () if self.loaded is None else self.loaded.left_out

    @property
    def places(self) -> Mapping[WorkloadKey, Place]:
        """The source location of each workload and bare pod."""
        pairs = zip(self.objects, self.at, strict=True)
        return {known_as(obj): place for obj, place in pairs if isinstance(obj, (Pod, *WORKLOADS))}

    @property
    def held_templates(self) -> list[TopLevel]:
        """The stand-in objects for the pod templates of custom resources."""
        return [obj for obj in self.objects if held_at(obj) is not None]

    def template_of(self, pod: Pod) -> TopLevel | None:
        """Return the stand-in for a pod's template, if the pod comes from a custom resource."""
        if (owner := pod.metadata.controller) is None:
            return None
        return next((t for t in self.held_templates if object_key(t) == (pod.namespace, owner.name)), None)


def load_release(
    paths: Sequence[str],
    *,
    namespace: str | None = None,
    pod_templates: PodTemplates | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Release:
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
        return Release()
    loaded = load(paths, check_fields=True, pod_templates=pod_templates, stdin=stdin, observer=observer)
    raise_all([*other_namespaces(loaded, namespace), *_nameless(loaded)])
    count = range(len(loaded.objects))
    objects = tuple(with_made_up_names([in_namespace(obj, namespace) for obj in loaded.objects]))
    at = tuple(map(loaded.place_of, count))
    return Release(objects, at, loaded.skipped, loaded.unknown, loaded.unread, loaded)


def with_referenced_templates(release: Release, existing: Sequence[TopLevel]) -> Release:
    """Give each Rollout with a `workloadRef` the template that it names, from the manifests or the cluster.

    Raises:
        InputError: The workload was not found.
    """
    objects = list(release.objects)
    for index, obj in enumerate(objects):
        if not isinstance(obj, ReplicaSet) or not (target := obj.metadata.annotations.get(TEMPLATE_FROM)):
            continue
        kind, _, name = target.partition("/")
        source = Ownership(chain(existing, objects)).workload(WorkloadKey(kind, obj.namespace, name))
        if not isinstance(source, Deployment | ReplicaSet):
            raise InputError(
                f"{target} not found in the manifests or the cluster",
                place=release.place_of(key_of(obj), held_at(obj) or ()),
                hint="Pass the Deployment or ReplicaSet that holds the pod template with -f.",
            )
        spec = replace(obj.spec, template=source.spec.template, selector=source.spec.selector)
        objects[index] = replace(obj, spec=spec)
    return replace(release, objects=tuple(objects))


def _nameless(loaded: Loaded) -> Iterator[InputError]:
    """Yield an error for each unnamed object. An unnamed pod is reported as a result instead."""
    for at, obj in enumerate(loaded.objects):
        if not (obj.name or obj.metadata.generate_name or isinstance(obj, Pod)):
            yield InputError(
                f"{obj.kind}: metadata.name: Required value: name or generateName is required",
                place=loaded.place_of(at),
            )
