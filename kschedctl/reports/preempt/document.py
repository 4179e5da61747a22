"""Lay out a `preempt` report: verdict, victims, their replacements, then the candidate nodes."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.reports.cause.chains import has_own_cause, only_root, root_problem
from kschedctl.reports.cause.settings import setting_rows
from kschedctl.reports.document import (
    Block,
    DocumentContext,
    Fact,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReasonsTable,
    ReportDocument,
    TextLines,
)
from kschedctl.reports.explain.pod_group_document import group_block
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.header import header_line
from kschedctl.reports.key_figures import preempt_key_figures
from kschedctl.reports.kueue.document import with_kueue
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import BRIEF_MEDIA, FULL_MEDIA, SHORT_ROW_LIMITS
from kschedctl.reports.preempt import sentences
from kschedctl.reports.preempt.charts import build_charts
from kschedctl.reports.preempt.model import EvictedPod, Preemption
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.sentences import join_names, schedulable_count_text, together_lines
from kschedctl.reports.summary import Problem, cause_facts
from kschedctl.reports.table import CellKind, Column, Row, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.scheduler.preemption.pick_node import CRITERIA

_TONES: Final = MappingProxyType({"Scheduled": Tone.YES, "Preempts": Tone.MIXED, "Gated": Tone.MIXED})
_WIDE_WIDTH: Final = 160
_START_TIME_CRITERION: Final = CRITERIA[-1].name


def documents(reports: Iterable[Preemption], context: DocumentContext) -> Iterator[ReportDocument]:
    """Yield one document per report. A pod group is printed with its first member."""
    printed_groups: list[GroupReport] = []
    return (document(report, context, printed_groups) for report in reports)


def summary_document(reports: Sequence[Preemption]) -> Preemption | ReportDocument:
    """Fit many pods on one screen: name those that preemption does not help, and list the others' victims.

    One member's report stands for a pod group.
    """
    if reports[0].group is not None and all(report.group == reports[0].group for report in reports):
        return next((report for report in reversed(reports) if report.outcome == "Unschedulable"), reports[0])
    return _unrelated_pods_document(reports)


def _unrelated_pods_document(reports: Sequence[Preemption]) -> ReportDocument:
    preempting = [report for report in reports if report.outcome == "Preempts"]
    failing = [report for report in reports if report.outcome not in ("Preempts", "Scheduled")]
    caveats = list(dict.fromkeys(caveat for report in reports for caveat in report.cluster.caveats))
    fact_rows = caveat_facts(caveat for caveat in caveats if caveat.may_change_answer)
    if failing:
        fact_rows.insert(0, ("next step", "For fixes that need no preemption, repeat this command with explain"))
    document = ReportDocument(
        _summary_headline(reports, preempting, failing),
        lead_lines=together_lines([report.pod for report in reports], reports[0].cluster),
        blocks=[
            FactList(cause_facts(replace(_problem(report), subject=_short_name(report)) for report in failing)),
            FactList.from_pairs(fact_rows),
            *[_preemptions_table(preempting)] * bool(preempting),
        ],
        nodes=[NamedNode(report.nominated_node or "") for report in preempting],
        fits_screen=True,
    )
    return with_findings(document, caveats)


def _summary_headline(
    reports: Sequence[Preemption], preempting: Sequence[Preemption], failing: Sequence[Preemption]
) -> Headline:
    pod_count = sum(report.pod.count for report in reports)
    preempting_count = sum(report.pod.count for report in preempting)
    failing_count = sum(report.pod.count for report in failing)
    text = schedulable_count_text(pod_count - preempting_count - failing_count, pod_count)
    if preempting_count:
        text += f", {preempting_count} more with preemption"
    return Headline(Tone.NO if failing else Tone.MIXED if preempting else Tone.YES, text)


def _preemptions_table(preempting: Sequence[Preemption]) -> Table:
    rows = []
    for report in preempting:
        victims_text = join_names([pod.full_name for pod in report.victims] or ["none"], 2)
        rows.append(Row([_short_name(report), report.nominated_node or "", victims_text]))
    columns = [Column("pod", CellKind.NAME), Column("node", CellKind.NAME_CUT), Column("victims")]
    return Table(columns, rows, row_noun="pod", is_essential=True)


def _problem(report: Preemption) -> Problem:
    if (cause := report.cause) is None:
        return Problem([report.message or "preemption does not help"])
    return Problem([*cause.lines(), "preemption does not help"], key=cause.key or cause.summary, kind=cause.code)


def _short_name(report: Preemption) -> str:
    pod = report.pod
    name = f"{pod.namespace}/{pod.workload.kind}/{pod.workload.name}" if pod.workload else pod.full_name
    return f"{name} +{len(pod.equal_pods)}" if pod.equal_pods else name


def names(reports: Iterable[Preemption]) -> Iterator[str]:
    """Yield each pod's nominated or selected node for `-o name`."""
    for report in reports:
        for _ in range(report.pod.count):
            yield report.nominated_node or report.selected_node or "<none>"


