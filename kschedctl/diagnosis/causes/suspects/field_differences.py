"""Compare two versions of a Kubernetes object, given as JSON, and list what a user has changed.

A plain diff of a manifest and its live object is mostly noise: the API server adds `protocol: TCP`, and rewrites `cpu:
0.5` as `500m`. This comparison ignores such noise. It also makes each difference as small as it can, because the
caller undoes the differences one by one to find which of them blocks a workload.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.causes.steps.suspect import Tokens
from kschedctl.objects.quantity import parse_quantity

_SERVER_DEFAULTS: Final = frozenset(
    {"default-scheduler", "Always", "TCP", "RollingUpdate", "25%", "OrderedReady", "Filesystem", "Equal", 0, 30}
)
"""The API server fills in these values, so a manifest without them has not changed."""
_WITHOUT_EFFECT: Final = frozenset({"apiVersion", "kind", HASH_LABEL})
_IGNORED_KEYS: Final = _WITHOUT_EFFECT | {"status"}
_PARTLY_STORED: Final = ("containers", "initContainers", "volumes", "volumeMounts", "webhooks")
"""A snapshot keeps only some fields of the entries of these lists."""
_LABEL_MAPS: Final = ("labels", "matchLabels", "nodeSelector")
_AMOUNT: Final = re.compile(r"(\d+(?:\.\d+)?)(m|[kMGTPE]|[KMGTPE]i|%)?")


class FieldDifference(NamedTuple):
    """A value that differs. None stands for one that is not set, and the index `-` for the end of a list."""

    path: Tokens
    old: Any
    new: Any


def field_differences(old: Any, new: Any, path: Tokens, is_exact: bool) -> Iterator[FieldDifference]:
    """Yield the differences between two JSON values, which are at `path` in their objects.

    `is_exact` says that both versions record the same fields, as two snapshots do. Then three more things count: a
    default number that only one side has, a removed list entry with a name, and the top-level `status`.
    """
    if old == new:
        return
    if None in (old, new) and _is_default(old, is_exact) and _is_default(new, is_exact):
        return
    if path[-1:] == ("volumeMounts",):  # Mounts are undone together with their volumes.
        return
    are_maps = isinstance(old, dict) and isinstance(new, dict)
    if are_maps and path and path[-1] in _LABEL_MAPS:
        yield from _label_differences(old, new, path)
    elif are_maps:
        ignored_keys = _WITHOUT_EFFECT if is_exact and not path else _IGNORED_KEYS
        for key in dict.fromkeys([*new, *old]):
            if key not in ignored_keys and not key.startswith("kschedctl"):
                yield from field_differences(old.get(key), new.get(key), (*path, key), is_exact)
    elif isinstance(old, list) and isinstance(new, list):
        if _may_be_incomplete(old, path, is_exact) and is_named_list(new):
            yield from _differences_by_name(old, new, path, is_exact)
        else:
            yield from _differences_by_content(old, new, path, is_exact)
    elif old is None:
        if isinstance(new, dict) and len(new) > 1 and isinstance(path[-1], str):
            # Each key of a new map is a difference of its own, because only one of them may be at fault.
            yield from field_differences({}, new, path, is_exact)
        else:
            yield from _smaller_additions(new, path)
            yield FieldDifference(path, None, new)
    elif new is None:
        if not _may_be_incomplete(old, path, is_exact):
            yield FieldDifference(path, old, None)
    elif not _is_same_amount(old, new):
        yield FieldDifference(path, old, new)


def _label_differences(old: dict[str, Any], new: dict[str, Any], path: Tokens) -> Iterator[FieldDifference]:
    """Yield the labels that differ. Labels are plain text: one may be named `status`, and `1.10` is not `1.1`."""
    for key in dict.fromkeys([*new, *old]):
        is_generated = key == HASH_LABEL or key.startswith("kschedctl")
        if old.get(key) != new.get(key) and not is_generated:
            yield FieldDifference((*path, key), old.get(key), new.get(key))


def _may_be_incomplete(entries: Any, path: Tokens, is_exact: bool) -> bool:
    """Return whether a value is a list of named entries, such as containers, whose fields may not all be known.

    A removed entry of such a list cannot be restored, so the removal is not reported.
    """
    return is_named_list(entries) and (not is_exact or path[-1] in _PARTLY_STORED)


def _smaller_additions(added: Any, path: Tokens) -> Iterator[FieldDifference]:
    """Yield the pieces of an added value that can be removed alone, as gentler edits than removing all of it.

    The search descends through maps and lists with a single child. It yields a `hostPort`, or the entries of a longer
    list, such as the terms of a new affinity, from last to first.
    """
    if isinstance(added, dict):
        if "hostPort" in added:  # The container can keep its containerPort.
            yield FieldDifference((*path, "hostPort"), None, added["hostPort"])
        elif len(added) == 1:
            only_key = next(iter(added))
            yield from _smaller_additions(added[only_key], (*path, only_key))
    elif isinstance(added, list):
        if len(added) == 1:
            yield from _smaller_additions(added[0], (*path, 0))
        else:
            for index in reversed(range(len(added))):
                yield FieldDifference((*path, index), None, added[index])


def _differences_by_name(old: list[Any], new: list[Any], path: Tokens, is_exact: bool) -> Iterator[FieldDifference]:
    """Yield the added and edited entries of a list such as `containers`. Removed entries are ignored."""
    old_by_name = {entry["name"]: entry for entry in old}
    for index, new_entry in enumerate(new):
        old_entry = old_by_name.get(new_entry["name"])
        if old_entry is None:
            yield from _smaller_additions(new_entry, (*path, index))
            yield FieldDifference((*path, index), None, new_entry)
        else:
            yield from field_differences(old_entry, new_entry, (*path, index), is_exact)


def _differences_by_content(old: list[Any], new: list[Any], path: Tokens, is_exact: bool) -> Iterator[FieldDifference]:
    """Yield the edited, removed and added entries of a list such as `tolerations`. A new order is no difference."""
    removed_entries = [entry for entry in old if entry not in new]
    added_indexes = [index for index, entry in enumerate(new) if entry not in old]
    if len(removed_entries) == len(added_indexes):  # The entries were probably edited in place.
        for old_entry, index in zip(removed_entries, added_indexes, strict=True):
            yield from field_differences(old_entry, new[index], (*path, index), is_exact)
        return
    if is_exact:
        for index in list(added_indexes):
            old_entry = next((entry for entry in removed_entries if _is_same_entry(entry, new[index])), None)
            if old_entry is not None:
                removed_entries.remove(old_entry)
                added_indexes.remove(index)
                yield from field_differences(old_entry, new[index], (*path, index), is_exact)
    for old_entry in removed_entries:
        yield FieldDifference((*path, "-"), old_entry, None)
    for index in added_indexes:
        yield FieldDifference((*path, index), None, new[index])


def _is_same_entry(old: Any, new: Any) -> bool:
    """Return whether a new list entry seems to be an edit of an old one: same name, or else mostly equal fields."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return False
    if "name" in old and "name" in new:
        return bool(old["name"] == new["name"])
    keys = old.keys() | new.keys()
    return 2 * sum(old.get(key) == new.get(key) for key in keys) > len(keys)


