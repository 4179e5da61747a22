"""Choose the plainest kubectl command that has the effect of a JSON Patch on a live object.

A patch that sets `/spec/replicas` to 3 is first rewritten as a fragment of the object, `{"spec": {"replicas": 3}}`,
which is the form that merge patches take. That fragment is then recognized as `kubectl scale --replicas=3`. Other
fragments become `kubectl label`, `kubectl set resources` or a merge patch. The fallback is `patch --type=json`.

A command writes only what the patch writes. It never repeats the other entries of a list, which may have changed
since the snapshot. A patch by index first tests the entry.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice import kubectl
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.objects.patches.json_patch import Operation, apply_patch, pointer, split_pointer, value_at
from kschedctl.objects.patches.merge_patch import merge_patch
from kschedctl.objects.patches.patch_preconditions import overwrites_list, with_preconditions
from kschedctl.objects.patches.strategic_merge import StrategicMergeError, merge_key, strategic_merge

_SCALABLE_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_KINDS_WITH_MUTABLE_TEMPLATE: Final = (*_SCALABLE_KINDS, "DaemonSet", "CronJob")
_METADATA_VERBS: Final = {"labels": "label", "annotations": "annotate"}


def patch_command(target: Reference, document: Any, operations: Sequence[Operation]) -> str:
    """Return the plainest command for a patch of `target`. `document` has the target's fields, as far as known."""
    json_patch = kubectl.patch(target, with_preconditions(document, operations))
    try:
        patched = apply_patch(document, operations)
        fragment = _as_fragment(document, patched, operations)
    except (LookupError, TypeError):  # The patch applies only after other changes to the object.
        return json_patch
    command = _taint_command(target, document, patched)
    if command is None and fragment and not any(overwrites_list(document, operation) for operation in operations):
        command = _metadata_command(target, fragment) or _merge_command(target, document, patched, fragment)
    return command or json_patch


def _merge_command(target: Reference, document: Any, patched: Any, fragment: Any) -> str | None:
    """Return a command that merges `fragment` into the object, or None if no merge turns `document` into `patched`."""
    is_custom_resource = bool(target.group)  # Custom resources do not support strategic merge patches.
    if not is_custom_resource and _merges_strategically(document, fragment, patched):
        replicas = _only_field(fragment, "spec", "replicas")
        if target.kind in _SCALABLE_KINDS and replicas is not None:
            return kubectl.kubectl("scale", target, f"--replicas={replicas}")
        set_resources = _set_resources_command(target, document, fragment)
        return set_resources or kubectl.kubectl("patch", target, "-p", kubectl.compact_json(fragment))
    if not _has_partial_list(fragment) and merge_patch(document, fragment) == patched:
        return kubectl.kubectl("patch", target, "--type=merge", "-p", kubectl.compact_json(fragment))
    return None


class _PartialList(list[Any]):
    """A list in a fragment that has only the edited entries, as opposed to a new value for the whole list."""


def _as_fragment(document: Any, patched: Any, operations: Sequence[Operation]) -> dict[str, Any] | None:
    """Return the fields that a patch writes, nested as in the object. A removed field has the value None.

    A list entry is identified by its merge key, as a container is by its name. Return None if an entry can only be
    identified by its index, or if the patch adds, replaces or removes a whole entry.
    """
    fragment: dict[str, Any] = {}
    paths = [split_pointer(operation["path"]) for operation in operations]
    for path in paths:
        is_inside_written_field = any(len(other) < len(path) and path[: len(other)] == other for other in paths)
        if is_inside_written_field:
            continue
        # Walk down the document and the fragment together, and create the levels that the fragment lacks.
        *parent_tokens, field = path
        in_fragment: Any = fragment
        in_document = document
        for depth, token in enumerate(parent_tokens):
            if isinstance(in_document, list):
                key_field = _identifying_field(path[:depth], in_document, int(token))
                if key_field is None:
                    return None
                in_document = in_document[int(token)]
                in_fragment = _find_or_add_entry(in_fragment, key_field, in_document[key_field])
            else:
                in_document = in_document[token]
                in_fragment = in_fragment.setdefault(token, _PartialList() if isinstance(in_document, list) else {})
        if isinstance(in_document, list):
            return None
        in_fragment[field] = _with_nulls_for_removed_keys(in_document.get(field), value_at(patched, pointer(*path)))
    return fragment


def _identifying_field(list_path: Sequence[str], entries: list[Any], index: int) -> str | None:
    """Return a list's merge key, such as `name`, if the list has one and it singles out the entry at `index`."""
    key_field = merge_key(tuple(token for token in list_path if not token.isdecimal()))
    if not key_field:
        return None
    key_values = [entry.get(key_field) for entry in entries]
    return key_field if key_values.count(key_values[index]) == 1 else None


