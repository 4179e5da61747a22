"""Restate fixes as edits of a chart's values or of a repository. A rendered field is nothing that a user can edit."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import filterfalse, islice
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.search.proof import as_assumed, as_untested, with_doubt
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.diagnosis.causes.steps.fix_keys import FixKey, joined_fixes, with_drawback
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind
from kschedctl.errors import KschedError
from kschedctl.gitops.pull_request import Objects
from kschedctl.gitops.tracing.field_changes import FieldChange
from kschedctl.gitops.tracing.field_edits import EditSearch
from kschedctl.gitops.tracing.slots import Edits
from kschedctl.objects.patches.json_patch import apply_patch
from kschedctl.objects.text.phrases import format_names, join_sentences
from kschedctl.observer import SILENT
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.gate.runs import GateRuns, ScenarioRun
from kschedctl.operations.gate.source_edits.answers import (
    causes_of,
    is_clear_pass,
    is_confirmed,
    new_doubt,
)
from kschedctl.operations.gate.source_edits.editor import Editor, StepEdits
from kschedctl.operations.gate.source_edits.smaller_release import ReleaseTests, smaller_releases
from kschedctl.operations.simulate.api import SimulationQuestion
from kschedctl.parallel import IN_PROCESS
from kschedctl.parallel.meter import metered
from kschedctl.reports.fixes.model import FilePatch, FixReport, FixStep, ManifestEdit
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_entries import parse_entry
from kschedctl.whatif.changes.changes import Change, Delete

_MAX_TESTS: Final = 4
"""Each takes a rendering and a run of the gate. The size that fits, and taking back a change, come on top."""
_MAX_SIZES: Final = 3


class _Parts(NamedTuple):
    """The rendered objects as a fix leaves them, and what else it changes."""

    wanted: Objects
    other_changes: list[Change]


class _Restatement:
    """A fix as edits. Its test and its patch are made when they are needed, since each may run the gate."""

    def __init__(self, editor: Editor, before: GateRuns, parts: _Parts, edits: Mapping[FieldChange, Edits]) -> None:
        self._editor = editor
        self._before = before
        self.parts = parts
        self.edits_by_change = edits
        self.edits: Edits = {slot: value for each in edits.values() for slot, value in each.items()}
        self.answers: GateRuns | None = None

    def test(self) -> GateRuns:
        if self.answers is None:
            self.answers = self._editor.ask_again(self.parts.other_changes, self.edits)
        return self.answers

    @cached_property
    def patch(self) -> FilePatch | None:
        return self._editor.patch(self.edits, self.parts.wanted.keys(), self._before)


class SourceSteps:
    """Restates the fixes for some scenarios.

    Attributes:
        before: The scenarios without a fix.
        patched_edits: The edits of each fix that has become a patch.
    """

    def __init__(self, editor: Editor, runs: Sequence[ScenarioRun]) -> None:
        self._editor = editor
        self.before = GateRuns(runs)
        self.patched_edits: list[Edits] = []
        self._restatements: dict[FixKey, _Restatement | None] = {}

    @cached_property
    def search(self) -> EditSearch:
        """Finds the edits."""
        return EditSearch(self._editor.tracer, self._editor.places)

    def restated(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        """Return the fixes that pass their test as edits, or need none."""
        return list(map(self._located, self._all_restated(fixes)))

    def for_question(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        """Like `restated`, and add the size that fits unless the first fix passes without new nodes."""
        return list(map(self._located, self._with_smaller_release(self._all_restated(fixes))))

    def has_edits(self, fix: FixReport) -> bool:
        """Return whether edits of the source reach all that a fix changes in the rendered manifests."""
        with suppress(OutOfBudgetError):
            return self._restatement(fix) is not None
        return False

    def _all_restated(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        restated = (each for fix in fixes for each in self._restated(fix))
        return joined_fixes(with_drawback(fix, Drawback.NOT_IN_SOURCE, self._edits_rendering(fix)) for fix in restated)

    def _with_smaller_release(self, restated: list[FixReport]) -> list[FixReport]:
        first = next((fix for fix in restated if fix.risk != "disruptive"), None)
        if first and first.proof == "untested":
            return restated
        is_usable = first is not None and first.is_complete and not self._edits_rendering(first)
        lacks_room = any(entry.stage in ("create", "schedule") for entry in causes_of(self.before))
        if not lacks_room or (first and is_usable and FixKind.NEW_NODE not in first.kinds):
            return restated
        if (smaller := self._smaller_release) is None:
            return restated
        # Like new nodes, it only finds room. If only larger nodes would do, it is as much of a last resort.
        shared = {Drawback.LEAVES_CAUSE, Drawback.LAST_RESORT}.intersection(first.drawbacks if first else ())
        for drawback in shared | ({Drawback.SIDE_EFFECT} if Drawback.LAST_RESORT in shared else set()):
            smaller = with_drawback(smaller, drawback)
        return joined_fixes([*(fix for fix in restated if fix.key != smaller.key), smaller])

    def _edits_rendering(self, fix: FixReport) -> bool:
        """Return whether a step of a fix still edits a rendered manifest."""
        return any(self._editor.is_rendered(edit.file) for step in fix.steps for edit in step.edits)

    @cached_property
    def _smaller_release(self) -> FixReport | None:
        """The edits with which the release needs no new node."""
        facts = self._failed_run.facts
        if facts is None or not facts.prepared.cluster.options.fixes:
            return None
        blocked = set(filter(None, (self._editor.key_of(entry.workload) for entry in causes_of(self.before))))
        tests = ReleaseTests(self._rules_out, self._passes_as_edits, self._passes)
        objects = self._editor.release_of(blocked)
        fixes = smaller_releases(objects, blocked, self._editor.label, tests, facts.prepared.cluster.session)
        restated = (each for fix in islice(fixes, _MAX_SIZES) for each in self._restated(fix, is_required=True))
        with suppress(OutOfBudgetError):
            return next(filterfalse(self._edits_rendering, restated), None)
        return None

    @property
    def _failed_run(self) -> ScenarioRun:
        return next(run for run in self.before.runs if run.causes)

    def _rules_out(self, changes: Sequence[Change]) -> bool:
        facts = self._failed_run.facts
        assert facts is not None
        cluster, question, release = facts.prepared.cluster, facts.prepared.options, facts.prepared.release
        assert isinstance(question, SimulationQuestion)
        expectations = self._failed_run.scenario.expectations
        baseline = Baseline(cluster, question, expectations, release, facts.base, SILENT, IN_PROCESS, facts.only_new)
        current_budget().require_question()
        with metered() as meter:
            try:
                return baseline.edited(changes).fails_at_once()
            except KschedError:  # The whole gate says what that means.
                return False
            finally:
                current_budget().charge(meter.cycles)

    def _passes_as_edits(self, fix: FixReport) -> bool:
        restatement = self._restatement(fix)
        return restatement is not None and is_clear_pass(self.before, restatement.test())

    def _passes(self, changes: Sequence[Change]) -> bool:
        return is_clear_pass(self.before, self._editor.ask_again(changes, {}))

    def _restated(self, fix: FixReport, *, is_required: bool = False) -> list[FixReport]:
        try:
            return list(self._tested(fix, is_required=is_required))
        except OutOfBudgetError:
            restatement = self._restatements.get(fix.key)
            return [as_untested(self._with_edits(fix, restatement, None) if restatement else fix)]

    def _tested(self, fix: FixReport, *, is_required: bool) -> Iterator[FixReport]:
        if not self._edits_rendering(fix):
            yield fix
        elif (restatement := self._restatement(fix)) is None:
            yield _as_assumed(fix)
        elif fix.proof == "untested" or not (is_required or self._may_test(restatement)):
            yield _as_assumed(self._with_edits(fix, restatement, None))
        elif is_confirmed(fix, self.before, after := restatement.test()):
            patch = restatement.patch if fix.is_complete and after.all_scenarios_pass else None
            doubt = new_doubt(self.before, after) if fix.is_complete else ""
            yield with_doubt(self._with_edits(fix, restatement, patch), doubt)

    def _may_test(self, restatement: _Restatement) -> bool:
        with_answers = [each for each in self._restatements.values() if each and each.answers]
        if restatement in with_answers:
            return True
        # Once a fix has become a patch, further ones only add a choice.
        return len(with_answers) < _MAX_TESTS and not (self.patched_edits and current_budget().cuts_search())

    def _restatement(self, fix: FixReport) -> _Restatement | None:
        """Return None if no edit reaches one of a fix's fields."""
        if fix.key not in self._restatements:
            self._restatements[fix.key] = self._new_restatement(fix)
        return self._restatements[fix.key]

    def _new_restatement(self, fix: FixReport) -> _Restatement | None:
        if not ((parts := self._parts(fix)) and (edits := self.search.edits_for(parts.wanted))):
            return None
        restatement = _Restatement(self._editor, self.before, parts, edits)
        return restatement if self._editor.can_show(restatement.edits, parts.wanted) else None

    def _parts(self, fix: FixReport) -> _Parts | None:
        """Return None if a fix does something else to a manifest than to patch the fields that it has."""
        objects = self._editor.tracer.objects
        wanted: dict[WorkloadKey, Any] = {}
        other_changes: list[Change] = []
        for change in fix.changes:
            ((kind, argument),) = change.entry.items()
            if not self._editor.is_rendered(change.file):
                other_changes += parse_entry(kind, argument, ChangeContext())
                continue
            if (key := self._editor.key_of(change.object)) is None or not change.patch:
                return None
            try:
                wanted[key] = apply_patch(wanted.get(key) or objects[key], change.patch)
            except (LookupError, TypeError):  # it patches a field that a default adds
                return None
            other_changes += [Delete(argument["object"])] if argument.get("recreate") else []
        return _Parts(wanted, other_changes)

    def _with_edits(self, fix: FixReport, restatement: _Restatement, patch: FilePatch | None) -> FixReport:
        steps = list(self._steps(fix.steps, restatement))
        steps[-1] = with_readers(steps[-1], patch)
        if restatement.parts.other_changes or fix.destroys_data:
            patch = None
        if patch:
            self.patched_edits.append(restatement.edits)
        is_reworded = [step.text for step in steps] != [step.text for step in fix.steps]
        text = ". ".join(step.text for step in steps) if is_reworded else fix.text
        return replace(fix, steps=steps, text=text, file_patch=patch)

    def _steps(self, steps: Sequence[FixStep], restatement: _Restatement) -> Iterator[FixStep]:
        """Give each edit to the step that edits its field. A step that an earlier edit has made needless goes."""
        is_rendered = self._editor.is_rendered
        rendered = [(index, edit) for index, step in enumerate(steps) for edit in step.edits if is_rendered(edit.file)]
        own_edits: dict[int, StepEdits] = {}
        for change, edits in restatement.edits_by_change.items():
            index, edit = max(rendered, key=lambda pair: self._closeness(pair[1], change))
            subject, earlier = own_edits.get(index, (edit.object, {}))
            own_edits[index] = StepEdits(subject, {**earlier, **edits})
        for index, step in enumerate(steps):
            other_edits = [edit for edit in step.edits if not is_rendered(edit.file)]
            rest = replace(step, edits=other_edits, commands=step.further_commands)
            if len(other_edits) == len(step.edits):
                yield step
            elif index in own_edits and own_edits[index].edits:
                yield self._editor.with_edits(rest, own_edits[index])
            elif other_edits or step.further_commands:
                yield rest

    def _closeness(self, edit: ManifestEdit, change: FieldChange) -> tuple[bool, bool, int]:
        """Rank how well an edit of a manifest covers a field."""
        is_below = path_text(change.path).startswith(edit.parent)
        return self._editor.key_of(edit.object) == change.key, is_below, is_below * len(edit.parent)

    def _located(self, fix: FixReport) -> FixReport:
        if not self._edits_rendering(fix) or (parts := self._parts(fix)) is None:
            return fix
        changes = self.search.changes_to(parts.wanted)

        def located(edit: ManifestEdit) -> ManifestEdit:
            own = (change for change in changes if all(self._closeness(edit, change)[:2]))
            change = next(own, None) if edit.removed and self._editor.is_rendered(edit.file) else None
            return self._editor.located(edit, self.search.field_of(change)) if change else edit

        with suppress(OutOfBudgetError), current_budget().tracing():
            return replace(fix, steps=[replace(step, edits=list(map(located, step.edits))) for step in fix.steps])
        return fix


def _as_assumed(fix: FixReport) -> FixReport:
    """A lower proof stays as it is, whatever form the user has to write it in."""
    return as_assumed(fix) if fix.is_complete else fix


def with_readers(step: FixStep, patch: FilePatch | None) -> FixStep:
    """Name the other applications that read the files of a patch."""
    if not (patch and patch.other_readers):
        return step
    sentence = f"The file is also read by {format_names(patch.other_readers)}, so check what the edit does there."
    return replace(step, consequence=join_sentences(step.consequence, sentence))
