"""Build the reports of suggested fixes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.change_step import ChangeStep
from kschedctl.advice.patch_target import PatchTarget
from kschedctl.advice.pdb_steps import PdbFix
from kschedctl.advice.screen import Suggestion
from kschedctl.advice.verifier import PodDisplacement, Verification
from kschedctl.advice.workload_changes import ONE_POD_NOTE, change_in, change_step, consequences, is_for_one_pod
from kschedctl.causes.steps.costs import fix_cost
from kschedctl.causes.steps.edits import (
    ControllerEffect,
    Edit,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
    highest_risk,
)
from kschedctl.causes.steps.kinds import Trait, has_trait
from kschedctl.objects.json_patch import describe_operation, to_document
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.reports.suggest.model import ChangeReport, EditReport, MoveReport, SuggestionReport, TargetReference
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import reference_key


def suggestion_reports(
    suggestions: Sequence[Suggestion], patch_target: PatchTarget, definitions: Definitions
) -> list[SuggestionReport]:
    """Report the fixes that can be made in the objects that define the pod."""
    return [
        SuggestionReport(
            text=fix.text,
            cost=fix.cost,
            node=fix.verification.node,
            nodes=list(fix.verification.nodes),
            preempts=list(fix.verification.victims),
            moves=[_move_report(displacement) for displacement in fix.verification.evicted_pods],
            needs_new_pod=patch_target.needs_new_pod(fix.changes),
            changes=_change_reports(fix, patch_target, definitions),
            commands=_commands(step, definitions),
            risk=str(fix.risk),
            consequence="; ".join(consequences(fix, patch_target, step.changes)),
            remaining=fix.verification.unscheduled_replicas,
            one_pod_only=is_for_one_pod(fix, patch_target),
            change_in=change_in(fix, patch_target),
            depends_on_order=fix.verification.depends_on_order,
            may_be_refused=definitions.may_refuse(step.changes),
        )
        for fix in suggestions
        if patch_target.can_apply(fix.changes)
        for step in [change_step(fix, patch_target, definitions)]
        if not definitions.refuses(step.changes)
    ]


def _commands(step: ChangeStep, definitions: Definitions) -> list[str]:
    """Return a step's commands. If one does harm without those before it, they stop at the first failure."""
    commands = [command for each in step.commands(definitions) for command in each]
    deletes = any(isinstance(each, Delete) and reference_key(each.reference).kind != "Pod" for each in step.changes)
    return [" && ".join(commands)] if commands and (deletes or step.kind == "pdb") else commands


def pdb_fix_report(fix: PdbFix, definitions: Definitions) -> SuggestionReport:
    """Report a fix with the PDB that it unblocks."""
    steps = (fix.step.as_candidate(),)
    verification = Verification(fix.nodes[0], tuple(fix.nodes), unscheduled_replicas=0)
    suggestion = Suggestion(steps, fix_cost(steps), verification, highest_risk(steps))
    namespace, _, name = fix.pdb.partition("/")
    target = PatchTarget(Reference("PodDisruptionBudget", namespace, name))
    (report,) = suggestion_reports([suggestion], target, definitions)
    return replace(report, commands=_commands(fix.step, definitions), change_in=fix.managed_by, unblocks=fix.pdb)


def mark_verified_for_one_pod(fix: SuggestionReport) -> SuggestionReport:
    """Mark a fix that was verified for one pod, although it is reported for several."""
    return replace(fix, remaining=None, one_pod_only=True, consequence=f"{fix.consequence}; {ONE_POD_NOTE}")


def _move_report(displacement: PodDisplacement) -> MoveReport:
    return MoveReport(
        pod=displacement.pod,
        source=displacement.source,
        returns=displacement.is_recreated,
        target=displacement.target_node or displacement.new_node,
        may_come_first=displacement.fits_if_replaced_first,
    )


def _change_reports(fix: Suggestion, patch_target: PatchTarget, definitions: Definitions) -> list[ChangeReport]:
    patches = {target: iter(patch_target.patches(fix.changes, target) or ()) for target in patch_target.targets}
    return [
        ChangeReport(
            kind=step.kind,
            text=step.text,
            note=step.note,
            manual=step.is_manual or has_trait(step.kind, Trait.MANUAL) or step.kind in ("new-node", "autoscale"),
            edits=[report for edit in step.edits for report in _edit_reports(edit, patches, definitions)],
        )
        for step in fix.changes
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
