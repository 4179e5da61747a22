"""The record of a trial, as reports have it for a fix and for an autoscaler's new nodes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.whatif.trial_record import Revision, TrialCause, TrialRecord


class CauseReport(ReportObject, frozen=True):
    """What blocks one revision of a workload."""

    workload: Annotated[str, doc("Namespace/Kind/name.")]
    revision: Annotated[
        Revision, doc("`deployed` for pods of the input and their replacements, else `new`. Empty if unknown.")
    ] = ""
    code: Annotated[str, doc("The cause's code, or `unschedulable` if it was not diagnosed. Empty if unknown.")] = ""


class TrialReport(ReportObject, frozen=True):
    """What a change does to the causes that it is for."""

    cleared: Annotated[list[CauseReport], doc("The causes that are gone with it.")] = []
    remaining: Annotated[list[CauseReport], doc("The causes with it, including those that it uncovers.")] = []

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


def _reports(causes: Iterable[TrialCause]) -> list[CauseReport]:
    rows = {(str(cause.workload), cause.revision, str(cause.code)) for cause in causes if cause.workload}
    return [CauseReport(*row) for row in sorted(rows)]
