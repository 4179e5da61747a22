"""The objects of a cluster at one time, and checks that the input of `--since` really is this cluster's past.

If a user passes a snapshot of staging while asking about production, or swaps the two files, every reported change is
misleading. The two `evidence` functions detect these cases.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cached_property

from msgspec import Struct

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.simulation.store import Store
from kschedctl.sources.snapshots.completeness import PARTIAL_INPUT
from kschedctl.sources.snapshots.input_time import input_time
from kschedctl.sources.snapshots.snapshot import Header
from kschedctl.sources.snapshots.stored_fields import stored_less
from kschedctl.sources.snapshots.stored_kinds import ReleaseNumber, writer_release


class RecordedState(Struct, frozen=True, dict=True):
    """The objects of a cluster at one time.

    Attributes:
        name: The input's name in messages.
        objects: The objects in the input.
        headers: Where, when and how the input was recorded.
        unknown_kinds: The kinds that were not recorded, although the cluster may have had such objects.
    """

    name: str
    objects: Sequence[TopLevel]
    headers: Sequence[Header] = ()
    unknown_kinds: frozenset[type[TopLevel]] = frozenset()

    @cached_property
    def store(self) -> Store:
        """The objects, indexed for lookups."""
        return Store(self.objects)

    @cached_property
    def is_partial(self) -> bool:
        """Whether only some of the cluster was recorded, so that a missing object may still have existed."""
        return any(note.code in PARTIAL_INPUT for header in self.headers for note in header.notes)

    @cached_property
    def limiting_release(self) -> ReleaseNumber | None:
        """The oldest kschedctl version that wrote the input, if that version stored fewer fields than this one.

        A comparison must ignore the other fields, or they would all look new.
        """
        kinds = set(map(type, self.objects))
        release = min(filter(None, (writer_release(header, kinds) for header in self.headers)), default=None)
        return release if release and stored_less(release) else None


def other_cluster_evidence(earlier: RecordedState, current: RecordedState) -> str:
    """Return a clause that says why two states seem to be of different clusters, or an empty string.

    The most reliable sign that both states have decides: UIDs, then the server's address, which a tunnel can change,
    and then names.
    """
    if _is_redacted(earlier) != _is_redacted(current):
        return "only one of the two is redacted"

    old_namespace_uids = _uids(earlier.store.all(Namespace))
    new_namespace_uids = _uids(current.store.all(Namespace))
    if old_namespace_uids and new_namespace_uids:
        return "no namespace has the same UID" if old_namespace_uids.isdisjoint(new_namespace_uids) else ""

    old_objects = _nodes_and_workloads(earlier)
    new_objects = _nodes_and_workloads(current)
    if _uids(old_objects) & _uids(new_objects):
        return ""

    old_servers = {header.origin.server for header in earlier.headers} - {""}
    new_servers = {header.origin.server for header in current.headers} - {""}
    if old_servers and new_servers:
        return f"it was taken from {min(old_servers)}" if old_servers.isdisjoint(new_servers) else ""

    # Node names alone prove nothing, because all nodes may have been replaced.
    both_have_workloads = _has_workloads(earlier) and _has_workloads(current)
    share_no_name = set(map(key_of, old_objects)).isdisjoint(map(key_of, new_objects))
    return "no node or workload has the same name" if both_have_workloads and share_no_name else ""


def newer_evidence(earlier: RecordedState, current: RecordedState) -> str:
    """Return `TIME after TIME` if the supposedly earlier state is known to be the newer one, or an empty string."""
    earlier_time = _known_time(earlier)
    current_time = _known_time(current)
    if earlier_time and current_time and earlier_time > current_time:
        return f"{_timestamp(earlier_time)} after {_timestamp(current_time)}"
    return ""


def _known_time(state: RecordedState) -> float | None:
    """Return when a state was recorded, in seconds since the epoch, or None if that can only be estimated."""
    seconds, is_known, _ = input_time(state.objects, state.headers)
    return seconds if is_known else None


def _timestamp(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _is_redacted(state: RecordedState) -> bool:
    return any(header.redacted for header in state.headers)


def _uids(objects: Sequence[TopLevel]) -> set[str]:
    return {obj.metadata.uid for obj in objects if obj.metadata.uid}


def _nodes_and_workloads(state: RecordedState) -> list[TopLevel]:
    return [obj for kind in (Node, *WORKLOAD_TYPES) for obj in state.store.all(kind)]


def _has_workloads(state: RecordedState) -> bool:
    return any(state.store.has_any(kind) for kind in WORKLOAD_TYPES)
