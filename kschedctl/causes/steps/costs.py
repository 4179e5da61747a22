"""Rank fixes and their combinations by cost."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final

from kschedctl.causes.steps.kinds import FixKind
from kschedctl.errors import UsageError

if TYPE_CHECKING:
    from kschedctl.causes.steps.candidate import CandidateSteps

COSTS: Final[Mapping[str, float]] = {kind.value: kind.cost for kind in FixKind}
"""The relative effort of each kind of fix. A combination costs the sum, plus 1 for each additional change."""


def fix_cost(steps: CandidateSteps, costs: Mapping[str, float] = COSTS) -> float:
    """Return the cost of a combination of changes."""
    total_cost = sum(costs[step.kind] * step.cost_factor for step in steps)
    return round(total_cost + len(steps) - 1, 2)


def parse_costs(raw_costs: Any, source_name: str) -> Mapping[str, float]:
    """Override the default costs with the contents of the file `source_name`. Raise UsageError if they are invalid."""
    if not isinstance(raw_costs, Mapping):
        raise UsageError(f"{source_name}: expected a mapping from fix kinds to costs")
    for fix_kind, cost in raw_costs.items():
        if fix_kind not in COSTS:
            raise UsageError(
                f"{source_name}: unknown fix kind {fix_kind!r}", hint=f"Valid kinds: {', '.join(sorted(COSTS))}."
            )
        if isinstance(cost, bool) or not isinstance(cost, (int, float)) or not 0 <= cost < float("inf"):
            raise UsageError(f"{source_name}: the cost of {fix_kind} is {cost!r}; expected a number of at least 0")
    return {**COSTS, **raw_costs}


def cheapest_first(
    candidate_lists: Sequence[Sequence[CandidateSteps]], costs: Mapping[str, float]
) -> Iterator[CandidateSteps]:
    """Lazily yield every combination of one entry from each part, cheapest first."""
    if not all(candidate_lists):
        return
    sorted_cost_lists = [
        sorted(((fix_cost(steps, costs), index) for index, steps in enumerate(candidate_list)))
        for candidate_list in candidate_lists
    ]
    start_positions = (0,) * len(candidate_lists)
    combination_heap = [(sum(sorted_costs[0][0] for sorted_costs in sorted_cost_lists), start_positions)]
    seen_positions = {start_positions}
    while combination_heap:
        total_cost, positions = heappop(combination_heap)
        yield tuple(
            step
            for candidate_list, sorted_costs, position in zip(
                candidate_lists, sorted_cost_lists, positions, strict=True
            )
            for step in candidate_list[sorted_costs[position][1]]
        )
        for i, position in enumerate(positions):
            next_positions = (*positions[:i], position + 1, *positions[i + 1 :])
            if position + 1 < len(sorted_cost_lists[i]) and next_positions not in seen_positions:
                seen_positions.add(next_positions)
                heappush(
                    combination_heap,
                    (
                        total_cost - sorted_cost_lists[i][position][0] + sorted_cost_lists[i][position + 1][0],
                        next_positions,
                    ),
                )
