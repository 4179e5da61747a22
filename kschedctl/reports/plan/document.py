"""Lay out a `plan` report: pods that cannot be scheduled, the nodes to add, and their cost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from kschedctl.objects.phrases import nodes_phrase, plural
from kschedctl.reports.cause.chains import rooted
from kschedctl.reports.cause.settings import setting_rows
from kschedctl.reports.charts import Chart
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.document import (
    CAUSE_LABEL,
    Block,
    DocumentContext,
    FactList,
    Headline,
    ReportDocument,
    wide_only,
)
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.header import cluster_blocks, header_line
from kschedctl.reports.key_figures import plan_key_figures
from kschedctl.reports.lower_bound import gap_to_lower_bound_text, lower_bound_text
from kschedctl.reports.next_steps import failure_command
from kschedctl.reports.node_names import failure_phrase
from kschedctl.reports.plan import replacement
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, PoolReplacement, UselessShape
from kschedctl.reports.prices import format_price
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.document import preemption_blocks
from kschedctl.reports.simulate.failures import pending_reasons, reasons_table
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.problems import (
    pending_problems,
    split_waiting_replicas,
    uncreated_problems,
    without_reported,
)
from kschedctl.reports.simulate.utilization_tables import utilization_blocks
from kschedctl.reports.summary import cause_facts, step_rows
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.modes import FailMode


def documents(reports: Iterable[NodePlan], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[NodePlan]) -> Iterator[str]:
    """Yield each node type with its zone and count, for `-o name`."""
    for report in reports:
        for added_nodes in report.nodes:
            yield " ".join(filter(None, (added_nodes.shape, added_nodes.zone, str(added_nodes.count))))


def document(report: NodePlan, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    if report.replacement is not None:
        return _replacement_document(report, report.replacement, context)
    preempted_text = f", {plural(len(report.evictions), 'running pod')} preempted" if report.evictions else ""
    report_document = ReportDocument(
        Headline(Tone.YES if report.possible else Tone.NO, _verdict_text(report) + preempted_text),
        lead_lines=list(_lead_lines(report)),
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: _build_charts(report),
        key_figures=plan_key_figures(report),
        blocks=list(_blocks(report)),
        fits_screen=True,
    )
    report_document = with_autoscaler(report_document, report.cluster)
    return with_findings(report_document, report.cluster.caveats, report.simulated_answer())


def _replacement_document(report: NodePlan, pool: PoolReplacement, context: DocumentContext) -> ReportDocument:
    problems = [*uncreated_problems(report.not_created, report.quota_increases), *pending_problems(report.pending)]
    report_document = ReportDocument(
        replacement.headline(report, pool),
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: _build_charts(report),
        key_figures=replacement.key_figures(pool),
        blocks=[
            FactList(cause_facts(rooted(problems, report.blocked_workloads))),
            FactList.from_pairs([*replacement.fact_rows(report, pool), *requirement_rows(report)]),
            *replacement.comparison_blocks(pool),
            *cluster_blocks(report.cluster),
            *pending_reasons(report.pending),
            *preemption_blocks(report.evictions),
            *utilization_blocks(report),
        ],
        fits_screen=True,
    )
    return with_findings(report_document, report.cluster.caveats, report.simulated_answer())


def _build_charts(report: NodePlan) -> list[Chart]:
    """Chart new and existing nodes with their utilization."""
    added_nodes = {node_capacity.name: "" for node_capacity in report.rooms if node_capacity.before is None}
    unusable_nodes = dict.fromkeys(report.unusable_nodes, "")
    eligible_node_names = (
        {node_capacity.name for node_capacity in report.rooms} - unusable_nodes.keys() if unusable_nodes else None
    )
    return capacity_charts(
        "nodes after the plan",
        [("added", added_nodes), ("not eligible", unusable_nodes)],
        report.rooms,
        ["not eligible"],
        eligible=eligible_node_names,
    )


def _verdict_text(report: NodePlan) -> str:
    added_text = _added_nodes_text(report)
    pod_count_text = plural(report.pods, "pod")
    if report.simulated_answer() == "undecided":
        return "Cannot determine which nodes to add: some pods were not evaluated"
    if report.blocker:
        return f"No plan found: {report.blocker}"
    if report.failed:
        return f"No plan found that survives the loss of {failure_phrase(report.failed, report.rooms)}"
    if unscheduled_count := report.pods - report.placed:
        remainder_text = f"; add {added_text} for the rest" if report.nodes else ""
        return f"{unscheduled_count} of {pod_count_text} cannot be scheduled even with new nodes{remainder_text}"
    if not report.nodes and report.cluster.scale_up:
        return f"No nodes to add by hand: {pod_count_text} scheduled"
    if not report.nodes:
        return f"No new nodes needed: {pod_count_text} scheduled"
    if not report.possible:
        return (
            f"Scheduling {pod_count_text} takes {added_text}, over the limit of {format_price(report.max_cost or 0)}"
        )
    return f"Add {added_text} to schedule {pod_count_text}"


def _added_nodes_text(report: NodePlan) -> str:
    node_count_text = plural(sum(added_nodes.count for added_nodes in report.nodes), "node")
    return f"{node_count_text} ({format_price(report.cost)} per hour)" if report.priced else node_count_text


def _lead_lines(report: NodePlan) -> Iterator[str]:
    pending_count = sum(pending_group.count for pending_group in report.pending_without)
    if pending_count and report.nodes and report.possible and not report.failed_without:
        yield f"Without new nodes, {plural(pending_count, 'pod')} cannot be scheduled"
    if report.nodes and not report.priced:
        yield "No prices given: minimizing the number of nodes, then their size"
    if report.nodes and report.failed:
        yield "The nodes below were tried, and are not enough"
    if report.bound is None or report.failed or not report.nodes:
        return
    gap_text = gap_to_lower_bound_text(report.cost, report.bound, report.survives, has_prices=report.priced)
    bound_text = lower_bound_text(report.bound, has_prices=report.priced)
    yield f"This matches the lower bound of {bound_text}" if gap_text is None else f"This is {gap_text}"


def _blocks(report: NodePlan) -> Iterator[Block]:
    pending = [*report.homeless, *report.pending]
    not_created, waiting_rows = split_waiting_replicas(report.not_created, pending)
    refusals = list(uncreated_problems(without_reported(not_created, report.cluster.caveats), report.quota_increases))
    needs_nodes = report.nodes and report.possible and not report.failed_without
    pending += report.pending_without if needs_nodes else []
    yield FactList.from_pairs(_cause_rows(report))
    yield FactList(cause_facts(rooted([*refusals, *pending_problems(pending)], report.blocked_workloads)))
    yield FactList.from_pairs(setting_rows(report.blocked_workloads))
    yield FactList.from_pairs([*waiting_rows, *step_rows(refusals, report.fixes_for_question)])
    if unplaceable_groups := [pending_group for pending_group in report.homeless if not pending_group.already_pending]:
        steps = [] if report.fixes_for_question else [("next step", _catalog_advice(report, unplaceable_groups))]
        yield FactList.from_pairs([*_catalog_type_rows(report), *steps])
    if report.failed and not report.fixes_for_question:
        simulate_command = failure_command(
            report.failed, {node_capacity.zone for node_capacity in report.rooms}, report.cluster, report.fail_mode
        )
        yield FactList.from_pairs([("next step", simulate_command)])
    if report.nodes:
        yield _added_nodes_table(report)
    yield FactList.from_pairs(_note_rows(report))
    yield wide_only(FactList.from_pairs(_background_rows(report)))
    yield from cluster_blocks(report.cluster, is_only_cause=_only_already_pending(report))
    if unplaceable_groups:
        yield reasons_table("pods that fit no node type", unplaceable_groups)
    yield from pending_reasons([*report.pending, *(group for group in report.homeless if group.already_pending)])
    yield from preemption_blocks(report.evictions)
    unusable_nodes = set(report.unusable_nodes)
    yield from utilization_blocks(
        replace(
            report, rooms=[node_capacity for node_capacity in report.rooms if node_capacity.name not in unusable_nodes]
        )
    )


def _cause_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    """Say why there is no plan, or else why the plan needs nodes."""
    if report.failed:
        yield CAUSE_LABEL, f"The loss of {failure_phrase(report.failed, report.rooms)} leaves pods unscheduled"
    if report.blocker:
        yield CAUSE_LABEL, report.blocker
    if report.max_cost is not None and report.cost > report.max_cost:
        yield (
            CAUSE_LABEL,
            f"The cheapest plan exceeds the limit by {format_price(report.cost - report.max_cost)} per hour",
        )
        yield "next step", "Raise --max-cost, or add cheaper node types to the catalog"
    if report.nodes and report.possible and report.failed_without:
        failed_text = failure_phrase(report.failed_without, report.rooms)
        yield CAUSE_LABEL, f"Without new nodes, the loss of {failed_text} leaves pods unscheduled"


def _catalog_advice(report: NodePlan, unplaceable_groups: Iterable[PendingGroup]) -> str:
    needs_volume_zone = any(
        reason_group.cause.code == CauseCode.VOLUME_TOPOLOGY
        for pending_group in unplaceable_groups
        for reason_group in pending_group.reasons
    )
    advice_ending = "in a zone that can reach their volumes" if needs_volume_zone else "or change the pods"
    return f"Add a node type that suits these pods to {report.catalogue or 'the cluster'}, {advice_ending}"


def _catalog_type_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    """List the catalog's node types with their zones, to compare with the pods' reasons."""
    offers: list[BoughtNodes | UselessShape] = [*report.nodes, *report.not_bought]
    if offer_texts := [f"{offer.shape} in zone {offer.zone}" if offer.zone else offer.shape for offer in offers]:
        source_text = "catalog only offers" if report.catalogue else "cluster only has"
        yield "node types", f"The {source_text} {join_names(offer_texts, 6)}"


def _only_already_pending(report: NodePlan) -> bool:
    """Check whether the only failure is pods that were pending before any change."""
    too_expensive = report.max_cost is not None and report.cost > report.max_cost
    if report.possible or report.blocker or report.failed or report.not_created or too_expensive:
        return False
    return all(pending_group.already_pending for pending_group in (*report.homeless, *report.pending))


def _added_nodes_table(report: NodePlan) -> Table:
    has_zones = any(added_nodes.zone or added_nodes.node_zone for added_nodes in report.nodes)
    columns = [
        Column("add", CellKind.NUMBER),
        Column("node type", CellKind.NAME_CUT),
        *([Column("zone", CellKind.NAME)] if has_zones else []),
        *([Column("hourly", CellKind.NUMBER)] if report.priced else []),
        Column("pods", CellKind.NUMBER),
        Column("limited by"),
        Column("unused"),
    ]

    def added_nodes_row(added_nodes: BoughtNodes) -> Row:
        unused = sorted(added_nodes.stranded.items(), key=lambda resource_and_fraction: -resource_and_fraction[1])
        unused_text = ", ".join(f"{resource} {fraction:.0%}" for resource, fraction in unused if resource != "pods")
        cells: list[str | int] = [added_nodes.count, added_nodes.shape]
        cells += [added_nodes.zone or added_nodes.node_zone or "<none>"] if has_zones else []
        cells += [format_price(added_nodes.cost)] if report.priced else []
        return Row([*cells, added_nodes.pods, ", ".join(added_nodes.full), unused_text])

    rows = [added_nodes_row(added_nodes) for added_nodes in report.nodes]
    return Table(columns, rows, row_noun="node type", is_essential=True, min_rows=8)


def requirement_rows(report: NodePlan | Consolidation, suffix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the failures that a plan survives, followed by `suffix`, and the headroom that it keeps."""
    failures = [plural(count, kind.removesuffix("s")) for kind, count in report.survives.items() if count]
    if failures and report.possible:
        yield "survives", f"the loss of any {' or '.join(failures)} ({FailMode(report.fail_mode).assumption}){suffix}"
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"


def _note_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    yield from requirement_rows(report)
    if not report.all_tried:
        trials_text = plural(report.trials, "node combination")
        yield "search", f"{trials_text} simulated; stopped at the --trials limit, so a better one may exist"


def _background_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    if report.all_tried:
        yield "search", f"{plural(report.trials, 'node combination')} simulated"
    if report.nodes:
        yield "order", "Pods were scheduled by priority and manifest order, DaemonSet pods first"
    if report.unusable_nodes:
        yield ("excluded", f"Utilization omits {nodes_phrase(report.unusable_nodes)}, which these pods cannot use")
