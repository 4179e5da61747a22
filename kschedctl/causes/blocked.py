"""The list of blocked workloads, for every command."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes import registry
from kschedctl.causes.base import BlockedWorkload, named
from kschedctl.causes.owners import SettingOwners
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.simulation.records import Records
from kschedctl.simulation.session import Session
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads.manifest_set import ManifestSet

_MAX_TRACED_PODS: Final = 100
"""Each pod without a controller is a workload, so a list can have thousands."""


class BlockedCluster(Struct, frozen=True, dict=True):
    """The cluster in which workloads are blocked.

    Attributes:
        session: Its settled state.
        release: The manifests that were applied to it.
        records: What its components recorded.
        diagnose: Returns why the nodes reject another unbound pod of the session, if they do.
        result: The simulation that settled it, if the command ran one.
    """

    session: Session
    release: ManifestSet | None
    records: Records
    diagnose: Callable[[PodRecord], BlockedWorkload | None]
    result: SimulationResult | None = None

    @cached_property
    def _owners(self) -> SettingOwners:
        return SettingOwners(self.session, self.release)

    def traced(self, entry: BlockedWorkload) -> BlockedWorkload:
        """Return an entry with the settings of its cause, each at its owner."""
        return replace(entry, settings=self._owners.trace(entry.cause.settings(), named(entry.workload), entry.pod))


def blocked_workloads(found: Iterable[BlockedWorkload], cluster: BlockedCluster) -> list[BlockedWorkload]:
    """Return what a command has found, in the same order, with the root causes and their settings."""
    entries = [
        cluster.traced(entry if index < _MAX_TRACED_PODS else replace(entry, pod=None))
        for index, entry in enumerate(found)
    ]
    for refine in registry.LIST_REFINERS:
        entries = refine(entries, cluster)
    return entries
