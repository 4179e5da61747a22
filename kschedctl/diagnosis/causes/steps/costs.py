"""Rank candidate fixes and their combinations by cost, a relative measure of the user's effort.

A node that is both tainted and full needs one candidate for each problem. A toleration (2) together with a smaller
request (4) costs 7, because each step after the first adds 1. Users can override the cost of each kind in a file.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final

from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.errors import UsageError

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.steps.candidate import CandidateSteps

COSTS: Final[Mapping[str, float]] = {kind.value: kind.cost for kind in FixKind}
"""The default cost of each kind of fix, by its name."""


def fix_cost(steps: CandidateSteps, costs: Mapping[str, float] = COSTS) -> float:
    """Return the sum of the steps' costs, plus 1 for each step after the first, which favors short fixes."""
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
    """Yield every way to pick one candidate from each list, cheapest first, with the picked steps concatenated.

    There can be millions of combinations, and callers need only the first few. So the combinations are found lazily:
    the next cheapest always differs from one already yielded by taking the next candidate in a single list.
    """
    if not all(candidate_lists):
        return
    sorted_lists = [sorted(candidates, key=lambda steps: fix_cost(steps, costs)) for candidates in candidate_lists]
    costs_per_list = [[fix_cost(steps, costs) for steps in candidates] for candidates in sorted_lists]

    # A combination is written as its picks: one index into each sorted list.
    cheapest_picks = (0,) * len(sorted_lists)
    lowest_cost = sum(list_costs[0] for list_costs in costs_per_list)
    queue = [(lowest_cost, cheapest_picks)]
    queued_picks = {cheapest_picks}
    while queue:
        total_cost, picks = heappop(queue)
        combination: CandidateSteps = ()
        for candidates, pick in zip(sorted_lists, picks, strict=True):
            combination += candidates[pick]
        yield combination

        for list_index, pick in enumerate(picks):
            list_costs = costs_per_list[list_index]
            next_picks = (*picks[:list_index], pick + 1, *picks[list_index + 1 :])
            if pick + 1 < len(list_costs) and next_picks not in queued_picks:
                queued_picks.add(next_picks)
                heappush(queue, (total_cost - list_costs[pick] + list_costs[pick + 1], next_picks))
