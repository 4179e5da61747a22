"""The diagnostic of `check`. Each cause has its own fixes, so each is worded as an answer of its own."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.findings.checks.searches import SEARCH_CUT
from kschedctl.diagnosis.findings.finding import Prominence
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.reports.cause_settings import with_evidence
from kschedctl.reports.check import overview, sentences
from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.reports.check.rows import (
    RiskRow,
    by_design_rows,
    has_only_timing_advice,
    has_shared_shortage,
    stuck_entries,
    timing_doubt,
)
from kschedctl.reports.command_target import addressed
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.failure import failure_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject, short_name
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.diagnostic import Diagnostic, Statement
from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.recency import Staleness
from kschedctl.reports.wording.sentences import join_names
from kschedctl.whatif.risks.effects import DisruptionKind

_NAMED_OUTAGES: Final = 6
_UNREACHABLE_STEP: Final = Advice(
    "Unless something deletes your failed nodes, see the effects and the fixes",
    further_options=["--fail-mode", "unreachable"],
)


def is_one_problem(report: Check) -> bool:
    """Return whether the report is about one cause or one workload, so that it needs no overview."""
    risks = [risk for risk in report.risks if risk.is_open]
    is_one = 1 in (len({risk.group for risk in risks}), len({risk.workload for risk in risks}))
    return is_one and report.verdict != "unknown" and not has_shared_shortage(report)


def with_risks(
    document: ReportDocument, report: Check, rows: Sequence[RiskRow], context: DocumentContext
) -> ReportDocument:
    """Lead with the only problem, or else with a total and a table, even if all is too mild to fail the check."""
    subject = _subject(report, rows)
    answer = Answer.of(report, [])
    answer = replace(answer, caveats=[caveat for caveat in answer.caveats if not _repeats_row(caveat, report)])
    if not rows and report.down_by_design:
        return _with_outages_by_design(document, subject, report, context)
    if not rows:
        return with_diagnostic(document, subject, answer, context)
    listed = [risk for row in rows for risk in row.risks]
    groups = grouped([*listed, *report.main_risks], lambda risk: risk.group)
    causes = addressed([_statement(*_diagnosis(report, risks)) for risks in groups], report.cluster)
    if is_one_problem(report):
        is_one_workload = len({risk.workload for risk in listed}) == 1
        subject, answer = _one_problem(subject, answer, report, listed[:1] if is_one_workload else report.main_risks)
        del causes[0]
    else:
        subject, answer = _overview(subject, answer, report, rows)
        if not has_only_timing_advice(report, listed[0]):
            causes[0] = replace(causes[0], step=None)  # it is the next step
    # Further fixes can wait if nothing fails.
    asides = [] if report.failing else [note for note in answer.caveats if note.code == SEARCH_CUT.id]
    document = _with_asides(document, subject, answer, asides, context)
    diagnostic = document.diagnostic
    assert diagnostic is not None
    diagnostic = replace(diagnostic, other_causes=[*diagnostic.unlisted_causes, *causes])
    return replace(document, diagnostic=diagnostic, prefers_tables=bool(diagnostic.table) and report.verdict == "yes")


def _repeats_row(caveat: Caveat, report: Check) -> bool:
    """Return whether a doubt is only that pods fail to start, which the report states as a failure."""
    if not (caveat.is_open and caveat.stage == "start" and caveat.objects):
        return False
    failing = {risk.workload for risk in report.failing if risk.event is DisruptionKind.NOW}
    entries = [entry for key, entry in stuck_entries(report).items() if key in failing and entry.stage == "start"]
    stated = {entry.workload for entry in entries}
    for row in (row for entry in entries if entry.facts for row in entry.facts.pods):
        stated.update(NamedObject(kind="Pod", namespace=row.workload.namespace, name=name) for name in row.pods)
    return stated.issuperset(caveat.objects)


def _subject(report: Check, rows: Sequence[RiskRow]) -> ScreenSubject:
    warnings = sentences.grown_shortages(report)
    if report.untried:
        warnings.append(f"{join_names(list(map(short_name, report.untried)), 2)} could not be checked.")
    if report.failing and (risk := sentences.control_plane_risk(report)):  # a pass shows it as a note
        warnings.append(as_sentence(risk))
    # A report that fails says nothing about the events that have no row.
    is_about_events = not report.failing or any(row.first.event is not DisruptionKind.NOW for row in rows)
    passes_events = all(risk.event is DisruptionKind.NOW for risk in report.failing)
    if is_about_events and passes_events and (scale_ups := sentences.scale_up_sentence(report)):
        warnings.append(scale_ups)
    if rows and (decision := overview.decision(report, rows)):
        warnings.append(decision)
    if skipped := sentences.skipped_sentence(report):
        warnings.append(skipped)
    total = overview.total(report, rows) if rows else sentences.passing_total(report)
    needs_deletion = not rows and bool(sentences.waiting_for_node_deletion(report))
    return ScreenSubject(
        result=total,
        short_result=total if rows else "",
        question="whether every workload would come back",
        warnings=warnings,
        steps=[_UNREACHABLE_STEP] if needs_deletion else [],
        is_qualified=bool(rows or report.untried or needs_deletion),
    )


def _with_outages_by_design(
    document: ReportDocument, subject: ScreenSubject, report: Check, context: DocumentContext
) -> ReportDocument:
    """List the workloads that would stay down although the check passes. Plain notes on others become details."""
    subject = replace(
        subject,
        evidence=["This follows from how each workload is built, so it does not fail the check."],
        overview=OverviewForm(table=overview.risk_table(report, by_design_rows(report), _NAMED_OUTAGES)),
        is_qualified=True,
    )
    answer = Answer.of(report, [])
    down = {risk.workload for risk in report.down_by_design}
    asides = [note for note in answer.caveats if _is_plain_note(note) and not down.issuperset(note.objects or [None])]
    return _with_asides(document, subject, answer, asides, context)


def _with_asides(
    document: ReportDocument,
    subject: ScreenSubject,
    answer: Answer,
    asides: Sequence[Caveat],
    context: DocumentContext,
) -> ReportDocument:
    """Add the diagnostic, and leave some of the answer's notes to `-o wide`."""
    answer = replace(answer, caveats=[caveat for caveat in answer.caveats if caveat not in asides])
    document = with_diagnostic(document, subject, answer, context)
    assert document.diagnostic is not None
    details = [*(("note", note.message) for note in asides), *document.diagnostic.details]
    return replace(document, diagnostic=replace(document.diagnostic, details=details))


