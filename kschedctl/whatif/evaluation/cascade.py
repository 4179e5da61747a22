"""Follow the victims of a preemption: their replacements are scheduled, stay pending or preempt others."""

from __future__ import annotations

from enum import StrEnum
from itertools import takewhile

from msgspec import Struct

from kschedctl.cluster.pods import PodRecord
from kschedctl.run.entries import as_written
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.placement import nominated_candidate
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Eviction, PodOrigin, Task
from kschedctl.workloads.controllers import is_static


class Fate(StrEnum):
    """What happens to a preempted pod."""

    MOVES = "Moves"
    """Its replacement is scheduled without preemption."""
    PREEMPTS = "Preempts"
    """Its replacement preempts other pods."""
    PENDING = "Pending"
    """Its replacement stays pending."""
    GONE = "Gone"
    """It has no controller and is not recreated."""
    LEAVING = "Leaving"
    """It was already terminating."""
    STATIC = "Static"
    """It is a static pod. Only its mirror pod is deleted, and the kubelet recreates that."""


class Evicted(Struct, frozen=True):
    """A victim and the consequences of its preemption.

    Attributes:
        pod: The victim.
        origin: The node that it ran on.
        breaks_budget: Whether preempting it violates a PDB.
        fate: What happens to it.
        node: The node of its replacement.
        message: Why the replacement is pending, without the preemption result.
        victims: The pods that the replacement preempts.
    """

    pod: PodRecord
    origin: str
    breaks_budget: bool
    fate: Fate
    node: str | None = None
    message: str = ""
    victims: tuple[Evicted, ...] = ()


class Cascade(Struct, frozen=True):
    """All consequences of a preemption.

    Attributes:
        placed_on: The preemptor's node, or None if it is unschedulable even after the evictions.
        message: Why it is still unschedulable.
        victims: Its direct victims.
        dropped: Lower-priority pending pods that lose their nomination for the node.
        decided: The number of replacement pods that were simulated.
    """

    placed_on: str | None
    message: str
    victims: tuple[Evicted, ...]
    dropped: tuple[PodRecord, ...]
    decided: int


def cascade(session: Session, decision: Decision) -> Cascade:
    """Simulate the preemption that a decision nominates, in a fork. Other pending pods are not scheduled."""
    cluster, preemptor, chosen = decision.cluster, decision.pod, nominated_candidate(decision)
    assert chosen is not None
    node = cluster.nodes.names[chosen.row]
    nominated = [cluster.pods.records[index] for index in cluster.nominations.get(node, ())]
    dropped = tuple(record for record in nominated if record.priority < preemptor.priority)
    victims = [cluster.pods.records[index] for index in chosen.evicted]
    with Simulator.attach(
        session.with_scheduler(session.scheduler_asking(every_failure=False))
    ).fork() as fork:
        for record in dropped:
            cluster.drop_nomination(record.id)
        if session.find(preemptor.namespace, preemptor.name) is None:
            session.quotas.charge(preemptor.pod)
        if decision.is_resize:
            pod = running_pod(preemptor.pod, node)
            task = Task(pod, preemptor, fork.world.workload_of(pod), PodOrigin.PENDING, node=node)
            fork.informer.resizing = [pod]
        else:
            task = fork.world.enqueue(as_written(preemptor.pod), preemptor)
        fork.settle()
        fork.explain()
    tasks = list(dict.fromkeys([task, *fork.tasks]))
    by_preemptor: dict[str, list[Eviction]] = {}
    for eviction in fork.world.evictions:
        if not eviction.placed_here and not (eviction.pod.is_terminating and eviction.by == task.name):
            by_preemptor.setdefault(_preemptor(eviction, tasks), []).append(eviction)
    direct = [_evicted(eviction, by_preemptor) for eviction in by_preemptor.pop(task.name, ())]
    direct += [
        Evicted(v, node, v.id in chosen.breaking, Fate.LEAVING) for v in victims if v.pod.is_terminating
    ]
    return Cascade(task.node, _message(task), tuple(direct), dropped, len(tasks) - 1)


def _preemptor(eviction: Eviction, tasks: list[Task]) -> str:
    """Name the pod that caused an eviction. For a pod group, choose an earlier member, preferably on that node."""
    if any(task.name == eviction.by for task in tasks):
        return eviction.by
    earlier = takewhile(lambda task: task is not eviction.successor, tasks)
    members = [task for task in earlier if task.pod.spec.pod_group] or tasks[:1]
    return min(members, key=lambda task: task.node != eviction.node).name


def _evicted(eviction: Eviction, by_preemptor: dict[str, list[Eviction]]) -> Evicted:
    pod, task = eviction.pod, eviction.successor
    if task is None:
        fate = Fate.STATIC if is_static(pod) else Fate.LEAVING if pod.is_terminating else Fate.GONE
        return Evicted(eviction.record, eviction.node, eviction.breaks_budget, fate)
    victims = tuple(_evicted(further, by_preemptor) for further in by_preemptor.pop(task.name, ()))
    fate = Fate.PREEMPTS if victims else Fate.MOVES if task.placed else Fate.PENDING
    return Evicted(
        eviction.record, eviction.node, eviction.breaks_budget, fate, task.node, _message(task), victims
    )


def _message(task: Task) -> str:
    return task.why.removesuffix(task.post_filter).rstrip()
