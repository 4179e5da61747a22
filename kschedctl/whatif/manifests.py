"""Load manifests with their namespaces and source locations."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any, BinaryIO

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Ownership, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.generate_name import with_generated_names
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import is_test_hook
from kschedctl.errors import InputError
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.products.deploy_tools import KUSTOMIZATION
from kschedctl.products.sync_errors import OMISSION
from kschedctl.sources.load import LoadedObjects, load
from kschedctl.sources.namespacing import namespace_conflicts, with_default_namespace
from kschedctl.sources.operators.embedded_template import TEMPLATE_FROM, embedded_template_path
from kschedctl.sources.parsing.document import raise_all
from kschedctl.sources.parsing.untyped_data import mapping_at

if TYPE_CHECKING:
    from kschedctl.sources.operators.custom_workloads import PodTemplates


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
    omissions = [obj for obj in loaded_input.skipped_objects if (obj.api_version, obj.kind) == OMISSION]
    loaded_input = _without_test_hooks(_without_omissions(loaded_input) if omissions else loaded_input)
    raise_all([*namespace_conflicts(loaded_input, namespace), *_missing_name_errors(loaded_input)])
    objects = tuple(with_generated_names([with_default_namespace(obj, namespace) for obj in loaded_input.objects]))
    source_locations = tuple(map(loaded_input.place_of, range(len(loaded_input.objects))))
    skipped_objects = loaded_input.skipped_objects
    if any(kind == KUSTOMIZATION.kind for _, kind in loaded_input.skipped):
        from kschedctl.whatif.ordered_bundles import with_bundle_marks

        objects, skipped_objects = with_bundle_marks(objects, source_locations, skipped_objects)
    manifests = ManifestSet(
        objects,
        source_locations,
        loaded_input.skipped,
        loaded_input.unknown,
        skipped_objects,
        loaded_input,
        namespace=str(namespace or "default"),
        omissions=omissions,
    )
    if any(kind == "Application" for _, kind in loaded_input.skipped):
        from kschedctl.whatif.selective_syncs import with_selective_sync_marks

        return with_selective_sync_marks(manifests)
    return manifests


def _without_omissions(loaded: LoadedObjects) -> LoadedObjects:
    """Drop the renderer's notes on what it has left out, which nothing applies."""
    return replace(
        loaded,
        documents=tuple(each for each in loaded.documents if each.data.get("apiVersion") != OMISSION[0]),
        skipped=Counter({key: count for key, count in loaded.skipped.items() if key != OMISSION}),
        skipped_objects=tuple(obj for obj in loaded.skipped_objects if (obj.api_version, obj.kind) != OMISSION),
    )


def _without_test_hooks(loaded: LoadedObjects) -> LoadedObjects:
    """Drop what only `helm test` creates. If no other object has pods, the question may be about those hooks."""

    def is_test(manifest: Mapping[str, Any]) -> bool:
        return is_test_hook(mapping_at(manifest, "metadata", "annotations"))

    tests = [document for document in loaded.documents if is_test(document.data)]
    dropped = {index for document in tests for index in document.object_indexes}
    kept = [index for index in range(len(loaded.objects)) if index not in dropped]
    if not (tests and any(isinstance(loaded.objects[index], (Pod, *WORKLOAD_TYPES)) for index in kept)):
        return loaded
    selected = loaded.select(kept)
    skipped_tests = Counter((obj.api_version, obj.kind) for obj in loaded.skipped_objects if is_test(obj.data))
    return replace(
        selected,
        documents=tuple(document for document in selected.documents if not is_test(document.data)),
        unknown=tuple(
            replace(field, index=kept.index(field.index)) for field in loaded.unknown if field.index in kept
        ),
        skipped=loaded.skipped - skipped_tests,
        skipped_objects=tuple(obj for obj in loaded.skipped_objects if not is_test(obj.data)),
    )


def has_pods(paths: Sequence[str], namespace: str | None, pod_templates: PodTemplates | None) -> bool:
    """Return whether manifests may be meant to supply pods, and not only objects that change the cluster."""
    if not paths:
        return False
    manifests = load_manifests(paths, namespace=namespace, pod_templates=pod_templates)
    return bool(manifests.pods_and_workloads) or not manifests.objects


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
