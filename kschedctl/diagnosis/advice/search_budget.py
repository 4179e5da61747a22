"""The one budget of a command's searches for fixes, in scheduling cycles, so that it is the same on every machine.

All trials are charged to it, and so is each further run of the whole question and each trial rendering. It first stops
what is optional: alternatives, the fixes for further problems, and work that only improves a guess. The first fix is
still found and verified, within its own `Trials`. Only a gate, for which a pipeline waits, has a limit on that too.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from math import inf
from typing import Final

from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError

_MIN_CYCLES: Final = 4000
_PODS_PER_FURTHER_CYCLE: Final = 10
"""Together, these take about as long as five plain runs of `explain`."""
_REPEATS_OF_QUESTION: Final = 2
_LONG_SEARCH_FACTOR: Final = 10
_MIN_CYCLES_OF_GATE: Final = 2 * _MIN_CYCLES
_REPEATS_OF_VERDICT: Final = 10
_RENDERINGS_OF_VERDICT: Final = 2
"""A change and its base revision."""


class SearchBudget:
    """Allows twice the work of the question itself, or a minimum that grows with the cluster.

    Attributes:
        was_cut: Whether a search has left out some fixes.
        trial_factor: Multiplies the limits of the `Trials` for a first fix.
        scenario_count: How many questions the verdict has taken.
    """

    def __init__(self, min_cycles: float = inf, trial_factor: int = 1, min_limit: float = inf) -> None:
        self.was_cut = False
        self.scenario_count = 1
        self.trial_factor = trial_factor
        self._min_cycles = min_cycles
        self._min_limit = min_limit
        self._question_cycles = 0
        self._verdict_cycles = 0
        self._rendering_cycles = 0
        self._spent = 0
        self._spent_before_tracing: int | None = None

    @classmethod
    def for_cluster(cls, pod_count: int) -> SearchBudget:
        """Return the default budget."""
        return cls(_MIN_CYCLES + pod_count // _PODS_PER_FURTHER_CYCLE)

    @classmethod
    def for_gate(cls, pod_count: int) -> SearchBudget:
        """Return the default budget, with a limit of ten times the verdict's work, or ten plain runs of `explain`."""
        further_cycles = pod_count // _PODS_PER_FURTHER_CYCLE
        return cls(_MIN_CYCLES + further_cycles, min_limit=_MIN_CYCLES_OF_GATE + 2 * further_cycles)

    @classmethod
    def for_long_search(cls) -> SearchBudget:
        """Return the budget for a user who has asked to search on. It cuts no alternative."""
        return cls(inf, _LONG_SEARCH_FACTOR)

    @property
    def cycles_left(self) -> float:
        """What optional work may still take."""
        return self._optional_cycles - self._spent

    @property
    def _optional_cycles(self) -> float:
        question = self._question_cycles + _RENDERINGS_OF_VERDICT * self._rendering_cycles
        return max(self._min_cycles, _REPEATS_OF_QUESTION * question)

    @property
    def _limit(self) -> float:
        simulations = self.scenario_count * max(self._verdict_cycles, self._question_cycles)
        verdict = simulations + _RENDERINGS_OF_VERDICT * self._rendering_cycles
        return max(self._min_limit, _REPEATS_OF_VERDICT * verdict)

    def charge(self, cycles: int) -> None:
        """Count the work of a trial."""
        self._spent += cycles

    def allow_for_question(self, cycles: int) -> None:
        """Learn the question's cost from a test of a fix. Its first run is not counted, as workers may share that."""
        self._question_cycles = max(self._question_cycles, cycles)

    def allow_for_verdict(self, cycles: int) -> None:
        """Take an estimate of that first run. A test that ends at its first failure takes far less."""
        self._verdict_cycles = max(self._verdict_cycles, cycles)

    def require_question(self) -> None:
        """Check that a further run of the whole question may start. The caller charges what it takes.

        Raises:
            OutOfBudgetError: It may not.
        """
        self._require(self._question_cycles)

    def charge_question(self) -> None:
        """Like `require_question`, and count the run at its known cost. A meter would keep it from using workers."""
        self.require_question()
        self.charge(self._question_cycles)

    def charge_rendering(self, cycles: int = 0) -> None:
        """Count a rendering before it starts. Without `cycles`, it costs as much as the earlier ones.

        Raises:
            OutOfBudgetError: It may not start.
        """
        self._rendering_cycles = max(self._rendering_cycles, cycles)
        cycles = cycles or self._rendering_cycles
        start = self._spent_before_tracing
        if start is None:
            self._require(cycles)
        elif self._spent + cycles > min(start + self._optional_cycles, self._limit):
            raise OutOfBudgetError  # The search for fixes is not cut by that.
        self.charge(cycles)

    def _require(self, cycles: int) -> None:
        if self._spent + cycles > self._limit:
            self.was_cut = True
            raise OutOfBudgetError

    @contextmanager
    def tracing(self) -> Iterator[None]:
        """Give the renderings that only look for a line as much as optional work gets, even if that is spent."""
        self._spent_before_tracing = self._spent
        try:
            yield
        finally:
            self._spent_before_tracing = None

    def cuts_search(self) -> bool:
        """Return whether a search for further fixes must end here, and remember that."""
        is_spent = self.cycles_left <= 0
        self.was_cut |= is_spent
        return is_spent

    def cuts_first_fix(self) -> bool:
        """Return whether even the work on a first fix must end here, and remember that."""
        is_spent = self._spent >= self._limit
        self.was_cut |= is_spent
        return is_spent


_CURRENT: Final = ContextVar[SearchBudget | None]("search_budget", default=None)


@contextmanager
def searching_within(budget: SearchBudget) -> Iterator[None]:
    """Charge the searches in this context to a budget."""
    token = _CURRENT.set(budget)
    try:
        yield
    finally:
        _CURRENT.reset(token)


def current_budget() -> SearchBudget:
    """Return the budget of the running search. Without one, only the limits of its own trials hold."""
    return _CURRENT.get() or SearchBudget()