def _is_plain_note(caveat: Caveat) -> bool:
    needs_attention = caveat.may_change_answer or caveat.summary or caveat.next_step
    return caveat.prominence is Prominence.NORMAL and not needs_attention


def _one_problem(
    subject: ScreenSubject, answer: Answer, report: Check, risks: Sequence[WorkloadRisk]
) -> tuple[ScreenSubject, Answer]:
    if report.failing:
        answer = replace(_answer_for(report, risks), caveats=answer.caveats)
        return replace(subject, state=partial(_state, risks)), answer
    headline, cause = _diagnosis(report, risks)
    warnings = [*cause.warnings, *subject.warnings]
    subject = replace(subject, result=headline, evidence=cause.evidence, warnings=warnings, steps=cause.steps)
    return subject, _without_summaries(answer)


def _overview(
    subject: ScreenSubject, answer: Answer, report: Check, rows: Sequence[RiskRow]
) -> tuple[ScreenSubject, Answer]:
    first = rows[0].first
    closer_look = overview.closer_look(report, rows) if report.failing else None
    form = OverviewForm(table=overview.risk_table(report, rows), closer_look=closer_look)
    subject = replace(subject, evidence=list(overview.omissions(report)), overview=form)
    if (doubt := timing_doubt(report, first)) and has_only_timing_advice(report, first):
        return replace(subject, steps=[Advice(doubt.next_step)]), answer
    # A workload that waits for another is helped by the step for that one.
    roots = [risk for risk in report.risks if first.root and risk.workload == first.root.workload and risk.is_open]
    risks = [risk for risk in (*roots, *rows[0].risks) if risk.group == first.group]
    served = _answer_for(report, risks)
    if roots:  # any other fix would only work around it
        served = replace(served, fixes=[fix for fix in served.fixes if roots[0].workload in fix.helps])
    form = replace(
        form,
        listed=[entry.workload for entry in served.blocked],
        step_for=served.blocked[0],
        step_scope=_step_scope(report, first, served.fixes),
    )
    if not (served.fixes or first.root) and (step := overview.plan_step(report, rows[0])):
        form = replace(form, step_for=None)
        subject = replace(subject, steps=[step])
    subject = replace(subject, state=partial(_state, risks), overview=form)
    wanted = _without_forgotten(report)
    if wanted.failing and is_one_problem(wanted):
        form = replace(form, total=f"In all, {subject.result}.")
        subject = replace(subject, result=_diagnosis(report, risks)[0], overview=form)
    elif first.event is DisruptionKind.NOW:  # A cell has no room for the cause that the step removes.
        subject = replace(subject, evidence=[f"{_diagnosis(report, risks)[0]}.", *subject.evidence])
    answer = replace(answer, blocked=served.blocked, fixes=served.fixes)
    return subject, _without_summaries(answer) if report.verdict == "yes" else answer


