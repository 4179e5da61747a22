"""Lay out a `plan` report: pods that cannot be scheduled, the nodes to add, and their cost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from kschedctl.framework.cause import CauseCode
from kschedctl.objects.phrases import plural
from kschedctl.reports.document import Block, Concerned, Context, FactList, Headline, Reasons, ReportDocument
from kschedctl.reports.figures import Figure
from kschedctl.reports.head import cluster_facts, head
from kschedctl.reports.key_figures import plan_key_figures
from kschedctl.reports.least import above_least, least_text
from kschedctl.reports.money import money
from kschedctl.reports.next_steps import FAILURE_ADVICE, failure_command
from kschedctl.reports.node_names import failure_phrase, nodes_phrase
from kschedctl.reports.plan.model import BoughtNodes, NodePlan
from kschedctl.reports.rooms.grid import room_figures
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.sentences import listed
from kschedctl.reports.simulate.causes import common_causes, pending_reasons, quota_fixes
from kschedctl.reports.simulate.document import preemption_blocks
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.sentences import not_created, who
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.simulation.modes import FailMode


def documents(reports: Iterable[NodePlan], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[NodePlan]) -> Iterator[str]:
    """Yield each node type with its zone and count, for `-o name`."""
    for report in reports:
        for bought in report.nodes:
            yield " ".join(filter(None, (bought.shape, bought.zone, str(bought.count))))


def document(report: NodePlan, context: Context) -> ReportDocument:
    """Lay out one report."""
    layout = ReportDocument(
        Headline(Tone.YES if report.possible else Tone.NO, _verdict(report) + _preempted(report)),
        lead=list(_lead(report)),
        head=head(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        figures=lambda: _figures(report),
        key_figures=plan_key_figures(report),
        blocks=list(_blocks(report)),
    )
    return with_findings(with_autoscaler(layout, report.cluster), report.cluster.caveats)


def _figures(report: NodePlan) -> list[Figure]:
    """Chart new and existing nodes with their utilization."""
    bought = {room.name: "" for room in report.rooms if room.before is None}
    unusable = dict.fromkeys(report.unusable_nodes, "")
    eligible = {room.name for room in report.rooms} - unusable.keys() if unusable else None
    return room_figures(
        "nodes after the plan",
        [("added", bought), ("not eligible", unusable)],
        report.rooms,
        ["not eligible"],
        eligible=eligible,
    )


def _verdict(report: NodePlan) -> str:
    added, pods = _bought(report), plural(report.pods, "pod")
    if report.blocker:
        return f"No plan found: {report.blocker}"
    if report.failed:
        return f"No plan found that survives the loss of {failure_phrase(report.failed, report.rooms)}"
    if left := report.pods - report.placed:
        rest = f"; add {added} for the rest" if report.nodes else ""
        return f"{left} of {pods} cannot be scheduled even with new nodes{rest}"
    if not report.nodes and report.cluster.scale_up:
        return f"No nodes to add by hand: {pods} scheduled"
    if not report.nodes:
        return f"No new nodes needed: {pods} scheduled"
    if not report.possible:
        return f"Scheduling {pods} takes {added}, over the limit of {money(report.max_cost or 0)}"
    return f"Add {added} to schedule {pods}"


def _preempted(report: NodePlan) -> str:
    return f", {plural(len(report.evictions), 'running pod')} preempted" if report.evictions else ""


def _bought(report: NodePlan) -> str:
    count = plural(sum(bought.count for bought in report.nodes), "node")
    return f"{count} ({money(report.cost)} per hour)" if report.priced else count


def _lead(report: NodePlan) -> Iterator[str]:
    if report.nodes and not report.priced:
        yield "No prices given: minimizing the number of nodes, then their size"
    if report.bound is None or not report.nodes:
        return
    above = above_least(report.cost, report.bound, report.survives, priced=report.priced)
    least = least_text(report.bound, priced=report.priced)
    yield f"This matches the lower bound of {least}" if above is None else f"This is {above}"


def _blocks(report: NodePlan) -> Iterator[Block]:
    yield FactList.of(
        [*not_created(report.not_created), *quota_fixes(report.not_created, report.quota_increases)]
    )
    if unfit := [group for group in report.homeless if not group.already_pending]:
        yield Reasons("pods that fit no node type", [_concerned(group) for group in unfit])
    yield from pending_reasons(
        [*report.pending, *(group for group in report.homeless if group.already_pending)]
    )
    if unfit:
        yield FactList.of(
            [
                *_types_tried(report),
                ("next step", _catalog_advice(report, unfit)),
            ]
        )
    if report.failed:
        command = failure_command(report.failed, {room.zone for room in report.rooms}, report.fail_mode)
        yield FactList.of([("next step", FAILURE_ADVICE), ("", command)])
    if report.nodes:
        yield _table(report)
    causes = _why_nodes_are_needed(report) if report.nodes and report.possible else ()
    yield FactList.of(
        [*causes, *cluster_facts(report.cluster, only_cause=_only_already_pending(report)), *_facts(report)]
    )
    yield from preemption_blocks(report.evictions)
    unusable = set(report.unusable_nodes)
    yield from load_blocks(
        replace(report, rooms=[room for room in report.rooms if room.name not in unusable])
    )


def _why_nodes_are_needed(report: NodePlan) -> Iterator[tuple[str, str]]:
    if report.failed_without:
        lost = failure_phrase(report.failed_without, report.rooms)
        yield "cause", f"Without new nodes, the loss of {lost} leaves pods unscheduled"
    elif count := sum(group.count for group in report.pending_without):
        yield "cause", f"Without new nodes, {plural(count, 'pod')} cannot be scheduled"
        yield from (("", text) for _, text in common_causes(report.pending_without, ", see -o json"))


def _catalog_advice(report: NodePlan, unfit: Iterable[PendingGroup]) -> str:
    zonal = any(r.cause.code == CauseCode.VOLUME_TOPOLOGY for group in unfit for r in group.reasons)
    ending = "in a zone that can reach their volumes" if zonal else "or change the pods"
    return f"Add a node type that suits these pods to {report.catalogue}, {ending}"


def _types_tried(report: NodePlan) -> Iterator[tuple[str, str]]:
    """List the catalog's node types with their zones, to compare with the pods' reasons."""
    offers = [(n.shape, n.zone) for n in report.nodes] + [(n.shape, n.zone) for n in report.not_bought]
    if names := [f"{name} in zone {zone}" if zone else name for name, zone in offers]:
        yield "node types", f"The catalog only offers {listed(names, 6)}"


def _only_already_pending(report: NodePlan) -> bool:
    """Check whether the only failure is pods that were pending before any change."""
    too_expensive = report.max_cost is not None and report.cost > report.max_cost
    if report.possible or report.blocker or report.failed or report.not_created or too_expensive:
        return False
    return all(group.already_pending for group in (*report.homeless, *report.pending))


def _table(report: NodePlan) -> Table:
    zoned = any(bought.zone for bought in report.nodes)
    columns = [
        Column("add", CellKind.NUMBER),
        Column("node type", CellKind.NAME_CUT),
        *([Column("zone", CellKind.NAME)] if zoned else []),
        *([Column("hourly", CellKind.NUMBER)] if report.priced else []),
        Column("pods", CellKind.NUMBER),
        Column("limited by"),
        Column("unused"),
    ]

    def row(bought: BoughtNodes) -> Row:
        free = sorted(bought.stranded.items(), key=lambda item: -item[1])
        free = [(name, share) for name, share in free if name != "pods"]
        cells: list[str | int] = [bought.count, bought.shape]
        cells += [bought.zone] if zoned else []
        cells += [money(bought.cost)] if report.priced else []
        cells += [
            bought.pods,
            ", ".join(bought.full),
            ", ".join(f"{name} {share:.0%}" for name, share in free),
        ]
        return Row(cells)

    return Table(columns, [row(bought) for bought in report.nodes], noun="node type")


def _concerned(group: PendingGroup) -> Concerned:
    return Concerned(who(group, 0), who(group, 0), group.reasons, group.message)


def _facts(report: NodePlan) -> Iterator[tuple[str, str]]:
    survived = [plural(count, kind.removesuffix("s")) for kind, count in report.survives.items() if count]
    if survived and report.possible:
        yield "survives", f"the loss of any {' or '.join(survived)} ({FailMode(report.fail_mode).assumption})"
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"
    if report.nodes:
        yield "order", "Pods were scheduled by priority and manifest order, DaemonSet pods first"
    if report.unusable_nodes:
        yield (
            "excluded",
            f"Utilization omits {nodes_phrase(report.unusable_nodes)}, which these pods cannot use",
        )
    end = "" if report.all_tried else "; stopped at the --trials limit, so a better one may exist"
    yield "search", f"{plural(report.trials, 'node combination')} simulated{end}"
