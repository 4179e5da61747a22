"""Lay out the snapshot reports."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Any, Final

from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    ReportDocument,
    Section,
    TextLines,
)
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.output_media import UNLIMITED
from kschedctl.reports.snapshot.diff import FieldChange, KindDiff, SnapshotDiff, TotalChange
from kschedctl.reports.snapshot.info import Gap, SnapshotInfo, SnapshotOrigin
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone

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
        subject_facts=[FactList.from_pairs(_origin_rows(origin, now)) for origin in report.snapshots],
        nodes=report.rooms,
        build_charts=lambda: capacity_charts(
            "Nodes", [], report.rooms, default_label="schedulable", grouped_by="schedulability"
        ),
        blocks=list(_content_blocks(report)),
    )


def _content_blocks(report: SnapshotInfo) -> Iterator[Block]:
    pods = report.pods
    counts = [(entry.resource, str(entry.count)) for entry in report.objects]
    by_state = f"{pods.on_nodes} on nodes, {pods.pending} pending, {pods.finished} finished"
    yield FactList.from_pairs(
        (name, f"{count}  {by_state}" if name == "pods" else count) for name, count in counts
    )
    if report.resources:
        columns = [
            Column("resource", CellKind.NAME),
            Column("allocatable", CellKind.NUMBER),
            Column("requested", CellKind.NUMBER),
        ]
        rows = [
            Row(
                [
                    r.resource,
                    *(_amount_text(r.resource, quantity) for quantity in (r.allocatable, r.requested)),
                ]
            )
            for r in report.resources
        ]
        yield Table(columns, rows, limits=UNLIMITED)
    if check := report.self_check:
        text = f"{check.same} of {plural(check.compared, 'pending pod')} explained as the cluster did"
        others = f"; run kschedctl explain on {format_names(check.different)}" if check.different else ""
        yield FactList.from_pairs([("self-check", text + others)], is_separate=True)
    missing_kinds = [missing_kind for missing_kind in report.missing if missing_kind.weakens]
    yield FactList.from_pairs(
        [*map(_missing_kind_row, missing_kinds), *(("note", note.text) for note in report.notes)],
        is_separate=True,
    )
    if unserved := [missing_kind.resource for missing_kind in report.missing if not missing_kind.weakens]:
        yield FactList.from_pairs([("not served", ", ".join(unserved))], is_separate=True)
    if report.unstored:
        text = f"{', '.join(report.unstored)}; take a new snapshot to include them"
        yield FactList.from_pairs([("not stored", text)], is_separate=True)


def _one_line_summary(report: SnapshotInfo, now: datetime | None) -> str:
    """The report in one line."""
    nodes = sum(entry.count for entry in report.objects if entry.resource == "nodes")
    pods = report.pods
    pod_total = pods.on_nodes + pods.pending + pods.finished
    parts = [f"{', '.join(report.source)}: {plural(nodes, 'node')}, {plural(pod_total, 'pod')}"]
    parts += [f"{pods.pending} pending"] if pods.pending else []
    parts += [f"taken {_age_text(o.taken_at, now)}" for o in report.snapshots if o.taken_at and now]
    missing_kinds = [missing_kind.resource for missing_kind in report.missing if missing_kind.weakens]
    parts += [f"{format_names(missing_kinds)} missing"] if missing_kinds else []
    return ", ".join(parts)


def _amount_text(resource: str, quantity: str) -> str:
    """Format a quantity in a readable unit."""
    # A total can exceed the scheduler's int64 range and the length limit for one quantity.
    value = parse_quantity(quantity, max_length=len(quantity))
    return format_resource_amount(resource, -(-value.nano // (10**6 if resource == "cpu" else 10**9)))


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
    seconds = int((now - datetime.fromisoformat(taken_at)).total_seconds())
    for unit, length in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= length:
            return f"{seconds // length} {unit} ago"
    return "just now"


def _missing_kind_row(missing_kind: Gap) -> tuple[str, str]:
    text = f"{missing_kind.resource} ({missing_kind.reason}): {missing_kind.weakens}"
    if missing_kind.rule:
        groups, verbs = (
            ", ".join(f'"{group}"' for group in missing_kind.rule.api_groups),
            ", ".join(missing_kind.rule.verbs),
        )
        resources = ", ".join(missing_kind.rule.resources)
        text += f"; requires apiGroups [{groups}], resources [{resources}], verbs [{verbs}]"
        if missing_kind.rule.resource_names:
            text += f", resourceNames [{', '.join(missing_kind.rule.resource_names)}]"
    return "missing", text


def _diff_document(report: SnapshotDiff) -> ReportDocument:
    names = f"{', '.join(report.before.source)} and {', '.join(report.after.source)}"
    if report.same:
        return ReportDocument(Headline(Tone.YES, f"{names} are the same for scheduling"))
    count = sum(len(kind.added) + len(kind.removed) + len(kind.changed) for kind in report.kinds)
    totals = [*_total_rows("allocatable", report.allocatable), *_total_rows("requested", report.requested)]
    return ReportDocument(
        Headline(Tone.NO, f"{names} differ in {plural(count, 'object')}"),
        blocks=[
            *(Section(kind.resource, [TextLines(list(_diff_lines(kind)))]) for kind in report.kinds),
            FactList.from_pairs(totals),
        ],
    )


def _diff_lines(kind: KindDiff) -> Iterator[str]:
    lines = [
        *(f"- {name}" for name in kind.removed),
        *(f"+ {name}" for name in kind.added),
        *(f"~ {change.name}  {_fields_text(change.fields)}" for change in kind.changed),
    ]
    yield from lines[:_MAX_OBJECTS]
    if len(lines) > _MAX_OBJECTS:
        yield f"{len(lines) - _MAX_OBJECTS} more; -o json has all"


def _fields_text(fields: Sequence[FieldChange]) -> str:
    shown = [f"{f.field}: {_value_text(f.before)} -> {_value_text(f.after)}" for f in fields[:_MAX_FIELDS]]
    if len(fields) > _MAX_FIELDS:
        shown.append(f"{len(fields) - _MAX_FIELDS} more fields")
    return "; ".join(shown)


def _value_text(value: Any) -> str:
    if value is None:
        return "none"
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _MAX_VALUE_LENGTH else text[: _MAX_VALUE_LENGTH - 1] + "…"


def _total_rows(label: str, changes: Sequence[TotalChange]) -> Iterator[tuple[str, str]]:
    for change in changes:
        if change.before != change.after:
            yield label, f"{change.resource}: {_value_text(change.before)} -> {_value_text(change.after)}"
