"""Lay out a `plan --shrink` report: the nodes to remove, the savings, and why others are kept."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct

from kschedctl.objects.phrases import plural
from kschedctl.objects.units import amount_text
from kschedctl.reports.consolidation.model import Consolidation, RemovedNode
from kschedctl.reports.document import Block, Context, FactList, Headline, Only, Reasons, ReportDocument
from kschedctl.reports.figures import Figure
from kschedctl.reports.head import cluster_facts, head
from kschedctl.reports.key_figures import consolidation_key_figures
from kschedctl.reports.least import above_least, least_text
from kschedctl.reports.medium import Medium
from kschedctl.reports.money import money
from kschedctl.reports.next_steps import FAILURE_ADVICE, failure_command
from kschedctl.reports.node_names import failure_phrase
from kschedctl.reports.rooms.grid import room_figures
from kschedctl.reports.sentences import listed
from kschedctl.reports.simulate.causes import quota_fixes
from kschedctl.reports.simulate.document import placement_blocks
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.simulate.sentences import not_created
from kschedctl.reports.table import CellKind, Column, NodeNames, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.simulation.modes import FailMode

_NARROW = frozenset({Medium.TABLE})


def documents(reports: Iterable[Consolidation], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Consolidation]) -> Iterator[str]:
    """Yield the nodes to remove in order, for `-o name`."""
    return (node.name for report in reports for node in report.nodes)


def document(report: Consolidation, context: Context) -> ReportDocument:
    """Lay out one report."""
    layout = ReportDocument(
        Headline(Tone.YES if report.possible else Tone.NO, _verdict(report)),
        lead=list(_lead(report)),
        head=head(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        figures=lambda: _figures(report),
        key_figures=consolidation_key_figures(report),
        blocks=list(_blocks(report)),
    )
    return with_findings(layout, report.cluster.caveats)


def _figures(report: Consolidation) -> list[Figure]:
    """Chart removed nodes by round and kept nodes by reason."""
    rounds: dict[str, dict[str, str]] = {}
    for node in report.nodes:
        label = f"removed in round {node.round}" if report.rounds > 1 else "removed"
        rounds.setdefault(label, {})[node.name] = f"{label}, {plural(node.pods, 'pod')} to move"
    stays = {f"kept: {group.text}": dict.fromkeys(group.nodes, group.text) for group in report.stays}
    return room_figures("removed and kept nodes", [*rounds.items(), *stays.items()], report.rooms, bad=stays)


def _verdict(report: Consolidation) -> str:
    if left := sum(group.count for group in (*report.lacking, *report.not_created)):
        return f"No node can be removed: {plural(left, 'pod')} cannot be scheduled even with all nodes"
    if report.blocker:
        return f"No node can be removed: {report.blocker}"
    if report.failed:
        lost = failure_phrase(report.failed, report.rooms)
        return f"No node can be removed: the cluster already cannot survive the loss of {lost}"
    if not report.nodes:
        return f"0 of {plural(report.total, 'node')} can be removed"
    text = f"{len(report.nodes)} of {plural(report.total, 'node')} can be removed"
    if report.priced:
        text += f", saving {money(report.cost - report.cost_after)} of {money(report.cost)} per hour"
    text += f"; {plural(report.moved, 'pod')} move{'s' * (report.moved == 1)}"
    if report.moves > report.moved:
        return f"{text} ({report.moves} evictions)"
    return text


def _lead(report: Consolidation) -> Iterator[str]:
    if report.bound is None or not report.total:
        return
    above = above_least(report.cost_after, report.bound, report.survives, priced=report.priced)
    if above is None:
        least = least_text(report.bound, priced=report.priced)
        yield f"Remaining: {least}, which matches the lower bound"
    else:
        kept = least_text(report.cost_after, priced=report.priced)
        yield f"Remaining: {kept}, {above}"


def _blocks(report: Consolidation) -> Iterator[Block]:
    yield FactList.of([*not_created(report.not_created), *quota_fixes(report.not_created)])
    if report.failed:
        command = failure_command(report.failed, {room.zone for room in report.rooms}, report.fail_mode)
        yield FactList.of([("next step", FAILURE_ADVICE), ("", command)])
    if report.nodes:
        yield Only(_NARROW, lambda: _table(report, wide=False))
        yield Only(frozenset(Medium) - _NARROW, lambda: _table(report, wide=True))
    yield from placement_blocks(report.lacking, [])
    if report.stays:
        yield Reasons.plain("why nodes are kept", [_Why(group.text, group.nodes) for group in report.stays])
    yield FactList.of([*_facts(report), *cluster_facts(report.cluster)])
    yield from load_blocks(report)


class _Why(Struct, frozen=True):
    text: str
    nodes: list[str]


def _table(report: Consolidation, *, wide: bool) -> Table:
    """Tabulate the removals. With cloud node names, the `wide` columns do not fit in 80 characters."""
    shaped = any(node.shape for node in report.nodes)
    pooled = not shaped and any(node.pool for node in report.nodes)
    zoned = any(node.zone for node in report.nodes)
    columns = [
        *([Column("round", CellKind.NUMBER)] if report.rounds > 1 else []),
        Column("step", CellKind.NUMBER),
        Column("node", CellKind.NAME_CUT),
        *([Column("node type", CellKind.NAME_CUT)] if shaped else []),
        *([Column("pool", CellKind.NAME_CUT)] if pooled else []),
        *([Column("zone", CellKind.NAME_CUT)] if zoned else []),
        *([Column("saves", CellKind.NUMBER)] if report.priced else []),
        *([Column("total", CellKind.NUMBER)] if report.priced and wide else []),
        Column("pods", CellKind.NUMBER),
        *([Column("waves", CellKind.NUMBER), Column("to", CellKind.NAMES)] if wide else []),
    ]

    def row(step: int, node: RemovedNode) -> Row:
        cells: list[str | int | NodeNames] = [node.round] if report.rounds > 1 else []
        cells += [step, node.name]
        cells += [node.shape or ""] if shaped else []
        cells += [node.pool or ""] if pooled else []
        cells += [node.zone or ""] if zoned else []
        cells += [money(node.price_per_hour)] if report.priced else []
        cells += [money(node.saved)] if report.priced and wide else []
        going = NodeNames([(name, f":{count}") for name, count in node.destinations.items()])
        cells += [node.pods, node.waves, going] if wide else [node.pods]
        return Row(cells)

    return Table(columns, [row(at, node) for at, node in enumerate(report.nodes, 1)], noun="node")


def _facts(report: Consolidation) -> Iterator[tuple[str, str]]:
    if report.nodes:
        which = "all nodes to be removed" if report.rounds == 1 else "all nodes of a round"
        yield (
            "next step",
            f"Cordon {which}, then drain them one at a time in the order shown",
        )
        freed = (f"{amount_text(name, amount)} {name}" for name, amount in report.given_back.items())
        yield "frees", ", ".join(freed)
        waited = {budget for node in report.nodes for budget in node.waited_for}
        if waited:
            yield "PDBs", f"Some evictions wait for {listed(sorted(waited), 4)}"
    survived = [plural(count, kind.removesuffix("s")) for kind, count in report.survives.items() if count]
    if survived and report.possible:
        yield (
            "survives",
            f"the loss of any {' or '.join(survived)} ({FailMode(report.fail_mode).assumption}) after the removals",
        )
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"
    if report.pending:
        left = sum(group.count for group in report.pending)
        yield "note", f"Ignored {plural(left, 'pod')} that cannot be scheduled even with all nodes"
    if report.trials:
        end = "" if report.all_tried else "; raise --trials to search further"
        yield (
            "search",
            f"{plural(report.trials, 'removal order')} simulated{end}",
        )
