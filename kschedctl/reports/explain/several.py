"""One screen for several pods or workloads that were named, if their own reports would not fit on it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from kschedctl.reports.document import FactList, Headline, ReportDocument
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.notes import step_rows
from kschedctl.reports.explain.shortfalls import CONSEQUENCES, ShortWorkload, cause_facts, shortfall_step
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.sentences import schedulable_count_text, together_lines
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.workloads import WorkloadKey

WithFixes = Callable[[Explanation], Explanation]
"""Adds the fixes to a report that was built without searching for them."""


def _passes_alone(report: Explanation) -> bool:
    blockers = {caveat.code for caveat in report.cluster.caveats if caveat.blocks}
    return report.verdict != "no" or blockers == {"roles-do-not-fit"}


def total_document(reports: Sequence[Explanation], *, has_groups: bool = False) -> ReportDocument:
    """Count the pods that fit, and say how to schedule them together."""
    scheduled = sum(report.pod.count for report in reports if report.scheduled and _passes_alone(report))
    text = schedulable_count_text(scheduled, sum(report.pod.count for report in reports))
    if preempting := sum(report.pod.count for report in reports if report.needs_preemption):
        text += f" without preemption, and {preempting} with it"
    return ReportDocument(
        Headline(Tone.PLAIN, text),
        lead_lines=together_lines([report.pod for report in reports], reports[-1].cluster, has_groups=has_groups),
        is_summary=True,
    )


def root_report(reports: Sequence[Explanation]) -> Explanation | None:
    """Return the first report if the others only follow from it, as its group or one more replica does."""
    first, *others = reports
    if first.group is not None and all(report.group == first.group for report in others):
        return min(reports, key=lambda report: (not report.suggestions, report.scheduled))
    follows = (
        (
            report.shortfall.blocked_by.code in CONSEQUENCES
            and report.shortfall.workload.namespace == first.pod.namespace
        )
        if report.shortfall
        else report.pod.workload is not None and report.pod.workload.from_cluster
        for report in others
    )
    workloads = {
        (workload.kind, workload.name)
        for report in others
        if (workload := report.shortfall.workload if report.shortfall else report.pod.workload)
    }
    is_root = first.verdict == "no" and first.pod.workload is None and len(workloads) == 1 and all(follows)
    return (
        first
        if is_root
        and (first.pod.name or (first.shortfall and first.shortfall.workload.name) or "").startswith(min(workloads)[1])
        else None
    )


def summary_document(reports: Sequence[Explanation], with_fixes: WithFixes) -> ReportDocument:
    """Group the failures by cause. If there are none, list each pod's node."""
    evaluated = [report for report in reports if report.shortfall is None]
    total = total_document(evaluated or reports, has_groups=any(report.group for report in reports))
    caveats = list(dict.fromkeys(each for report in reports for each in report.cluster.caveats if not each.blocks))
    caveat_rows = caveat_facts(caveat for caveat in caveats if caveat.may_change_answer)
    if all(report.scheduled and report.verdict != "no" and not report.not_started for report in reports):
        columns = [Column("workload", CellKind.NAME), Column("node", CellKind.NAME_CUT), Column("feasible")]
        rows = [
            Row([str(_workload(report)), report.selected_node or "", f"{report.feasible} of {report.cluster.nodes}"])
            for report in reports
        ]
        step_facts = dict.fromkeys(row for report in reports for row in step_rows(report))
        document = ReportDocument(
            Headline(Tone.YES, total.verdict.text),
            lead_lines=total.lead_lines,
            blocks=[
                Table(columns, rows, row_noun="workload", is_essential=True),
                FactList.from_pairs([*step_facts, *caveat_rows]),
            ],
            nodes=[NamedNode(report.selected_node or "") for report in reports],
            fits_screen=True,
        )
        return with_findings(document, caveats)
    entries = [_entry(report, with_fixes) for report in reports]
    tone = Tone.NO if any(report.verdict == "no" for report in reports) else Tone.MIXED
    facts = cause_facts(entries, caveat_rows, [total.verdict.text, *total.lead_lines])
    return with_findings(ReportDocument(Headline(tone, total.verdict.text), total.lead_lines, blocks=[facts]), caveats)


def _workload(report: Explanation) -> WorkloadKey:
    pod, workload = report.pod, report.pod.workload
    if workload is None or workload.kind == "Pod":
        return WorkloadKey("Pod", pod.namespace, pod.name)
    return WorkloadKey(workload.kind, pod.namespace, workload.name + f" ({workload.role})" * bool(workload.role))


def _entry(report: Explanation, with_fixes: WithFixes) -> ShortWorkload:
    if report.shortfall is not None:
        return ShortWorkload.of_report(report, report.shortfall, partial(shortfall_step, report))
    entry = partial(ShortWorkload, _workload(report), (0, None), report.pod.count)
    if blocker := next((caveat for caveat in report.cluster.caveats if caveat.blocks), None):
        return entry(
            "not created" if blocker.stage == "create" else "failed",
            blocker.message,
            blocker.summary,
            next_step=lambda: blocker.next_step,
        )
    if report.not_started is not None:
        return entry("not started", f"bound to {report.not_started.node}, but not started", "")
    if report.scheduled:
        return entry("schedulable", "a node fits now", "", is_certain=False)
    cause, group = cause_and_group(report)
    label = {"Unschedulable": "unschedulable", "Gated": "held", "NoProfile": "pending"}.get(
        report.outcome, "not created"
    )
    return entry(label, cause, group, next_step=partial(first_step, report, with_fixes))


def cause_and_group(report: Explanation) -> tuple[str, str]:
    """Return the cause of a pod that is not scheduled, and what it shares with others of that cause."""
    cause = sentences.cause_sentence(report) or report.message or sentences.verdict(report)
    if report.kueue is not None and not report.kueue.admitted:
        cause = report.kueue.cause
    elif report.cause is not None and not report.group:
        if report.predecessors:
            return cause, "its own old pods are in the way"
        cause += f" ({report.cause.detail})" * bool(report.cause.detail)
        if report.preemption is not None and report.needs_preemption:
            cause += f"; fits {sentences.preempting_text(report.preemption)}"
            return cause, f"{report.cause.summary}; fits by preemption"
        return cause, report.cause.key or report.cause.summary
    return cause, cause


def first_step(report: Explanation, with_fixes: WithFixes) -> str:
    """Return the preferred step, and the cause's own if the preferred one only works around it."""
    rows = step_rows(report := with_fixes(report))
    is_decisive = report.cause is not None and report.cause.decisive
    return ", ".join(text for _, text in [*rows[:1], *(rows[1:][-1:] if is_decisive else ())])
