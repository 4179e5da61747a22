"""Group nodes with identical rejections, so large clusters build each failure only once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from itertools import chain, repeat

from msgspec import Struct

from kschedctl.framework.cause import Cause
from kschedctl.framework.status import Detail, Status
from kschedctl.reports.explain.model import Failure, FailureDetail, NodeVerdict
from kschedctl.reports.model import rejection_code
from kschedctl.reports.sentences import listed
from kschedctl.scheduling.decision import Decision, Outcome

_Details = Mapping[str, Mapping[int, tuple[Detail, ...]]]
"""Details by plugin and row. Equal details are the same object."""


class Refusal(Struct, frozen=True):
    """The first rejection (`status`) and all `failures` shared by the nodes at `rows`."""

    status: NodeVerdict | None
    failures: list[Failure]
    rows: list[int]


def refusals_of(decision: Decision) -> list[Refusal]:
    """Group the infeasible nodes, in order of first appearance."""
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    feasible = set() if decision.feasible is None else set(decision.feasible.tolist())
    details: _Details = {}
    if decision.filters is not None and decision.phase is not None and decision.examined is not None:
        details = decision.filters.details_by_plugin(decision.examined, decision.phase.states)
    kinds, alike = _kinds(decision, details), defaultdict[Hashable, list[int]](list)
    for row, kind in enumerate(kinds):
        if row not in feasible:
            by_extender = decision.by_extenders and decision.refusal_by_extender(row)
            alike[by_extender or kind].append(row)
    return [Refusal(*_told(decision, details, rows[0]), rows) for rows in alike.values()]


def examined_rows(decision: Decision) -> list[bool]:
    """Return, for each row, whether filters ran on it."""
    found = [False] * len(decision.names)
    if decision.examined is not None:
        found[: len(decision.examined)] = decision.examined.tolist()
    return found


def _kinds(decision: Decision, details: _Details) -> list[Hashable]:
    """Return a key per row that is equal for equal filter results, or None if filters did not run."""
    columns: list[Sequence[Hashable]] = []
    if details:
        assert decision.filters is not None
        columns.append(decision.filters.alike())
    columns += [list(map(id, map(by_row.get, range(len(columns[0]))))) for by_row in details.values()]
    keys = chain(zip(*columns, strict=True), repeat(()))
    return [key if examined else None for examined, key in zip(examined_rows(decision), keys, strict=False)]


def _told(decision: Decision, details: _Details, row: int) -> tuple[NodeVerdict | None, list[Failure]]:
    status = decision.status_of(row)
    by_extender = decision.refusal_by_extender(row)
    if by_extender is not None:
        failures = [_failure(by_extender, ())]
    elif decision.examined is None or not decision.examined[row]:
        failures = _of_unseen(decision, row)
    else:
        own = [detail for by_row in details.values() for detail in by_row.get(row, ())]
        if not any(row in by_row for by_row in details.values()):
            own = list(decision.details_of(row))  # rejected only because of nominated pods
        failures = [_failure(failure, own) for failure in decision.failures_of(row)]
    return None if status is None else _verdict(status), failures


def _of_unseen(decision: Decision, row: int) -> list[Failure]:
    """Return the failures of a node on which filters did not run."""
    if decision.absent is not None:
        return [_left_out(decision, decision.absent)]
    status = decision.pre_filter
    if status is not None and (cause := _pre_filter_cause(decision, status.plugin)).code:
        return [
            _failure(
                status, [Detail(status.plugin, text, text, text, cause=cause) for text in status.reasons]
            )
        ]
    return [_failure(failure, decision.details_of(row)) for failure in decision.failures_of(row)]


def _pre_filter_cause(decision: Decision, plugin: str) -> Cause:
    if decision.framework is None or not decision.framework.has(plugin):
        return Cause()
    return decision.framework.plugin(plugin).pre_filter_cause(decision.pod, decision.cluster)


def _verdict(status: Status) -> NodeVerdict:
    return NodeVerdict(plugin=status.plugin, code=rejection_code(status.code), reasons=list(status.reasons))


def _failure(failure: Status, details: Sequence[Detail]) -> Failure:
    return Failure(
        plugin=failure.plugin,
        code=rejection_code(failure.code),
        reasons=list(failure.reasons),
        details=[failure_detail(detail) for detail in details if detail.plugin == failure.plugin],
    )


def _left_out(decision: Decision, absent: Status) -> Failure:
    """Describe a node that PreFilter excluded."""
    phase = decision.phase
    assert phase is not None
    row_of = decision.cluster.nodes.row_of
    left = [n if n in row_of else f"{n}, which is not in the cluster" for n in sorted(phase.nodes or ())]
    who = [_narrows_to(decision, plugin) for plugin in sorted(phase.narrowed_by)]
    text = f"{' and '.join(who)} {listed(left)}"
    cause = _pre_filter_cause(decision, min(phase.narrowed_by, default=""))
    detail = failure_detail(Detail(absent.plugin, absent.message, text, text, cause=cause))
    return Failure(
        plugin=absent.plugin,
        code=rejection_code(absent.code),
        reasons=list(absent.reasons),
        details=[detail],
    )


def _narrows_to(decision: Decision, plugin: str) -> str:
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
