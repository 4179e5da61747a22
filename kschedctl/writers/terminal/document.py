"""Render whole documents for the terminal."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from io import StringIO
from itertools import groupby
from math import ceil
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace
from rich.cells import cell_len, set_cell_size
from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.segment import Segment
from rich.style import Style
from rich.text import Text

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.diagnostic import Diagnostic
from kschedctl.reports.layout.document import (
    CAVEAT_LABEL,
    Checklist,
    Fact,
    FactList,
    HeatMap,
    ReasonsTable,
    RenderableBlock,
    ReportDocument,
    Section,
    TextLines,
    blocks_for_medium,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.paragraphs import Paragraph, first_cause_passages, further_passages
from kschedctl.reports.layout.table import Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.safe_text import escape_workflow_commands, safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.headings import sentence_case
from kschedctl.writers.short_node_names import with_short_node_names
from kschedctl.writers.terminal.columns import GAP
from kschedctl.writers.terminal.diagnostic import ScreenLimits, clipped, passage_lines, screen_passages
from kschedctl.writers.terminal.reasons import render_reasons
from kschedctl.writers.terminal.table import omitted_note, render_table
from kschedctl.writers.terminal.wrapped_text import WrappedText
from kschedctl.writers.terminal.wrapping import wrap_text

_INDENT: Final = 2
SCREEN_WIDTH: Final = 80
SCREEN_LINES: Final = 24
TALL_SCREEN_LINES: Final = 40
"""The lines that any screen but a plain yes may take."""
_LIMITS: Final = (
    *map(ScreenLimits, (12, 8, 5, 4, 3, 2, 1)),
    ScreenLimits(1, causes=0),
)
"""From the longest screen to the shortest. That one may be too tall, since it keeps the first step's command."""
_LIMITS_FOR_TABLES: Final = (
    *map(ScreenLimits, (12, 8, 5, 4)),
    *(ScreenLimits(entries, step_rows=8, counts_findings=True) for entries in (8, 5, 4, 3, 2, 1)),
)
_LIMITS_FOR_OVERVIEWS: Final = (*map(ScreenLimits, (12, 8, 5, 4, 3, 2)), ScreenLimits(2, step_rows=8))
_MIN_OVERVIEW_ROWS: Final = 5
_STEP_START_LINES: Final = 3
_COLOR_CODE: Final = re.compile(r"\x1b\[[0-9;]*m")
_MAX_CHANGES_LINES: Final = 1
_MARKS: Final = MappingProxyType(
    {Tone.YES: ("✓", "bold green"), Tone.NO: ("✗", "bold red"), Tone.MIXED: ("!", "bold yellow")}
)
_ASCII: Final = MappingProxyType({"✓": "+", "✗": "x", "…": "...", "→": ">"})


def table_pieces(documents: Iterable[ReportDocument], display: DisplayOptions) -> Iterator[str]:
    """Render the default view."""
    return _render_documents(documents, display, OutputMedium.TABLE)


def wide_pieces(documents: Iterable[ReportDocument], display: DisplayOptions) -> Iterator[str]:
    """Render the `-o wide` view."""
    return _render_documents(documents, display, OutputMedium.WIDE)


def _render_documents(
    documents: Iterable[ReportDocument], display: DisplayOptions, medium: OutputMedium
) -> Iterator[str]:
    """Render documents in order, without repeating the footer, a doubt, a note or the summary."""
    previous_header_line = ""
    is_first_document = True
    printed_findings: set[str] = set()
    summary: ReportDocument | None = None
    for document in documents:
        if display.quiet:
            if not document.is_summary:
                yield f"{escape_workflow_commands(render_to_string([_verdict(document, quiet=True)], display))}\n"
            continue
        width = max(display.width, document.min_width) if medium is OutputMedium.WIDE else display.width
        document = with_short_node_names(document, medium)
        if document.header_line == previous_header_line:
            document = replace(document, header_line="")
        document = _without_repeated_findings(document, printed_findings)
        if document.is_summary:
            summary = document
        elif medium is OutputMedium.TABLE and summary is not None:
            if (addition := _beyond_summary(document, summary)) is None:
                continue
            document = addition
        previous_header_line = document.header_line or previous_header_line
        document_display = replace(display, width=width)
        if medium is OutputMedium.TABLE and document.diagnostic is not None:
            text = _on_one_screen(document, document_display)
        else:
            text = render_to_string(_document_parts(document, document_display, medium), document_display)
        separator = "" if is_first_document else "\n"
        yield f"{separator}{escape_workflow_commands(text)}\n"
        is_first_document = False


