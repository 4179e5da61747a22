"""Lay out a `compare` report: which pods differ and why, then each side's balance."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.framework.fit_error import without_post_filter
from kschedctl.framework.registry import Registry
from kschedctl.objects.phrases import plural
from kschedctl.plugins.registry import IN_TREE
from kschedctl.reports.compare.build import ABSENT, pairs
from kschedctl.reports.compare.figures import figures
from kschedctl.reports.compare.model import Balance, MovedPod, SideBySide, WhyThere
from kschedctl.reports.document import Block, Context, FactList, Headline, ReportDocument
from kschedctl.reports.head import cluster_facts
from kschedctl.reports.key_figures import compare_key_figures
from kschedctl.reports.medium import Medium
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.placeholders import placeholder
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_MOST: Final = {Medium.TABLE: 12, Medium.MARKDOWN: 50}
_MOST_PLUGINS: Final = 3
_MAX_CAUSES: Final = 5
_ONE: Final = {
    "can no longer be scheduled": "can no longer be scheduled",
    "can now be scheduled": "can now be scheduled",
    "change nodes": "changes nodes",
    "differ in status": "differs in status",
}
"""Plural and singular phrases for each kind of difference, worst first."""


def documents(reports: Iterable[SideBySide], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[SideBySide]) -> Iterator[str]:
    """Yield the pods whose results differ, for `-o name`."""
    for report in reports:
        yield from (moved.pod for moved in report.moved)


def document(report: SideBySide, context: Context) -> ReportDocument:
    """Lay out one report."""
    worse = any(moved.nodes[0] is not None and moved.nodes[1] is None for moved in report.moved)
    tone = Tone.YES if report.same else Tone.NO if worse else Tone.MIXED
    layout = ReportDocument(
        Headline(tone, _verdict(report)),
        head=_head(report),
        changes=report.changes,
        nodes=[
            NamedNode(name) for name in sorted({node for pod in report.moved for node in pod.nodes if node})
        ],
        figures=lambda: figures(report),
        key_figures=compare_key_figures(report),
        blocks=list(_blocks(report, context.registry or IN_TREE)),
    )
    return with_findings(layout, report.cluster.caveats)


def _verdict(report: SideBySide) -> str:
    first, second = report.sides
    if report.same:
        return f"No difference in the placement of {plural(first.wanted, 'pod')}"
    kinds = Counter(_kind(moved) for moved in report.moved)
    parts = [
        f"{plural(kinds[kind], 'pod')} {_ONE[kind] if kinds[kind] == 1 else kind}"
        for kind in _ONE
        if kinds[kind]
    ]
    pending = f"{second.wanted - second.placed:,} of {plural(second.wanted, 'pod')}"
    return f"{', '.join(parts)}; {pending} pending"


def _kind(moved: MovedPod) -> str:
    before, after = moved.nodes
    if ABSENT in moved.outcomes:
        return "differ in status"
    if before and after:
        return "change nodes"
    if before:
        return "can no longer be scheduled"
    return "can now be scheduled" if after else "differ in status"


def _head(report: SideBySide) -> str:
    heads = [
        f"kube-scheduler {side.scheduler.version}"
        + (f", cluster {', '.join(side.cluster.source)}" if side.cluster.source else "")
        for side in report.sides
    ]
    if heads[0] == heads[1]:
        return heads[0]
    return " | ".join(f"{side.label}: {head}" for side, head in zip(report.sides, heads, strict=True))


def _causes(report: SideBySide) -> Iterator[tuple[str, str]]:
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
    yield FactList.of(_causes(report))
    if report.moved:
        explained = any(pod.why for pod in report.moved)
        columns = [
            Column("pod", CellKind.NAME_CUT),
            *(Column(label, CellKind.NAME_CUT, verbatim=True) for label in labels),
            *([Column("reason")] if explained else []),
        ]
        rows = [
            Row(
                [moved.pod, *(_end(moved, at) for at in (0, 1)), _why(moved, labels, registry)][
                    : len(columns)
                ]
            )
            for moved in report.moved
        ]
        yield Table(columns, rows, noun="pod", limits=_MOST)
    yield _sums(report)
    yield FactList.of(
        [
            *(
                [("note", "Running pods were rescheduled on both sides, in order of age")]
                if report.anew
                else []
            ),
            *cluster_facts(report.cluster),
        ]
    )


def _end(moved: MovedPod, at: int) -> str:
    return moved.nodes[at] or placeholder(moved.outcomes[at])


def _why(moved: MovedPod, labels: list[str], registry: Registry) -> str:
    texts = [f"{labels[why.side]}: {_sentence(why, moved, registry)}" for why in moved.why]
    return "; ".join(texts)


def _sentence(why: WhyThere, moved: MovedPod, registry: Registry) -> str:
    other = moved.nodes[1 - why.side]
    if why.rejected:
        return f"{other} is filtered out: {why.rejected}"
    told = list(why.plugins.items())[:_MOST_PLUGINS]
    points = ", ".join(f"{registry.score_title(plugin)} {more:+}" for plugin, more in told)
    if not why.ahead:
        return f"tied with {other}" + (f" ({points})" if points else "")
    return f"scores {why.ahead:+} over {other} ({points})" if points else f"scores {why.ahead:+} over {other}"


def _sums(report: SideBySide) -> Table:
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
    for pair in pairs(report.sides):
        told = [_balance_rows(one) for one in pair]
        titles = dict.fromkeys(title for one in told for title in one)
        rows += [Row([title, *(one.get(title, "") for one in told)]) for title in titles]
    return Table([Column(""), *(Column(side.label, verbatim=True) for side in report.sides)], rows, limits={})


def _balance_rows(one: Balance | None) -> dict[str, str]:
    if one is None:
        return {}
    found = {f"{one.resource} requested": f"{one.used:.0%}"}
    if one.resource != "pods":
        found[f"{one.resource}: std. deviation"] = f"± {one.deviation:.0%}"
        for title, shares in (("zones", one.zones), ("pools", one.pools)):
            if shares and shares[0] != shares[1]:
                found[f"{one.resource}: {title}"] = f"{shares[0]:.0%} to {shares[1]:.0%}"
        found[f"{one.resource}: largest free"] = one.largest_free_text
    return found
