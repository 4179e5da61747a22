"""Lay out the differences between two kube-scheduler versions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.framework.fit_error import without_post_filter
from kschedctl.framework.registry import Registry
from kschedctl.objects.phrases import plural
from kschedctl.plugins.registry import IN_TREE
from kschedctl.reports.document import Block, Context, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.sentences import fault
from kschedctl.reports.head import cluster_facts
from kschedctl.reports.medium import Medium
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.placeholders import placeholder
from kschedctl.reports.scale_up.document import with_autoscaler_by_version
from kschedctl.reports.sentences import subject
from kschedctl.reports.simulate.causes import blockers
from kschedctl.reports.simulate.sentences import who
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.reports.versions.model import (
    ApiChange,
    ExplanationVersions,
    SimulationVersions,
    VersionNode,
)

_MOST: Final = MappingProxyType({Medium.TABLE: 12, Medium.MARKDOWN: 50})
_MAX_CAUSES: Final = 3
_ENDS: Final = MappingProxyType(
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


def documents(reports: Iterable[Report], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        if isinstance(report, ExplanationVersions):
            document = _of_pod(report, context.registry or IN_TREE)
        else:
            document = _of_many(report)
        clusters = [answer.cluster for answer in report.answers]
        document = with_autoscaler_by_version(document, dict(zip(report.versions, clusters, strict=True)))
        yield with_findings(document, report.cluster.caveats)


def names(reports: Iterable[Report]) -> Iterator[str]:
    """Yield the pods whose results differ, for `-o name`."""
    for report in reports:
        if isinstance(report, SimulationVersions):
            yield from (pod.pod for pod in report.pods)
        elif len({*report.outcomes, *report.selected_nodes}) > 2:
            yield report.pod.full_name


def _of_pod(report: ExplanationVersions, registry: Registry) -> ReportDocument:
    return ReportDocument(
        Headline(_tone([one.scheduled for one in report.answers], same=report.same), _pod_sentence(report)),
        head=_head(report.versions, report.cluster),
        nodes=[NamedNode(node.name) for node in report.answers[0].nodes],
        blocks=[*_pod_blocks(report, registry), *_facts(report.api, report.cluster)],
    )


def _pod_sentence(report: ExplanationVersions) -> str:
    pod = subject(report.pod)
    first, second = report.versions
    ends = [_end(one) for one in report.answers]
    if ends[0] == ends[1]:
        rest = "" if report.same else ", but details differ"
        return f"{pod} {ends[0]} in both {first} and {second}{rest}"
    return f"{pod} {ends[0]} in {first}, but {ends[1]} in {second}"


def _end(answer: Explanation) -> str:
    if answer.scheduled:
        return f"is scheduled on {answer.selected_node}"
    return _ENDS[answer.outcome]


def _pod_blocks(report: ExplanationVersions, registry: Registry) -> Iterator[Block]:
    verdicts = [node for node in report.nodes if node.verdicts[0] != node.verdicts[1]]
    if verdicts:
        columns = [Column("node", CellKind.NAME_CUT), *map(Column, report.versions)]
        rows = [Row([node.node, *(text or "fits" for text in node.verdicts)]) for node in verdicts]
        yield Table(columns, rows, noun="node", limits=_MOST)
    scored = [node for node in report.nodes if node.plugins]
    if scored:
        yield _scores(scored, report, registry)
    yield FactList.of(
        [
            *(
                (f"event {version}", text)
                for version, text in zip(report.versions, report.events, strict=False)
            ),
            *(("fault", fault(one.fault)) for one in report.answers if one.fault is not None),
        ]
    )


def _scores(nodes: Sequence[VersionNode], report: ExplanationVersions, registry: Registry) -> Table:
    """Tabulate total scores and the plugin scores that differ."""
    plugins = list(dict.fromkeys(plugin for node in nodes for plugin in node.plugins))
    columns = [
        Column("node", CellKind.NAME_CUT),
        *(Column(version, CellKind.NUMBER) for version in report.versions),
        *(Column(registry.score_title(plugin), long=plugin) for plugin in plugins),
    ]
    rows = [
        Row(
            [
                node.node,
                *(_number(total) for total in node.totals),
                *(" -> ".join(map(str, node.plugins.get(plugin, ()))) for plugin in plugins),
            ],
            chosen=node.node in report.selected_nodes,
        )
        for node in sorted(nodes, key=lambda node: -max(total or 0 for total in node.totals))
    ]
    return Table(columns, rows, noun="node", limits=_MOST)


def _of_many(report: SimulationVersions) -> ReportDocument:
    everything = [answer.fits for answer in report.answers]
    only_already_pending = {answer.only_already_pending for answer in report.answers if not answer.fits} == {
        True
    }
    blocks: list[Block] = []
    if report.pods:
        columns = [
            Column("workload", CellKind.NAME_CUT, merged=True),
            Column("pod", CellKind.NAME_CUT),
            *(Column(version, CellKind.NAME_CUT) for version in report.versions),
        ]
        rows = [
            Row([pod.workload, pod.pod.partition("/")[2], *map(_place, pod.outcomes, pod.nodes)])
            for pod in report.pods
        ]
        blocks.append(Table(columns, rows, noun="pod", limits=_MOST))
    if report.evicted:
        columns = [Column("preempted", CellKind.NAME_CUT), *map(Column, report.versions)]
        rows = [
            Row([pod, *("yes" if found else "no" for found in both)]) for pod, both in report.evicted.items()
        ]
        blocks.append(Table(columns, rows, noun="pod", limits=_MOST))
    return ReportDocument(
        Headline(_tone(everything, same=report.same), _many_sentence(report)),
        head=_head(report.versions, report.cluster),
        blocks=[
            FactList.of(_causes(report)),
            *_facts(report.api, report.cluster, only_already_pending=only_already_pending),
            *blocks,
        ],
        nodes=[
            NamedNode(name) for name in sorted({node for pod in report.pods for node in pod.nodes if node})
        ],
    )


def _causes(report: SimulationVersions) -> Iterator[tuple[str, str]]:
    """Say why pods do not run, and in which versions."""
    versions: dict[tuple[str, str], list[str]] = {}
    for version, answer in zip(report.versions, report.answers, strict=True):
        pending = [
            ("pending", f"{who(group, 0)}: {without_post_filter(group.message)}") for group in answer.pending
        ]
        for cause in dict.fromkeys([*blockers(answer), *pending][:_MAX_CAUSES]):
            versions.setdefault(cause, []).append(version)
    for (label, text), affected in versions.items():
        yield label, f"{text} (in {' and '.join(affected)})"
    if versions:
        yield "next step", "To see fixes, run the same command with a single --kubernetes-version"


def _many_sentence(report: SimulationVersions) -> str:
    first, second = report.versions
    counts = [f"{placed} of {wanted}" for wanted, placed in zip(report.wanted, report.placed, strict=True)]
    if report.same:
        return f"{counts[0]} pods scheduled, with no difference between {first} and {second}"
    moved = f"the result differs for {plural(len(report.pods), 'pod')}"
    if counts[0] == counts[1]:
        return f"{counts[0]} pods scheduled in both {first} and {second}; {moved}"
    return f"{counts[0]} pods scheduled in {first}, {counts[1]} in {second}; {moved}"


def _tone(yes: Sequence[bool], *, same: bool) -> Tone:
    if not all(yes):
        return Tone.NO
    return Tone.YES if same else Tone.MIXED


def _head(versions: Sequence[str], cluster: ClusterSummary) -> str:
    return f"kube-scheduler {' and '.join(versions)}, cluster {', '.join(cluster.source)}"


def _facts(
    api: Sequence[ApiChange], cluster: ClusterSummary, *, only_already_pending: bool = False
) -> Iterator[Block]:
    yield FactList.of(
        [
            *((f"API of {change.version}", change.text) for change in api),
            *cluster_facts(cluster, only_cause=only_already_pending),
        ]
    )


def _place(outcome: str, node: str | None) -> str:
    return node or placeholder(outcome)


def _number(points: int | None) -> str:
    return "-" if points is None else str(points)
