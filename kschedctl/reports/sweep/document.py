"""Lay out a `sweep` report: the diagnostic, then the heat map."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.text.phrases import (
    format_names,
    join_with_remainder,
    plural,
)
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    FactList,
    HeatCell,
    HeatMap,
    KeyFigure,
    MediaSpecificBlock,
    ReportDocument,
)
from kschedctl.reports.layout.key_figures import scenario_figures
from kschedctl.reports.layout.node_names import NamedNode
from kschedctl.reports.layout.output_media import FULL_MEDIA, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.sweep.model import SweepAxis, SweepReport, SweepTrial
from kschedctl.reports.sweep.subject import failure_text, sweep_subject, worst_first
from kschedctl.reports.wording.header import already_pending_facts, header_line

_PENDING: Final = "pending"
_EVICTIONS: Final = "evictions"
_SCHEDULER_AXES: Final = ("weight", "schedulers", "versions", "seeds")
"""Axes that vary only the scheduler, so placements can be compared along them."""
_MAX_VALUES: Final = 6
_NODE_NAME: Final = re.compile(r"[\w.-]+")
_NUMBER: Final = re.compile(r"[0-9]+")
_MAX_LIST_WIDTH: Final = 40
_ROW_LIMITS: Final = {OutputMedium.TABLE: 20, OutputMedium.MARKDOWN: 60}


def documents(reports: Iterable[SweepReport], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[SweepReport]) -> Iterator[str]:
    """Yield the axis values of each scenario that did not pass, for `-o name`."""
    for report in reports:
        for trial in report.trials:
            if not trial.passed:
                yield " ".join(trial.values)


def document(report: SweepReport, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    report_document = ReportDocument(
        header_line=header_line(report, context.now),
        key_figures=sweep_key_figures(report),
        blocks=list(_blocks(report)),
        screen_blocks=list(_screen_blocks(report)),
        min_width=120,
        nodes=_lost_nodes(report),
    )
    report_document = with_diagnostic(report_document, sweep_subject(report), Answer.of(report), context)
    if (report.trials and report.all_scenarios_pass) or report.failed:
        return report_document
    # No scenario has failed, but some or all were not run.
    tone = Tone.PLAIN if report.passed is None else Tone.MIXED
    return replace(report_document, verdict=replace(report_document.verdict, tone=tone))


def _screen_blocks(report: SweepReport) -> Iterator[Block]:
    if report.trials and (heat_map_block := heat_map(report)) is not None:
        yield heat_map_block
    elif failed_trials := worst_first(report):
        yield _scenarios_table(report, failed_trials, with_findings=False)
    if report.all_scenarios_pass:
        yield FactList.from_pairs(_note_rows(report), is_separate=True)


def _lost_nodes(report: SweepReport) -> list[NamedNode]:
    values = (value for axis in report.axes if axis.kind == "loseNodes" for value in axis.values)
    return [NamedNode(name) for name in sorted({name for value in values for name in _NODE_NAME.findall(value)})]


def _blocks(report: SweepReport) -> Iterator[Block]:
    failed_trials = worst_first(report)
    yield FactList.from_pairs([*_failure_rows(report, failed_trials), *already_pending_facts(report.cluster)])
    if report.trials:
        if (heat_map_block := heat_map(report)) is not None:
            yield heat_map_block
        yield MediaSpecificBlock(FULL_MEDIA, lambda: _scenarios_table(report, report.trials))
        yield from _failures_by_axis_value(report, failed_trials)
    yield FactList.from_pairs(_note_rows(report), is_separate=True)


def _failure_rows(report: SweepReport, failed_trials: Sequence[SweepTrial]) -> Iterator[tuple[str, str]]:
    """Yield the findings and their scenarios, worst first. Those that differ only in numbers count as one."""
    trials_by_cause: dict[tuple[str, ...], list[SweepTrial]] = {}
    for trial in failed_trials:
        # kube-scheduler sorts reasons by their counts, so the order of the words is ignored as well.
        failure_words = _NUMBER.sub("0", trial.error or trial.findings[0]).replace(",", "").split()
        trials_by_cause.setdefault(tuple(sorted(failure_words)), []).append(trial)
    for trials in trials_by_cause.values():
        affected_axis_texts = [
            f"{axis.name}: {_axis_values_text(axis, {trial.values[index] for trial in trials})}"
            for index, axis in enumerate(report.axes)
        ]
        affected_text = f"{plural(len(trials), 'scenario')} ({'; '.join(affected_axis_texts)})"
        yield "failure", f"{failure_text(trials[0])}. Affects {affected_text}"


def _axis_values_text(axis: SweepAxis, selected_values: Collection[str]) -> str:
    """List some of an axis's values in axis order."""
    if len(selected_values) == len(axis.values) > 1:
        return f"all {len(selected_values)}"
    return format_names([value for value in axis.values if value in selected_values], _MAX_VALUES)


