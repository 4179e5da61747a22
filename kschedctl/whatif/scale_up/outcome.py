"""The result of a simulation in which node autoscalers act."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from kschedctl.autoscaling.results import NoNodeCode, ScaleUp
from kschedctl.autoscaling.settings import Autoscaling
from kschedctl.simulation.task import Task
from kschedctl.whatif.simulate import SimulationResult


class ScaleUpOutcome(Struct, frozen=True):
    """What autoscalers did, and what became of the pods.

    Attributes:
        scale_up: The new nodes.
        scheduled: The pods that got a node.
        unscheduled: The pods without a node that count for the verdict.
        succeeds: Whether the command's answer is yes.
    """

    scale_up: ScaleUp
    scheduled: Sequence[Task] = ()
    unscheduled: Sequence[Task] = ()
    succeeds: bool = True

    @property
    def is_unknown(self) -> bool:
        """Whether it fails only for pods that an autoscaler may add a node for."""
        declined = [task.no_node for task in self.unscheduled if task.no_node]
        undecided = (any(reason.code is NoNodeCode.UNKNOWN for reason in reasons) for reasons in declined)
        return not self.succeeds and bool(declined) and all(undecided)

    @classmethod
    def of(cls, result: SimulationResult) -> ScaleUpOutcome:
        """Read a settled simulation."""
        scheduled, unscheduled = [task for task in result.tasks if task.placed], result.unscheduled
        return cls(result.world.scale_up, scheduled, unscheduled, result.possible)


Rerun = Callable[[Autoscaling], ScaleUpOutcome]
"""Repeats a simulation from its start with other settings, so that rollouts and drains can get further."""
