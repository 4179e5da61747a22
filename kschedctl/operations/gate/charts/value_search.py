"""Find the Helm value that gives a rendered field a new content.

Equal text or a similar name proves nothing, since a chart may ignore a key. They only rank the keys, and a key counts
once a rendering with it has the new content.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Any, Final

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.gitops.charts.package import ChartFiles, subcharts
from kschedctl.gitops.charts.secrecy import is_scheduling_field
from kschedctl.gitops.charts.values import UserValues, ValueChange, has_key, value_of
from kschedctl.gitops.documents import SOURCE, Object, get
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.untyped_data import scalars_in

_MAX_RENDERINGS: Final = 10
"""For one field."""
_MAX_OWN_KEYS: Final = 3
_MIN_SHARED_LETTERS: Final = 7
"""Enough for `replicas` and `replicaCount`, or `storageClassName` and `storageClass`."""
_USUAL_KEYS: Final = {"storage": "size", "strategy": "updatestrategy"}

Objects = Mapping[WorkloadKey, Object]


class FieldChange(Struct, frozen=True, eq=False):
    """A field of a rendered object with its old and new content. None stands for a field that is absent."""

    key: WorkloadKey
    path: FieldPath
    old: Any
    new: Any

    def is_made_in(self, objects: Objects) -> bool:
        """Return whether a rendering has the change. A template may add entries of its own to a list."""
        actual = value_of(objects.get(self.key), self.path)
        if isinstance(self.old, list) or isinstance(self.new, list):
            entries = _as_text(actual or [])
            return all(entry in entries for entry in _as_text(self.added_entries)) and not any(
                entry in entries for entry in _as_text(self.removed_entries)
            )
        if self.new is None:  # the API server takes a null in a map of strings for an empty string
            return not (actual if isinstance(self.old, dict) else has_key(objects.get(self.key), self.path))
        return bool(_as_text(actual) == _as_text(self.new))

    @property
    def added_entries(self) -> list[Any]:
        """What a list gains."""
        return [entry for entry in self.new or () if entry not in (self.old or ())]

    @property
    def removed_entries(self) -> list[Any]:
        """What a list loses."""
        return [entry for entry in self.old or () if entry not in (self.new or ())]


def field_changes(key: WorkloadKey, old: Any, new: Any, path: FieldPath = ()) -> Iterator[FieldChange]:
    """Yield the differences between two versions of an object."""
    if isinstance(new, dict) and isinstance(old or {}, dict) and (new or old):
        for name in (old or {}) | new:
            yield from field_changes(key, (old or {}).get(name), new.get(name), (*path, name))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, entries in enumerate(zip(old, new, strict=True)):
            yield from field_changes(key, *entries, (*path, index))
    elif isinstance(old, dict) and new is None and not any(isinstance(child, list) for child in old.values()):
        yield from (change for name in old for change in field_changes(key, old[name], None, (*path, name)))
    elif old != new:
        yield FieldChange(key, path, old, new)


class ValueSearch:
    """Looks for values in one chart.

    Args:
        files: The chart.
        values: The user's values.
        defaults: The chart's values.
        render: Returns the objects with some changed values, or None if the chart rejects those.
    """

    def __init__(
        self,
        files: ChartFiles,
        values: UserValues,
        defaults: Any,
        render: Callable[[Sequence[ValueChange]], Objects | None],
    ) -> None:
        self._user_values = values
        self._values = values.merged_over(defaults)
        self._keys = list(dict.fromkeys([*_keys_in(self._values), *_keys_in_templates(files)]))
        self._render = render

    def changes_for(self, fields: Sequence[FieldChange], wanted: Objects) -> dict[FieldChange, list[ValueChange]]:
        """Return the values for each field that any value reaches. One that is already right by then has none."""
        result: dict[FieldChange, list[ValueChange]] = {}
        earlier: list[ValueChange] = []
        objects = self._render(earlier) or {}
        for field in fields:
            if field.is_made_in(objects):
                result[field] = []
                continue
            candidates = chain(self._corrections(field, fields, earlier), self._candidates(field, wanted[field.key]))
            for changes in islice(candidates, _MAX_RENDERINGS):
                rendered = self._render([*earlier, *changes])
                if rendered and field.key in rendered and all(each.is_made_in(rendered) for each in (*result, field)):
                    result[field], objects = changes, rendered
                    earlier += changes
                    break
        return result

    def _corrections(
        self, field: FieldChange, fields: Sequence[FieldChange], earlier: Sequence[ValueChange]
    ) -> Iterator[list[ValueChange]]:
        """Yield the changes of the user's own keys that have the old content, however many objects share them.

        A wrong name is wrong everywhere. An amount may be right for other objects, so it may change only `fields`.
        """
        if field.old is None or field.new is None or isinstance(field.old, dict | list):
            return
        is_name = isinstance(field.old, str) and not field.old[:1].isdigit()
        own_keys = (
            key
            for key in self._keys
            if _as_text(value_of(self._values, key)) == _as_text(field.old) and self._user_values.origin_of(key)
        )
        by_name = sorted(own_keys, key=lambda key: not _is_named_like(key[-1], field.path[-1]))
        for key in by_name[:_MAX_OWN_KEYS]:
            changes = [ValueChange(key, field.new)]
            if (is_name and _is_named_like(key[-1], field.path[-1])) or self._changes_only(fields, earlier, changes):
                yield changes

    def _changes_only(
        self, fields: Sequence[FieldChange], earlier: Sequence[ValueChange], changes: Sequence[ValueChange]
    ) -> bool:
        before, after = self._render(earlier), self._render([*earlier, *changes])
        if not (before and after) or before.keys() != after.keys():
            return False
        allowed = {(field.key, field.path) for field in fields}
        differences = (each for key in before for each in field_changes(key, before[key], after[key]))
        return all((each.key, each.path) in allowed for each in differences)

    def _candidates(self, field: FieldChange, wanted: Object) -> Iterator[list[ValueChange]]:
        """Yield the likeliest first: a key that has the old content, is named like the field, and suits its object."""
        context = _words(
            [field.key.name, wanted.get(SOURCE, "").partition("/")[2], *_container_names(wanted, field.path)]
        )
        scored: list[tuple[float, list[ValueChange]]] = []
        for key in self._keys:
            words = _words(key[:-1]) - _words(field.path)
            fit = 2 * len(words & context) - len(words - context)
            value = value_of(self._values, key)
            if field.old is not None and _as_text(value) == _as_text(field.old) and self._can_set(key):
                is_named = _is_named_like(key[-1], field.path[-1])
                scored += ((fit + 1 + 5 * is_named, changes) for changes in self._ways_to_set(key, field.new))
            for index, part in enumerate(field.path):
                if _is_named_like(key[-1], part) and part not in ("spec", "template", "name") and self._can_set(key):
                    ways = self._below(key, field, index, wanted)
                    scored += ((fit + 4 + index / 100, changes) for changes in ways)
        tried: list[list[ValueChange]] = []
        for _, changes in sorted(scored, key=lambda entry: -entry[0]):
            if changes not in tried:
                tried.append(changes)
                yield changes

    def _below(self, key: FieldPath, field: FieldChange, index: int, wanted: Object) -> Iterator[list[ValueChange]]:
        """Yield the changes that follow if a key's content is copied to the first `index` + 1 parts of a field."""
        rest = field.path[index + 1 :]
        subtree = value_of(wanted, field.path[: index + 1])
        is_public = is_scheduling_field(field.path[: index + 1])
        if is_public and isinstance(subtree, dict) and not value_of(self._values, key):
            # What is rendered so far comes from a fallback, such as a preset, which the first value replaces.
            yield [ValueChange((*key, *change.path), change.new) for change in field_changes(field.key, None, subtree)]
        if (cut := next((i for i, part in enumerate(rest) if isinstance(part, int)), None)) is not None:
            if is_public:
                yield [ValueChange((*key, *rest[:cut]), value_of(subtree, rest[:cut]))]
        elif not (isinstance(field.old, list) or isinstance(field.new, list)):
            yield from self._ways_to_set((*key, *rest), field.new)
        elif is_public and isinstance(entries := value_of(self._values, (*key, *rest)) or [], list):
            kept = [entry for entry in entries if _as_text(entry) not in _as_text(field.removed_entries)]
            yield [ValueChange((*key, *rest), [*kept, *field.added_entries])]

    def _ways_to_set(self, key: FieldPath, value: Any) -> Iterator[list[ValueChange]]:
        """Helm deletes only a default for a null, so the user's own entry is better removed."""
        if value is None and self._user_values.origin_of(key):
            yield [ValueChange(key, is_removal=True)]
        yield [ValueChange(key, value)]

    def _can_set(self, key: FieldPath) -> bool:
        """A value for one entry of a default list would replace the whole list."""
        return all(isinstance(part, str) for part in key) or self._user_values.origin_of(key) is not None


