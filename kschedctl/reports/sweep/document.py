"""Lay out a `sweep` report: verdict, causes, then the heat map."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from kschedctl.objects.phrases import format_names, join_with_remainder, plural
from kschedctl.reports.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    HeatCell,
    HeatMap,
    MediaSpecificBlock,
    ReportDocument,
)
from kschedctl.reports.header import cluster_facts, header_line
from kschedctl.reports.key_figures import sweep_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import FULL_MEDIA, OutputMedium
from kschedctl.reports.sweep.model import SweepAxis, SweepReport, SweepTrial
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_PENDING: Final = "pending"
_EVICTIONS: Final = "evictions"
_SCHEDULER_AXES: Final = ("weight", "schedulers", "versions", "seeds")
"""Axes that vary only the scheduler, so placements can be compared along them."""
_MAX_VALUES: Final = 6
_MAX_CAUSES: Final = 5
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
    layout = ReportDocument(
        Headline(_tone(report), _verdict_text(report)),
        lead_lines=[report.description] if report.description else [],
        header_line=header_line(report, context.now),
        key_figures=sweep_key_figures(report),
        blocks=list(_blocks(report)),
        min_width=120,
        nodes=_lost_nodes(report),
    )
    return with_findings(layout, report.cluster.caveats)


def _lost_nodes(report: SweepReport) -> list[NamedNode]:
    values = (value for axis in report.axes if axis.kind == "loseNodes" for value in axis.values)
    return [
        NamedNode(name) for name in sorted({name for value in values for name in _NODE_NAME.findall(value)})
    ]


def _tone(report: SweepReport) -> Tone:
    if report.passed is None:
        return Tone.PLAIN
    if report.passed:
        return Tone.YES
    return Tone.NO if report.failed else Tone.MIXED


def _verdict_text(report: SweepReport) -> str:
    total = plural(report.scenarios, "scenario")
    if report.passed is None:
        remaining = report.scenarios - report.resumed
        remaining_text = f", {remaining} left to run" if report.resumed else ""
        return f"{report.name}: {total}{remaining_text}"
    if report.passed:
        return f"{report.name}: " + ("1 scenario passed" if report.scenarios == 1 else f"all {total} passed")
    parts = []
    if failed := len(report.failed):
        parts.append(f"{failed} of {total} failed")
    if errors := len(report.errors):
        parts.append(f"{errors} of {total} could not be run")
    return f"{report.name}: {', '.join(parts)}"


def _blocks(report: SweepReport) -> Iterator[Block]:
    failed = sorted((trial for trial in report.trials if not trial.passed), key=_severity_key)
    is_only_cause = bool(failed) and all(trial.only_already_pending for trial in failed)
    if max_new_nodes := max((trial.new_nodes or 0 for trial in report.trials), default=0):
        yield FactList.from_pairs(
            [("new nodes", f"Autoscaling adds up to {plural(max_new_nodes, 'node')} in a scenario")]
        )
    yield FactList.from_pairs(
        [*_cause_rows(report, failed), *cluster_facts(report.cluster, is_only_cause=is_only_cause)]
    )
    if report.trials:
        if (heat := heat_map(report)) is not None:
            yield heat
        yield MediaSpecificBlock(FULL_MEDIA, lambda: _scenarios_table(report))
        yield from _failures_by_axis_value(report, failed)
    yield FactList.from_pairs(_note_rows(report), is_separate=True)


def _severity_key(trial: SweepTrial) -> tuple[bool, int, int]:
    return trial.error is None, -trial.left, -trial.evictions


def _cause_rows(report: SweepReport, failed: Sequence[SweepTrial]) -> Iterator[tuple[str, str]]:
    """Yield the worst causes and their scenarios. Findings that differ only in numbers count as one cause."""
    causes: dict[tuple[str, ...], list[SweepTrial]] = {}
    for trial in failed:
        # kube-scheduler sorts reasons by their counts, so the order of the words is ignored as well.
        words = _NUMBER.sub("0", trial.error or trial.findings[0]).replace(",", "").split()
        causes.setdefault(tuple(sorted(words)), []).append(trial)
    for trials in list(causes.values())[:_MAX_CAUSES]:
        values = [
            f"{axis.name}: {_axis_values_text(axis, {trial.values[index] for trial in trials})}"
            for index, axis in enumerate(report.axes)
        ]
        yield "cause", _failure_text(trials[0])
        yield "affects", f"{plural(len(trials), 'scenario')} ({'; '.join(values)})"
    if len(causes) > _MAX_CAUSES:
        yield "note", f"{plural(len(causes) - _MAX_CAUSES, 'more cause')}, see -o wide"


def _axis_values_text(axis: SweepAxis, selected: Collection[str]) -> str:
    """List some of an axis's values in axis order."""
    if len(selected) == len(axis.values) > 1:
        return f"all {len(selected)}"
    return format_names([value for value in axis.values if value in selected], _MAX_VALUES)


