"""Turn a proposal into a step of a fix: the changes where its objects are defined, and what they cost.

For example, a patch of a live StatefulSet's template also needs its pending pod deleted, and restarts the others.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from kschedctl.advice.definitions import Definitions
from kschedctl.advice.harms import harms_of_loosening
from kschedctl.advice.workload_changes import deletion_clause, object_changes, with_unstarted_pods_deleted
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.objects.apps import Job
from kschedctl.objects.json_patch import Operation, fitted_patch, value_at
from kschedctl.objects.phrases import join_sentences
from kschedctl.objects.pod import Pod
from kschedctl.objects.proposal import Proposal
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes
from kschedctl.whatif.changes.changes import Change, Delete
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.readiness import is_ready


def step_of_proposal(proposal: Proposal, definitions: Definitions, earlier: Steps = ()) -> ChangeStep | None:
    """Return a proposal as a step that follows the `earlier` ones, or None if it cannot be made."""
    deleted = [WorkloadKey(obj.kind, obj.namespace or "", obj.name) for obj in proposal.deletions]
    changes: list[Change] = [Delete(Reference(*key).path) for key in deleted]
    changes += map(AddObject, proposal.new_objects)
    places = []
    restarted = []
    live_kinds = []
    for proposed in proposal.patches:
        key = WorkloadKey(proposed.object.kind, proposed.object.namespace or "", proposed.object.name)
        places.append(str(key))
        target = Reference(*key)
        document = definitions.document(target, changes_of(earlier))
        operations = (
            fitted_patch(document, proposed.patch) if document and _finds_fields(proposed.patch, document) else []
        )
        if not operations:
            return None
        live_object = None if definitions.file_of(target) else definitions.live_object(target)
        if isinstance(live_object, Job | Pod) and not proposal.is_test_only:
            return None  # It would have to be recreated, and lose its progress.
        changes += object_changes(target, operations, {}, definitions)
        if live_object is None:
            continue
        live_kinds.append(key.kind)
        if any(operation["path"].startswith("/spec/template/") for operation in operations):
            changes = with_unstarted_pods_deleted(changes, key, definitions)
            if any(map(is_ready, definitions.cluster.descendant_pods(key))):
                restarted.append(live_object)
    if any(patch.object.kind == "NodePool" for patch in proposal.patches):
        changes.append(CountNewNodes())  # Only new nodes can show the effect.
    restart = "The rollout restarts its pods." if restarted else ""
    return ChangeStep(
        FixKind.WORKAROUND if proposal.is_workaround else FixKind.EDIT,
        proposal.instruction,
        changes=tuple(changes),
        consequence=join_sentences(proposal.consequence, restart, deletion_clause(changes)),
        harms=harms_of_loosening(live_kinds),
        places=() if proposal.names_object else tuple(places),
    )


def _finds_fields(operations: Iterable[Operation], document: Any) -> bool:
    """Return whether each value to replace exists. The path of a validation error may be that of a parent, or none."""
    old_values = (value_at(document, operation["path"]) for operation in operations if operation["op"] == "replace")
    return all(isinstance(value, str | int | float) for value in old_values)
