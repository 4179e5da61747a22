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
    rows = [
        Row(
            [
                placement.name,
                "yes" if placement.feasible else "no",
                *([placement_score_text(placement)] if has_scores else []),
                placement.message,
            ],
            is_highlighted=placement.name == pod_group.placement,
        )
        for placement in pod_group.placements
    ]
    columns = [
        Column(topology_key, CellKind.NAME_CUT, keep_title_case=True),
        Column("fits"),
        *score_columns,
        Column("reason"),
    ]
    return Table(columns, rows, row_noun="placement")


def _members_table(pod_group: GroupReport) -> Table:
    has_several_groups = len({member.group for member in pod_group.members}) > 1
    has_failures = any(unscheduled_reason(group_member, pod_group) for group_member in pod_group.members)
    columns = [Column("member", CellKind.NAME_CUT)]
    columns += [Column("group", CellKind.NAME_CUT)] if has_several_groups else []
    columns += [Column("node", CellKind.NAME_CUT)]
    columns += [Column("reason")] if has_failures else []
    rows = []
    for group_member in pod_group.members:
        member_cells = [
            short_name(group_member.pod),
            *([short_name(group_member.group)] if has_several_groups else []),
            group_member.node or "",
        ]
        rows.append(
            Row([*member_cells, unscheduled_reason(group_member, pod_group)] if has_failures else member_cells)
        )
    return Table(columns, rows, row_noun="member", limits=_MEMBER_ROW_LIMITS)
