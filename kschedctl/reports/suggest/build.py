"""Build the reports of suggested fixes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.advice.costs import fix_cost
from kschedctl.advice.fix_commands import PatchTarget, fix_commands, is_manual
from kschedctl.advice.fix_step import (
    ControllerEffect,
    Edit,
    FixStep,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
    highest_risk,
    pod_patches,
)
from kschedctl.advice.risk import RISK_BY_KIND
from kschedctl.advice.search import Suggestion
from kschedctl.advice.verifier import PodDisplacement, Verification
from kschedctl.objects.json_patch import describe_operation, to_document
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.suggest.model import ChangeReport, EditReport, MoveReport, SuggestionReport, TargetReference

_ONE_POD_NOTE = "verified for one pod only"


def suggestion_reports(suggestions: Sequence[Suggestion], patch_target: PatchTarget) -> list[SuggestionReport]:
    """Report the fixes that can be made in the objects that define the pod."""
    return [
        SuggestionReport(
            text=suggestion.text,
            cost=suggestion.cost,
            node=suggestion.verification.node,
            nodes=list(suggestion.verification.nodes),
            preempts=list(suggestion.verification.victims),
            moves=[_move_report(displacement) for displacement in suggestion.verification.evicted_pods],
            needs_new_pod=patch_target.needs_new_pod(suggestion),
            changes=_change_reports(suggestion, patch_target),
            commands=fix_commands(suggestion, patch_target),
            risk=str(suggestion.risk),
            consequence="; ".join(dict.fromkeys(filter(None, _consequences(suggestion, patch_target)))),
            remaining=suggestion.verification.unscheduled_replicas,
            one_pod_only=_is_for_one_pod(suggestion.verification, patch_target),
            change_in=(patch_target.owner or patch_target.source) if _edits_workload(suggestion) else "",
        )
        for suggestion in suggestions
        if patch_target.can_apply(suggestion)
    ]


def object_fix_report(change: FixStep, target: Reference, nodes: Sequence[str], change_in: str) -> SuggestionReport:
    """Report a verified change to one object, after which all affected pods are scheduled on `nodes`."""
    fix = Suggestion(
        (change,),
        fix_cost((change,)),
        Verification(nodes[0], tuple(nodes), unscheduled_replicas=0),
        highest_risk((change,)),
    )
    return replace(suggestion_reports([fix], PatchTarget(target))[0], change_in=change_in)


def mark_verified_for_one_pod(fix: SuggestionReport) -> SuggestionReport:
    """Mark a fix that was verified for one pod, although it is reported for several."""
    return replace(fix, remaining=None, one_pod_only=True, consequence=f"{fix.consequence}; {_ONE_POD_NOTE}")


def _edits_workload(fix: Suggestion) -> bool:
    change_kinds = {change.kind for change in fix.changes}
    return "rollout" in change_kinds or ("gate" not in change_kinds and bool(pod_patches(fix.changes)))


def _consequences(fix: Suggestion, patch_target: PatchTarget) -> Iterator[str]:
    verification = fix.verification
    yield from (change.note or RISK_BY_KIND[change.kind][1] for change in fix.changes)
    evicted_pod_names = {
        f"{edit.target.namespace}/{edit.target.name}"
        for change in fix.changes
        if change.kind in ("move", "evict")
        for edit in change.edits
        if isinstance(edit, PodEviction)
    }
    for displacement in (
        displacement for displacement in verification.evicted_pods if displacement.pod in evicted_pod_names
    ):
        outcome_text = "is down until the autoscaler adds a node" if displacement.new_node else "stays pending"
        outcome_text = f"restarts on {displacement.target_node}" if displacement.target_node else outcome_text
        yield (
            f"{displacement.pod.rpartition('/')[2]} "
            f"{outcome_text if displacement.is_recreated else 'is not recreated'}"
        )
    if verification.victims:
        are_rescheduled = verification.rescheduled_victims == len(verification.victims)
        yield f"preempts {format_names(verification.victims, 2)}{', which can be rescheduled' * are_rescheduled}"
    if verification.stranded_victims:
        yield f"{plural(verification.stranded_victims, 'preempted pod')} cannot be rescheduled"
    if verification.restarts and patch_target.file is None:
        yield f"the rollout restarts {plural(verification.restarts, 'pod')}"
    if patch_target.needs_new_pod(fix):
        is_job = patch_target.target.kind in ("Job", "CronJob")
        yield "the Job must be recreated and its progress is lost" if is_job else "the pod must be recreated"
    if any(change.kind == "device-plugin" for change in fix.changes):
        return  # the input does not show how many devices the plugin would advertise
    if verification.unscheduled_replicas:
        replica_state = f"waiting for {verification.waits_for}" if verification.waits_for else "unscheduled"
        yield f"leaves {plural(verification.unscheduled_replicas, 'replica')} {replica_state}"
    elif _is_for_one_pod(verification, patch_target):
        yield _ONE_POD_NOTE


def _is_for_one_pod(verification: Verification, patch_target: PatchTarget) -> bool:
    return verification.unscheduled_replicas is None and (
        patch_target.target.kind != "Pod" or bool(patch_target.owner)
    )


def _move_report(displacement: PodDisplacement) -> MoveReport:
    return MoveReport(
        pod=displacement.pod,
        source=displacement.source,
        returns=displacement.is_recreated,
        target=displacement.target_node or displacement.new_node,
        may_come_first=displacement.fits_if_replaced_first,
    )


def _change_reports(suggestion: Suggestion, patch_target: PatchTarget) -> list[ChangeReport]:
    patches_by_target = {
        target: iter(patch_target.patches(suggestion, target) or ()) for target in patch_target.targets
    }
    return [
        ChangeReport(
            kind=change.kind,
            text=change.text,
            note=change.note,
            manual=is_manual(change),
            edits=[report for edit in change.edits for report in _edit_reports(edit, patch_target, patches_by_target)],
        )
        for change in suggestion.changes
    ]


def _edit_reports(
    edit: Edit, patch_target: PatchTarget, patches_by_target: Mapping[Reference, Iterator[list[dict[str, Any]]]]
) -> Iterator[EditReport]:
    match edit:
        case PodPatch():
            for target, target_patches in patches_by_target.items():
                yield _edit_report(target, file=patch_target.file, patch=next(target_patches))
        case ObjectPatch(target, operations):
            file = patch_target.manifests.files.get(target)
            yield _edit_report(target, file=file, patch=[dict(operation) for operation in operations])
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
    operation_texts = [describe_operation(operation) for operation in patch or []]
    return EditReport(
        target=reference, file=file, patch=patch or [], words=operation_texts, added=added, deleted=deleted
    )


def _object_reference(api_object: TopLevel) -> Reference:
    kind = KIND_BY_TYPE[type(api_object)]
    return Reference(kind.kind, api_object.namespace if kind.namespaced else "", api_object.name)
