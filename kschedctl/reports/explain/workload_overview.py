"""The overview of several blocked workloads that `explain`, `simulate` and `preempt` share."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_clause, plural
from kschedctl.reports.diagnostic.causes import root_reason, stated_causes
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject, short_name
from kschedctl.reports.facts.records import clipped_cause
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.grouping import grouped, rows_by_cells
from kschedctl.reports.layout.diagnostic import CloserLook
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import Blocked, ClusterSummary
from kschedctl.reports.recency import Staleness, is_elsewhere, stuck_seconds
from kschedctl.reports.wording.follow_up import follow_up_command, object_words

FixScope = Collection[NamedObject] | None
"""The workloads whose fixes a document shows. Empty for the whole question, and None if it needs no further fix."""

_MAX_NAMES: Final = 3
_MAX_DETAILED_ROWS: Final = 5
_INCIDENT_SECONDS: Final = 300
"""Failures this close in time are equally new, so the larger one leads."""
_EXPLAINED_KINDS: Final = ("Pod", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob")


class ListedWorkload(Struct, frozen=True):
    """What the table says about one workload.

    Attributes:
        entry: The workload with its cause and the number of its blocked pods.
        total: The number of all its pods, if that is known.
        effect: What a simulated loss does to it.
        remark: A clause that follows the cause.
        label: Replaces its name, if the pods may belong to several workloads.
    """

    entry: Blocked
    total: int | None = None
    effect: TonedCell | None = None
    remark: str = ""
    label: str = ""


class WorkloadRow(Struct, frozen=True):
    """Workloads for each of which the `effect` and the `cause` are true."""

    effect: TonedCell | None
    cause: str
    members: Sequence[ListedWorkload]

    @property
    def workloads(self) -> list[NamedObject]:
        """The distinct workloads."""
        return list(dict.fromkeys(member.entry.workload for member in self.members))

    @property
    def pods(self) -> int:
        """The number of blocked pods."""
        return sum(member.entry.pods or 1 for member in self.members)

    @property
    def stuck_seconds(self) -> int:
        """How long the newest of the workloads has been stuck. An unknown age counts as new."""
        return min(stuck_seconds(member.entry) or 0 for member in self.members)


def has_unrelated_causes(subject: ScreenSubject, answer: Answer) -> bool:
    """Return whether workloads fail for different root causes, and no blocker of the whole cluster precedes those."""
    if len({entry.workload for entry in answer.blocked}) < 2:
        return False
    first, *others = stated_causes(subject, answer)
    return bool(first.entries) and any(cause.entries for cause in others)


def workload_rows(members: Sequence[ListedWorkload], asked_namespaces: Collection[str] = ()) -> list[WorkloadRow]:
    """Group workloads by cause, in the order of `_ranked`. A short table keeps the figures that a row shares."""
    members = sorted(
        members, key=lambda member: (is_elsewhere(member.entry, asked_namespaces), Staleness.of(member.entry))
    )

    def shared_cells(member: ListedWorkload) -> tuple[TonedCell | None, str]:
        entry = member.entry
        return member.effect, ("" if entry.root else entry.cause.shared_reason) or _own_reason(entry)

    reasons = group_pairs((shared_cells(member), _own_reason(member.entry)) for member in members)
    causes = {cells: cells[1] if len(set(texts)) > 1 else texts[0] for cells, texts in reasons.items()}

    def shown_cells(member: ListedWorkload) -> tuple[TonedCell | None, str]:
        cause = shared_cells(member)[1] if len(causes) > _MAX_DETAILED_ROWS else causes[shared_cells(member)]
        return member.effect, "; ".join(filter(None, [clipped_cause(cause), member.remark]))

    rows = [
        row
        for cells, same in rows_by_cells(members, shown_cells).items()
        for row in _by_cause(WorkloadRow(*cells, same))
    ]
    return _ranked(rows, asked_namespaces)


def _by_cause(row: WorkloadRow) -> list[WorkloadRow]:
    """Split a row whose words fit several causes with different steps. Each part then names its own setting."""
    if all(member.entry.cause.shared_reason for member in row.members):
        return [row]  # Those words are made for a group.
    groups = grouped(row.members, lambda member: member.entry.leading_cause.key)
    settings = [_needed_value(group[0].entry) for group in groups]
    if len(set(settings)) == 1:
        settings = [""] * len(groups)
    return [
        WorkloadRow(row.effect, "; ".join(filter(None, [row.cause, setting])), group)
        for group, setting in zip(groups, settings, strict=True)
    ]


def _needed_value(entry: Blocked) -> str:
    """Return what a workload asks for, as in `it needs disk=tape`."""
    needs = (setting for setting in entry.leading_cause.settings if setting.side == "needs" and setting.value)
    return next((f"it needs {split_pointer(setting.path)[-1]}={setting.value}" for setting in needs), "")


def _ranked(rows: Sequence[WorkloadRow], asked_namespaces: Collection[str]) -> list[WorkloadRow]:
    """Put first what was asked about, then the newest, then the largest. A workload that waits follows its root."""
    newest = min((row.stuck_seconds for row in rows), default=0)

    def rank(row: WorkloadRow) -> tuple[int, ...]:
        entry = row.members[0].entry
        incident = (row.stuck_seconds - newest) // _INCIDENT_SECONDS
        is_follower = entry.root is not None
        return (
            is_elsewhere(entry, asked_namespaces),
            *Staleness.of(entry),
            is_follower,
            incident,
            -row.pods,
            row.stuck_seconds,
        )

    return sorted(rows, key=rank)


def _own_reason(entry: Blocked) -> str:
    """A shortage that is blamed on something else, such as a lost node, has its amounts in the first evidence."""
    cause = entry.cause
    is_indirect = cause.code == CauseCode.INSUFFICIENT_RESOURCE and not (cause.shared_reason or entry.root)
    return "; ".join([root_reason(entry), *map(as_clause, cause.evidence[:1] if is_indirect else ())])


def total_text(rows: Sequence[WorkloadRow], *, is_predicted: bool = False) -> str:
    """Count what the rows list, as in `5 pods of 3 workloads are pending`."""
    pod_count = sum(row.pods for row in rows)
    workload_count = len({workload for row in rows for workload in row.workloads})
    text = plural(pod_count, "pod")
    if workload_count != pod_count and not any(member.label for row in rows for member in row.members):
        text += f" of {plural(workload_count, 'workload')}"
    verb = "would be" if is_predicted else "is" if pod_count == 1 else "are"
    return f"{text} {verb} {_state(rows)}"


def _state(rows: Iterable[WorkloadRow]) -> str:
    return "pending" if all(member.entry.stage == "schedule" for row in rows for member in row.members) else "stuck"


def overview_form(
    rows: Sequence[WorkloadRow], cluster: ClusterSummary, fixes: Sequence[FixReport] = ()
) -> OverviewForm:
    """Return the table, with the step for its first row and the command that shows another."""
    return OverviewForm(
        table=_table(rows),
        listed={workload for row in rows for workload in row.workloads},
        step_for=rows[0].members[0].entry,
        first_row=rows[0].workloads,
        closer_look=_closer_look(rows, cluster, fixes),
    )


def _table(rows: Sequence[WorkloadRow]) -> Table:
    table = TableBuilder(rows)
    if has_effects := rows[0].effect is not None:
        table.add(Column("effect", CellKind.NAME), lambda row: row.effect or "")
    table.add(Column("workloads"), lambda row: _names(row, 1 if has_effects else _MAX_NAMES))
    if has_effects:
        table.add(Column("pods", CellKind.NUMBER), lambda row: row.pods)
    else:
        table.add(Column(_state(rows), CellKind.NUMBER), _count_cell)
    table.add(Column("cause"), lambda row: row.cause)
    return Table(table.columns, table.rows, row_noun="cause")


def _names(row: WorkloadRow, max_names: int) -> str:
    names = list(
        {member.entry.workload: member.label or short_name(member.entry.workload) for member in row.members}.values()
    )
    return ", ".join(names) if len(names) <= max_names else f"{names[0]} and {len(names) - 1:,} more"


def _count_cell(row: WorkloadRow) -> TonedCell:
    """Give the count a milder color if each workload still has other pods."""
    totals = {member.entry.workload: member.total or 0 for member in row.members}
    if not all(totals.values()):
        return TonedCell(f"{row.pods:,}", Tone.NO)
    is_partial = all((member.entry.pods or 1) < totals[member.entry.workload] for member in row.members)
    return TonedCell(f"{row.pods:,} of {sum(totals.values()):,}", Tone.MIXED if is_partial else Tone.NO)


def _closer_look(
    rows: Sequence[WorkloadRow], cluster: ClusterSummary, fixes: Sequence[FixReport]
) -> CloserLook | None:
    """Offer to explain a workload that the step for the first row is not about. The rest of that row comes first."""
    first_row = set(rows[0].workloads)
    served = first_row.intersection(fixes[0].helps if fixes else ()) or first_row
    for workload in (workload for row in rows for workload in row.workloads):
        if workload.kind in _EXPLAINED_KINDS and workload not in served:
            words = object_words(workload.kind, workload.namespace or "default", workload.name, cluster)
            return CloserLook(follow_up_command(["explain", *words], cluster))
    return None


def with_overview(
    subject: ScreenSubject, answer: Answer, rows: Sequence[WorkloadRow], total: str, fixes: Sequence[FixReport]
) -> tuple[ScreenSubject, Answer]:
    """Replace the first workload's headline and evidence with the newest cause, the table and the `total`."""
    assert answer.cluster is not None
    form = overview_form(rows, answer.cluster, fixes)
    if headline := _newest_cause(subject, rows):
        form = replace(form, total=f"In all, {total}.")
    subject = replace(subject, result=headline or total, evidence=(), overview=form)
    return subject, replace(answer, fixes=fixes)


def _newest_cause(subject: ScreenSubject, rows: Sequence[WorkloadRow]) -> str:
    """State the cause of the first row, unless it is long forgotten. Without an age, all others must be."""
    first, *others = (row.members[0].entry for row in rows)
    is_newest = stuck_seconds(first) is not None or all(Staleness.of(entry).is_forgotten for entry in others)
    if not is_newest or Staleness.of(first).is_forgotten:
        return ""
    causes = stated_causes(subject, Answer(simulated="no", blocked=[first]))
    return next(cause.statement.text for cause in causes if cause.entries)
