"""Lay out the pod group section of a report."""

from __future__ import annotations

from types import MappingProxyType
from typing import Final

from kschedctl.reports.document import Block, Section, TextLines
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.pod_group_sentences import (
    group_headline,
    placement_score_text,
    short_name,
    unscheduled_reason,
)
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.table import CellKind, Column, Row, Table

_MEMBER_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 8, OutputMedium.MARKDOWN: 20})


def group_block(pod_group: GroupReport) -> Block:
    """Build the group's headline, placements and members."""
    blocks: list[Block] = []
    if pod_group.topology_key is not None and pod_group.placements:
        blocks.append(_placements_table(pod_group, pod_group.topology_key))
    if pod_group.members:
        blocks.append(_members_table(pod_group))
    return Section(group_headline(pod_group), blocks) if blocks else TextLines([group_headline(pod_group)])


def _placements_table(pod_group: GroupReport, topology_key: str) -> Table:
    has_scores = any(placement.total is not None for placement in pod_group.placements)
    score_columns = [Column("score", CellKind.NUMBER)] if has_scores else []
    rows = []
    for placement in pod_group.placements:
        score_cells = [placement_score_text(placement)] if has_scores else []
        cells = [placement.name, "yes" if placement.feasible else "no", *score_cells, placement.message]
        rows.append(Row(cells, is_highlighted=placement.name == pod_group.placement))
    columns = [
        Column(topology_key, CellKind.NAME_CUT, keep_title_case=True),
        Column("fits"),
        *score_columns,
        Column("reason"),
    ]
    return Table(columns, rows, row_noun="placement")


def _members_table(pod_group: GroupReport) -> Table:
    has_several_groups = len({member.group for member in pod_group.members}) > 1
    has_failures = any(unscheduled_reason(member, pod_group) for member in pod_group.members)
    columns = [Column("member", CellKind.NAME_CUT)]
    columns += [Column("group", CellKind.NAME_CUT)] if has_several_groups else []
    columns += [Column("node", CellKind.NAME_CUT)]
    columns += [Column("reason")] if has_failures else []
    rows = []
    for member in pod_group.members:
        group_cells = [short_name(member.group)] if has_several_groups else []
        reason_cells = [unscheduled_reason(member, pod_group)] if has_failures else []
        rows.append(Row([short_name(member.pod), *group_cells, member.node or "", *reason_cells]))
    return Table(columns, rows, row_noun="member", limits=_MEMBER_ROW_LIMITS)
