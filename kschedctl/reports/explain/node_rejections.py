"""Group nodes with identical rejections, so large clusters build each failure only once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, group_by_values
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.framework.status import Detail, Status
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.reports.explain.model import Failure, FailureDetail, NodeVerdict
from kschedctl.reports.model import rejection_code
from kschedctl.reports.wording.sentences import join_names

_Details = Mapping[str, Mapping[int, tuple[Detail, ...]]]
"""Details by plugin and row. Equal details are the same object."""


class RejectedNode(Struct, frozen=True):
    """The first rejection (`status`) and all `failures` shared by the nodes at `rows`."""

    status: NodeVerdict | None
    failures: list[Failure]
    rows: Ints


def group_node_rejections(decision: Decision) -> list[RejectedNode]:
    """Group the infeasible nodes, in order of first appearance."""
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    groups = _equal_rows(decision)
    details_by_plugin, key_by_row = _filter_results(decision, [group.item(0) for group in groups])
    rows_by_key = defaultdict[Hashable, list[Ints]](list)
    for group in groups:
        extender_rejection = decision.extender_result and decision.extender_rejection(group.item(0))
        rows_by_key[extender_rejection or key_by_row.get(group.item(0))].append(group)
    return [
        RejectedNode(*_rejection_for_row(decision, details_by_plugin, parts[0].item(0)), np.concatenate(parts))
        for parts in rows_by_key.values()
    ]


def summarize_node_rejections(decision: Decision) -> list[tuple[list[Failure], Ints]]:
    """Return failures with their rows, for `reason_groups`. It reads only the range of the nodes' amounts.

    So nodes that are short of the same resources share a failure, which has the details of the extreme ones.
    """
    filters = decision.filters
    phase = decision.pre_filter_phase
    if decision.outcome is not Outcome.UNSCHEDULABLE or filters is None or phase is None or decision.examined is None:
        return [(rejection.failures, rejection.rows) for rejection in group_node_rejections(decision)]
    groups = _equal_rows(decision, ignores_amounts=True)
    details_by_plugin, _ = _filter_results(decision, [group.item(0) for group in groups])
    return [
        (_row_failures(decision, details_by_plugin, group.item(0), extreme_details), group)
        for group, extreme_details in zip(groups, filters.extreme_details(groups, phase.states), strict=True)
    ]


def examined_rows(decision: Decision) -> list[bool]:
    """Return, for each row, whether filters ran on it."""
    is_examined = [False] * len(decision.node_names)
    if decision.examined is not None:
        is_examined[: len(decision.examined)] = decision.examined.tolist()
    return is_examined


def _equal_rows(decision: Decision, *, ignores_amounts: bool = False) -> list[Ints]:
    """Split the infeasible rows so that one row stands for each part, without Python code running for every node."""
    is_rejected = np.ones(len(decision.node_names), bool)
    if decision.feasible is not None:
        is_rejected[decision.feasible] = False
    if decision.extender_result:  # an extender answers for each node
        return list(np.flatnonzero(is_rejected).reshape(-1, 1))
    filters = decision.filters
    phase = decision.pre_filter_phase
    examined = decision.examined
    groups = []
    if filters is not None and phase is not None and examined is not None:
        groups = filters.equal_rows(is_rejected & examined, phase.states, ignores_amounts=ignores_amounts)
        is_rejected &= ~examined
    return sorted([*groups, *group_by_values(np.flatnonzero(is_rejected), ())], key=lambda group: group.item(0))


def _filter_results(decision: Decision, rows: list[int]) -> tuple[_Details, dict[int, Hashable]]:
    """Return the details of the examined rows among some, and a key for each that is equal for equal results."""
    filters = decision.filters
    phase = decision.pre_filter_phase
    examined = decision.examined
    if filters is None or phase is None or examined is None:
        return {}, {}
    is_wanted = np.zeros(len(decision.node_names), bool)
    is_wanted[rows] = True
    index = np.flatnonzero(is_wanted := is_wanted[: len(examined)] & examined)
    details_by_plugin = filters.details_by_plugin(is_wanted, phase.states)
    return details_by_plugin, {
        row: (key, *(id(by_row.get(row)) for by_row in details_by_plugin.values()))
        for row, key in zip(index.tolist(), filters.equivalence_keys(index), strict=True)
    }


def _rejection_for_row(
    decision: Decision, details_by_plugin: _Details, node_row: int
) -> tuple[NodeVerdict | None, list[Failure]]:
    status = decision.row_status(node_row)
    return None if status is None else _node_verdict(status), _row_failures(decision, details_by_plugin, node_row)


def _row_failures(
    decision: Decision, details_by_plugin: _Details, node_row: int, more_details: Sequence[Detail] = ()
) -> list[Failure]:
    if (extender_rejection := decision.extender_rejection(node_row)) is not None:
        return [_failure_report(extender_rejection, ())]
    if decision.examined is None or not decision.examined[node_row]:
        return _failures_without_filtering(decision, node_row)
    row_details = [detail for by_row in details_by_plugin.values() for detail in by_row.get(node_row, ())]
    if not any(node_row in by_row for by_row in details_by_plugin.values()):
        row_details = list(decision.row_details(node_row))  # rejected only because of nominated pods
    return [_failure_report(failure, [*row_details, *more_details]) for failure in decision.row_failures(node_row)]


def _failures_without_filtering(decision: Decision, node_row: int) -> list[Failure]:
    """Return the failures of a node on which filters did not run."""
    if decision.absent_nodes_status is not None:
        return [_pre_filter_exclusion(decision, decision.absent_nodes_status)]
    status = decision.pre_filter
    if status is not None and (cause := _pre_filter_cause(decision, status.plugin)).code:
        details = [Detail(status.plugin, text, text, text, cause=cause) for text in status.reasons]
        return [_failure_report(status, details)]
    return [_failure_report(failure, decision.row_details(node_row)) for failure in decision.row_failures(node_row)]


def _pre_filter_cause(decision: Decision, plugin: str) -> Cause:
    if decision.framework is None or not decision.framework.has_plugin(plugin):
        return Cause()
    return decision.framework.plugin(plugin).pre_filter_cause(decision.pod, decision.cluster)


def _node_verdict(status: Status) -> NodeVerdict:
    return NodeVerdict(plugin=status.plugin, code=rejection_code(status.code), reasons=list(status.reasons))


def _failure_report(failure: Status, row_details: Sequence[Detail]) -> Failure:
    return Failure(
        plugin=failure.plugin,
        code=rejection_code(failure.code),
        reasons=list(failure.reasons),
        details=[failure_detail(detail) for detail in row_details if detail.plugin == failure.plugin],
    )


def _pre_filter_exclusion(decision: Decision, status: Status) -> Failure:
    """Describe a node that PreFilter excluded."""
    pre_filter_phase = decision.pre_filter_phase
    assert pre_filter_phase is not None
    row_of = decision.cluster.nodes.row_of
    allowed_nodes = [
        node_name if node_name in row_of else f"{node_name}, which is not in the cluster"
        for node_name in sorted(pre_filter_phase.nodes or ())
    ]
    narrowing_phrases = [_narrowing_phrase(decision, plugin) for plugin in sorted(pre_filter_phase.narrowed_by)]
    reason_text = f"{' and '.join(narrowing_phrases)} {join_names(allowed_nodes)}"
    if is_daemon_set_pod(decision.pod.pod):  # the controller wrote that affinity, not the user
        reason_text = f"Each DaemonSet pod is for one node, and this one is for {join_names(allowed_nodes)}"
    cause = _pre_filter_cause(decision, min(pre_filter_phase.narrowed_by, default=""))
    return _failure_report(status, [Detail(status.plugin, status.message, reason_text, reason_text, cause=cause)])


def _narrowing_phrase(decision: Decision, plugin: str) -> str:
    assert decision.framework is not None
    return decision.framework.plugin(plugin).spec.narrows_to or f"{plugin} only allows"


def failure_detail(detail: Detail) -> FailureDetail:
    """Convert a plugin's detail to the report model."""
    return FailureDetail(
        reason=detail.reason,
        subject=detail.subject,
        text=detail.text,
        needs=detail.needs,
        free=detail.free,
        total=detail.total,
        cause=detail.cause,
        found=list(detail.found),
    )
