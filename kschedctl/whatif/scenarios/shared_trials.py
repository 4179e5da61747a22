"""Keep the trials of losses, so that no side of a comparison and no state of the cluster repeats an equal one."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Generic, NamedTuple, TypeAlias, TypeVar

from kschedctl.objects.quantity import Quantity
from kschedctl.parallel import side_results
from kschedctl.simulation.quota import QuotaEntry
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.timing import LateWait
from kschedctl.whatif.scenarios.loss_premises import loss_premises
from kschedctl.whatif.simulate import SimulationResult

T = TypeVar("T")
_Amounts: TypeAlias = Mapping[QuotaEntry, Quantity]


class _Trial(NamedTuple, Generic[T]):
    """An outcome under some quota limits.

    Attributes:
        outcome: What the trial has returned.
        side_results: What it has reported, such as late waits. None for a baseline, which reports nothing.
        limits: The limits.
        peaks: The most that its pods have asked of each. None if it holds only under the same limits.
    """

    outcome: T
    side_results: Sequence[object] | None
    limits: _Amounts
    peaks: _Amounts | None

    def holds_under(self, limits: _Amounts) -> bool:
        """Return whether other limits would accept and refuse the same pods."""
        if self.peaks is None:
            return limits == self.limits
        return all(
            limits[entry] == self.limits[entry] or peak <= min(limits[entry], self.limits[entry])
            for entry, peak in self.peaks.items()
            if entry in limits
        )


_Trials: TypeAlias = dict[Hashable, list[_Trial[T]]]


class KnownTrials(Generic[T]):
    """The trials of one settled cluster, and of all that differ from it at most in the `limits` of their quotas."""

    def __init__(self, settled: Simulator, trials: _Trials[T] | None = None, limits: _Amounts | None = None) -> None:
        self._settled = settled
        self._is_baseline = settled.api_state.is_baseline
        self._trials = {} if trials is None else trials
        self._limits = limits or {}

    def find(self, loss: Hashable) -> T | None:
        """Return the outcome of a loss if it is known, and report what its trial would."""
        for trial in self._trials.get(loss, ()):
            if trial.holds_under(self._limits) and (self._is_baseline or trial.side_results is not None):
                side_results.report(*(() if self._is_baseline else trial.side_results or ()))
                return trial.outcome
        return None

    def add_proven(self, loss: Hashable, outcome: T) -> T:
        """Keep and return an outcome that needs no trial."""
        self._trials.setdefault(loss, []).append(_Trial(outcome, (), self._limits, None))
        return outcome

    def add_tried(self, loss: Hashable, run_trial: Callable[[], T]) -> T:
        """Run a trial, and keep and return its outcome."""
        with self._settled.session.quotas.measuring_peaks() as peaks, side_results.collecting() as reported:
            outcome = run_trial()
        side_results.report(*reported)
        # The advice for a late wait reads the limits of all quotas.
        has_wait = any(isinstance(each, LateWait) for each in reported)
        trial = _Trial(outcome, None if self._is_baseline else reported, self._limits, None if has_wait else peaks)
        self._trials.setdefault(loss, []).append(trial)
        return outcome


class SharedTrials(Generic[T]):
    """The trials of all clusters that one question leads to."""

    def __init__(self) -> None:
        self._by_placements: dict[Hashable, list[tuple[object, _Trials[T]]]] = {}

    def of(self, settled: SimulationResult, question: object) -> KnownTrials[T]:
        """Return those of a cluster. `question` has all else that an outcome depends on."""
        if (premises := loss_premises(settled)) is None:
            return KnownTrials(settled.simulator)
        state = question, premises.state
        similar = self._by_placements.setdefault(premises.placements, [])
        if (trials := next((known for other, known in similar if other == state), None)) is None:
            similar.append((state, trials := {}))
        return KnownTrials(settled.simulator, trials, premises.limits)
