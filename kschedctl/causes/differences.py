"""Compare an object with an earlier version, and turn each difference into an edit that undoes it alone."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import chain, product
from typing import Any, Final, NamedTuple

from kschedctl.causes.suspect import Suspect, SuspectField, Tokens, field_label, value_text
from kschedctl.objects.json_patch import (
    Operation,
    add_with_parents,
    apply_operation,
    merge_add,
    pointer,
    remove_op,
    replace_op,
    split_pointer,
    value_at,
)
from kschedctl.objects.phrases import format_names
from kschedctl.objects.quantity import parse_quantity
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.replica_sets import HASH_LABEL

_SERVER_DEFAULTS: Final = frozenset(
    {"default-scheduler", "Always", "TCP", "RollingUpdate", "25%", "OrderedReady", "Filesystem", "Equal", 0, 30}
)
"""The API server fills in these values, so a manifest without them has not changed."""
_WITHOUT_EFFECT: Final = frozenset({"apiVersion", "kind", HASH_LABEL})
_NOT_SET: Final = _WITHOUT_EFFECT | {"status"}
_PARTLY_STORED: Final = ("containers", "initContainers", "volumes", "volumeMounts", "webhooks")
_ENUM_VALUE: Final = re.compile(r"(?:[A-Z][a-z]+)+")
_AMOUNT: Final = re.compile(r"(\d+(?:\.\d+)?)(m|[kMGTPE]|[KMGTPE]i|%)?")
_SLIP_RATIO: Final = 100


class _Difference(NamedTuple):
    """A value that differs. None stands for one that is not set, and the index `-` for the end of a list."""

    path: Tokens
    old: Any
    new: Any


def undone_differences(
    owner: WorkloadKey,
    old: Any,
    new: Any,
    source: str,
    is_known: Callable[[str], bool],
    written: Any,
    *,
    is_exact: bool = False,
) -> list[Suspect]:
    """Return an edit for each difference between two documents of an object.

    Args:
        owner: The object.
        old: The fields of its earlier version that may matter.
        new: The same fields now.
        source: Where `old` is from.
        is_known: Tells whether a string names something in the cluster.
        written: The whole document that the edits apply to.
        is_exact: Whether a number that only one side has, and a removed entry with a name, are differences too.
    """
    groups: dict[object, list[_Difference]] = {}
    for difference in _differences(old, new, (), is_exact):
        # A request and its limit often change together, and so do the old and the new name of a key.
        is_entry = isinstance(difference.path[-1], str) and (difference.old is None) != (difference.new is None)
        value = value_text(difference.new if difference.old is None else difference.old)
        key = (difference.path[:-1], value) if is_entry else (difference.path[-1], value, value_text(difference.new))
        groups.setdefault(key if isinstance(difference.path[-1], str) else difference.path, []).append(difference)
    return [
        Suspect(
            _undo_text(group),
            tuple(
                SuspectField(
                    owner,
                    pointer(*difference.path),
                    field_label(difference.path),
                    value_text(difference.new),
                    value_text(difference.old),
                    source,
                )
                for difference in sorted(group, key=lambda difference: difference.new is None)
            ),
            tuple(chain(*((_undo(change, written), *_unmounts(change, written)) for change in group))),
            looks_meant=all(_looks_meant(difference, is_known) for difference in group),
            is_difference=True,
        )
        for group in groups.values()
        if all(
            difference.new is None or value_at(written, pointer(*difference.path)) is not None for difference in group
        )
    ]


def in_one_patch(document: Any, operations: Sequence[Operation]) -> list[Operation]:
    """Order edits that were each written for `document`, so that none moves or overwrites another's field.

    Of two edits of one field, the later one stays.
    """
    removals = {op["path"]: op for op in operations if op["op"] == "remove"}
    ordered: list[Operation] = []
    patched = deepcopy(document)
    writes = (op for op in operations if op["op"] != "remove" and op not in ordered)
    for operation in chain(writes, sorted(removals.values(), key=_position, reverse=True)):
        is_new = value_at(document, operation["path"]) is None
        for part in list(merge_add(patched, operation)) if is_new else [operation]:
            with suppress(LookupError):  # another edit has replaced its parent
                apply_operation(patched, part)
                ordered.append(part)
    return ordered


def _position(operation: Operation) -> list[tuple[int, str]]:
    return [(len(token), token) for token in split_pointer(operation["path"])]


def _differences(old: Any, new: Any, path: Tokens, is_exact: bool) -> Iterator[_Difference]:
    if old == new or (None in (old, new) and _is_default(old, is_exact) and _is_default(new, is_exact)):
        return
    if path[-1:] == ("volumeMounts",):  # they go with their volumes
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key in dict.fromkeys([*new, *old]):
            if key not in (_WITHOUT_EFFECT if is_exact and not path else _NOT_SET) and not key.startswith("kschedctl"):
                yield from _differences(old.get(key), new.get(key), (*path, key), is_exact)
    elif isinstance(old, list) and isinstance(new, list):
        yield from _list_differences(old, new, path, is_exact)
    elif isinstance(new, dict) and old is None and len(new) > 1 and isinstance(path[-1], str):
        yield from _differences({}, new, path, is_exact)  # only one of the new rules may be at fault
    elif not (new is None and _is_partial(old, path, is_exact)) and not _is_same_amount(old, new):
        yield from _added_entries(new, path) if old is None else ()
        yield _Difference(path, old, new)


def _is_partial(entries: Any, path: Tokens, is_exact: bool) -> bool:
    """Return whether only a part of each entry may be known, so that a removed one cannot be restored."""
    return _is_named(entries) and (not is_exact or path[-1] in _PARTLY_STORED)


def _added_entries(added: Any, path: Tokens) -> Iterator[_Difference]:
    """Yield the entries of the first list in an added value that has several, the last one first."""
    children = list(added.items() if isinstance(added, dict) else enumerate(added) if isinstance(added, list) else ())
    if isinstance(added, dict) and "hostPort" in added:  # the container can keep its port
        yield _Difference((*path, "hostPort"), None, added["hostPort"])
    elif len(children) == 1:
        yield from _added_entries(children[0][1], (*path, children[0][0]))
    elif isinstance(added, list):
        yield from (_Difference((*path, index), None, child) for index, child in reversed(children))


def _list_differences(old: list[Any], new: list[Any], path: Tokens, is_exact: bool) -> Iterator[_Difference]:
    """Pair the entries by name or position."""
    if _is_partial(old, path, is_exact) and _is_named(new):
        old_by_name = {old_item["name"]: old_item for old_item in old}
        for index, new_item in enumerate(new):
            if (earlier := old_by_name.get(new_item["name"])) is None:
                yield from _added_entries(new_item, (*path, index))
                yield _Difference((*path, index), None, new_item)
            else:
                yield from _differences(earlier, new_item, (*path, index), is_exact)
        return
    removed = [old_item for old_item in old if old_item not in new]
    added = [i for i, new_item in enumerate(new) if new_item not in old]
    if len(removed) == len(added):
        for earlier, index in zip(removed, added, strict=True):
            yield from _differences(earlier, new[index], (*path, index), is_exact)
        return
    for index in added[:] if is_exact else ():
        if (earlier := next((entry for entry in removed if _is_edited(entry, new[index])), None)) is not None:
            removed.remove(earlier)
            added.remove(index)
            yield from _differences(earlier, new[index], (*path, index), is_exact)
    yield from (_Difference((*path, "-"), removed_item, None) for removed_item in removed)
    yield from (_Difference((*path, index), None, new[index]) for index in added)


def _is_edited(old: Any, new: Any) -> bool:
    """Return whether two entries of a list seem to be one: they have the same name, or mostly the same fields."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return False
    if "name" in old and "name" in new:
        return bool(old["name"] == new["name"])
    keys = old.keys() | new.keys()
    return 2 * sum(old.get(key) == new.get(key) for key in keys) > len(keys)


