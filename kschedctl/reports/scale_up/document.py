"""Put what node autoscalers do at the top of any report."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.diagnosis.findings.checks.recorded_failures import RECORDED_SCALE_UP_FAILURE
from kschedctl.reports.diagnostic.subject import ScreenSubject
from kschedctl.reports.layout.document import Block, FactList, KeyFigure
from kschedctl.reports.model import ClusterSummary


def with_new_nodes_subject(subject: ScreenSubject, cluster: ClusterSummary) -> ScreenSubject:
    """Say which nodes the autoscalers add. If they add none, the cause of a blocked workload says why."""
    if (report := cluster.scale_up) is None or not report.count:
        return subject
    from kschedctl.reports.scale_up import sentences

    if report.verdict != "fits-with-new-nodes":
        return replace(subject, evidence=[*subject.evidence, sentences.too_few_nodes(report)])
    if not report.counted and any(caveat.code == RECORDED_SCALE_UP_FAILURE.id for caveat in cluster.caveats):
        return replace(subject, warnings=[*subject.warnings, sentences.unlikely_nodes(report)])
    if not report.counted:
        return replace(
            subject,
            uncounted_nodes=sentences.adds_nodes(report, is_condition=True),
            autoscale_hint=_autoscale_hint(cluster),
        )
    clause = sentences.adds_nodes(report)
    return replace(
        subject,
        result=f"{subject.result} after {clause}",
        short_result=subject.short_result and f"{subject.short_result} after {clause}",
        evidence=[sentences.assumed_launch(report), *subject.evidence],
        adds_nodes=True,
    )


def _autoscale_hint(cluster: ClusterSummary) -> str:
    if ["--no-autoscale"] in (cluster.arguments or ()):
        return "Those nodes do not count, because of --no-autoscale."
    return "To count those nodes here, add --autoscale. In gate, simulate and drain, that is the default."


def scale_up_blocks(cluster: ClusterSummary, *, name_pods: bool = True) -> list[Block]:
    """List the new nodes, and why each pool adds no more."""
    if cluster.scale_up is None:
        return []
    from kschedctl.reports.scale_up.sentences import scale_up_facts

    return [FactList.from_pairs(scale_up_facts(cluster, name_pods=name_pods))]


def scale_up_figures(cluster: ClusterSummary) -> list[KeyFigure]:
    """Return the number of new nodes, if autoscalers were simulated."""
    if (report := cluster.scale_up) is None:
        return []
    label = "New nodes" if report.counted else "New nodes with --autoscale"
    return [KeyFigure(label, " to ".join(f"{count:,}" for count in report.count_range or [report.count]))]