def _failure_text(trial: SweepTrial) -> str:
    """Return the error or the first finding."""
    if trial.error is not None:
        return trial.error
    other_findings = len(trial.findings) - 1
    return trial.findings[0] + (f" (and {plural(other_findings, 'more finding')})" if other_findings else "")


def _scenarios_table(report: SweepReport) -> Table:
    autoscaled = any(trial.new_nodes is not None for trial in report.trials)
    columns = [
        *(Column(axis.name, CellKind.NAME_CUT, optional=len(axis.values) == 1) for axis in report.axes),
        Column("pods", CellKind.NUMBER),
        Column("pending", CellKind.NUMBER, highlight_nonzero=True),
        Column("preempted", CellKind.NUMBER, optional=True),
        *([Column("new nodes", CellKind.NUMBER)] if autoscaled else []),
        Column("cpu", CellKind.NUMBER),
        Column("memory", CellKind.NUMBER),
        Column("findings"),
    ]

    def row(trial: SweepTrial) -> Row:
        loads = [f"{trial.load[name]:.0%}" if name in trial.load else "" for name in ("cpu", "memory")]
        failure_text = trial.error or "; ".join(trial.findings)
        new_nodes = [trial.new_nodes or 0] if autoscaled else []
        return Row(
            [*trial.values, trial.wanted, trial.left, trial.evictions, *new_nodes, *loads, failure_text]
        )

    return Table(columns, [row(trial) for trial in report.trials], row_noun="scenario")


def _failures_by_axis_value(report: SweepReport, failed: Sequence[SweepTrial]) -> Iterator[Block]:
    """Count failures by axis value, skipping axes on which they are evenly spread."""
    pairs = []
    for axis_index, axis in enumerate(report.axes):
        counts = Counter(trial.values[axis_index] for trial in failed)
        scenarios_per_value = report.scenarios // len(axis.values)
        is_evenly_spread = len(counts) == len(axis.values) and len(set(counts.values())) == 1
        if not counts or is_evenly_spread:
            continue
        texts = [f"{value} ({count} of {scenarios_per_value})" for value, count in counts.most_common()]
        pairs.append((axis.name, join_with_remainder(texts[:_MAX_VALUES], len(texts))))
    if pairs:
        yield FactList.from_pairs(pairs, "failures by axis value")


def _note_rows(report: SweepReport) -> Iterator[tuple[str, str]]:
    for axis in report.axes:
        count = len(axis.values)
        yield "axis" if axis is report.axes[0] else "", f"{axis.name}: {_values_text(axis.values)} ({count})"
    if report.resumed:
        yield "resumed", f"{plural(report.resumed, 'scenario')} from saved results"
    distinct_placements = len({trial.placements for trial in report.trials if trial.placements})
    if distinct_placements and all(axis.kind in _SCHEDULER_AXES for axis in report.axes):
        outcomes = plural(distinct_placements, "distinct placement")
        yield "outcomes", f"{outcomes} in {plural(report.scenarios, 'scenario')}"
    request_count = sum(trial.requests for trial in report.trials)
    for cost in report.extenders:
        yield (
            "extender",
            f"{cost.url}: about {cost.requests:,} requests, excluding preemption and retries",
        )
    if request_count:
        yield "requests", f"{request_count:,} were sent to extenders"


