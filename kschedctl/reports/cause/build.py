"""Turn causes into their report model. No decision reads that model."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.causes.base import BlockCause
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.reports.cause.model import CauseFact, RootCause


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
