"""What a client-side apply stores for spread constraints that share a `topologyKey`.

The API allows a hard and a soft constraint on one key, but a strategic merge patch names an entry by that key alone.
This follows `diffListsOfMaps` and `mergeSlice` of apimachinery's `strategicpatch`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Any, Final

from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.objects.manifest_spec import pod_spec_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import apply_patch, pointer, remove_op, value_at
from kschedctl.objects.patches.strategic_merge import strategic_merge

SPREAD_CONSTRAINTS: Final = "topologySpreadConstraints"
_KEY: Final = "topologyKey"
_Entries = Sequence[Mapping[str, Any]]


def misapplied_constraints(
    intended: _Entries, written: _Entries, live: _Entries, applied: _Entries
) -> _Entries | None:
    """Return the list that a patch leaves, or None if that is the `intended` one.

    Args:
        intended: The result if each constraint had a key of its own.
        written: The manifest's list.
        live: The live object's list.
        applied: The live entries that the previous manifest has.
    """
    result: list[Mapping[str, Any]] = []
    differs = False
    for key in dict.fromkeys(entry[_KEY] for entry in intended):
        entries, new, old, previous = (_with_key(each, key) for each in (intended, written, live, applied))
        if new and max(len(new), len(old)) > 1:
            patched = _patched(new, old, previous)
            differs |= not _are_equal(patched, entries)
            entries = patched
        result += entries
    return result if differs else None


def without_swallowed_repeats(document: Mapping[str, Any], live: TopLevel) -> Mapping[str, Any]:
    """Drop the exact repeats of a constraint whose key the live object has. A patch merges them into that one."""
    if (live_spec := pod_spec_of(live)) is None:
        return document
    path = (*template_path(type(live).__name__), "spec", SPREAD_CONSTRAINTS)
    entries = value_at(document, pointer(*path))
    keys = [constraint.topology_key for constraint in live_spec.topology_spread_constraints]
    repeats = [
        remove_op(*path, index)
        for index, entry in enumerate(entries if isinstance(entries, list) else ())
        if entry in entries[:index] and entry.get(_KEY) in keys
    ]
    return apply_patch(document, repeats[::-1]) if repeats else document


def _with_key(entries: _Entries, key: object) -> _Entries:
    return [entry for entry in entries if entry[_KEY] == key]


def _are_equal(entries: _Entries, others: _Entries) -> bool:
    """The order of constraints has no effect on scheduling."""
    values = list(map(normalized, others))
    return len(entries) == len(others) and all(normalized(entry) in values for entry in entries)


def _patched(written: _Entries, live: _Entries, applied: _Entries) -> _Entries:
    """Return the entries with one key, as the patch leaves them.

    The sort before the comparison reverses equal keys, so entries are paired from the end. The API server then merges
    every difference into the first entry, and deletes all entries for a deletion of one.
    """
    if len(applied) > len(written):
        return []
    removals = [_removals(old, new) for old, new in zip(reversed(applied), reversed(written), strict=False)]
    pairs = zip_longest(reversed(written), reversed(live))
    changes = [_changes(old or {}, new) for new, old in pairs if new is not None]
    first = live[0] if live else {}
    for patch in (*removals, *changes):
        first = strategic_merge(first, patch)
    return [first, *live[1:]]


def _changes(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    changes = {}
    for name, value in new.items():
        if value != old.get(name):
            are_maps = isinstance(value, dict) and isinstance(old.get(name), dict)
            changes[name] = _changes(old[name], value) if are_maps else value
    return changes


def _removals(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    removals: dict[str, Any] = {}
    for name, value in old.items():
        if name not in new:
            removals[name] = None
        elif isinstance(value, dict) and isinstance(new[name], dict) and (inner := _removals(value, new[name])):
            removals[name] = inner
    return removals
