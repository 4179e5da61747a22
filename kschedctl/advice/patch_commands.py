"""Choose the plainest kubectl command that has the effect of a JSON Patch on a live object.

A command writes only what the patch writes. It never repeats the other entries of a list, which may have changed
since the snapshot.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from kschedctl.advice import kubectl
from kschedctl.causes.steps.edits import Reference
from kschedctl.objects.json_patch import Operation, apply_patch, pointer, split_pointer, value_at
from kschedctl.objects.merge_patch import merge_patch
from kschedctl.objects.strategic_merge import StrategicMergeError, merge_key, strategic_merge
from kschedctl.workloads.pod_template import template_path

_SCALABLE_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_KINDS_WITH_MUTABLE_TEMPLATE: Final = (*_SCALABLE_KINDS, "DaemonSet", "CronJob")
_METADATA_VERBS: Final = {"labels": "label", "annotations": "annotate"}


def patch_command(target: Reference, document: Any, operations: Sequence[Operation]) -> str:
    """Return the command for a patch of `document`, which has the known fields of the target."""
    try:
        patched = apply_patch(document, operations)
        fragment = _as_fragment(document, patched, operations)
    except (LookupError, TypeError):  # it was written for the object as other changes leave it
        return kubectl.patch(target, operations)
    commands = _fragment_commands(target, document, patched, fragment) if fragment else iter(())
    return _taint(target, document, patched) or next(commands, None) or kubectl.patch(target, operations)


def _fragment_commands(target: Reference, document: Any, patched: Any, fragment: Any) -> Iterator[str]:
    """Yield the commands that turn `document` into `patched`, the plainest first."""
    yield from _label_or_annotate(target, fragment)
    if not target.group and _merges_strategically(document, fragment, patched):
        if target.kind in _SCALABLE_KINDS and (replicas := _only_field(fragment, "spec", "replicas")) is not None:
            yield kubectl.kubectl("scale", target, f"--replicas={replicas}")
        yield from _set_resources(target, document, fragment)
        yield kubectl.kubectl("patch", target, "-p", kubectl.compact_json(fragment))
    elif not _has_list_entry(fragment) and merge_patch(document, fragment) == patched:
        yield kubectl.kubectl("patch", target, "--type=merge", "-p", kubectl.compact_json(fragment))


class _ListEntries(list[Any]):
    """Parts of some entries of a list, as opposed to a new value for the whole list."""


def _as_fragment(document: Any, patched: Any, operations: Sequence[Operation]) -> dict[str, Any] | None:
    """Return the written fields in the shape of the object, or None if one can only be named by its index."""
    fragment: dict[str, Any] = {}
    paths = [split_pointer(operation["path"]) for operation in operations]
    for path in paths:
        if any(len(other) < len(path) and path[: len(other)] == other for other in paths):
            continue  # the value of its parent includes it
        parent: Any = fragment
        old = document
        for depth, name in enumerate(path[:-1]):
            if isinstance(old, list):
                key = merge_key(tuple(token for token in path[:depth] if not token.isdecimal()))
                if not key or [entry.get(key) for entry in old].count(old[int(name)].get(key)) > 1:
                    return None
                old = old[int(name)]
                parent = _entry_for(parent, key, old[key])
            else:
                old = old[name]
                parent = parent.setdefault(name, _ListEntries() if isinstance(old, list) else {})
        if isinstance(old, list):
            return None
        parent[path[-1]] = _overwriting(old.get(path[-1]), value_at(patched, pointer(*path)))
    return fragment


def _entry_for(entries: list[Any], key: str, name: object) -> Any:
    if all(entry[key] != name for entry in entries):
        entries.append({key: name})
    return next(entry for entry in entries if entry[key] == name)


def _overwriting(old: Any, new: Any) -> Any:
    """Add a null for each key that a merge would otherwise keep."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return {key: _overwriting(old.get(key), new.get(key)) for key in (*new, *old)}


def _has_list_entry(fragment: Any) -> bool:
    if isinstance(fragment, dict):
        return any(map(_has_list_entry, fragment.values()))
    return isinstance(fragment, _ListEntries)


def _merges_strategically(document: Any, fragment: Any, patched: Any) -> bool:
    try:
        return bool(strategic_merge(document, fragment) == patched)
    except StrategicMergeError:  # a list entry lacks its merge key
        return False


def _only_field(fragment: Any, *path: str | int) -> Any:
    """Return the value at a path, or None if the fragment also has something else."""
    for name in path:
        if not isinstance(fragment, dict) or list(fragment) != [name]:
            return None
        fragment = fragment[name]
    return fragment


def _label_or_annotate(target: Reference, fragment: Any) -> Iterator[str]:
    for field, verb in _METADATA_VERBS.items():
        if entries := _only_field(fragment, "metadata", field):
            arguments = [f"{key}-" if value is None else f"{key}={value}" for key, value in entries.items()]
            flags = ["--overwrite"] if any(value is not None for value in entries.values()) else []
            yield kubectl.kubectl(verb, target, *arguments, *flags)


def _set_resources(target: Reference, document: Any, fragment: Any) -> Iterator[str]:
    """Yield `kubectl set resources`, which sets the amounts of one container and cannot remove any."""
    if target.kind not in _KINDS_WITH_MUTABLE_TEMPLATE:
        return
    containers_path = (*template_path(target.kind), "spec", "containers")
    match _only_field(fragment, *containers_path):
        case [{"name": name, "resources": dict(resources), **others}] if resources and not others:
            flags = ["-c", name] if _has_other_containers(value_at(document, pointer(*containers_path[:-1]))) else []
            for side, amounts in resources.items():
                if side not in ("requests", "limits") or not amounts or None in amounts.values():
                    return
                flags.append(f"--{side}=" + ",".join(f"{resource}={amount}" for resource, amount in amounts.items()))
            yield kubectl.kubectl("set", "resources", target, *flags)


def _has_other_containers(spec: Any) -> bool:
    return len(spec["containers"]) > 1 or bool(spec.get("initContainers"))


def _taint(target: Reference, document: Any, patched: Any) -> str | None:
    """Name the taints that a patch changes, because their indexes do not outlast a snapshot."""
    if target.kind != "Node":
        return None
    without_taints = {"spec": {"taints": None}}
    if merge_patch(document, without_taints) != merge_patch(patched, without_taints):
        return None
    old, new = (
        {(taint["key"], taint.get("effect", "")): taint.get("value") for taint in node["spec"].get("taints", ())}
        for node in (document, patched)
    )
    removals = [f"{key}:{effect}-" for key, effect in old if (key, effect) not in new]
    additions = [
        f"{key}={value}:{effect}" if value else f"{key}:{effect}"
        for (key, effect), value in new.items()
        if ((key, effect), value) not in old.items()
    ]
    flags = ["--overwrite"] if additions else []
    return kubectl.kubectl("taint", target, *additions, *removals, *flags) if old != new else None
