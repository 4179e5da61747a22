"""Find the text that sets a rendered field. It works on text, because templates are not YAML.

Equal text proves nothing, since a chart may ignore a key and a patch may override it. So the source is rendered
again, and the first of these that has an effect names the line:

1. Mark: each occurrence of the value on an added line gets its own marker, such as 101Gi for 100Gi.
2. Take back: the fewest changes without which the field has its old value. That finds deleted lines, version bumps
   and computed values. It comes second, because taking back a refactored template also has that effect.
3. Mark the unchanged lines that have the value.

All requests and limits share one rendering for the first and the last of these.
"""

from __future__ import annotations

import os
import re
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from kschedctl.gitops.edits.text import TextEdit, line_at
from kschedctl.gitops.pull_request import Objects
from kschedctl.gitops.tracing.amounts import (
    AmountScope,
    is_amount,
    is_in_comment,
    marked_fields,
    marker,
    unit_of,
    written_amounts,
)
from kschedctl.gitops.tracing.changed_files import SourceFiles
from kschedctl.gitops.tracing.fields import Field, is_same, is_scalar
from kschedctl.gitops.tracing.slots import halves, text_edits
from kschedctl.gitops.tracing.source import Renderings, Source

_MAX_MARKERS: Final = 60
_MAX_MARKER_RENDERINGS: Final = 5
_MAX_RENDERINGS_FOR_SCOPE: Final = 24
"""For the amounts that a user asks to edit. That isolates one refused marker among thousands."""
"""For one value. More than one is needed only if a marker breaks the application."""


class Origin(NamedTuple):
    """Where a field is set.

    Attributes:
        file: The path from the root of the repository.
        line: The line. If the pull request has deleted it, where it must return.
        value: The text that is copied into the field, if there is one.
        reverts: The edits that take back the pull request's change to it, if it has made one.
    """

    file: str
    line: int
    value: TextEdit | None
    reverts: tuple[TextEdit, ...]


