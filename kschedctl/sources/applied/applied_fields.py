"""Summarize which fields of a live object its deploy tool has applied.

The tool has applied nearly all of them, so the summary lists the exceptions, each as a digest of its path. It covers
only the fields that the simulation reads, and has no values.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cache, lru_cache
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.patches.keyed_paths import KeyedPath, Token, members_of, patched_member
from kschedctl.sources.applied.field_managers import path_digest
from kschedctl.sources.applied.kept_annotations import SETTING_ANNOTATIONS
from kschedctl.sources.parsing.field_types import ContainerKind, FieldType, field_types

_Tree = Mapping[str, Any]
"""A node of `fieldsV1`, in which `f:` names a field, `k:` a list entry and `.` the node itself."""

NO_MANAGER: Final = ""
"""The owner of a field that a server-side apply has left to its default."""
_SECURITY_FIELDS: Final = ("securityContext", "hostIPC", "hostPID", "os")
"""They are not typed, but a summary of a live template has them."""
_NOT_MERGED: Final = ("apiVersion", "kind", "status", "volumeMounts")
_WHOLE_VOLUMES: Final = ("persistentVolumeClaim", "ephemeral", "emptyDir")
"""The volume sources of which a snapshot keeps enough to write them again."""
_EMPTY: Final[tuple[object, ...]] = (None, {}, [], ())


@lru_cache(maxsize=8192)
def field_digest(path: KeyedPath) -> str:
    """Return the digest that stands for a field."""
    return path_digest(tuple(token if isinstance(token, str) else dict(token) for token in path))


def mergeable_fields(kind: type[TopLevel], document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a live object that the simulation reads, and that an apply may keep."""
    fields = {name: value for name, value in document.items() if name not in _NOT_MERGED}
    return dict(_read_fields(kind, fields, (), is_upstream_group(document["apiVersion"])))


def _read_fields(struct: type[Struct], fields: Mapping[str, Any], path: KeyedPath, is_built_in: bool) -> Any:
    if struct is ObjectMeta:
        annotations = (fields.get("annotations") or {}).items()
        settings = {key: value for key, value in annotations if key in SETTING_ANNOTATIONS}
        read = {"labels": fields.get("labels"), "annotations": settings}
    else:
        types = _types_by_name(struct)
        read = {
            name: _read_value(types[name], value, (*path, name), is_built_in) if name in types else value
            for name, value in fields.items()
            if name in types or name in _SECURITY_FIELDS
        }
    return {name: value for name, value in read.items() if value not in _EMPTY}


def _read_value(field: FieldType, value: Any, path: KeyedPath, is_built_in: bool) -> Any:
    if field.struct is None or field.container is ContainerKind.MAP or not value:
        return value
    if field.container is None:
        return _read_fields(field.struct, value, path, is_built_in)
    if field.encode_name == "volumes":
        return [volume for volume in value if any(volume.get(source) is not None for source in _WHOLE_VOLUMES)]
    entries = members_of(value, path, is_built_in=is_built_in)
    if entries is None:
        return value
    return [_read_fields(field.struct, entry, (*path, key), is_built_in) for key, entry in entries.items()]


@cache
def _types_by_name(struct: type[Struct]) -> dict[str, FieldType]:
    own_fields = (field for field in field_types(struct) if not field.encode_name.startswith("kschedctl"))
    return {field.encode_name: field for field in own_fields if field.encode_name not in _NOT_MERGED}


def unapplied_fields(live: Mapping[str, Any], manifest: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the outermost of some `mergeable_fields` that the previous manifest lacks."""
    is_built_in = is_upstream_group(manifest["apiVersion"])

    def missing(value: object, written: object, path: KeyedPath) -> Iterator[KeyedPath]:
        members = members_of(value, path, is_built_in=is_built_in)
        written_members = members_of(written, path, is_built_in=is_built_in)
        if members is None or written_members is None:
            return
        for token, member in members.items():
            written_token = patched_member(written_members, token)
            if written_token is None or written_members[written_token] is None:
                yield *path, token
            elif isinstance(member, dict | list):
                yield from missing(member, written_members[written_token], (*path, token))

    return tuple(sorted(map(field_digest, missing(live, manifest, ()))))


def foreign_fields(
    live: Mapping[str, Any], own_entries: Sequence[_Tree], other_entries: Sequence[_Tree], *, is_built_in: bool
) -> dict[str, tuple[str, ...]]:
    """Return the outermost of some `mergeable_fields` that the deploy tool does not own alone, by who does."""

    def owners(
        value: object, own: list[_Tree], others: list[tuple[str, _Tree]], path: KeyedPath
    ) -> Iterator[tuple[str, KeyedPath]]:
        members = members_of(value, path, is_built_in=is_built_in)
        if own and members and not any(own):
            # The tool owns an atomic map, or else only an empty one, as the creator of a container owns `resources`.
            own = [] if any(tree for _, tree in others) else own
            members = None if own else members
        if not own and len(others) <= 1:
            yield (others[0][0] if others else NO_MANAGER), path
        elif not members or not (own or any(tree for _, tree in others)):
            yield from ((manager, path) for manager, tree in others if not own or not tree or "." in tree)
        else:
            for token, member in members.items():
                name = _tree_name(token)
                own_children = [tree[name] for tree in own if name in tree]
                other_children = [(manager, tree[name]) for manager, tree in others if name in tree]
                yield from owners(member, own_children, other_children, (*path, token))

    own_trees = [entry.get("fieldsV1") or {} for entry in own_entries]
    other_trees = [(_writer_of(entry), entry.get("fieldsV1") or {}) for entry in other_entries]
    digests: dict[str, set[str]] = {}
    for manager, path in owners(live, own_trees, other_trees, ()):
        digests.setdefault(manager, set()).add(field_digest(path))
    return {manager: tuple(sorted(digests[manager])) for manager in sorted(digests)}


def _tree_name(token: Token) -> str:
    if isinstance(token, str):
        return f"f:{token}"
    return f"k:{msgspec.json.encode(dict(token), order='sorted').decode()}"


def _writer_of(entry: _Tree) -> str:
    """Name a manager with its subresource, as in `kubectl/scale`. No deploy tool takes over such an entry."""
    return "/".join(filter(None, (str(entry.get("manager") or "unknown"), entry.get("subresource"))))
