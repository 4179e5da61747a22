"""Turn each difference between two versions of an object into an edit that undoes only that difference.

If a release raises a container's cpu request from `500m` to `500` and also adds a nodeSelector, there are two edits:
"Set resources.requests.cpu back to 500m" and "Remove nodeSelector". Each is a `Suspect` with a JSON Patch, so that a
simulation can show which change blocks the workload. The lost unit looks like a mistake, and the new selector looks
intended. Mistakes are tried first.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import product
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import Suspect, SuspectField, field_label, value_text
from kschedctl.diagnosis.causes.suspects.field_differences import (
    FieldDifference,
    WrittenAmount,
    field_differences,
    is_named_list,
    parse_amount,
)
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import (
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
from kschedctl.objects.text.phrases import format_names

_ENUM_VALUE: Final = re.compile(r"(?:[A-Z][a-z]+)+")
_ACCOUNT: Final = "serviceAccountName"
"""Removing it has no effect, because the API server refills it from its deprecated alias."""
_ESSENTIAL_ADDITIONS: Final = {
    "containers": FixKind.UNDO.consequence,
    "initContainers": FixKind.UNDO.consequence,
    _ACCOUNT: "The pods then lack the roles and cloud identity of their own ServiceAccount.",
}
"""The fields whose new values a release needs in order to work, each with the warning for taking the value back."""
_DEMANDING_QUOTA_ENTRY: Final = re.compile(r"(requests\.|limits\.)?(cpu|memory)")
"""A ResourceQuota with such an entry rejects every container that does not set it."""
_QUOTA_ENTRY_REMOVAL: Final = "That lifts the cap for the whole namespace, so ask the quota's owner first."
_MISTAKEN_GROWTH: Final = 100
"""An amount that grows by this factor or more is taken for a mistake."""


def undone_differences(
    owner: WorkloadKey,
    old: Any,
    new: Any,
    source: str,
    is_known: Callable[[str], bool],
    document: Any,
    *,
    is_exact: bool = False,
) -> list[Suspect]:
    """Return an undoing edit for each difference between two versions of an object.

    Args:
        owner: The object.
        old: The fields of the earlier version that may matter, as JSON.
        new: The same fields now.
        source: Where `old` is from, such as `the base revision`.
        is_known: Returns whether a string names something in the cluster.
        document: The whole object as the user wrote it. The patches apply to this document.
        is_exact: Whether both versions record the same fields. See `field_differences`.
    """
    differences = field_differences(old, new, (), is_exact)
    groups = group_pairs((_group_key(difference, document), difference) for difference in differences)
    suspects = []
    for group in groups.values():
        if not all(_can_be_patched(difference, document) for difference in group):
            continue
        operations: list[Operation] = []
        for difference in group:
            operations.append(_undo_operation(difference, document))
            operations += _mount_removals(difference, document)
        existing_fields_first = sorted(group, key=lambda difference: difference.new is None)
        suspect = Suspect(
            _undo_text(group),
            evidence=tuple(_as_evidence(difference, owner, source) for difference in existing_fields_first),
            operations=tuple(operations),
            looks_meant=all(_looks_meant(difference, is_known) for difference in group),
            is_difference=True,
        )
        only_removes = all(difference.old is None for difference in group)
        if only_removes and (consequence := next(filter(None, map(_consequence_of_removal, group)), "")):
            suspect = replace(suspect, kind=FixKind.WORKAROUND, note=consequence)
        suspects.append(suspect)
    return suspects


def _consequence_of_removal(addition: FieldDifference) -> str:
    """Return the warning for taking back an essential addition, or "" for any other."""
    path = addition.path[:-1] if isinstance(addition.path[-1], int) else addition.path
    if path[:-1] == ("spec", "hard") and _DEMANDING_QUOTA_ENTRY.fullmatch(str(path[-1])):
        return _QUOTA_ENTRY_REMOVAL
    return _ESSENTIAL_ADDITIONS.get(str(path[-1]), "")


def _group_key(difference: FieldDifference, document: Any) -> object:
    """Return a key that is equal for differences that are really one change, and must be undone together."""
    path, old, new = difference
    if isinstance(path[-1], int):
        return path
    if old is None or new is None:
        # A renamed key shows up as a removal and an addition of the same value in the same map.
        return path[:-1], value_text(new if old is None else old)
    if path[-1] == "containerPort":
        spec_path = path[:-5]  # without containers/0/ports/0/containerPort
        if value_at(document, pointer(*spec_path, "hostNetwork")):  # The API server then requires an equal hostPort.
            return "hostPort", value_text(old), value_text(new)
    # A request and its limit have the same name, and often change between the same two values.
    return path[-1], value_text(old), value_text(new)


def _can_be_patched(difference: FieldDifference, document: Any) -> bool:
    """Return False if the new value is not written in the document, so that no patch can replace or remove it."""
    return difference.new is None or value_at(document, pointer(*difference.path)) is not None


def _as_evidence(difference: FieldDifference, owner: WorkloadKey, source: str) -> SuspectField:
    path, old, new = difference
    return SuspectField(
        owner, pointer(*path), field_label(path), now=value_text(new), before=value_text(old), source=source
    )


def in_one_patch(document: Any, operations: Sequence[Operation]) -> list[Operation]:
    """Combine operations that were each written for the unchanged `document` into one valid JSON Patch.

    Removals come last and from the back, so that they shift no list index that another operation uses. If two
    operations create the same map or list, their contents are merged. Of two writes to one field, the later wins.
    """
    writes = [operation for operation in operations if operation["op"] != "remove"]
    removal_by_path = {operation["path"]: operation for operation in operations if operation["op"] == "remove"}
    removals = sorted(removal_by_path.values(), key=_path_order, reverse=True)
    combined: list[Operation] = []
    patched = deepcopy(document)
    for operation in (*writes, *removals):
        if operation in combined:
            continue
        is_new_field = value_at(document, operation["path"]) is None
        merged_operations = list(merge_add(patched, operation)) if is_new_field else [operation]
        for merged_operation in merged_operations:
            with suppress(LookupError):  # An earlier operation has replaced the parent of this field.
                apply_operation(patched, merged_operation)
                combined.append(merged_operation)
    return combined


def _path_order(operation: Operation) -> list[tuple[int, str]]:
    """Return a sort key for an operation's path. Lengths are compared first, so that index 10 follows index 9."""
    return [(len(token), token) for token in split_pointer(operation["path"])]


