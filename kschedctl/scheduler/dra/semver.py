"""Semantic versions 2.0.0, as selectors compare them."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from msgspec import Struct

_NUMBER_PATTERN = r"(?:0|[1-9][0-9]*)"
_IDENTIFIER = rf"(?:{_NUMBER_PATTERN}|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
_SEMVER_PATTERN = re.compile(
    rf"({_NUMBER_PATTERN})\.({_NUMBER_PATTERN})\.({_NUMBER_PATTERN})"
    rf"(?:-({_IDENTIFIER}(?:\.{_IDENTIFIER})*))?"
    r"(?:\+([0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*))?",
    re.ASCII,
)


_MAX_UINT64: Final = 2**64 - 1
_MAX_DIGITS: Final = len(str(_MAX_UINT64))


class SemverError(ValueError):
    """A string is not a valid semantic version."""


class Semver(Struct, frozen=True, eq=False):
    """A semantic version. Ordering and equality ignore build metadata."""

    major: int
    minor: int
    patch: int
    prerelease: tuple[str, ...] = ()

    def _sort_key(self) -> tuple[object, ...]:
        pre = tuple((0, int(p), "") if p.isdigit() else (1, 0, p) for p in self.prerelease)
        return (self.major, self.minor, self.patch, not self.prerelease, pre)

    def __eq__(self, other: object) -> bool:
        return self._sort_key() == other._sort_key() if isinstance(other, Semver) else NotImplemented

    def __ne__(self, other: object) -> bool:  # a Struct would compare by identity
        return not self == other

    def __lt__(self, other: Semver) -> bool:
        return self._sort_key() < other._sort_key()

    def __le__(self, other: Semver) -> bool:
        return self._sort_key() <= other._sort_key()

    def __hash__(self) -> int:
        return hash(self._sort_key())

    def __str__(self) -> str:
        core = f"{self.major}.{self.minor}.{self.patch}"
        return f"{core}-{'.'.join(self.prerelease)}" if self.prerelease else core


@lru_cache(maxsize=4096)
def parse(text: str, normalize: bool = False) -> Semver:
    """Parse a semantic version, or raise SemverError.

    `normalize` also accepts a leading `v`, missing minor and patch numbers, and leading zeros.
    """
    match = _SEMVER_PATTERN.fullmatch(_normalized(text) if normalize else text)
    if match is None:
        raise SemverError(_parse_error_message(text))
    major, minor, patch, pre, _ = match.groups()
    prerelease = tuple(pre.split(".")) if pre else ()
    for part in (major, minor, patch, *filter(str.isdigit, prerelease)):
        if len(part) > _MAX_DIGITS or int(part) > _MAX_UINT64:
            raise SemverError(f'strconv.ParseUint: parsing "{part}": value out of range')
    return Semver(int(major), int(minor), int(patch), prerelease)


def _normalized(text: str) -> str:
    parts = text.removeprefix("v").split(".", 2)
    if len(parts) < 3:
        if re.search(r"[+-]", parts[-1]):
            return text
        parts += ["0"] * (3 - len(parts))
    return ".".join(re.sub(r"^0+(?=[0-9])", "", part) for part in parts)


def _parse_error_message(text: str) -> str:
    """Return the upstream semver library's error message, for the simple cases."""
    parts = text.split(".", 2)
    if not text:
        return "Version string empty"
    if len(parts) != 3:
        return "No Major.Minor.Patch elements found"
    core = (*parts[:2], re.split(r"[+-]", parts[2], maxsplit=1)[0])
    for name, part in zip(("major", "minor", "patch"), core, strict=True):
        label = name.capitalize()
        if not part or not re.fullmatch(r"[0-9]+", part, re.ASCII):
            return f'Invalid character(s) found in {name} number "{part}"'
        if len(part) > 1 and part[0] == "0":
            return f'{label} number must not contain leading zeroes "{part}"'
    return f'Invalid character(s) found in version "{text}"'
