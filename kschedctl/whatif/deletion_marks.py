"""Read and write the marks that say what its owner does with a loaded manifest."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.deletion import Deletion, Fate, deletion_in
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, record_of
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.objects.meta import TopLevel
from kschedctl.products.deploy_tools import DELETION
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.sources.parsing.untyped_data import mapping_at

Marks = Mapping[WorkloadKey, Deletion]


def skipped_key(skipped: SkippedObject, default_namespace: str) -> WorkloadKey:
    """Identify a manifest of a kind that is not simulated."""
    metadata = mapping_at(skipped.data, "metadata")
    return WorkloadKey(skipped.kind, str(metadata.get("namespace") or default_namespace), str(metadata.get("name")))


def racing_removals(pruned: Sequence[TopLevel], release: ManifestSet) -> Marks:
    """Return the objects that only the base revision has, and that their owner may prune or keep."""
    annotations = {user_facing_key(obj): obj.metadata.annotations for obj in pruned}
    for skipped in release.base_objects or ():
        annotations[skipped_key(skipped, release.namespace)] = record_of(skipped).metadata.annotations
    deletions = {key: deletion_in(each) for key, each in annotations.items()}
    return {key: deletion for key, deletion in deletions.items() if deletion and deletion.fate is Fate.RACE}


def marked_objects(objects: Sequence[TopLevel], marks: Marks) -> tuple[TopLevel, ...]:
    """Return manifests with their marks. What stands for a custom resource gets that resource's."""

    def marked(obj: TopLevel) -> TopLevel:
        if (deletion := marks.get(user_facing_key(obj))) is None:
            return obj
        annotations = {**obj.metadata.annotations, **deletion.annotations}
        return replace(obj, metadata=replace(obj.metadata, annotations=annotations))

    return tuple(map(marked, objects))


def marked_skipped(objects: Sequence[SkippedObject], marks: Marks, default_namespace: str) -> list[SkippedObject]:
    """Like `marked_objects`, for the kinds that are not simulated."""

    def marked(skipped: SkippedObject) -> SkippedObject:
        if (deletion := marks.get(skipped_key(skipped, default_namespace))) is None:
            return skipped
        metadata = mapping_at(skipped.data, "metadata")
        annotations = {**mapping_at(metadata, "annotations"), **deletion.annotations}
        return replace(skipped, data={**skipped.data, "metadata": {**metadata, "annotations": annotations}})

    return list(map(marked, objects))


def without_marks(manifests: ManifestSet) -> ManifestSet:
    """Return manifests that delete nothing. The marks of either revision say what the change does."""
    return replace(
        manifests,
        objects=tuple(map(_unmarked_object, manifests.objects)),
        skipped_objects=list(map(_unmarked_skipped, manifests.skipped_objects)),
    )


def _unmarked_object(obj: TopLevel) -> TopLevel:
    if DELETION not in obj.metadata.annotations:
        return obj
    annotations = {key: value for key, value in obj.metadata.annotations.items() if key != DELETION}
    return replace(obj, metadata=replace(obj.metadata, annotations=annotations))


def _unmarked_skipped(skipped: SkippedObject) -> SkippedObject:
    metadata = mapping_at(skipped.data, "metadata")
    if DELETION not in mapping_at(metadata, "annotations"):
        return skipped
    annotations = {key: value for key, value in metadata["annotations"].items() if key != DELETION}
    return replace(skipped, data={**skipped.data, "metadata": {**metadata, "annotations": annotations}})