def _keys_in(values: Any, path: FieldPath = ()) -> Iterator[FieldPath]:
    if isinstance(values, dict | list):
        for part, child in values.items() if isinstance(values, dict) else enumerate(values):
            yield (*path, part)
            yield from _keys_in(child, (*path, part))


def _keys_in_templates(files: ChartFiles, directory: str = "", prefix: FieldPath = ()) -> Iterator[FieldPath]:
    """Yield the keys that templates read. values.yaml may only mention one in a comment."""
    for path in (path for path in files if path.startswith(f"{directory}templates/")):
        for key in re.findall(r"\.Values((?:\.\w+)+)", files[path].decode(errors="replace")):
            yield (*prefix, *key.split(".")[1:])
    for name, subchart in subcharts(files, directory):
        yield from _keys_in_templates(files, subchart, (*prefix, name))


def _is_named_like(key: str | int, field: str | int) -> bool:
    if isinstance(key, int) or isinstance(field, int):
        return False
    key, field = key.lower(), field.lower()
    has_same_start = len(field) >= _MIN_SHARED_LETTERS and key.startswith(field[:_MIN_SHARED_LETTERS])
    return key in (field, _USUAL_KEYS.get(field)) or has_same_start or (len(field) > 3 and key.endswith(field))


def _container_names(obj: Object, path: FieldPath) -> list[str]:
    entries = (value_of(obj, path[: index + 1]) for index, part in enumerate(path) if isinstance(part, int))
    return [str(get(entry, "name", "")) for entry in entries]


def _words(parts: Sequence[str | int]) -> set[str]:
    return {word.lower() for part in parts for word in re.findall(r"[A-Z]?[a-z]+", str(part))}


def _as_text(data: Any) -> Any:
    """A template or a `--set` may turn a number into a string, or the reverse."""
    if isinstance(data, list):
        return list(map(_as_text, data))
    return {path: str(value) for path, value in scalars_in(data)}
