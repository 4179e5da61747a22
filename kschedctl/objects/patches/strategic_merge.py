"""Strategic merge patches, the default of `kubectl patch`. It follows apimachinery's `strategicpatch`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

_Path = tuple[str | int, ...]

DIRECTIVE: Final = "$patch"
RETAIN_KEYS: Final = "$retainKeys"
_DELETE_PREFIX: Final = "$deleteFromPrimitiveList/"
_ORDER_PREFIX: Final = "$setElementOrder/"
_CONTAINER_KEYS: Final = {
    "env": "name",
    "ports": "containerPort",
    "volumeDevices": "devicePath",
    "volumeMounts": "mountPath",
}
_CONTAINER_LISTS: Final = ("containers", "initContainers", "ephemeralContainers")
_MERGE_KEYS: Final[Mapping[object, Mapping[Any, str]]] = {
    "": {"webhooks": "name", "secrets": "name"},
    "metadata": {"finalizers": "", "ownerReferences": "uid"},
    "spec": {
        **dict.fromkeys((*_CONTAINER_LISTS, "imagePullSecrets", "resourceClaims", "schedulingGates"), "name"),
        **dict.fromkeys(("volumes", "drivers", "matchConditions", "variables"), "name"),
        "hostAliases": "ip",
        "podCIDRs": "",
        "ports": "port",
        "topologySpreadConstraints": "topologyKey",
    },
    "status": {
        "addresses": "type",
        "conditions": "type",
        "hostIPs": "ip",
        "podIPs": "ip",
        "reservedFor": "uid",
        "resourceClaimStatuses": "name",
    },
    "webhooks": {"matchConditions": "name"},
    **dict.fromkeys(_CONTAINER_LISTS, _CONTAINER_KEYS),
}
"""`x-kubernetes-patch-merge-key` by parent field and list. An empty key merges scalars. Other lists are replaced."""


class StrategicMergeError(ValueError):
    """The patch is malformed at `path`."""

    def __init__(self, path: _Path, message: str) -> None:
        super().__init__(message)
        self.path = path


def merge_key(path: _Path) -> str | None:
    """Return the field that identifies the entries of a list, "" for a set of scalars, or None if it is replaced."""
    parent = next((name for name in reversed(path[:-1]) if isinstance(name, str)), "")
    return _MERGE_KEYS.get(parent, {}).get(path[-1])


def is_directive(name: str) -> bool:
    """Return whether a key of a patch is an instruction and no field."""
    return name in (DIRECTIVE, RETAIN_KEYS) or name.startswith((_DELETE_PREFIX, _ORDER_PREFIX))


def strategic_merge(document: Mapping[str, Any], patch: Mapping[str, Any], *, is_complete: bool = True) -> Any:
    """Return a patched copy. Unless the document `is_complete`, the real object may have fields that it lacks.

    Raises:
        StrategicMergeError: A directive is malformed, or a list entry lacks its merge key.
    """
    return _Merger(document.get("kind"), is_complete).merge_map(document, patch, ())


class _Merger(Struct, frozen=True):
    kind: object
    is_complete: bool

    def merge_map(self, original: Mapping[str, Any], fragment: Mapping[str, Any], path: _Path) -> Any:
        if DIRECTIVE in fragment:
            fields = {name: value for name, value in fragment.items() if name != DIRECTIVE}
            return _new_value(fields) if _directive(fragment, path) == "replace" else {}
        merged = _retained(original, fragment, path)
        for name, value in fragment.items():
            if not is_directive(name):
                merged[name] = self._merge_value(merged.get(name), value, (*path, name))
                if merged[name] is None:
                    del merged[name]
        for name, entries in fragment.items():
            if not name.startswith((_DELETE_PREFIX, _ORDER_PREFIX)):
                continue
            if not isinstance(entries, list):
                raise StrategicMergeError((*path, name), "expected a list")
            field = name.partition("/")[2]
            if not isinstance(merged.get(field), list):
                continue
            if name.startswith(_DELETE_PREFIX):
                merged[field] = [entry for entry in merged[field] if entry not in entries]
                continue
            key = merge_key((*path, field)) or ""
            order = _identities(entries, key, (*path, name))
            remaining = iter(order)
            if order and not all(_identity(entry, key) in remaining for entry in _plain(fragment.get(field))):
                raise StrategicMergeError((*path, name), f"list all entries of the patch's {field}, in their order")
            merged[field] = _ordered(merged[field], order, _plain(original.get(field)), key)
        return merged

    def _merge_value(self, original: Any, patch: Any, path: _Path) -> Any:
        if original is None and not self.is_complete and isinstance(patch, dict | list):
            original = type(patch)()
        is_atomic = (self.kind, *path) == ("PodDisruptionBudget", "spec", "selector")
        if isinstance(original, dict) and isinstance(patch, dict):
            return self.merge_map({} if is_atomic else original, patch, path)
        if isinstance(original, list) and isinstance(patch, list) and (key := merge_key(path)) is not None:
            return self._merge_list(original, patch, key, path)
        if isinstance(patch, list) and merge_key(path) is None and len(_plain(patch)) < len(patch):
            # kubectl would store the entry without its directive, which is never what was meant.
            raise StrategicMergeError(
                path, f"this list is replaced as a whole; remove {DIRECTIVE} and write all of it"
            )
        return _new_value(patch)

    def _merge_list(self, original: list[Any], patch: list[Any], key: str, path: _Path) -> Any:
        directives = [_directive(entry, (*path, index)) for index, entry in enumerate(patch)]
        if "replace" in directives:
            return _new_value(patch)
        names = _identities(patch, key, path)
        deleted = [name for name, directive in zip(names, directives, strict=True) if directive]
        kept = [entry for entry in original if _identity(entry, key) not in deleted]
        merged = list(kept)
        for index, (name, entry) in enumerate(zip(names, patch, strict=True)):
            if directives[index]:
                continue
            position = next((i for i, other in enumerate(merged) if _identity(other, key) == name), None)
            if position is None:
                merged.append(_new_value(entry))
            elif key:
                merged[position] = self._merge_value(merged[position], entry, (*path, index))
        return _ordered(merged, [_identity(entry, key) for entry in _plain(patch)], kept, key)


def _directive(value: Any, path: _Path) -> str:
    if not _has_directive(value):
        return ""
    if value[DIRECTIVE] not in ("replace", "delete"):
        raise StrategicMergeError((*path, DIRECTIVE), "unknown patch type; write replace or delete")
    return str(value[DIRECTIVE])


def _has_directive(value: Any) -> bool:
    return isinstance(value, Mapping) and DIRECTIVE in value


def _plain(entries: Any) -> list[Any]:
    return [entry for entry in entries if not _has_directive(entry)] if isinstance(entries, list) else []


def _new_value(value: Any) -> Any:
    """Follow discardNullFieldsFromPatch and removeDirectives, for a value with nothing to merge into."""
    if isinstance(value, list):
        return list(map(_new_value, _plain(value)))
    if not isinstance(value, dict):
        return value
    fields = ((name, _new_value(member)) for name, member in value.items() if not is_directive(name))
    return None if DIRECTIVE in value else {name: member for name, member in fields if member is not None}


def _retained(original: Mapping[str, Any], fragment: Mapping[str, Any], path: _Path) -> dict[str, Any]:
    if RETAIN_KEYS not in fragment:
        return dict(original)
    names = fragment[RETAIN_KEYS]
    written = (name for name, value in fragment.items() if value is not None and not is_directive(name))
    if not isinstance(names, list) or any(name not in names for name in written):
        raise StrategicMergeError((*path, RETAIN_KEYS), "list every field that the patch sets here")
    return {name: value for name, value in original.items() if name in names}


def _identity(entry: Any, key: str) -> Any:
    return entry.get(key) if key and isinstance(entry, Mapping) else entry


def _identities(entries: Sequence[Any], key: str, path: _Path) -> list[Any]:
    for index, entry in enumerate(entries):
        if key and not (isinstance(entry, Mapping) and key in entry):
            raise StrategicMergeError((*path, index), f"add {key}, the merge key of this list")
    return [_identity(entry, key) for entry in entries]


def _ordered(merged: list[Any], order: list[Any], original: list[Any], key: str) -> list[Any]:
    """Follow normalizeElementOrder: an entry of the patch comes first, unless it came later in the original."""
    old_order = [_identity(entry, key) for entry in original]
    listed = [entry for entry in merged if _identity(entry, key) in order]
    listed.sort(key=lambda entry: order.index(_identity(entry, key)))
    others = [entry for entry in merged if _identity(entry, key) not in order]
    result = []
    while listed and others:
        names = _identity(others[0], key), _identity(listed[0], key)
        positions = [old_order.index(name) for name in names if name in old_order]
        result.append((others if len(positions) == 2 and positions[0] < positions[1] else listed).pop(0))
    return result + listed + others
