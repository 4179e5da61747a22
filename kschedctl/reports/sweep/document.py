"""Lay out a `sweep` report: verdict, causes, then the heat map."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from kschedctl.objects.phrases import and_more, names_text, plural
from kschedctl.reports.document import (
    Block,
    Context,
    FactList,
    Headline,
    HeatCell,
    HeatMap,
    Only,
    ReportDocument,
)
from kschedctl.reports.head import cluster_facts, head
from kschedctl.reports.key_figures import sweep_key_figures
from kschedctl.reports.medium import FULL, Medium
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.sweep.model import SweepAxis, SweepReport, SweepTrial
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_PENDING: Final = "pending"
_EVICTIONS: Final = "evictions"
_DECIDERS: Final = ("weight", "schedulers", "versions", "seeds")
"""Axes that vary only the scheduler, so placements can be compared along them."""
_MOST_VALUES: Final = 6
_MAX_CAUSES: Final = 5
_NODE_NAME: Final = re.compile(r"[\w.-]+")
_NUMBER: Final = re.compile(r"[0-9]+")
_SHORT: Final = 40
_MOST_ROWS: Final = {Medium.TABLE: 20, Medium.MARKDOWN: 60}


def documents(reports: Iterable[SweepReport], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[SweepReport]) -> Iterator[str]:
    """Yield the axis values of each scenario that did not pass, for `-o name`."""
    for report in reports:
        for trial in report.trials:
            if not trial.passed:
                yield " ".join(trial.values)


def document(report: SweepReport, context: Context) -> ReportDocument:
    """Lay out one report."""
    layout = ReportDocument(
        Headline(_tone(report), _verdict(report)),
        lead=[report.description] if report.description else [],
        head=head(report, context.now),
        key_figures=sweep_key_figures(report),
        blocks=list(_blocks(report)),
        width=120,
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


def _verdict(report: SweepReport) -> str:
    total = plural(report.scenarios, "scenario")
    if report.passed is None:
        left = report.scenarios - report.resumed
        known = f", {left} left to run" if report.resumed else ""
        return f"{report.name}: {total}{known}"
    if report.passed:
        return f"{report.name}: " + ("1 scenario passed" if report.scenarios == 1 else f"all {total} passed")
    parts = []
    if failed := len(report.failed):
        parts.append(f"{failed} of {total} failed")
    if errors := len(report.errors):
        parts.append(f"{errors} of {total} could not be run")
    return f"{report.name}: {', '.join(parts)}"


def _blocks(report: SweepReport) -> Iterator[Block]:
    failed = sorted((trial for trial in report.trials if not trial.passed), key=_gravity)
    only_cause = bool(failed) and all(trial.only_already_pending for trial in failed)
    if most := max((trial.new_nodes or 0 for trial in report.trials), default=0):
        yield FactList.of([("new nodes", f"Autoscaling adds up to {plural(most, 'node')} in a scenario")])
    yield FactList.of([*_causes(report, failed), *cluster_facts(report.cluster, only_cause=only_cause)])
    if report.trials:
        if (heat := heat_map(report)) is not None:
            yield heat
        yield Only(FULL, lambda: _table(report))
        yield from _by_value(report, failed)
    yield FactList.of(_facts(report), apart=True)


def _gravity(trial: SweepTrial) -> tuple[bool, int, int]:
    return trial.error is None, -trial.left, -trial.evictions


def _causes(report: SweepReport, failed: Sequence[SweepTrial]) -> Iterator[tuple[str, str]]:
    """Yield the worst causes and their scenarios. Findings that differ only in numbers count as one cause."""
    causes: dict[tuple[str, ...], list[SweepTrial]] = {}
    for trial in failed:
        # kube-scheduler sorts reasons by their counts, so the order of the words is ignored as well.
        words = _NUMBER.sub("0", trial.error or trial.findings[0]).replace(",", "").split()
        causes.setdefault(tuple(sorted(words)), []).append(trial)
    for trials in list(causes.values())[:_MAX_CAUSES]:
        values = [
            f"{axis.name}: {_some(axis, {trial.values[index] for trial in trials})}"
            for index, axis in enumerate(report.axes)
        ]
        yield "cause", _why(trials[0])
        yield "affects", f"{plural(len(trials), 'scenario')} ({'; '.join(values)})"
    if len(causes) > _MAX_CAUSES:
        yield "note", f"{plural(len(causes) - _MAX_CAUSES, 'more cause')}, see -o wide"


def _some(axis: SweepAxis, mine: Collection[str]) -> str:
    """List some of an axis's values in axis order."""
    if len(mine) == len(axis.values) > 1:
        return f"all {len(mine)}"
    return names_text([one for one in axis.values if one in mine], _MOST_VALUES)


def _why(trial: SweepTrial) -> str:
    """Return the error or the first finding."""
    if trial.error is not None:
        return trial.error
    left = len(trial.findings) - 1
    return trial.findings[0] + (f" (and {plural(left, 'more finding')})" if left else "")


