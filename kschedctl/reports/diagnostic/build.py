"""Give a document its headline and diagnostic, in the same way for every command and format."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.findings.acceptance import LOSSES
from kschedctl.diagnosis.findings.finding import Prominence
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import as_sentence, format_names, join_sentences
from kschedctl.reports.command_target import addressed
from kschedctl.reports.diagnostic.findings import (
    allow_entries,
    allow_flags,
    finding_statement,
    is_background,
    is_mistake,
    ranked_doubts,
)
from kschedctl.reports.diagnostic.steps import next_steps, with_step
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep, Statement
from kschedctl.reports.layout.document import DocumentContext, Headline, ReportDocument
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import Blocked, Caveat

if TYPE_CHECKING:
    from kschedctl.reports.diagnostic.causes import StatedCause

_MAX_RESULT_SENTENCES: Final = 3
_MAX_ALIKE_WARNINGS: Final = 3


def with_diagnostic(
    document: ReportDocument, subject: ScreenSubject, answer: Answer, context: DocumentContext
) -> ReportDocument:
    """Return a command's document with its headline, evidence, next steps and doubts."""
    lacks_resources = any(entry.lacks_resources for entry in answer.blocked)
    has_blocker = any(caveat.blocks for caveat in answer.caveats)
    doubted = "no" if has_blocker and lacks_resources else answer.simulated
    doubts = ranked_doubts(answer.caveats, doubted, lacks_resources=lacks_resources)
    notes = [caveat for caveat in dict.fromkeys(answer.caveats) if not (caveat.blocks or caveat in doubts)]
    # What an answer leaves out matters only if someone acts on a pass, so a failure keeps it for `-o wide`.
    may_pass = answer.simulated in ("yes", "undecided") and not has_blocker
    gaps = [note for note in notes if note.prominence is Prominence.WITH_RESULT and note.commands]
    notes = [note for note in notes if note not in gaps]
    losses = [note for note in notes if note.is_loss]
    needs_action = answer.simulated != "yes" or has_blocker or subject.adds_nodes
    readings = [note for note in notes if note.prominence is Prominence.WITH_RESULT and needs_action]
    notes = [note for note in notes if note not in (*losses, *readings)]
    if answer.simulated in ("no", "error") or has_blocker:
        headline, diagnostic = _no(subject, answer, doubts, notes)
    elif answer.simulated == "undecided":
        headline, diagnostic = _unknown(subject, answer, doubts, notes)
    elif doubts:
        headline, diagnostic = _uncertain(subject, answer, doubts, notes)
    else:
        headline, diagnostic = _yes(subject, answer, notes)
    diagnostic = replace(diagnostic, other_causes=list(map(with_step, diagnostic.other_causes)))
    if answer.lists_all_fixes:
        diagnostic = diagnostic.with_all_commands()
    # A loss is never left to a count, or to the list of notes, which a no hides.
    warnings: list[str] = []
    for alike in group_pairs((loss.code, loss) for loss in losses).values():
        shown = alike if len(alike) <= _MAX_ALIKE_WARNINGS else alike[:1]
        warnings += (join_sentences(loss.message, loss.next_step) for loss in shown)
        if others := alike[len(shown) :]:
            warnings.append(_more_of_the_same(others))
            diagnostic = replace(diagnostic, details=[*diagnostic.details, *_note_rows(others)])
    warnings += (*diagnostic.warnings, *subject.warnings, *(as_sentence(note.message) for note in readings))
    if losses and headline.tone is Tone.YES:
        short_text = f"{headline.short_text or headline.text}, but {losses[0].message}"
        headline = replace(headline, short_text=short_text, is_qualified=True)
    if subject.uncounted_nodes and not diagnostic.awaits_nodes:
        warnings.append(f"The pending pods fit once {subject.uncounted_nodes}.")
    if subject.autoscale_hint and not any("autoscale" in fix.kinds for fix in answer.shown_fixes[:1]):
        warnings.append(subject.autoscale_hint)
    if may_pass:
        warnings += (join_sentences(gap.message, gap.next_step) for gap in gaps)
        diagnostic = replace(diagnostic, warning_commands=[command for gap in gaps for command in gap.commands])
    else:
        diagnostic = replace(diagnostic, details=[*diagnostic.details, *_note_rows(gaps)])
    diagnostic = replace(diagnostic, warnings=warnings, lists_all_steps=answer.lists_all_fixes)
    if overview := subject.overview:
        diagnostic = replace(diagnostic, table=overview.table, closer_look=overview.closer_look)
    if diagnostic.leading_index is not None:
        from kschedctl.reports.diagnostic.fact_tables import with_fact_tables  # only a failure needs it

        document = with_fact_tables(document, answer.blocked[diagnostic.leading_index], answer, diagnostic.evidence)
    elif overview and answer.blocked:
        from kschedctl.reports.diagnostic.fact_tables import with_refusals

        document = with_refusals(document, answer)
    return replace(document, verdict=headline, diagnostic=addressed(diagnostic, answer.cluster))


