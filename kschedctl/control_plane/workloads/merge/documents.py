"""Merge a manifest into the fields of a live object.

A client-side apply follows apimachinery's `CreateThreeWayMergePatch`, and a server-side one `Updater.Apply` of
structured-merge-diff. One thing differs: a list has the manifest's entries first, so that a position in the result is
the same in the manifest.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from functools import cached_property
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.stored_form import stored_form
from kschedctl.control_plane.workloads.merge.history import ApplyHistory, Strategy
from kschedctl.control_plane.workloads.merge.repeated_keys import SPREAD_CONSTRAINTS, misapplied_constraints
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import Operation, apply_patch, pointer, replace_op, value_at
from kschedctl.objects.patches.keyed_paths import KeyedPath, Token, field_name, members_of, patched_member
from kschedctl.sources.parsing.line_map import FieldPath

REPLICAS: Final = ("spec", "replicas")
_SCALABLE_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_REMOVED: Final = object()


class Doubt(Enum):
    """Why a field may have another value after the apply than expected."""

    PREVIOUS_MANIFEST = auto()
    """Only the manifest of the deployed revision shows that."""
    FAILED_UPGRADE = auto()
    """It stays if the Helm upgrade that added it has failed."""
    REPEATED_KEY = auto()
    """The patch confuses its entries. The next apply has another patch, so neither result lasts."""


class KeptField(Struct, frozen=True):
    """A field of the live object that an apply leaves as it is, although the manifest does not have that value.

    Attributes:
        keyed_path: Its name in both objects.
        path: Its position in the merged object.
        live_path: Its position in the live one.
        value: Its value.
        managers: Who has set it, if the input shows that.
        doubt: What is open about it, if it is one of a merge's doubtful fields.
    """

    keyed_path: KeyedPath
    path: FieldPath
    live_path: FieldPath
    value: Any
    managers: tuple[str, ...] = ()
    doubt: Doubt = Doubt.PREVIOUS_MANIFEST

    @property
    def name(self) -> str:
        """Its path, for a message."""
        return field_name(self.keyed_path)

    @property
    def setter(self) -> str:
        """Who has set it, for a message."""
        return " and ".join(self.managers) or "someone"

    @property
    def is_setting(self) -> bool:
        """Whether someone has chosen it, as far as the input shows. The others are defaults, or a tool's labels."""
        is_own_metadata = self.keyed_path[0] == "metadata"
        return bool(self.managers) or (not is_own_metadata and "template" in self.keyed_path[:-1])


