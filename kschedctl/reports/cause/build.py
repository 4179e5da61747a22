"""Turn causes into their report model. No decision reads that model."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.causes.base import BlockCause, BlockedWorkload, named
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.reports.cause.model import CauseFact, RootCause
from kschedctl.reports.model import Blocked, BlockedCause


def cause_report(cause: BlockCause) -> RootCause:
    """Word a cause."""
    facts = [CauseFact(fact.code, fact.text) for fact in cause.facts()]
    return RootCause(
        code=cause.code,
        summary=cause.summary(),
        text="; ".join(fact.text for fact in facts),
        detail=cause.node_detail(),
        next_step=cause.advice(),
        object=cause.owner,
        field=cause.field,
        decisive=cause.is_decisive,
        recurs=cause.recurs,
        settings=cause.settings(),
        key=cause.key(),
        facts=facts,
        next_step_first=cause.hint_first,
    )


def cause_of_reasons(reasons: Sequence[ReasonGroup]) -> RootCause | None:
    """Return the cause for a report that has only the reasons, such as one of an earlier release."""
    from kschedctl.causes.rejection import filter_rejection  # only a failure needs it

    return cause_report(filter_rejection(reasons)) if reasons else None


def blocked_report(entry: BlockedWorkload) -> Blocked:
    """Word an entry that `blocked_workloads` has returned."""
    cause = entry.cause
    text = "; ".join(fact.text for fact in cause.facts())
    return Blocked(
        workload=named(entry.workload),
        stage=None if entry.stage is None else entry.stage.value,
        pods=entry.pod_count or None,
        during=str(entry.during) or None,
        cause=BlockedCause(
            code=str(entry.general_code or cause.code),
            type=str(cause.precise_code),
            text=f"{text} ({detail})" if (detail := cause.node_detail()) else text,
            settings=list(entry.settings),
        ),
    )
