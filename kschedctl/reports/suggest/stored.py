"""Read the fixes of a report. One that an earlier release wrote has their steps only under its older keys."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import asdict

from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.fixes import ONE_POD_NOTE, FixChange, FixPlacement, FixReport, RemedyChange
from kschedctl.reports.suggest.model import RemedyReport, SuggestionReport


def question_fixes(fixes: Sequence[FixReport], remedies: Sequence[RemedyReport]) -> list[FixReport]:
    """Return the fixes for the whole question."""
    return [fix for fix in fixes if fix.scope == "question"] or list(map(_from_remedy, remedies))


def workload_fixes(fixes: Sequence[FixReport], suggestions: Sequence[SuggestionReport]) -> list[FixReport]:
    """Return the fixes for one workload."""
    return [fix for fix in fixes if fix.scope == "workload"] or list(map(_from_suggestion, suggestions))


def _from_remedy(remedy: RemedyReport) -> FixReport:
    return FixReport(
        text=". ".join(step.text for step in remedy.changes),
        proof=remedy.proof or ("passes" if remedy.complete else "partial"),
        risk="safe" if all(step.risk == "safe" for step in remedy.changes) else "trade-off",
        helps=[],
        changes=[],
        scope="question",
        steps=remedy.changes,
        kinds=[step.kind for step in remedy.changes],
        removes_cause=remedy.complete,
        remaining=remedy.remaining,
        depends_on_order=remedy.depends_on_order,
        may_be_refused=remedy.may_be_refused,
    )


def _from_suggestion(suggestion: SuggestionReport) -> FixReport:
    source = suggestion.change_in and f"change it in {suggestion.change_in}"
    # The proof says this too. Releases before 0.9 wrote it as a clause.
    consequence = suggestion.consequence.removesuffix(f" {ONE_POD_NOTE}").removesuffix("; verified for one pod only")
    step = RemedyChange(
        kind=suggestion.changes[0].kind,
        text=suggestion.text,
        subject=suggestion.unblocks and f"PodDisruptionBudget {suggestion.unblocks}",
        risk=suggestion.risk,
        consequence="; ".join(filter(None, [consequence, source])),
        commands=suggestion.commands,
    )
    return FixReport(
        text=suggestion.text,
        proof="one-pod" if suggestion.one_pod_only else "passes",
        risk=suggestion.risk,
        helps=[],
        changes=[
            FixChange(
                object=NamedObject(**asdict(edit.target)), file=edit.file, patch=edit.patch, commands=[], entry={}
            )
            for change in suggestion.changes
            for edit in change.edits
        ],
        scope="workload",
        steps=[step],
        kinds=[change.kind for change in suggestion.changes],
        depends_on_order=suggestion.depends_on_order,
        may_be_refused=suggestion.may_be_refused,
        placement=FixPlacement(
            node=suggestion.node,
            nodes=suggestion.nodes,
            preempts=suggestion.preempts,
            evicts=[move.pod for move in suggestion.moves],
            cost=suggestion.cost,
        ),
    )
