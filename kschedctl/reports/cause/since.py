"""Show the result of `--since` in the views that leave out other notes."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.cause.settings import setting_rows
from kschedctl.reports.verdicts import caveat_facts


def since_rows(reports: Sequence[DiagnosedReport]) -> list[tuple[str, str]]:
    """Return the changes that block workloads, and then why none was found for others."""
    notes = dict.fromkeys(note for report in reports for note in report.findings if note.code.startswith("since-"))
    explained = {workload for note in notes if note.settings for workload in note.objects}
    blocked = [entry for report in reports for entry in report.blocked_workloads if entry.workload in explained]
    return [*setting_rows(blocked), *caveat_facts(note for note in notes if not note.settings)]