def _is_named(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(item, dict) and "name" in item for item in value)


def _is_default(value: Any, is_exact: bool) -> bool:
    if isinstance(value, dict | list):
        return all(_is_default(entry, is_exact) for entry in (value.values() if isinstance(value, dict) else value))
    return value is None or (not isinstance(value, int if is_exact else bool) and value in _SERVER_DEFAULTS)


def _amount(value: Any) -> re.Match[str] | None:
    return _AMOUNT.fullmatch(str(value)) if isinstance(value, str | int | float) else None


def _nanos(amount: re.Match[str]) -> int:
    return parse_quantity(amount[0].removesuffix("%")).nano


def _is_same_amount(old: Any, new: Any) -> bool:
    before = _amount(old)
    now = _amount(new)
    return (
        before is not None
        and now is not None
        and _nanos(before) == _nanos(now)
        and ("%" in before[0]) == ("%" in now[0])
    )


def _looks_meant(difference: _Difference, is_known: Callable[[str], bool]) -> bool:
    """Judge a change by its form. A slip loses a setting, mistakes a unit, or names something that does not exist."""
    path, old, new = difference
    if "tolerations" in path and old is not None:  # a toleration is not narrowed to keep its own pods pending
        return False
    if path[-1] == "image":
        return True
    if old is None or new is None:
        return old is None and not (isinstance(new, str) and not _is_choice(new, is_known))
    if (before := _amount(old)) and (now := _amount(new)):
        has_other_unit = before[1] == now[1] and "%" not in before[0] + now[0]
        return not has_other_unit and (_nanos(now) < _SLIP_RATIO * _nanos(before) or not _nanos(before))
    return not isinstance(new, str) or _is_choice(new, is_known)


