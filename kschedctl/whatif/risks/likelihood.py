"""What one disruption does to one workload, and how likely that is."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence, Sized
from math import inf, prod
from typing import Final, Generic, TypeAlias, TypeVar, get_args

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.whatif.risks.contest import SharedShortage, Stake
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind, Likelihood, RiskEffect
from kschedctl.whatif.risks.shortage_sizes import ShortageSize

T = TypeVar("T")

FailureRule: TypeAlias = Callable[[Collection[int], int], bool]
"""Tells whether a disruption fails, given the numbers of the orders that do, and how many orders it has got."""

_LIKELY_CHANCE: Final = 0.5


class RiskImpact(Struct, Generic[T], frozen=True):
    """What one disruption does to one workload.

    Attributes:
        workload: The workload.
        disruption: The disruption.
        effect: The effect.
        running: The pods that run afterward.
        obstacle: Why the others do not. None if they are lost only because they ran on the failed nodes.
        likelihood: Whether it happens in every order of events, in most, or in a few.
        shortage: What it follows from, if no trial has shown it. It then has no `obstacle` yet.
        size: The size of the shortage, if a loss or drain harms the workload only by a lack of capacity.
    """

    workload: WorkloadKey
    disruption: Disruption
    effect: RiskEffect
    running: int
    obstacle: T | None = None
    likelihood: Likelihood = "certain"
    shortage: SharedShortage | None = None
    size: ShortageSize | None = None


def effect_of(kind: DisruptionKind, running: int) -> RiskEffect:
    """Return what a disruption does to an affected workload that keeps some `running` pods."""
    if kind is DisruptionKind.NOW:
        return RiskEffect.STUCK
    if kind is DisruptionKind.DRAIN:
        return RiskEffect.BLOCKS_MAINTENANCE
    return RiskEffect.DEGRADED if running else RiskEffect.DOWN


def merged_orders(
    runs: Sequence[Sequence[RiskImpact[T]]], fails: FailureRule, counts: Callable[[RiskImpact[T]], bool]
) -> list[RiskImpact[T]]:
    """Return the worst case of each workload and effect, with how often it or something worse happens.

    If the disruption `fails` with changing victims, the most frequent one that `counts` stands for the others.
    """
    ranks_by_run = [{impact.workload: impact.effect.rank for impact in run} for run in runs]

    def frequency(impact: RiskImpact[T]) -> int:
        return sum(ranks.get(impact.workload, inf) <= impact.effect.rank for ranks in ranks_by_run)

    impacts = sorted((impact for run in runs for impact in run), key=lambda impact: -impact.running)
    worst_cases = {(impact.workload, impact.effect): impact for impact in impacts}.values()
    worst_ranks = [min((impact.effect.rank for impact in run if counts(impact)), default=inf) for run in runs]
    failing_ranks = (
        rank
        for rank in worst_ranks
        if fails([number for number, own in enumerate(worst_ranks) if own <= rank], len(runs))
    )
    unclaimed_rank = min(failing_ranks, default=inf)
    merged: list[RiskImpact[T]] = []
    for impact in sorted(worst_cases, key=lambda impact: -frequency(impact)):
        is_likely = 2 * frequency(impact) > len(runs) or (impact.effect.rank == unclaimed_rank and counts(impact))
        if is_likely and impact.effect.rank <= unclaimed_rank and counts(impact):
            unclaimed_rank = inf
        likelihood: Likelihood = "certain" if frequency(impact) == len(runs) else "likely" if is_likely else "possible"
        merged.append(replace(impact, likelihood=likelihood))
    return merged


class ShortageImpacts(Struct, Generic[T], frozen=True):
    """Revises the impacts that the trials of a disruption have shown by what its shortages allow.

    Attributes:
        disruption: The disruption.
        observed: Those impacts.
        has_orders: Whether they come from several orders of events, which then tell what is likely.
        stakes: What the shortages mean for each workload, selected or not.
        running: The pods of the selected workloads before the disruption.
        is_open: Tells whether the user has neither accepted an impact nor has it in the baseline.
        sizes: The shortage of each workload that nothing else harms.
    """

    disruption: Disruption
    observed: Sequence[RiskImpact[T]]
    has_orders: bool
    stakes: Mapping[WorkloadKey, Stake]
    running: Mapping[WorkloadKey, Sized]
    is_open: Callable[[RiskImpact[T]], bool]
    sizes: Mapping[WorkloadKey, ShortageSize] = {}

    def revised(self) -> list[RiskImpact[T]]:
        """Return the observed impacts with their likelihood, and then those that other orders may have."""
        observed = [self._revised(impact) if impact.workload in self.stakes else impact for impact in self.observed]
        derived = [impact for key in self.stakes if self.running.get(key) for impact in self._derived(key, observed)]
        impacts = [replace(impact, size=self.sizes.get(impact.workload)) for impact in (*observed, *derived)]
        for effect in () if self.has_orders else self._effects:
            stand_in = self._stand_in([own for own in impacts if own.effect is effect and own.workload in self.stakes])
            impacts = [replace(impact, likelihood="likely") if impact is stand_in else impact for impact in impacts]
        return impacts

    @property
    def _effects(self) -> list[RiskEffect]:
        return list(dict.fromkeys(effect_of(self.disruption.kind, running) for running in (0, 1)))

    def _revised(self, impact: RiskImpact[T]) -> RiskImpact[T]:
        likelihood = self._likelihood(impact.workload, impact.effect)
        if not self.has_orders:
            return replace(impact, likelihood=likelihood)
        is_avoidable = impact.likelihood == "certain" and likelihood != "certain"
        return replace(impact, likelihood="likely") if is_avoidable else impact

    def _derived(self, key: WorkloadKey, observed: Sequence[RiskImpact[T]]) -> Iterator[RiskImpact[T]]:
        """Yield a workload's other effects, unless one that is as bad is as likely."""
        stake = self.stakes[key]
        known = [impact for impact in observed if impact.workload == key]
        rank = get_args(Likelihood).index
        for effect in self._effects:
            likelihood = "possible" if self.has_orders else self._likelihood(key, effect)
            is_covered = any(
                own.effect.rank <= effect.rank and rank(own.likelihood) <= rank(likelihood) for own in known
            )
            running = max(stake.fewest, 1) if effect is RiskEffect.DEGRADED else stake.fewest
            if self._has_effect(key, running, effect) and not is_covered:
                known.append(RiskImpact(key, self.disruption, effect, running, None, likelihood, stake.shortage))
                yield known[-1]

    def _has_effect(self, key: WorkloadKey, running: int, effect: RiskEffect) -> bool:
        unharmed = min(len(self.running[key]), self.stakes[key].wanted)  # a DaemonSet wants no pod for a lost node
        return running < (1 if effect is RiskEffect.DOWN else unharmed)

    def _likelihood(self, key: WorkloadKey, effect: RiskEffect) -> Likelihood:
        if self._has_effect(key, self.stakes[key].most, effect):
            return "certain"
        return "likely" if self._chance(key, effect) > _LIKELY_CHANCE else "possible"

    def _chance(self, key: WorkloadKey, effect: RiskEffect) -> float:
        """Estimate it as if each competing pod drew a lot."""
        stake = self.stakes[key]
        if effect is not RiskEffect.DOWN:
            return 1 - (1 - stake.pending_share) ** stake.competing
        return 0 if stake.unmoved or not stake.competing else stake.pending_share**stake.competing

    def _stand_in(self, impacts: Sequence[RiskImpact[T]]) -> RiskImpact[T] | None:
        """Return the victim that stands for the others, if a shortage hits one of them but none in particular."""
        impacts = list(filter(self.is_open, impacts))
        if any(impact.likelihood == "likely" for impact in impacts):
            return None
        has_all_rivals = all(key in self.running for key, stake in self.stakes.items() if stake.competing)
        chance_of_any = 1 - prod(1 - self._chance(impact.workload, impact.effect) for impact in impacts)
        if not (has_all_rivals or chance_of_any > _LIKELY_CHANCE):
            return None
        victims = (impact for impact in impacts if impact.shortage is None and impact.likelihood == "possible")
        return max(victims, key=lambda impact: self._chance(impact.workload, impact.effect), default=None)
