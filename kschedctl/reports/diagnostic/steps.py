"""`next_steps`: the one way by which fixes and advice become the steps of a screen, a comment, a page or JSON.

The search, the causes, the findings and the command only make offers. This module decides which of them serve the
headline, keeps the fixes in their order, gives each step its line, and marks how far down the list each view reads.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.kinds import Trait, step_label
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.answer_summary import UntestedReason
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.diagnostic.findings import finding_statement
from kschedctl.reports.diagnostic.subject import Answer, Offer, ScreenSubject
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.diagnostic import MAX_SHOWN_STEPS, NextStep, ShownEdit, ShownIn, Statement, StepAction
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.recency import Staleness

if TYPE_CHECKING:
    from kschedctl.reports.diagnostic.causes import StatedCause


def next_steps(
    subject: ScreenSubject, answer: Answer, causes: Sequence[StatedCause] = (), finding: Caveat | None = None
) -> list[NextStep]:
    """Return the next step and its alternatives. Each view shows a prefix of that list.

    Args:
        subject: The command, with its own offers.
        answer: The fixes.
        causes: The causes of a failure, starting with the one that the steps must remove.
        finding: The doubt or the note in the headline, if there is one.
    """
    about_question = [step_of(offer) for offer in subject.steps if not _changes_question(offer)]
    if causes:
        ordered = [*_for_cause(subject, answer, causes), *about_question]
    elif subject.overview:  # Its own step is for the whole table, and a fix only for one row.
        ordered = [*about_question, *map(step_of, answer.shown_fixes)]
    else:
        ordered = [*map(step_of, answer.shown_fixes), *about_question]
    other_questions = map(step_of, filter(_changes_question, subject.steps))
    steps = _without_repeats([*other_questions, *ordered, *(_for_finding(finding, answer) if finding else ())])
    return steps if answer.lists_all_fixes else _best_alternatives_first(steps)


def step_of(offer: Offer) -> NextStep:
    """Word one offer."""
    if isinstance(offer, FixReport):
        from kschedctl.reports.diagnostic.fix_steps import step_of_fix  # most passes have no fix

        return step_of_fix(offer)
    if isinstance(offer, NextStep):
        return offer
    return NextStep(
        [StepAction(offer.instruction, offer.price, offer.commands)],
        step_label(offer.trial_result, offer.tested_for),
        failed_test=offer.failed_test,
        is_disruptive=offer.is_disruptive,
        is_withheld=offer.is_withheld,
        further_options=offer.further_options,
        untested_because=None if offer.trial_result else _reason_for_no_test(offer),
    )


def with_step(statement: Statement) -> Statement:
    """Return a statement below the headline with its advice as a step. Its own sentence has the line."""
    return replace(statement, advice=None, step=step_of(statement.advice)) if statement.advice else statement


def further_cause(cause: StatedCause, fixes: Sequence[FixReport], leading_steps: Sequence[NextStep]) -> Statement:
    """Give a cause below the headline its best step, unless the first tested one above removes it too."""
    own_fixes = [fix for fix in fixes_for(cause, fixes) if not fix.is_workaround]
    if not own_fixes:
        return with_step(cause.statement)
    first_fix = next((step for step in leading_steps if step.edited is not None), None)
    is_covered = first_fix is not None and cause.key in first_fix.serves
    return replace(cause.statement, advice=None, step=None if is_covered else step_of(own_fixes[0]))


def fixes_for(cause: StatedCause, fixes: Sequence[FixReport]) -> list[FixReport]:
    """Return the fixes that serve a cause."""
    return [fix for fix in fixes if _serves(fix, cause)]


def follows_advice(fix: FixReport, cause: StatedCause) -> bool:
    """Return whether a cause's advice in words does more about it than a fix."""
    if fix.is_workaround or fix.destroys_data:
        return True
    if not cause.entries:  # Fixes are judged against the causes of blocked workloads, and this is none of those.
        return cause.step_comes_first and fix.kinds == ["new-node"]
    return (cause.step_comes_first and not fix.repairs_cause) or not _concerns_root(fix, cause)


def _changes_question(offer: Offer) -> bool:
    return isinstance(offer, Advice) and offer.changes_question


def _for_finding(finding: Caveat, answer: Answer) -> Iterator[NextStep]:
    """Yield the advice of the finding in the headline, without the part that a fix gives in its tested form."""
    statement = finding_statement(finding)
    advice = statement.advice
    if finding.next_step_tested and any(fix.scope == "result" for fix in answer.shown_fixes):
        return  # It only states that fix, which also has the edits and commands.
    if finding.proposals and any(fix.follows_proposal for fix in answer.fixes):
        advice = Advice(finding.alternative) if finding.alternative else None
    if advice:
        yield _located(step_of(advice), statement)


def _for_cause(subject: ScreenSubject, answer: Answer, causes: Sequence[StatedCause]) -> list[NextStep]:
    """Return the fixes for the first cause, and what its advice adds to them."""
    from kschedctl.reports.diagnostic.fix_steps import step_below_cause  # most passes have no cause

    cause = causes[0]
    overview = subject.overview
    fixes = fixes_for(cause, answer.shown_fixes)
    if overview and overview.first_row:
        fixes.sort(key=lambda fix: not _suits_row(fix, overview.first_row, answer.blocked))
    leading_count = _count_before_advice(fixes, cause)
    other_workloads = {entry.workload for entry in answer.blocked if cause.entries} - cause.workloads
    steps = []
    for fix in fixes:
        step = step_below_cause(fix, other_workloads, overview.step_scope if overview else "")
        steps.append(replace(step, serves=[each.key for each in causes if _serves(fix, each)]))
    advice = _advice_beside(fixes, cause) if leading_count else cause.statement.advice
    if advice:
        step = replace(step_of(advice), serves=[cause.key])
        is_whole = advice is cause.statement.advice  # The line is not that of the other way.
        steps.insert(leading_count, _located(step, cause.statement) if is_whole else step)
    return steps


