"""One screen for several pods or workloads, if their own reports would not fit on it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.cause.chains import rooted
from kschedctl.reports.cause.since import since_rows
from kschedctl.reports.document import Block, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.problems import SCHEDULABLE, report_problems, workload_of
from kschedctl.reports.explain.shortfalls import CONSEQUENCES, is_surge
from kschedctl.reports.follow_up import follow_up_command, object_words
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.sentences import schedulable_count_text, together_lines
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.reports.summary import Problem, by_cause, cause_facts, step_rows
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings

_EXPLAINED_KINDS: Final = ("Pod", "Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob")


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


def with_shared_proofs(root: Explanation, reports: Sequence[Explanation]) -> Explanation:
    """Limit the fixes of a report that stands for others, unless one more replica fits with them too."""
    from kschedctl.advice.answers import beside_other_failures  # only failures need it

    others = [report for report in reports if report is not root and report.verdict == "no" and report.searched]
    fixes = [
        fix
        if root.group
        or all(any(own.is_complete and own.changes == fix.changes for own in other.fixes) for other in others)
        else beside_other_failures(fix, fix.proof)
        for fix in root.fixes
    ]
    return replace(root, fixes=fixes)


def root_report(reports: Sequence[Explanation]) -> Explanation | None:
    """Return the first report if the others only follow from it, as its group or one more replica does."""
    first, *others = reports
    if first.group is not None and all(report.group == first.group for report in others):
        return min(reports, key=lambda report: (not report.fixes_for_workload, report.scheduled))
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
    name = first.pod.name or (first.shortfall and first.shortfall.workload.name) or ""
    return first if is_root and name.startswith(min(workloads)[1]) else None


def summary_document(reports: Sequence[Explanation], fixes: Sequence[FixReport] = ()) -> ReportDocument:
    """Group the failures of pods that were named by cause. If there are none, list each pod's node."""
    evaluated = [report for report in reports if report.shortfall is None]
    total = total_document(evaluated or reports, has_groups=any(report.group for report in reports))
    caveats = list(
        dict.fromkeys(caveat for report in reports for caveat in report.cluster.caveats if not caveat.blocks)
    )
    caveat_rows = caveat_facts(caveat for caveat in caveats if caveat.may_change_answer)
    caveat_rows += since_rows(reports)
    if all(map(_starts, reports)):
        steps = [("next step", step) for step in caveat_steps(caveats)]
        tone = Tone.YES
        blocks = list[Block]([_nodes_table(reports), FactList.from_pairs([*steps, *caveat_rows])])
    else:
        problems = [problem for report in reports for problem in report_problems(report)]
        problems = _rooted(problems, reports)
        tone = Tone.NO if any(report.verdict == "no" for report in reports) else Tone.MIXED
        blocks = _problem_blocks(problems, [*step_rows(problems, fixes), *caveat_rows])
    document = ReportDocument(
        Headline(tone, total.verdict.text),
        lead_lines=total.lead_lines,
        blocks=blocks,
        nodes=[NamedNode(report.selected_node) for report in reports if report.selected_node],
        fits_screen=True,
    )
    return with_findings(document, caveats)


def _rooted(problems: Sequence[Problem], reports: Sequence[Explanation]) -> list[Problem]:
    return rooted(problems, [entry for report in reports for entry in report.blocked_workloads])


def _starts(report: Explanation) -> bool:
    return report.scheduled and report.verdict != "no" and not report.not_started


def _problem_blocks(problems: Sequence[Problem], rows: Sequence[tuple[str, str]]) -> list[Block]:
    fitting = list(dict.fromkeys(problem.name for problem in problems if problem.kind == SCHEDULABLE))
    return [
        FactList(cause_facts(problem for problem in problems if problem.kind != SCHEDULABLE)),
        FactList.from_pairs([*[(SCHEDULABLE, f"a node fits now for {format_names(fitting)}")] * bool(fitting), *rows]),
    ]


def _nodes_table(reports: Sequence[Explanation]) -> Table:
    columns = [Column("workload", CellKind.NAME), Column("node", CellKind.NAME_CUT), Column("feasible")]
    rows = [
        Row([str(workload_of(report)), report.selected_node or "", f"{report.feasible} of {report.cluster.nodes}"])
        for report in reports
    ]
    return Table(columns, rows, row_noun="workload", is_essential=True)


def stuck_document(
    reports: Sequence[Explanation],
    problems: Sequence[Problem],
    cluster: ClusterSummary,
    lead_lines: Sequence[str],
    fixes: Sequence[FixReport] | None,
) -> ReportDocument:
    """List the stuck workloads of a cluster by cause. Without `fixes`, the `reports` follow and have the steps."""
    count = len({problem.name for problem in problems})
    headline = f"{plural(count, 'workload')} {'is' if count == 1 else 'are'} short of "
    headline += plural(sum(problem.pods for problem in problems), "pod")
    if all(
        (shortfall := report.shortfall) and shortfall.blocked_by.stage == "create" and is_surge(shortfall)
        for report in reports
    ):
        headline = f"{plural(count, 'rollout')} {'is' if count == 1 else 'are'} stuck"
    problems = _rooted(problems, reports)
    rows = []
    if fixes is not None:
        first = named_workload(by_cause(problems)[0][0].title)
        subject = ["-o", "wide"]
        if first.kind in _EXPLAINED_KINDS:
            subject = object_words(first.kind, first.namespace or "default", first.name, cluster)
        rows = [
            *step_rows(problems, fixes),
            *since_rows(reports),
            ("details", follow_up_command(["explain", *subject], cluster)),
            *caveat_facts(caveat for caveat in cluster.caveats if caveat.may_change_answer),
        ]
    document = ReportDocument(
        Headline(Tone.NO if any(report.verdict == "no" for report in reports) else Tone.MIXED, headline),
        lead_lines=lead_lines,
        blocks=_problem_blocks(problems, rows),
        is_summary=True,
        fits_screen=True,
    )
    return with_findings(document, cluster.caveats)
