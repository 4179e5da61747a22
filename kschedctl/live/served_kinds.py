"""Read which kinds the API server serves, as client-go's `GroupsAndMaybeResources` does.

Aggregated discovery answers in two requests. A server or gateway without it is asked once for each API version.
"""

from __future__ import annotations

from functools import partial
from math import inf

from kschedctl.live.decoders import DECODE_ERRORS, DISCOVERY_DECODER, RESOURCES_DECODER, Discovery
from kschedctl.live.parallel import run_all
from kschedctl.live.retry import RetryingReader
from kschedctl.live.usage import METRICS_WAIT_SECONDS
from kschedctl.objects.usage import METRICS_VERSIONS
from kschedctl.sources.snapshots.snapshot import ServedKinds


def served_groups(groups: Discovery) -> set[str]:
    """Return the names of the API groups in a response of `/apis`."""
    return {group.name for group in groups.groups} | {group.metadata.name for group in groups.items}


def served_kinds(reader: RetryingReader, groups: Discovery, workers: int) -> ServedKinds:
    """Return the kinds of each API version, given the response of `/apis`; nothing if it names no group."""
    if not served_groups(groups):
        return {}
    kinds = _aggregated_kinds(groups)
    if kinds:
        kinds |= _aggregated_kinds(_core_group(reader))
    unread = [f"{group.name}/{served.version}" for group in groups.groups for served in group.versions]
    unread += [] if "v1" in kinds else ["v1"]
    jobs = [partial(_kinds_of_version, reader, api_version) for api_version in unread]
    kinds |= zip(unread, run_all(jobs, workers, reader.stop), strict=True)
    return dict(sorted(kinds.items()))


def _core_group(reader: RetryingReader) -> Discovery:
    try:
        return DISCOVERY_DECODER.decode(reader.try_once("/api"))
    except DECODE_ERRORS:
        return Discovery()


def _aggregated_kinds(discovery: Discovery) -> ServedKinds:
    kinds: ServedKinds = {}
    for group in discovery.items:
        for served in group.versions:
            api_version = f"{group.metadata.name}/{served.version}".removeprefix("/")
            names = {entry.response_kind.kind for entry in served.resources or () if entry.response_kind}
            kinds[api_version] = None if served.freshness == "Stale" else tuple(sorted(names - {""}))
    return kinds


def _kinds_of_version(reader: RetryingReader, api_version: str) -> tuple[str, ...] | None:
    """Ask only once, because an extension server that is down, often metrics-server, must not delay every read."""
    max_seconds = METRICS_WAIT_SECONDS if api_version in METRICS_VERSIONS else inf
    body = reader.try_once(f"/{'apis' if '/' in api_version else 'api'}/{api_version}", max_seconds)
    try:
        resources = RESOURCES_DECODER.decode(body).resources
    except DECODE_ERRORS:
        return None
    return tuple(sorted({entry.kind for entry in resources if "/" not in entry.name})) or None
