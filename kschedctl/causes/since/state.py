"""One state of a cluster, and whether another can be its past."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cached_property

from msgspec import Struct

from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.simulation.store import Store
from kschedctl.sources.completeness import PARTIAL_INPUT
from kschedctl.sources.input_time import input_time
from kschedctl.sources.snapshot import Header
from kschedctl.sources.stored_fields import stored_less
from kschedctl.sources.stored_kinds import ReleaseNumber, writer_release
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.workload import key_of


class RecordedState(Struct, frozen=True, dict=True):
    """The objects of a cluster at one time.

    Attributes:
        name: The input's name in messages.
        objects: Its objects.
        headers: Its origin.
        unknown_kinds: The kinds that it does not cover, although the cluster may have had such objects.
    """

    name: str
    objects: Sequence[TopLevel]
    headers: Sequence[Header] = ()
    unknown_kinds: frozenset[type[TopLevel]] = frozenset()

    @cached_property
    def store(self) -> Store:
        """Its objects, indexed."""
        return Store(self.objects)

    @cached_property
    def is_partial(self) -> bool:
        """Whether an object that it lacks may have existed."""
        return any(note.code in PARTIAL_INPUT for header in self.headers for note in header.notes)

    @cached_property
    def limiting_release(self) -> ReleaseNumber | None:
        """The release that wrote it, if that stored fewer fields than this one."""
        kinds = set(map(type, self.objects))
        release = min(filter(None, (writer_release(header, kinds) for header in self.headers)), default=None)
        return release if release and stored_less(release) else None


def other_cluster_evidence(earlier: RecordedState, current: RecordedState) -> str:
    """Say what shows that two states are of different clusters. A tunnel can change the server's address."""
    states = (earlier, current)
    if len({any(header.redacted for header in state.headers) for state in states}) > 1:
        return "only one of the two is redacted"
    old_uids, uids = ({obj.metadata.uid for obj in state.store.all(Namespace)} - {""} for state in states)
    if old_uids and uids:
        return "no namespace has the same UID" if old_uids.isdisjoint(uids) else ""
    old_objects, objects = (
        [obj for kind in (Node, *WORKLOAD_TYPES) for obj in state.store.all(kind)] for state in states
    )
    if ({obj.metadata.uid for obj in old_objects} - {""}) & {obj.metadata.uid for obj in objects}:
        return ""
    old_servers, servers = ({header.origin.server for header in state.headers} - {""} for state in states)
    if old_servers and servers:
        return f"it was taken from {min(old_servers)}" if old_servers.isdisjoint(servers) else ""
    have_workloads = all(any(state.store.has_any(kind) for kind in WORKLOAD_TYPES) for state in states)
    is_disjoint = set(map(key_of, old_objects)).isdisjoint(map(key_of, objects))
    return "no node or workload has the same name" if have_workloads and is_disjoint else ""


def newer_evidence(earlier: RecordedState, current: RecordedState) -> str:
    """Give both times if the state that should be earlier is not."""
    old_time, is_old_known, _ = input_time(earlier.objects, earlier.headers)
    time, is_known, _ = input_time(current.objects, current.headers)
    if not (is_old_known and is_known and old_time and time and old_time > time):
        return ""
    return " after ".join(f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}" for seconds in (old_time, time))
