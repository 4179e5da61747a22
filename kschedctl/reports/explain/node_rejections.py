"""Group nodes with identical rejections, so large clusters build each failure only once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from itertools import chain, repeat

from msgspec import Struct

from kschedctl.reports.explain.model import Failure, FailureDetail, NodeVerdict
from kschedctl.reports.model import rejection_code
from kschedctl.reports.sentences import join_names
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.framework.rejection_cause import Cause
from kschedctl.scheduler.framework.status import Detail, Status

_Details = Mapping[str, Mapping[int, tuple[Detail, ...]]]
"""Details by plugin and row. Equal details are the same object."""


class RejectedNode(Struct, frozen=True):
    """The first rejection (`status`) and all `failures` shared by the nodes at `rows`."""

    status: NodeVerdict | None
    failures: list[Failure]
    rows: list[int]


def group_node_rejections(decision: Decision) -> list[RejectedNode]:
    """Group the infeasible nodes, in order of first appearance."""
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    feasible_rows = set() if decision.feasible is None else set(decision.feasible.tolist())
    details_by_plugin: _Details = {}
    if decision.filters is not None and decision.pre_filter_phase is not None and decision.examined is not None:
        details_by_plugin = decision.filters.details_by_plugin(decision.examined, decision.pre_filter_phase.states)
    result_keys, rows_by_key = (
        _filter_result_keys(decision, details_by_plugin),
        defaultdict[Hashable, list[int]](list),
    )
    for node_row, result_key in enumerate(result_keys):
        if node_row not in feasible_rows:
            extender_rejection = decision.extender_result and decision.extender_rejection(node_row)
            rows_by_key[extender_rejection or result_key].append(node_row)
    return [
        RejectedNode(*_rejection_for_row(decision, details_by_plugin, rows[0]), rows) for rows in rows_by_key.values()
    ]


def examined_rows(decision: Decision) -> list[bool]:
    """Return, for each row, whether filters ran on it."""
    is_examined = [False] * len(decision.node_names)
    if decision.examined is not None:
        is_examined[: len(decision.examined)] = decision.examined.tolist()
    return is_examined


def _filter_result_keys(decision: Decision, details_by_plugin: _Details) -> list[Hashable]:
    """Return a key per row that is equal for equal filter results, or None if filters did not run."""
    key_columns: list[Sequence[Hashable]] = []
    if details_by_plugin:
        assert decision.filters is not None
        key_columns.append(decision.filters.equivalence_keys())
    key_columns += [
        list(map(id, map(details_by_row.get, range(len(key_columns[0])))))
        for details_by_row in details_by_plugin.values()
    ]
    result_keys = chain(zip(*key_columns, strict=True), repeat(()))
    return [
        result_key if was_examined else None
        for was_examined, result_key in zip(examined_rows(decision), result_keys, strict=False)
    ]


def _rejection_for_row(
    decision: Decision, details_by_plugin: _Details, node_row: int
) -> tuple[NodeVerdict | None, list[Failure]]:
    status = decision.row_status(node_row)
    extender_rejection = decision.extender_rejection(node_row)
    if extender_rejection is not None:
        failures = [_failure_report(extender_rejection, ())]
    elif decision.examined is None or not decision.examined[node_row]:
        failures = _failures_without_filtering(decision, node_row)
    else:
        row_details = [
            detail for details_by_row in details_by_plugin.values() for detail in details_by_row.get(node_row, ())
        ]
        if not any(node_row in details_by_row for details_by_row in details_by_plugin.values()):
            row_details = list(decision.row_details(node_row))  # rejected only because of nominated pods
        failures = [_failure_report(failure, row_details) for failure in decision.row_failures(node_row)]
    return None if status is None else _node_verdict(status), failures


def _failures_without_filtering(decision: Decision, node_row: int) -> list[Failure]:
    """Return the failures of a node on which filters did not run."""
    if decision.absent_nodes_status is not None:
        return [_pre_filter_exclusion(decision, decision.absent_nodes_status)]
    status = decision.pre_filter
    if status is not None and (cause := _pre_filter_cause(decision, status.plugin)).code:
        return [
            _failure_report(
                status,
                [
                    Detail(status.plugin, reason_text, reason_text, reason_text, cause=cause)
                    for reason_text in status.reasons
                ],
            )
        ]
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
    cause = _pre_filter_cause(decision, min(pre_filter_phase.narrowed_by, default=""))
    detail = failure_detail(Detail(status.plugin, status.message, reason_text, reason_text, cause=cause))
    return Failure(
        plugin=status.plugin, code=rejection_code(status.code), reasons=list(status.reasons), details=[detail]
    )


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
    )
