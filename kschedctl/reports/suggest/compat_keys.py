"""Put fixes in a report, and derive from them the keys that earlier releases wrote: `remedies` and `suggestions`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.candidate_fix import PodDisplacement
from kschedctl.diagnosis.causes.steps.edits import (
    ControllerEffect,
    Edit,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
)
from kschedctl.diagnosis.causes.steps.fix_keys import with_advice_fixes
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import describe_operation, to_document
from kschedctl.objects.reporting.loss import loss_sentences
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.reports.fixes import ONE_POD_NOTE, FixReport
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.model import (
    ChangeReport,
    EditReport,
    MoveReport,
    RemedyReport,
    SuggestionReport,
    TargetReference,
)
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key

_Part = TypeVar("_Part", bound=Struct)


def with_fixes(report: _Part, fixes: Sequence[Fix], key: str = "fixes", suggestions_key: str = "") -> _Part:
    """Return a report, or a part of one, with fixes under `key`.

    Those for the question are repeated in `remedies`, and those for one workload under `suggestions_key`.
    """
    reports = list(map(fix_report, fixes))
    fields: dict[str, object] = {key: reports}
    if hasattr(report, "remedies") and (remedies := remedy_reports(reports)):
        fields["remedies"] = remedies
    if suggestions_key:
        pairs = zip(fixes, reports, strict=True)
        fields[suggestions_key] = [_suggestion_report(fix, own) for fix, own in pairs if fix.scope == "workload"]
    return replace(report, **fields)


def with_further_fixes(report: _Part, fixes: Sequence[Fix]) -> _Part:
    """Return a report with the fixes that have come from testing its advice."""
    fields: Any = report  # Each kind of report declares its own `fixes`.
    reports = with_advice_fixes(fields.fixes, list(map(fix_report, fixes)))
    if fixes and hasattr(report, "remedies"):
        report = replace(report, remedies=remedy_reports(reports))
    return replace(report, fixes=reports)


def with_pod_fixes(report: _Part, fixes: Sequence[Fix]) -> _Part:
    """Return the report on a pod, or on equivalent ones, with their fixes."""
    return with_fixes(report, fixes, suggestions_key="suggestions")


def with_risk_fixes(group: _Part, fixes: Sequence[Fix], *, check_fails: bool) -> _Part:
    """Return a group of risks with its fixes. There, `complete` is about the group, and `proof` about the check."""
    reports = list(map(fix_report, fixes))
    remedies = [
        replace(remedy, complete=fix.removes_cause, proof=fix.proof if check_fails else None)
        for fix, remedy in zip(reports, remedy_reports(reports), strict=True)
    ]
    return replace(group, fixes=reports, remedies=remedies)


def remedy_reports(fixes: Sequence[FixReport]) -> list[RemedyReport]:
    """Return the `remedies` that stand for some fixes."""
    return [
        RemedyReport(
            changes=[replace(step, consequence=_with_option(step.consequence, fix)) for step in fix.steps],
            complete=fix.is_complete,
            remaining=fix.remaining,
            depends_on_order=fix.depends_on_order,
            may_be_refused=fix.may_be_refused,
        )
        for fix in fixes
        if fix.scope == "question"
    ]


def _with_option(consequence: str, fix: FixReport) -> str:
    """Name the option that a fix was tested with, since the older keys have no list of changes that shows it."""
    return (
        join_sentences(consequence, "Pass --autoscale to count new nodes.") if fix.implies_autoscale else consequence
    )


def _suggestion_report(fix: Fix, report: FixReport) -> SuggestionReport:
    (step,) = fix.steps
    step = replace(step, text=step.text or report.text)  # Only a report words the new nodes of several pods.
    candidates = fix.candidates or (step.as_candidate(),)
    result = fix.verification
    assert fix.target is not None
    assert fix.definitions is not None
    target = fix.target.target
    is_for_one_pod = report.proof == "one-pod"
    return SuggestionReport(
        text=step.text,
        cost=fix.cost,
        node=result.node,
        nodes=list(result.nodes),
        preempts=list(result.victims),
        moves=list(map(_move_report, result.evicted_pods)),
        needs_new_pod=fix.target.needs_new_pod(candidates),
        changes=_change_reports(candidates, fix.target, fix.definitions),
        commands=report.steps[0].commands,
        risk=report.risk,
        consequence=join_sentences(
            *loss_sentences(report.losses), _with_option(step.effect, report), ONE_POD_NOTE if is_for_one_pod else ""
        ),
        remaining=None if is_for_one_pod else result.unscheduled_replicas,
        one_pod_only=is_for_one_pod,
        change_in=step.change_in,
        depends_on_order=report.depends_on_order,
        unblocks=f"{target.namespace}/{target.name}" if target.kind == "PodDisruptionBudget" else "",
        may_be_refused=report.may_be_refused,
    )


def _move_report(displacement: PodDisplacement) -> MoveReport:
    return MoveReport(
        pod=displacement.pod,
        source=displacement.source,
        returns=displacement.is_recreated,
        target=displacement.target_node or displacement.new_node,
        may_come_first=displacement.fits_if_replaced_first,
    )


def _change_reports(steps: CandidateSteps, patch_target: PatchTarget, definitions: Definitions) -> list[ChangeReport]:
    targets = patch_target.targets if patch_target.can_apply(steps) else ()
    patches = {target: iter(patch_target.patches(steps, target) or ()) for target in targets}
    return [
        ChangeReport(
            kind=step.kind.value,
            text=step.text,
            note=step.consequence,
            manual=step.needs_person or step.kind in (FixKind.NEW_NODE, FixKind.AUTOSCALE),
            edits=[report for edit in _edits(step) for report in _edit_reports(edit, patches, definitions)],
        )
        for step in steps
    ]


def _edits(step: CandidateStep) -> Sequence[Edit]:
    patches = (change for change in step.explicit_changes if isinstance(change, JsonPatch))
    return step.edits or [
        ObjectPatch(Reference(*reference_key(patch.reference)), tuple(patch.operations)) for patch in patches
    ]


def _edit_reports(
    edit: Edit, patches: Mapping[Reference, Iterator[list[dict[str, Any]]]], definitions: Definitions
) -> Iterator[EditReport]:
    match edit:
        case PodPatch():
            for target, remaining in patches.items():
                yield _edit_report(target, file=definitions.file_of(target), patch=next(remaining))
        case ObjectPatch(target, operations):
            yield _edit_report(target, file=definitions.file_of(target), patch=list(map(dict, operations)))
        case ObjectCreation(objects):
            for api_object in objects:
                yield _edit_report(_object_reference(api_object), added=to_document(api_object))
        case ObjectReplacement(api_object):
            yield _edit_report(_object_reference(api_object), added=to_document(api_object), deleted=True)
        case ControllerEffect():
            pass
        case PodEviction():
            yield _edit_report(edit.target, deleted=True)


def _edit_report(
    target: Reference,
    *,
    file: str | None = None,
    patch: list[dict[str, Any]] | None = None,
    added: dict[str, Any] | None = None,
    deleted: bool = False,
) -> EditReport:
    reference = TargetReference(kind=target.kind, namespace=target.namespace or None, name=target.name)
    words = [describe_operation(operation) for operation in patch or []]
    return EditReport(target=reference, file=file, patch=patch or [], words=words, added=added, deleted=deleted)


def _object_reference(api_object: TopLevel) -> Reference:
    kind = KIND_BY_TYPE[type(api_object)]
    return Reference(kind.kind, api_object.namespace if kind.namespaced else "", api_object.name)
