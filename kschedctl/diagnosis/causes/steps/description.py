"""What steps and candidates have in common: an instruction, its risk and its consequences."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Harm, Risk, Trait
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind
from kschedctl.objects.text.phrases import as_sentence

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.steps.suspect import SuspectField


class StepDescription(Struct, frozen=True, kw_only=True):
    """What a user needs to know about a step or a candidate: what to do, why, and with which consequences.

    Attributes:
        kind: The kind of fix, which supplies the default risk and consequence.
        text: An instruction, such as `Uncordon n6`. A step that only adds nodes may have none, because the report
            sums up all new nodes in one instruction.
        risk: The risk, if it differs from the kind's.
        consequence: What to expect, if it differs from the kind's consequence.
        losses: What its changes give up, as `advice.losses` finds it. Reports state that first.
        harms: The side effects that a simulation of the step has shown.
        is_assumed: Whether that simulation takes something for granted that the input puts in doubt.
        is_last_resort: Whether the step should be offered only if nothing safer works.
        is_manual: Whether the step has no command, for example because only the user knows the right value.
        evidence: The settings that the step corrects, with what shows that they are at fault.
        workloads: The workloads that must get their pods for the step to be worth its trade-off.
        change_in: What would undo an edit of one pod's workload. For other steps, the report reads it from `changes`.
    """

    kind: FixKind
    text: str = ""
    risk: Risk | None = None
    consequence: str = ""
    losses: frozenset[ChangeLoss] = frozenset()
    harms: frozenset[Harm] = frozenset()
    is_assumed: bool = False
    is_last_resort: bool = False
    is_manual: bool = False
    evidence: tuple[SuspectField, ...] = ()
    workloads: frozenset[WorkloadKey] = frozenset()
    change_in: str = ""

    @property
    def effect(self) -> str:
        """The step's own consequence, or else that of its kind, in whole sentences."""
        return as_sentence(self.consequence or self.kind.consequence)

    @property
    def needs_person(self) -> bool:
        """Whether the user must carry out the step without a command."""
        return self.is_manual or Trait.MANUAL in self.kind.traits

    def loses(self, kind: LossKind) -> bool:
        """Return whether it is known to have a loss of some kind."""
        return any(loss.kind is kind for loss in self.losses)

    def description_fields(self) -> dict[str, Any]:
        """Return the fields that steps and candidates share, as keyword arguments for building one from the other."""
        return {name: getattr(self, name) for name in StepDescription.__struct_fields__}


def highest_risk(steps: Iterable[StepDescription]) -> Risk:
    """Return the highest risk among one or more steps. A step with a known harm is at least a trade-off."""
    risks = []
    for step in steps:
        risks.append(step.risk or step.kind.risk)
        if step.harms or step.losses:
            risks.append(Risk.TRADE_OFF)
    return max(risks)


def causes_outage(steps: Iterable[StepDescription]) -> bool:
    """Return whether one of some steps stops every ready pod of a workload."""
    return any(step.loses(LossKind.OUTAGE) for step in steps)


def gives_way(steps: Iterable[StepDescription]) -> bool:
    """Return whether some steps must rank after harmless fixes, because one of them is harmful or a last resort.

    Two things do not count. Reverting a mistake is right unless it destroys data. Changing a quota or a PDB
    (`Harm.BUDGET`) is normal, because those are meant to be sized for their workloads.
    """
    return any(
        any(loss.destroys_data for loss in step.losses)
        or (step.kind is not FixKind.REVERT and (step.is_last_resort or step.harms - {Harm.BUDGET}))
        for step in steps
    )
