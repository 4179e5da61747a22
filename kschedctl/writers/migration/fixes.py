"""Move the fixes that releases up to 0.14.0 stored under `remedies`, `suggestions` and a node's `helps`.

From 0.8 on, those keys only repeat `fixes`. In 0.7, `fixes` has neither steps nor a scope, and before that it does not
exist.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final

import msgspec
from msgspec import field

from kschedctl.diagnosis.causes.steps.kinds import Proof
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject
from kschedctl.reports.fixes.model import FixChange, FixPlacement, FixReport, FixStep

_Document = dict[str, Any]
_ONE_POD_NOTES: Final = (" It was tested for one pod only.", "; verified for one pod only")


class _Remedy(ReportObject, frozen=True, kw_only=True):
    """An entry of `remedies`: a fix for the whole question."""

    changes: list[FixStep]
    complete: bool
    remaining: list[str] = field(default_factory=list)
    depends_on_order: bool = False
    proof: Proof | None = None
    may_be_refused: bool = False


class _Edit(ReportObject, frozen=True, kw_only=True):
    target: NamedObject
    file: str | None
    patch: list[_Document]
    added: _Document | None
    deleted: bool


class _Change(ReportObject, frozen=True, kw_only=True):
    kind: str
    note: str
    edits: list[_Edit]


class _Move(ReportObject, frozen=True, kw_only=True):
    pod: str


class _Suggestion(ReportObject, frozen=True, kw_only=True):
    """An entry of `suggestions` or `helps`: a fix for one workload."""

    text: str
    cost: float
    node: str
    nodes: list[str]
    preempts: list[str]
    moves: list[_Move]
    changes: list[_Change]
    commands: list[str]
    risk: str = ""
    consequence: str | None = None
    one_pod_only: bool = False
    change_in: str = ""
    depends_on_order: bool = False
    unblocks: str = ""
    may_be_refused: bool = False


class _FormerKeys(ReportObject, frozen=True, kw_only=True):
    """A part of a stored report, reduced to its fixes."""

    remedies: list[_Remedy] = field(default_factory=list)
    suggestions: list[_Suggestion] = field(default_factory=list)
    helps: list[_Suggestion] = field(default_factory=list)
    shortfall: _FormerKeys | None = None
    fixes: list[_Document] = field(default_factory=list)
    pod_fixes: list[_Document] = field(default_factory=list)
    pdb_fixes: list[_Document] = field(default_factory=list)


def with_migrated_fixes(part: _Document, model_keys: Collection[str]) -> _Document:
    """Return a part of a report with all its fixes under the keys that its model has."""
    stored = msgspec.convert(part, _FormerKeys)
    for_question = list(map(_from_remedy, (stored.shortfall or stored).remedies))
    for_workload = list(map(_from_suggestion, [*stored.suggestions, *stored.helps]))
    if "pdbFixes" in model_keys:
        return part | {
            "fixes": _completed(stored.fixes, for_question),
            "pdbFixes": _completed(stored.pdb_fixes, for_workload),
        }
    if "podFixes" in model_keys:
        # Beside it, `fixes` has only what `--changes` can read, and the former keys have no such entries.
        current = [fix for fix in stored.pod_fixes or stored.fixes if fix.get("scope")]
        complete = _completed(_completed(current, for_question), for_workload)
        return part if complete == current else part | {"podFixes": complete}
    return part | {"fixes": _completed(_completed(stored.fixes, for_question), for_workload)}


def _completed(stored_fixes: list[_Document], former_fixes: list[FixReport]) -> list[_Document]:
    """Add former fixes of one scope, unless they are repeats. A stored fix with the same text gains what it lacks."""
    if not former_fixes or any(fix.get("scope") == former_fixes[0].scope for fix in stored_fixes):
        return stored_fixes
    fixes = list(stored_fixes)
    for former in former_fixes:
        document = msgspec.to_builtins(former)
        for index, fix in enumerate(fixes):
            if fix.get("text") == former.text and not fix.get("scope"):
                fixes[index] = document | fix
                break
        else:
            fixes.append(document)
    return fixes


def _from_remedy(remedy: _Remedy) -> FixReport:
    proof = remedy.proof or ("passes" if remedy.complete else "partial")
    return FixReport(
        text=". ".join(step.text for step in remedy.changes),
        proof="some-orders" if proof == "passes" and remedy.depends_on_order else proof,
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


def _from_suggestion(suggestion: _Suggestion) -> FixReport:
    kinds = [change.kind for change in suggestion.changes]
    step = FixStep(
        kind=kinds[0] if kinds else "",
        text=suggestion.text,
        subject=suggestion.unblocks and f"PodDisruptionBudget {suggestion.unblocks}",
        risk=suggestion.risk,
        consequence=_consequence(suggestion),
        commands=suggestion.commands,
    )
    proof: Proof = "some-orders" if suggestion.depends_on_order else "passes"
    return FixReport(
        text=suggestion.text,
        proof="one-pod" if suggestion.one_pod_only else proof,
        risk=suggestion.risk,
        helps=[],
        changes=[_from_edit(edit) for change in suggestion.changes for edit in change.edits],
        scope="workload",
        steps=[step],
        kinds=kinds,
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


def _consequence(suggestion: _Suggestion) -> str:
    consequence = suggestion.consequence
    if consequence is None:  # 0.1.0 has only the notes
        consequence = "; ".join(change.note for change in suggestion.changes if change.note)
    for note in _ONE_POD_NOTES:  # the proof says this
        consequence = consequence.removesuffix(note)
    source = suggestion.change_in and f"change it in {suggestion.change_in}"
    return "; ".join(filter(None, [consequence, source]))


def _from_edit(edit: _Edit) -> FixChange:
    """Express the deletion or creation of an object as a patch of its root."""
    patch = list(edit.patch)
    if edit.deleted:
        patch.append({"op": "remove", "path": ""})
    if edit.added is not None:
        patch.append({"op": "add", "path": "", "value": edit.added})
    return FixChange(object=edit.target, file=edit.file, patch=patch, commands=[], entry={})
