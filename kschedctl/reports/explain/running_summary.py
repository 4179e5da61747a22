"""One screen for several running pods or healthy workloads."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.diagnostic.subject import ScreenSubject
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.pod_states import pod_label
from kschedctl.reports.explain.present import is_count_observed, lacks_pods
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder


def running_summary(reports: Sequence[Explanation]) -> tuple[ScreenSubject, Table]:
    """Return the headline and the table for reports that all have `running` or `state`."""
    table = TableBuilder(reports)
    is_unsettled = any(report.needs_attention for report in reports)
    if all(report.pod.workload is None for report in reports):
        result = _pods_text(reports)
        table.add(Column("pod", CellKind.NAME), lambda report: pod_label(report.pod))
        if any(report.state for report in reports):
            table.add(Column("state"), _state_name)
        if any(report.pod.running_on for report in reports):
            table.add(Column("runs on", CellKind.NAME_CUT), lambda report: report.pod.running_on or "")
            table.add(Column("if recreated", CellKind.NAME_CUT), lambda report: report.selected_node or "")
        subject = ScreenSubject(
            result=result,
            question="where the pods would go",
            is_qualified=is_unsettled,
            is_observed=not reports[0].cluster.changes,
        )
        return subject, Table(table.columns, table.rows, row_noun="pod")
    workloads = {workload_of_pod(report.pod): report.running for report in reports}
    complete_count = sum(running is None or running.ready >= (running.desired or 0) for running in workloads.values())
    table.add(Column("workload", CellKind.NAME), lambda report: pod_label(report.pod))
    table.add(Column("ready"), _ready_cell)
    table.add(Column("a new pod", CellKind.NAME_CUT), _new_pod_cell)
    result = f"{complete_count:,} of {len(workloads):,} workloads have all their pods ready"
    if any(report.state for report in reports):
        result = f"{complete_count:,} of {len(workloads):,} workloads lack no pod"
    if without_room := [workload_of_pod(report.pod).full_name for report in reports if _lacks_room(report)]:
        result += f", but one more pod of {format_names(without_room, 2)} would not fit"
    subject = ScreenSubject(
        result=result,
        question="whether their next pods can be scheduled",
        is_qualified=is_unsettled or any(report.verdict == "no" or lacks_pods(report) for report in reports),
        is_observed=not without_room and all(map(is_count_observed, reports)),
    )
    return subject, Table(table.columns, table.rows, row_noun="workload")


def _pods_text(reports: Sequence[Explanation]) -> str:
    states = Counter(map(_state_name, reports))
    if states.keys() <= {"running", "static"}:
        node_count = len({report.pod.running_on for report in reports})
        return f"{len(reports):,} pods run on {plural(node_count, 'node')}"
    return f"{len(reports):,} pods: {', '.join(f'{count:,} {name}' for name, count in states.most_common())}"


def _state_name(report: Explanation) -> str:
    return report.state.name if report.state else "running"


def _ready_cell(report: Explanation) -> str:
    if report.state is not None:
        return report.state.name
    running = report.running
    assert running is not None
    return str(running.ready) if running.desired is None else f"{running.ready}/{running.desired}"


def _new_pod_cell(report: Explanation) -> str:
    return "would not fit" if _lacks_room(report) else report.selected_node or ""


def _lacks_room(report: Explanation) -> bool:
    return report.verdict == "no" or report.has_no_headroom