def _beyond_summary(document: ReportDocument, summary: ReportDocument) -> ReportDocument | None:
    """Return what a document adds to the default view, if anything. A summary with its headline has its tables too."""
    own, stated = document.diagnostic, summary.diagnostic
    if own is None or stated is None or document.verdict.text != summary.verdict.text:
        return document
    if document.screen_blocks is None:  # An option such as --node has asked for more.
        return document
    evidence = [sentence for sentence in own.evidence if sentence not in stated.evidence]
    stated_actions = [step.actions for step in stated.steps]
    adds_step = any(step.actions not in stated_actions for step in own.steps)
    adds_warning = not set(own.warnings) <= set(stated.warnings)
    if not (evidence or adds_step or adds_warning or own.doubts or own.notes or own.other_causes):
        return None
    return replace(document, diagnostic=replace(own, evidence=evidence), screen_blocks=())


def _without_repeated_findings(document: ReportDocument, printed: set[str]) -> ReportDocument:
    """Drop the doubts and notes whose text is in `printed`, and add the others to it."""
    if (diagnostic := document.diagnostic) is None:
        return document
    doubts = [doubt for doubt in diagnostic.doubts if doubt.text not in printed]
    notes = [note for note in diagnostic.notes if note.text not in printed]
    details = [(label, text) for label, text in diagnostic.details if label != "note" or text not in printed]
    printed.update(statement.text for statement in (*doubts, *notes))
    printed.update(text for label, text in details if label == "note")
    return replace(document, diagnostic=replace(diagnostic, doubts=doubts, notes=notes, details=details))


def _verdict(document: ReportDocument, *, quiet: bool = False) -> Text:
    verdict = document.verdict
    text = safe_text(verdict.short_text if quiet and verdict.short_text else verdict.text)
    if verdict.tone is Tone.PLAIN:
        return Text(text, "" if document.is_summary else "bold")
    return Text.assemble(_MARKS[verdict.display_tone], " ", (text, "bold"))


def _document_parts(
    document: ReportDocument, display: DisplayOptions, medium: OutputMedium
) -> Iterator[RenderableType]:
    """Yield all parts of a document."""
    yield from _head(document, display, medium)
    blocks = document.blocks
    if (diagnostic := document.diagnostic) is not None:
        if medium is OutputMedium.WIDE:
            diagnostic = diagnostic.with_all_commands()
        if diagnostic.table:
            yield from _spaced_block(diagnostic.table, display, medium)
        yield from _spaced_passages([*first_cause_passages(diagnostic), *further_passages(diagnostic)], display)
        blocks = [FactList.from_pairs(diagnostic.details), FactList([], is_separate=True), *blocks]
    for block in blocks_for_medium(blocks, medium):
        yield from _spaced_block(block, display, medium)
    yield from _footer(document, document.changes)


def _on_one_screen(document: ReportDocument, display: DisplayOptions) -> str:
    """Render the default view, with lists as long as one screen allows. No part is left out to make room.

    A narrow terminal gets the same content as one of the standard width, on more lines.
    """
    if document.diagnostic is not None and document.diagnostic.lists_all_steps:
        return render_to_string(_screen_parts(document, display, _LIMITS[0]), display)
    standard = replace(display, width=max(display.width, SCREEN_WIDTH))
    document = _in_fitting_form(document, standard)
    for limits in _limits_to_try(document, standard):
        text = render_to_string(_screen_parts(document, standard, limits), standard)
        if _height(text, standard) <= _max_height(document):
            break
    return text if standard == display else render_to_string(_screen_parts(document, display, limits), display)


def _in_fitting_form(document: ReportDocument, display: DisplayOptions) -> ReportDocument:
    """Prefer a compact table to a list that is cut, which could hide a doubt."""
    fitting = document
    for form in document.compact_forms:
        text = render_to_string(_screen_parts(fitting, display, _LIMITS[0]), display)
        if _height(text, display) <= _max_height(document):
            break
        assert document.diagnostic is not None
        fitting = replace(
            document,
            diagnostic=replace(document.diagnostic, table=form.table),
            screen_blocks=[*form.blocks, *(document.screen_blocks or ())],
        )
    return fitting


def _max_height(document: ReportDocument) -> int:
    verdict = document.verdict
    tone = verdict.tone if _may_count_notes(document) else verdict.display_tone
    return SCREEN_LINES if tone is Tone.YES and not document.is_tall else TALL_SCREEN_LINES


