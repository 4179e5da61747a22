"""Turn the filters' reasons into rows in which each node appears once."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.reasons import ReasonGroup, narrow, rejected_nodes
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.blocked_facts import ComparedReason, NodeStanding, RejectingNodes
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.document import MAX_NAMED_NODES, FilterTable, NodesRow, ReasonsForPods
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.model import WorkloadSummary
from kschedctl.reports.wording.short_reasons import is_daemon_set_pin, short_text
from kschedctl.whatif.own_nodes import marks_foreign_node

_MAX_TAINTS: Final = 4
_MAX_RULE_LENGTH: Final = 80
_MAX_REPEATED_LENGTH: Final = 56
_EXCLUDING_CODES: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY, CauseCode.UNTOLERATED_TAINT)


def rejecting_nodes(
    reasons: Sequence[ReasonGroup],
    own_nodes: Collection[str] | None = None,
    owner: NamedObject | WorkloadSummary | None = None,
) -> list[RejectingNodes]:
    """Group nodes by their reasons. By default, the reasons alone decide which nodes are the pod's own."""
    # The pod of a DaemonSet was never meant for the other nodes.
    reasons = [reason for reason in reasons if not is_daemon_set_pin(reason.cause, owner)] or reasons
    own = set(narrow(reasons).nodes if own_nodes is None else own_nodes)
    taints = [reason for reason in reasons if reason.is_lasting_taint and not own.issuperset(reason.nodes)]
    reserved = rejected_nodes(taints) - own
    indexes_by_node = group_pairs(
        (node, index) for index, reason in enumerate(reasons) for node in reason.nodes if node not in reserved
    )
    nodes_by_indexes = group_pairs((tuple(indexes), node) for node, indexes in indexes_by_node.items())
    groups = [(nodes, [reasons[index] for index in indexes]) for indexes, nodes in nodes_by_indexes.items()]

    def distance(group: tuple[list[str], list[ReasonGroup]]) -> tuple[int, ...]:
        nodes, shared = group
        return nodes[0] not in own, any(reason.marks_foreign_nodes for reason in shared), len(shared), -len(nodes)

    rows = [
        _row(nodes, "own" if nodes[0] in own else "other", shared) for nodes, shared in sorted(groups, key=distance)
    ]
    reserved_nodes = sorted(reserved, key=natural_key)
    if len(rejected_nodes(reasons)) <= MAX_NAMED_NODES:
        return [*rows, *_rows_by_taints(reserved_nodes, taints)]
    return [*rows, _row(reserved_nodes, "reserved", taints)] if reserved else rows


def _rows_by_taints(nodes: Sequence[str], taints: Sequence[ReasonGroup]) -> Iterator[RejectingNodes]:
    for same_taints in grouped(nodes, lambda node: tuple(node in taint.nodes for taint in taints)):
        yield _row(same_taints, "reserved", [taint for taint in taints if same_taints[0] in taint.nodes])


def _row(nodes: list[str], standing: NodeStanding, reasons: Sequence[ReasonGroup]) -> RejectingNodes:
    compared = [ComparedReason(reason.comparisons.get(nodes[0], reason.text), reason.cause) for reason in reasons]
    return RejectingNodes(nodes=nodes, count=len(nodes), standing=standing, reasons=compared)


def filter_table(title: str, rows: Sequence[RejectingNodes], workload: str = "") -> FilterTable:
    """Tabulate why nodes reject one pod. Name its `workload` unless the context does."""
    return FilterTable(title, [ReasonsForPods(workload, workload, list(worded_rows(rows)))])


def worded_rows(rows: Sequence[RejectingNodes]) -> Iterator[NodesRow]:
    """Yield the rows in words. A screen gives a long reason in full only once, and on many nodes only taint keys."""
    stated = set[str]()
    has_nodes_left = any(row.standing == "own" and not _excluding_rules(row) for row in rows)
    are_many = sum(row.count for row in rows) > MAX_NAMED_NODES
    for row in rows:
        rules = _excluding_rules(row) if has_nodes_left and row.standing != "own" else []
        lines = [reason.text for reason in row.reasons]
        if row.standing == "reserved":
            opening = ["Each has at least one of these reasons"] if len(lines) > 1 and row.count > 1 else []
            keys = [_reservation(row.reasons)] if are_many else []
            yield NodesRow(row.nodes, [*opening, *lines], row.count, keys, ruled_out_by=rules)
            continue
        short_lines = [_repeated(each) if each.text in stated else each.text for each in row.reasons]
        stated.update(() if rules and are_many else lines)
        screen_lines = list(dict.fromkeys(_with_location(short_lines, row)))
        yield NodesRow(row.nodes, _with_location(lines, row), row.count, screen_lines, row.standing == "own", rules)


def _with_location(lines: list[str], row: RejectingNodes) -> list[str]:
    """Add the zones of the nodes right after the last reason about a volume's location. Each reason has one line."""
    ends = [end for end, reason in enumerate(row.reasons, 1) if reason.cause.code == CauseCode.VOLUME_TOPOLOGY]
    if not (ends and row.zones):
        return lines
    location = f"{'These nodes are' if row.count > 1 else 'The node is'} in {format_names(row.zones)}"
    return [*lines[: ends[-1]], location, *lines[ends[-1] :]]


def _excluding_rules(row: RejectingNodes) -> list[str]:
    """Name the selectors and lasting taints among a row's reasons."""
    if row.standing == "reserved":
        return [_reservation(row.reasons)]
    return [
        reason.text if len(reason.text) <= _MAX_RULE_LENGTH else short_text(reason.text, reason.cause)
        for reason in row.reasons
        if reason.cause.code in _EXCLUDING_CODES and marks_foreign_node(reason.cause)
    ]


def _repeated(reason: ComparedReason) -> str:
    """Shorten a reason that an earlier row has given, so that it still reads by itself."""
    return reason.text if len(reason.text) <= _MAX_REPEATED_LENGTH else short_text(reason.text, reason.cause)


def _reservation(taints: Sequence[ComparedReason]) -> str:
    if len(taints) <= 1:
        return short_text(taints[0].text, taints[0].cause)
    keys = list(dict.fromkeys(taint.cause.key.removeprefix("node-role.kubernetes.io/") for taint in taints))
    return f"Reserved by the {'taints' if len(keys) > 1 else 'taint'} {format_names(keys, _MAX_TAINTS)}"
