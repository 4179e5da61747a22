"""The total, the table and the key figures of `check`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.check import sentences
from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.reports.check.rows import RiskRow
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.diagnostic import CloserLook
from kschedctl.reports.layout.document import KeyFigure
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import Cell, CellKind, Column, Row, Table, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.whatif.risks.effects import DisruptionKind

_MAX_CLAUSES: Final = 2
_MAX_NAMED_ROW: Final = 12
"""Among more victims of timing, the name of the first says nothing."""
_NAMES_WIDTH: Final = 24
"""With more, the causes would wrap at 80 columns."""


def total(report: Check, rows: Sequence[RiskRow]) -> str:
    """Count what is stuck now, and what has the most urgent effects."""
    by_effect = _by_effect(rows)[:_MAX_CLAUSES]
    clauses: list[str] = []
    for same in by_effect:
        count = _workload_count(same)
        subject = str(count) if clauses else f"{count} of {plural(len(report.workloads), 'workload')}"
        occasion = "" if clauses and _occasion(same) == _occasion(by_effect[0]) else _occasion(same)
        clauses.append(f"{subject} {sentences.predicate(same[0].first, count)}{occasion}")
    last = by_effect[-1][0].first
    if clauses[1:] and _lacks_spare_node(last) and not last.fails(report.fail_on):
        pools = {row.first.pool for row in rows if _lacks_spare_node(row.first)}
        subject = f"{len(pools)} pools" if len(pools) > 1 else f"pool {last.pool}"
        clauses[-1] = f"{subject} cannot lose a node"
    return ", and ".join(clauses)


def _by_effect(rows: Sequence[RiskRow]) -> list[list[RiskRow]]:
    return grouped(sorted(rows, key=lambda row: row.first.event is not DisruptionKind.NOW), lambda row: row.effect)


def _workload_count(rows: Iterable[RiskRow]) -> int:
    return len({risk.workload for row in rows for risk in row.risks})


def _occasion(rows: Sequence[RiskRow]) -> str:
    """Name the event that some rows share, unless their effect implies it."""
    is_implied = rows[0].first.event in (DisruptionKind.NOW, DisruptionKind.DRAIN)
    return "" if is_implied or len({row.event for row in rows}) > 1 else f" after a {rows[0].event}"


def _lacks_spare_node(risk: WorkloadRisk) -> bool:
    return risk.event is DisruptionKind.NODE_LOSS and risk.likelihood != "possible" and bool(risk.pool)


def risk_table(report: Check, rows: Sequence[RiskRow], min_names: int = 1) -> Table:
    """Lay out the rows. If only some fail the check, a mark says which."""
    columns = [Column("event", CellKind.NAME), Column("effect", CellKind.NAME), Column("workloads"), Column("cause")]
    has_marks = len({_tone(report, row.first) for row in rows}) > 1

    def cells(row: RiskRow) -> list[Cell]:
        effect = effect_cell(report, row.first)
        start: list[Cell] = [effect.tone, row.event, effect.text] if has_marks else [row.event, effect]
        return [*start, _names(row, min_names), row.cause]

    mark_columns = [Column("", CellKind.NAME)] if has_marks else []
    return Table([*mark_columns, *columns], [Row(cells(row)) for row in rows], "row", UNLIMITED)


def _names(row: RiskRow, min_names: int) -> str:
    names = [short_name(risk.workload) for risk in row.risks]
    if len(names) > _MAX_NAMED_ROW and min_names == 1 and row.first.likelihood != "certain":
        return plural(len(names), "workload")
    count = max(sum(width <= _NAMES_WIDTH for width in accumulate(len(f"{name}, ") for name in names)), min_names)
    return ", ".join(names[:count]) + (f" +{len(names) - count}" if names[count:] else "")


def effect_cell(report: Check, risk: WorkloadRisk) -> TonedCell:
    """Color an effect by whether it fails the check."""
    return TonedCell(sentences.effect_label(risk), _tone(report, risk))


def _tone(report: Check, risk: WorkloadRisk) -> Tone:
    return Tone.NO if risk.fails(report.fail_on) else Tone.MIXED


def explanations(report: Check, rows: Sequence[RiskRow]) -> Iterator[str]:
    """Say what the table means by "likely" and "may", and how many workloads it omits."""
    omitted = len({risk.workload for risk in report.risks if risk.is_open}) - _workload_count(rows)
    if omitted:
        yield f"Timing decides which pods stay pending, and may affect {plural(omitted, 'more workload')}."
    elif any(row.first.likelihood != "certain" for row in rows):
        yield "Timing decides which pods stay pending."
    if down := sentences.worst_by_workload(report.down_by_design):
        yield f"The table omits {plural(len(down), 'workload')} that would stay down by design."


def closer_look(report: Check, rows: Sequence[RiskRow]) -> CloserLook | None:
    """Offer to check the namespace of the first row, if the report has others."""
    namespace = rows[0].first.workload.namespace
    if not namespace or all(entry.workload.namespace == namespace for entry in report.workloads):
        return None
    return CloserLook(follow_up_command(["check", "-n", namespace], report.cluster), "For one namespace")


def key_figures(report: Check) -> Iterator[KeyFigure]:
    """Count the workloads, and those that are stuck or at risk."""
    yield KeyFigure("Workloads", str(len(report.workloads)))
    at_risk = sentences.worst_by_workload(risk for risk in report.risks if risk.is_open)
    for same in grouped(at_risk, lambda risk: risk.event is DisruptionKind.NOW):
        label = "Stuck now" if same[0].event is DisruptionKind.NOW else "At risk"
        yield KeyFigure(label, str(len(same)), _tone(report, same[0]))
    if down := sentences.worst_by_workload(report.down_by_design):
        yield KeyFigure("Down by design", str(len(down)), Tone.MIXED)
