"""The exception hierarchy. Each error has a code, a message, and optionally a location and a hint.

An unschedulable pod is a result, never an exception. An exception means that no result could be computed;
`commands` maps all of them to exit code 2 in one place.
"""

from __future__ import annotations

from collections.abc import Sequence


class Place:
    """A location in the input. Unknown parts are None.

    This is a plain class so that `--help` does not have to import msgspec.

    Attributes:
        file: The file name, in printable form.
        document: The 1-based index of the YAML document in the file.
        line: The 1-based line number.
        field: The field path in API server notation, such as `spec.containers[0].image`.
        template: The chart template that the document was rendered from.
    """

    __slots__ = ("document", "field", "file", "line", "template")

    def __init__(
        self,
        file: str | None = None,
        document: int | None = None,
        line: int | None = None,
        field: str | None = None,
        template: str | None = None,
    ) -> None:
        self.file = None if file is None else printable_path(file)
        self.document = document
        self.line = line
        self.field = field
        self.template = template

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Place) and self._parts == other._parts

    def __hash__(self) -> int:
        return hash(self._parts)

    def __repr__(self) -> str:
        return f"Place{self._parts}"

    @property
    def _parts(self) -> tuple[str | int | None, ...]:
        return self.file, self.document, self.line, self.field, self.template

    @property
    def without_field(self) -> Place:
        """The same location without the field path."""
        return Place(self.file, self.document, self.line, template=self.template)

    def __str__(self) -> str:
        parts = [self.file] if self.file else []
        if self.document is not None:
            parts.append(f"document {self.document}")
        if self.line is not None:
            parts.append(f"line {self.line}")
        head = ", ".join(parts) + (f" ({self.template})" if self.template else "")
        return ": ".join(part for part in (head, self.field) if part)


def printable_path(path: str) -> str:
    r"""Return a printable file name, with invalid UTF-8 bytes escaped as `\xff`."""
    return path.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


class KschedError(Exception):
    """Base class of all user-facing errors.

    Attributes:
        code: A short kebab-case identifier that scripts can rely on.
        message: The problem, without its location.
        place: The location in the input, if known.
        hint: How to fix the problem, if known.
    """

    code = "error"

    def __init__(self, message: str, *, place: Place | None = None, hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.place = place
        self.hint = hint

    def __str__(self) -> str:
        location = str(self.place) if self.place else ""
        return f"{location}: {self.message}" if location else self.message


class InputError(KschedError):
    """A manifest, a snapshot or one of its fields cannot be used."""

    code = "bad-input"


class UnrecordedCallError(InputError):
    """An extender recording lacks the response to a request."""


class InputErrors(KschedError):
    """All input errors of one run, reported together so that the user can fix them in one pass."""

    code = "bad-input"

    def __init__(self, problems: Sequence[KschedError]) -> None:
        super().__init__(f"{len(problems)} problems in the input")
        self.problems = tuple(problems)


class PluginError(KschedError):
    """An out-of-tree plugin failed to load, raised an error, or broke the plugin contract."""

    code = "plugin-failed"


class ConfigurationError(KschedError):
    """The scheduler configuration is invalid. The message matches kube-scheduler's."""

    code = "bad-configuration"


class UnsupportedError(KschedError):
    """The result depends on something that kschedctl does not model and will not guess."""

    code = "unsupported"


class EndlessError(KschedError):
    """A run does not converge because pods keep displacing each other."""

    code = "endless"


class StaleDecisionError(KschedError):
    """A decision was read after its cluster changed."""

    code = "stale-decision"


class UsageError(KschedError):
    """The command-line options are invalid or conflict with each other."""

    code = "usage"


class ClusterError(KschedError):
    """A live cluster could not be read."""

    code = "cluster-unreachable"


class SuggestionWarning(RuntimeWarning):
    """The search for fixes failed. The report has its verdict but lacks fixes."""


def problems_of(error: KschedError) -> Sequence[KschedError]:
    """Return the errors that an `InputErrors` collects, or else the error itself."""
    return error.problems if isinstance(error, InputErrors) else (error,)
