"""One screen for several running pods or healthy workloads."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.diagnostic.subject import ScreenSubject
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.pod_states import pod_label
from kschedctl.reports.table import CellKind, Column, Table, TableBuilder


def running_summary(reports: Sequence[Explanation]) -> tuple[ScreenSubject, Table]:
    """Return the headline and the table for reports that all have `running`."""
    table = TableBuilder(reports)
    if all(report.pod.workload is None for report in reports):
        node_count = len({report.pod.running_on for report in reports})
        result = f"{len(reports):,} pods run on {plural(node_count, 'node')}"
        table.add(Column("pod", CellKind.NAME), lambda report: pod_label(report.pod))
        table.add(Column("runs on", CellKind.NAME_CUT), lambda report: report.pod.running_on or "")
        table.add(Column("if recreated", CellKind.NAME_CUT), lambda report: report.selected_node or "")
        subject = ScreenSubject(result=result, question="where the pods would go")
        return subject, Table(table.columns, table.rows, row_noun="pod")
    workloads = {report.running.workload: report.running for report in reports if report.running}
    complete_count = sum(running.ready >= (running.desired or 0) for running in workloads.values())
    table.add(Column("workload", CellKind.NAME), lambda report: pod_label(report.pod))
    table.add(Column("ready"), _ready_cell)
    table.add(Column("a new pod", CellKind.NAME_CUT), _new_pod_cell)
    result = f"{complete_count:,} of {len(workloads):,} workloads have all their pods ready"
    if without_room := [workload_of_pod(report.pod).full_name for report in reports if report.verdict == "no"]:
        result += f", but one more pod of {format_names(without_room, 2)} would not fit"
    subject = ScreenSubject(
        result=result,
        question="whether their next pods can be scheduled",
        is_qualified=complete_count < len(workloads) or bool(without_room),
    )
    return subject, Table(table.columns, table.rows, row_noun="workload")


def _ready_cell(report: Explanation) -> str:
    running = report.running
    assert running is not None
    return str(running.ready) if running.desired is None else f"{running.ready}/{running.desired}"


def _new_pod_cell(report: Explanation) -> str:
    return "would not fit" if report.verdict == "no" else report.selected_node or ""
