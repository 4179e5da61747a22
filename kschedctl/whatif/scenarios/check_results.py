"""The result of checking an expectation."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.errors import Place
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.line_map import FieldPath
from kschedctl.whatif.disruption.upgrade import UpgradeSimulation
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

__all__ = ["ExpectationResult", "ExpectationRule", "Violation"]


class Violation(Struct, frozen=True):
    """A violation of an expectation.

    Attributes:
        message: What is wrong, in a sentence.
        workload: The affected workload, or None if there is no single one.
        about: The object whose manifest is responsible. None means the workload, or else the expectation.
        field: The responsible field of that object.
        place: The responsible line, if it is known.
        task: One of the affected pods, whose reasons the report shows.
        already_pending: Whether only pods that were pending before any change cause it.
        drained: The nodes of the first drain that it blocks.
        other_drains: Whether it blocks other drains too.
        failed: The nodes or zones whose failure causes it.
    """

    message: str
    workload: WorkloadKey | None = None
    about: WorkloadKey | None = None
    field: FieldPath = ()
    place: Place | None = None
    task: TrackedPod | None = None
    already_pending: bool = False
    drained: tuple[str, ...] = ()
    other_drains: bool = False
    failed: tuple[str, ...] = ()


class ExpectationResult(Struct, frozen=True):
    """The result of one expectation.

    Attributes:
        rule: Its kind.
        title: A short description of what is expected.
        field: Its path under `expectations`.
        findings: The violations. Empty if it passed.
        upgrade: The upgrade that it simulated, which has caveats of its own.
        smallest_surge: The smallest surge with which a failed upgrade works, if any.
        next_steps: The fixes that were searched for after the check.
        with_new_nodes: A simulation with the nodes that it added, which has caveats of its own.
        tight_trials: The drains or failures that it passed narrowly, to repeat in other orders.
    """

    rule: ExpectationRule
    title: str
    field: tuple[str | int, ...]
    findings: tuple[Violation, ...] = ()
    upgrade: UpgradeSimulation | None = None
    smallest_surge: int | None = None
    next_steps: tuple[str, ...] = ()
    with_new_nodes: SimulationResult | None = None
    tight_trials: tuple[Question, ...] = ()

    @property
    def passed(self) -> bool:
        """Whether there are no findings."""
        return not self.findings
