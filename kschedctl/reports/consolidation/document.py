"""Lay out a `plan --shrink` report: the nodes to remove, the savings, and why others are kept."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.objects.phrases import count_of_total, format_names, plural
from kschedctl.objects.units import format_total
from kschedctl.reports.charts import Chart
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.consolidation.right_sizing_document import right_sizing_blocks, right_sizing_step, saving_lines
from kschedctl.reports.document import (
    CAUSE_LABEL,
    GIVES_UP_LABEL,
    Block,
    DocumentContext,
    Fact,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReasonsTable,
    ReportDocument,
    wide_only,
)
from kschedctl.reports.drain.scale_down import scale_down_by_reason
from kschedctl.reports.drain.scale_down_summary import (
    autoscaler_removes_nodes,
    scale_down_causes,
    with_scale_down_verdict,
)
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.header import already_pending_facts, header_line
from kschedctl.reports.key_figures import consolidation_key_figures
from kschedctl.reports.lower_bound import gap_to_lower_bound_text, lower_bound_text
from kschedctl.reports.next_steps import failure_command
from kschedctl.reports.node_names import failure_phrase
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA
from kschedctl.reports.plan.document import requirement_rows
from kschedctl.reports.prices import format_price
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.failures import pending_reasons
from kschedctl.reports.simulate.problems import (
    pending_problems,
    split_waiting_replicas,
    uncreated_problems,
    without_reported,
)
from kschedctl.reports.simulate.utilization_tables import utilization_blocks
from kschedctl.reports.summary import cause_facts, step_rows
from kschedctl.reports.table import CellKind, Column, NodeNames, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_blocks, with_findings


def documents(reports: Iterable[Consolidation], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Consolidation]) -> Iterator[str]:
    """Yield the nodes to remove in order, for `-o name`."""
    return (node.name for report in reports for node in report.nodes)


def document(report: Consolidation, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    by_hand = Headline(Tone.YES if report.possible else Tone.NO, _verdict_text(report))
    report_document = ReportDocument(
        with_scale_down_verdict(by_hand, report.scale_down),
        lead_lines=list(saving_lines(report) if report.right_sizing else _lower_bound_lines(report)),
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: _build_charts(report),
        key_figures=consolidation_key_figures(report),
        blocks=list(_blocks(report)),
        fits_screen=True,
    )
    return with_findings(report_document, report.cluster.caveats, report.simulated_answer())


def _build_charts(report: Consolidation) -> list[Chart]:
    """Chart removed nodes by round and kept nodes by reason."""
    removed: dict[str, dict[str, str]] = {}
    for node in report.nodes:
        label = f"removed in round {node.round}" if report.rounds > 1 else "removed"
        removed.setdefault(label, {})[node.name] = f"{label}, {plural(node.pods, 'pod')} to move"
    kept = {f"kept: {group.text}": dict.fromkeys(group.nodes, group.text) for group in report.stays}
    return capacity_charts("removed and kept nodes", [*removed.items(), *kept.items()], report.rooms, bad_labels=kept)


def _verdict_text(report: Consolidation) -> str:
    if unscheduled_count := sum(group.count for group in (*report.lacking, *report.not_created)):
        return f"No node can be removed: {plural(unscheduled_count, 'pod')} cannot be scheduled even with all nodes"
    if report.blocker:
        return f"No node can be removed: {report.blocker}"
    if report.failed:
        failed_text = failure_phrase(report.failed, report.rooms)
        return f"No node can be removed: the cluster already cannot survive the loss of {failed_text}"
    is_protected = (report.drainable or 0) > len(report.nodes)
    if not report.nodes and is_protected:
        count_text = count_of_total(report.drainable or 0, report.total, "node")
        return f"{count_text} can be drained, but scale-down rules protect {'it' if report.drainable == 1 else 'them'}"
    if not report.nodes:
        return f"{count_of_total(0, report.total, 'node')} can be removed"
    verdict_text = f"{count_of_total(len(report.nodes), report.total, 'node')} can be removed"
    if is_protected:
        verdict_text += f" ({report.drainable} without scale-down rules)"
    if report.priced:
        saving = format_price(report.cost - report.cost_after)
        verdict_text += f", saving {saving} of {format_price(report.cost)} per hour"
    verdict_text += f"; {plural(report.moved, 'pod')} move{'s' * (report.moved == 1)}"
    if report.moves > report.moved:
        return f"{verdict_text} ({report.moves} evictions)"
    return verdict_text


def _lower_bound_lines(report: Consolidation) -> Iterator[str]:
    if report.bound is None or not report.total or (report.drainable or 0) > len(report.nodes):
        return  # the bound counts protected nodes as needed
    gap_text = gap_to_lower_bound_text(report.cost_after, report.bound, report.survives, has_prices=report.priced)
    if gap_text is None and any(group.hold == "trials" for group in report.stays):
        return  # a further node could be emptied, so the bound does not hold
    if gap_text is None:
        bound_text = lower_bound_text(report.bound, has_prices=report.priced)
        yield f"Remaining: {bound_text}, which matches the lower bound"
    else:
        remaining_text = lower_bound_text(report.cost_after, has_prices=report.priced)
        yield f"Remaining: {remaining_text}, {gap_text}"


def _blocks(report: Consolidation) -> Iterator[Block]:
    yield from _cause_blocks(report)
    yield from right_sizing_blocks(report)
    if report.nodes:
        yield MediaSpecificBlock(DEFAULT_MEDIA, lambda: _removals_table(report, is_wide=False))
        yield MediaSpecificBlock(NON_DEFAULT_MEDIA, lambda: _removals_table(report, is_wide=True))
    yield from pending_reasons(report.lacking)
    if report.stays:
        yield ReasonsTable.single_group("why nodes are kept", report.stays)
    yield from scale_down_by_reason(report.scale_down)
    yield from _note_blocks(report)
    # Whoever removes nodes must know that pods are waiting for one.
    yield FactList([Fact(label, [text], is_required=True) for label, text in already_pending_facts(report.cluster)])
    yield from caveat_blocks(report.cluster.caveats)
    yield from utilization_blocks(report)


def _cause_blocks(report: Consolidation) -> Iterator[Block]:
    """Yield what prevents the removal of nodes, with the next steps."""
    autoscaler_causes = list(scale_down_causes(report.scale_down))
    yield FactList.from_pairs(autoscaler_causes)
    not_created, waiting_rows = split_waiting_replicas(report.not_created, report.lacking)
    problems = [
        *uncreated_problems(without_reported(not_created, report.cluster.caveats)),
        *pending_problems(report.lacking),
    ]
    fixes = [fix for fix in report.fixes if fix.scope == "question"]
    yield FactList(cause_facts(problems))
    yield FactList.from_pairs([*waiting_rows, *step_rows(problems, fixes)])
    if report.blocker:
        yield FactList.from_pairs([(CAUSE_LABEL, report.blocker)])
        if report.right_sizing and not (report.failed or fixes):
            step = "Leave that recommendation out, or find a fix with check, on the same input and changes"
            yield FactList.from_pairs([("next step", step)])
    if report.failed:
        cause_text = f"The loss of {failure_phrase(report.failed, report.rooms)} leaves pods unscheduled"
        simulate_command = failure_command(
            report.failed, {node.zone for node in report.rooms}, report.cluster, report.fail_mode
        )
        yield FactList.from_pairs([(CAUSE_LABEL, cause_text), *([] if fixes else [("next step", simulate_command)])])
    is_explained = autoscaler_causes or report.possible or report.lacking or report.blocker or report.failed
    if report.stays and not is_explained:
        yield FactList.from_pairs(
            (CAUSE_LABEL, f"{plural(len(group.nodes), 'node')}: {group.text}") for group in report.stays
        )


def _note_blocks(report: Consolidation) -> Iterator[Block]:
    rows = list(_note_rows(report))
    wide_rows = [row for row in rows if report.right_sizing and row[0] in ("frees", "PDBs", "search")]
    yield FactList.from_pairs(row for row in rows if row not in wide_rows)
    if wide_rows:  # the right-sizing comparison needs their lines
        yield wide_only(FactList.from_pairs(wide_rows))


def _removals_table(report: Consolidation, *, is_wide: bool) -> Table:
    """Tabulate the removals. With cloud node names, the `is_wide` columns do not fit in 80 characters."""
    has_node_types = any(node.shape for node in report.nodes)
    has_pools = not has_node_types and any(node.pool for node in report.nodes)
    has_zones = any(node.zone for node in report.nodes)
    step_by_node = {node.name: step for step, node in enumerate(report.nodes, 1)}
    table = TableBuilder(report.nodes)
    table.add(Column("round", CellKind.NUMBER), lambda node: node.round, when=report.rounds > 1)
    table.add(Column("step", CellKind.NUMBER), lambda node: step_by_node[node.name])
    table.add(Column("node", CellKind.NAME_CUT), lambda node: node.name)
    table.add(Column("node type", CellKind.NAME_CUT), lambda node: node.shape or "", when=has_node_types)
    table.add(Column("pool", CellKind.NAME_CUT), lambda node: node.pool or "", when=has_pools)
    table.add(Column("zone", CellKind.NAME_CUT), lambda node: node.zone or "", when=has_zones)
    table.add(Column("saves", CellKind.NUMBER), lambda node: format_price(node.price_per_hour), when=report.priced)
    table.add(Column("total", CellKind.NUMBER), lambda node: format_price(node.saved), when=report.priced and is_wide)
    table.add(Column("pods", CellKind.NUMBER), lambda node: node.pods)
    table.add(Column("waves", CellKind.NUMBER), lambda node: node.waves, when=is_wide)
    table.add(
        Column("to", CellKind.NAMES),
        lambda node: NodeNames([(name, f":{count}") for name, count in node.destinations.items()]),
        when=is_wide,
    )
    min_rows = 0 if report.right_sizing else 1  # after right-sizing, the comparison is the answer
    return Table(table.columns, table.rows, row_noun="node", is_essential=True, min_rows=min_rows)


def _lost_margins(report: Consolidation) -> Iterator[str]:
    if failures := report.no_longer_survives:
        losses = " or ".join(f"{loss.kind} {loss.name} ({plural(loss.pods, 'pod')} pending)" for loss in failures)
        workloads = sorted({name for failure in failures for name in failure.workloads})
        victims = f", for {format_names(workloads, 1)}" if workloads else ""
        yield f"Surviving the loss of {losses}{victims} (see --survive)"
    shares = [
        (load.resource, *(f"{1 - side.requested / side.allocatable:.0%}" for side in (load.before, load.after)))
        for load in report.worker_load or report.load
        if load.resource in ("cpu", "memory") and load.before and load.after
        if load.before.allocatable and load.after.allocatable
    ]
    if free_texts := [f"{resource} from {before} to {after}" for resource, before, after in shares if before != after]:
        yield f"Free capacity falls: {', '.join(free_texts)}"
    if not (report.failures_compared or any(report.survives.values())):
        yield "Node and zone failures were not compared in a cluster of this size (see --survive)"


def _note_rows(report: Consolidation) -> Iterator[tuple[str, str]]:
    if report.nodes:
        nodes_text = "all nodes to be removed" if report.rounds == 1 else "all nodes of a round"
        step = f"Cordon {nodes_text}, then drain them one at a time in the order shown"
        if report.scale_down:  # the autoscaler's causes may leave no space for the table
            step = f"By hand: cordon {nodes_text}, then drain them one at a time in the order of -o name"
        if report.right_sizing and report.right_sizing.workloads:
            step = right_sizing_step(report)
        if autoscaler_removes_nodes(report.scale_down):
            step = f"Apply any changes and wait for the autoscaler. {step}"
        if report.on_one_node:
            step += f". This leaves all replicas of {join_names(report.on_one_node, 2)} on one node (see --survive)"
        yield "next step", step
        yield from (("" if index else GIVES_UP_LABEL, text) for index, text in enumerate(_lost_margins(report)))
        freed_texts = (
            f"{format_total(name, amount)} {name}"
            for name, amount in report.given_back.items()
            if not name.startswith("attachable-volumes-")
        )
        yield "frees", ", ".join(freed_texts)
        delaying_pdbs = {pdb_name for node in report.nodes for pdb_name in node.waited_for}
        if delaying_pdbs:
            yield "PDBs", f"Some evictions wait for {join_names(sorted(delaying_pdbs), 4)}"
    yield from requirement_rows(report, " after the removals")
    if report.pending:
        pending_count = sum(group.count for group in report.pending)
        yield "note", f"Ignored {plural(pending_count, 'pod')} that cannot be scheduled even with all nodes"
    if report.trials:
        limit_note = "" if report.all_tried else "; raise --trials to search further"
        yield ("search", f"{plural(report.trials, 'removal order')} simulated{limit_note}")