def _find_or_add_entry(entries: list[Any], key_field: str, key_value: object) -> Any:
    """Return the entry with a given merge key, after appending one such as `{"name": "app"}` if there is none."""
    for entry in entries:
        if entry[key_field] == key_value:
            return entry
    entries.append({key_field: key_value})
    return entries[-1]


def _with_nulls_for_removed_keys(old: Any, new: Any) -> Any:
    """Return `new` with a null for each key that only `old` has, at any depth. A merge would keep such a key."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return {key: _with_nulls_for_removed_keys(old.get(key), new.get(key)) for key in (*new, *old)}


def _has_partial_list(fragment: Any) -> bool:
    """Return whether a fragment edits single entries of a list. A JSON merge patch would drop the other entries."""
    if isinstance(fragment, dict):
        return any(map(_has_partial_list, fragment.values()))
    return isinstance(fragment, _PartialList)


def _merges_strategically(document: Any, fragment: Any, patched: Any) -> bool:
    """Return whether `fragment`, sent as a strategic merge patch, turns `document` into exactly `patched`."""
    try:
        return bool(strategic_merge(document, fragment) == patched)
    except StrategicMergeError:  # a list entry lacks its merge key
        return False


def _only_field(fragment: Any, *path: str | int) -> Any:
    """Return the value at a path if the fragment sets nothing outside that path, and otherwise None."""
    for name in path:
        if not isinstance(fragment, dict) or list(fragment) != [name]:
            return None
        fragment = fragment[name]
    return fragment


def _metadata_command(target: Reference, fragment: Any) -> str | None:
    """Return `kubectl label` or `kubectl annotate`, if a fragment changes only labels or only annotations."""
    for field, verb in _METADATA_VERBS.items():
        entries = _only_field(fragment, "metadata", field)
        if entries:
            arguments = [f"{key}-" if value is None else f"{key}={value}" for key, value in entries.items()]
            flags = ["--overwrite"] if any(value is not None for value in entries.values()) else []
            return kubectl.kubectl(verb, target, *arguments, *flags)
    return None


def _set_resources_command(target: Reference, document: Any, fragment: Any) -> str | None:
    """Return `kubectl set resources`, if a fragment only sets requests or limits of one container and removes none."""
    if target.kind not in _KINDS_WITH_MUTABLE_TEMPLATE:
        return None
    pod_spec_path = (*template_path(target.kind), "spec")
    match _only_field(fragment, *pod_spec_path, "containers"):
        case [{"name": name, "resources": dict(resources), **other_fields}] if resources and not other_fields:
            # Without -c, kubectl changes every container.
            flags = ["-c", name] if _has_several_containers(value_at(document, pointer(*pod_spec_path))) else []
            for section, amounts in resources.items():
                if section not in ("requests", "limits") or not amounts or None in amounts.values():
                    return None
                assignments = ",".join(f"{resource}={amount}" for resource, amount in amounts.items())
                flags.append(f"--{section}={assignments}")
            return kubectl.kubectl("set", "resources", target, *flags)
    return None


def _has_several_containers(spec: Any) -> bool:
    return len(spec["containers"]) > 1 or bool(spec.get("initContainers"))


def _taint_command(target: Reference, document: Any, patched: Any) -> str | None:
    """Return `kubectl taint`, if a patch changes a node's taints and nothing else.

    That command names each taint. A JSON Patch has indexes instead, which may have shifted since the snapshot.
    """
    if target.kind != "Node":
        return None
    remove_taints = {"spec": {"taints": None}}
    if merge_patch(document, remove_taints) != merge_patch(patched, remove_taints):
        return None
    old_taints = _taint_values(document)
    new_taints = _taint_values(patched)
    if old_taints == new_taints:
        return None
    removals = [f"{key}:{effect}-" for key, effect in old_taints if (key, effect) not in new_taints]
    additions = []
    for (key, effect), value in new_taints.items():
        if (key, effect) not in old_taints or old_taints[key, effect] != value:
            additions.append(f"{key}={value}:{effect}" if value else f"{key}:{effect}")
    flags = ["--overwrite"] if additions else []
    return kubectl.kubectl("taint", target, *additions, *removals, *flags)


def _taint_values(node: Any) -> dict[tuple[str, str], str | None]:
    """Return the value of each taint of a node, by the key and effect that identify the taint."""
    return {(taint["key"], taint.get("effect", "")): taint.get("value") for taint in node["spec"].get("taints", ())}