def _looks_meant(difference: FieldDifference, is_known: Callable[[str], bool]) -> bool:
    """Guess from the two values whether a change was intended.

    A mistake typically loses a setting, gets a unit wrong, or names something that does not exist.
    """
    path, old, new = difference
    if "tolerations" in path and old is not None:  # No one edits a toleration to keep their own pods pending.
        return False
    if path[-1] == "image":
        return True
    if new is None:
        return old is None
    old_amount = parse_amount(old)
    new_amount = parse_amount(new)
    if old_amount and new_amount:
        return not _is_unit_mistake(old_amount, new_amount)
    return not isinstance(new, str) or _is_plausible(new, is_known)


def _is_unit_mistake(old: WrittenAmount, new: WrittenAmount) -> bool:
    """Return whether a changed amount kept its number, as from `512Mi` to `512Gi`, or grew implausibly."""
    only_unit_changed = old.number == new.number and not (old.is_percentage or new.is_percentage)
    return only_unit_changed or (old.nanos > 0 and new.nanos >= _MISTAKEN_GROWTH * old.nanos)


def _is_plausible(value: str, is_known: Callable[[str], bool]) -> bool:
    """Return whether a string is unlikely to be a typo: an enum like `NoSchedule`, an amount, or a known name."""
    return bool(_ENUM_VALUE.fullmatch(value) or parse_amount(value)) or is_known(value)


