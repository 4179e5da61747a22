"""Keep the trials of losses, so that no side of a comparison and no state of the cluster repeats an equal one."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Generic, NamedTuple, TypeVar

from kschedctl.objects.quantity import Quantity
from kschedctl.simulation.quota import QuotaEntry
from kschedctl.whatif.scenarios.loss_premises import loss_premises
from kschedctl.whatif.simulate import SimulationResult

T = TypeVar("T")
_Amounts = Mapping[QuotaEntry, Quantity]


class _Trial(NamedTuple, Generic[T]):
    """An outcome under some quota limits, with the most that its pods asked of each. A proof has no `peaks`."""

    outcome: T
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


class KnownTrials(Generic[T]):
    """The trials of one cluster, and of all that differ from it at most in the limits of their quotas."""

    def __init__(self, trials: dict[Hashable, list[_Trial[T]]], limits: _Amounts) -> None:
        self._trials = trials
        self._limits = limits

    def find(self, loss: Hashable) -> T | None:
        """Return the outcome of a loss, if it is known."""
        return next((trial.outcome for trial in self._trials.get(loss, ()) if trial.holds_under(self._limits)), None)

    def add(self, loss: Hashable, outcome: T, peaks: _Amounts | None = None) -> None:
        """Keep an outcome. With the `peaks` of its quota usage, it also serves for other limits above those."""
        self._trials.setdefault(loss, []).append(_Trial(outcome, self._limits, peaks))


class SharedTrials(Generic[T]):
    """The trials of all clusters that one question leads to."""

    def __init__(self) -> None:
        self._by_placements: dict[Hashable, list[tuple[object, dict[Hashable, list[_Trial[T]]]]]] = {}

    def of(self, settled: SimulationResult, question: object) -> KnownTrials[T]:
        """Return those of a cluster. `question` has all else that an outcome depends on."""
        if (premises := loss_premises(settled)) is None:
            return KnownTrials({}, {})
        state = question, premises.state
        similar = self._by_placements.setdefault(premises.placements, [])
        if (trials := next((known for other, known in similar if other == state), None)) is None:
            similar.append((state, trials := {}))
        return KnownTrials(trials, premises.limits)
