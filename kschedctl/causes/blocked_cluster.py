"""The cluster in which workloads are blocked."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import cached_property
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.base import BlockedWorkload, named
from kschedctl.causes.owners import SettingOwners
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.stages.rollback import is_template_fault, running_replica_set, with_rollback
from kschedctl.causes.witnesses import Witnesses
from kschedctl.objects.json_patch import Operation
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.simulation.records import Records
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet


class BlockedCluster(Struct, frozen=True, dict=True):
    """The cluster in which workloads are blocked.

    Attributes:
        session: Its settled state.
        release: The manifests that were applied to it.
        records: What its components recorded.
        diagnose: Returns why the nodes reject another unbound pod of the session, if they do.
        describe: Returns the causes of other pods that the simulation has left without a node.
        can_roll_back: Returns whether a Deployment gets all its pods at the revision of a ReplicaSet.
        repair_fails: Returns whether a node agent still lacks pods with a patch.
        result: The simulation that settled it, if the command ran one.
    """

    session: Session
    release: ManifestSet | None
    records: Records
    diagnose: Callable[[PodRecord], BlockedWorkload | None]
    describe: Callable[[Sequence[TrackedPod]], Iterable[BlockedWorkload]]
    can_roll_back: Callable[[WorkloadKey, str], bool]
    repair_fails: Callable[[WorkloadKey, Operation], bool]
    result: SimulationResult | None = None

    @cached_property
    def _owners(self) -> SettingOwners:
        return SettingOwners(self.session, self.release)

    @cached_property
    def cache(self) -> dict[Hashable, Any]:
        """What the lists of several reports on this cluster share."""
        return {}

    def traced(self, entry: BlockedWorkload) -> BlockedWorkload:
        """Return an entry with the settings of its cause, each at its owner and any changed one first."""
        if isinstance(entry.cause, StageCause):
            entry = replace(entry, cause=self._with_rollback(entry.cause.in_cluster(entry, self)))
        entry = replace(entry, cause=entry.cause.without_failed_repair(self.repair_fails))
        settings = self._owners.trace(entry.cause.settings(), named(entry.workload), entry.pod)
        changed = Witnesses.of(self.session).changed_settings(entry, settings, self.session)
        return replace(entry, settings=list(dict.fromkeys([*map(self._owners.described, changed), *settings])))

    def _with_rollback(self, cause: StageCause) -> StageCause:
        """A release brings its own template, so only a question about the cluster gets a rollback."""
        if (self.release and self.release.objects) or not is_template_fault(cause.reason):
            return cause
        key = ("rollback", cause.workload)  # each of its failing pods has a cause
        if key not in self.cache:
            running = running_replica_set(cause.workload, self.records.store)
            passes = running is not None and self.can_roll_back(cause.workload, running)
            self.cache[key] = running if passes else None
        if (replica_set := self.cache[key]) is None:
            return cause
        words = with_rollback(cause.words, cause.workload, replica_set)
        return replace(cause, reason=replace(cause.reason, wording=words), tested_rollback=replica_set)