def _scenarios_table(report: SweepReport, trials: Sequence[SweepTrial], *, with_findings: bool = True) -> Table:
    is_autoscaled = any(trial.new_nodes is not None for trial in report.trials)
    axis_columns = [Column(axis.name, CellKind.NAME_CUT, optional=len(axis.values) == 1) for axis in report.axes]
    table = TableBuilder(trials)
    table.add_several(axis_columns, lambda trial: trial.values)
    table.add(Column("pods", CellKind.NUMBER), lambda trial: trial.wanted)
    table.add(Column("pending", CellKind.NUMBER, highlight_nonzero=True), lambda trial: trial.left)
    table.add(Column("preempted", CellKind.NUMBER, optional=True), lambda trial: trial.evictions)
    table.add(Column("new nodes", CellKind.NUMBER), lambda trial: trial.new_nodes or 0, when=is_autoscaled)
    table.add_several(
        [Column("cpu", CellKind.NUMBER), Column("memory", CellKind.NUMBER)],
        lambda trial: [f"{trial.load[name]:.0%}" if name in trial.load else "" for name in ("cpu", "memory")],
    )
    table.add(Column("findings"), lambda trial: trial.error or "; ".join(trial.findings), when=with_findings)
    return Table(table.columns, table.rows, row_noun="scenario")


def _failures_by_axis_value(report: SweepReport, failed_trials: Sequence[SweepTrial]) -> Iterator[Block]:
    """Count failures by axis value, skipping axes on which they are evenly spread."""
    axis_rows = []
    for axis_index, axis in enumerate(report.axes):
        failures_by_value = Counter(trial.values[axis_index] for trial in failed_trials)
        scenarios_per_value = report.scenarios // len(axis.values)
        is_evenly_spread = len(failures_by_value) == len(axis.values) and len(set(failures_by_value.values())) == 1
        if not failures_by_value or is_evenly_spread:
            continue
        value_texts = [
            f"{value} ({count} of {scenarios_per_value})" for value, count in failures_by_value.most_common()
        ]
        axis_rows.append((axis.name, join_with_remainder(value_texts[:_MAX_VALUES], len(value_texts))))
    if axis_rows:
        yield FactList.from_pairs(axis_rows, "failures by axis value")


def _note_rows(report: SweepReport) -> Iterator[tuple[str, str]]:
    for axis in report.axes:
        value_count = len(axis.values)
        yield ("axis" if axis is report.axes[0] else "", f"{axis.name}: {_values_text(axis.values)} ({value_count})")
    if report.resumed:
        yield "resumed", f"{plural(report.resumed, 'scenario')} from saved results"
    distinct_placements = len({trial.placements for trial in report.trials if trial.placements})
    if distinct_placements and all(axis.kind in _SCHEDULER_AXES for axis in report.axes):
        placements_text = plural(distinct_placements, "distinct placement")
        yield "outcomes", f"{placements_text} in {plural(report.scenarios, 'scenario')}"
    request_count = sum(trial.requests for trial in report.trials)
    for cost in report.extenders:
        yield "extender", f"{cost.url}: about {cost.requests:,} requests, excluding preemption and retries"
    if request_count:
        yield "requests", f"{request_count:,} were sent to extenders"


