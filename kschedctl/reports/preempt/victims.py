"""Build the victim entries of a `preempt` report."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta
from functools import cached_property

import numpy as np

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time, start_times
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.ownership import Ownership
from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES, WorkloadKey
from kschedctl.reports.preempt.model import BudgetCharge, Displaced, EvictedPod
from kschedctl.whatif.evaluation.preemption import PdbCharge
from kschedctl.whatif.evaluation.preemption_cascade import CascadeVictim

_NANOS_PER_SECOND = 1_000_000_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class PodAgeAndOwnerLookup:
    """Looks up pod ages and owners. `taken_at` is the snapshot time (RFC 3339), if known."""

    def __init__(self, cluster: ClusterState, taken_at: str | None) -> None:
        self._cluster = cluster
        self._taken_at = taken_at

    @cached_property
    def _ownership(self) -> Ownership:
        objects = self._cluster.objects
        return Ownership(workload for kind in WORKLOAD_TYPES for workload in objects.all(kind).values())

    @cached_property
    def age_reference(self) -> str | None:
        """The snapshot time, or else the latest pod start. None if neither is known."""
        if self._taken_at is not None and parse_start_time(self._taken_at) != NO_START_TIME:
            return self._taken_at
        pod_start_times = start_times(self._cluster, range(len(self._cluster.pods)))
        known_starts = pod_start_times[pod_start_times != NO_START_TIME]
        return _rfc3339(int(np.max(known_starts))) if len(known_starts) else None

    def age_seconds(self, pod: AdmittedPod) -> int | None:
        """Return a pod's age at the reference time, if known."""
        start_time_nanos = parse_start_time(pod.status.start_time)
        if self.age_reference is None or start_time_nanos == NO_START_TIME:
            return None
        return max(0, (parse_start_time(self.age_reference) - start_time_nanos) // _NANOS_PER_SECOND)

    def owner(self, pod: AdmittedPod) -> WorkloadKey | None:
        """Return a pod's top-level workload, or None if it has no controller."""
        if pod.source is None or pod.metadata.controller is None:
            return None
        return self._ownership.root_owner(pod.source)


def victim_report(
    pod_record: PodRecord, pod_lookup: PodAgeAndOwnerLookup, pdb_charges: Sequence[PdbCharge], *, breaks_budget: bool
) -> EvictedPod:
    """Build the entry for one victim."""
    pod = pod_record.pod
    return EvictedPod(
        namespace=pod_record.namespace,
        name=pod_record.name,
        node=pod.node_name,
        priority=pod_record.priority,
        owner=_owner_text(pod, pod_lookup),
        daemon=is_daemon_set_pod(pod),
        static=is_static_pod(pod),
        terminating=pod.is_terminating,
        start_time=pod.status.start_time,
        age_seconds=pod_lookup.age_seconds(pod),
        breaks_budget=breaks_budget,
        budgets=[
            BudgetCharge(
                namespace=pdb_charge.pdb.namespace,
                name=pdb_charge.pdb.name,
                allowed=pdb_charge.pdb.status.disruptions_allowed,
                number=pdb_charge.eviction_number,
                violated=pdb_charge.violates_pdb,
            )
            for pdb_charge in pdb_charges
        ],
    )


def cascade_victim_report(
    cascade_victim: CascadeVictim, pod_lookup: PodAgeAndOwnerLookup, profile_names: Collection[str] = ()
) -> Displaced:
    """Build the entry for a victim and, recursively, the pods that its replacement preempts."""
    pod_record = cascade_victim.pod
    scheduler_name = pod_record.pod.spec.scheduler_name
    return Displaced(
        namespace=pod_record.namespace,
        name=pod_record.name,
        priority=pod_record.priority,
        owner=_owner_text(pod_record.pod, pod_lookup),
        evicted_from=cascade_victim.origin,
        breaks_budget=cascade_victim.violates_pdb,
        fate=cascade_victim.outcome.value,
        node=cascade_victim.node,
        message=cascade_victim.message,
        keeps_claims=False,
        other_scheduler=scheduler_name if profile_names and scheduler_name not in profile_names else None,
        victims=[cascade_victim_report(victim, pod_lookup, profile_names) for victim in cascade_victim.victims],
    )


def _owner_text(pod: AdmittedPod, pod_lookup: PodAgeAndOwnerLookup) -> str | None:
    owner = pod_lookup.owner(pod)
    return None if owner is None else f"{owner.kind}/{owner.name}"


def _rfc3339(nanoseconds: int) -> str:
    utc_time = _EPOCH + timedelta(seconds=nanoseconds // _NANOS_PER_SECOND)
    return utc_time.strftime("%Y-%m-%dT%H:%M:%SZ")