class Merge(Struct, frozen=True):
    """One apply of a manifest to a live object.

    Attributes:
        manifest: The object that was decoded from `written`.
        written: The manifest as written.
        live: The `mergeable_fields` of the live object.
        history: What its deploy tool has applied before.
        merged: The object that the API server validates, apart from defaults and from fields that are not read.
        kept: The live fields in it. A replica count that stays is left out, so that it can change until the apply.
        doubtful: The live fields whose fate is open.
        dropped_replicas: The live count, if the apply removes that field and so scales the workload to 1.
        other_tools: The histories of the other tools that may apply the manifest instead.
    """

    manifest: TopLevel
    written: Mapping[str, Any]
    live: Mapping[str, Any]
    history: ApplyHistory
    merged: Mapping[str, Any]
    kept: Sequence[KeptField] = ()
    doubtful: Sequence[KeptField] = ()
    dropped_replicas: int | None = None
    other_tools: Sequence[ApplyHistory] = ()

    def kept_field_at(self, path: str) -> KeptField | None:
        """Return the kept field that a JSON Pointer into the merged object leads to, or into."""
        return next((field for field in self.kept if f"{path}/".startswith(f"{pointer(*field.path)}/")), None)

    def live_path_of(self, operation: Operation) -> str | None:
        """Return where an operation on the merged object takes effect in the live one. None if it edits the manifest.

        That is within a kept field, or in a parent of one that the operation gives the manifest's own content.
        """
        path = operation["path"]
        if field := self.kept_field_at(path):
            return f"{pointer(*field.live_path)}{path.removeprefix(pointer(*field.path))}"
        child = next((field for field in self.kept if pointer(*field.path[:-1]) == path), None)
        if child and operation["op"] == "replace" and operation["value"] == value_at(self.written, path):
            return pointer(*child.live_path[:-1])
        return None

    def patched_live(self, operations: Sequence[Operation]) -> Any:
        """Return the live fields as the API server stores them after a patch. It fills in a removed default again.

        Raises:
            LookupError: A path does not exist.
        """
        live = apply_patch(self.live, operations)
        stored = stored_form(
            {"apiVersion": self.written["apiVersion"], "kind": self.written["kind"], "metadata": {}} | live
        )
        patched_paths = tuple(f"{operation['path']}/" for operation in operations)
        for path in (pointer(*field.live_path) for field in self.kept):
            is_removed = f"{path}/".startswith(patched_paths) and value_at(live, path) is None
            if is_removed and (default := value_at(stored, path)):
                live = apply_patch(live, [{"op": "add", "path": path, "value": default}])
        return live

    def lasting(self, operation: Operation) -> Operation:
        """Widen the removal of a kept field that would return as a default, as `rollingUpdate` does beside its type.

        The live object then gets the manifest's content for the parent, which is what the apply is about to write.
        """
        field = self.kept_field_at(operation["path"])
        if field is None or operation["op"] != "remove" or operation["path"] != pointer(*field.path):
            return operation
        content = value_at(self.written, pointer(*field.path[:-1]))
        has_siblings = any(
            other is not field and other.path[: len(field.path) - 1] == field.path[:-1] for other in self.kept
        )
        if not isinstance(content, dict) or has_siblings:
            return operation

        def removes(attempt: Operation) -> bool:
            return value_at(self.patched_live(self.split([attempt])[1]), pointer(*field.live_path)) is None

        return next(filter(removes, (operation, replace_op(content, *field.path[:-1]))), operation)

    def split(self, operations: Sequence[Operation]) -> tuple[list[Operation], list[Operation]]:
        """Turn a patch of the merged object into one of the manifest and one of the live object.

        No edit of a file reaches a field that the file does not have, so the second has all that concerns kept fields.
        """
        for_manifest: list[Operation] = []
        for_live: list[Operation] = []
        for operation in operations:
            if path := self.live_path_of(operation):
                for_live.append({**operation, "path": path})
            elif self.dropped_replicas and (operation["op"], operation["path"]) == ("replace", pointer(*REPLICAS)):
                for_manifest.append({**operation, "op": "add"})
            else:
                for_manifest.append(operation)
        return for_manifest, for_live


def merge_documents(
    manifest: TopLevel,
    written: Mapping[str, Any],
    live: Mapping[str, Any],
    history: ApplyHistory,
    *,
    reverses_doubts: bool = False,
) -> Merge:
    """Return the result of an apply. With `reverses_doubts`, each doubtful field has the fate that is less likely."""
    merger = _Merger(written, history, reverses_doubts)
    merged = merger.merge(written, live, _Position(previous=history.previous))
    dropped_replicas = merger.dropped_replicas(live)
    if dropped_replicas is not None:
        merged = {**merged, "spec": {**merged["spec"], "replicas": 1}}
    return Merge(manifest, written, live, history, merged, merger.kept, merger.doubtful, dropped_replicas)


class _Position(Struct, frozen=True):
    """The paths of a field, as in `KeptField`, and its value in the previous manifest."""

    keyed_path: KeyedPath = ()
    path: FieldPath = ()
    live_path: FieldPath = ()
    previous: Any = None


