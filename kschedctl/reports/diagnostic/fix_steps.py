"""Word a fix as a step, with the commands and edits that were tested."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence, Set
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.kinds import Approach, FixKind, Trait, has_trait, step_label
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_sentence, format_names, lower_first
from kschedctl.reports.command_target import with_context
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.fixes.model import FixReport, FixStep, ManifestEdit, without_kind
from kschedctl.reports.layout.diagnostic import NextStep, ShownEdit, StepAction
from kschedctl.sources.files.content import CHART_PREFIX, GENERATED_PREFIXES

_CREATION: Final = re.compile(r"(printf .* \| )?kubectl create (?!--raw)[^&]*")
_OWNED_KINDS: Final = ("Pod", "ReplicaSet", "Deployment", "StatefulSet", "Job")
_PIPES: Final = ("/dev/", "/proc/")
_ASSUMPTIONS: Final = {
    FixKind.NODE_REPAIR: "the node recovers",
    FixKind.GATE: "the gate is removed",
    FixKind.DEVICE_PLUGIN: "a node has the hardware",
    FixKind.NODE_AGENT: "the DaemonSet's pods then provide what the nodes lack",
    FixKind.NEW_CLASS: "the new StorageClass can provision volumes",
    FixKind.NEW_NODE: "the pool creates such nodes",
    FixKind.POOL_LIMIT: "the new nodes launch",
    FixKind.AUTOSCALE: "the new nodes launch",
}


def step_of_fix(fix: FixReport, scope: str = "") -> NextStep:
    """Return the instructions of a fix with the commands and edits that were tested. See `proof_label` for `scope`."""
    actions = [_action(step, fix) for step in fix.steps]
    limits = [*(sentence for step in fix.steps for sentence in step.usage), *proof_limits(fix)]
    approach = Approach.of(fix.kinds[0], is_disruptive=fix.risk == "disruptive") if fix.kinds else None
    only_preempts = approach is Approach.PREEMPTION and len(fix.steps) == 1
    if only_preempts or fix.kinds in ([FixKind.UNCORDON], [FixKind.WORKAROUND]):
        # An alternative is shown without its price, but no test shows whether these steps are acceptable.
        limits[:0] = [as_sentence(step.full_consequence) for step in fix.steps if step.full_consequence]
    return NextStep(
        actions or [StepAction(fix.text)],
        proof_label(fix, scope),
        limits,
        is_disruptive=bool(fix.losses),
        is_withheld=fix.destroys_data,
        approach=approach,
        edited=_edited_objects(fix),
        untested_because="not-tried" if fix.proof == "untested" else None,
    )


def step_below_cause(fix: FixReport, other_workloads: Set[NamedObject], scope: str) -> NextStep:
    """Word a fix below one cause's headline. Its actions for the `other_workloads` come last, and say so."""
    step = step_of_fix(fix, scope)
    if len(fix.steps) < 2:
        return step
    own: list[StepAction] = []
    separate: list[StepAction] = []
    for change, action in zip(fix.steps, step.actions, strict=True):
        changed = _changed_objects(change, fix)
        instruction = lower_first(action.instruction)
        if len(changed) == 1 and changed <= other_workloads:
            separate.append(replace(action, instruction=f"For a separate problem, {instruction}"))
        else:
            own.append(action)
    return replace(step, actions=[*own, *separate])


def _changed_objects(step: FixStep, fix: FixReport) -> set[NamedObject]:
    """Return the objects that one step of a fix changes, by an edit or with a command."""
    with_command = {change.object for change in fix.changes if set(change.commands) & set(step.commands)}
    return with_command | {edit.object for edit in step.edits}


def _edited_objects(fix: FixReport) -> list[NamedObject]:
    """Return what a fix changes. An edit of pods that has no patch, or a patch of their controller, is for `helps`."""
    changed = [change.object for change in fix.changes]
    if changed:
        edits_pods = any(obj.kind in _OWNED_KINDS for obj in changed) and not fix.has_only(Trait.DISPLACES)
    else:
        edits_pods = not (fix.has_only(Trait.CAPACITY) or fix.has_only(Trait.MANUAL))
    return [*changed, *fix.helps] if edits_pods else changed


