"""Lay out the differences between two kube-scheduler versions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import Block, DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.sentences import known_bug_text
from kschedctl.reports.header import cluster_facts
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.placeholders import node_placeholder
from kschedctl.reports.scale_up.document import with_autoscaler_by_version
from kschedctl.reports.sentences import subject_text
from kschedctl.reports.simulate.problems import rejected_problems, stranded_victims, stuck_rollouts
from kschedctl.reports.simulate.sentences import not_created_rows, pending_group_title
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.reports.versions.model import ApiChange, ExplanationVersions, SimulationVersions, VersionNode
from kschedctl.scheduler.framework.fit_error import without_post_filter
from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.plugins.registry import IN_TREE

_MAX_CAUSES: Final = 3
_OUTCOME_PHRASES: Final = MappingProxyType(
    {
        "Unschedulable": "is unschedulable",
        "Gated": "is gated",
        "NotCreated": "is not created",
        "Error": "fails with an error",
        "Invalid": "is rejected by the API server",
        "NoProfile": "uses another scheduler",
        "Terminating": "is being deleted",
    }
)

Report = ExplanationVersions | SimulationVersions


def documents(reports: Iterable[Report], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        if isinstance(report, ExplanationVersions):
            document = _explanation_document(report, context.registry or IN_TREE)
        else:
            document = _simulation_document(report)
        clusters = [version_report.cluster for version_report in report.answers]
        document = with_autoscaler_by_version(document, dict(zip(report.versions, clusters, strict=True)))
        yield with_findings(document, report.cluster.caveats)


def names(reports: Iterable[Report]) -> Iterator[str]:
    """Yield the pods whose results differ, for `-o name`."""
    for report in reports:
        if isinstance(report, SimulationVersions):
            yield from (pod.pod for pod in report.pods)
        elif len({*report.outcomes, *report.selected_nodes}) > 2:
            yield report.pod.full_name


def _explanation_document(report: ExplanationVersions, registry: Registry) -> ReportDocument:
    tone = _tone([explanation.scheduled for explanation in report.answers], is_same=report.same)
    return ReportDocument(
        Headline(tone, _explanation_headline(report)),
        header_line=_header_line(report.versions, report.cluster),
        nodes=[NamedNode(node.name) for node in report.answers[0].nodes],
        blocks=[*_pod_blocks(report, registry), _notes(report.api, report.cluster)],
    )


def _explanation_headline(report: ExplanationVersions) -> str:
    pod_title = subject_text(report.pod)
    first_version, second_version = report.versions
    outcome_texts = [_outcome_text(explanation) for explanation in report.answers]
    if outcome_texts[0] == outcome_texts[1]:
        details_clause = "" if report.same else ", but details differ"
        return f"{pod_title} {outcome_texts[0]} in both {first_version} and {second_version}{details_clause}"
    return f"{pod_title} {outcome_texts[0]} in {first_version}, but {outcome_texts[1]} in {second_version}"


def _outcome_text(version_report: Explanation) -> str:
    if version_report.scheduled:
        return f"is scheduled on {version_report.selected_node}"
    return _OUTCOME_PHRASES[version_report.outcome]


def _pod_blocks(report: ExplanationVersions, registry: Registry) -> Iterator[Block]:
    nodes_with_verdict_diffs = [node for node in report.nodes if node.verdicts[0] != node.verdicts[1]]
    if nodes_with_verdict_diffs:
        columns = [Column("node", CellKind.NAME_CUT), *map(Column, report.versions)]
        rows = [Row([node.node, *(text or "fits" for text in node.verdicts)]) for node in nodes_with_verdict_diffs]
        yield Table(columns, rows, row_noun="node")
    nodes_with_score_diffs = [node for node in report.nodes if node.plugins]
    if nodes_with_score_diffs:
        yield _scores_table(nodes_with_score_diffs, report, registry)
    event_rows = [(f"event {version}", text) for version, text in zip(report.versions, report.events, strict=False)]
    fault_rows = [("fault", known_bug_text(answer.fault)) for answer in report.answers if answer.fault is not None]
    yield FactList.from_pairs([*event_rows, *fault_rows])


def _scores_table(nodes: Sequence[VersionNode], report: ExplanationVersions, registry: Registry) -> Table:
    """Tabulate total scores and the plugin scores that differ."""
    plugins = list(dict.fromkeys(plugin for node in nodes for plugin in node.plugins))
    columns = [
        Column("node", CellKind.NAME_CUT),
        *(Column(version, CellKind.NUMBER) for version in report.versions),
        *(Column(registry.score_title(plugin), long_title=plugin) for plugin in plugins),
    ]
    rows = []
    for node in sorted(nodes, key=lambda node: -max(total or 0 for total in node.totals)):
        plugin_texts = [" -> ".join(map(str, node.plugins.get(plugin, ()))) for plugin in plugins]
        total_texts = ["-" if total is None else str(total) for total in node.totals]
        cells = [node.node, *total_texts, *plugin_texts]
        rows.append(Row(cells, is_highlighted=node.node in report.selected_nodes))
    return Table(columns, rows, row_noun="node")


def _simulation_document(report: SimulationVersions) -> ReportDocument:
    fits_by_version = [answer.fits for answer in report.answers]
    only_already_pending = {answer.only_already_pending for answer in report.answers if not answer.fits} == {True}
    blocks: list[Block] = []
    if report.pods:
        columns = [
            Column("workload", CellKind.NAME_CUT, merge_repeats=True),
            Column("pod", CellKind.NAME_CUT),
            *(Column(version, CellKind.NAME_CUT) for version in report.versions),
        ]
        rows = [
            Row([pod.workload, pod.pod.partition("/")[2], *map(_node_or_outcome, pod.outcomes, pod.nodes)])
            for pod in report.pods
        ]
        blocks.append(Table(columns, rows, row_noun="pod"))
    if report.evicted:
        columns = [Column("preempted", CellKind.NAME_CUT), *map(Column, report.versions)]
        rows = [Row([pod, *("yes" if flag else "no" for flag in flags)]) for pod, flags in report.evicted.items()]
        blocks.append(Table(columns, rows, row_noun="pod"))
    return ReportDocument(
        Headline(_tone(fits_by_version, is_same=report.same), _simulation_headline(report)),
        header_line=_header_line(report.versions, report.cluster),
        blocks=[
            FactList.from_pairs(_cause_rows(report)),
            _notes(report.api, report.cluster, only_already_pending=only_already_pending),
            *blocks,
        ],
        nodes=[NamedNode(name) for name in sorted({node for pod in report.pods for node in pod.nodes if node})],
    )


def _cause_rows(report: SimulationVersions) -> Iterator[tuple[str, str]]:
    """Say why pods do not run, and in which versions."""
    versions_by_cause: dict[tuple[str, str], list[str]] = {}
    for version, version_report in zip(report.versions, report.answers, strict=True):
        pending_rows = [
            ("pending", f"{pending_group_title(group, 0)}: {without_post_filter(group.message)}")
            for group in version_report.pending
        ]
        blocker_rows = [
            *stuck_rollouts(version_report),
            *not_created_rows(version_report.not_created),
            *(
                ("rejected", f"{problem.subject}: {problem.facts[0]}")
                for problem in rejected_problems(version_report.refused)
            ),
            *stranded_victims(version_report),
        ]
        for cause in dict.fromkeys([*blocker_rows, *pending_rows][:_MAX_CAUSES]):
            versions_by_cause.setdefault(cause, []).append(version)
    for (label, cause_message), affected_versions in versions_by_cause.items():
        yield label, f"{cause_message} (in {' and '.join(affected_versions)})"
    if versions_by_cause:
        yield "next step", "To see fixes, run the same command with a single --kubernetes-version"


def _simulation_headline(report: SimulationVersions) -> str:
    first_version, second_version = report.versions
    first, second = (f"{placed} of {wanted}" for wanted, placed in zip(report.wanted, report.placed, strict=True))
    if report.same:
        return f"{first} pods scheduled, with no difference between {first_version} and {second_version}"
    difference_text = f"the result differs for {plural(len(report.pods), 'pod')}"
    if first == second:
        return f"{first} pods scheduled in both {first_version} and {second_version}; {difference_text}"
    return f"{first} pods scheduled in {first_version}, {second} in {second_version}; {difference_text}"


def _tone(success_per_version: Sequence[bool], *, is_same: bool) -> Tone:
    if not all(success_per_version):
        return Tone.NO
    return Tone.YES if is_same else Tone.MIXED


def _header_line(versions: Sequence[str], cluster: ClusterSummary) -> str:
    return f"kube-scheduler {' and '.join(versions)}, cluster {', '.join(cluster.source)}"


def _notes(
    api_differences: Sequence[ApiChange], cluster: ClusterSummary, *, only_already_pending: bool = False
) -> FactList:
    api_rows = [(f"API of {change.version}", change.text) for change in api_differences]
    return FactList.from_pairs([*api_rows, *cluster_facts(cluster, is_only_cause=only_already_pending)])


def _node_or_outcome(outcome: str, node: str | None) -> str:
    return node or node_placeholder(outcome)
