"""Render documents as GitHub-flavored Markdown, escaping all text from the input."""

from __future__ import annotations

import html
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from types import MappingProxyType
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep, ShownIn
from kschedctl.reports.layout.document import (
    Checklist,
    Fact,
    FactList,
    HeatCell,
    HeatMap,
    ReasonsTable,
    RenderableBlock,
    ReportDocument,
    Section,
    TextLines,
    blocks_for_medium,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.paragraphs import (
    Paragraph,
    edit_lines,
    first_cause_passages,
    further_passages,
    step_paragraphs,
)
from kschedctl.reports.layout.table import Cell, CellKind, NodeNames, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.headings import sentence_case
from kschedctl.writers.short_node_names import with_short_node_names

_MAX_NODES: Final = 20
_MAX_REASONS: Final = 20
_MAX_VISIBLE: Final = 5
_MAX_FOLDED: Final = 50
_BLOCK_START: Final = re.compile(r"^[#+=-]")
_SPECIAL: Final = re.compile(r"([\\`*_\[\]<>|~$])")
_NEWLINES: Final = re.compile(r"[\r\n]+")
_MENTION: Final = re.compile(r"(?<!\w)([@#])(?=\w)")
_AUTOMATIC: Final = re.compile(r"(:(?=//)|\bwww(?=\.)|&(?=#?\w+;)|(?<!\w):(?=[-+\w]+:)|(?<!\w)!(?=\d))", re.IGNORECASE)
"""The start of a link, a character reference, an emoji, or a reference to a GitLab merge request."""
_TRUNCATED: Final = "The rest does not fit in a comment. To see everything, use `-o wide`."
_MARKS: Final = MappingProxyType({Tone.YES: "✅ ", Tone.NO: "❌ ", Tone.MIXED: "⚠️ ", Tone.PLAIN: ""})


def markdown_pieces(documents: Iterable[ReportDocument], display: DisplayOptions) -> Iterator[str]:
    """Render the documents in order."""
    separator = ""
    for document in documents:
        if display.quiet and document.is_summary:
            continue
        yield separator + "\n\n".join(_within(_render_blocks(document, display), document.max_characters)) + "\n"
        separator = "\n"


def _within(blocks: Iterable[str], max_characters: int | None) -> Iterator[str]:
    """Cut the first block that exceeds the limit at the end of a line, and leave out the rest."""
    remaining = math.inf if max_characters is None else max_characters - 2 * len(_TRUNCATED)
    for block in blocks:
        if (remaining := remaining - len(block) - 2) < 0:
            kept_text = block[: max(0, len(block) + int(remaining))].rpartition("\n")[0]
            yield kept_text + "\n\n</details>" * (kept_text.count("<details>") - kept_text.count("</details>"))
            yield _TRUNCATED
            return
        yield block


def _on_one_line(text: str) -> str:
    first_line, *later_lines = _NEWLINES.split(text)
    if not later_lines:
        return text
    *middle_lines, last_line = later_lines
    return " ".join([first_line.rstrip(), *(middle_line.strip() for middle_line in middle_lines), last_line.lstrip()])


def escape_markdown(text: str) -> str:
    """Put text on one line, escape Markdown syntax, and disable mentions and automatic links."""
    escaped_text = _SPECIAL.sub(r"\\\1", safe_text(_on_one_line(text)))
    return _MENTION.sub(r"\1<!-- -->", _AUTOMATIC.sub(r"\1<!-- -->", escaped_text))


def _render_blocks(document: ReportDocument, display: DisplayOptions) -> Iterator[str]:
    if not display.quiet:
        document = with_short_node_names(document, OutputMedium.MARKDOWN)
    verdict = document.verdict
    prefix = "" if document.is_summary and verdict.tone is Tone.PLAIN else "## " if document.is_summary else "### "
    text = verdict.short_text if display.quiet and verdict.short_text else verdict.text
    yield f"{prefix}{_MARKS[verdict.display_tone]}{escape_markdown(text)}"
    if display.quiet:
        return
    yield from map(escape_markdown, document.lead_lines)
    if document.diagnostic is not None and document.max_unfolded_lines is not None:
        used_lines = _line_count([text, *document.lead_lines])
        yield from _comment_body(document, document.diagnostic, document.max_unfolded_lines - used_lines)
    else:
        if document.diagnostic is not None:
            yield from _unfolded_diagnostic(document.diagnostic, _Shown.at_most(document.diagnostic))
            yield from _diagnostic_folds(document.diagnostic, _Shown.at_most(document.diagnostic))
        yield from _body(document)
    if document.header_line:
        omitted_suffix_note = f"; node names omit {document.node_suffix}" if document.node_suffix else ""
        yield f"_{escape_markdown(document.header_line + omitted_suffix_note)}_"


def _body(document: ReportDocument) -> Iterator[str]:
    if document.changes:
        yield f"Simulated: {escape_markdown('; '.join(document.changes))}."
    for facts in document.subject_facts:
        yield from _render_block(facts)
    for block in blocks_for_medium(document.blocks, OutputMedium.MARKDOWN):
        yield from _render_block(block)


def _comment_body(document: ReportDocument, diagnostic: Diagnostic, max_lines: int) -> Iterator[str]:
    """Show what fits in some lines, and fold the rest. A short first block goes before the further causes."""
    blocks = list(blocks_for_medium(document.blocks, OutputMedium.MARKDOWN))
    folds = [block for block in blocks if isinstance(block, Section) and block.is_folded]
    parts = ["\n\n".join(_render_block(block)) for block in blocks if block not in folds]
    parts += _body(replace(document, blocks=()))
    reserved = _line_count(parts[:1]) if _line_count(parts[:1]) <= max_lines // 2 else 0
    most = _Shown.at_most(diagnostic)
    if most.steps:  # A reviewer looks for one next step.
        most = replace(most, further_step_label="To resolve that")
    for shown in most.ever_fewer():
        unfolded = list(_unfolded_diagnostic(diagnostic, shown))
        has_more_to_fold = shown.step_count > 1 or shown.cause_count > 0
        if _line_count(unfolded) + (reserved if has_more_to_fold else 0) <= max_lines:
            break
    while parts and _line_count([*unfolded, parts[0]]) <= max_lines:
        unfolded.append(parts.pop(0))
    yield from unfolded
    if patch := document.patch:
        diff = [_fenced("diff", patch.lines)] if patch.lines else []
        yield _folded(safe_text(patch.title), [escape_markdown(patch.text), *diff])
    yield from _diagnostic_folds(diagnostic, shown)
    if parts:
        yield _folded("More about this change", parts)
    for fold in folds:
        yield from _render_block(fold)


def _line_count(blocks: Iterable[str]) -> int:
    """Count the lines of some blocks, with the blank one after each."""
    return sum(block.count("\n") + 2 for block in blocks)


class _Shown(Struct, frozen=True):
    """The parts of a diagnostic that are not folded, and the `steps` that are shown at all."""

    steps: Sequence[NextStep]
    step_count: int
    cause_count: int
    doubt_count: int
    further_step_label: str = "Next step"

    @classmethod
    def at_most(cls, diagnostic: Diagnostic) -> _Shown:
        steps = diagnostic.steps_in(ShownIn.PAGE)
        return cls(steps, len(steps), _MAX_VISIBLE, _MAX_VISIBLE)

    def ever_fewer(self) -> Iterator[_Shown]:
        """Yield it, and then give up the alternatives, the other causes, the doubts and at last the first step."""
        shown = self
        yield shown
        for name, least in (("step_count", 1), ("cause_count", 0), ("doubt_count", 0), ("step_count", 0)):
            while getattr(shown, name) > least:
                shown = replace(shown, **{name: getattr(shown, name) - 1})
                yield shown


def _unfolded_diagnostic(diagnostic: Diagnostic, shown: _Shown) -> Iterator[str]:
    if diagnostic.table:
        yield from _render_block(diagnostic.table)
    visible = replace(
        diagnostic,
        steps=shown.steps[: shown.step_count],
        other_causes=diagnostic.unlisted_causes[: shown.cause_count],
        doubts=diagnostic.doubts[: shown.doubt_count],
        notes=(),
    )
    yield from _passages([*first_cause_passages(visible), *further_passages(visible, shown.further_step_label)])


def _diagnostic_folds(diagnostic: Diagnostic, shown: _Shown) -> Iterator[str]:
    if steps := list(enumerate(shown.steps))[shown.step_count :]:
        title = plural(len(steps), "alternative") if shown.step_count else "Next step"
        yield _folded(title, _passages(step_paragraphs(step, "Or" if index else "Next step") for index, step in steps))
    folded = {
        "more cause": Diagnostic(other_causes=diagnostic.unlisted_causes[shown.cause_count :]),
        "detailed cause": Diagnostic(other_causes=diagnostic.listed_causes, table=diagnostic.table),
        "more caveat": Diagnostic(doubts=diagnostic.doubts[shown.doubt_count :]),
        "note": Diagnostic(notes=diagnostic.notes),
    }
    for noun, rest in folded.items():
        if passages := further_passages(rest, shown.further_step_label):
            ending = [f"{len(passages) - _MAX_FOLDED:,} more, see `-o wide`"] if passages[_MAX_FOLDED:] else []
            yield _folded(plural(len(passages), noun), [*_passages(passages[:_MAX_FOLDED]), *ending])
    if diagnostic.details:
        yield _folded("Background", _render_block(FactList.from_pairs(diagnostic.details[:_MAX_FOLDED])))


def _passages(passages: Iterable[Sequence[Paragraph]]) -> Iterator[str]:
    for paragraph in chain.from_iterable(passages):
        text = escape_markdown(paragraph.text)
        if paragraph.lead:
            yield f"**{escape_markdown(paragraph.lead)}** {text}".rstrip()
        else:
            yield _BLOCK_START.sub(r"\\\g<0>", text)
        for edit in paragraph.edits:
            yield _inline_code(edit.location)
            if lines := edit_lines(edit):
                yield _fenced("diff", lines)
        if paragraph.commands:
            yield _fenced("shell", paragraph.commands)


def _fenced(language: str, lines: Iterable[str]) -> str:
    """Render a code block whose fence is longer than any run of backticks in it."""
    code = "\n".join(map(safe_text, lines))
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", code))])
    return f"{fence}{language}\n{code}\n{fence}"


def _folded(title: str, blocks: Iterable[str]) -> str:
    return "\n\n".join([f"<details><summary>{html.escape(title)}</summary>", *blocks, "</details>"])


def _render_block(block: RenderableBlock) -> Iterator[str]:
    match block:
        case Table():
            yield _table(block)
            yield from map(escape_markdown, block.notes)
        case ReasonsTable():
            yield _reasons(block)
        case FactList():
            if block.title:
                yield f"{escape_markdown(block.title)}:"
            yield "\n".join(map(_render_fact, block.facts))
        case TextLines():
            if block.heading:
                yield escape_markdown(block.heading)
            if block.no_wrap:
                commands = (line.replace("```", "") for line in map(safe_text, block.lines))
                yield "\n".join(["```shell", *commands, "```"])
                return
            lines = list(map(escape_markdown, block.lines[: block.limits.get(OutputMedium.MARKDOWN)]))
            yield from lines if block.dim else ["\n".join(f"- {line}" for line in lines)]
        case Checklist():
            yield from _checklist(block)
        case HeatMap():
            yield from _heat_map(block)
        case Section(is_folded=True):
            child_blocks = blocks_for_medium(block.blocks, OutputMedium.MARKDOWN)
            children = (text for child in child_blocks for text in _render_block(child))
            yield _folded(block.title, children)
        case Section():
            yield f"{escape_markdown(block.title)}:"
            for child_block in blocks_for_medium(block.blocks, OutputMedium.MARKDOWN):
                yield from _render_block(child_block)


def _checklist(block: Checklist) -> Iterator[str]:
    """Render only the failed expectations. The summary table covers the rest."""
    failed_checks = [check for check in block.checks if not check.passed]
    if failed_checks and block.headline.text:
        yield f"**{escape_markdown(block.headline.text)}**"
    for check in failed_checks:
        yield f"**{escape_markdown(check.text)}**"
        yield "\n".join(
            f"- {escape_markdown(text)}" + (f" ({_inline_code(location)})" if location else "")
            for text, location in check.findings
        )


def _inline_code(text: str) -> str:
    return f"`{safe_text(_on_one_line(text)).replace('`', '')}`"


def _render_fact(fact: Fact) -> str:
    label = f"- **{escape_markdown(sentence_case(fact.label))}**:"
    texts = list(map(escape_markdown, fact.texts))
    lines = [f"{label} {texts[0]}"] if len(texts) == 1 else [label, *(f"  - {text}" for text in texts)]
    shown_nested_lines = fact.nested_lines[: fact.limits.get(OutputMedium.MARKDOWN)]
    lines += [f"{'  ' * (depth + 1)}- {escape_markdown(text)}" for depth, text in shown_nested_lines]
    if omitted_count := len(fact.nested_lines) - len(shown_nested_lines):
        lines.append(f"  - {plural(omitted_count, 'more line')}")
    return "\n".join(lines)


def _table(table: Table) -> str:
    rows = list(table.rows[: table.limits.get(OutputMedium.MARKDOWN)])
    column_indexes = table.shown_columns(rows)
    columns = [table.columns[index] for index in column_indexes]
    cells = []
    for row in rows:
        escaped_texts = [_render_cell(row.cells[index]) for index in column_indexes]
        cells.append([f"**{escaped_texts[0]}**", *escaped_texts[1:]] if row.is_highlighted else escaped_texts)
    if omitted_count := len(table.rows) - len(rows):
        cells.append([f"+{omitted_count}", *("" for _ in columns[1:])])
    titles = [
        (column.name if column.keep_title_case else sentence_case(column.name)) + column.suffix for column in columns
    ]
    return _render_table(titles, cells, [column.kind is CellKind.NUMBER for column in columns])


def _render_cell(cell: Cell) -> str:
    match cell:
        case NodeNames():
            return _render_node_names(cell)
        case Tone():
            return _MARKS[cell].strip()
        case _:
            return escape_markdown(str(cell))


def _heat_map(heat_map: HeatMap) -> Iterator[str]:
    rows = heat_map.visible_rows(OutputMedium.MARKDOWN)
    yield f"{escape_markdown(heat_map.title)}; columns: {escape_markdown(heat_map.column_title)}"
    cells = [[escape_markdown(heat_map.rows[index]), *map(_heat_cell, heat_map.cells[index])] for index in rows]
    yield _render_table([heat_map.row_title, *heat_map.columns], cells, [False, *(True for _ in heat_map.columns)])
    if omitted_count := len(heat_map.rows) - len(rows):
        yield f"{plural(omitted_count, 'more row')} not shown"
    yield from map(escape_markdown, heat_map.notes)


def _heat_cell(cell: HeatCell | None) -> str:
    return "" if cell is None else f"{'' if cell.tone is Tone.YES else _MARKS[cell.tone]}{escape_markdown(cell.text)}"


def _render_node_names(node_names: NodeNames) -> str:
    shown_names = [escape_markdown(name + suffix) for name, suffix in node_names.entries[:_MAX_NODES]]
    omitted_count = len(node_names.entries) - len(shown_names)
    return ", ".join(shown_names) + (f" and {omitted_count} more" if omitted_count else "")


def _reasons(reasons: ReasonsTable) -> str:
    rows = []
    for group in reasons.groups:
        if group.pods_text:
            rows.append(["", "", f"**{escape_markdown(group.pods_text)}**"])
        if not group.rows:
            rows.append(["", "", escape_markdown(group.message)])
        for row in group.brief_rows[:_MAX_REASONS]:
            node_names = _render_node_names(NodeNames.from_names(row.nodes))
            rows.append([node_names, str(row.count), escape_markdown(". ".join(row.lines))])
        if (omitted_count := len(group.brief_rows) - _MAX_REASONS) > 0:
            rows.append([f"+{omitted_count}", "", ""])
    return _render_table(["Nodes", "Count", sentence_case(reasons.title)], rows, [False, True, False])


def _render_table(titles: Sequence[str], rows: Sequence[Sequence[str]], is_numeric: Sequence[bool]) -> str:
    """Render a table from cells that are already escaped."""
    alignments = ["---:" if is_number_column else "---" for is_number_column in is_numeric]
    return "\n".join(f"| {' | '.join(line)} |" for line in (list(map(escape_markdown, titles)), alignments, *rows))