def _table(report: SweepReport) -> Table:
    autoscaled = any(trial.new_nodes is not None for trial in report.trials)
    columns = [
        *(Column(axis.name, CellKind.NAME_CUT, optional=len(axis.values) == 1) for axis in report.axes),
        Column("pods", CellKind.NUMBER),
        Column("pending", CellKind.NUMBER, alarming=True),
        Column("preempted", CellKind.NUMBER, optional=True),
        *([Column("new nodes", CellKind.NUMBER)] if autoscaled else []),
        Column("cpu", CellKind.NUMBER),
        Column("memory", CellKind.NUMBER),
        Column("findings"),
    ]

    def row(trial: SweepTrial) -> Row:
        loads = [f"{trial.load[name]:.0%}" if name in trial.load else "" for name in ("cpu", "memory")]
        wrong = trial.error or "; ".join(trial.findings)
        new_nodes = [trial.new_nodes or 0] if autoscaled else []
        return Row([*trial.values, trial.wanted, trial.left, trial.evictions, *new_nodes, *loads, wrong])

    return Table(columns, [row(trial) for trial in report.trials], noun="scenario")


def _by_value(report: SweepReport, bad: Sequence[SweepTrial]) -> Iterator[Block]:
    """Count failures by axis value, skipping axes on which they are evenly spread."""
    pairs = []
    for at, axis in enumerate(report.axes):
        counts = Counter(trial.values[at] for trial in bad)
        every = report.scenarios // len(axis.values)
        everywhere_alike = len(counts) == len(axis.values) and len(set(counts.values())) == 1
        if not counts or everywhere_alike:
            continue
        told = [f"{value} ({count} of {every})" for value, count in counts.most_common()]
        pairs.append((axis.name, and_more(told[:_MOST_VALUES], len(told))))
    if pairs:
        yield FactList.of(pairs, "failures by axis value")


def _facts(report: SweepReport) -> Iterator[tuple[str, str]]:
    for axis in report.axes:
        count = len(axis.values)
        yield "axis" if axis is report.axes[0] else "", f"{axis.name}: {_values(axis.values)} ({count})"
    if report.resumed:
        yield "resumed", f"{plural(report.resumed, 'scenario')} from saved results"
    kinds = len({trial.placements for trial in report.trials if trial.placements})
    if kinds and all(axis.kind in _DECIDERS for axis in report.axes):
        outcomes = plural(kinds, "distinct placement")
        yield "outcomes", f"{outcomes} in {plural(report.scenarios, 'scenario')}"
    sent = sum(trial.requests for trial in report.trials)
    for cost in report.extenders:
        yield (
            "extender",
            f"{cost.url}: about {cost.requests:,} requests, excluding preemption and retries",
        )
    if sent:
        yield "requests", f"{sent:,} were sent to extenders"


def _values(values: Sequence[str]) -> str:
    """List the values, or only the first and last if the list is long."""
    told = ", ".join(values)
    return told if len(told) <= _SHORT or len(values) < 3 else f"{values[0]} ... {values[-1]}"


def heat_map(report: SweepReport) -> HeatMap | None:
    """Plot the measure over two axes, taking the worst over any others. None if fewer than two vary."""
    chosen = _axes(report)
    if chosen is None:
        return None
    row, column = chosen
    measure = report.map.measure
    down, across = report.axes[row], report.axes[column]
    cells: dict[tuple[str, str], list[SweepTrial]] = {}
    for trial in report.trials:
        cells.setdefault((trial.values[row], trial.values[column]), []).append(trial)
    worst = max((_value(t, measure) for t in report.trials if t.error is None), default=0.0)
    others = [a.name for at, a in enumerate(report.axes) if at not in chosen and len(a.values) > 1]
    is_share = measure not in (_PENDING, _EVICTIONS)

    def cell(r: str, c: str) -> HeatCell:
        trials = cells[r, c]
        run = [trial for trial in trials if trial.error is None]
        tone = Tone.YES if all(trial.passed for trial in trials) else Tone.NO
        if not run:
            return HeatCell(1.0, "error", Tone.MIXED)
        value = max(_value(trial, measure) for trial in run)
        heat = value if is_share else value / worst if worst else 0.0
        text = f"{value:.0%}" if is_share else f"{value:.0f}"
        return HeatCell(min(max(heat, 0.0), 1.0), text, Tone.MIXED if len(run) < len(trials) else tone)

    title = {_PENDING: "unscheduled pods", _EVICTIONS: "preempted pods"}.get(measure, f"{measure} requested")
    return HeatMap(
        title + (f", maximum over {' and '.join(others)}" if others else ""),
        down.name,
        across.name,
        down.values,
        across.values,
        [[cell(r, c) for c in across.values] for r in down.values],
        limits=_MOST_ROWS,
    )


def _value(trial: SweepTrial, measure: str) -> float:
    if measure == _PENDING:
        return trial.left
    return trial.evictions if measure == _EVICTIONS else trial.load.get(measure, 0.0)


def _axes(report: SweepReport) -> tuple[int, int] | None:
    """Choose row and column axes: those requested, or else the longest, with the wider labels as rows."""
    names = [axis.name for axis in report.axes]
    asked = [names.index(name) if name in names else None for name in (report.map.rows, report.map.columns)]
    varying = [at for at, axis in enumerate(report.axes) if len(axis.values) > 1]
    free = sorted((at for at in varying if at not in asked), key=lambda at: -len(report.axes[at].values))
    row, column = asked
    if row is not None and column is not None:
        return row, column
    if row is not None or column is not None:
        if not free:
            return None
        return (row, free[0]) if row is not None else (free[0], column or 0)
    if len(free) < 2:
        return None
    wide = sorted(free[:2], key=lambda at: _width(report.axes[at]))
    return wide[1], wide[0]


def _width(axis: SweepAxis) -> int:
    return sum(len(value) + 2 for value in axis.values)
