"""Why all replicas of a Deployment run in one node or zone, and the constraints that would spread them.

Without `matchLabelKeys`, a spread constraint counts the pods of the old revision too. A rollout can then put every new
pod into the same domain, which is the only one left once the old pods are gone.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import to_builtins
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.control_plane.workloads import Ownership, workload_key
from kschedctl.control_plane.workloads.deployment import is_rolling_update
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.control_plane.workloads.workload import Workload
from kschedctl.diagnosis.causes.base import BlockedWorkload, Remark
from kschedctl.diagnosis.causes.stages.controllers import ReplicasTogether
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.diagnosis.causes.steps.suspect import value_text
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.patches.json_patch import Operation, add_op, add_with_parents, to_document
from kschedctl.objects.text.phrases import format_names
from kschedctl.whatif.changes.object_changes import JsonPatch

_CONSTRAINTS_PATH: Final = ("spec", "template", "spec", "topologySpreadConstraints")
_STRICT_FIELDS: Final = {"maxSkew": 1, "whenUnsatisfiable": DO_NOT_SCHEDULE, "nodeTaintsPolicy": "Honor"}


def with_existing_constraint(entry: BlockedWorkload, ownership: Ownership) -> BlockedWorkload:
    """Return `entry` with a remark on why the Deployment's spread constraint has left the replicas together.

    An entry with another cause, or without such a constraint, is returned unchanged.
    """
    cause = entry.cause
    if not isinstance(cause, ReplicasTogether):
        return entry
    deployment = ownership.workload(entry.workload)
    if not isinstance(deployment, Deployment):
        return entry
    index = _constraint_index(deployment, cause.topology_key)
    if index is None:
        return entry
    constraint = deployment.spec.template.spec.topology_spread_constraints[index]
    if is_rolling_update(deployment) and HASH_LABEL not in constraint.match_label_keys:
        weakness = "also counts the pods of the old revision during a rollout"
    elif constraint.when_unsatisfiable != DO_NOT_SCHEDULE:
        weakness = "is ScheduleAnyway, which is only a preference"
    else:
        weakness = "applies only when a pod is scheduled"
    remark = Remark(
        "ExistingConstraint",
        f"its spread constraint {weakness}",
        hint=f"Check that the pods can use nodes with another {cause.topology_key}, and that those have free capacity",
    )
    return replace(entry, cause=cause.with_remarks(remark))


def spread_candidates(workload: Deployment | StatefulSet, topology_key: str) -> Iterator[ChangeStep]:
    """Yield the changes that may spread the replicas over a topology key, the smallest first.

    An existing constraint is edited. `kubectl apply` merges constraints by that key, so a second one would be lost.
    """
    document = to_document(workload)
    revision_keys = {"matchLabelKeys": [HASH_LABEL]} if isinstance(workload, Deployment) else {}
    index = _constraint_index(workload, topology_key)
    if index is None:
        new_constraint = {
            "topologyKey": topology_key,
            **_STRICT_FIELDS,
            "labelSelector": to_builtins(workload.spec.selector),
            **revision_keys,
        }
        fields_text = _fields_text({**_STRICT_FIELDS, **revision_keys})
        text = f"Add a topology spread constraint on {topology_key} with {fields_text}"
        yield placement_step(workload, text, [add_with_parents(document, new_constraint, *_CONSTRAINTS_PATH, "-")])
        return
    constraint = document["spec"]["template"]["spec"]["topologySpreadConstraints"][index]
    label_keys = constraint.get("matchLabelKeys", [])
    per_revision: dict[str, object] = {}
    if revision_keys and HASH_LABEL not in label_keys:
        per_revision["matchLabelKeys"] = [*label_keys, HASH_LABEL]
    stricter = {name: value for name, value in _STRICT_FIELDS.items() if constraint.get(name) != value}
    if per_revision and isinstance(workload, Deployment) and is_rolling_update(workload):
        step = _edit_step(workload, index, topology_key, per_revision)
        yield replace(step, consequence="the rollout restarts the pods, and each revision is spread separately")
    if stricter:
        yield _edit_step(workload, index, topology_key, {**per_revision, **stricter})


def _constraint_index(workload: Deployment | StatefulSet, topology_key: str) -> int | None:
    """Return the index of the spread constraint on a key, or None. DoNotSchedule wins over ScheduleAnyway."""
    constraints = workload.spec.template.spec.topology_spread_constraints
    indexes = (index for index, constraint in enumerate(constraints) if constraint.topology_key == topology_key)
    return max(indexes, key=lambda index: constraints[index].when_unsatisfiable == DO_NOT_SCHEDULE, default=None)


def _edit_step(
    workload: Deployment | StatefulSet, index: int, topology_key: str, fields: dict[str, object]
) -> ChangeStep:
    """Return the step that sets `fields` in the workload's existing spread constraint at `index`."""
    operations = [add_op(value, *_CONSTRAINTS_PATH, index, name) for name, value in fields.items()]
    return placement_step(workload, f"Set {_fields_text(fields)} for the spread over {topology_key}", operations)


def _fields_text(fields: dict[str, object]) -> str:
    return format_names([f"{name}: {value_text(value)}" for name, value in fields.items()], len(fields))


def placement_step(
    workload: Workload, text: str, operations: Sequence[Operation], kind: FixKind = FixKind.SPREAD_ADD, note: str = ""
) -> ChangeStep:
    """Return the step that patches what decides where a workload's pods run. `note` is its consequence."""
    key = workload_key(workload)
    patch = JsonPatch(Reference(*key).path, tuple(operations))
    return ChangeStep(
        kind, text, (patch,), subject=str(key), consequence=note, workloads=frozenset([key]), places=(str(key),)
    )
