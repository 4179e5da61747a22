"""Lay out an `explain` report: verdict, cause, fixes, then detail."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from shlex import quote
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.framework.registry import Registry
from kschedctl.objects.units import amount_text
from kschedctl.plugins.registry import IN_TREE
from kschedctl.reports.again import ask_again
from kschedctl.reports.document import (
    Block,
    Context,
    FactList,
    Headline,
    Only,
    Reasons,
    ReportDocument,
    Section,
    TextLines,
)
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.background import BackgroundReport, cell_text
from kschedctl.reports.explain.group_document import group_block
from kschedctl.reports.explain.groups import GroupReport
from kschedctl.reports.explain.holders import remarks
from kschedctl.reports.explain.model import Explanation, Failure, Holder, NodeReport, PreemptionCandidate
from kschedctl.reports.explain.not_started import not_started_document
from kschedctl.reports.explain.notes import event_notes, notes
from kschedctl.reports.explain.reasons import eligible_first, natural_key
from kschedctl.reports.explain.stories import story_blocks
from kschedctl.reports.figures import Figure
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import explain_key_figures
from kschedctl.reports.medium import BRIEF, DEFAULT, FULL, NOT_DEFAULT, UNLIMITED, Medium
from kschedctl.reports.rooms.histogram import room_blocks
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.sentences import tally
from kschedctl.reports.suggest.sentences import in_full
from kschedctl.reports.table import CellKind, Column, LazyRows, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings

_TONES: Final = MappingProxyType({"Scheduled": Tone.YES, "Gated": Tone.MIXED})
_WITHOUT_GROUP: Final = ("pod-groups-unknown", "pod-groups-dropped", "pod-groups-not-evaluated")
_BEST: Final = MappingProxyType({Medium.TABLE: 5, Medium.MARKDOWN: 10})
_DOMAINS: Final = MappingProxyType({Medium.WIDE: 40})


def documents(reports: Iterable[Explanation], context: Context) -> Iterator[ReportDocument]:
    """Yield one document per report, a total if there are several, and then the pods that have not started."""
    count = pods = scheduled = preempting = 0
    groups: list[GroupReport] = []
    alone: set[str] = set()
    not_started: list[Explanation] = []
    files: dict[str, None] = {}
    for report in reports:
        if report.not_started is not None:
            not_started.append(report)
            continue
        yield document(_with_alone(report, alone), context, groups)
        count += 1
        pods += report.pod.count
        scheduled += report.pod.count if report.scheduled and report.verdict != "no" else 0
        preempting += report.pod.count if report.needs_preemption else 0
        cluster, source = report.cluster, report.pod.source
        if source is not None and source.file and source.file != ", ".join(cluster.source):
            files[source.file] = None
    if count > 1:
        command = ask_again(" -f ".join(["simulate", *map(quote, files)]), cluster)
        note = f"Each pod{' or pod group' if groups else ''} was evaluated alone. To schedule them together:"
        more = f" without preemption, and {preempting} with it" if preempting else ""
        yield ReportDocument(
            Headline(Tone.PLAIN, tally(scheduled, pods) + more), lead=[note, command], about_all=True
        )
    if not_started:
        yield not_started_document(not_started, context)


def _with_alone(report: Explanation, told: set[str]) -> Explanation:
    """Replace a pod group caveat that was already printed with a reference to it."""
    caveats = []
    for caveat in report.cluster.caveats:
        if caveat.code in _WITHOUT_GROUP and caveat.message in told:
            text = f"The pod group caveat above also applies to {report.pod.full_name}"
            caveat = replace(caveat, message=text)
        elif caveat.code in _WITHOUT_GROUP:
            told.add(caveat.message)
        caveats.append(caveat)
    return replace(report, cluster=replace(report.cluster, caveats=caveats))


def names(reports: Iterable[Explanation]) -> Iterator[str]:
    """Yield each pod's node, or `<none>`, for `-o name`."""
    for report in reports:
        for _ in range(report.pod.count):
            yield report.selected_node or "<none>"


def document(report: Explanation, context: Context, told: list[GroupReport] | None = None) -> ReportDocument:
    """Build a report's document. `told` collects the pod groups already printed, which are not repeated."""
    if report.not_started is not None:
        return not_started_document([report], context)
    group = report.group
    if told is not None and group is not None:
        if group in told:
            group = None
        else:
            told.append(group)
    registry, cause = context.registry or IN_TREE, sentences.cause(report)
    layout = ReportDocument(
        Headline(_TONES.get(report.outcome, Tone.NO), sentences.verdict(report)),
        lead=[sentences.points(report)] if report.scheduled else [f"Cause: {cause}"] * bool(cause),
        head=head(report, context.now),
        changes=report.cluster.changes,
        nodes=report.nodes,
        figures=lambda: _figures(report, registry, group),
        key_figures=explain_key_figures(report),
        blocks=list(_blocks(report, group, registry)),
    )
    return with_findings(with_autoscaler(layout, report.cluster, name_pods=False), report.cluster.caveats)