def _undo_operation(difference: FieldDifference, document: Any) -> Operation:
    path, old, new = difference
    if old is None:
        return replace_op("default", *path) if path[-1] == _ACCOUNT else remove_op(*path)
    return add_with_parents(document, old, *path) if new is None else replace_op(old, *path)


def _mount_removals(difference: FieldDifference, document: Any) -> Iterator[Operation]:
    """If a difference adds volumes, yield the operations that remove their mounts from all containers.

    Undoing the difference removes the volumes, and the API server rejects a mount without its volume.
    """
    path, old, new = difference
    if old is not None or "volumes" not in path[-2:]:
        return
    spec_path = path[: path.index("volumes")]
    added_volumes = new if isinstance(new, list) else [new]
    volume_names = {volume.get("name") for volume in added_volumes if isinstance(volume, dict)}
    for containers_field, mounts_field in product(("initContainers", "containers"), ("volumeMounts", "volumeDevices")):
        containers = value_at(document, pointer(*spec_path, containers_field)) or ()
        for container_index, container in enumerate(containers):
            mounts = container.get(mounts_field) or ()
            for mount_index in reversed(range(len(mounts))):  # A removal shifts the later indexes.
                if mounts[mount_index].get("name") in volume_names:
                    yield remove_op(*spec_path, containers_field, container_index, mounts_field, mount_index)


def _toleration_keys(tolerations: Any) -> list[str]:
    """Return `key=value` for one toleration or a list of them, or nothing if one has no key."""
    entries = tolerations if isinstance(tolerations, list) else [tolerations]
    if not all(entry.get("key") for entry in entries):
        return []
    return ["=".join(filter(None, [entry["key"], entry.get("value")])) for entry in entries]


def _undo_text(group: Sequence[FieldDifference]) -> str:
    """Return the instruction that undoes a group of differences, such as `Set replicas back to 3`."""
    additions = [difference for difference in group if difference.old is None]
    with_old_value = [difference for difference in group if difference.old is not None]
    label = " and ".join(dict.fromkeys(_difference_label(difference) for difference in group))
    if not with_old_value:
        return _removal_text(additions[0], label)
    path, old, new = with_old_value[0]
    if new is not None:
        return f"Set {label} back to {value_text(old)}"
    toleration_keys = _toleration_keys(old) if "tolerations" in path[-2:] else []
    if toleration_keys:
        return f"Restore the toleration of {format_names(toleration_keys, 3)}"
    if additions:  # The removed value is now under another key.
        return f"Change the key {additions[0].path[-1]} in {field_label(path[:-1])} back to {path[-1]}"
    if path[-1] == "-":
        return f"Restore {value_text(old)} in {label}"
    return f"Restore {label}: {value_text(old)}"


def _difference_label(difference: FieldDifference) -> str:
    """Return the name of the changed field. A removed list entry, whose path ends in `-`, is named by its list."""
    path = difference.path
    return field_label(path[:-1] if path[-1] == "-" else path)


def _removal_text(addition: FieldDifference, label: str) -> str:
    """Return the instruction that removes an added value, such as `Remove proxy from containers`."""
    added = addition.new
    if label == _ACCOUNT:
        return f"Set {label} to default"
    if label == "volumes":
        label = "volumes and volumeMounts"
    if added and is_named_list(added):
        return f"Remove {format_names([entry['name'] for entry in added])} from {label}"
    if isinstance(added, dict) and "topologyKey" in added:
        rule = "spread constraint" if "maxSkew" in added else "pod affinity"
        if "podAntiAffinity" in addition.path:
            rule = "pod anti-affinity"
        return f"Remove the {rule} over {added['topologyKey']}"
    if isinstance(addition.path[-1], int):
        has_name = isinstance(added, dict) and "name" in added
        return f"Remove {added['name'] if has_name else value_text(added)} from {label}"
    return f"Remove {label}"
