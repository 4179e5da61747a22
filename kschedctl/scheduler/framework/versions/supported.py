"""The supported versions, and version string parsing."""

from __future__ import annotations

import re
from importlib import import_module
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kschedctl.errors import UnsupportedError
from kschedctl.scheduler.framework.versions.version import Version

_VERSION_PATTERN: Final = re.compile(
    r"v?(\d+)\.(\d{1,9})\+?(?:\.(\d{1,9}))?(?:[.+-]\S*)?(?:\s+emulating\s+v?1\.(\d{1,9}))?"
)
_SERVER_VERSION_PATTERN: Final = re.compile(r"^Server Version:.*?(v?\d+\.\d+\S*)", re.MULTILINE)


def _minor_number(minor: str) -> int:
    return int(minor.partition(".")[2])


def _discover_versions() -> tuple[Version, ...]:
    """Return every version that has a file in this package, oldest first."""
    names = (path.stem for path in Path(__file__).parent.glob("v1_*.py"))
    versions = (import_module(f"{__package__}.{name}").VERSION for name in names)
    return tuple(sorted(versions, key=lambda version: _minor_number(version.minor)))


SUPPORTED: Final = _discover_versions()
OLDEST: Final = SUPPORTED[0]
NEWEST: Final = SUPPORTED[-1]
DEFAULT: Final = next(version for version in reversed(SUPPORTED) if not version.prerelease)
"""The version used if none is specified or detected: the newest one with a final release."""


def get_version(minor: str) -> Version:
    """Return the version of a minor release such as `1.36`.

    Raises:
        KeyError: It is not known.
    """
    return {version.minor: version for version in SUPPORTED}[minor]


def is_version(text: str) -> bool:
    """Return whether a text names a version of Kubernetes, known or not."""
    return _match_version(text) is not None


def _match_version(text: str) -> re.Match[str] | None:
    match = _VERSION_PATTERN.fullmatch(text.strip())
    return match if match is not None and match[1] == "1" else None


def parse_version(text: str) -> Version:
    """Parse a version such as `1.36`, `v1.36.2` or `1.34.1-eks-1`, or the output of `kubectl version`.

    `1.37.2 emulating 1.36` means `--emulated-version=1.36`. An unsupported version maps to the nearest
    supported one, with the original recorded in `asked`.

    Raises:
        UnsupportedError: The text is not a Kubernetes version, or it emulates a newer version.
    """
    server = _SERVER_VERSION_PATTERN.search(text)
    match = _match_version(server[1] if server else text)
    if match is None:
        raise UnsupportedError(
            f"{text!r} is not a Kubernetes version",
            hint=f"Use a version such as {DEFAULT} or v{DEFAULT}.1; "
            f"supported versions are {', '.join(map(str, SUPPORTED))}.",
        )
    requested, emulated = int(match[2]), int(match[4] or match[2])
    if emulated > requested:
        raise UnsupportedError(f"Kubernetes 1.{requested} cannot emulate 1.{emulated}, which is newer")
    version, emulated_version = _nearest_supported(requested), _nearest_supported(emulated)
    if _minor_number(version.minor) == requested and match[3] is not None:
        version = version.at_patch(int(match[3]))
    if emulated_version.minor != version.minor:
        version = version.emulating(emulated_version)
    if _minor_number(version.minor) == requested and _minor_number(emulated_version.minor) == emulated:
        return version
    return replace(
        version, asked=f"1.{requested}" if emulated == requested else f"1.{requested} emulating 1.{emulated}"
    )


def _nearest_supported(number: int) -> Version:
    """Return the supported version closest to a minor version number."""
    return min(SUPPORTED, key=lambda version: abs(_minor_number(version.minor) - number))