def document(
    report: Preemption, context: DocumentContext, printed_groups: list[GroupReport] | None = None
) -> ReportDocument:
    """Build a report's document. `printed_groups` collects the pod groups already printed, which are not repeated."""
    is_group_printed = printed_groups is not None and report.group in printed_groups
    if printed_groups is not None and report.group is not None and not is_group_printed:
        printed_groups.append(report.group)
    report_document = ReportDocument(
        Headline(_TONES.get(report.outcome, Tone.NO), sentences.verdict(report)),
        header_line=header_line(report, context.now),
        changes=report.cluster.changes,
        build_charts=lambda: build_charts(report, is_group_printed=is_group_printed),
        key_figures=preempt_key_figures(report),
        blocks=list(_blocks(report, is_group_printed=is_group_printed)),
        min_width=_WIDE_WIDTH,
        fits_screen=True,
        nodes=report.rooms or [NamedNode(node_name) for node_name in _node_names(report)],
    )
    report_document = with_kueue(report_document, report.kueue, report.cluster.caveats)
    report_document = with_autoscaler(report_document, report.cluster, name_pods=False)
    return with_findings(report_document, report.cluster.caveats, report.simulated_answer())


def _node_names(report: Preemption) -> set[str]:
    return {node.node for node in report.candidates}.union(*(group.nodes for group in report.no_candidates))


def _blocks(report: Preemption, *, is_group_printed: bool) -> Iterator[Block]:
    root = only_root(report.blocked_workloads)
    if root is not None:
        yield FactList(cause_facts([root_problem(root)]))
    if report.cause is not None and report.group is None and (root is None or has_own_cause(root)):
        yield FactList(cause_facts([Problem(report.cause.lines(with_detail=False))]))
    yield FactList.from_pairs(setting_rows(report.blocked_workloads))
    is_in_event = report.group is None and not report.eligible and report.message in (report.event or "")
    message_lines = report.problems or ([report.message] if report.message and not is_in_event else [])
    if message_lines and not is_group_printed:
        yield TextLines(message_lines)
    if report.group is not None and not is_group_printed:
        yield group_block(report.group)
    if report.victims and not is_group_printed:
        yield _victims_table(report)
    yield MediaSpecificBlock(BRIEF_MEDIA, partial(_aftermath_facts, report))
    yield MediaSpecificBlock(FULL_MEDIA, partial(_aftermath_facts, report, sys.maxsize))
    if report.candidates:
        yield MediaSpecificBlock(BRIEF_MEDIA, partial(_candidates_table, report, show_all=False))
        yield MediaSpecificBlock(FULL_MEDIA, partial(_candidates_table, report, show_all=True))
    if report.no_candidates:
        title = "not a candidate" if report.candidates else "reason"
        yield ReasonsTable.single_group(title, report.no_candidates)
    yield FactList.from_pairs(sentences.notes(report))


def _victims_table(report: Preemption) -> Table:
    table = TableBuilder(report.victims)
    table.add(Column("victim", CellKind.NAME), lambda victim: victim.full_name)
    table.add(Column("node", CellKind.NAME_CUT), lambda victim: victim.node, when=report.group is not None)
    table.add(Column("priority", CellKind.NUMBER), lambda victim: victim.priority)
    table.add(Column("owner", CellKind.NAME_CUT), lambda victim: victim.owner or "none")
    table.add(Column("age", CellKind.NAME), lambda victim: sentences.age_text(victim, report))
    if any(map(_victim_remarks, report.victims)):
        table.add(Column("notes", omit_title_in_list=True), lambda victim: "; ".join(_victim_remarks(victim)))
    return Table(table.columns, table.rows, row_noun="victim", is_essential=True)


def _victim_remarks(victim: EvictedPod) -> list[str]:
    remarks_text = sentences.victim_remarks(victim)
    return [*([remarks_text] if remarks_text else []), *map(sentences.pdb_charge_text, victim.budgets)]


def _candidates_table(report: Preemption, *, show_all: bool) -> Table:
    """Tabulate the candidates. Unless `show_all`, omit the criteria that decide nothing."""
    candidates = report.candidates
    show_violations = show_all or any(node.pdb_violations for node in candidates)
    show_start_times = (
        show_all
        or bool(report.equal_nodes)
        or any(candidate.lost and candidate.lost.criterion == _START_TIME_CRITERION for candidate in candidates)
    )
    table = TableBuilder(candidates, is_highlighted=lambda node: node.node == report.nominated_node)
    table.add(Column("node", CellKind.NAME_CUT), lambda node: node.node)
    table.add(Column("victims", CellKind.NUMBER), lambda node: len(node.victims))
    table.add(Column("violations", CellKind.NUMBER), lambda node: node.pdb_violations, when=show_violations)
    table.add(Column("max priority", CellKind.NUMBER), lambda node: node.highest_priority)
    table.add(Column("sum", CellKind.NUMBER), lambda node: node.priority_sum)
    if show_start_times:
        table.add(Column("started", CellKind.NAME), lambda node: sentences.timestamp_text(node.start_time))
    table.add(Column("verdict", omit_title_in_list=True), lambda node: sentences.candidate_verdict(node, report))
    table.add(Column("victims"), lambda node: ", ".join(node.victims), when=show_all)
    return Table(table.columns, table.rows, row_noun="node", is_essential=True)


def _aftermath_facts(report: Preemption, max_names: int = sentences.MAX_NAMES) -> FactList:
    """Describe what happens to the victims."""
    aftermath = report.aftermath
    if aftermath is None or not aftermath.victims:
        return FactList([])
    victim_lines = sentences.victim_tree_lines(aftermath.victims, max_names)
    if len(victim_lines) == 1:
        suffix = "; no other pods move" if aftermath.victims[0].fate == "Moves" else ""
        return FactList([Fact("afterward", [victim_lines[0][1] + suffix])])
    return FactList([Fact("afterward", [sentences.aftermath_summary(aftermath)], victim_lines, SHORT_ROW_LIMITS)])