class _Merger:
    def __init__(self, written: Mapping[str, Any], history: ApplyHistory, reverses_doubts: bool) -> None:
        self._written = written
        self._history = history
        self._reverses_doubts = reverses_doubts
        self._is_built_in = is_upstream_group(written["apiVersion"])
        self._is_server_side = history.strategy is Strategy.SERVER_SIDE
        self._is_scalable = self._is_built_in and written["kind"] in _SCALABLE_KINDS
        self.kept: list[KeptField] = []
        self.doubtful: list[KeptField] = []

    def merge(self, written: Any, live: Any, position: _Position) -> Any:
        """Return a value that both objects have. It is `written` itself if nothing of the live one stays."""
        path = position.keyed_path
        written_members, live_members = self._members(written, path), self._members(live, path)
        if written_members is None or live_members is None or isinstance(written, dict) != isinstance(live, dict):
            return self._single_value(written, live, position)
        kept_count = len(self.kept)
        merged = dict(written_members)
        for live_index, (token, live_member) in enumerate(live_members.items()):
            written_token = self._counterpart(written_members, token)
            steps = (token, token) if isinstance(token, str) else (_index_of(merged, written_token), live_index)
            previous = position.previous.get(token) if isinstance(position.previous, dict) else None
            child = _Position((*path, token), (*position.path, steps[0]), (*position.live_path, steps[1]), previous)
            if written_token is not None and not self._is_omitted(written_members[written_token], live_member, child):
                merged[written_token] = self.merge(written_members[written_token], live_member, child)
            elif not self._clears_siblings(path) and (value := self._omitted(live_member, child)) is not _REMOVED:
                merged[token] = value
        if field := self._misapplied_list(list(merged.values()), written, live_members, position):
            self.doubtful.append(field)
            if self._reverses_doubts:
                self.kept[kept_count:] = [field]
                return field.value
        if len(self.kept) == kept_count:
            return written
        return merged if isinstance(written, dict) else list(merged.values())

    def _misapplied_list(
        self, intended: list[Any], written: Any, live_members: Mapping[Token, Any], position: _Position
    ) -> KeptField | None:
        """Return the spread constraints as a patch leaves them, if it takes one for another."""
        path = position.keyed_path
        is_patched = self._history.strategy is Strategy.THREE_WAY and isinstance(written, list)
        if not is_patched or path[-1:] != (SPREAD_CONSTRAINTS,):
            return None
        applied = [entry for token, entry in live_members.items() if not self._history.is_unapplied((*path, token))]
        entries = misapplied_constraints(intended, written, list(live_members.values()), applied)
        if entries is None:
            return None
        return KeptField(path, position.path, position.live_path, entries, doubt=Doubt.REPEATED_KEY)

    def dropped_replicas(self, live: Mapping[str, Any]) -> int | None:
        """Return the live count if the apply resets it to the default, which is 1."""
        spec = self._written.get("spec")
        count = live.get("spec", {}).get("replicas", 1)
        if not (self._is_scalable and isinstance(spec, dict)) or spec.get("replicas") is not None or count == 1:
            return None
        is_cleared = "replicas" in spec and self._history.strategy is Strategy.THREE_WAY
        stays = not is_cleared and self._remainder(count, _Position(REPLICAS, REPLICAS, REPLICAS)) is not _REMOVED
        # A base revision without the field shows no removal, and an earlier snapshot does not say who owns it.
        is_unknown = not (is_cleared or self._history.is_exact) and self._history.is_unapplied(REPLICAS)
        return None if stays or is_unknown else int(count)

    def _members(self, value: object, path: KeyedPath) -> dict[Token, Any] | None:
        name = path[-1] if path and isinstance(path[-1], str) else ""
        if self._is_server_side:
            is_atomic = name == "selector" or name.endswith("Selector")
        else:
            is_atomic = (self._written["kind"], *path) == ("PodDisruptionBudget", "spec", "selector")
        return None if is_atomic else members_of(value, path, is_built_in=self._is_built_in)

    def _counterpart(self, written_members: Mapping[Token, Any], token: Token) -> Token | None:
        if self._is_server_side:
            return token if token in written_members else None
        return patched_member(written_members, token)

    def _is_omitted(self, written: object, live: object, position: _Position) -> bool:
        """A null removes a field in a patch. A server-side apply merges it like an empty map or list."""
        return written is None and self._is_server_side and self._members(live, position.keyed_path) is not None

    def _clears_siblings(self, path: KeyedPath) -> bool:
        """Return whether a patch has `$retainKeys` here, which removes all that the manifest does not name."""
        is_strategy = (self._written["kind"], *path) == ("Deployment", "spec", "strategy")
        return is_strategy and not self._is_server_side and bool(self._written["spec"]["strategy"])

    def _single_value(self, written: Any, live: Any, position: _Position) -> Any:
        """Return the manifest's value, unless a two-way patch omits it, and so leaves someone else's in place."""
        history = self._history
        if history.strategy is not Strategy.TWO_WAY or not history.managers_of(position.keyed_path):
            return written
        if normalized(written) == normalized(live):
            return written
        field = self._kept_field(live, position)
        if history.previous is None:
            self.doubtful.append(field)
        if not (self._reverses_doubts if history.previous is None else position.previous == written):
            return written
        self.kept.append(field)
        return live

    def _omitted(self, live: Any, position: _Position) -> Any:
        """Return what stays of a live field that the manifest omits, unless that is only its default."""
        if self._is_scalable and position.keyed_path == REPLICAS:
            return _REMOVED
        value = self._remainder(live, position)
        if value is _REMOVED and self._history.may_be_unapplied(position.keyed_path):
            self.doubtful.append(replace(self._kept_field(live, position), doubt=Doubt.FAILED_UPGRADE))
            value = live if self._reverses_doubts else _REMOVED
        if value is _REMOVED or self._is_default(value, position):
            return _REMOVED
        self.kept.append(self._kept_field(value, position))
        return value

    def _is_default(self, value: object, position: _Position) -> bool:
        default = value_at(self._defaults, pointer(*position.path))
        return default is not None and normalized(default) == normalized(value)

    @cached_property
    def _defaults(self) -> Mapping[str, Any]:
        return stored_form(self._written)

    def _remainder(self, live: Any, position: _Position) -> Any:
        history = self._history
        path = position.keyed_path
        if history.strategy is Strategy.REPLACE:
            return _REMOVED
        if self._is_server_side:
            return self._not_pruned(live, path)
        if history.unapplied is not None and not history.is_unapplied(path):
            return _REMOVED
        if history.is_exact:
            return live
        # The tool owns what it has written, unless someone has changed that since. A patch removes a map as a whole.
        if not self._is_foreign(live, position):
            return _REMOVED
        if history.unapplied is not None or not history.tool.stores_manifest:
            return live
        self.doubtful.append(self._kept_field(live, position))
        return _REMOVED if self._reverses_doubts else live

    def _is_foreign(self, live: object, position: _Position) -> bool:
        """Return whether other managers own a field, or all in it that is no default. A creator owns the defaults."""
        path = position.keyed_path
        if self._history.managers_of(path):
            return True
        members = enumerate((self._members(live, path) or {}).items())
        children = [
            (member, _Position((*path, token), (*position.path, token if isinstance(token, str) else index)))
            for index, (token, member) in members
        ]
        chosen = [child for child in children if not self._is_default(*child)]
        return bool(chosen) and all(self._is_foreign(*child) for child in chosen)

    def _not_pruned(self, live: Any, path: KeyedPath) -> Any:
        """Follow `prune`: an entry stays if someone else owns its key, and a field if someone owns anything in it."""
        if self._history.owners_of(path):
            return live
        members = self._members(live, path) or {}
        is_entry = not isinstance(path[-1], str)
        needed_paths = [(*path, path[-1][0][0])] if is_entry else self._descendants(live, path)
        if not any(map(self._history.managers_of, needed_paths)):
            return _REMOVED
        parts = {token: self._not_pruned(member, (*path, token)) for token, member in members.items()}
        parts = {token: part for token, part in parts.items() if part is not _REMOVED}
        return (parts if isinstance(live, dict) else list(parts.values())) or _REMOVED

    def _descendants(self, value: object, path: KeyedPath) -> Iterator[KeyedPath]:
        for token, member in (self._members(value, path) or {}).items():
            yield *path, token
            yield from self._descendants(member, (*path, token))

    def _kept_field(self, value: object, position: _Position) -> KeptField:
        paths = (position.keyed_path, *self._descendants(value, position.keyed_path))
        managers = dict.fromkeys(manager for path in paths for manager in self._history.managers_of(path))
        return KeptField(position.keyed_path, position.path, position.live_path, value, tuple(managers))


def _index_of(entries: Mapping[Token, Any], token: Token | None) -> int:
    """Return the position of an entry, or that which a further one would get."""
    return len(entries) if token is None else list(entries).index(token)
