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
        prerelease_part = tuple(
            (0, int(identifier), "") if identifier.isdigit() else (1, 0, identifier) for identifier in self.prerelease
        )
        return (self.major, self.minor, self.patch, not self.prerelease, prerelease_part)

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
        version_core = f"{self.major}.{self.minor}.{self.patch}"
        return f"{version_core}-{'.'.join(self.prerelease)}" if self.prerelease else version_core


@lru_cache(maxsize=4096)
def parse(version_text: str, normalize: bool = False) -> Semver:
    """Parse a semantic version, or raise SemverError.

    `normalize` also accepts a leading `v`, missing minor and patch numbers, and leading zeros.
    """
    match = _SEMVER_PATTERN.fullmatch(_normalized(version_text) if normalize else version_text)
    if match is None:
        raise SemverError(_parse_error_message(version_text))
    major, minor, patch, prerelease_part, _ = match.groups()
    prerelease = tuple(prerelease_part.split(".")) if prerelease_part else ()
    for version_part in (major, minor, patch, *filter(str.isdigit, prerelease)):
        if len(version_part) > _MAX_DIGITS or int(version_part) > _MAX_UINT64:
            raise SemverError(f'strconv.ParseUint: parsing "{version_part}": value out of range')
    return Semver(int(major), int(minor), int(patch), prerelease)


def _normalized(version_text: str) -> str:
    version_parts = version_text.removeprefix("v").split(".", 2)
    if len(version_parts) < 3:
        if re.search(r"[+-]", version_parts[-1]):
            return version_text
        version_parts += ["0"] * (3 - len(version_parts))
    return ".".join(re.sub(r"^0+(?=[0-9])", "", version_part) for version_part in version_parts)


def _parse_error_message(version_text: str) -> str:
    """Return the upstream semver library's error message, for the simple cases."""
    version_parts = version_text.split(".", 2)
    if not version_text:
        return "Version string empty"
    if len(version_parts) != 3:
        return "No Major.Minor.Patch elements found"
    version_core = (*version_parts[:2], re.split(r"[+-]", version_parts[2], maxsplit=1)[0])
    for name, version_part in zip(("major", "minor", "patch"), version_core, strict=True):
        part_label = name.capitalize()
        if not version_part or not re.fullmatch(r"[0-9]+", version_part, re.ASCII):
            return f'Invalid character(s) found in {name} number "{version_part}"'
        if len(version_part) > 1 and version_part[0] == "0":
            return f'{part_label} number must not contain leading zeroes "{version_part}"'
    return f'Invalid character(s) found in version "{version_text}"'