def _values_text(values: Sequence[str]) -> str:
    """List the values, or only the first and last if the list is long."""
    text = ", ".join(values)
    return text if len(text) <= _MAX_LIST_WIDTH or len(values) < 3 else f"{values[0]} ... {values[-1]}"


def heat_map(report: SweepReport) -> HeatMap | None:
    """Plot the measure over two axes, taking the worst over any others. None if fewer than two vary."""
    axis_pair = _choose_map_axes(report)
    if axis_pair is None:
        return None
    row, column = axis_pair
    metric = report.map.measure
    row_axis, column_axis = report.axes[row], report.axes[column]
    cells: dict[tuple[str, str], list[SweepTrial]] = {}
    for trial in report.trials:
        cells.setdefault((trial.values[row], trial.values[column]), []).append(trial)
    worst = max((_metric_value(t, metric) for t in report.trials if t.error is None), default=0.0)
    other_axes = [
        a.name
        for axis_index, a in enumerate(report.axes)
        if axis_index not in axis_pair and len(a.values) > 1
    ]
    is_share = metric not in (_PENDING, _EVICTIONS)

    def cell(row_value: str, column_value: str) -> HeatCell:
        trials = cells[row_value, column_value]
        completed = [trial for trial in trials if trial.error is None]
        tone = Tone.YES if all(trial.passed for trial in trials) else Tone.NO
        if not completed:
            return HeatCell(1.0, "error", Tone.MIXED)
        value = max(_metric_value(trial, metric) for trial in completed)
        heat = value if is_share else value / worst if worst else 0.0
        text = f"{value:.0%}" if is_share else f"{value:.0f}"
        return HeatCell(min(max(heat, 0.0), 1.0), text, Tone.MIXED if len(completed) < len(trials) else tone)

    title = {_PENDING: "unscheduled pods", _EVICTIONS: "preempted pods"}.get(metric, f"{metric} requested")
    return HeatMap(
        title + (f", maximum over {' and '.join(other_axes)}" if other_axes else ""),
        row_axis.name,
        column_axis.name,
        row_axis.values,
        column_axis.values,
        [
            [cell(row_value, column_value) for column_value in column_axis.values]
            for row_value in row_axis.values
        ],
        limits=_ROW_LIMITS,
    )


def _metric_value(trial: SweepTrial, metric: str) -> float:
    if metric == _PENDING:
        return trial.left
    return trial.evictions if metric == _EVICTIONS else trial.load.get(metric, 0.0)


def _choose_map_axes(report: SweepReport) -> tuple[int, int] | None:
    """Choose row and column axes: those requested, or else the longest, with the wider labels as rows."""
    names = [axis.name for axis in report.axes]
    requested = [
        names.index(name) if name in names else None for name in (report.map.rows, report.map.columns)
    ]
    varying = [axis_index for axis_index, axis in enumerate(report.axes) if len(axis.values) > 1]
    unassigned = sorted(
        (axis_index for axis_index in varying if axis_index not in requested),
        key=lambda axis_index: -len(report.axes[axis_index].values),
    )
    row, column = requested
    if row is not None and column is not None:
        return row, column
    if row is not None or column is not None:
        if not unassigned:
            return None
        return (row, unassigned[0]) if row is not None else (unassigned[0], column or 0)
    if len(unassigned) < 2:
        return None
    by_width = sorted(unassigned[:2], key=lambda axis_index: _label_width(report.axes[axis_index]))
    return by_width[1], by_width[0]


def _label_width(axis: SweepAxis) -> int:
    return sum(len(value) + 2 for value in axis.values)
