"""Ask a question about a release as its deploy tool is expected to apply it, and in the other ways that it may."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.errors import KschedError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.shared.at_rest import answer_at_rest, pruned_objects, with_doubts_about_fixes
from kschedctl.operations.shared.early_verdict import VerdictFilter
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.standing import Standing
from kschedctl.reports.summaries import caveat_of
from kschedctl.whatif.changes.changes import Change

if TYPE_CHECKING:
    from kschedctl.operations.shared.fixes.other_states import StateTrial, TryFix
    from kschedctl.operations.shared.other_applies import OtherApply

R = TypeVar("R")


def answer_as_applied(
    prepared: PreparedSimulation,
    ask: Callable[[PreparedSimulation, Observer], R],
    observer: Observer,
    outcome_of: Callable[[R], Standing] = Standing.of_report,
    *,
    verify_fixes: Callable[[R, TryFix[R]], R] | None = with_doubts_about_fixes,
    **options: Any,
) -> R:
    """Return the answer for the expected apply, with a doubt if one of the `other_applies` changes it.

    The arguments are those of `answer_at_rest`, which answers for each apply.
    """

    def answer(request: PreparedSimulation, progress: Observer) -> R:
        return answer_at_rest(request, ask, progress, outcome_of, verify_fixes=verify_fixes, **options)

    if not (alternatives := _alternatives_to(prepared)):
        return answer(prepared, observer)
    from kschedctl.operations.shared.fixes.other_states import StateTrial  # few inputs leave an apply open
    from kschedctl.operations.shared.other_applies import doubt_about_apply

    def standing_of(request: PreparedSimulation) -> Standing:
        try:
            return outcome_of(answer(replace(request, cluster=request.cluster.without_fixes()), SILENT))
        except KschedError as error:
            return Standing.of_error(error)

    def try_fix(changes: Sequence[Change]) -> StateTrial[R]:
        request = prepared.for_trial_of(changes)
        expected = standing_of(request)
        doubt = None if expected.fails else doubt_about_apply(_alternatives_to(request), expected, standing_of)
        is_open = doubt is not None and caveat_of(doubt, prepared.cluster.allowed_caveats).is_open
        return StateTrial(lambda: expected.severity, doubt.message if doubt and is_open else "")

    report = answer(prepared, VerdictFilter(observer))
    observer.progress("Checking whether the kind of apply decides the answer", 0, None)
    if doubt := doubt_about_apply(alternatives, outcome_of(report), standing_of):
        cluster = prepared.cluster
        cluster = replace(cluster, change_caveats=(*cluster.change_caveats, caveat_of(doubt, cluster.allowed_caveats)))
        report = answer(replace(prepared, cluster=cluster), VerdictFilter(observer))
    if verify_fixes and prepared.cluster.options.fixes and outcome_of(report).fails:
        with fix_errors():
            return verify_fixes(report, try_fix)
    return report


def _alternatives_to(prepared: PreparedSimulation) -> list[OtherApply]:
    release = prepared.release
    pruned = pruned_objects(prepared)
    is_open = pruned or release.edits or any(merge.doubtful or merge.other_tools for merge in release.merges.values())
    if not is_open or prepared.cluster.is_at_rest:  # a question within a question has been through this
        return []
    from kschedctl.operations.shared.other_applies import other_applies

    return other_applies(prepared, pruned)
