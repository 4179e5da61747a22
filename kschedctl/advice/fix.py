"""A fix: its steps, and what the trials have shown about them. Only this package decides the latter."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import TYPE_CHECKING, Literal

from msgspec import Struct

from kschedctl.causes.steps.kinds import FixKind, Harm, Risk, Trait
from kschedctl.causes.steps.step import Steps, changes_of, highest_risk
from kschedctl.objects.phrases import lower_first
from kschedctl.workloads.workload import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.advice.change_commands import Definitions
    from kschedctl.advice.patch_target import PatchTarget
    from kschedctl.causes.steps.candidate import CandidateSteps
    from kschedctl.whatif.changes.changes import Change

Proof = Literal["passes", "some-orders", "partial", "one-pod", "assumed"]
"""How far a fix is verified."""

FixScope = Literal["question", "workload", "result"]
"""What a fix was sought for. `result` restates what a command has found itself, such as the nodes of a plan."""


class FixReach(IntEnum):
    """What passes with a fix."""

    ONE_POD = 1
    """One pod gets a node. The question was not asked again."""
    PARTIAL = 2
    CAUSE = 3
    """What it was sought for passes, but not the whole question."""
    QUESTION = 4


class PodDisplacement(Struct, frozen=True):
    """A pod that a fix evicts.

    Attributes:
        pod: Its `namespace/name`.
        source: Its node.
        target_node: Its replacement's node, if any.
        fits_if_replaced_first: Whether the fix also works if the replacement is scheduled first.
        is_recreated: Whether its controller replaces it.
        new_node: The node that an autoscaler adds for the replacement, if there is no `target_node` and new nodes
            count.
    """

    pod: str
    source: str
    target_node: str | None
    fits_if_replaced_first: bool
    is_recreated: bool
    new_node: str | None = None


class Verification(Struct, frozen=True):
    """The simulated result of a fix.

    Attributes:
        node: The pod's node.
        nodes: All feasible nodes, in search order.
        victims: The preempted pods.
        evicted_pods: The evicted pods.
        unscheduled_replicas: How many replicas stay unscheduled, or None if only one pod was verified.
        waits_for: What blocks the creation of the first remaining replica.
        restarts: How many running pods the fix's rollout replaces.
        stranded_victims: How many of the preempted pods get no replacement that is scheduled.
        rescheduled_victims: How many get one, as far as that was simulated.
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


class CandidateFix(Struct, frozen=True):
    """Candidate steps for one pod, with what the tests so far have shown.

    `workload_changes.in_workload_objects` turns the candidates that pass into a `Fix`, which documents the fields.
    """

    steps: CandidateSteps
    cost: float = 0
    verification: Verification = Verification("", ())
    trial_risk: Risk = Risk.SAFE
    reach: FixReach = FixReach.ONE_POD
    depends_on_order: bool = False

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


class Fix(Struct, frozen=True):
    """Steps that are made together. All of them are needed.

    Attributes:
        steps: The steps.
        cost: The relative effort, which ranks the fixes for one workload.
        verification: Where that workload's pod goes.
        trial_risk: The risk that its trials have shown.
        reach: What passes with it.
        depends_on_order: Whether that holds in some orders of events only.
        is_assumed: Whether that rests on something which is not simulated.
        helps: The workloads that are blocked without it, and not with it.
        remaining: The workloads that still lack pods.
        scope: What it was sought for.
        scenario: The only scenario of a gate that it was tried with.
        definitions: Where the objects that it changes are defined. A candidate has none yet.
        target: The objects that define the pod, if it is for one workload.
        candidates: The candidates that a fix for one workload came from. The `suggestions` key lists their edits.
        combined_fixes: The fixes that it combines.
    """

    steps: Steps
    cost: float = 0
    verification: Verification = Verification("", ())
    trial_risk: Risk = Risk.SAFE
    reach: FixReach = FixReach.ONE_POD
    depends_on_order: bool = False
    is_assumed: bool = False
    helps: frozenset[WorkloadKey] = frozenset()
    remaining: frozenset[WorkloadKey] = frozenset()
    scope: FixScope = "question"
    scenario: str | None = None
    definitions: Definitions | None = None
    target: PatchTarget | None = None
    candidates: CandidateSteps = ()
    combined_fixes: tuple[Fix, ...] = ()

    @property
    def text(self) -> str:
        """The steps as one instruction."""
        return joined_instructions([step.text for step in self.steps])

    @property
    def kinds(self) -> list[FixKind]:
        """The kinds of its steps, in order."""
        return [instruction.kind for step in self.steps for instruction in step.instructions]

    @property
    def changes(self) -> list[Change]:
        """All changes, as `--changes` takes them."""
        if self.combined_fixes:
            return [change for fix in self.combined_fixes for change in fix.changes]
        changes = changes_of(self.steps)
        return list(map(self.definitions.as_sent, changes)) if self.definitions else changes

    @property
    def risk(self) -> Risk:
        """How much harm it can do."""
        return max(highest_risk(self.steps), self.trial_risk)

    @property
    def harms(self) -> list[Harm]:
        """What its trials show that it costs."""
        return sorted({harm for step in self.steps for harm in step.harms})

    @property
    def is_complete(self) -> bool:
        """Whether the question passes with it."""
        return self.reach is FixReach.QUESTION

    @property
    def removes_cause(self) -> bool:
        """Whether at least what it was sought for passes."""
        return self.reach >= FixReach.CAUSE

    @property
    def may_be_refused(self) -> bool:
        """Whether the input does not show that admission accepts all changes."""
        if self.definitions is None:
            return any(fix.may_be_refused for fix in self.combined_fixes)
        return self.definitions.may_refuse(changes_of(self.steps))

    @property
    def proof(self) -> Proof:
        """How far it is verified."""
        if not self.is_complete:
            return "one-pod" if self.reach is FixReach.ONE_POD else "partial"
        is_assumed = self.is_assumed or any(step.is_assumed for step in self.steps)
        if is_assumed or self.may_be_refused or any(Trait.ASSUMED in kind.traits for kind in self.kinds):
            return "assumed"
        return "some-orders" if self.depends_on_order else "passes"


def joined_instructions(instructions: Sequence[str]) -> str:
    """Join instructions into one sentence."""
    first, *others = instructions
    return " and ".join([first, *map(lower_first, filter(None, others))])


def placed_on(nodes: Iterable[str], unscheduled_replicas: int | None = None) -> Verification:
    """Return the result of a fix with which a workload's pods are known to get some nodes."""
    names = tuple(filter(None, nodes))
    return Verification(names[0] if names else "", names, unscheduled_replicas=unscheduled_replicas)