def proof_label(fix: FixReport, scope: str = "") -> str:
    """Say in a few words how far a fix is tested, and with which option if the question lacks that.

    `scope` names what it was sought for, such as `pool data`. It appears only if the fix removes that cause.
    """
    if _edits_chart(fix) or fix.proof == "untested":
        return step_label(None)
    is_assumed = fix.may_be_refused or _assumes_repair(fix)
    label = step_label("assumed" if is_assumed else fix.proof, _tested_part(fix, scope))
    return f"{label} with --autoscale" if fix.implies_autoscale else label


def _edits_chart(fix: FixReport) -> bool:
    """Return whether a fix needs another template. No rendering has shown what that edit does."""
    return any(edit.file.startswith(CHART_PREFIX) for step in fix.steps for edit in step.edits)


def _tested_part(fix: FixReport, scope: str) -> str:
    if fix.proof != "partial" or not fix.removes_cause:
        return ""
    if scope:
        return f"for {scope}"
    if fix.remaining:
        return ""  # `proof_limits` names them
    return f"for {short_name(fix.helps[0])}" if len(fix.helps) == 1 else "for this cause"


def proof_limits(fix: FixReport) -> Iterator[str]:
    """Yield what the test of a fix leaves open."""
    if fix.proof == "untested":
        yield "This step is untested. To test it, add --suggest."
    elif _edits_chart(fix) and fix.proof != "assumed":  # only a gate looks for a value, and marks a fix that has none
        yield "To get that step in the chart's values, use kschedctl gate."
    elif _edits_chart(fix):
        templates = format_names(sorted({edit.template or "" for step in fix.steps for edit in step.edits} - {""}))
        yield f"No value was found for all of that. It is set in {templates or 'the chart'}."
    elif fix.may_be_refused:
        yield "An admission policy or webhook may refuse the change."
    elif (fix.proof == "assumed" and not fix.doubt) or _assumes_repair(fix):
        yield from _assumptions(fix)
    if fix.doubt:
        yield f"The answer is then uncertain: {fix.doubt}."
    if fix.remaining and fix.scope != "workload":
        if further := [without_kind(name) for name in fix.remaining if fix.trial.has_other_cause(name)]:
            yield f"Another cause then blocks {format_names(further, 2)}."
        if unhelped := [without_kind(name) for name in fix.remaining if not fix.trial.has_other_cause(name)]:
            yield f"That does not help {format_names(unhelped, 2)}."
    elif fix.proof == "partial" and not (fix.remaining or fix.removes_cause):
        yield "That solves only a part of the problem."
    if fix.depends_on_order or fix.proof == "some-orders":
        yield "It can fail if the pods are scheduled in another order."


def _assumptions(fix: FixReport) -> Iterator[str]:
    if assumptions := [assumption for kind, assumption in _ASSUMPTIONS.items() if kind in fix.kinds]:
        yield f"Not tested: whether {assumptions[0]}."
    else:
        yield "Not tested: whether the pods start after this change."


def _assumes_repair(fix: FixReport) -> bool:
    # A simulation shows what an agent provides only if a node of the same type already has it.
    awaits_agent = FixKind.NODE_AGENT in fix.kinds and fix.proof not in ("passes", "some-orders")
    return awaits_agent or any(has_trait(kind, Trait.ASSUMED) for kind in fix.kinds)


def _action(step: FixStep, fix: FixReport) -> StepAction:
    commands = step.further_commands if step.edits else step.commands
    shown_edits = list(map(_shown_edit, _joined_edits(step.edits)))
    # One Helm value may set several fields.
    distinct_edits = [edit for index, edit in enumerate(shown_edits) if edit not in shown_edits[:index]]
    has_values = any(edit.value for edit in step.edits)
    return StepAction(step.text, list(_price(step, fix)), commands, distinct_edits if has_values else shown_edits)


