"""Discover the server version and the API versions of a kind."""

from __future__ import annotations

from typing import TypeVar

import msgspec

from kschedctl.live.decoders import (
    DECODE_ERRORS,
    GROUP_DECODER,
    RESOURCES_DECODER,
    VERSION_DECODER,
    ApiGroup,
    Resources,
    ServerVersion,
)
from kschedctl.live.errors import Unavailable
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.kinds import Kind

_T = TypeVar("_T")


def server_version(reader: RetryingReader) -> str:
    """Return the server version, or an empty string if a proxy blocks `/version`."""
    return _get_and_decode(reader, "/version", VERSION_DECODER, ServerVersion()).text


def unsupported_versions(reader: RetryingReader, kind: Kind) -> tuple[str, ...]:
    """Return the served API versions of a kind that kschedctl does not support."""
    api_group = _get_and_decode(reader, f"/apis/{kind.group}", GROUP_DECODER, ApiGroup(), optional=True)
    served_versions = []
    for version in (
        group_version.version for group_version in api_group.versions if group_version.version not in kind.versions
    ):
        resources = _get_and_decode(
            reader, f"/apis/{kind.group}/{version}", RESOURCES_DECODER, Resources(), optional=True
        )
        if any(resource.name == kind.plural for resource in resources.resources):
            served_versions.append(version)
    return tuple(served_versions)


def is_group_missing(reader: RetryingReader, kind: Kind) -> bool:
    """Return whether the kind's API group is known not to be installed."""
    try:
        return reader.get(f"/apis/{kind.group}", optional=True).status == 404
    except Unavailable:
        return False


def _get_and_decode(
    reader: RetryingReader, path: str, decoder: msgspec.json.Decoder[_T], default: _T, *, optional: bool = False
) -> _T:
    response = reader.get(path, optional=optional)
    try:
        return decoder.decode(response.body)
    except DECODE_ERRORS:
        return default
