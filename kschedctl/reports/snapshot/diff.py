"""Compare the objects and resource totals of two clusters."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated, Any, Literal

import msgspec

from kschedctl.objects.kinds import KIND_BY_TYPE, STORED_KINDS, Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod_requests import Resources
from kschedctl.objects.quantity import ZERO
from kschedctl.reports.model import API_VERSION, ReportObject, doc
from kschedctl.reports.snapshot.info import SnapshotOrigin, snapshot_origin
from kschedctl.sources.capacity_totals import allocatable_total, requested_total
from kschedctl.sources.line_map import FieldPath, path_text
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.reduction import reduce_object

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


def diff_snapshots(before: tuple[str, LoadedObjects], after: tuple[str, LoadedObjects]) -> SnapshotDiff:
    """Compare the scheduling-related fields of two clusters, each given with its input name."""
    old, new = before[1].objects, after[1].objects
    kinds = list(_kind_diffs(old, new))
    return SnapshotDiff(
        before=_diff_side(*before),
        after=_diff_side(*after),
        same=not kinds,
        kinds=kinds,
        allocatable=_total_changes(allocatable_total(old), allocatable_total(new)),
        requested=_total_changes(requested_total(old), requested_total(new)),
    )


def _diff_side(source: str, loaded: LoadedObjects) -> DiffSide:
    return DiffSide(source=[source], snapshots=[snapshot_origin(header) for header in loaded.snapshots])


def _kind_diffs(old: Sequence[TopLevel], new: Sequence[TopLevel]) -> Iterator[KindDiff]:
    before, after = _index_by_kind(old), _index_by_kind(new)
    for kind in STORED_KINDS:
        first, second = before.get(kind.type, {}), after.get(kind.type, {})
        common_names = sorted(first.keys() & second.keys())
        changed = [
            _object_change(name, first[name], second[name])
            for name in common_names
            if first[name] != second[name]
        ]
        diff = KindDiff(
            resource=kind.resource,
            added=sorted(second.keys() - first.keys()),
            removed=sorted(first.keys() - second.keys()),
            changed=[change for change in changed if change.fields],
        )
        if diff.added or diff.removed or diff.changed:
            yield diff


def _index_by_kind(objects: Sequence[TopLevel]) -> dict[type[TopLevel], dict[str, TopLevel]]:
    by_kind: dict[type[TopLevel], dict[str, TopLevel]] = {}
    for obj in objects:
        by_kind.setdefault(type(obj), {})[_object_name(KIND_BY_TYPE[type(obj)], obj)] = reduce_object(obj)
    return by_kind


def _object_name(kind: Kind, obj: TopLevel) -> str:
    return obj.full_name if kind.namespaced else obj.name


def _object_change(name: str, before: TopLevel, after: TopLevel) -> ObjectChange:
    fields = [
        FieldChange(field=path_text(path), before=old, after=new)
        for path, old, new in _differences(_comparable_data(before), _comparable_data(after), ())
        if path[-1] != "kschedctlDigest"  # it covers only fields that scheduling ignores
    ]
    return ObjectChange(name=name, fields=fields)


def _comparable_data(obj: TopLevel) -> dict[str, Any]:
    data: dict[str, Any] = msgspec.json.decode(msgspec.json.encode(obj))
    return {key: value for key, value in data.items() if key not in _TYPE_META_KEYS}


def _differences(before: Any, after: Any, path: FieldPath) -> Iterator[tuple[FieldPath, Any, Any]]:
    if isinstance(before, dict | None) and isinstance(after, dict | None) and (before or after):
        old, new = before or {}, after or {}
        for key in sorted({*old, *new}):
            yield from _differences(old.get(key), new.get(key), (*path, key))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for i, (first, second) in enumerate(zip(before, after, strict=True)):
            yield from _differences(first, second, (*path, i))
    elif before != after and (before or after):
        yield path, before, after


def _total_changes(before: Resources, after: Resources) -> list[TotalChange]:
    return [
        TotalChange(resource=name, before=str(before.get(name, ZERO)), after=str(after.get(name, ZERO)))
        for name in sorted({*before, *after})
    ]