def _may_count_notes(document: ReportDocument) -> bool:
    """Return whether an overview can shorten its findings to a count without hiding a cause or a doubt."""
    diagnostic = document.diagnostic
    if diagnostic is None or diagnostic.table is None:
        return False
    return document.prefers_tables and not (diagnostic.doubts or diagnostic.unlisted_causes)


def _height(text: str, display: DisplayOptions) -> int:
    return sum(ceil(cell_len(line) / display.width) or 1 for line in _COLOR_CODE.sub("", text).splitlines())


def _limits_to_try(document: ReportDocument, display: DisplayOptions) -> Sequence[ScreenLimits]:
    """Give an overview's table its rows first: all that leave the start of the step on the first screen."""
    diagnostic = document.diagnostic
    if diagnostic is None or diagnostic.table is None:
        return _LIMITS_FOR_TABLES if document.prefers_tables else _LIMITS
    sentences = Diagnostic(
        diagnostic.evidence, diagnostic.warnings, table=diagnostic.table, warning_commands=diagnostic.warning_commands
    )
    above_step = replace(document, diagnostic=sentences, screen_blocks=(), header_line="", changes=())
    shortest = _LIMITS_FOR_OVERVIEWS[-1]._replace(counts_findings=_may_count_notes(document))

    def height(part: ReportDocument, rows: int) -> int:
        parts = _screen_parts(part, display, shortest._replace(table_rows=rows))
        return _height(render_to_string(parts, display), display)

    rows = min(len(diagnostic.table.rows), shortest.table_rows)
    while rows > (diagnostic.table.min_rows or _MIN_OVERVIEW_ROWS) and (
        height(above_step, rows) > SCREEN_LINES - _STEP_START_LINES or height(document, rows) > _max_height(document)
    ):
        rows -= 1
    return [limits._replace(table_rows=rows) for limits in (*_LIMITS_FOR_OVERVIEWS, shortest)]


def _screen_parts(document: ReportDocument, display: DisplayOptions, limits: ScreenLimits) -> Iterator[RenderableType]:
    assert document.diagnostic is not None
    medium = OutputMedium.TABLE
    width = max(display.width, SCREEN_WIDTH) - _INDENT
    headline = replace(document.verdict, text=clipped(document.verdict.text))
    yield from _head(replace(document, verdict=headline), display, medium)
    if table := document.diagnostic.table:
        yield from _spaced_block(_shortened(replace(table, limits={}), limits.table_rows), display, medium)
    above_tables, below_tables = _around_tables(document.diagnostic, document.verdict.tone)
    yield from _spaced_passages(screen_passages(above_tables, width, limits, display.wide_command), display)
    for block in blocks_for_medium(
        document.blocks if document.screen_blocks is None else document.screen_blocks, medium
    ):
        is_asked_for = document.screen_blocks is None  # an option such as --node asks for more than a screen
        yield from _spaced_block(block if is_asked_for else _shortened(block, limits.entries), display, medium)
    yield from _spaced_passages(screen_passages(below_tables, width, limits, display.wide_command), display)
    changes = document.changes
    if len(changes) > 1 and len("; ".join(changes)) > _MAX_CHANGES_LINES * width:
        changes = [plural(len(changes), "change")]
    # Commands and -o wide have the full node names, so the one row of the footer need not explain the short ones.
    pointer = f"{document.wide_pointer}: -o wide" if document.header_line else ""
    yield from _footer(replace(document, node_suffix=""), changes, pointer)


def _around_tables(diagnostic: Diagnostic, tone: Tone) -> tuple[Diagnostic, Diagnostic]:
    """Split a diagnostic into what precedes the command's tables and what follows them.

    The tables of a yes are its result, so the notes follow them. Those of a no are about its step, and stay with it.
    """
    # A screen has one next step, which is that of a note only if there is no other.
    has_only_step = not diagnostic.steps and any(note.step for note in diagnostic.notes[:1])
    if tone is not Tone.YES or has_only_step:
        return diagnostic, Diagnostic()
    notes = [replace(note, step=None) for note in diagnostic.notes]
    return replace(diagnostic, notes=()), Diagnostic(notes=notes)


def _shortened(block: RenderableBlock, max_entries: int) -> RenderableBlock:
    """Limit the rows of a table. One more row is shown, since the count of the rest would take as much space."""
    medium = OutputMedium.TABLE
    if isinstance(block, ReasonsTable):
        max_groups = min(ceil(max_entries / 2), block.limits.get(medium, max_entries))
        return replace(block, limits={medium: max_groups}, max_reasons=max_entries)
    if isinstance(block, Table | HeatMap):
        max_rows = max(max_entries, block.min_rows) if isinstance(block, Table) else max_entries
        if len(block.rows) > max_rows + 1:
            return replace(block, limits={medium: min(max_rows, block.limits.get(medium, max_rows))})
    return block


