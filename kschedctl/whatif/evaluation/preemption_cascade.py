"""Follow the victims of a preemption: their replacements are scheduled, stay pending or preempt others."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import StrEnum
from itertools import takewhile

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.objects.grouping import group_pairs
from kschedctl.simulation.pods.replacement import running_pod
from kschedctl.simulation.pods.tracked_pod import PodOrigin, PreemptedPod, TrackedPod
from kschedctl.simulation.scheduler.scheduling_cycle import nominated_candidate
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator


class VictimOutcome(StrEnum):
    """What happens to a preempted pod."""

    MOVES = "Moves"
    """Its replacement is scheduled without preemption."""
    PREEMPTS = "Preempts"
    """Its replacement preempts other pods."""
    PENDING = "Pending"
    """Its replacement stays pending."""
    NOT_RECREATED = "Gone"
    """It has no controller and is not recreated."""
    TERMINATING = "Leaving"
    """It was already terminating."""
    STATIC = "Static"
    """It is a static pod. Only its mirror pod is deleted, and the kubelet recreates that."""


class CascadeVictim(Struct, frozen=True):
    """A victim and the consequences of its preemption.

    Attributes:
        pod: The victim.
        origin: The node that it ran on.
        violates_pdb: Whether preempting it violates a PDB.
        outcome: What happens to it.
        node: The node of its replacement.
        message: Why the replacement is pending, without the preemption result.
        victims: The pods that the replacement preempts.
    """

    pod: PodRecord
    origin: str
    violates_pdb: bool
    outcome: VictimOutcome
    node: str | None = None
    message: str = ""
    victims: tuple[CascadeVictim, ...] = ()


class PreemptionCascade(Struct, frozen=True):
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
    victims: tuple[CascadeVictim, ...]
    dropped: tuple[PodRecord, ...]
    decided: int


def simulate_cascade(session: Session, decision: Decision) -> PreemptionCascade:
    """Simulate the preemption that a decision nominates, in a fork. Other pending pods are not scheduled."""
    cluster = decision.cluster
    preemptor = decision.pod
    candidate = nominated_candidate(decision)
    assert candidate is not None
    node = cluster.nodes.names[candidate.row]
    nominated_pods = [cluster.pods.records[pod_index] for pod_index in cluster.nominations.get(node, ())]
    lost_nominations = tuple(record for record in nominated_pods if record.priority < preemptor.priority)
    victims = [cluster.pods.records[pod_index] for pod_index in candidate.unique_victims]
    with Simulator.attach(session.with_scheduler(session.scheduler_for(every_failure=False))).fork() as fork:
        for record in lost_nominations:
            cluster.drop_nomination(record.id)
        if session.find(preemptor.namespace, preemptor.name) is None:
            session.quotas.charge(preemptor.pod)
        if decision.is_resize:
            pod = running_pod(preemptor.pod, node)
            tracked_pod = TrackedPod(pod, preemptor, fork.api_state.workload_of(pod), PodOrigin.PENDING, node=node)
            fork.informer.resizing_pods = [pod]
        else:
            tracked_pod = fork.api_state.enqueue(to_api_pod(preemptor.pod), preemptor)
        fork.settle()
        fork.explain()
    tracked_pods = list(dict.fromkeys([tracked_pod, *fork.tasks]))
    evictions = (
        eviction
        for eviction in fork.api_state.evictions
        if not (eviction.pod.is_terminating and eviction.preemptor == tracked_pod.name)
    )
    by_preemptor = _group_by_preemptor(evictions, tracked_pods)
    direct_victims = [_build_victim(eviction, by_preemptor) for eviction in by_preemptor.pop(tracked_pod.name, ())]
    direct_victims += [
        CascadeVictim(victim, node, victim.id in candidate.violating_victims, VictimOutcome.TERMINATING)
        for victim in victims
        if victim.pod.is_terminating
    ]
    return PreemptionCascade(
        tracked_pod.node, _pending_message(tracked_pod), tuple(direct_victims), lost_nominations, len(tracked_pods) - 1
    )


def victims_by_preemptor(
    evictions: Iterable[PreemptedPod], tracked_pods: list[TrackedPod]
) -> Iterator[tuple[TrackedPod, list[CascadeVictim]]]:
    """Yield the pods of a simulation that start a cascade, each with its direct victims."""
    by_preemptor = _group_by_preemptor(evictions, tracked_pods)
    for tracked_pod in tracked_pods:  # a replacement arrives after the preemptor whose cascade includes it
        if own_evictions := by_preemptor.pop(tracked_pod.name, None):
            yield tracked_pod, [_build_victim(eviction, by_preemptor) for eviction in own_evictions]


def _group_by_preemptor(
    evictions: Iterable[PreemptedPod], tracked_pods: list[TrackedPod]
) -> dict[str, list[PreemptedPod]]:
    """Group the evictions of the pods that ran before the simulation."""
    names = {tracked_pod.name for tracked_pod in tracked_pods}
    return group_pairs(
        (eviction.preemptor if eviction.preemptor in names else _member_name(eviction, tracked_pods), eviction)
        for eviction in evictions
        if not eviction.was_scheduled_in_simulation
    )


def _member_name(eviction: PreemptedPod, tracked_pods: list[TrackedPod]) -> str:
    """Name a pod for an eviction that a pod group caused: an earlier member, preferably on that node."""
    earlier_pods = takewhile(lambda tracked_pod: tracked_pod is not eviction.successor, tracked_pods)
    group_members = [tracked_pod for tracked_pod in earlier_pods if tracked_pod.pod.spec.pod_group] or tracked_pods[:1]
    return min(group_members, key=lambda tracked_pod: tracked_pod.node != eviction.node).name


def _build_victim(eviction: PreemptedPod, by_preemptor: dict[str, list[PreemptedPod]]) -> CascadeVictim:
    pod = eviction.pod
    successor = eviction.successor
    if successor is None:
        if is_static_pod(pod):
            outcome = VictimOutcome.STATIC
        else:
            outcome = VictimOutcome.TERMINATING if pod.is_terminating else VictimOutcome.NOT_RECREATED
        return CascadeVictim(eviction.record, eviction.node, eviction.violates_pdb, outcome)
    victims = tuple(_build_victim(child, by_preemptor) for child in by_preemptor.pop(successor.name, ()))
    outcome = VictimOutcome.PREEMPTS if victims else VictimOutcome.MOVES if successor.placed else VictimOutcome.PENDING
    message = _pending_message(successor)
    return CascadeVictim(
        eviction.record, eviction.node, eviction.violates_pdb, outcome, successor.node, message, victims
    )


def _pending_message(tracked_pod: TrackedPod) -> str:
    return tracked_pod.unbound_reason.removesuffix(tracked_pod.post_filter_message).rstrip()
