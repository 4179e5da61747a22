"""Give the fixes of a search the drawbacks that rank them, and leave out those that add nothing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.advice.fix import Bearing, Fix, FixReach
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.diagnosis.causes.steps.candidate import idea_key
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.description import causes_outage, gives_way, highest_risk
from kschedctl.diagnosis.causes.steps.fix_keys import sort_key
from kschedctl.diagnosis.causes.steps.kinds import MISTAKE_KINDS, Approach, Drawback, FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.loss import LossKind
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, manifest_index

_CORRECTING_KINDS: Final = (*MISTAKE_KINDS, FixKind.EDIT)
_DIRECT_KINDS: Final = (*_CORRECTING_KINDS, FixKind.QUOTA, FixKind.POOL_LIMIT)
"""The kinds that are proposed only for the very field or limit that refuses the pods."""
_WHOLE_KINDS: Final = (*_CORRECTING_KINDS, FixKind.UNCORDON)
"""The kinds of which a part may pass, but leaves the cause in place, such as a drain that goes on."""
_BLUNT_KINDS: Final = (FixKind.SPREAD_DROP, FixKind.POD_LIMIT)
"""The kinds that are worth offering only if no better fix works."""


def ranked(fixes: Sequence[Fix], limits: SearchLimits, costs: Mapping[str, float] = COSTS) -> list[Fix]:
    """Return the best few fixes, best first. The best of each approach is always among them."""
    if any(fix.is_complete and fix.risk is not Risk.DISRUPTIVE for fix in fixes):
        fixes = [fix for fix in fixes if fix.is_complete or fix.candidates]
    if any(fix.reach is not FixReach.PARTIAL and fix.risk is not Risk.DISRUPTIVE for fix in fixes):
        fixes = [fix for fix in fixes if fix.reach is not FixReach.PARTIAL]
    if any(fix.kinds[0] in (FixKind.AUTOSCALE, FixKind.POOL_LIMIT) for fix in fixes):
        # An autoscaler already adds the nodes.
        fixes = [fix for fix in fixes if fix.kinds[0] is not FixKind.NEW_NODE and not fix.steps[0].is_last_resort]
    if all(fix.risk is Risk.DISRUPTIVE for fix in fixes):
        # With no better fix, the cause's advice must lead, and not the removal of a sandbox.
        fixes = [fix for fix in fixes if not fix.steps[0].loses(LossKind.SANDBOX)]
        if not limits.allow_disruptive:  # A script may apply the first fix without reading it.
            fixes = [fix for fix in fixes if not any(loss.destroys_data for step in fix.steps for loss in step.losses)]
    fixes = [fix for fix in fixes if not any(_only_extends(fix, other) for other in fixes)]
    # A user who sets the costs gets the order that follows from them.
    counted = list(Drawback) if costs == COSTS else [Drawback.DISRUPTIVE]
    ordered = sorted((replace(fix, drawbacks=_drawbacks(fix, counted)) for fix in fixes), key=sort_key)
    best: list[Fix] = []
    for fix, *_ in group_pairs((_effect_key(fix), fix) for fix in ordered).values():
        is_new_approach = _approach(fix) not in map(_approach, best)
        is_wanted = len(best) < limits.max_fixes or is_new_approach
        if best and not limits.allow_disruptive and _goes_too_far(fix, best[0]):
            continue
        if not best or (is_wanted and is_alternative(fix.steps[0], best[0].steps[0], limits)):
            best.append(fix)
    return best


def _only_extends(fix: Fix, smaller: Fix) -> bool:
    """Return whether a fix makes all changes of a `smaller` one that is as good, and further ones."""
    if not smaller.is_complete or smaller.proof not in ("passes", fix.proof):
        return False
    parts = _parts(smaller)
    if not parts or not parts < _parts(fix):
        return False
    # The further changes are needed after all if they avoid a harm, or repair what the smaller fix works around.
    repairs_cause = smaller.bearing is Bearing.STOPGAP and fix.bearing is not Bearing.STOPGAP
    corrects_more = any(step.kind in _WHOLE_KINDS and step not in smaller.steps for step in fix.steps)
    avoids_harm = not set(smaller.harms) <= set(fix.harms) or smaller.risk > fix.risk
    return not (corrects_more or avoids_harm or repairs_cause)


def _parts(fix: Fix) -> set[str]:
    """Return the changes of a fix, with each operation of a patch as a part of its own."""
    parts = set[str]()
    for change in changes_of(fix.steps):
        if isinstance(change, JsonPatch):
            parts.update(repr((change.reference, each["path"], each.get("value"))) for each in change.operations)
        else:
            parts.add(repr(change))
    return parts


def _approach(fix: Fix) -> Approach:
    return Approach.of(fix.kinds[0], is_disruptive=fix.risk is Risk.DISRUPTIVE)


def _goes_too_far(alternative: Fix, best: Fix) -> bool:
    further_workloads = _edits_outside_release(alternative) - _edits_outside_release(best)
    return alternative.kinds[0] in _BLUNT_KINDS or bool(further_workloads)


def _edits_outside_release(fix: Fix) -> set[str]:
    """Return the live workloads whose pod templates a fix for a release edits. Its author may not own them."""
    if fix.scope != "question" or fix.definitions is None or not (release := fix.definitions.release.objects):
        return set()
    return {
        change.reference
        for change in changes_of(fix.steps)
        if isinstance(change, JsonPatch) and manifest_index(release, change.reference) is None
        if any("/spec/template/" in operation["path"] for operation in change.operations)
    }


def _drawbacks(fix: Fix, counted: Sequence[Drawback]) -> list[Drawback]:
    first = fix.steps[0]
    applies = {
        Drawback.WORKAROUND: fix.is_workaround,
        Drawback.DISRUPTIVE: fix.risk is Risk.DISRUPTIVE,
        Drawback.DRASTIC: any(map(_is_drastic, fix.steps)),
        Drawback.LEAVES_CAUSE: fix.bearing is Bearing.STOPGAP,
        Drawback.INCOMPLETE: fix.proof == "partial",
        Drawback.OUTAGE: causes_outage(fix.steps),
        Drawback.SIDE_EFFECT: gives_way(fix.steps) and first.kind is not FixKind.EDIT,
        Drawback.UNDOES_INTENT: first.kind is FixKind.UNDO,
        Drawback.LOSS: bool(first.losses) and not first.evidence,  # What is at fault has to restart sooner or later.
        Drawback.INDIRECT: first.kind not in _DIRECT_KINDS,
        Drawback.OTHER_WORKLOAD: bool(_edits_outside_release(fix)) and not first.evidence,
        Drawback.STRANDS_VICTIM: fix.verification.strands_pod,
        Drawback.LAST_RESORT: first.is_last_resort,
        Drawback.NO_EVIDENCE: not first.evidence,
    }
    return [drawback for drawback in counted if applies.get(drawback)]


def _is_drastic(step: ChangeStep) -> bool:
    """Return whether a step deletes a bound PVC or cuts a request deeply. Unlike an eviction, that harm lasts."""
    deletes_claim = any(loss.destroys_data or loss.kind is LossKind.CLAIM for loss in step.losses)
    cuts = [part for part in step.instructions if part.kind is FixKind.REQUEST]
    return deletes_claim or any(cut.risk is Risk.DISRUPTIVE for cut in cuts)


def is_harmless(steps: Sequence[ChangeStep]) -> bool:
    """Return whether some steps are not disruptive, and have neither an outage nor a side effect."""
    risks = [highest_risk(steps), *(step.origin.trial_risk for step in steps if step.origin)]
    return not (Risk.DISRUPTIVE in risks or causes_outage(steps) or gives_way(steps))


def is_alternative(step: ChangeStep, best_step: ChangeStep, limits: SearchLimits) -> bool:
    """Return whether `step` is worth showing next to `best_step`.

    A last resort is so only beside another, except that larger nodes are the alternative to a lower request.

    If `best_step` corrects a mistake, a step that builds on the mistake is not either. For a misspelled
    storageClassName, one such step would create a StorageClass with the misspelled name.
    """
    if step.is_last_resort:
        keeps_request = step.kind is FixKind.NEW_NODE and best_step.kind in (FixKind.REQUEST, FixKind.UNDO)
        return best_step.is_last_resort or keeps_request or limits.allow_disruptive
    if best_step.kind not in MISTAKE_KINDS:
        return True
    if step.kind is FixKind.TOLERATION:
        return not any("/tolerations" in field.path for part in best_step.instructions for field in part.evidence)
    if step.kind is FixKind.QUOTA:
        return best_step.kind is not FixKind.REVERT
    added = {change.reference for change in step.changes if isinstance(change, AddObject)}
    deleted = {change.reference for change in step.changes if isinstance(change, Delete)}
    return added <= deleted and step.kind not in (FixKind.UNDO, FixKind.EDIT)


def _effect_key(fix: Fix) -> object:
    """Return a key that is equal for fixes that make the same changes.

    Patches are compared by the values that they write, whatever their order and the deletions that go with them.
    """
    if fix.steps[0].unscheduled_count and fix.candidates:
        return idea_key(fix.candidates)  # The variants that help only some replicas have all been tried.
    changes = changes_of(fix.steps)
    patches = [change for change in changes if isinstance(change, JsonPatch)]
    if not patches or not all(isinstance(change, JsonPatch | Delete) for change in changes):
        return repr(changes or fix.text)
    return frozenset(
        (patch.reference, operation["path"], repr(operation.get("value")))
        for patch in patches
        for operation in patch.operations
    )
