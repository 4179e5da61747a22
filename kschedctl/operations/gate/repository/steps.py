"""Add what only a pull request offers to the fixes: the files of other applications, and taking back the change."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from kschedctl.diagnosis.advice.search.proof import with_doubt
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes, with_drawback
from kschedctl.diagnosis.causes.steps.kinds import Drawback
from kschedctl.gitops.edits.text import TextEdit
from kschedctl.gitops.tracing.fields import Field, is_same
from kschedctl.gitops.tracing.slots import Edits, filled, text_edits
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.operations.gate.repository.editor import AskAgain, RepositoryEditor
from kschedctl.operations.gate.repository.other_applications import in_other_applications
from kschedctl.operations.gate.repository.rendered_fields import RenderedFields, is_rendered
from kschedctl.operations.gate.repository.take_back import (
    APPLICATION_KINDS,
    are_old_refusals,
    is_mistyped,
    reverts_to_try,
    spec_changes,
    take_back_fix,
)
from kschedctl.operations.gate.runs import ScenarioRun
from kschedctl.operations.gate.source_edits.answers import (
    causes_of,
    new_doubt,
)
from kschedctl.operations.gate.source_edits.editor import StepEdits
from kschedctl.operations.gate.source_edits.steps import SourceSteps, with_readers
from kschedctl.reports.fixes.model import FixReport


class RepositorySteps:
    """Restates the fixes of a gate."""

    def __init__(self, fields: RenderedFields, runs: Sequence[ScenarioRun], ask_again: AskAgain) -> None:
        self._fields = fields
        self._tracer = fields.tracer
        self._editor = RepositoryEditor(fields, ask_again)
        self._steps = SourceSteps(self._editor, runs)
        self._before = self._steps.before
        self._causes = causes_of(self._before)

    def for_question(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        """Like `restated`, and take back the traced edit. A mistyped value is corrected before the cluster changes."""
        restated = self._steps.for_question(list(map(self._in_own_file, fixes)))
        with suppress(OutOfBudgetError):
            if self._wants_take_back(restated) and (take_back := self._take_back()):
                restated = joined_fixes([*restated, take_back])
        patches = (fix for fix in restated if fix.file_patch and fix.risk != "disruptive")
        correction = min(patches, key=lambda fix: Drawback.NO_EVIDENCE in fix.drawbacks, default=None)
        if correction and is_mistyped(self._fields, self._causes):
            judged = (with_drawback(fix, Drawback.LEAVES_CAUSE, fix is not correction) for fix in restated)
            restated = joined_fixes(judged)
        with suppress(OutOfBudgetError), current_budget().tracing():
            return [*map(self._with_cause_line, restated[:1]), *restated[1:]]
        return restated

    def restated(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        """Return the fixes with their edits in the repository, apart from those that then fail their test."""
        return self._steps.restated(list(map(self._in_own_file, fixes)))

    def _in_own_file(self, fix: FixReport) -> FixReport:
        """A deploy tool would undo a command, so that remains only if no edit of the object's file passes."""
        moved = in_other_applications(fix, self._fields)
        return moved if moved and self._steps.has_edits(moved) and self._steps.restated([moved]) else fix

    def _with_cause_line(self, fix: FixReport) -> FixReport:
        """Name the line behind the cause, if a fix changes only the cluster."""
        if not fix.steps or fix.file_patch or any(is_rendered(change.file) for change in fix.changes):
            return fix
        settings = [setting for entry in self._causes[:1] for setting in entry.cause.settings]
        fields = list(filter(None, map(self._fields.field_of, settings)))
        for field in sorted(fields, key=lambda field: not self._tracer.is_changed(field)):
            if origin := self._fields.origin_of(field):
                name = next(step for step in reversed(field.steps) if isinstance(step, str))
                sentence = f"The field {name} of {field.key.name} is set in {origin.file}:{origin.line}."
                last = replace(fix.steps[-1], consequence=join_sentences(fix.steps[-1].consequence, sentence))
                return replace(fix, steps=[*fix.steps[:-1], last])
        return fix

    def _wants_take_back(self, fixes: Sequence[FixReport]) -> bool:
        """Beside a usable patch, taking back the change only adds a choice, so the budget may cut it."""
        if self._before.all_scenarios_pass:
            return False
        has_patch = any(fix.file_patch and fix.risk != "disruptive" and not fix.doubt for fix in fixes)
        return not (has_patch and current_budget().cuts_search())

    def _take_back(self) -> FixReport | None:
        """Return the smallest part of the change without which the gate passes, unless a fix includes that."""
        blockers = [caveat for caveat in self._before.caveats if caveat.blocks]
        if not self._causes and are_old_refusals(self._fields, blockers):
            return None
        specs = (Field(key, ("spec",)) for key in self._tracer.objects if key.kind not in APPLICATION_KINDS)
        if not any(map(self._tracer.is_changed, specs)):
            return None  # The fix would have no change to show, as after a mere rename.
        helps = list(dict.fromkeys(entry.workload for entry in self._causes))
        tried: list[dict[str, str]] = []
        for reverts in filter(None, reverts_to_try(self._fields, self._causes)):
            edits = text_edits(reverts)
            if (texts := filled(self._tracer.files, edits)) in tried:
                continue
            tried.append(texts)
            if any(self._has_effect_of(each, reverts) for each in self._steps.patched_edits):
                return None
            if not (after := self._editor.ask_again((), edits)).all_scenarios_pass:
                continue
            shown = self._editor.shown(StepEdits(next(iter(helps), NamedObject(kind="", name="")), edits))
            if fix := take_back_fix(self._tracer.objects, self._tracer.render(reverts), shown, helps):
                refused = (self._fields.key_of(obj) for blocker in blockers for obj in blocker.objects)
                patch = self._editor.patch(edits, set(filter(None, refused)), self._before)
                fix = replace(fix, steps=[with_readers(fix.steps[0], patch)], file_patch=patch)
                return with_doubt(fix, new_doubt(self._before, after))
        return None

    def _has_effect_of(self, edits: Edits, reverts: Sequence[TextEdit]) -> bool:
        """Return whether some edits restore every field that the `reverts` do."""
        objects, reverted = self._tracer.objects, self._tracer.render(reverts)
        keys = (key for key in objects if key in reverted and key.kind not in APPLICATION_KINDS)
        changes = [each for key in keys for each in spec_changes(key, objects[key], reverted[key])]
        search = self._steps.search
        edited = search.renderings.objects(edits)
        return bool(changes) and all(is_same(search.field_of(each).value_in(edited), each.new) for each in changes)
