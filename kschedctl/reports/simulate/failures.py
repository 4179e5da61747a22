"""The table of reasons by node, shared by every report on many pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from kschedctl.reports.facts.nodes import rejecting_nodes, worded_rows
from kschedctl.reports.free_capacity.eligible_nodes import eligible_nodes
from kschedctl.reports.layout.document import (
    Block,
    FilterTable,
    MediaSpecificBlock,
    ReasonsForPods,
    ReasonsTable,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.other_schedulers import pending_message


def pending_reasons(pending_groups: Sequence[PendingGroup]) -> Iterator[Block]:
    """Yield why nodes reject the pods. Pods that were pending before any change get their own table."""
    for already_pending, title in ((False, "why pods are pending"), (True, "why pods were already pending")):
        groups = [group for group in pending_groups if group.already_pending == already_pending]
        if groups and len(pending_groups) == 1:
            yield FilterTable(title, [_reasons_of(groups[0])])
        elif groups:
            yield MediaSpecificBlock(frozenset(OutputMedium), partial(reasons_table, title, groups))


def reasons_table(title: str, groups: Iterable[PendingGroup]) -> ReasonsTable:
    """Tabulate the nodes of every group."""
    return ReasonsTable(title, list(map(_reasons_of, groups)))


def _reasons_of(group: PendingGroup) -> ReasonsForPods:
    titles = sentences.pending_group_title(group), sentences.pending_group_title(group, 0)
    return ReasonsForPods(*titles, list(worded_rows(rejecting_nodes(group.reasons))), pending_message(group))


def eligible_for_any_pod(pending_groups: Iterable[PendingGroup]) -> set[str] | None:
    """Return the nodes that are eligible for some pending pod, or None if no node rejected a pod."""
    eligible_nodes_per_group = [eligible_nodes(group.reasons) for group in pending_groups if group.reasons]
    return set[str]().union(*eligible_nodes_per_group) if eligible_nodes_per_group else None