class Tracer:
    """Traces the fields of one source, and shares the renderings among them.

    With a `scope`, no other amounts are marked, so that the applications without one are not built again.

    Attributes:
        source: A working tree, or the values of a chart.
        objects: What it renders.
        base_objects: What its base revision renders.
    """

    def __init__(self, source: Source, scope: AmountScope | None = None) -> None:
        self._scope = scope
        self.source = source
        self.objects = source.unedited.objects
        self.base_objects = source.base_objects
        self._renderings = Renderings(source)
        self._origins: dict[Field, Origin | None] = {}

    @property
    def files(self) -> SourceFiles:
        """The files of the source."""
        return self.source.files

    @cached_property
    def amount_effects(self) -> dict[TextEdit, list[Field]]:
        """The fields that each written request or limit sets."""
        scope = self._scope or AmountScope.of_all(self.files, self.objects)
        amounts = written_amounts(self.files, self.objects, scope)
        effects: dict[TextEdit, list[Field]] = {}
        groups = deque([list(range(len(amounts)))])
        open_fields = set(scope.fields)
        renderings_left = _MAX_RENDERINGS_FOR_SCOPE if self._scope else _MAX_MARKER_RENDERINGS
        while groups and renderings_left:
            open_values = {str(field.value_in(self.objects)) for field in open_fields}
            if not (group := [number for number in groups.popleft() if amounts[number].text in open_values]):
                continue
            renderings_left -= 1
            marked = self.render([amounts[n]._replace(text=marker(n, unit_of(amounts[n].text))) for n in group])
            for number, fields in marked_fields(self.objects, marked).items():
                if number in group:
                    effects[amounts[number]] = list(dict.fromkeys([*effects.get(amounts[number], ()), *fields]))
                    open_fields.difference_update(fields)
            # A marker may break an application, as `timeout: 5m` can, and with it all that it creates.
            if any(field.key not in marked for field in open_fields):
                groups += halves([number for number in group if amounts[number] not in effects])
        return effects

    @cached_property
    def amount_sources(self) -> dict[Field, TextEdit]:
        """The text that is copied into each request and limit."""
        return {field: amount for amount, fields in self.amount_effects.items() for field in fields}

    def render(self, edits: Sequence[TextEdit]) -> Objects:
        """Return the objects with some edits. There are none if that fails, or if the limit is reached."""
        return self._renderings.objects(text_edits(edits))

    def origin_of_failure(self, name: str) -> Origin | None:
        """Return the change without which an application renders, or None if it does so anyway or never."""
        failed_names = self.source.unedited.failed_names

        def repairs(edits: Sequence[TextEdit]) -> bool:
            trial = self._renderings.trial(text_edits(edits))
            return trial is not None and trial.failed_names <= failed_names - {name}

        if name not in failed_names or not (self.files.reverts and repairs(self.files.reverts)):
            return None
        return self._taken_back(_fewest([], self.files.reverts, repairs))

    def origin_of(self, field: Field) -> Origin | None:
        """Return where a field is set, or None if no text of the source is shown to set it."""
        if field not in self._origins:
            self._origins[field] = self._trace(field)
        return self._origins[field]

    def is_changed(self, field: Field) -> bool:
        """Return whether the base revision has the object, and another content in the field."""
        before = field.value_in(self.base_objects)
        return field.key in self.base_objects and not is_same(before, field.value_in(self.objects))

    def reverts_for(self, fields: Sequence[Field]) -> tuple[TextEdit, ...]:
        """Return the fewest edits that give some fields their old content. None is enough if that is empty."""

        def restores(edits: Sequence[TextEdit]) -> bool:
            objects = self.render(edits)
            return all(
                field.key in objects and is_same(field.value_in(objects), field.value_in(self.base_objects))
                for field in fields
            )

        reverts = self.files.reverts
        if not (fields and reverts and restores(reverts)):
            return ()
        return tuple(_fewest([], reverts, restores))

    def _trace(self, field: Field) -> Origin | None:
        value = field.value_in(self.objects)
        text = str(value) if is_scalar(value) else ""
        amount = self.amount_sources.get(field) if is_amount(field) else None
        if amount and any(map(amount.overlaps, self.files.added_ranges)):
            return self._origin_at(amount)
        if (
            text
            and not amount
            and (origin := self._marked(field, list(self._occurrences(text, self.files.added_ranges))))
        ):
            return origin
        if self.is_changed(field) and (reverts := self.reverts_for([field])):
            return self._taken_back(reverts)
        if amount:
            return self._origin_at(amount)
        return self._marked(field, self._unchanged_occurrences(field, text)) if text else None

    def _origin_at(self, value: TextEdit) -> Origin:
        reverts = tuple(filter(value.overlaps, self.files.reverts))
        return Origin(value.file, line_at(self.files.text(value.file), value.start), value, reverts)

    def _taken_back(self, reverts: Sequence[TextEdit]) -> Origin:
        """Chart.lock follows Chart.yaml, and a deleted file has no line, so any other edit is named first."""
        first = min(reverts, key=lambda edit: (not self.files.text(edit.file), edit.file.endswith(".lock")))
        return Origin(first.file, line_at(self.files.text(first.file), first.start), None, tuple(reverts))

    def _occurrences(self, value: str, ranges: Sequence[TextEdit]) -> Iterator[TextEdit]:
        """Yield where a value stands as a whole word, and neither as a key nor in a comment."""
        pattern = re.compile(rf"(?:(?<![-\w./])|(?<=:-)){re.escape(value)}(?![-\w./%]|[\"']?:\s)")
        for part in ranges:
            text = self.files.text(part.file)
            for match in pattern.finditer(text, part.start, part.end) if value in text else ():
                if not is_in_comment(text, match.start()):
                    yield TextEdit(part.file, match.start(), match.end(), value)

    def _unchanged_occurrences(self, field: Field, value: str) -> list[TextEdit]:
        """A common value stands in many files, so those that resemble the object or the change come first."""
        changed_paths = self.files.changed_names

        def closeness(name: str) -> tuple[bool, int, bool]:
            shared = (len(os.path.commonpath([name, path])) for path in changed_paths)
            return field.key.name in name, max(shared, default=0), field.key.name in self.files.text(name)

        names = [name for name in self.files.names if value in self.files.text(name)]
        names.sort(key=closeness, reverse=True)
        whole_files = [TextEdit(name, 0, len(self.files.text(name)), "") for name in names]
        occurrences = self._occurrences(value, whole_files)
        is_old = (each for each in occurrences if not any(map(each.overlaps, self.files.added_ranges)))
        return list(islice(is_old, _MAX_MARKERS))

    def _marked(self, field: Field, occurrences: Sequence[TextEdit]) -> Origin | None:
        """Mark all occurrences at once. If the object does not survive that, try each half."""
        markers = [each._replace(text=_marker(each.text, step)) for step, each in enumerate(occurrences, 1)]
        groups = [markers[:_MAX_MARKERS]] if markers else []
        for group in islice(groups, _MAX_MARKER_RENDERINGS):
            value = field.value_in(self.render(group))
            for edit in group:
                if is_same(value, edit.text):
                    return self._origin_at(occurrences[markers.index(edit)])
            if not is_same(value, field.value_in(self.objects)):
                groups += halves(group)
        return None


def _marker(value: str, step: int) -> str:
    """Return a value that a chart is likely to accept too."""
    if number := re.match(r"[0-9]{1,18}", value):
        return f"{int(number[0]) + step}{value[number.end() :]}"
    return f"{value}{step}"


def _fewest(
    kept: list[TextEdit], edits: Sequence[TextEdit], is_enough: Callable[[Sequence[TextEdit]], bool]
) -> list[TextEdit]:
    """Bisect for the edits that are needed along with `kept`. All of them together must be enough."""
    if len(edits) == 1:
        return list(edits)
    first, second = list(edits[: len(edits) // 2]), list(edits[len(edits) // 2 :])
    for half in (first, second):
        if is_enough([*kept, *half]):
            return _fewest(kept, half, is_enough)
    needed = _fewest([*kept, *second], first, is_enough)
    return [*needed, *_fewest([*kept, *needed], second, is_enough)]
