"""Compare the objects and resource totals of two clusters."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Annotated, Any, Literal

import msgspec

from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.apps import CronJob
from kschedctl.objects.kinds import EVENTS, KIND_BY_TYPE, LEASES, STORED_KINDS, Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pods.pod_requests import Resources
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.reports.model import API_VERSION
from kschedctl.reports.snapshot.info import SnapshotOrigin, snapshot_origin
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.snapshots.capacity_totals import allocatable_total, requested_total
from kschedctl.sources.snapshots.missing_kinds import failed_kinds
from kschedctl.sources.snapshots.stored_fields import as_stored_by, stored_less
from kschedctl.sources.snapshots.stored_kinds import ReleaseNumber, writer_release
from kschedctl.sources.stored_forms.reduction import reduce_object

_TYPE_META_KEYS = ("apiVersion", "kind")
"""Ignored when comparing, because the same object can be served in several API versions."""


class DiffSide(ReportObject, frozen=True):
    """One of the two clusters."""

    source: Annotated[list[str], doc("The input, as given.")]
    snapshots: Annotated[list[SnapshotOrigin], doc("The snapshots in it.")]


class FieldChange(ReportObject, frozen=True):
    """A field that differs."""

    field: Annotated[str, doc("Path of the field.")]
    before: Annotated[Any, doc("Its value in the first cluster, or null if unset.")]
    after: Annotated[Any, doc("Its value in the second cluster, or null if unset.")]


class ObjectChange(ReportObject, frozen=True):
    """An object that differs between the clusters."""

    name: Annotated[str, doc("`name`, `namespace/name` for namespaced kinds.")]
    fields: Annotated[list[FieldChange], doc("The changed fields.")]


class KindDiff(ReportObject, frozen=True):
    """The differences between the objects of a kind."""

    resource: Annotated[str, doc("`plural.group`.")]
    added: Annotated[list[str], doc("Only in the second cluster.")]
    removed: Annotated[list[str], doc("Only in the first cluster.")]
    changed: Annotated[list[ObjectChange], doc("Objects that changed.")]


class TotalChange(ReportObject, frozen=True):
    """A cluster-wide total in both clusters, whether or not it changed."""

    resource: Annotated[str, doc("Name of the resource.")]
    before: Annotated[str, doc("In the first cluster.")]
    after: Annotated[str, doc("In the second cluster.")]


class SnapshotDiff(ReportObject, frozen=True, kw_only=True):
    """The result of `snapshot diff`."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this report.")] = API_VERSION
    kind: Annotated[Literal["SnapshotDiff"], doc("Kind of this report.")] = "SnapshotDiff"
    before: Annotated[DiffSide, doc("The first cluster.")]
    after: Annotated[DiffSide, doc("The second cluster.")]
    same: Annotated[bool, doc("Whether all fields that affect scheduling are equal.")]
    kinds: Annotated[list[KindDiff], doc("Kinds with differences.")]
    allocatable: Annotated[list[TotalChange], doc("Total allocatable amount of each resource.")]
    requested: Annotated[list[TotalChange], doc("Total requests of bound pods for each resource.")]
    limited_to_release: Annotated[
        str | None, doc("An earlier release that wrote one input. What it did not store was not compared.")
    ] = None


def diff_snapshots(old_snapshot: tuple[str, LoadedObjects], new_snapshot: tuple[str, LoadedObjects]) -> SnapshotDiff:
    """Compare the scheduling-related fields of two clusters, each given with its input name."""
    releases = {_limiting_release(old_snapshot[1]), _limiting_release(new_snapshot[1])}
    release = min(filter(None, releases)) if len(releases) > 1 else None
    unstored_types = old_snapshot[1].unstored | new_snapshot[1].unstored
    unstored_types |= {kind.type for kind in uncompared_kinds(old_snapshot[1], new_snapshot[1])}
    old_objects = old_snapshot[1].objects
    new_objects = new_snapshot[1].objects
    kind_diffs = list(_kind_diffs(old_objects, new_objects, unstored_types, release))
    return SnapshotDiff(
        before=_diff_side(*old_snapshot),
        after=_diff_side(*new_snapshot),
        same=not kind_diffs,
        kinds=kind_diffs,
        allocatable=_total_changes(allocatable_total(old_objects), allocatable_total(new_objects)),
        requested=_total_changes(requested_total(old_objects), requested_total(new_objects)),
        limited_to_release=".".join(map(str, release[:3])) if release else None,
    )


def uncompared_kinds(old: LoadedObjects, new: LoadedObjects) -> list[Kind]:
    """Return the kinds whose list failed on either side. Their objects would seem added or removed."""
    return [kind for kind in failed_kinds((*old.headers, *new.headers)) if kind not in (EVENTS, LEASES)]


