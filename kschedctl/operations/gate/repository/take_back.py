"""Offer to take back the part of a pull request that a failure is traced to."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.search.proof import with_proof
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind
from kschedctl.gitops.edits.text import TextEdit, without_overlaps
from kschedctl.gitops.pull_request import Objects
from kschedctl.gitops.revision import RENDERERS
from kschedctl.gitops.tracing.field_changes import FieldChange, field_changes
from kschedctl.gitops.tracing.fields import Field, is_scalar
from kschedctl.objects.patches.json_patch import add_with_parents, apply_patch, remove_op, replace_op
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.similar_names import is_similar
from kschedctl.operations.gate.repository.rendered_fields import RenderedFields
from kschedctl.reports.blocked import title_of
from kschedctl.reports.fixes.model import FixChange, FixReport, FixStep, ManifestEdit
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.sources.files.content import RENDERED_PREFIX
from kschedctl.sources.manifests.manifest_edits import without_free_text
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.trial_record import CauseReport, TrialReport

_AMOUNT: Final = re.compile(r"(\d+(?:\.\d+)?)([a-zA-Z]{0,2})")
APPLICATION_KINDS: Final = frozenset(kind for _, kind in RENDERERS)


def reverts_to_try(fields: RenderedFields, causes: Sequence[Blocked]) -> Iterator[Sequence[TextEdit]]:
    """Yield ever larger parts of the change: what the causes name, their objects, and all that is rendered."""
    tracer = fields.tracer
    settings = [setting for entry in causes for setting in entry.cause.settings]
    named_fields = [field for field in map(fields.field_of, settings) if field and tracer.is_changed(field)]
    origins = list(filter(None, map(tracer.origin_of, named_fields)))
    yield from (origin.reverts for origin in origins[:1])
    yield without_overlaps(revert for origin in origins for revert in origin.reverts)
    subjects = [*(entry.workload for entry in causes), *(setting.object for setting in settings)]
    accused_keys = list(dict.fromkeys(filter(None, map(fields.key_of, subjects))))
    for keys in (accused_keys, list(tracer.base_objects)):
        yield tracer.reverts_for([spec for key in keys if tracer.is_changed(spec := Field(key, ("spec",)))])


def are_old_refusals(fields: RenderedFields, blockers: Sequence[Caveat]) -> bool:
    """Return whether only unchanged objects are refused. Without the change, the gate would merely excuse that."""
    tracer = fields.tracer
    keys = [fields.key_of(obj) for blocker in blockers for obj in blocker.objects]
    are_unchanged = all(key and tracer.objects[key] == tracer.base_objects.get(key) for key in keys)
    return bool(keys) and are_unchanged and all(blocker.stage == "apply" for blocker in blockers)


def is_mistyped(fields: RenderedFields, causes: Sequence[Blocked]) -> bool:
    """Return whether a cause names a value that is a letter, a zero or a unit away from that of the base revision."""
    tracer = fields.tracer
    settings = (setting for entry in causes for setting in entry.cause.settings)
    for field in filter(None, map(fields.field_of, settings)):
        old, new = field.value_in(tracer.base_objects), field.value_in(tracer.objects)
        if is_scalar(old) and is_scalar(new) and str(old) != str(new) and _is_slip(str(old), str(new)):
            return True
    return False


def _is_slip(old: str, new: str) -> bool:
    old_amount, new_amount = _AMOUNT.fullmatch(old), _AMOUNT.fullmatch(new)
    if not (old_amount and new_amount):
        return is_similar(old, new)
    if not old_amount[2] and not new_amount[2] and len(new) - len(old) < 2:  # 1 and 10 replicas are both usual
        return False
    return old_amount[1].replace(".", "").strip("0") == new_amount[1].replace(".", "").strip("0")


def take_back_fix(
    before: Objects, after: Objects, edits: Sequence[ManifestEdit], helps: Sequence[NamedObject]
) -> FixReport | None:
    """Return the fix for edits with which the gate has passed, or None if their effect cannot be shown."""
    changes = []
    for key in (key for key in before if key in after and key.kind not in APPLICATION_KINDS):
        if operations := _operations(key, before[key], after[key]):
            entry = dict(change_entry(JsonPatch(Reference(*key).path, tuple(operations))))
            patch = list(map(dict, operations))
            changes.append(FixChange(object=named(key), file=RENDERED_PREFIX, patch=patch, commands=[], entry=entry))
    if not changes:
        return None
    step = FixStep(
        kind=FixKind.UNDO.value,
        text=f"Take back the change to {format_names(list(dict.fromkeys(f'{e.file}:{e.line}' for e in edits)), 2)}",
        subject="",
        risk=str(FixKind.UNDO.risk),
        consequence="That restores the earlier state, which you may not want.",
        commands=[],
        edits=list(edits),
    )
    build_report = partial(
        FixReport,
        text=step.text,
        risk=step.risk,
        helps=list(helps),
        trial=TrialReport(cleared=tuple(CauseReport(title_of(workload)) for workload in helps)),
        changes=changes,
        scope="question",
        steps=[step],
        kinds=[step.kind],
        drawbacks=[Drawback.UNDOES_INTENT, Drawback.INDIRECT],
        cost=FixKind.UNDO.cost,
        removes_cause=True,
        repairs_cause=True,
    )
    return with_proof(build_report, passes=True)


def spec_changes(key: WorkloadKey, old: Any, new: Any) -> list[FieldChange]:
    """Return the differences in an object's spec. Its metadata and data may differ in every rendering."""
    return list(field_changes(key, old.get("spec"), new.get("spec"), ("spec",)))


def _operations(key: WorkloadKey, old: Any, new: Any) -> list[Any]:
    """Return the JSON Patch between two specs, without the fields that may hold credentials."""
    operations = []
    for change in spec_changes(key, old, new):
        nested = change.new
        for part in reversed(change.path):
            nested = {part: nested}
        if without_free_text(nested) != nested:
            continue
        if change.new is None:
            operations.append(remove_op(*change.path))
        elif change.old is None:
            operations.append(add_with_parents(old, change.new, *change.path))
        else:
            operations.append(replace_op(change.new, *change.path))
        old = apply_patch(old, operations[-1:])
    return operations