def _is_choice(value: str, is_known: Callable[[str], bool]) -> bool:
    return bool(_ENUM_VALUE.fullmatch(value) or _amount(value)) or is_known(value)


def _undo(difference: _Difference, written: Any) -> Operation:
    path, old, new = difference
    if old is None:
        return remove_op(*path)
    return add_with_parents(written, old, *path) if new is None else replace_op(old, *path)


def _unmounts(difference: _Difference, written: Any) -> Iterator[Operation]:
    """Remove the mounts of the volumes that were added. The API server refuses a mount without its volume."""
    path, old, new = difference
    if old is not None or "volumes" not in path[-2:]:
        return
    spec = path[: path.index("volumes")]
    names = {volume.get("name") for volume in (new if isinstance(new, list) else [new])}
    for group, field in product(("initContainers", "containers"), ("volumeMounts", "volumeDevices")):
        for index, container in enumerate(value_at(written, pointer(*spec, group)) or ()):
            for position, mount in reversed(list(enumerate(container.get(field) or ()))):
                if mount.get("name") in names:
                    yield remove_op(*spec, group, index, field, position)


def _toleration_keys(tolerations: Any) -> list[str]:
    """Return `key=value` for one toleration or a list of them, or nothing if one has no key."""
    entries = tolerations if isinstance(tolerations, list) else [tolerations]
    if not all(entry.get("key") for entry in entries):
        return []
    return ["=".join(filter(None, [entry["key"], entry.get("value")])) for entry in entries]


def _undo_text(group: Sequence[_Difference]) -> str:
    path, old, new = max(group, key=lambda difference: difference.old is not None)
    label = " and ".join(
        dict.fromkeys(
            field_label(difference.path[:-1] if difference.path[-1] == "-" else difference.path)
            for difference in group
        )
    )
    if old is None:
        label += " and volumeMounts" * (label == "volumes")
        if new and _is_named(new):
            return f"Remove {format_names([new_item['name'] for new_item in new])} from {label}"
        entry = new["name"] if _is_named([new]) else value_text(new)
        return f"Remove {entry} from {label}" if isinstance(path[-1], int) else f"Remove {label}"
    if new is not None:
        return f"Set {label} back to {value_text(old)}"
    if "tolerations" in path[-2:] and (keys := _toleration_keys(old)):
        return f"Restore the toleration of {format_names(keys, 3)}"
    if renamed := next((difference for difference in group if difference.old is None), None):
        return f"Change the key {renamed.path[-1]} in {field_label(path[:-1])} back to {path[-1]}"
    return f"Restore {value_text(old)} in {label}" if path[-1] == "-" else f"Restore {label}: {value_text(old)}"
