"""Candidates for one pod together with the result of their test: where the pod goes, and what it displaces."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct

from kschedctl.diagnosis.causes.steps.candidate import CandidateSteps
from kschedctl.diagnosis.causes.steps.description import highest_risk
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.text.phrases import lower_first


class PodDisplacement(Struct, frozen=True):
    """A pod that a fix evicts.

    Attributes:
        pod: The evicted pod's `namespace/name`.
        target_node: The node that the pod's replacement gets, if any.
        is_recreated: Whether its controller replaces it.
        new_node: The node that an autoscaler adds for the replacement, if there is no `target_node` and new nodes
            count.
    """

    pod: str
    target_node: str | None
    is_recreated: bool
    new_node: str | None = None


class Verification(Struct, frozen=True):
    """The simulated result of a fix.

    Attributes:
        node: The node that the blocked pod gets.
        nodes: All feasible nodes, in search order.
        victims: The preempted pods.
        evicted_pods: The evicted pods.
        unscheduled_replicas: How many replicas stay unscheduled, or None if only one pod was verified.
        waits_for: What blocks the creation of the first remaining replica.
        restarts: How many running pods the fix's rollout replaces.
        stranded_victims: How many of the preempted pods get no replacement that is scheduled.
        rescheduled_victims: How many of the preempted pods are known to get a replacement that is scheduled.
    """

    node: str
    nodes: tuple[str, ...]
    victims: tuple[str, ...] = ()
    evicted_pods: tuple[PodDisplacement, ...] = ()
    unscheduled_replicas: int | None = None
    waits_for: str = ""
    restarts: int = 0
    stranded_victims: int = 0
    rescheduled_victims: int = 0

    @property
    def strands_pod(self) -> bool:
        """Whether a pod that makes room is recreated, but gets no node."""
        evicted = (pod for pod in self.evicted_pods if pod.is_recreated)
        return bool(self.stranded_victims) or any(not (pod.target_node or pod.new_node) for pod in evicted)


class CandidateFix(Struct, frozen=True):
    """Candidate steps for one pod, with what the tests so far have shown.

    Attributes:
        steps: The candidates.
        cost: The relative effort, with a charge for the pods that they strand or preempt.
        verification: Where the pod goes.
        trial_risk: The risk that the tests have shown.
        is_from_cause: Whether the diagnosed cause itself has proposed them.
    """

    steps: CandidateSteps
    cost: float = 0
    verification: Verification = Verification("", ())
    trial_risk: Risk = Risk.SAFE
    is_from_cause: bool = False

    @property
    def text(self) -> str:
        """The steps as one instruction."""
        return joined_instructions([step.text for step in self.steps])

    @property
    def kinds(self) -> list[FixKind]:
        """The kinds of the steps, in order."""
        return [step.kind for step in self.steps]

    @property
    def risk(self) -> Risk:
        """The highest risk that a step declares or a test has shown."""
        return max(highest_risk(self.steps), self.trial_risk)


def joined_instructions(instructions: Sequence[str]) -> str:
    """Join instructions into one sentence, such as "Uncordon n6 and lower the cpu request"."""
    first, *others = instructions
    continuations = [lower_first(instruction) for instruction in others if instruction]
    return " and ".join([first, *continuations])


def placed_on(nodes: Iterable[str], unscheduled_replicas: int | None = None) -> Verification:
    """Return the `Verification` for pods that get the named nodes and evict nothing. Empty names are skipped."""
    names = tuple(filter(None, nodes))
    return Verification(names[0] if names else "", names, unscheduled_replicas=unscheduled_replicas)