def _limiting_release(loaded_objects: LoadedObjects) -> ReleaseNumber | None:
    """Return the release that wrote an input, if it stored less than this one does."""
    release = min(filter(None, map(writer_release, loaded_objects.headers)), default=None)
    return release if release and stored_less(release) else None


def _diff_side(source: str, loaded_objects: LoadedObjects) -> DiffSide:
    return DiffSide(source=[source], snapshots=[snapshot_origin(header) for header in loaded_objects.snapshots])


def _kind_diffs(
    old_objects: Sequence[TopLevel],
    new_objects: Sequence[TopLevel],
    unstored_types: Collection[type[TopLevel]],
    release: ReleaseNumber | None,
) -> Iterator[KindDiff]:
    old_by_kind = _index_by_kind(old_objects)
    new_by_kind = _index_by_kind(new_objects)
    for kind in (kind for kind in STORED_KINDS if kind not in (EVENTS, LEASES)):  # these change all the time
        if kind.type in unstored_types:
            continue
        old_by_name = old_by_kind.get(kind.type, {})
        new_by_name = new_by_kind.get(kind.type, {})
        common_names = sorted(old_by_name.keys() & new_by_name.keys())
        object_changes = [
            _object_change(name, old_by_name[name], new_by_name[name], release)
            for name in common_names
            if old_by_name[name] != new_by_name[name]
        ]
        kind_diff = KindDiff(
            resource=kind.resource,
            added=sorted(new_by_name.keys() - old_by_name.keys()),
            removed=sorted(old_by_name.keys() - new_by_name.keys()),
            changed=[change for change in object_changes if change.fields],
        )
        if kind_diff.added or kind_diff.removed or kind_diff.changed:
            yield kind_diff


def _index_by_kind(objects: Sequence[TopLevel]) -> dict[type[TopLevel], dict[str, TopLevel]]:
    objects_by_kind: dict[type[TopLevel], dict[str, TopLevel]] = {}
    for api_object in objects:
        name = api_object.full_name if KIND_BY_TYPE[type(api_object)].namespaced else api_object.name
        objects_by_kind.setdefault(type(api_object), {})[name] = reduce_object(api_object)
    return objects_by_kind


def _object_change(
    name: str, old_object: TopLevel, new_object: TopLevel, release: ReleaseNumber | None
) -> ObjectChange:
    if any(isinstance(obj, CronJob) and not pod_template(obj).kschedctl_security for obj in (old_object, new_object)):
        release = release or (0, 7, 0)  # it stored less of a CronJob
    if release is not None:
        old_object = as_stored_by(release, old_object)
        new_object = as_stored_by(release, new_object)
    field_changes = [
        FieldChange(field=path_text(path), before=old_value, after=new_value)
        for path, old_value, new_value in _differences(_comparable_data(old_object), _comparable_data(new_object), ())
        # Scheduling ignores these.
        if {"kschedctlDigest", "kschedctlDigests", "kschedctlNoHostData", "managedByHelm"}.isdisjoint(path)
        if {"kschedctlOwnership", "helmOwners", "foreignKeys"}.isdisjoint(path)
        # The load of an HPA changes all the time.
        if not (isinstance(new_object, HorizontalPodAutoscaler) and path[0] == "status")
        if path[-1] != "kschedctlSecurity" or (old_value and new_value)  # reading an old List derives an empty one
    ]
    return ObjectChange(name=name, fields=field_changes)


def _comparable_data(api_object: TopLevel) -> dict[str, Any]:
    raw_object: dict[str, Any] = msgspec.json.decode(msgspec.json.encode(api_object))
    if isinstance(status := raw_object.get("status"), dict) and status.get("conditions"):
        # Controllers reorder conditions when they update one.
        status["conditions"].sort(key=lambda condition: condition.get("type", ""))
    return {name: value for name, value in raw_object.items() if name not in _TYPE_META_KEYS}


def _differences(old_value: Any, new_value: Any, field_path: FieldPath) -> Iterator[tuple[FieldPath, Any, Any]]:
    if isinstance(old_value, dict | None) and isinstance(new_value, dict | None) and (old_value or new_value):
        old_fields = old_value or {}
        new_fields = new_value or {}
        for name in sorted({*old_fields, *new_fields}):
            yield from _differences(old_fields.get(name), new_fields.get(name), (*field_path, name))
    elif isinstance(old_value, list) and isinstance(new_value, list) and len(old_value) == len(new_value):
        for i, (old_element, new_element) in enumerate(zip(old_value, new_value, strict=True)):
            yield from _differences(old_element, new_element, (*field_path, i))
    elif old_value != new_value and (old_value or new_value):
        yield field_path, old_value, new_value


def _total_changes(old_totals: Resources, new_totals: Resources) -> list[TotalChange]:
    return [
        TotalChange(resource=name, before=str(old_totals.get(name, ZERO)), after=str(new_totals.get(name, ZERO)))
        for name in sorted({*old_totals, *new_totals})
    ]
