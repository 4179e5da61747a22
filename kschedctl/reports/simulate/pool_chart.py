"""The chart that shows each node pool before and after a simulation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_sums
from kschedctl.reports.layout.charts import PoolChart, ShareChange
from kschedctl.reports.simulate.model import Load, LoadChange, ResourceLoad

_MAX_POOLS: Final = 8
_NEARLY_FULL: Final = 0.9

PoolLoads = Mapping[str, Mapping[str, LoadChange]]
"""By resource, then by pool."""


def pool_loads(loads: Sequence[ResourceLoad]) -> dict[str, dict[str, LoadChange]]:
    """Return the load by resource and pool. The nodes without a pool label form the pool ""."""
    result = {}
    for load in loads:
        unlabeled = LoadChange(
            before=_remainder(load.before, [change.before for change in load.pools.values()]),
            after=_remainder(load.after, [change.after for change in load.pools.values()]),
        )
        result[load.resource] = load.pools | ({"": unlabeled} if unlabeled.before or unlabeled.after else {})
    return result


def _remainder(total: Load | None, parts: Sequence[Load | None]) -> Load | None:
    if total is None:
        return None
    allocatable = total.allocatable - sum(part.allocatable for part in parts if part)
    requested = total.requested - sum(part.requested for part in parts if part)
    return Load(requested=requested, allocatable=allocatable) if allocatable > 0 else None


def pool_charts(loads: PoolLoads, uncounted_pods: str = "", title: str = "") -> list[PoolChart]:
    """Chart cpu, memory and the other resource that matters most. The pools that change most come first."""
    resources = [name for name in ("cpu", "memory") if name in loads]
    pressure = {name: _pressure(name, changes) for name, changes in loads.items() if name not in resources}
    resources += sorted((name for name in pressure if pressure[name]), key=lambda name: -pressure[name])[:1]
    pools = sorted(
        {pool for name in resources for pool in loads[name]},
        key=lambda pool: (-max(_shift(loads[name].get(pool)) for name in resources), pool),
    )
    rows = [
        (
            pool or ("(no pool label)" if len(pools) > 1 else "all nodes"),
            [_share_change(name, loads[name].get(pool)) for name in resources],
        )
        for pool in pools[:_MAX_POOLS]
    ]
    notes = [f"Not counted: {uncounted_pods}."] if uncounted_pods else []
    if len(pools) > _MAX_POOLS:
        notes.append(f"Not shown: {plural(len(pools) - _MAX_POOLS, 'pool')} with less change.")
    return [PoolChart(title or "Requests by node pool", resources, rows, " ".join(notes))] if rows else []


def _pressure(resource: str, changes: Mapping[str, LoadChange]) -> float:
    """Return the share of the fullest pool, counting only those that are nearly full or whose devices change."""
    loads = (
        change.after
        for change in changes.values()
        if change.after and (change.after.share >= _NEARLY_FULL or ("/" in resource and _shift(change)))
    )
    return max((load.share for load in loads), default=0.0)


def _shift(change: LoadChange | None) -> float:
    """Return by how much a pool's requests or size change, as a fraction of its size."""
    if change is None:
        return 0.0
    before, after = (load or Load(requested=0, allocatable=0) for load in (change.before, change.after))
    difference = max(abs(after.requested - before.requested), abs(after.allocatable - before.allocatable))
    return difference / max(before.allocatable, after.allocatable, 1)


def _share_change(resource: str, change: LoadChange | None) -> ShareChange | None:
    sides = [load if load and load.allocatable else None for load in (change.before, change.after)] if change else []
    if not any(sides):
        return None
    free_amounts = [max(load.allocatable - load.requested, 0) if load else 0 for load in sides]
    free_texts = format_sums(resource, free_amounts)
    before, after = (load.share if load else None for load in sides)
    return ShareChange(before, after, f"{' → '.join(dict.fromkeys(free_texts))} free")
