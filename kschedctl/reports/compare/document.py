"""Lay out a `compare` report: which pods differ and why, then each side's balance."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.compare.build import ABSENT, paired_balances
from kschedctl.reports.compare.charts import build_charts
from kschedctl.reports.compare.model import Balance, MovedPod, SideBySide, WhyThere
from kschedctl.reports.document import Block, DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.header import cluster_facts
from kschedctl.reports.key_figures import compare_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.placeholders import node_placeholder
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.scheduler.framework.fit_error import without_post_filter
from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.plugins.registry import IN_TREE

_ROW_LIMITS: Final = {OutputMedium.TABLE: 12, OutputMedium.MARKDOWN: 50}
_MAX_PLUGINS: Final = 3
_MAX_CAUSES: Final = 5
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
        yield from (moved.pod for moved in report.moved)


def document(report: SideBySide, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    has_regression = any(moved.nodes[0] is not None and moved.nodes[1] is None for moved in report.moved)
    tone = Tone.YES if report.same else Tone.NO if has_regression else Tone.MIXED
    layout = ReportDocument(
        Headline(tone, _verdict_text(report)),
        header_line=_header_line(report),
        changes=report.changes,
        nodes=[
            NamedNode(name) for name in sorted({node for pod in report.moved for node in pod.nodes if node})
        ],
        build_charts=lambda: build_charts(report),
        key_figures=compare_key_figures(report),
        blocks=list(_blocks(report, context.registry or IN_TREE)),
    )
    return with_findings(layout, report.cluster.caveats)


def _verdict_text(report: SideBySide) -> str:
    first, second = report.sides
    if report.same:
        return f"No difference in the placement of {plural(first.wanted, 'pod')}"
    kinds = Counter(_difference_kind(moved) for moved in report.moved)
    parts = [
        f"{plural(kinds[kind], 'pod')} {_SINGULAR_PHRASES[kind] if kinds[kind] == 1 else kind}"
        for kind in _SINGULAR_PHRASES
        if kinds[kind]
    ]
    pending = f"{second.wanted - second.placed:,} of {plural(second.wanted, 'pod')}"
    return f"{', '.join(parts)}; {pending} pending"


def _difference_kind(moved: MovedPod) -> str:
    before, after = moved.nodes
    if ABSENT in moved.outcomes:
        return "differ in status"
    if before and after:
        return "change nodes"
    if before:
        return "can no longer be scheduled"
    return "can now be scheduled" if after else "differ in status"


def _header_line(report: SideBySide) -> str:
    heads = [
        f"kube-scheduler {side.scheduler.version}"
        + (f", cluster {', '.join(side.cluster.source)}" if side.cluster.source else "")
        for side in report.sides
    ]
    if heads[0] == heads[1]:
        return heads[0]
    return " | ".join(f"{side.label}: {head}" for side, head in zip(report.sides, heads, strict=True))


def _cause_rows(report: SideBySide) -> Iterator[tuple[str, str]]:
    """Say why differing pods are not scheduled, starting with the second side."""
    counts = Counter(
        (report.sides[side].label, pod.workload, without_post_filter(pod.messages[side]))
        for side in (1, 0)
        for pod in report.moved
        if pod.messages[side]
    )
    for (label, workload, message), count in list(counts.items())[:_MAX_CAUSES]:
        yield "pending", f"{plural(count, 'pod')} of {workload} ({label}): {message}"
    if len(counts) > _MAX_CAUSES:
        yield "pending", f"{plural(len(counts) - _MAX_CAUSES, 'more cause')}, see -o json"


def _blocks(report: SideBySide, registry: Registry) -> Iterator[Block]:
    labels = [side.label for side in report.sides]
    yield FactList.from_pairs(_cause_rows(report))
    if report.moved:
        has_reasons = any(pod.why for pod in report.moved)
        columns = [
            Column("pod", CellKind.NAME_CUT),
            *(Column(label, CellKind.NAME_CUT, keep_title_case=True) for label in labels),
            *([Column("reason")] if has_reasons else []),
        ]
        rows = [
            Row(
                [
                    moved.pod,
                    *(_node_or_outcome(moved, side_index) for side_index in (0, 1)),
                    _placement_reasons_text(moved, labels, registry),
                ][: len(columns)]
            )
            for moved in report.moved
        ]
        yield Table(columns, rows, row_noun="pod", limits=_ROW_LIMITS)
    yield _totals_table(report)
    yield FactList.from_pairs(
        [
            *(
                [("note", "Running pods were rescheduled on both sides, in order of age")]
                if report.anew
                else []
            ),
            *cluster_facts(report.cluster),
        ]
    )


def _node_or_outcome(moved: MovedPod, side_index: int) -> str:
    return moved.nodes[side_index] or node_placeholder(moved.outcomes[side_index])


def _placement_reasons_text(moved: MovedPod, labels: list[str], registry: Registry) -> str:
    texts = [
        f"{labels[reason.side]}: {_placement_reason_text(reason, moved, registry)}" for reason in moved.why
    ]
    return "; ".join(texts)


def _placement_reason_text(reason: WhyThere, moved: MovedPod, registry: Registry) -> str:
    other_node = moved.nodes[1 - reason.side]
    if reason.rejected:
        return f"{other_node} is filtered out: {reason.rejected}"
    top_plugins = list(reason.plugins.items())[:_MAX_PLUGINS]
    scores_text = ", ".join(
        f"{registry.score_title(plugin)} {difference:+}" for plugin, difference in top_plugins
    )
    if not reason.ahead:
        return f"tied with {other_node}" + (f" ({scores_text})" if scores_text else "")
    return (
        f"scores {reason.ahead:+} over {other_node} ({scores_text})"
        if scores_text
        else f"scores {reason.ahead:+} over {other_node}"
    )


def _totals_table(report: SideBySide) -> Table:
    first, second = report.sides
    rows = [
        Row(["pods scheduled", f"{first.placed} of {first.wanted}", f"{second.placed} of {second.wanted}"]),
        Row(["preempted", str(first.evicted), str(second.evicted)]),
        Row(
            ["nodes in use", f"{first.nodes_used} of {first.nodes}", f"{second.nodes_used} of {second.nodes}"]
        ),
    ]
    if first.scale_up and second.scale_up:
        rows.append(Row(["new nodes", str(first.scale_up.count), str(second.scale_up.count)]))
    for pair in paired_balances(report.sides):
        rows_by_side = [_balance_rows(side_entry) for side_entry in pair]
        titles = dict.fromkeys(title for side_entry in rows_by_side for title in side_entry)
        rows += [
            Row([title, *(side_entry.get(title, "") for side_entry in rows_by_side)]) for title in titles
        ]
    return Table(
        [Column(""), *(Column(side.label, keep_title_case=True) for side in report.sides)], rows, limits={}
    )


def _balance_rows(balance: Balance | None) -> dict[str, str]:
    if balance is None:
        return {}
    rows = {f"{balance.resource} requested": f"{balance.used:.0%}"}
    if balance.resource != "pods":
        rows[f"{balance.resource}: std. deviation"] = f"± {balance.deviation:.0%}"
        for title, shares in (("zones", balance.zones), ("pools", balance.pools)):
            if shares and shares[0] != shares[1]:
                rows[f"{balance.resource}: {title}"] = f"{shares[0]:.0%} to {shares[1]:.0%}"
        rows[f"{balance.resource}: largest free"] = balance.largest_free_text
    return rows