def _order_of_work(commands: Sequence[str]) -> str:
    """An object must exist before a manifest refers to it. Other commands act on what the manifest has changed."""
    if not _CREATION.fullmatch(commands[0]):
        return "Apply the edited manifest before you run the command."
    if all(map(_CREATION.fullmatch, commands)):
        return "Run kubectl create before you apply the edited manifest."
    return "Run kubectl create, then apply the edited manifest, and then run the rest."


def _price(step: FixStep, fix: FixReport) -> Iterator[str]:
    if step.full_consequence:
        yield as_sentence(step.full_consequence)
    deleted = [change.object for change in fix.changes if "delete" in change.entry]
    edits_live_cluster = not any(edit.is_cluster_input for edit in step.edits)
    if edits_live_cluster and (replaced := next((edit.object for edit in step.edits if edit.object in deleted), None)):
        yield f"Delete the live {replaced.kind} before you apply the edited manifest, which cannot update it."
    elif step.further_commands:
        yield _order_of_work([with_context(command, None) for command in step.further_commands])
    yield from _helm_sentences([e for e in step.edits if e.template and not e.file.startswith(CHART_PREFIX)])
    if any(line.endswith(": ...") for edit in step.edits if edit.added for line in edit.removed):
        yield 'Below, "..." stands for the value in your file.'
    if any(edit.is_shared for edit in step.edits):
        yield "A YAML anchor shares this value, so copy it before you edit it."


def _helm_sentences(edits: Sequence[ManifestEdit]) -> Iterator[str]:
    """Say where to edit rendered fields. Helm silently ignores their paths in a values file."""
    values = [edit.value for edit in edits if edit.value]
    if names := [value.key if value.added else f"{value.key} ({value.file}:{value.line})" for value in values]:
        yield f"In the Helm values, edit {format_names(list(dict.fromkeys(names)))}."
    if any(values.count(value) < value.uses for value in values):
        yield "That also changes other fields, which was not tested."
    if len(values) < len(edits):
        yield "The Helm values may use other keys than the rendered manifest, so check the template."


def _joined_edits(edits: Sequence[ManifestEdit]) -> list[ManifestEdit]:
    """Show the new values of neighboring fields under one location."""
    joined: list[ManifestEdit] = []
    for edit in edits:
        if joined and _continues(joined[-1], edit):
            first = joined.pop()
            edit = replace(
                first, last_line=edit.last_line, removed=first.removed + edit.removed, added=first.added + edit.added
            )
        joined.append(edit)
    return joined


def _continues(first: ManifestEdit, second: ManifestEdit) -> bool:
    if (first.object, first.parent) != (second.object, second.parent) or first.last_line is None:
        return False
    if first.value or second.value:
        return False
    are_line_for_line = all(len(edit.removed) == len(edit.added) for edit in (first, second))
    return are_line_for_line and second.line in (first.last_line, first.last_line + 1)


def _shown_edit(edit: ManifestEdit) -> ShownEdit:
    """Name the field and the object too, unless the line alone leads the reader to the place."""
    if (value := edit.value) and value.added:
        return ShownEdit(f"{value.file}:{value.line}", value.removed, value.added)
    is_generated = edit.file == "stdin" or edit.file.startswith((*GENERATED_PREFIXES, *_PIPES))
    location = edit.file
    if edit.line and not edit.file.startswith(GENERATED_PREFIXES):
        location += f":{edit.line}"
        if edit.last_line and edit.last_line > edit.line:
            location += f"-{edit.last_line}"
    if edit.template:
        location = f"rendered from {edit.template}" if is_generated else f"{location}, from {edit.template}"
    needs_path = is_generated or not edit.is_easy_to_find
    if needs_path and not edit.template:
        location += f", {edit.object.kind} {edit.object.name}"
    if edit.parent and (needs_path or not edit.removed):
        parent = edit.parent.removeprefix("spec.template.spec.")
        location += f", under {parent}"
    return ShownEdit(location, edit.removed, edit.added)