def is_named_list(value: Any) -> bool:
    """Return whether a value is a list whose entries all have a `name`. An empty list counts."""
    return isinstance(value, list) and all(isinstance(item, dict) and "name" in item for item in value)


def _is_default(value: Any, is_exact: bool) -> bool:
    """Return whether a value is unset, or holds only values that the API server may have filled in."""
    if isinstance(value, dict):
        return all(_is_default(child, is_exact) for child in value.values())
    if isinstance(value, list):
        return all(_is_default(entry, is_exact) for entry in value)
    if isinstance(value, bool):  # False would be equal to the default 0.
        return False
    if is_exact and isinstance(value, int):
        return False
    return value is None or value in _SERVER_DEFAULTS


class WrittenAmount(NamedTuple):
    """A quantity or a percentage as it was written: `500m` has the number `500` and the unit `m`."""

    number: str
    unit: str

    @property
    def is_percentage(self) -> bool:
        """Whether the unit is `%`."""
        return self.unit == "%"

    @property
    def nanos(self) -> int:
        """The value in billionths, for comparisons across units. A percent sign is ignored."""
        return parse_quantity(self.number + self.unit.removesuffix("%")).nano


def parse_amount(value: Any) -> WrittenAmount | None:
    """Read a value such as `3`, `2Gi` or `25%`, or return None if the value is no amount."""
    match = _AMOUNT.fullmatch(str(value)) if isinstance(value, str | int | float) else None
    return WrittenAmount(number=match[1], unit=match[2] or "") if match else None


def _is_same_amount(old: Any, new: Any) -> bool:
    """Return whether two values spell the same amount, as `0.5` and `500m` do."""
    old_amount = parse_amount(old)
    new_amount = parse_amount(new)
    if old_amount is None or new_amount is None:
        return False
    return old_amount.nanos == new_amount.nanos and old_amount.is_percentage == new_amount.is_percentage
