"""The part of `kschedctl explain` that is about nodes."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.nodes.node_selection import select_nodes, selector_target
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.node import explain_node, list_nodes
from kschedctl.reports.node.model import NodeExplanation
from kschedctl.reports.node_overview.model import NodeOverview
from kschedctl.reports.report_list import ReportList
from kschedctl.writers.report_kinds import REPORT_KINDS

from .errors import ExitCode
from .options import ReportOptions
from .output import ReportedAnswers, display_options, emit_chunks, writer_for
from .save_fix import FixFile, save_first_fix


def print_node_results(
    cluster: Cluster, names: Sequence[str], selector: str | None, report: ReportOptions, fix_file: FixFile | None
) -> ExitCode:
    """Explain each named or selected node on its own, or else list all, and return the exit code of the worst."""
    if selector:
        cluster.require_nodes()
        names = sorted(node.name for node in select_nodes(cluster.records.store.nodes, selector_target(selector)))
    reports: Sequence[NodeExplanation | NodeOverview] = (
        [explain_node(cluster, name) for name in names] if names else [list_nodes(cluster)]
    )
    report_list = ReportList(reports)
    write_report = writer_for(REPORT_KINDS[reports[0].kind].writers, report.output)
    emit_chunks(write_report(report_list, display_options(report)), report)
    save_first_fix(fix_file, report_list.summary.fixes)
    return ReportedAnswers(reports).exit_code(report)