def _values_text(axis_values: Sequence[str]) -> str:
    """List the values, or only the first and last if the list is long."""
    joined_values = ", ".join(axis_values)
    if len(joined_values) <= _MAX_LIST_WIDTH or len(axis_values) < 3:
        return joined_values
    return f"{axis_values[0]} ... {axis_values[-1]}"


def heat_map(report: SweepReport) -> HeatMap | None:
    """Plot the measure over two axes, taking the worst over any others. None if fewer than two vary."""
    axis_pair = _choose_map_axes(report)
    if axis_pair is None:
        return None
    row_axis_index, column_axis_index = axis_pair
    metric = report.map.measure
    row_axis = report.axes[row_axis_index]
    column_axis = report.axes[column_axis_index]
    trials_by_cell: dict[tuple[str, str], list[SweepTrial]] = {}
    for trial in report.trials:
        trials_by_cell.setdefault((trial.values[row_axis_index], trial.values[column_axis_index]), []).append(trial)
    worst_metric = max((_metric_value(trial, metric) for trial in report.trials if trial.error is None), default=0.0)
    other_axes = [
        axis.name for index, axis in enumerate(report.axes) if index not in axis_pair and len(axis.values) > 1
    ]
    is_share = metric not in (_PENDING, _EVICTIONS)

    def heat_cell(row_value: str, column_value: str) -> HeatCell:
        trials = trials_by_cell[row_value, column_value]
        completed = [trial for trial in trials if trial.error is None]
        tone = Tone.YES if all(trial.passed for trial in trials) else Tone.NO
        if not completed:
            return HeatCell(1.0, "error", Tone.MIXED)
        worst_in_cell = max(_metric_value(trial, metric) for trial in completed)
        heat = worst_in_cell if is_share else worst_in_cell / worst_metric if worst_metric else 0.0
        cell_text = f"{worst_in_cell:.0%}" if is_share else f"{worst_in_cell:.0f}"
        return HeatCell(min(max(heat, 0.0), 1.0), cell_text, Tone.MIXED if len(completed) < len(trials) else tone)

    title = {_PENDING: "unscheduled pods", _EVICTIONS: "preempted pods"}.get(metric, f"{metric} requested")
    return HeatMap(
        title + (f", maximum over {' and '.join(other_axes)}" if other_axes else ""),
        row_axis.name,
        column_axis.name,
        row_axis.values,
        column_axis.values,
        [[heat_cell(row_value, column_value) for column_value in column_axis.values] for row_value in row_axis.values],
        limits=_ROW_LIMITS,
    )


def _metric_value(trial: SweepTrial, metric: str) -> float:
    if metric == _PENDING:
        return trial.left
    return trial.evictions if metric == _EVICTIONS else trial.load.get(metric, 0.0)


def _choose_map_axes(report: SweepReport) -> tuple[int, int] | None:
    """Choose row and column axes: those requested, or else the longest, with the wider labels as rows."""
    axis_names = [axis.name for axis in report.axes]
    requested = [
        axis_names.index(name) if name in axis_names else None for name in (report.map.rows, report.map.columns)
    ]
    unassigned = [index for index, axis in enumerate(report.axes) if len(axis.values) > 1 and index not in requested]
    unassigned.sort(key=lambda index: -len(report.axes[index].values))
    if requested == [None, None]:
        label_widths = [sum(len(value) + 2 for value in axis.values) for axis in report.axes]
        longest_axes = sorted(unassigned[:2], key=lambda index: label_widths[index])
        return (longest_axes[1], longest_axes[0]) if len(longest_axes) == 2 else None
    longest_axis = next(iter(unassigned), None)
    rows, columns = (longest_axis if index is None else index for index in requested)
    return None if rows is None or columns is None else (rows, columns)


def sweep_key_figures(report: SweepReport) -> list[KeyFigure]:
    """Count scenarios by result, unless this is a dry run."""
    if report.passed is None:
        return []
    passed = sum(trial.passed for trial in report.trials)
    return scenario_figures(report.scenarios, passed=passed, failed=len(report.failed), errors=len(report.errors))
