"""Rank fixes and their combinations by cost."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heappop, heappush
from typing import Any, Final

from kschedctl.advice.measure import Measures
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


def cost_of(changes: Measures, costs: Mapping[str, float] = COSTS) -> float:
    """Return the cost of a combination of changes."""
    parts = sum(costs[change.kind] * change.size for change in changes)
    return round(parts + len(changes) - 1, 2)


def costs_of(data: Any, origin: str) -> Mapping[str, float]:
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


def cheapest_first(parts: Sequence[Sequence[Measures]], costs: Mapping[str, float]) -> Iterator[Measures]:
    """Lazily yield every combination of one entry from each part, cheapest first."""
    if not all(parts):
        return
    priced = [sorted(((cost_of(changes, costs), at) for at, changes in enumerate(part))) for part in parts]
    start = (0,) * len(parts)
    heap = [(sum(prices[0][0] for prices in priced), start)]
    seen = {start}
    while heap:
        total, places = heappop(heap)
        yield tuple(
            change
            for part, prices, place in zip(parts, priced, places, strict=True)
            for change in part[prices[place][1]]
        )
        for i, place in enumerate(places):
            after = (*places[:i], place + 1, *places[i + 1 :])
            if place + 1 < len(priced[i]) and after not in seen:
                seen.add(after)
                heappush(heap, (total - priced[i][place][0] + priced[i][place + 1][0], after))
