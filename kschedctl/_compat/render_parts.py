"""The functions of `kschedctl.reports.render` that drew part of a report, on top of document blocks.

Terminal parts are rich renderables for `render_to_string`. Their layout is that of the current reports.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.reports.capacity.model import Capacity
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.explain import document as explain
from kschedctl.reports.explain import screen_tables
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.pending_overview import PendingOverview
from kschedctl.reports.explain.plugin_context import BackgroundReport
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    NodeReason,
    ReasonsForPods,
    ReasonsTable,
    ReportDocument,
    TextLines,
    blocks_for_medium,
)
from kschedctl.reports.layout.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate import document as simulate
from kschedctl.reports.simulate.failures import pending_reasons
from kschedctl.reports.simulate.model import EvictedVictim, Load, PendingGroup, Simulation, WorkloadPlacement
from kschedctl.reports.simulate.utilization_tables import _share_cell, utilization_blocks
from kschedctl.scheduler.plugins.registry import IN_TREE
from kschedctl.writers import markdown
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.terminal import document as terminal
from kschedctl.writers.terminal import table as terminal_table
from kschedctl.writers.terminal.wrapped_text import WrappedText

indented = terminal._indented


def _terminal(blocks: Iterable[Block], look: DisplayOptions, wide: bool = False) -> list[Any]:
    medium = OutputMedium.WIDE if wide else OutputMedium.TABLE
    inner = replace(look, width=look.width - 2)
    parts = (terminal._render_block(block, inner, medium) for block in blocks_for_medium(list(blocks), medium))
    return [part for part in parts if part is not None]


def _one(block: Block, look: DisplayOptions, wide: bool = False) -> Any:
    return next(iter(_terminal([block], look, wide)), blank())


def _spaced(blocks: Iterable[Block], look: DisplayOptions, wide: bool = False) -> list[Any]:
    return [line for part in _terminal(blocks, look, wide) for line in (blank(), indented(part))]


def _markdown(blocks: Iterable[Block]) -> list[str]:
    return [
        text
        for block in blocks_for_medium(list(blocks), OutputMedium.MARKDOWN)
        for text in markdown._render_block(block)
    ]


def blank() -> Any:
    """Return an empty line."""
    return terminal._verdict(ReportDocument(Headline(Tone.PLAIN, "")))


def to_ascii(text: str) -> str:
    """Replace the symbols that not every terminal can show."""
    return text.translate(str.maketrans(dict(terminal._ASCII)))


def pairs(rows: Sequence[tuple[str, str]]) -> Any:
    """Draw labels with their texts."""
    return indented(_one(FactList.from_pairs(rows), DisplayOptions()))


def left_out(count: int, noun: str) -> list[Any]:
    """Draw a note on omitted rows, if there are any."""
    return [WrappedText(terminal_table.omitted_note(count, noun), "dim")] if count > 0 else []


def table_or_lines(
    titles: Sequence[str], rows: Sequence[Sequence[str]], line: Callable[[Sequence[str]], str], look: DisplayOptions
) -> Any:
    """Draw a table, or the `line` of each row if it is too wide."""
    columns = [Column(title, CellKind.NAME) for title in titles]
    return indented(_one(Table(columns, [Row(r, told=line(r).splitlines()) for r in rows], limits=UNLIMITED), look))


def background_parts(found: Sequence[BackgroundReport], *, most_rows: int, most_notes: int | None = None) -> list[Any]:
    """Draw the data behind plugin results."""
    parts = []
    for report in found:
        shown = replace(report, rows=report.rows[:most_rows], notes=report.notes[:most_notes])
        omitted = len(report.rows) + len(report.notes) - len(shown.rows) - len(shown.notes)
        parts += [*_spaced([explain._background_section(shown)], DisplayOptions()), *left_out(omitted, "line")]
    return parts


def problem_lines(report: Explanation) -> list[Any]:
    """Draw why a pod was not evaluated."""
    lines = report.problems or [report.message] * bool(report.message)
    place = f"{report.pod.source}:" if report.problems and report.pod.source else ""
    return _spaced([TextLines(lines, heading=place)], DisplayOptions()) if lines else []


def stacked(
    reports: Iterable[Explanation], look: DisplayOptions, body: Callable[[Explanation, DisplayOptions], list[Any]]
) -> Iterator[str]:
    """Yield each report's verdict and header, followed by its `body`."""
    for report in reports:
        head = terminal.table_pieces(
            [replace(explain.document(report, DocumentContext(look.now)), blocks=(), diagnostic=None)], look
        )
        yield "".join(head) + ("" if look.quiet else f"{terminal.render_to_string(body(report, look), look)}\n")


