"""Show a fix as a next step."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.causes.steps.kinds import Trait, has_trait
from kschedctl.objects.phrases import as_sentence, format_names
from kschedctl.reports.diagnostic.model import Action, NextStep, ShownEdit
from kschedctl.reports.follow_up import with_context
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.suggest.fixes import FixReport, ManifestEdit, RemedyChange, without_kind
from kschedctl.sources.content import KUSTOMIZE_PREFIX

_PIPES: Final = ("/dev/", "/proc/")


def step_of_fix(fix: FixReport, cluster: ClusterSummary | None) -> NextStep:
    """Return the instructions of a fix with the commands and edits that were tested."""
    actions: list[Action] = []
    for step in fix.steps:
        stated = {sentence for action in actions for sentence in action.price}
        price = [sentence for sentence in _price(step) if sentence not in stated]
        commands = [
            with_context(command, cluster) for command in (step.further_commands if step.edits else step.commands)
        ]
        actions.append(Action(step.text, price, commands, list(map(_shown_edit, step.edits))))
    return NextStep(actions or [Action(fix.text)], proof_label(fix), list(proof_limits(fix)))


def proof_label(fix: FixReport) -> str:
    """Say in a few words how far a fix is tested."""
    if fix.proof == "assumed" or fix.may_be_refused or _assumes_repair(fix):
        return "partly tested"
    return "tested for one pod" if fix.proof == "one-pod" else "tested"


def proof_limits(fix: FixReport) -> Iterator[str]:
    """Yield what the test of a fix leaves open, unless the consequences of its steps say so."""
    if fix.may_be_refused:
        yield "An admission policy or webhook may refuse the change."
    if fix.remaining and fix.scope != "workload":
        yield f"That does not help {format_names(list(map(without_kind, fix.remaining)), 2)}."
    elif fix.proof == "partial" and not fix.remaining:
        yield "Other problems remain." if fix.removes_cause else "That solves only a part of the problem."
    if fix.depends_on_order or fix.proof == "some-orders":
        yield "Depending on timing, it may not be enough."


def _assumes_repair(fix: FixReport) -> bool:
    return any(has_trait(kind, Trait.ASSUMED) for kind in fix.kinds)


def _price(step: RemedyChange) -> Iterator[str]:
    if step.consequence:
        yield as_sentence(step.consequence)
    if any(edit.template for edit in step.edits):
        yield "Make the edit in the Helm chart or its values."
    if any(edit.is_shared for edit in step.edits):
        yield "A YAML anchor shares this value, so copy it before you edit it."


def _shown_edit(edit: ManifestEdit) -> ShownEdit:
    """Name the field and the object too, unless the line alone leads the reader to the place."""
    is_generated = edit.file == "stdin" or edit.file.startswith((KUSTOMIZE_PREFIX, *_PIPES))
    location = edit.file
    if edit.line and not edit.file.startswith(KUSTOMIZE_PREFIX):
        location += f":{edit.line}"
        if edit.last_line and edit.last_line > edit.line:
            location += f"-{edit.last_line}"
    if edit.template:
        location = edit.template if is_generated else f"{location}, from {edit.template}"
    needs_path = is_generated or not edit.is_easy_to_find
    if needs_path and not edit.template:
        location += f", {edit.object.kind} {edit.object.name}"
    if edit.parent and (needs_path or not edit.removed):
        location += f", under {edit.parent.removeprefix('spec.template.spec.')}"
    return ShownEdit(location, edit.removed, edit.added)
