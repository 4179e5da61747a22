"""Rank fixes and their combinations by cost."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heappop, heappush
from typing import Any, Final

from kschedctl.advice.fix_step import FixSteps
from kschedctl.errors import UsageError

COSTS: Final[Mapping[str, float]] = {
    "wait": 0.5,
    "autoscale": 0.5,
    "typo": 0.8,
    "uncordon": 1,
    "cordon": 1,
    "node-repair": 1.5,
    "gate": 1.5,
    "device-plugin": 1.5,
    "rollout": 1.5,
    "new-node": 1.8,
    "pool-limit": 1.8,
    "scale-up": 2,
    "pdb": 2,
    "toleration": 2,
    "spread-relax": 2,
    "selector-relax": 2.5,
    "label-node": 2.5,
    "min-count": 3,
    "topology-key": 3,
    "spread-drop": 3,
    "selector-drop": 3,
    "affinity-relax": 2.5,
    "affinity-drop": 3,
    "host-port": 3,
    "profile": 3,
    "taint": 3,
    "claim": 3,
    "move": 3,
    "request": 4,
    "priority": 4,
    "storage-class": 4,
    "new-volume": 4,
    "devices": 4,
    "scale-down": 5,
    "pod-limit": 5,
    "volume-limit": 5,
    "evict": 6,
    "new-claim": 7,
    "device-drop": 8,
    "data-loss": 10,
}
"""The relative effort of each kind of fix. A combination costs the sum, plus 1 for each additional change.

`device-drop` is never suggested, but cost files may name it.
"""


def fix_cost(steps: FixSteps, costs: Mapping[str, float] = COSTS) -> float:
    """Return the cost of a combination of changes."""
    total_cost = sum(costs[step.kind] * step.cost_factor for step in steps)
    return round(total_cost + len(steps) - 1, 2)


def parse_costs(data: Any, origin: str) -> Mapping[str, float]:
    """Override the default costs with the contents of the file `origin`. Raise UsageError if they are invalid."""
    if not isinstance(data, Mapping):
        raise UsageError(f"{origin}: expected a mapping from fix kinds to costs")
    for kind, cost in data.items():
        if kind not in COSTS:
            raise UsageError(
                f"{origin}: unknown fix kind {kind!r}", hint=f"Valid kinds: {', '.join(sorted(COSTS))}."
            )
        if isinstance(cost, bool) or not isinstance(cost, (int, float)) or not 0 <= cost < float("inf"):
            raise UsageError(f"{origin}: the cost of {kind} is {cost!r}; expected a number of at least 0")
    return {**COSTS, **data}


def cheapest_first(parts: Sequence[Sequence[FixSteps]], costs: Mapping[str, float]) -> Iterator[FixSteps]:
    """Lazily yield every combination of one entry from each part, cheapest first."""
    if not all(parts):
        return
    priced = [sorted(((fix_cost(steps, costs), index) for index, steps in enumerate(part))) for part in parts]
    start = (0,) * len(parts)
    heap = [(sum(prices[0][0] for prices in priced), start)]
    seen = {start}
    while heap:
        total, positions = heappop(heap)
        yield tuple(
            step
            for part, prices, position in zip(parts, priced, positions, strict=True)
            for step in part[prices[position][1]]
        )
        for i, position in enumerate(positions):
            next_positions = (*positions[:i], position + 1, *positions[i + 1 :])
            if position + 1 < len(priced[i]) and next_positions not in seen:
                seen.add(next_positions)
                heappush(heap, (total - priced[i][position][0] + priced[i][position + 1][0], next_positions))