def overview_text(overview: PendingOverview, headline: str, form: Format, look: DisplayOptions) -> str:
    """Render the overview of several pending pods, or nothing for a machine-readable format."""
    write = {
        Format.TABLE: terminal.table_pieces,
        Format.WIDE: terminal.wide_pieces,
        Format.MARKDOWN: markdown.markdown_pieces,
    }.get(form)
    columns = [Column("reason"), Column("count", CellKind.NUMBER), Column("pods")]
    rows = [Row([reason.text, reason.pods, reason.pods_text]) for reason in overview.reasons]
    verdict = Headline(Tone.NO if rows else Tone.YES, headline)
    blocks = [Table(columns, rows)] if rows else []
    return "".join(write([ReportDocument(verdict, blocks=blocks, is_summary=True)], look)) if write else ""


def score_table(report: Explanation, look: DisplayOptions, *, most: int | None = 5) -> Any:
    """Draw the scores of the best nodes."""
    limits = UNLIMITED if most is None else {OutputMedium.TABLE: most}
    return _one(replace(screen_tables.scores_table(report, look.registry or IN_TREE), limits=limits), look)


def reason_table(report: Explanation, look: DisplayOptions) -> Any:
    """Draw why nodes were filtered out."""
    return why_table("reason", report.reasons, look, total=report.cluster.nodes)


def why_table(
    title: str, reasons: Sequence[NodeReason], look: DisplayOptions, *, wide: bool = False, total: int | None = None
) -> Any:
    """Draw reasons with their nodes."""
    return _one(ReasonsTable.single_group(title, reasons, total), look, wide)


class ReasonSection(Struct, frozen=True):
    """Reasons under a title, which is a function of the available width."""

    title: Callable[[int | None], str]
    reasons: Sequence[NodeReason]
    message: str


def sectioned_why_table(title: str, sections: Sequence[ReasonSection], look: DisplayOptions, *, wide: bool) -> Any:
    """Draw several groups of reasons."""
    groups = [ReasonsForPods(s.title(None), s.title(look.width // 2), s.reasons, s.message) for s in sections]
    return _one(ReasonsTable(title, groups), look, wide)


def verdict_line(report: Simulation) -> Any:
    """Draw a simulation's verdict."""
    return terminal._verdict(simulate.document(report, DocumentContext()))


def workload_table(workloads: Sequence[WorkloadPlacement], look: DisplayOptions, *, wide: bool) -> Any:
    """Draw pods by workload."""
    return _one(simulate._workloads_table(workloads, ()), look, wide)


def pending_parts(groups: Sequence[PendingGroup], look: DisplayOptions, *, wide: bool) -> list[Any]:
    """Draw pending pods with their reasons."""
    return _spaced(pending_reasons(groups), look, wide)


def eviction_table(evictions: Sequence[EvictedVictim], look: DisplayOptions, *, wide: bool) -> Any:
    """Draw the preempted pods."""
    return _one(simulate._evictions_table(evictions), look, wide)


def load_parts(report: Simulation | Drain | Capacity, look: DisplayOptions, *, wide: bool) -> list[Any]:
    """Draw the utilization."""
    return _spaced(utilization_blocks(report), look, wide)


def bar(load: Load | None, look: DisplayOptions) -> str:
    """Draw a utilization bar."""
    return terminal_table.bar(_share_cell(load), look)


def table(
    columns: Sequence[str], rows: Sequence[Sequence[str]], align: Sequence[str] = (), strong: int | None = None
) -> str:
    """Return a Markdown table. `strong` is the index of a row to highlight."""
    kinds = [CellKind.NUMBER if side == "right" else CellKind.TEXT for side in align or ["left"] * len(columns)]
    titles = [Column(title, kind, keep_title_case=True) for title, kind in zip(columns, kinds, strict=True)]
    return markdown._table(
        Table(titles, [Row(r, is_highlighted=i == strong) for i, r in enumerate(rows)], limits=UNLIMITED)
    )


def notes(rows: Sequence[tuple[str, str]]) -> str:
    """Return labels with their texts in Markdown."""
    return "\n".join(_markdown([FactList.from_pairs(rows)]))


def small(text: str) -> str:
    """Return a Markdown footnote."""
    return f"_{markdown.escape_markdown(text)}_"


def change_blocks(changes: Sequence[str]) -> list[str]:
    """Return the applied changes in Markdown."""
    return [f"After {markdown.escape_markdown('; '.join(changes))}."] if changes else []


def pending_block(group: PendingGroup) -> str:
    """Return a group of pending pods in Markdown."""
    return "\n\n".join(_markdown(pending_reasons([group])))


def reason_list(reasons: Sequence[NodeReason]) -> str:
    """Return reasons with their nodes in Markdown."""
    return "\n\n".join(_markdown([ReasonsTable.single_group("reason", reasons)]))


def eviction_blocks(evictions: Sequence[EvictedVictim]) -> list[str]:
    """Return the preempted pods in Markdown."""
    return _markdown(simulate.preemption_blocks(evictions))


def load_table(report: Simulation | Drain | Capacity) -> str:
    """Return the utilization in Markdown."""
    return "\n\n".join(_markdown(utilization_blocks(report)))
