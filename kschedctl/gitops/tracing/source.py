"""What a tracer works on: some text files, and a way to render them with other texts."""

from __future__ import annotations

from functools import cached_property
from typing import Final, Protocol

from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.errors import KschedError
from kschedctl.gitops.failures import ProgramTimeoutError
from kschedctl.gitops.pull_request import FileTexts, Objects, PullRequest, Trial, objects_of
from kschedctl.gitops.tracing.changed_files import ChangedFiles, SourceFiles
from kschedctl.gitops.tracing.slots import Edits, filled

_MAX_RENDERINGS: Final = 40
"""For one search of a gate, so that no input can make it run for long."""
_CYCLES_PER_RENDERING: Final = 100
_CYCLES_PER_OBJECT: Final = 3
"""About how many scheduling cycles take as long. Each file adds one, since it is copied and compared."""


class Source(Protocol):
    """A repository, or the values of a chart.

    Attributes:
        unedited: What it renders.
        base_objects: What its base revision renders, if it has one.
    """

    unedited: Trial
    base_objects: Objects

    @property
    def files(self) -> SourceFiles:
        """The texts that may be edited."""

    def trial(self, texts: FileTexts) -> Trial | None:
        """Render it with other texts. If they are rejected, return None or raise a KschedError."""


class WorkingTree:
    """A pull request as a `Source`."""

    def __init__(self, pull_request: PullRequest) -> None:
        self._pull_request = pull_request
        self.unedited = Trial.of(pull_request.rendering.head)
        self.base_objects: Objects = objects_of(pull_request.rendering.base)

    @cached_property
    def files(self) -> ChangedFiles:
        """The files that its applications read."""
        base = self._pull_request.base
        # A pattern in .sourceignore decides what Flux reads.
        filters = (name for name in base.working_tree.names | base.tree.names if name.endswith(".sourceignore"))
        return ChangedFiles(base.working_tree, base.tree, self._pull_request.read_names.union(filters))

    def trial(self, texts: FileTexts) -> Trial:
        """See `Source.trial`."""
        return self._pull_request.trial(texts)


class Renderings:
    """The trials of one search, up to a limit. Within a gate's budget, each may raise `OutOfBudgetError`."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._trials: dict[frozenset[tuple[str, str]], Trial | None] = {frozenset(): source.unedited}
        self._has_timed_out = False

    @property
    def count(self) -> int:
        """How many it has made."""
        return len(self._trials) - 1

    @property
    def is_exhausted(self) -> bool:
        """Whether it makes no more."""
        return self.count >= _MAX_RENDERINGS or self._has_timed_out

    @cached_property
    def _cycles(self) -> int:
        unedited = self._source.unedited
        object_count = len(unedited.objects) + sum(map(len, unedited.elsewhere.values()))
        return _CYCLES_PER_RENDERING + _CYCLES_PER_OBJECT * object_count + len(self._source.files.names)

    def objects(self, edits: Edits) -> Objects:
        """Return the objects with some edits. There are none if that fails, or if the limit is reached."""
        trial = self.trial(edits)
        return trial.objects if trial else {}

    def trial(self, edits: Edits) -> Trial | None:
        """Return None if the rendering fails, or if the limit is reached."""
        texts = filled(self._source.files, edits)
        key = frozenset(texts.items())
        if key not in self._trials and not self.is_exhausted:
            current_budget().charge_rendering(self._cycles)
            try:
                self._trials[key] = self._source.trial(texts)
            except KschedError as error:
                self._has_timed_out = isinstance(error, ProgramTimeoutError)
                self._trials[key] = None
        return self._trials.get(key)