def _without_forgotten(report: Check) -> Check:
    """Leave out the risks of abandoned workloads, which must not take another problem out of the headline."""
    stuck = stuck_entries(report)
    risks = [risk for risk in report.risks if not Staleness.of(stuck.get(risk.workload)).is_forgotten]
    return replace(report, risks=risks)


def _step_scope(report: Check, risk: WorkloadRisk, fixes: Sequence[FixReport]) -> str:
    """Name the first row's event, pool or workload, because "this cause" could be any row."""
    helped = fixes[0].helps if fixes else ()
    short = [other for other in report.risks if other.is_open and other.lacks and other.event is risk.event]
    places = {other.pool or tuple(other.pools) for other in short if other.pools}
    first_fixes = (report.groups[other.group].fixes_for_question[:1] for other in short)
    if risk.pools and (len(places) > 1 or not risk.pool) and all(own == fixes[:1] for own in first_fixes):
        return f"a {sentences.DISRUPTION_LABELS[risk.event]}"
    in_pool = (other for other in report.risks if (other.event, other.pool) == (risk.event, risk.pool))
    if risk.pool and all(other.group == risk.group for other in in_pool if other.is_open):
        return f"a {sentences.DISRUPTION_LABELS[risk.event]} in pool {risk.pool}"
    if risk.workload not in helped:
        return ""
    name = short_name(risk.workload)
    return f"{name} and {len(helped) - 1} more" if len(helped) > 1 else name


def _without_summaries(answer: Answer) -> Answer:
    """Keep notes out of a headline that names a risk."""
    return replace(answer, caveats=[replace(note, summary="") for note in answer.caveats])


def _state(risks: Sequence[WorkloadRisk], entry: Blocked) -> str:
    return sentences.risk_state(next(risk for risk in risks if risk.workload == entry.workload))


def _answer_for(report: Check, risks: Sequence[WorkloadRisk]) -> Answer:
    """Return the workloads and the fixes of one cause. Their symptoms can differ, so all get that of the first."""
    first, *others = sorted(sentences.worst_by_workload(risks), key=lambda risk: risk.root is not None)
    group = report.groups[first.group]
    fixes = group.fixes_for_question
    entry = Blocked(workload=first.workload, cause=replace(first.cause, names_workload=False), root=first.root)
    for blocked in report.blocked_workloads:
        if (blocked.workload, blocked.during) == (first.workload, first.event):
            entry = replace(entry, facts=blocked.facts)
    (entry,) = with_evidence([entry], report.findings, fixes)
    entries = [entry, *(replace(entry, workload=risk.workload) for risk in others)]
    return Answer(simulated="no", blocked=entries, fixes=fixes, cluster=report.cluster)


def _diagnosis(report: Check, risks: Sequence[WorkloadRisk]) -> tuple[str, Diagnostic]:
    subject = ScreenSubject(result="", question="", state=partial(_state, risks))
    return failure_diagnostic(subject, _answer_for(report, risks))


def _statement(headline: str, diagnostic: Diagnostic) -> Statement:
    step = next(iter(diagnostic.steps), None)
    return Statement(headline, diagnostic.evidence, scope=diagnostic.warnings, is_tabulated=True, step=step)
