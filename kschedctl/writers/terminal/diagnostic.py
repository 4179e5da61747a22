"""Render a diagnostic for the terminal. Each part has its rows, and a list that exceeds them ends with a count."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace
from rich.text import Text

from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.reports.layout import paragraphs
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep, ShownEdit, ShownIn
from kschedctl.reports.layout.paragraphs import Paragraph
from kschedctl.safe_text import safe_text
from kschedctl.writers.terminal.shell_lines import shell_lines
from kschedctl.writers.terminal.wrapping import wrap_text

_INDENT: Final = "  "
_MAX_SENTENCES: Final = 3
_EVIDENCE_ROWS: Final = 4
_OUTLINE_ROWS: Final = 5
_MAX_STATEMENTS: Final = 4
_MAX_CHARACTERS: Final = 640
_NOUNS: Final = {paragraphs.OTHER_CAUSE: "cause", paragraphs.DOUBT: "caveat", paragraphs.NOTE: "note"}
_EDIT_STYLES: Final = {"-": "red", "+": "green"}


class ScreenLimits(NamedTuple):
    """How much of each part a screen shows.

    Attributes:
        entries: The entries of each list and table.
        causes: The further causes that are stated. Of the others, only the workloads are named.
        step_rows: The rows that the next step may take with its commands.
        counts_findings: Whether one line counts the further causes, doubts and notes, and no alternative is shown.
        table_rows: The rows of an overview's table.
    """

    entries: int
    causes: int = _MAX_STATEMENTS
    step_rows: int = 17
    counts_findings: bool = False
    table_rows: int = 16


def screen_passages(
    diagnostic: Diagnostic, width: int, limits: ScreenLimits, wide_command: str
) -> list[list[Paragraph]]:
    """Return the default view. `wide_command` prints the whole of it."""
    if diagnostic.table:
        evidence: Sequence[str] = list(map(clipped, diagnostic.evidence[:_MAX_SENTENCES]))
    else:
        evidence = _leading_sentences(diagnostic.evidence[: min(_MAX_SENTENCES, limits.entries)], width)
    if limits.counts_findings:
        diagnostic = replace(diagnostic, steps=diagnostic.steps_in(ShownIn.EVERY_VIEW))
    passages = [
        paragraphs.evidence_paragraphs(evidence, diagnostic),
        list(_steps(diagnostic, width, limits.step_rows, wide_command)),
        list(_counts(diagnostic) if limits.counts_findings else _statements(diagnostic, limits)),
    ]
    return list(filter(None, passages))


def clipped(text: str) -> str:
    """Shorten a text that quotes a message of the cluster, which can have any length."""
    return text if len(text) <= _MAX_CHARACTERS else f"{text[:_MAX_CHARACTERS].rsplit(' ', 1)[0]} ..."


def _leading_sentences(sentences: Sequence[str], width: int) -> Sequence[str]:
    while len(sentences) > 1 and _row_count([Paragraph(" ".join(sentences))], width) > _EVIDENCE_ROWS:
        sentences = sentences[:-1]
    return list(map(clipped, sentences))


def _steps(diagnostic: Diagnostic, width: int, max_rows: int, wide_command: str) -> Iterator[Paragraph]:
    if diagnostic.lists_all_steps:
        for index, step in enumerate(diagnostic.steps):
            yield from paragraphs.step_paragraphs(step, "Or" if index else "Next step")
    elif diagnostic.steps:
        first, *alternatives = diagnostic.screen_steps
        first = _with_repeated_command(first, wide_command)
        whole = paragraphs.step_paragraphs(first)
        is_pasteable = any(
            action.commands or any(map(paragraphs.edit_lines, action.edits)) for action in first.actions
        )
        if _row_count(whole, width) > max_rows and (is_pasteable or len(first.actions) > 1):
            yield from _outline(first, width, wide_command)
            yield from map(paragraphs.brief_alternative, diagnostic.steps_in(ShownIn.EVERY_VIEW)[1:])
        else:
            yield from [*whole, *map(paragraphs.brief_alternative, alternatives)]
    yield from paragraphs.closing_paragraphs(diagnostic)


def _with_repeated_command(step: NextStep, wide_command: str) -> NextStep:
    """Give a step that only adds options the user's own command with them."""
    if not (step.further_options and wide_command):
        return step
    command = " ".join([wide_command.removesuffix(" -o wide"), *step.further_options])
    return replace(step, actions=[replace(step.actions[0], commands=[command])])


