"""Lay out the snapshot reports."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Any, Final

from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.phrases import count_of_total, format_names, plural
from kschedctl.objects.text.units import format_sum
from kschedctl.objects.usage import METRICS_GROUP
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    ReportDocument,
    Section,
    TextLines,
)
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.snapshot.diff import FieldChange, KindDiff, SnapshotDiff, TotalChange
from kschedctl.reports.snapshot.info import Gap, SnapshotInfo, SnapshotOrigin
from kschedctl.reports.wording.sentences import format_duration

_MAX_OBJECTS: Final = 20
_MAX_FIELDS: Final = 4
_MAX_VALUE_LENGTH: Final = 40


def documents(reports: Iterable[SnapshotInfo], context: DocumentContext) -> Iterator[ReportDocument]:
    """Yield one document per `snapshot info` report."""
    return (_info_document(report, context.now) for report in reports)


def diff_documents(reports: Iterable[SnapshotDiff], context: DocumentContext) -> Iterator[ReportDocument]:
    """Yield one document per `snapshot diff` report."""
    return map(_diff_document, reports)


def _info_document(report: SnapshotInfo, now: datetime | None) -> ReportDocument:
    return ReportDocument(
        Headline(Tone.PLAIN, ", ".join(report.source), short_text=_one_line_summary(report, now)),
        subject_facts=[FactList.from_pairs(_origin_rows(snapshot, now)) for snapshot in report.snapshots],
        nodes=report.rooms,
        build_charts=lambda: capacity_charts(
            "Nodes", [], report.rooms, default_label="schedulable", grouped_by="schedulability"
        ),
        blocks=list(_content_blocks(report)),
    )


def _content_blocks(report: SnapshotInfo) -> Iterator[Block]:
    pods = report.pods
    pods_by_state = f"{pods.on_nodes:,} on nodes, {pods.pending:,} pending, {pods.finished:,} finished"
    yield FactList.from_pairs([("pods", pods_by_state), ("usage", _usage_text(report))])
    if report.objects:
        counts = TableBuilder(report.objects)
        counts.add(Column("objects", CellKind.NAME), lambda kind: kind.resource)
        counts.add(Column("count", CellKind.NUMBER), lambda kind: kind.count)
        yield Table(counts.columns, counts.rows, limits=UNLIMITED)
    if report.resources:
        table = TableBuilder(report.resources)
        table.add(Column("resource", CellKind.NAME), lambda total: total.resource)
        table.add(
            Column("allocatable", CellKind.NUMBER), lambda total: _amount_text(total.resource, total.allocatable)
        )
        table.add(Column("requested", CellKind.NUMBER), lambda total: _amount_text(total.resource, total.requested))
        yield Table(table.columns, table.rows, limits=UNLIMITED)
    if self_check := report.self_check:
        fact_text = (
            f"{count_of_total(self_check.same, self_check.compared, 'pending pod')} explained as the cluster did"
        )
        hint = f"; run kschedctl explain on {format_names(self_check.different)}" if self_check.different else ""
        yield FactList.from_pairs([("self-check", fact_text + hint)], is_separate=True)
    gaps = [gap for gap in report.missing if gap.weakens]
    yield FactList.from_pairs(
        [*map(_missing_kind_row, gaps), *(("note", note.text) for note in report.notes)], is_separate=True
    )
    for label, is_unserved in (("not served", True), ("optional, not read", False)):
        resources = [
            gap.resource for gap in report.missing if not gap.weakens and (gap.reason == "NotServed") == is_unserved
        ]
        if resources:
            yield FactList.from_pairs([(label, ", ".join(dict.fromkeys(resources)))], is_separate=True)
    if report.unstored:
        fact_text = f"{', '.join(report.unstored)}; take a new snapshot to include them"
        yield FactList.from_pairs([("not stored", fact_text)], is_separate=True)


def _usage_text(report: SnapshotInfo) -> str:
    if report.usage is None:
        return f"none; it needs metrics-server, and list on pods.{METRICS_GROUP}"
    return f"{plural(report.usage.pods, 'pod')}, sampled {report.usage.sampled_at}"


def _one_line_summary(report: SnapshotInfo, now: datetime | None) -> str:
    """The report in one line."""
    node_count = sum(kind_count.count for kind_count in report.objects if kind_count.resource == "nodes")
    pod_counts = report.pods
    pod_total = pod_counts.on_nodes + pod_counts.pending + pod_counts.finished
    summary_parts = [f"{', '.join(report.source)}: {plural(node_count, 'node')}, {plural(pod_total, 'pod')}"]
    summary_parts += [f"{pod_counts.pending} pending"] if pod_counts.pending else []
    summary_parts += [
        f"taken {_age_text(snapshot.taken_at, now)}" for snapshot in report.snapshots if snapshot.taken_at and now
    ]
    gaps = list(dict.fromkeys(gap.resource for gap in report.missing if gap.weakens))
    summary_parts += [f"{format_names(gaps)} missing"] if gaps else []
    return ", ".join(summary_parts)


def _amount_text(resource: str, quantity: str) -> str:
    """Format a quantity in a readable unit."""
    # A total can exceed the scheduler's int64 range and the length limit for one quantity.
    parsed_quantity = parse_quantity(quantity, max_length=len(quantity))
    return format_sum(resource, -(-parsed_quantity.nano // (10**6 if resource == "cpu" else 10**9)))


def _origin_rows(origin: SnapshotOrigin, now: datetime | None) -> Iterator[tuple[str, str]]:
    if origin.taken_at:
        yield "taken", origin.taken_at + (f" ({_age_text(origin.taken_at, now)})" if now else "")
    if origin.server:
        yield "from", f"{origin.server} (context {origin.context})" if origin.context else origin.server
    if origin.files:
        yield "from", ", ".join(origin.files)
    if origin.kubernetes_version:
        yield "version", origin.kubernetes_version
    if origin.taken_by:
        yield "by", origin.taken_by
    if origin.redacted:
        yield "redacted", ", ".join(origin.redacted)


def _age_text(taken_at: str, now: datetime) -> str:
    age_seconds = int((now - datetime.fromisoformat(taken_at)).total_seconds())
    return f"{format_duration(age_seconds)} ago" if age_seconds >= 60 else "just now"


def _missing_kind_row(gap: Gap) -> tuple[str, str]:
    gap_text = f"{gap.resource} ({gap.reason}): {gap.weakens}"
    if gap.rule:
        api_groups_text = ", ".join(f'"{group}"' for group in gap.rule.api_groups)
        verbs = ", ".join(gap.rule.verbs)
        resources = ", ".join(gap.rule.resources)
        gap_text += f"; requires apiGroups [{api_groups_text}], resources [{resources}], verbs [{verbs}]"
        if gap.rule.resource_names:
            gap_text += f", resourceNames [{', '.join(gap.rule.resource_names)}]"
    return "missing", gap_text


def _diff_document(report: SnapshotDiff) -> ReportDocument:
    sources_text = f"{', '.join(report.before.source)} and {', '.join(report.after.source)}"
    release = report.limited_to_release
    scope = [f"Compared only the kinds and fields that kschedctl {release} stored"] if release else []
    if report.same:
        return ReportDocument(Headline(Tone.YES, f"{sources_text} are the same for scheduling"), lead_lines=scope)
    differing_count = sum(len(diff.added) + len(diff.removed) + len(diff.changed) for diff in report.kinds)
    total_rows = [*_total_rows("allocatable", report.allocatable), *_total_rows("requested", report.requested)]
    return ReportDocument(
        Headline(Tone.NO, f"{sources_text} differ in {plural(differing_count, 'object')}"),
        lead_lines=scope,
        blocks=[
            *(Section(diff.resource, [TextLines(list(_diff_lines(diff)))]) for diff in report.kinds),
            FactList.from_pairs(total_rows),
        ],
    )


def _diff_lines(diff: KindDiff) -> Iterator[str]:
    diff_lines = [
        *(f"- {object_name}" for object_name in diff.removed),
        *(f"+ {object_name}" for object_name in diff.added),
        *(f"~ {change.name}  {_fields_text(change.fields)}" for change in diff.changed),
    ]
    yield from diff_lines[:_MAX_OBJECTS]
    if len(diff_lines) > _MAX_OBJECTS:
        yield f"{len(diff_lines) - _MAX_OBJECTS} more; -o json has all"


def _fields_text(fields: Sequence[FieldChange]) -> str:
    field_texts = [
        f"{change.field}: {_value_text(change.before)} -> {_value_text(change.after)}"
        for change in fields[:_MAX_FIELDS]
    ]
    if len(fields) > _MAX_FIELDS:
        field_texts.append(f"{len(fields) - _MAX_FIELDS} more fields")
    return "; ".join(field_texts)


def _value_text(field_value: Any) -> str:
    if field_value is None:
        return "none"
    value_text = field_value if isinstance(field_value, str) else json.dumps(field_value, ensure_ascii=False)
    return value_text if len(value_text) <= _MAX_VALUE_LENGTH else value_text[: _MAX_VALUE_LENGTH - 1] + "…"


def _total_rows(label: str, changes: Sequence[TotalChange]) -> Iterator[tuple[str, str]]:
    for change in changes:
        if change.before != change.after:
            yield label, f"{change.resource}: {_value_text(change.before)} -> {_value_text(change.after)}"
