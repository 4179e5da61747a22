"""Put what node autoscalers do at the top of any report."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from kschedctl.reports.document import FactList, KeyFigure, ReportDocument
from kschedctl.reports.model import ClusterSummary


def with_autoscaler(document: ReportDocument, cluster: ClusterSummary, *, name_pods: bool = True) -> ReportDocument:
    """Extend the verdict and the key figures, and list the new nodes first."""
    if (scale_up_report := cluster.scale_up) is None:
        return document
    from kschedctl.reports.scale_up.sentences import scale_up_facts, with_new_nodes

    verdict = document.verdict
    new_nodes_figure = KeyFigure(
        "New nodes" if scale_up_report.counted else "New nodes with --autoscale",
        " to ".join(f"{count:,}" for count in scale_up_report.count_range or [scale_up_report.count]),
    )
    return replace(
        document,
        verdict=replace(
            verdict,
            text=with_new_nodes(verdict.text, cluster),
            short_text=verdict.short_text and with_new_nodes(verdict.short_text, cluster),
        ),
        key_figures=[*document.key_figures, new_nodes_figure],
        blocks=[FactList.from_pairs(scale_up_facts(cluster, name_pods=name_pods)), *document.blocks],
    )


def with_autoscaler_by_version(document: ReportDocument, clusters: Mapping[str, ClusterSummary]) -> ReportDocument:
    """Like `with_autoscaler` for several kube-scheduler versions. Results that differ are listed by version."""
    first_cluster = next(iter(clusters.values()))
    if all(cluster.scale_up == first_cluster.scale_up for cluster in clusters.values()):
        return with_autoscaler(document, first_cluster)
    from kschedctl.reports.scale_up.sentences import scale_up_facts

    scale_up_rows = [
        (label and f"{label} in {version}", text)
        for version, cluster in clusters.items()
        for label, text in scale_up_facts(cluster)
    ]
    return replace(document, blocks=[FactList.from_pairs(scale_up_rows), *document.blocks])
