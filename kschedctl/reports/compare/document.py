"""Lay out a `compare` report: which pods differ and why, then each side's balance."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.objects.phrases import change_phrase, count_of_total, format_names, plural
from kschedctl.reports.compare.build import ABSENT, paired_balances
from kschedctl.reports.compare.charts import build_charts
from kschedctl.reports.compare.model import Balance, MovedPod, SideBySide, WhyThere
from kschedctl.reports.document import Block, DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.header import cluster_blocks
from kschedctl.reports.key_figures import compare_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.placeholders import node_placeholder
from kschedctl.reports.suggest.sentences import question_rows
from kschedctl.reports.summary import Problem, cause_facts
from kschedctl.reports.table import CellKind, Column, Row, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.scheduler.framework.fit_error import without_post_filter
from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.plugins.registry import IN_TREE

_MAX_PLUGINS: Final = 3
_SINGULAR_PHRASES: Final = {
    "can no longer be scheduled": "can no longer be scheduled",
    "can now be scheduled": "can now be scheduled",
    "change nodes": "changes nodes",
    "differ in status": "differs in status",
}
"""Plural and singular phrases for each kind of difference, worst first."""


def documents(reports: Iterable[SideBySide], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[SideBySide]) -> Iterator[str]:
    """Yield the pods whose results differ, for `-o name`."""
    for report in reports:
        yield from (moved_pod.pod for moved_pod in report.moved)


def document(report: SideBySide, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    has_regression = any(moved_pod.nodes[0] is not None and moved_pod.nodes[1] is None for moved_pod in report.moved)
    tone = Tone.NO if has_regression or report.invalid else Tone.YES if report.same else Tone.MIXED
    report_document = ReportDocument(
        Headline(tone, _verdict_text(report)),
        header_line=_header_line(report),
        changes=report.changes,
        nodes=[NamedNode(name) for name in sorted({node for pod in report.moved for node in pod.nodes if node})],
        build_charts=lambda: build_charts(report),
        key_figures=compare_key_figures(report),
        blocks=list(_blocks(report, context.registry or IN_TREE)),
        fits_screen=True,
    )
    return with_findings(report_document, report.cluster.caveats)


def _verdict_text(report: SideBySide) -> str:
    first_side, second_side = report.sides
    if report.invalid:
        workloads = format_names([entry.workload for entry in report.invalid], 2)
        return f"{workloads} would be rejected by the API server on both sides"
    if report.same:
        text = f"No difference in the placement of {plural(first_side.wanted, 'pod')}"
        unscheduled_count = first_side.wanted - first_side.placed
        return f"{text}; {unscheduled_count:,} not scheduled on either side" if unscheduled_count else text
    difference_counts = Counter(_difference_kind(moved_pod) for moved_pod in report.moved)
    difference_phrases = [
        f"{plural(difference_counts[kind], 'pod')} {_SINGULAR_PHRASES[kind] if difference_counts[kind] == 1 else kind}"
        for kind in _SINGULAR_PHRASES
        if difference_counts[kind]
    ]
    pending_count_text = count_of_total(second_side.wanted - second_side.placed, second_side.wanted, "pod")
    return f"{', '.join(difference_phrases)}; {pending_count_text} pending"


def _difference_kind(moved_pod: MovedPod) -> str:
    first_side_node, second_side_node = moved_pod.nodes
    if ABSENT in moved_pod.outcomes:
        return "differ in status"
    if first_side_node and second_side_node:
        return "change nodes"
    if first_side_node:
        return "can no longer be scheduled"
    return "can now be scheduled" if second_side_node else "differ in status"


def _header_line(report: SideBySide) -> str:
    side_headers = [
        f"kube-scheduler {side.scheduler.version}"
        + (f", cluster {', '.join(side.cluster.source)}" if side.cluster.source else "")
        for side in report.sides
    ]
    if side_headers[0] == side_headers[1]:
        return side_headers[0]
    return " | ".join(f"{side.label}: {header}" for side, header in zip(report.sides, side_headers, strict=True))


def _problems(report: SideBySide) -> Iterator[Problem]:
    """Say why differing pods are not scheduled, starting with the second side."""
    for pod in report.invalid:
        yield Problem([pod.message], pod.workload)
    pod_count_by_cause = Counter(
        (report.sides[side].label, pod.workload, without_post_filter(pod.messages[side]))
        for side in (1, 0)
        for pod in report.moved
        if pod.messages[side]
    )
    for (side_label, workload, message), count in pod_count_by_cause.items():
        subject = f"{plural(count, 'pod')} of {workload} ({side_label})"
        yield Problem([message], subject, (side_label, message), name=workload, pods=count)


def _blocks(report: SideBySide, registry: Registry) -> Iterator[Block]:
    side_labels = [side.label for side in report.sides]
    yield FactList(cause_facts(_problems(report)))
    yield FactList.from_pairs(question_rows(report.fixes))
    if report.moved:
        has_reasons = any(pod.why for pod in report.moved)
        side_columns = [Column(side_label, CellKind.NAME_CUT, keep_title_case=True) for side_label in side_labels]
        table = TableBuilder(report.moved)
        table.add(Column("pod", CellKind.NAME_CUT), lambda pod: pod.pod)
        table.add_several(side_columns, lambda pod: [_node_or_outcome(pod, 0), _node_or_outcome(pod, 1)])
        table.add(Column("reason"), lambda pod: _placement_reasons_text(pod, side_labels, registry), when=has_reasons)
        yield Table(table.columns, table.rows, row_noun="pod", is_essential=True)
    yield _totals_table(report)
    if report.anew:
        yield FactList.from_pairs([("note", "Running pods were rescheduled on both sides, in order of age")])
    yield from cluster_blocks(report.cluster)


def _node_or_outcome(moved_pod: MovedPod, side_index: int) -> str:
    return moved_pod.nodes[side_index] or node_placeholder(moved_pod.outcomes[side_index])


def _placement_reasons_text(moved_pod: MovedPod, side_labels: list[str], registry: Registry) -> str:
    return "; ".join(
        f"{side_labels[reason.side]}: {_placement_reason_text(reason, moved_pod, registry)}"
        for reason in moved_pod.why
    )


def _placement_reason_text(reason: WhyThere, moved_pod: MovedPod, registry: Registry) -> str:
    other_node = moved_pod.nodes[1 - reason.side]
    if reason.rejected:
        return f"{other_node} is filtered out: {reason.rejected}"
    top_plugins = list(reason.plugins.items())[:_MAX_PLUGINS]
    scores_text = ", ".join(f"{registry.score_title(plugin)} {difference:+}" for plugin, difference in top_plugins)
    lead_text = f"scores {reason.ahead:+} over {other_node}" if reason.ahead else f"tied with {other_node}"
    return f"{lead_text} ({scores_text})" if scores_text else lead_text


def _totals_table(report: SideBySide) -> Table:
    first_side, second_side = report.sides
    rows = [
        Row(["pods scheduled", *(f"{side.placed} of {side.wanted}" for side in report.sides)]),
        Row(["preempted", *(str(side.evicted) for side in report.sides)]),
        Row(["nodes in use", *(f"{side.nodes_used} of {side.nodes}" for side in report.sides)]),
    ]
    if first_side.scale_up and second_side.scale_up:
        rows.append(Row(["new nodes", str(first_side.scale_up.count), str(second_side.scale_up.count)]))
    for balance_pair in paired_balances(report.sides):
        rows_by_side = [_balance_rows(side_entry) for side_entry in balance_pair]
        row_titles = dict.fromkeys(title for side_entry in rows_by_side for title in side_entry)
        rows += [Row([title, *(side_entry.get(title, "") for side_entry in rows_by_side)]) for title in row_titles]
    return Table([Column(""), *(Column(side.label, keep_title_case=True) for side in report.sides)], rows, limits={})


def _balance_rows(balance: Balance | None) -> dict[str, str]:
    if balance is None:
        return {}
    rows = {f"{balance.resource} requested": f"{balance.used:.0%}"}
    if balance.resource != "pods":
        rows[f"{balance.resource}: std. deviation"] = f"± {balance.deviation:.0%}"
        for title, fraction_range in (("zones", balance.zones), ("pools", balance.pools)):
            if fraction_range and fraction_range[0] != fraction_range[1]:
                rows[f"{balance.resource}: {title}"] = change_phrase(*(f"{share:.0%}" for share in fraction_range))
        rows[f"{balance.resource}: largest free"] = balance.largest_free_text
    return rows
