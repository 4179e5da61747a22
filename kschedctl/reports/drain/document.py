"""Lay out a `drain` report: verdict, blockers, fixes, then evictions and utilization."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.reports.document import Block, Context, FactList, Headline, Only, ReportDocument
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.figures import figures
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.drain.scale_down import scale_down_facts
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import drain_key_figures
from kschedctl.reports.medium import BRIEF, FULL, Medium
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.simulate.causes import admission_fixes, pending_fixes, pending_reasons, rejection_fixes
from kschedctl.reports.simulate.document import preemption_blocks
from kschedctl.reports.simulate.groups import group_blocks, group_fixes
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.timeline import timeline_blocks
from kschedctl.reports.suggest.sentences import fits_if
from kschedctl.reports.table import CellKind, Column, LazyRows, NodeNames, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.upgrade.document import step_table, upgrade_facts, upgrade_outlook
from kschedctl.reports.verdicts import with_findings

_LIMITS: Final = MappingProxyType({Medium.TABLE: 24, Medium.MARKDOWN: 100})
_NOT_WIDE: Final = frozenset(Medium) - {Medium.WIDE}


def documents(reports: Iterable[Drain], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Drain]) -> Iterator[str]:
    """Yield each evicted pod and its replacement's node, for `-o name`."""
    for report in reports:
        for pod in report.evicted:
            yield f"{pod.full_name} {pod.placed_on or '<none>'}"


def document(report: Drain, context: Context) -> ReportDocument:
    """Lay out one report."""
    layout = ReportDocument(
        Headline(Tone.YES if report.possible else Tone.NO, sentences.verdict(report)),
        head=head(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        figures=lambda: figures(report),
        key_figures=drain_key_figures(report),
        blocks=list(_blocks(report)),
    )
    return with_findings(with_autoscaler(layout, report.cluster), report.cluster.caveats)


def _blocks(report: Drain) -> Iterator[Block]:
    upgrade = list(upgrade_facts(report.upgrade))
    yield Only(BRIEF, lambda: FactList.of([*upgrade, *sentences.blockers(report, brief=True)]))
    yield Only(FULL, lambda: FactList.of([*upgrade, *sentences.blockers(report)]))
    yield from group_blocks(report.groups)
    yield from pending_reasons(report.pending, {entry.pod for entry in report.waits_for_removal})
    yield FactList.of([*upgrade_outlook(report.upgrade), *drain_fixes(report)])
    yield FactList.of(sentences.notes(report))
    if report.scale_down:
        yield scale_down_facts(report.scale_down, len(report.nodes))
    if report.upgrade:
        yield step_table(report.upgrade)
    elif report.evicted:
        yield Only(_NOT_WIDE, lambda: _waves(report))
    if report.evicted:
        yield Only(FULL, lambda: _pods(report))
    yield from preemption_blocks(report.evictions)
    if report.timeline is not None:
        yield from timeline_blocks(report.timeline, report.seconds)
    if not report.blocked:  # the figures would omit the pods that stay on the cordoned nodes
        yield from load_blocks(report)


def drain_fixes(report: Drain) -> Iterator[tuple[str, str]]:
    """Yield labeled rows with the fixes and next steps."""
    for _, fixes in groupby(report.suggestions, lambda fix: fix.unblocks):
        yield from fits_if(list(fixes))
    yield from admission_fixes(report.not_created)
    yield from rejection_fixes(report.refused)
    yield from group_fixes(report.groups)
    yield from (("next step", text) for text in sentences.next_steps(report))
    # If a PDB blocks the drain, the nodes never become empty, so the pending pods need another fix.
    waiting = {entry.pod for entry in report.waits_for_removal if not report.deadlocks}
    yield from pending_fixes(
        [_with_timing(group) for group in report.pending if not waiting.issuperset(group.pods)]
    )


def _with_timing(group: PendingGroup) -> PendingGroup:
    """Say that a spread constraint has to change first, as pods that are already pending keep the old one."""
    fixes = [
        replace(fix, text=f"{fix.text} before draining")
        if any(change.kind in ("spread-relax", "spread-drop") for change in fix.changes)
        else fix
        for fix in group.suggestions
    ]
    return replace(group, suggestions=fixes)


def _waves(report: Drain) -> Table:
    """Tabulate evictions by wave and workload."""
    moves = sentences.moves(report)
    waited = any(move.waited_for for move in moves)
    columns = [
        Column("wave", CellKind.NUMBER, merged=True),
        Column("workload", CellKind.NAME_CUT),
        Column("pods", CellKind.NUMBER),
        Column("from", CellKind.NAMES, detail=True),
        Column("to", CellKind.NAMES),
        *([Column("delayed by PDB", CellKind.NAME_CUT)] if waited else []),
    ]
    rows = [
        Row(
            [
                move.wave,
                move.workload,
                move.pods,
                NodeNames(move.origins),
                NodeNames(move.destinations),
                *([", ".join(move.waited_for)] if waited else []),
            ]
        )
        for move in moves
    ]
    return Table(columns, rows, limits=_LIMITS)


def _pods(report: Drain) -> Table:
    """Tabulate evictions by pod."""
    columns = [
        Column("wave", CellKind.NUMBER),
        *(Column(title, CellKind.NAME) for title in ("pod", "from", "to", "delayed by PDB")),
    ]
    pods: Sequence[DrainedPod] = sorted(report.evicted, key=lambda pod: pod.wave or 0)
    theirs = frozenset(other_scheduler_pods(report.pending))
    return Table(columns, LazyRows(pods, partial(_pod, theirs)), noun="pod", limits=_LIMITS)


def _pod(theirs: frozenset[str], pod: DrainedPod) -> Row:
    budgets, destination = ", ".join(pod.waited_for), sentences.destination(pod, theirs)
    waited = f", delayed by PDB {budgets}" if budgets else ""
    told = [f"{pod.full_name} in wave {pod.wave}{waited}", f"  from {pod.node}", f"  to   {destination}"]
    return Row([pod.wave or 0, pod.full_name, pod.node, destination, budgets], told=told)
