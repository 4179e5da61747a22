"""Decide whether a fix repairs the cause, from the overlap of its changes with the blamed settings.

A setting is blamed if the diagnosis names it as the fault, or if a correction of it makes the question pass. So an
edit of the release is blamed whatever its field. Only more replicas, memory or devices are taken as needs.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.advice.fix import Bearing, Fix
from kschedctl.diagnosis.advice.needs import is_amount, is_need
from kschedctl.diagnosis.causes.base import BlockCause, key_of_named, last_remark_with_hint
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import MISTAKE_KINDS, NODE_KINDS, FixKind, Trait
from kschedctl.diagnosis.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_control_plane, is_status_taint
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.whatif.changes.changes import AddNode

Causes = Mapping[WorkloadKey, BlockCause]


class _Field(NamedTuple):
    owner: WorkloadKey
    path: str = ""

    def overlaps(self, other: _Field) -> bool:
        shorter, longer = sorted((f"{self.path}/", f"{other.path}/"), key=len)
        return self.owner == other.owner and longer.startswith(shorter)


def with_bearings(fixes: Sequence[Fix], causes: Causes, definitions: Definitions) -> list[Fix]:
    """Judge the fixes for one question together, since one may prove what another repairs."""
    blame = _Blame(causes, fixes, definitions)
    return [replace(fix, bearing=blame.bearing(fix)) if fix.bearing is Bearing.ROOM else fix for fix in fixes]


class _Blame:
    """The blamed settings of one question, given the `causes` of its blocked workloads and the `fixes` found."""

    def __init__(self, causes: Causes, fixes: Sequence[Fix], definitions: Definitions) -> None:
        self._causes = causes
        self._definitions = definitions
        self._proven = self._proven_fields(fixes)
        names_setting = bool(causes) and all(map(_names_setting, causes.values()))
        self._named = [field for field in self._diagnosed_fields() if names_setting and not is_amount(field.path)]
        was_blamed_earlier = any(fix.bearing is Bearing.STOPGAP for fix in fixes)
        self._is_setting_at_fault = names_setting or bool(self._proven) or was_blamed_earlier

    def bearing(self, fix: Fix) -> Bearing:
        """Return what a fix does about the cause."""
        if fix.combined_fixes:  # Each part was judged against its own cause.
            return fix.combined_fixes[0].bearing
        changed = list(self._changed_fields(fix))
        first = fix.steps[0]
        if first.kind is FixKind.WORKAROUND:
            return Bearing.STOPGAP
        if first.kind in (*MISTAKE_KINDS, FixKind.EDIT):
            return Bearing.REPAIR
        # Such a cause has a repair in words, which no change to another object replaces.
        causes = ((key, cause) for key, cause in self._causes.items() if key in fix.record.helped)
        if advised := [(key, cause) for key, cause in causes if cause.hint_comes_first]:
            objects = [_Field(field.owner) for key, cause in advised for field in _advised_fields(key, cause)]
            return Bearing.REPAIR if _overlap(changed, [*objects, *self._proven]) else Bearing.STOPGAP
        is_edit = NODE_KINDS.isdisjoint(fix.kinds) and _overlap(changed, [*self._named, *self._proven])
        if is_edit or not _finds_room(first):
            return Bearing.REPAIR
        return Bearing.STOPGAP if self._is_setting_at_fault else Bearing.ROOM

    def _diagnosed_fields(self) -> Iterator[_Field]:
        return (field for key, cause in self._causes.items() for field in _fields(key, cause.settings()))

    def _proven_fields(self, fixes: Sequence[Fix]) -> list[_Field]:
        """Return the fields whose correction makes the question pass without a new node."""
        if any(fix.kinds[0] is FixKind.AUTOSCALE for fix in fixes):
            return []  # The cluster grows by itself, so no change is at fault for using more of it.
        passing = (fix for fix in fixes if fix.removes_cause and not fix.depends_on_order)
        steps = (step for fix in passing if NODE_KINDS.isdisjoint(fix.kinds) for step in fix.steps)
        proven = [field for step in steps for field in blamed_fields(step, self._causes, self._definitions)]
        purchases = [fix for fix in fixes if fix.kinds[0] is FixKind.NEW_NODE]
        if purchases and all(map(self._adds_control_plane_node, purchases)):  # Then the pods have to adapt.
            own = (field for field in self._diagnosed_fields() if field.owner in self._causes)
            proven += (field for field in own if field.path.endswith("/cpu") or not is_amount(field.path))
        return proven

    def _changed_fields(self, fix: Fix) -> Iterator[_Field]:
        for change in changes_of(fix.steps):
            if target := change_target(change):
                paths = [operation["path"] for operation in self._definitions.as_patch(change)]
                yield from (_Field(target.key, path) for path in paths or [""])

    def _adds_control_plane_node(self, fix: Fix) -> bool:
        additions = (change for change in changes_of(fix.steps) if isinstance(change, AddNode))
        models = (self._definitions.cluster.find(Node, addition.like) for addition in additions)
        return any(node is not None and is_control_plane(node) for node in models)


def blamed_fields(step: ChangeStep, causes: Causes, definitions: Definitions) -> list[_Field]:
    """Return the fields that are at fault if a step works. None are if it takes back a need, or others' decision."""
    if any(is_need(field, causes.values()) for field in step.evidence):
        return []
    owners = {field.owner for field in step.evidence} - step.workloads
    if step.kind is FixKind.UNDO and not all(definitions.file_of(Reference(*owner)) for owner in owners):
        return []
    return [_Field(field.owner, field.path) for field in step.evidence]


def _overlap(fields: Iterable[_Field], others: Sequence[_Field]) -> bool:
    return any(field.overlaps(other) for field in fields for other in others)


def _finds_room(step: ChangeStep) -> bool:
    """Return whether a step adds, frees or saves capacity, or takes back a change, and is not the cause's own idea."""
    is_for_room = step.kind in (FixKind.AUTOSCALE, FixKind.UNDO) or Trait.CAPACITY in step.kind.traits
    return is_for_room and step.kind is not FixKind.PRIORITY and not (step.origin and step.origin.is_from_cause)


def _names_setting(cause: BlockCause) -> bool:
    """Return whether a cause blames a setting, and not a lack of nodes or of room on them."""
    if cause.names_fault or not isinstance(cause, FilterRejection):
        return cause.names_fault and cause.code != "WholeJob"
    if cause.lead is not None and cause.lead.code == "Strategy":
        return cause.main.cause.code not in SHORTAGES
    # A spread constraint is meant to hold, so it is to blame only if no domain is full or out of service.
    reasons = (reason.cause for reason in cause.reasons)
    lacks_room = any(
        reason.code in (*SHORTAGES, CauseCode.CORDONED) or is_status_taint(reason.key) for reason in reasons
    )
    return cause.main.cause.code == CauseCode.SPREAD_SKEW and not lacks_room


def _advised_fields(key: WorkloadKey, cause: BlockCause) -> list[_Field]:
    """Return the settings that a cause's advice in words is about."""
    remark = last_remark_with_hint(cause.surroundings) if isinstance(cause, FilterRejection) else None
    return _fields(key, (remark and remark.settings) or cause.settings()[:1])


def _fields(key: WorkloadKey, settings: Iterable[Setting]) -> list[_Field]:
    """Locate some settings. Those of a pod are in the template of workload `key`."""
    return [
        _Field(key_of_named(setting.object), setting.path)
        if setting.object
        else _Field(key, pointer(*template_path(key.kind)) + setting.path)
        for setting in settings
    ]
