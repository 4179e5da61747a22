"""Fixes that are not tied to one filter: classes, profiles, gates and preferences."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add, add_within, remove
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, PodPatch, Reference
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Situation
from kschedctl.advice.typos import intended
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import HOSTNAME

_MOST_CLASSES = 4
_MAX_USER_PRIORITY = 1_000_000_000


def priorities(situation: Situation) -> Iterator[Measure]:
    """Use a higher PriorityClass, lowest first. System classes are never suggested."""
    if situation.record.pod.preemption_policy == "Never":
        floor = situation.record.priority - 1
    else:
        floor = situation.record.priority
    classes = situation.cluster.objects.all(PriorityClass).values()
    higher = [c for c in classes if floor < c.value <= _MAX_USER_PRIORITY and c.preemption_policy != "Never"]
    for found in sorted(higher, key=lambda c: (c.value, c.name))[:_MOST_CLASSES]:
        operations = [add_within(situation.document, found.name, "spec", "priorityClassName")]
        operations += [
            remove("spec", key)
            for key in ("priority", "preemptionPolicy")
            if key in situation.document["spec"]
        ]
        text = f"Use PriorityClass {found.name} ({found.value})"
        yield Measure("priority", text, (PodPatch(tuple(operations)),), topic="class")


def profiles(situation: Situation) -> Iterator[Measure]:
    """Use another profile of the same scheduler."""
    for name in situation.session.scheduler.frameworks:
        if name != situation.record.pod.spec.scheduler_name:
            operation = add_within(situation.document, name, "spec", "schedulerName")
            yield Measure("profile", f"Set schedulerName: {name}", (PodPatch((operation,)),))


def gates(situation: Situation) -> Iterator[Measure]:
    """Remove the pod's scheduling gates."""
    listed = situation.spec.scheduling_gates
    if listed:
        text = f"Wait for a controller to remove scheduling gate {' and '.join(gate.name for gate in listed)}"
        domains = " and ".join(dict.fromkeys(gate.name.partition("/")[0] for gate in listed))
        note = (
            "this is normal for a queued pod, and it then fits. If it stays gated, check the logs of the "
            f"controller for {domains}; do not remove the gate by hand"
        )
        yield Measure("gate", text, (PodPatch((remove("spec", "schedulingGates"),)),), note=note)


def winning(document: Any, node: Node, rivals: Sequence[Node]) -> Iterator[Measures]:
    """Yield changes that might make a feasible node score highest."""
    wished = ("spec", "affinity", "nodeAffinity", "preferredDuringSchedulingIgnoredDuringExecution", "-")
    hostname = node.metadata.labels.get(HOSTNAME)
    if hostname is not None:
        term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [hostname]}]}
        operation = add_within(document, {"weight": 100, "preference": term}, *wished)
        text = f"Add a preferred node affinity for {node.name} (weight 100)"
        edits = (PodPatch((operation,)),)
        yield (Measure("affinity-relax", text, edits, note="favors one node by name", risk=Risk.TRADE_OFF),)
    if rivals:
        yield tuple(
            Measure(
                "cordon",
                f"Cordon {rival.name}",
                (ObjectPatch(Reference("Node", "", rival.name), (add(True, "spec", "unschedulable"),)),),
                command=kubectl.kubectl("cordon", rival.name),
            )
            for rival in rivals
        )


def class_typos(pod: Pod, cluster: ClusterState) -> Iterator[Measure]:
    """Correct a misspelled PriorityClass or RuntimeClass, for which the API server rejects a pod."""
    for field, name, classes in (
        ("priorityClassName", pod.spec.priority_class_name, cluster.objects.all(PriorityClass)),
        ("runtimeClassName", pod.spec.runtime_class_name, cluster.objects.all(RuntimeClass)),
    ):
        known = [c.name for c in classes.values() if not c.name.startswith("system-")]
        if name and (right := intended(name, known)):
            yield Measure(
                "typo", f"Change {field} from {name} to {right}", (PodPatch((add(right, "spec", field),)),)
            )