def _more_of_the_same(losses: Sequence[Caveat]) -> str:
    names = [key_of_named(obj).full_name for loss in losses for obj in loss.objects[:1]]
    examples = f", for {format_names(names, 2)}" if names else ""
    return f"There are {len(losses)} more such warnings{examples}, see -o wide."


def without_steps(report_document: ReportDocument) -> ReportDocument:
    """Leave the next steps to the sections or reports that follow."""
    diagnostic = report_document.diagnostic
    assert diagnostic is not None
    other_causes = [replace(cause, step=None) for cause in diagnostic.other_causes]
    return replace(report_document, diagnostic=replace(diagnostic, steps=(), other_causes=other_causes))


def _no(
    subject: ScreenSubject, answer: Answer, doubts: Sequence[Caveat], notes: Sequence[Caveat]
) -> tuple[Headline, Diagnostic]:
    from kschedctl.reports.diagnostic.failure import failure_diagnostic, overview_diagnostic  # not for a pass

    # If only a blocker makes it a no, and the table has nothing blocked, the total would read as a yes.
    if subject.overview and (answer.simulated != "yes" or subject.overview.listed):
        text = subject.result
        diagnostic = overview_diagnostic(subject, subject.overview, answer)
    else:
        text, diagnostic = failure_diagnostic(subject, answer)
    # What --since has found is evidence already. That it has found nothing is an answer too.
    asked_for = [note for note in notes if note.prominence is Prominence.REQUESTED and not note.blames_changes]
    # A step that edits an operator's pods or workloads would be undone.
    table = subject.overview.table if subject.overview else None
    steps = replace(diagnostic, table=table).screen_steps
    served = _served_entry(subject, answer, diagnostic)
    on_owners = [note for note in notes if _bears_on_steps(note, steps, served, answer)]
    owner_notes = [replace(note, evidence=(), scope=note.evidence) for note in _statements(on_owners)]
    losses = [caveat for caveat in answer.caveats if caveat.blocks and caveat.code in LOSSES]
    return Headline(Tone.NO, as_sentence(text).removesuffix(".")), replace(
        diagnostic,
        acceptance=_acceptance("loss", losses, subject),
        doubts=_statements(doubts),
        notes=[*_statements(asked_for), *owner_notes],
        details=[*diagnostic.details, *_note_rows([note for note in notes if note not in (*asked_for, *on_owners)])],
    )


def _served_entry(subject: ScreenSubject, answer: Answer, diagnostic: Diagnostic) -> Blocked | None:
    """Return the workload that the advice in words is for."""
    if diagnostic.leading_index is not None:
        return answer.blocked[diagnostic.leading_index]
    return subject.overview.step_for if subject.overview else None


def _bears_on_steps(note: Caveat, steps: Sequence[NextStep], served: Blocked | None, answer: Answer) -> bool:
    """Return whether a note says how to carry out one of the steps beside it."""
    if note.prominence is not Prominence.WITH_POD_EDITS:
        return note.prominence is Prominence.WITH_FIXES
    owners = set(note.objects)
    if any(owners.intersection(step.edited or ()) for step in steps):
        return True
    has_advice = not steps or any(step.edited is None for step in steps)
    other_workloads = {entry.workload for entry in answer.blocked if served and entry.workload != served.workload}
    return has_advice and not owners <= other_workloads


def _unknown(
    subject: ScreenSubject, answer: Answer, doubts: Sequence[Caveat], notes: Sequence[Caveat]
) -> tuple[Headline, Diagnostic]:
    """Say what keeps the question from having an answer, and how to find out."""
    if not doubts:
        headline, diagnostic = _no(subject, answer, doubts, notes)
        return replace(headline, tone=Tone.MIXED), diagnostic
    first, *others = _statements(doubts)
    # A fix for what is merely missing from the input would change a cluster that may be healthy.
    offered = replace(answer, fixes=()) if doubts[0].is_unevaluated else answer
    causes = _served_causes(subject, offered) if offered.fixes and answer.simulated == "yes" else ()
    # The command's own steps build on a result, so they count only if nothing settles the doubt.
    settling_steps = next_steps(replace(subject, steps=()), offered, causes, finding=doubts[0])
    diagnostic = Diagnostic(
        evidence=first.evidence,
        steps=settling_steps or next_steps(subject, offered),
        doubts=others,
        details=_note_rows(notes),
    )
    return Headline(Tone.MIXED, f"Cannot tell {subject.question}: {first.text}"), diagnostic


