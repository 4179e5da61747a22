"""Propose fixes that belong to no single filter: priority, scheduler profile, scheduling gates and preferences.

For example, a higher PriorityClass lets a pod preempt others, whether they hold its cpu or its host port. The caller
tests each candidate.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectCreation, ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op, add_with_parents, remove_op
from kschedctl.objects.well_known import HOSTNAME

_MAX_CLASSES = 4
_DAEMON_PRIORITY = 1_000_000
_MAX_USER_PRIORITY = 1_000_000_000


def priority_fixes(context: FixContext) -> Iterator[CandidateStep]:
    """Yield steps that give the pod a PriorityClass that can preempt more, lowest first, but never a system class.

    A DaemonSet pod cannot move to another node, so this is its usual fix. It gets a new class if none is high enough.
    """
    record = context.record
    is_daemon = is_daemon_set_pod(record.pod)
    # A pod that may not preempt also gains from a preempting class of its present priority.
    priority_floor = record.priority - 1 if record.pod.preemption_policy == "Never" else record.priority
    classes = context.cluster.objects.all(PriorityClass).values()
    higher_classes = _preempting_classes(classes, above=priority_floor)
    # Admission fills in these two fields from the class, and rejects a pod that has other values.
    stale_fields = [key for key in ("priority", "preemptionPolicy") if key in context.document["spec"]]
    steps = [_class_step(priority_class, stale_fields) for priority_class in higher_classes[:_MAX_CLASSES]]
    if is_daemon and not steps and priority_floor < _DAEMON_PRIORITY:
        name = f"{context.ownership.root_owner(context.pod).name}-priority"
        steps = [_new_class_step("Give the DaemonSet", name, _DAEMON_PRIORITY, stale_fields)]
    for step in steps:
        yield replace(step, cost_factor=0.5, risk=Risk.TRADE_OFF) if is_daemon else step


def outranking_fixes(
    workload: WorkloadKey, priority: int, classes: Collection[PriorityClass]
) -> Iterator[CandidateStep]:
    """Yield at most one step, which gives a workload the lowest PriorityClass above `priority`, or else a new one."""
    name = f"{workload.namespace}-{workload.name}-priority"
    consequence = f"{workload.in_words} then outranks its preemptor."
    if higher_classes := _preempting_classes(classes, above=priority):
        yield replace(_class_step(higher_classes[0]), consequence=consequence)
    elif priority < _MAX_USER_PRIORITY and all(existing.name != name for existing in classes):
        yield replace(_new_class_step("Use", name, priority + 1), consequence=consequence)


def _preempting_classes(classes: Collection[PriorityClass], *, above: int) -> list[PriorityClass]:
    """Return the classes that can preempt pods of a priority, lowest first and without the system classes."""
    higher_classes = (
        priority_class
        for priority_class in classes
        if above < priority_class.value <= _MAX_USER_PRIORITY and priority_class.preemption_policy != "Never"
    )
    return sorted(higher_classes, key=lambda priority_class: (priority_class.value, priority_class.name))


def _new_class_step(verb: str, name: str, value: int, stale_fields: Sequence[str] = ()) -> CandidateStep:
    metadata = ObjectMeta(name=name)
    new_class = PriorityClass(api_version="scheduling.k8s.io/v1", kind="PriorityClass", metadata=metadata, value=value)
    step = _class_step(new_class, stale_fields)
    edits = (ObjectCreation((new_class,)), *step.edits)
    return replace(step, text=f"{verb} a new PriorityClass with value {value}", edits=edits)


def _class_step(priority_class: PriorityClass, stale_fields: Sequence[str] = ()) -> CandidateStep:
    removals = (remove_op("spec", key) for key in stale_fields)
    patch = PodPatch((add_op(priority_class.name, "spec", "priorityClassName"), *removals))
    text = f"Use PriorityClass {priority_class.name} ({priority_class.value})"
    return CandidateStep(FixKind.PRIORITY, text, (patch,), dedup_key="class")


def profile_fixes(context: FixContext) -> Iterator[CandidateStep]:
    """Use another profile of the same scheduler."""
    for scheduler_name in context.session.scheduler.frameworks:
        if scheduler_name != context.record.pod.spec.scheduler_name:
            operation = add_with_parents(context.document, scheduler_name, "spec", "schedulerName")
            yield CandidateStep(FixKind.PROFILE, f"Set schedulerName: {scheduler_name}", (PodPatch((operation,)),))


def scheduling_gate_fixes(context: FixContext) -> Iterator[CandidateStep]:
    """Yield the advice to wait for the pod's scheduling gates. Its patch only tests that the pod then fits."""
    gates = context.spec.scheduling_gates
    if gates:
        fix_text = f"Wait for a controller to remove scheduling gate {' and '.join(gate.name for gate in gates)}"
        gate_domains = " and ".join(dict.fromkeys(gate.name.partition("/")[0] for gate in gates))
        note = (
            "The pod then fits. If it stays gated, check the logs of the "
            f"controller for {gate_domains}. Do not remove the gate by hand."
        )
        yield CandidateStep(
            FixKind.GATE, fix_text, (PodPatch((remove_op("spec", "schedulingGates"),)),), consequence=note
        )


def preference_fixes(document: Any, node: Node, competing_nodes: Sequence[Node]) -> Iterator[CandidateSteps]:
    """Yield two ways to make a feasible `node` win the scoring: prefer it by name, or cordon `competing_nodes`.

    `document` is the pod as JSON-like data.
    """
    preferred_path = ("spec", "affinity", "nodeAffinity", "preferredDuringSchedulingIgnoredDuringExecution", "-")
    hostname = node.metadata.labels.get(HOSTNAME)
    if hostname is not None:
        term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [hostname]}]}
        operation = add_with_parents(document, {"weight": 100, "preference": term}, *preferred_path)
        fix_text = f"Add a preferred node affinity for {node.name} (weight 100)"
        edits = (PodPatch((operation,)),)
        yield (
            CandidateStep(
                FixKind.AFFINITY_RELAX,
                fix_text,
                edits,
                consequence="That favors one node by name.",
                risk=Risk.TRADE_OFF,
            ),
        )
    if competing_nodes:
        yield tuple(
            CandidateStep(
                FixKind.CORDON,
                f"Cordon {competing_node.name}",
                (ObjectPatch(Reference("Node", "", competing_node.name), (add_op(True, "spec", "unschedulable"),)),),
            )
            for competing_node in competing_nodes
        )
