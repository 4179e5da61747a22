"""Lay out a `drain` report: verdict, blockers, fixes, then evictions and utilization."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from types import MappingProxyType
from typing import Final

from kschedctl.reports.cause.settings import setting_rows
from kschedctl.reports.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReportDocument,
    wide_only,
)
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.charts import build_charts
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.drain.problems import drain_causes, drain_fixes
from kschedctl.reports.drain.scale_down import assumption_facts, scale_down_facts
from kschedctl.reports.drain.scale_down_summary import scale_down_causes, with_scale_down_verdict
from kschedctl.reports.header import cluster_blocks, header_line
from kschedctl.reports.key_figures import drain_key_figures
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.output_media import FULL_MEDIA, OutputMedium
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.simulate.document import preemption_blocks
from kschedctl.reports.simulate.failures import pending_reasons
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.pod_groups import group_blocks
from kschedctl.reports.simulate.problems import split_waiting_replicas
from kschedctl.reports.simulate.timeline import timeline_blocks
from kschedctl.reports.simulate.utilization_tables import utilization_blocks
from kschedctl.reports.suggest.fixes import without_spare_advice
from kschedctl.reports.table import CellKind, Column, LazyRows, NodeNames, Row, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.reports.upgrade.document import failed_step_lines, step_table, upgrade_facts, upgrade_outlook
from kschedctl.reports.verdicts import with_findings

_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 24, OutputMedium.MARKDOWN: 100})
_NON_WIDE_MEDIA: Final = frozenset(OutputMedium) - {OutputMedium.WIDE}


def documents(reports: Iterable[Drain], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Drain]) -> Iterator[str]:
    """Yield each evicted pod and its replacement's node, for `-o name`."""
    for report in reports:
        for pod in report.evicted:
            yield f"{pod.full_name} {pod.placed_on or '<none>'}"


def document(report: Drain, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    verdict = Headline(Tone.YES if report.possible else Tone.NO, sentences.verdict(report))
    report_document = ReportDocument(
        with_scale_down_verdict(verdict, report.scale_down) if _leads_with_scale_down(report) else verdict,
        lead_lines=list(failed_step_lines(report.upgrade)),
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: build_charts(report),
        key_figures=drain_key_figures(report),
        blocks=list(_blocks(report)),
        fits_screen=True,
    )
    report_document = with_autoscaler(report_document, report.cluster)
    caveats = without_spare_advice(report.cluster.caveats, report.fixes_for_question)
    return with_findings(report_document, caveats, report.simulated_answer())


def _leads_with_scale_down(report: Drain) -> bool:
    """What makes a drain fail matters more than what the autoscaler does."""
    return report.possible and not any(caveat.blocks for caveat in report.cluster.caveats)


def _blocks(report: Drain) -> Iterator[Block]:
    if _leads_with_scale_down(report):
        yield FactList.from_pairs(scale_down_causes(report.scale_down))
    yield FactList.from_pairs(upgrade_facts(report.upgrade))
    yield FactList(drain_causes(report))
    yield FactList.from_pairs(setting_rows(report.blocked_workloads))
    _, waiting_rows = split_waiting_replicas(report.not_created, [*report.pending, *report.refused])
    yield FactList.from_pairs([*waiting_rows, *upgrade_outlook(report.upgrade), *drain_fixes(report)])
    if report.possible:
        yield FactList.from_pairs(("next step", step) for step in caveat_steps(report.cluster.caveats))
    yield FactList.from_pairs(sentences.notes(report))
    yield wide_only(FactList.from_pairs(sentences.background_notes(report)))
    yield from cluster_blocks(report.cluster)
    if report.scale_down:
        yield scale_down_facts(report.scale_down, len(report.nodes))
        yield assumption_facts(report.scale_down)
    yield from group_blocks(report.groups)
    yield from pending_reasons(report.pending)
    yield from preemption_blocks(report.evictions)
    if report.upgrade:
        yield step_table(report.upgrade)
    elif report.evicted:
        yield MediaSpecificBlock(_NON_WIDE_MEDIA, lambda: _waves_table(report))
    if report.evicted:
        yield MediaSpecificBlock(FULL_MEDIA, lambda: _pods_table(report))
    if report.timeline is not None:
        yield from timeline_blocks(report.timeline, report.seconds)
    if not report.blocked:  # the figures would omit the pods that stay on the cordoned nodes
        yield from utilization_blocks(report)


def _waves_table(report: Drain) -> Table:
    """Tabulate evictions by wave and workload."""
    eviction_groups = sentences.eviction_groups(report)
    has_pdb_delays = any(eviction_group.delaying_pdbs for eviction_group in eviction_groups)
    table = TableBuilder(eviction_groups)
    table.add(Column("wave", CellKind.NUMBER, merge_repeats=True), lambda group: group.wave)
    table.add(Column("workload", CellKind.NAME_CUT), lambda group: group.workload)
    table.add(Column("pods", CellKind.NUMBER), lambda group: group.pods)
    table.add(Column("from", CellKind.NAMES, is_detail=True), lambda group: NodeNames(group.origins))
    table.add(Column("to", CellKind.NAMES), lambda group: NodeNames(group.destinations))
    table.add(
        Column("delayed by PDB", CellKind.NAME_CUT), lambda group: ", ".join(group.delaying_pdbs), when=has_pdb_delays
    )
    return Table(table.columns, table.rows, limits=_ROW_LIMITS)


def _pods_table(report: Drain) -> Table:
    """Tabulate evictions by pod."""
    columns = [
        Column("wave", CellKind.NUMBER),
        *(Column(title, CellKind.NAME) for title in ("pod", "from", "to", "delayed by PDB")),
    ]
    pods: Sequence[DrainedPod] = sorted(report.evicted, key=lambda pod: pod.wave or 0)
    other_scheduler_pod_names = frozenset(other_scheduler_pods(report.pending))
    return Table(
        columns, LazyRows(pods, partial(_pod_row, other_scheduler_pod_names)), row_noun="pod", limits=_ROW_LIMITS
    )


def _pod_row(other_scheduler_pod_names: frozenset[str], pod: DrainedPod) -> Row:
    pdbs_text = ", ".join(pod.waited_for)
    destination = sentences.destination_text(pod, other_scheduler_pod_names)
    delay_text = f", delayed by PDB {pdbs_text}" if pdbs_text else ""
    narrow_lines = [f"{pod.full_name} in wave {pod.wave}{delay_text}", f"  from {pod.node}", f"  to   {destination}"]
    return Row([pod.wave or 0, pod.full_name, pod.node, destination, pdbs_text], told=narrow_lines)
