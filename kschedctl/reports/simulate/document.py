"""Lay out a `simulate` report: verdict, cause, fixes, then workloads and utilization."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import (
    Block,
    Context,
    FactList,
    Headline,
    Only,
    ReportDocument,
    capped_facts,
)
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import simulate_key_figures
from kschedctl.reports.medium import FULL, Medium
from kschedctl.reports.placeholders import placeholder
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.simulate import queue, sentences
from kschedctl.reports.simulate.allocation import allocation_table
from kschedctl.reports.simulate.causes import blockers, fixes, pending_fixes, pending_reasons
from kschedctl.reports.simulate.figures import figures
from kschedctl.reports.simulate.groups import group_blocks
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.simulate.model import (
    EvictedVictim,
    PendingGroup,
    PodPlacement,
    PriorityWaits,
    QueueReport,
    Simulation,
    WorkloadPlacement,
)
from kschedctl.reports.simulate.timeline import timeline_blocks
from kschedctl.reports.table import CellKind, Column, LazyRows, NodeNames, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_POD: Final = "Pod"
_SHOWN: Final = 20
_WIDE: Final = frozenset({Medium.WIDE})
_LIMITS: Final = MappingProxyType({Medium.TABLE: _SHOWN, Medium.MARKDOWN: 100})


def documents(reports: Iterable[Simulation], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Simulation]) -> Iterator[str]:
    """Yield each pod and its node, for `-o name`."""
    for report in reports:
        for pod in report.pods:
            yield f"{pod.namespace}/{pod.name} {pod.node or '<none>'}"


def document(report: Simulation, context: Context) -> ReportDocument:
    """Lay out one report."""
    layout = ReportDocument(
        Headline(Tone.YES if report.fits else Tone.NO, sentences.verdict(report)),
        head=head(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        figures=lambda: figures(report),
        key_figures=simulate_key_figures(report),
        blocks=list(_blocks(report)),
    )
    return with_findings(with_autoscaler(layout, report.cluster), report.cluster.caveats)


def _blocks(report: Simulation) -> Iterator[Block]:
    yield from capped_facts(blockers(report), ("rollout", "not created", "rejected"))
    yield from group_blocks(report.groups)
    yield from pending_reasons(report.pending)
    yield from capped_facts([*fixes(report), *sentences.notes(report)], ("note", "rollout", "deleted"))
    if report.workloads:
        yield _workloads(report.workloads, report.pending)
    yield from preemption_blocks(report.evictions)
    if report.pods:
        yield Only(FULL, lambda: _pods(report.pods))
    yield Only(FULL, lambda: FactList.of([("order", report.order)]))
    if report.queue is not None:
        yield from _queue(report.queue)
    if report.timeline is not None:
        yield from timeline_blocks(report.timeline, report.seconds)
    yield from load_blocks(report)
    allocation = allocation_table(report.allocation, _whole(report))
    if allocation is not None:
        yield Only(_WIDE, lambda: allocation)


def _whole(report: Simulation) -> dict[str, int]:
    """Return the total allocatable by resource."""
    return {one.resource: one.after.allocatable for one in report.load if one.after is not None}


def placement_blocks(pending: Sequence[PendingGroup], evictions: Sequence[EvictedVictim]) -> Iterator[Block]:
    """Yield the pending pods with their reasons and fixes, then the preempted pods."""
    yield from pending_reasons(pending)
    yield FactList.of(pending_fixes(pending))
    yield from preemption_blocks(evictions)


def preemption_blocks(evictions: Sequence[EvictedVictim]) -> Iterator[Block]:
    """Yield the table of preempted pods, if there are any."""
    if evictions:
        yield _evictions(evictions)


def _workloads(workloads: Sequence[WorkloadPlacement], pending: Sequence[PendingGroup]) -> Table:
    """Tabulate pods by workload. If rows are cut, workloads with unscheduled pods come first."""
    shown = [*_several(workloads, pending)]
    if len(shown) > _SHOWN:
        shown = sorted(shown, key=lambda w: not (w[1].pending or w[1].refused or w[1].not_created))
    refused = any(w.refused for w in workloads)
    absent = any(w.not_created for w in workloads)
    columns = [
        Column("workload", CellKind.NAME_CUT),
        Column("pods", CellKind.NUMBER),
        Column("scheduled", CellKind.NUMBER),
        Column("pending", CellKind.NUMBER, alarming=True),
        *([Column("rejected", CellKind.NUMBER, alarming=True)] if refused else []),
        *([Column("not created", CellKind.NUMBER, alarming=True)] if absent else []),
        Column("nodes", CellKind.NAMES),
    ]

    def row(shown: tuple[str, WorkloadPlacement]) -> Row:
        title, w = shown
        nodes = NodeNames([(node, f":{count}") for node, count in w.nodes.items()])
        more = [*([w.refused] if refused else []), *([w.not_created] if absent else [])]
        return Row([title, w.wanted, w.placed, w.pending, *more, nodes])

    return Table(columns, LazyRows(shown, row), noun="workload", limits=_LIMITS)


def _several(
    workloads: Sequence[WorkloadPlacement], pending: Sequence[PendingGroup]
) -> Iterator[tuple[str, WorkloadPlacement]]:
    """Yield workloads with titles, merging bare pods that are pending for the same reasons."""
    groups = {pod: group for group in pending if group.workloads > 1 for pod in group.pods}
    told: set[str] = set()
    for w in workloads:
        group = groups.get(f"{w.namespace}/{w.name}") if w.kind == _POD else None
        if group is None:
            yield w.title, w
        elif group.workload not in told:
            told.add(group.workload)
            count = group.count
            yield sentences.who(group), replace(w, wanted=count, pending=count)


def _evictions(evictions: Sequence[EvictedVictim]) -> Table:
    columns = [
        Column("preempted", CellKind.NAME_CUT),
        Column("priority", CellKind.NUMBER, optional=True),
        Column("node", CellKind.NAMES),
        Column("by", CellKind.NAME_CUT, detail=True),
        Column("moves to", CellKind.NAMES),
    ]

    def row(v: EvictedVictim) -> Row:
        then = sentences.then(v)
        told = [f"{v.pod} (priority {v.priority}) on {v.node}", f"  by {v.by}; replacement: {then}"]
        source, target = NodeNames.of([v.node]), NodeNames.of([_destination(v)])
        return Row([v.pod, v.priority, source, v.by, target], told=told)

    return Table(columns, LazyRows(evictions, row), noun="pod", limits=_LIMITS)


def _destination(victim: EvictedVictim) -> str:
    if victim.placed_on:
        return victim.placed_on
    if victim.rolled:
        return "<rollout>"
    if victim.other_scheduler:
        return "<unknown>"
    return "<pending>" if victim.recreated else "<deleted>"


def _pods(pods: Sequence[PodPlacement]) -> Table:
    columns = [Column(title, CellKind.NAME) for title in ("pod", "origin", "from", "node")]
    return Table(columns, LazyRows(pods, _pod), noun="pod", limits=_LIMITS)


def _pod(pod: PodPlacement) -> Row:
    name, node = f"{pod.namespace}/{pod.name}", pod.node or placeholder(pod.outcome)
    lines = [
        f"{name}: {pod.origin}",
        *([f"  from {pod.came_from}"] if pod.came_from else []),
        f"  to   {node}",
    ]
    return Row([name, pod.origin, pod.came_from or "-", node], told=lines)


def _queue(report: QueueReport) -> Iterator[Block]:
    """Yield wait times, peak queue lengths and the pods still queued."""
    titles = ("priority", "pods", "scheduled", "median", "p90", "p99", "longest", "max attempts")
    columns = [Column(title, CellKind.NUMBER) for title in titles]

    def row(waits: PriorityWaits) -> Row:
        took = map(queue.percentile_text, (waits.median, waits.p90, waits.p99, waits.longest))
        return Row([waits.priority, waits.pods, waits.scheduled, *took, waits.most_attempts])

    yield Table(columns, LazyRows(report.waits, row), noun="priority", limits=_LIMITS)
    told = f"scheduling queue, replayed over {report.seconds:g} s: {plural(report.attempts, 'attempt')}"
    yield FactList.of(queue.facts(report), told)
