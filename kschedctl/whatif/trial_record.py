"""The record of a trial: which causes a change clears, and which remain.

A searched fix, the test of some advice and an autoscaler's new nodes all have one. What a report says about the effect
of a change comes from it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal, NamedTuple

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.reporting.wording import Wording
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod, workload_reason

Revision = Literal["deployed", "new", ""]


class TrialCause(NamedTuple):
    """What blocks one revision of a workload. Without a `code`, it is only known that something does.

    A finding may be about no `workload`. Only a trial that diagnoses its causes has their `wording`.
    """

    workload: WorkloadKey | None
    revision: Revision = ""
    code: str = ""
    wording: Wording | None = None


class TrialRecord(NamedTuple):
    """The causes that a change was `sought_for`, and those `remaining` with it, which may be others."""

    sought_for: frozenset[TrialCause] = frozenset()
    remaining: frozenset[TrialCause] = frozenset()

    @property
    def cleared(self) -> frozenset[TrialCause]:
        """The causes that are known to be gone."""
        gone = self.sought_for - self.remaining
        return frozenset(cause for cause in gone if TrialCause(cause.workload) not in self.remaining)

    @property
    def uncovered(self) -> frozenset[TrialCause]:
        """The causes that only the change has brought to light, or brought about."""
        return self.remaining - self.sought_for

    @property
    def blocked(self) -> frozenset[WorkloadKey]:
        """The workloads that still have a cause."""
        return frozenset(cause.workload for cause in self.remaining if cause.workload)

    @property
    def helped(self) -> frozenset[WorkloadKey]:
        """The workloads that had a cause, and have none left."""
        return frozenset(cause.workload for cause in self.sought_for if cause.workload) - self.blocked

    def with_remaining(self, causes: Iterable[TrialCause], workloads: Iterable[WorkloadKey] = ()) -> TrialRecord:
        """Add what a further test has shown: some causes, and workloads that stay blocked for any."""
        known = self._replace(remaining=self.remaining.union(causes))
        return self._replace(remaining=known.remaining.union(map(TrialCause, set(workloads) - known.blocked)))


class CauseReport(ReportObject, frozen=True):
    """What blocks one revision of a workload."""

    workload: Annotated[str, doc("Namespace/Kind/name.")]
    revision: Annotated[
        Revision, doc("`deployed` for pods of the input and their replacements, else `new`. Empty if unknown.")
    ] = ""
    code: Annotated[str, doc("The cause's code, or `unschedulable` if it was not diagnosed. Empty if unknown.")] = ""


class TrialReport(ReportObject, frozen=True):
    """What a change does to the causes that it is for."""

    cleared: Annotated[tuple[CauseReport, ...], doc("The causes that are gone with it.")] = ()
    remaining: Annotated[tuple[CauseReport, ...], doc("The causes with it, including those that it uncovers.")] = ()

    @classmethod
    def of(cls, record: TrialRecord) -> TrialReport:
        """Report a record."""
        return cls(_reports(record.cleared), _reports(record.remaining))

    def has_other_cause(self, workload: str) -> bool:
        """Return whether a workload is rid of its causes, and is blocked by another kind."""
        cleared, remaining = (
            {cause.code for cause in causes if cause.workload == workload} for causes in (self.cleared, self.remaining)
        )
        return bool(cleared) and "" not in cleared | remaining and cleared.isdisjoint(remaining)


def _reports(causes: Iterable[TrialCause]) -> tuple[CauseReport, ...]:
    rows = {(str(cause.workload), cause.revision, str(cause.code)) for cause in causes if cause.workload}
    return tuple(CauseReport(*row) for row in sorted(rows))


def revision_of(pod: TrackedPod) -> Revision:
    """Return whether the input has a pod or the one that it replaces, or else a manifest or a change creates it."""
    return "new" if pod.origin is PodOrigin.NEW or pod.follows_rollout else "deployed"


def causes_of_pods(unscheduled: Iterable[TrackedPod]) -> frozenset[TrialCause]:
    """Return what blocks each revision among some pods at the earliest stage."""
    groups = group_pairs((TrialCause(pod.workload, revision_of(pod)), pod) for pod in unscheduled)
    reasons = ((cause, workload_reason(pods)) for cause, pods in groups.items())
    return frozenset(cause._replace(code=str(reason.code)) if reason else cause for cause, reason in reasons)
