"""Add the loss of nodes or zones to the check of a pool's replacement.

The plans with and without a margin often try the same replacement. They share its `ReplacementCheck`, and so its
restarts, which cost the most.
"""

from __future__ import annotations

from functools import cached_property

from kschedctl.control_plane.autoscaling.instance_types.estimates import Bound
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.node_planning.replacement_check import PoolProblem, ReplacementCheck, unfinished_move
from kschedctl.whatif.orders import describe_unscheduled
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationResult


class SurvivalCheck:
    """The trials of a `replacement` that must also survive some failures. Each runs when it is first read.

    If it `is_swap`, only the move in the order of the input counts. See `swaps` for the reason.
    """

    def __init__(self, replacement: ReplacementCheck, survival: FailureTolerance, *, is_swap: bool = False) -> None:
        self.replacement = replacement
        self.is_swap = is_swap
        self._survival = survival

    @cached_property
    def low(self) -> SurvivalCheck:
        """The check with all estimates at the low end of their range."""
        return self._at("low")

    @cached_property
    def high(self) -> SurvivalCheck:
        """The check with all estimates at the high end of their range."""
        return self._at("high")

    def _at(self, bound: Bound) -> SurvivalCheck:
        if self.is_swap or not self.replacement.is_estimated:
            return self
        return SurvivalCheck(self.replacement.at(bound), self._survival)

    @cached_property
    def capacity_problem(self) -> PoolProblem | None:
        """What the move or a failure leaves without a node, in the order of the input."""
        return self._capacity_problem_of(self.replacement.result)

    @property
    def problem(self) -> PoolProblem | None:
        """What fails in the order of the input, including the restarts."""
        return self.capacity_problem or self.replacement.problem

    @cached_property
    def problem_in_any_order(self) -> PoolProblem | None:
        """The first problem in any order of events."""
        if self.is_swap:
            return self.problem
        replacement = self.replacement
        if self.problem or not self._survival.is_required:
            return self.problem or replacement.problem_in_any_order
        if (problem := replacement.orders.first_problem(self._problem_in)) is None:
            replacement.record_all_passed()
        return problem

    def _problem_in(self, order: EventOrder) -> PoolProblem | None:
        replacement = self.replacement

        def has_problem(moved: Simulator) -> bool:
            failure = replacement.orders.fatal_failure(self._survival, moved, order)
            return bool(failure or (not replacement.has_passed(order) and replacement.later_problem(moved, order)))

        if replacement.orders.holds_in_arrays(order, has_problem):
            return None
        attempt = replacement.move_in(order)
        problem = self._capacity_problem_of(attempt.result) if attempt.result else None
        return problem or replacement.problem_in(order, attempt)

    @property
    def failure_after_swap(self) -> PoolProblem | None:
        """A failure that a finished swap does not survive. It does not rule out the plan, but makes it uncertain."""
        if not self.is_swap or self.problem:
            return None
        problem = SurvivalCheck(self.replacement, self._survival).problem_in_any_order
        return problem if problem and problem.failed else None

    def _capacity_problem_of(self, result: SimulationResult) -> PoolProblem | None:
        if problem := unfinished_move(result):
            return problem
        if self.is_swap or not self._survival.is_required:
            return None
        failure = self.replacement.orders.fatal_failure(self._survival, result.simulator, result.spec.order)
        if failure is None:
            return None
        outcome = failure.skip_reason or describe_unscheduled(failure.pending)
        text = f"after the loss of {format_names(failure.failed)}, {outcome}"
        return PoolProblem(text, failure.pending, failed=failure.failed)