def _uncertain(
    subject: ScreenSubject, answer: Answer, doubts: Sequence[Caveat], notes: Sequence[Caveat]
) -> tuple[Headline, Diagnostic]:
    """Withhold a yes. Say what would settle the first doubt, and how to accept them all."""
    headline, diagnostic = _unknown(subject, answer, doubts, notes)
    acceptable = [doubt for doubt in doubts if not is_mistake(doubt)]
    diagnostic = replace(diagnostic, acceptance=_acceptance("risk", acceptable, subject))
    if doubts[0].nothing_evaluated or (doubts[0].voids_pass and not subject.allows_for_missing_pods):
        return headline, diagnostic
    shown_notes, details = _sorted_notes(notes)
    return headline, replace(
        diagnostic,
        warnings=[_remaining_result(subject, doubts), *subject.evidence[:_MAX_RESULT_SENTENCES]],
        other_causes=subject.failures,
        notes=shown_notes,
        details=details,
    )


def _acceptance(noun: str, caveats: Sequence[Caveat], subject: ScreenSubject) -> str:
    """Say how to accept some findings. It stands apart from the steps, which a tested fix replaces."""
    if not caveats:
        return ""
    in_scenario = f" or, in the scenario, {allow_entries(caveats)}" if subject.has_scenario_file else ""
    return f"To accept the {noun}, add {allow_flags(caveats)}{in_scenario}"


def _remaining_result(subject: ScreenSubject, doubts: Sequence[Caveat]) -> str:
    """Say what the doubts leave of a yes. A doubt about orders is not beside the result: some runs have failed."""
    if subject.is_observed:
        return f"{subject.result}."
    if any(doubt.code == "order-dependent" for doubt in doubts):
        return f'Only with lucky timing is the answer "{subject.result}".'
    return f'Apart from that, the answer is "{subject.result}".'


def _yes(subject: ScreenSubject, answer: Answer, notes: Sequence[Caveat]) -> tuple[Headline, Diagnostic]:
    """Give the result, with the first note that it would mislead without."""
    # An unknown that could only have reversed a no needs neither the headline nor a step.
    notes = [replace(note, summary="", next_step="") if note.can_change == "no" else note for note in notes]
    main_note = next((note for note in notes if note.summary and not note.accepted), None)
    shown_notes, details = _sorted_notes([note for note in notes if note is not main_note or is_background(note)])
    headline = Headline(Tone.YES, subject.result, subject.short_result, is_qualified=subject.is_qualified)
    diagnostic = Diagnostic(
        evidence=subject.evidence,
        steps=next_steps(subject, answer, _served_causes(subject, answer), finding=main_note),
        other_causes=subject.failures,
        notes=shown_notes,
        details=details,
    )
    if main_note is None:
        return headline, diagnostic
    (statement,) = _statements([main_note])
    if subject.overview:  # the evidence for a note must not displace the figures
        diagnostic = replace(diagnostic, warnings=statement.evidence)
    else:
        diagnostic = replace(diagnostic, evidence=[*statement.evidence, *subject.evidence])
    conjunction = "and" if ", but " in subject.result else "but"
    return replace(headline, text=f"{subject.result}, {conjunction} {statement.text}", is_qualified=True), diagnostic


def _sorted_notes(notes: Sequence[Caveat]) -> tuple[list[Statement], list[tuple[str, str]]]:
    """Return the notes for the default view, those with advice first, and the rows of the others."""
    shown = [note for note in notes if not is_background(note)]
    shown.sort(key=lambda note: note.accepted or not note.next_step)
    return _statements(shown), _note_rows(list(filter(is_background, notes)))


def _served_causes(subject: ScreenSubject, answer: Answer) -> Sequence[StatedCause]:
    if subject.overview is None:
        return ()
    from kschedctl.reports.diagnostic.failure import served_causes  # most passes are no overview

    return served_causes(subject, answer)


def _statements(caveats: Sequence[Caveat]) -> list[Statement]:
    """Word findings. Those that would read the same become one, with the evidence of all."""
    statements: dict[str, Statement] = {}
    for caveat in caveats:
        statement = with_step(finding_statement(caveat))
        if caveat.accepted:
            suffix = " (accepted)" if caveat.may_change_answer else ""
            statement = replace(statement, text=statement.text + suffix, step=None)
        if same := statements.get(statement.text):
            statement = replace(same, evidence=list(dict.fromkeys([*same.evidence, *statement.evidence])))
        statements[statement.text] = statement
    return list(statements.values())


def _note_rows(notes: Sequence[Caveat]) -> list[tuple[str, str]]:
    return [
        ("note", f"{note.message} (accepted)" if note.accepted and note.may_change_answer else note.message)
        for note in notes
    ]