def _blocks(report: Explanation, group: GroupReport | None, registry: Registry) -> Iterator[Block]:
    if lines := report.problems or [report.message] * bool(report.message and report.outcome != "NoProfile"):
        place = f"{report.pod.source}:" if report.problems and report.pod.source else ""
        yield TextLines(lines, head=place)
    if group is not None:
        yield group_block(group)
    if report.stories:
        yield from story_blocks(report.stories)
        yield FactList.of(caveat_facts(report.cluster.caveats))
        return
    if report.scored:
        yield _scores(report, registry)
    if report.reasons:
        title = "filtered out" if report.scheduled else "reason"
        table = partial(Reasons.plain, title, total=report.cluster.nodes)
        yield Only(DEFAULT, lambda: table(eligible_first(report.reasons)))
        yield Only(NOT_DEFAULT, lambda: table(report.reasons))
    yield Only(BRIEF, lambda: FactList.of(notes(report)))
    yield Only(FULL, lambda: FactList.of(notes(report, complete=True)))
    if report.searched == "fully":
        yield from in_full(report.suggestions)

    if any(not node.feasible for node in report.nodes):
        yield Only(FULL, partial(_failures, report))
    for behind in report.background:
        yield Only(FULL, partial(_background, behind))
    yield from room_blocks(report.rooms)
    if report.holders:
        yield Only(FULL, partial(_holders, report.holders))
    if report.preemption is not None and report.preemption.candidates:
        yield Only(FULL, partial(_candidates, report.preemption.candidates, report.preemption.nominated))
    yield Only(NOT_DEFAULT, lambda: FactList.of(event_notes(report)))
    if not report.scheduled or report.written is not None:
        yield Only(DEFAULT, lambda: FactList.of(event_notes(report, complete=False)))


def _scores(report: Explanation, registry: Registry) -> Table:
    """Tabulate the best nodes' weighted scores."""
    ranked = sentences.ranking(report)
    scores = ranked[0].scores
    columns = [
        Column(
            registry.score_title(plugin),
            CellKind.NUMBER,
            long=plugin,
            suffix="" if score.weight == 1 else f" x{score.weight}",
            optional=True,
        )
        for plugin, score in scores.items()
    ]

    def row(node: NodeReport) -> Row:
        points = [node.scores[plugin].weighted for plugin in scores]
        return Row([node.name, node.total or 0, *points], chosen=node.name == report.selected_node)

    return Table(
        [Column("node", CellKind.NAME_CUT), Column("total", CellKind.NUMBER), *columns],
        LazyRows(ranked, row),
        noun="node",
        limits=_BEST,
        notes=["Weighted scores by plugin (x is the weight); the highest total wins."],
    )


def _failures(report: Explanation) -> Table:
    """Tabulate every failure of every node, starting with the one that kube-scheduler reports."""
    rejected = [node for node in report.nodes if not node.feasible]
    rows = []
    for node in sorted(rejected, key=lambda node: natural_key(node.name)):
        for failure in node.all_failures:
            rows += [Row([node.name, failure.plugin, text]) for text in _texts(failure)]
        if not node.all_failures:
            rows.append(Row([node.name, "", "not evaluated"]))
    columns = [
        Column("node", CellKind.NAME_CUT, merged=True),
        Column("plugin", merged=True),
        Column("reason"),
    ]
    return Table(columns, rows, noun="line", limits=UNLIMITED)


def _texts(failure: Failure) -> list[str]:
    return [detail.text for detail in failure.details] or failure.reasons


def _background(found: BackgroundReport) -> Section:
    blocks: list[Block] = []
    if found.rows:
        first = found.rows[0]
        numbers = [
            isinstance(first[n], int | float) and not isinstance(first[n], bool) for n in found.columns
        ]
        columns = [
            Column("score" if name == "points" else name, CellKind.NUMBER if number else CellKind.TEXT)
            for name, number in zip(found.columns, numbers, strict=True)
        ]
        rows = [Row([cell_text(row[name]) for name in found.columns]) for row in found.rows]
        blocks.append(Table(columns, rows, noun=found.columns[0], limits=_DOMAINS))
    if found.notes:
        blocks.append(TextLines(found.notes, dim=True))
    return Section(found.title, blocks)


def _holders(holders: Sequence[Holder]) -> Table:
    """Tabulate the pods that use the scarce resources on the closest nodes."""
    columns = [
        Column("node", CellKind.NAME_CUT, merged=True),
        Column("resource", merged=True),
        Column("pod", CellKind.NAME_CUT),
        Column("requests", CellKind.NUMBER),
        Column("priority", CellKind.NUMBER),
        Column("owner", CellKind.NAME_CUT),
        Column("notes"),
    ]

    def row(one: Holder) -> Row:
        has = amount_text(one.resource, one.amount)
        return Row([one.node, one.resource, one.pod, has, one.priority, one.owner or "none", remarks(one)])

    return Table(columns, LazyRows(holders, row), noun="pod", limits=UNLIMITED)


def _candidates(candidates: Sequence[PreemptionCandidate], nominated: str | None) -> Table:
    """Tabulate the preemption candidates."""
    rows = []
    for candidate in candidates:
        victims = ", ".join(
            f"{v.namespace}/{v.name} (priority {v.priority}{', violates a PDB' if v.breaks_budget else ''})"
            for v in candidate.victims
        )
        chosen = "chosen" if candidate.node == nominated else "tied"
        verdict = f"loses on {candidate.lost_by}" if candidate.lost_by else chosen
        rows.append(Row([candidate.node, victims, verdict]))
    columns = [Column("preempt on", CellKind.NAME_CUT), Column("victims"), Column("verdict", plain=True)]
    return Table(columns, rows, noun="node", limits=UNLIMITED)


def _figures(report: Explanation, registry: Registry, group: GroupReport | None) -> list[Figure]:
    from kschedctl.reports.explain.figures import figures  # only HTML has charts

    return figures(report, registry, group)
