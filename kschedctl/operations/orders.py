"""Ask a command's question again in other orders of events, and in the fail mode that was not chosen."""

from __future__ import annotations

from dataclasses import replace as replace_change

from msgspec.structs import replace

from kschedctl.findings.subjects import RepeatedQuestion
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import FailDomain
from kschedctl.whatif.orders import Question, attempts, can_repeat, compare_orders
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec


def repeat_question(
    question: Question,
    session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
    first: SimulationResult | None = None,
) -> RepeatedQuestion:
    """Return what the repeats show, for the checks.

    `first` is the result in the order of the input, with `measures_slack`. It is simulated if it is not given.
    """
    if not can_repeat(session, options, spec):
        return RepeatedQuestion()
    first = first or question.run(session, options, replace(spec, measures_slack=True, record_events=False))
    comparison, fix = compare_orders(question, session, options, spec, first), ""
    if comparison is not None:
        from kschedctl.advice.order_fixes import fix_for_all_orders

        fix = fix_for_all_orders(comparison, session, options, spec)
    changes = [
        replace_change(change, mode=FailMode.UNREACHABLE)
        if isinstance(change, FailDomain) and change.is_mode_assumed
        else change
        for change in spec.changes
    ]
    if question.title or changes == list(spec.changes) or question.problem(first):
        return RepeatedQuestion(comparison, fix)
    (unreachable,) = attempts(question, session, options, replace(spec, changes=changes), [spec.order])
    return RepeatedQuestion(comparison, fix, unreachable.problem)