def _outline(step: NextStep, width: int, wide_command: str) -> list[Paragraph]:
    """Describe a step that is too long. It gets none of its commands, since a part of them was not tested."""
    shown = [
        replace(paragraph, commands=(), edits=[ShownEdit(edit.location) for edit in paragraph.edits[:1]])
        for paragraph in paragraphs.step_paragraphs(step)
    ]
    while len(shown) > 2 and _row_count(shown, width) > _OUTLINE_ROWS:
        shown.pop()
    omitted = "the whole change" if len(step.actions) == 1 else f"the {len(step.actions)} changes in full"
    if not wide_command:
        return [*shown, Paragraph(f"To print {omitted}, add -o wide.")]
    return [*shown, Paragraph(f"To print {omitted}:", commands=[wide_command])]


def _statements(diagnostic: Diagnostic, limits: ScreenLimits) -> Iterator[Paragraph]:
    for label, all_statements in paragraphs.labeled_statements(diagnostic):
        statements = [statement for statement in all_statements if not statement.is_tabulated]
        max_entries = min(limits.entries, limits.causes if label == paragraphs.OTHER_CAUSE else _MAX_STATEMENTS)
        for statement in statements[:max_entries]:
            yield paragraphs.brief_statement(label, replace(statement, text=clipped(statement.text)))
            if label == paragraphs.NOTE and statement is statements[0] and statement.step and not diagnostic.steps:
                yield from paragraphs.step_paragraphs(statement.step)
        if omitted := statements[max_entries:]:
            count = plural(len(omitted), f"more {_NOUNS[label]}")
            names = list(dict.fromkeys(statement.workload for statement in omitted if statement.workload))
            yield Paragraph(f"{count} ({format_names(names, 4)}), see -o wide" if names else f"{count}, see -o wide")


def _counts(diagnostic: Diagnostic) -> Iterator[Paragraph]:
    labeled = paragraphs.labeled_statements(replace(diagnostic, other_causes=diagnostic.unlisted_causes))
    if counts := [plural(len(statements), f"more {_NOUNS[label]}") for label, statements in labeled if statements]:
        yield Paragraph(f"{', '.join(counts)}, see -o wide")


def _row_count(passage: Iterable[Paragraph], width: int) -> int:
    return sum(ceil(len(line) / width) for line in passage_lines(passage, width))


def passage_lines(passage: Iterable[Paragraph], width: int) -> Iterator[Text]:
    """Yield the lines of some paragraphs. A command or an edit that is too long is left for the terminal to wrap."""
    for paragraph in passage:
        is_list_entry = paragraph.lead.rstrip(":") in _NOUNS or paragraph.lead[:1].isdigit()
        text = " ".join(safe_text(str(paragraph)).split())
        first_line, *later_lines = map(_line, wrap_text(text, width, len(_INDENT) if is_list_entry else 0))
        first_line.stylize(
            "bold yellow" if paragraph.lead.startswith(paragraphs.DOUBT) else "bold", 0, len(paragraph.lead)
        )
        if not paragraph.text and len(paragraph.commands) == 1 and len(f"{text} {paragraph.commands[0]}") <= width:
            yield first_line.append(" ").append(safe_text(paragraph.commands[0]), "cyan")
            continue
        yield first_line
        yield from later_lines
        for edit in paragraph.edits:
            yield from (_line(_INDENT + line, "dim") for line in _location_lines(edit.location, width - len(_INDENT)))
            yield from (
                _line(_INDENT + safe_text(line), _EDIT_STYLES[line[0]]) for line in paragraphs.edit_lines(edit)
            )
        commands = (shell_lines(safe_text(command), width - len(_INDENT)) for command in paragraph.commands)
        yield from (_line(_INDENT + line, "cyan") for line in chain.from_iterable(commands))


def _location_lines(location: str, width: int) -> list[str]:
    """Wrap between words only, so that a terminal or an editor can still open `file:line`."""
    return textwrap.wrap(safe_text(location), max(width, 1), break_long_words=False, break_on_hyphens=False)


def _line(text: str, style: str = "") -> Text:
    return Text(text, style, overflow="ignore", no_wrap=True)