def _head(document: ReportDocument, display: DisplayOptions, medium: OutputMedium) -> Iterator[RenderableType]:
    verdict = document.verdict
    has_long_path = any(len(word) > display.width for word in verdict.text.split())
    if verdict.tone is Tone.PLAIN or has_long_path:
        yield _verdict(document)
    else:
        first_line, *later_lines = wrap_text(" ".join(safe_text(verdict.text).split()), display.width - _INDENT)
        yield Text.assemble(_MARKS[verdict.display_tone], " ", (first_line, "bold"))
        yield from (Text(" " * _INDENT + line, "bold") for line in later_lines)
    for line in document.lead_lines:
        yield _indented(WrappedText(safe_text(line)))
    for facts in document.subject_facts:
        if renderable := _render_facts(facts.facts, medium, replace(display, width=display.width - _INDENT)):
            yield _indented(renderable)


def _spaced_passages(passages: Iterable[Sequence[Paragraph]], display: DisplayOptions) -> Iterator[RenderableType]:
    for passage in passages:
        yield Text("")
        yield _indented(Group(*passage_lines(passage, display.width - _INDENT)))


def _footer(document: ReportDocument, changes: Sequence[str], pointer: str = "") -> Iterator[RenderableType]:
    """Yield what the answer is about: the changes, the version, the input and its age."""
    suffix_note = f"Node names omit {document.node_suffix}" if document.node_suffix and document.header_line else ""
    lines = [
        f"Simulated: {'; '.join(changes)}" if changes else "",
        ". ".join(filter(None, [document.header_line, suffix_note, pointer])),
    ]
    if any(lines):
        yield Text("")
        yield from (_indented(WrappedText(safe_text(line), "dim")) for line in lines if line)


def _spaced_block(block: RenderableBlock, display: DisplayOptions, medium: OutputMedium) -> Iterator[RenderableType]:
    if renderable := _render_block(block, replace(display, width=display.width - _INDENT), medium):
        yield Text("")
        yield _indented(renderable)


def _render_block(block: RenderableBlock, display: DisplayOptions, medium: OutputMedium) -> RenderableType | None:
    """Render a block, or return None if it is empty."""
    match block:
        case Table():
            return render_table(block, display, medium)
        case ReasonsTable():
            return render_reasons(block, display, medium)
        case TextLines():
            lines = _styled_lines(block, medium)
            if not block.no_wrap:
                return Group(*(WrappedText(text, style) for text, style in lines))
            return Group(*(Text(text, style, overflow="ignore", no_wrap=True) for text, style in lines))
        case Section():
            indented_display = replace(display, width=display.width - _INDENT)
            children = blocks_for_medium(block.blocks, medium)
            renderables = [_render_block(child, indented_display, medium) for child in children]
            return Group(WrappedText(safe_text(block.title)), *map(_indented, filter(None, renderables)))
        case Checklist():
            return Group(*_checklist(block))
        case HeatMap():
            from kschedctl.writers.terminal.heat_map import render_heat_map

            return render_heat_map(block, display, medium)
        case FactList():
            facts = _render_facts(block.facts, medium, display)
            return Group(Text(safe_text(sentence_case(block.title)), "dim"), facts) if block.title and facts else facts


def _styled_lines(block: TextLines, medium: OutputMedium) -> Iterator[tuple[str, str]]:
    """Yield lines and styles. One extra line is printed, since a note about it would be as long."""
    style = "dim" if block.dim else ""
    if block.heading:
        yield safe_text(block.heading), style
    max_lines = block.limits.get(medium)
    shown_lines = block.lines if max_lines is None or len(block.lines) <= max_lines + 1 else block.lines[:max_lines]
    for line in shown_lines:
        yield safe_text(line), style
    if omitted_count := len(block.lines) - len(shown_lines):
        yield f"{omitted_count} more notes, see -o wide", style


