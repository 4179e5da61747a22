"""Search for the fixes of what was asked about or has just broken, if unrelated pods are pending too.

A search for all pods would mix a change for those into the step, or find no complete fix and settle for a poor one.
"""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import STILL_FAILS
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.operations.shared.fixes.questions import Advice
from kschedctl.operations.shared.inputs.background import less_urgent_workloads
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.model import Blocked
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult


def with_recent_first(
    fixes: Sequence[Fix],
    blocked: Sequence[Blocked],
    prepared: PreparedSimulation,
    main: Question,
    first: SimulationResult,
) -> list[Fix]:
    """Lead with the fixes for the leading `blocked` workloads. Of the `fixes` for all, keep those for the others."""
    unrelated = less_urgent_workloads(blocked, prepared.asked_namespaces, first)
    leading = first.without(unrelated)
    if leading.affected_workloads == first.affected_workloads:
        return list(fixes)
    complete_by_key = {fix.key: fix for fix in fixes if fix.is_complete}
    narrowed = prepared.with_background(leading.base_session.background)
    for_leading = Advice(narrowed, prepared.scheduling, leading, main).fixes
    # Such a fix lets the whole question pass only if the search for all pods has found it too.
    ranked = [complete_by_key.get(fix.key) or limited_by(fix, STILL_FAILS) for fix in for_leading]
    helped = {key for fix in ranked for key in fix.record.helped}
    others = (fix for fix in fixes if fix.record.helped and helped.isdisjoint(fix.record.helped))
    return joined_fixes(
        ranked, (limited_by(fix, STILL_FAILS) if fix.record.helped <= unrelated else fix for fix in others)
    )
