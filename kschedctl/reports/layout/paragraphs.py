"""Turn a diagnostic into paragraphs, commands and edits, so that all formats use the same words in the same order."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.text.phrases import as_sentence, lower_first
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep, ShownEdit, Statement

OTHER_CAUSE: Final = "Also"
DOUBT: Final = "Uncertain"
NOTE: Final = "Note"
_LISTED_CAUSE: Final = "Cause"


class Paragraph(Struct, frozen=True):
    """Text after a `lead` that writers emphasize, such as `Next step (tested):`, and what to paste or edit."""

    text: str
    lead: str = ""
    commands: Sequence[str] = ()
    edits: Sequence[ShownEdit] = ()

    def __str__(self) -> str:
        return f"{self.lead} {self.text}".strip()


def first_cause_passages(diagnostic: Diagnostic) -> list[list[Paragraph]]:
    """Return all that supports the headline, and every step for it. A passage is paragraphs that belong together."""
    passages = [evidence_paragraphs(diagnostic.evidence, diagnostic)]
    passages += (step_paragraphs(step, "Or" if index else "Next step") for index, step in enumerate(diagnostic.steps))
    passages.append(list(closing_paragraphs(diagnostic)))
    return list(filter(None, passages))


def closing_paragraphs(diagnostic: Diagnostic) -> Iterator[Paragraph]:
    """Yield what follows the steps."""
    if diagnostic.acceptance:
        yield Paragraph(diagnostic.acceptance)
    if (look := diagnostic.closer_look) and look.command:
        yield Paragraph("", f"{look.label}:", [look.command])


def further_passages(diagnostic: Diagnostic, step_label: str = "Next step") -> list[list[Paragraph]]:
    """Return a passage for each other cause, doubt and note, with its own step."""
    return [
        _statement_paragraphs(
            _LISTED_CAUSE if diagnostic.table and statement.is_tabulated else label, statement, step_label
        )
        for label, statements in labeled_statements(diagnostic)
        for statement in statements
    ]


def labeled_statements(diagnostic: Diagnostic) -> Iterator[tuple[str, Sequence[Statement]]]:
    """Yield the lists that follow the next step."""
    yield OTHER_CAUSE, diagnostic.other_causes
    yield DOUBT, diagnostic.doubts
    yield NOTE, diagnostic.notes


def evidence_paragraphs(evidence: Sequence[str], diagnostic: Diagnostic) -> list[Paragraph]:
    """Return what stands below the headline: as much `evidence` as there is room for, and all warnings."""
    warnings = Paragraph(_joined(diagnostic.warnings), commands=diagnostic.warning_commands)
    return [paragraph for paragraph in (Paragraph(_joined(evidence)), warnings) if paragraph.text]


def step_paragraphs(step: NextStep, label: str = "Next step") -> list[Paragraph]:
    """Return a step with its price, commands and edits. Several actions are numbered."""
    if step.failed_test:
        return [Paragraph(step.failed_test), *step_paragraphs(replace(step, failed_test=""), label)]
    if step.is_withheld and any(action.commands or action.edits for action in step.actions):
        actions = [replace(action, commands=(), edits=()) for action in step.actions]
        step = replace(step, actions=actions, limits=[*step.limits, "To print the change, add -o wide."])
    lead = f"{label} ({step.proof}):" if step.proof else f"{label}:"
    if len(step.actions) == 1:
        (action,) = step.actions
        text = _joined([_closed(lower_first(action.instruction)), *action.price, *step.limits])
        return [Paragraph(text, lead, action.commands, action.edits)]
    paragraphs = [Paragraph(_joined([f"make these {len(step.actions)} changes.", *step.limits]), lead)]
    said = set[str]()
    for number, action in enumerate(step.actions, 1):
        text = _joined([as_sentence(action.instruction), *(price for price in action.price if price not in said)])
        paragraphs.append(Paragraph(text, f"{number}.", action.commands, action.edits))
        said.update(action.price)
    return paragraphs


def brief_alternative(step: NextStep) -> Paragraph:
    """Return an alternative without its commands. Of its edits, it keeps the first line to look at."""
    instructions = ", and ".join(lower_first(action.instruction) for action in step.actions)
    locations = [edit.location for action in step.actions for edit in action.edits]
    remarks = "; ".join(filter(None, [step.proof, *locations[:1]]))
    sentence = _closed(f"Or {instructions} ({remarks})" if remarks else f"Or {instructions}")
    return Paragraph(_joined([sentence, *step.limits]))


def brief_statement(label: str, statement: Statement) -> Paragraph:
    """Return a cause, doubt or note without its evidence."""
    return Paragraph(_joined([_closed(statement.text), *statement.scope]), f"{label}:")


def _statement_paragraphs(label: str, statement: Statement, step_label: str) -> list[Paragraph]:
    text = f"{statement.text} ({statement.location})" if statement.location else statement.text
    paragraph = Paragraph(_joined([_closed(text), *statement.evidence, *statement.scope]), f"{label}:")
    return [paragraph, *(step_paragraphs(statement.step, step_label) if statement.step else ())]


def edit_lines(edit: ShownEdit) -> list[str]:
    """Return the changed lines as a diff shows them."""
    return [*(f"- {line}" for line in edit.removed), *(f"+ {line}" for line in edit.added)]


def _closed(text: str) -> str:
    return text if text.endswith((".", "?")) else f"{text}."


def _joined(sentences: Iterable[str]) -> str:
    return " ".join(dict.fromkeys(filter(None, sentences)))