def _checklist(block: Checklist) -> Iterator[RenderableType]:
    """Render a scenario's expectations with their findings."""
    mark = _MARKS[block.headline.tone]
    indent = _INDENT if block.headline.text else 0
    if block.headline.text:
        description = ("  " + safe_text(block.description), "dim")
        yield _Indented(Text.assemble((safe_text(block.headline.text), "bold"), description), _INDENT, *mark)
    if block.outcome:
        yield _indented(WrappedText(safe_text(block.outcome)), indent)
    for check in block.checks:
        sign, style = _MARKS[Tone.YES if check.passed else Tone.NO]
        yield _indented(_Indented(WrappedText(safe_text(check.text)), _INDENT, sign, style), indent)
        for finding, source_location in check.findings:
            yield _indented(WrappedText(safe_text(finding)), indent + 2 * _INDENT)
            if source_location:
                yield _indented(Text(safe_text(f"at {source_location}"), "dim"), indent + 2 * _INDENT)
    for caveat in block.caveats:
        yield _indented(WrappedText(safe_text(f"{sentence_case(CAVEAT_LABEL)}: {caveat}"), "yellow"))


def _render_facts(facts: Sequence[Fact], medium: OutputMedium, display: DisplayOptions) -> RenderableType | None:
    """Render labels and wrapped text."""
    if not (rows := list(_fact_rows(facts, medium))):
        return None
    indent_width = GAP + max(cell_len(title) for title, _ in rows)
    text_width = display.width - indent_width
    words = (word for _, content in rows if isinstance(content, WrappedText) for word in content.text.split())
    # Labels get their own lines if that keeps a long name whole.
    is_stacked = text_width < 1 or any(text_width < len(word) <= display.width - _INDENT for word in words)
    indent_width = _INDENT if is_stacked else indent_width
    parts = list[RenderableType]()
    for title, content in rows:
        narrowed = replace(display, width=display.width - indent_width)
        part = render_table(content, narrowed, medium) if isinstance(content, Table) else content
        parts += [Text(title, "dim")] if title and is_stacked else []
        parts.append(_Indented(part, indent_width, "" if is_stacked else title))
    return Group(*parts)


def _fact_rows(facts: Sequence[Fact], medium: OutputMedium) -> Iterator[tuple[str, WrappedText | Table]]:
    """Consecutive facts with the same label share it, unless it must show where one with details starts."""
    for label, group in groupby(facts, key=lambda fact: fact.label):
        title = f"{safe_text(sentence_case(label))}:" if label else ""
        same_label = list(group)
        has_details = any(fact.nested_lines for fact in same_label)
        for entry in ([fact] for fact in same_label) if has_details else [same_label]:
            texts = [safe_text(text) for fact in entry for text in _fact_lines(fact, medium)]
            # A hanging indent shows where each of several lines starts.
            hanging = _INDENT if len(texts) > 1 else 0
            yield from (("" if i else title, WrappedText(text, hanging=hanging)) for i, text in enumerate(texts))


def _fact_lines(fact: Fact, medium: OutputMedium) -> Iterator[str]:
    yield from fact.texts
    shown_nested_lines = fact.nested_lines[: fact.limits.get(medium)]
    yield from ("  " * depth + text for depth, text in shown_nested_lines)
    if omitted_count := len(fact.nested_lines) - len(shown_nested_lines):
        yield omitted_note(omitted_count, "line", medium)


class _Indented:
    """Indents a part, with an optional label in the margin. Unlike rich's Padding, it does not crop long lines."""

    def __init__(
        self, renderable: RenderableType, indent_width: int, label: str = "", label_style: str = "dim"
    ) -> None:
        self._renderable = renderable
        self._indent_width = indent_width
        self._label = label
        self._label_style = Style.parse(label_style)

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        narrowed_options = options.update(width=max(1, options.max_width - self._indent_width))
        label = self._label
        for line in Segment.split_lines(console.render(self._renderable, narrowed_options)):
            yield Segment(set_cell_size(label, self._indent_width), self._label_style if label else None)
            label = ""
            yield from line
            yield Segment.line()


def _indented(renderable: RenderableType, indent_width: int = _INDENT) -> RenderableType:
    return _Indented(renderable, indent_width)


def render_to_string(renderables: Iterable[RenderableType], display: DisplayOptions) -> str:
    """Render parts to a string without trailing spaces.

    A line with an overlong word, such as a path, is left for the terminal to wrap so that it can be copied.
    """
    output_buffer = StringIO()
    console = Console(
        file=output_buffer,
        width=display.width,
        force_terminal=display.color,
        no_color=not display.color,
        color_system="standard" if display.color else None,
        highlight=False,
        markup=False,
        emoji=False,
        legacy_windows=False,
    )
    for renderable in renderables:
        words = renderable.plain.split() if isinstance(renderable, Text) else []
        console.print(renderable, soft_wrap=any(len(word) > display.width for word in words), crop=False)
    text = "\n".join(line.rstrip() for line in output_buffer.getvalue().splitlines())
    return text if display.unicode else "".join(_ASCII.get(char, char) for char in text)
