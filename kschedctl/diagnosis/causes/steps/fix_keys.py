"""Identify a fix by its changes, and put any fixes in the one order.

A `Fix` and its report have the same key, whatever their wording and proof.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.kinds import Drawback

FixKey = tuple[Hashable, ...]


class _ListedFix(Protocol):
    """A fix, or its report."""

    @property
    def key(self) -> FixKey: ...

    @property
    def is_complete(self) -> bool: ...

    @property
    def drawbacks(self) -> Sequence[Drawback]: ...

    @property
    def cost(self) -> float: ...

    @property
    def scenario(self) -> str | None: ...


_Fix = TypeVar("_Fix", bound=_ListedFix)


def fix_key(entries: Iterable[Mapping[str, Any]], instruction: str) -> FixKey:
    """Return the key for the entries of a `--changes` file. A fix without any has only its instruction."""
    parts: list[Hashable] = []
    for entry in filter(None, entries):
        part = _hashable(entry)
        if "autoscale" not in entry or part not in parts:  # Several steps may each turn on that option.
            parts.append(part)
    return tuple(parts) or (instruction,)


def _hashable(value: Any) -> Hashable:
    if isinstance(value, Mapping):
        return frozenset((name, _hashable(child)) for name, child in value.items())
    return tuple(map(_hashable, value)) if isinstance(value, list | tuple) else value


def sort_key(fix: _ListedFix) -> tuple[float, ...]:
    """Return what ranks a fix against any other, whichever search has found it. The lowest is the best."""
    *grave, lacks_evidence = (drawback in fix.drawbacks for drawback in Drawback)
    # The cause knows the order of its last resorts.
    return (*grave, 0 if Drawback.LAST_RESORT in fix.drawbacks else fix.cost, lacks_evidence)


def with_drawback(fix: _Fix, drawback: Drawback, applies: bool = True) -> _Fix:
    """Return a fix with a drawback, or without it."""
    drawbacks = [each for each in Drawback if (applies if each is drawback else each in fix.drawbacks)]
    return replace(fix, drawbacks=drawbacks)  # type: ignore[type-var]  # A protocol cannot require a Struct.


def joined_fixes(*searches: Iterable[_Fix]) -> list[_Fix]:
    """Return the distinct fixes of several searches, best first.

    The first search that has any is for the whole question, or for its leading part. The fixes of the others are
    side issues, unless one of them alone settles the question.
    """
    first_by_key: dict[FixKey, _Fix] = {}
    for fixes in searches:
        is_leading = not first_by_key
        for fix in fixes:
            is_aside = not (is_leading or (fix.is_complete and fix.scenario is None))
            first_by_key.setdefault(fix.key, with_drawback(fix, Drawback.SIDE_ISSUE) if is_aside else fix)
    return sorted(first_by_key.values(), key=sort_key)
