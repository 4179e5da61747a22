"""Identify a fix by its changes, and join the fixes of several searches without ranking them again.

A `Fix` and its report have the same key, whatever their wording and proof.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any, Protocol, TypeVar

FixKey = tuple[Hashable, ...]


class _ListedFix(Protocol):
    """A fix, or its report."""

    @property
    def key(self) -> FixKey: ...

    @property
    def is_complete(self) -> bool: ...

    @property
    def is_workaround(self) -> bool: ...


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


def distinct_fixes(fixes: Iterable[_Fix]) -> list[_Fix]:
    """Return the first fix with each key."""
    first_by_key: dict[FixKey, _Fix] = {}
    for fix in fixes:
        first_by_key.setdefault(fix.key, fix)
    return list(first_by_key.values())


def joined_fixes(leading: Sequence[_Fix], others: Iterable[_Fix]) -> list[_Fix]:
    """Return the `leading` fixes, and then the `others` that repeat none of them."""
    keys = {fix.key for fix in leading}
    return [*leading, *(fix for fix in others if fix.key not in keys)]


def with_advice_fixes(searched: Sequence[_Fix], advised: Sequence[_Fix]) -> list[_Fix]:
    """Add the fixes that have come from testing advice. They lead only if they pass, and the search's best does not.

    A workaround never leads.
    """
    passes = any(fix.is_complete and not fix.is_workaround for fix in advised[:1])
    if passes and not any(fix.is_complete for fix in searched[:1]):
        return joined_fixes(advised, searched)
    return joined_fixes(searched, advised)
