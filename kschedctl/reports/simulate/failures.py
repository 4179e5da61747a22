"""The table of reasons by node, shared by every report on many pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.reports.document import (
    Block,
    MediaSpecificBlock,
    ReasonsForPods,
    ReasonsTable,
)
from kschedctl.reports.explain.rejection_reasons import eligible_first
from kschedctl.reports.grouping import grouped
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.other_schedulers import pending_message

_MAX_SEPARATE_GROUPS: Final = 3


def pending_reasons(pending_groups: Sequence[PendingGroup]) -> Iterator[Block]:
    """Yield the reasons by node. Pods that were pending before any change get their own table."""
    for already_pending, title in ((False, "pending pods and reasons"), (True, "already pending pods and reasons")):
        if groups := [group for group in pending_groups if group.already_pending == already_pending]:
            yield MediaSpecificBlock(DEFAULT_MEDIA, partial(_brief_reasons_table, title, groups))
            yield MediaSpecificBlock(NON_DEFAULT_MEDIA, partial(reasons_table, title, groups))


def reasons_table(title: str, groups: Iterable[PendingGroup]) -> ReasonsTable:
    """Tabulate every reason of every group."""
    return ReasonsTable(title, [_reasons_row(group, group.reasons) for group in groups])


def _brief_reasons_table(title: str, groups: Sequence[PendingGroup]) -> ReasonsTable:
    """Of many groups, show only the one that each cause names. Groups without reasons have only their cause."""
    if len(groups) > _MAX_SEPARATE_GROUPS:
        groups = [same[0] for same in grouped(groups, lambda group: group.cause.key if group.cause else group.message)]
    rows = [_reasons_row(group, eligible_first(group.reasons)) for group in groups if group.reasons]
    return ReasonsTable(title, rows)


def _reasons_row(group: PendingGroup, reasons: Sequence[ReasonGroup]) -> ReasonsForPods:
    titles = sentences.pending_group_title(group), sentences.pending_group_title(group, 0)
    return ReasonsForPods(*titles, reasons, pending_message(group))