def _serves(fix: FixReport, cause: StatedCause) -> bool:
    if fix.is_complete:
        return True
    if {entry.stage for entry in cause.entries} == {"start"} and fix.kinds in (["pdb"], ["new-node"]):
        return False  # it lets a pod be evicted or scheduled, but not start
    if fix.proposal and fix.proposal.is_repair and fix.proposal in cause.proposals:
        return True
    workloads = cause.workloads
    if fix.helps:
        return not workloads.isdisjoint(fix.helps)
    # If workloads with other causes remain too, nothing shows that the fix is for this one.
    return not (workloads and workloads < set(map(named_workload, fix.remaining)))


def _suits_row(fix: FixReport, workloads: Sequence[NamedObject], blocked: Sequence[Blocked]) -> bool:
    """Return whether a fix is about a row's workloads alone, or is one change for all rows, which are all wanted."""
    is_for_row = fix.proof != "one-pod" and set(fix.helps) == set(workloads)
    are_wanted = not any(Staleness.of(entry).is_forgotten for entry in blocked)
    return is_for_row or (fix.is_complete and len(fix.steps) <= 1 and are_wanted)


def _concerns_root(fix: FixReport, cause: StatedCause) -> bool:
    """Return whether a fix is about the workload that the others wait for, if there is one."""
    # A fix that passes has also removed the cause of a headline that is about the root itself.
    entries = cause.entries[:1] if fix.is_complete else cause.entries
    root = next((entry.root for entry in entries if entry.root), None)
    return root is None or root.is_cycle or root.workload in {*fix.helps, *(change.object for change in fix.changes)}


def _count_before_advice(fixes: Sequence[FixReport], cause: StatedCause) -> int:
    # Beside a fix with a trade-off, the advice comes second, which is the last place that every screen shows.
    leading = fixes if all(fix.risk == "safe" for fix in fixes[:1]) else fixes[:1]
    return next((index for index, fix in enumerate(leading) if follows_advice(fix, cause)), len(leading))


def _advice_beside(fixes: Sequence[FixReport], cause: StatedCause) -> Advice | None:
    """Return the part of a cause's advice that no fix has tested, unless the first fix needs no alternative."""
    # A fix that raises the priority is a DaemonSet's alternative, in its tested form.
    if cause.statement.advice is None or any("priority" in fix.kinds for fix in fixes):
        return None
    first = fixes[0]
    is_tested = any(fix.follows_proposal for fix in fixes)
    has_price = first.losses or first.has_only(Trait.LOWERS_DEMANDS) or not first.repairs_cause
    if cause.alternative and (is_tested or cause.step_outlasts_fix or has_price):
        return Advice(cause.alternative)
    return cause.statement.advice if cause.step_outlasts_fix and not (is_tested or cause.proposals) else None


def _located(step: NextStep, statement: Statement) -> NextStep:
    """Give advice the line to look at, unless it is tested or a command makes the change."""
    (action,) = step.actions
    if step.proof or not statement.location or (action.commands and not statement.asks_for_edit):
        return step
    return replace(step, actions=[replace(action, edits=[ShownEdit(statement.location)])])


def _reason_for_no_test(advice: Advice) -> UntestedReason:
    if advice.failed_test:
        return "failed-test"
    return "not-tried" if advice.has_changes else "no-changes"


def _without_repeats(steps: Sequence[NextStep]) -> list[NextStep]:
    """Drop the alternatives that make the same edits or run the same commands as an earlier step."""
    effects = [[[*action.edits, *action.commands] or action.instruction for action in step.actions] for step in steps]
    return [step for index, step in enumerate(steps) if effects[index] not in effects[:index]]


def _best_alternatives_first(steps: Sequence[NextStep]) -> list[NextStep]:
    """Move up what the short views show: the first tested step, and the best of each other approach."""
    if not steps:
        return []
    first_tested = next((step for step in steps if step.proof), steps[0])
    essential = [steps[0]] if first_tested is steps[0] else [steps[0], first_tested]
    short = _with_alternatives(essential, [step for step in steps if step in essential or len(step.actions) == 1])
    in_page = _with_alternatives(short, steps)

    def shown_in(step: NextStep) -> ShownIn:
        if step in essential:
            return ShownIn.EVERY_VIEW
        return ShownIn.SCREEN if step in short else ShownIn.PAGE if step in in_page else ShownIn.WIDE

    return sorted((replace(step, shown_in=shown_in(step)) for step in steps), key=lambda step: step.shown_in)


def _with_alternatives(chosen: Sequence[NextStep], steps: Sequence[NextStep]) -> list[NextStep]:
    """Add the best of `steps` for each approach, and then the second, while there is room."""
    best_by_approach = {step.approach: step for step in reversed(steps) if step.approach}
    extended = list(chosen)
    for step in (*(step for step in steps if step in best_by_approach.values()), *steps[1:2]):
        if step not in extended:
            extended.append(step)
    return extended[:MAX_SHOWN_STEPS]
