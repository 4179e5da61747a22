"""Charts for a `gate` report."""

from __future__ import annotations

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.gate.model import ChangedPool, Gate, PoolRequests
from kschedctl.reports.layout.charts import PoolChart
from kschedctl.reports.simulate.model import Load, LoadChange
from kschedctl.reports.simulate.pool_chart import pool_charts, pool_loads


def build_charts(report: Gate) -> list[PoolChart]:
    """Chart the pools of the first scenario that fails, or else of the first one."""
    for scenario in sorted(report.scenarios, key=lambda scenario: scenario.passed):
        if (simulation := scenario.simulation) is None:
            continue
        loads = pool_loads(simulation.load)
        if scenario.impact:  # its "before" is the base revision, which the cluster may not be running
            pools = {pool.name: pool for pool in scenario.impact.pools}
            loads = {
                resource: {pool: _change(pools.get(pool), resource, change) for pool, change in changes.items()}
                for resource, changes in loads.items()
            }
        unscheduled_count = simulation.wanted - simulation.placed
        return pool_charts(
            loads,
            f"{plural(unscheduled_count, 'pod')} without a node" if unscheduled_count > 0 else "",
            f"Requests by node pool in {scenario.name}" if len(report.scenarios) > 1 else "",
        )
    return []


def _change(pool: ChangedPool | None, resource: str, simulated: LoadChange) -> LoadChange:
    def load(side: PoolRequests) -> Load:
        return Load(requested=side.requested.get(resource, 0), allocatable=side.allocatable.get(resource, 0))

    if pool is None:
        return LoadChange(before=simulated.after, after=simulated.after)
    return LoadChange(before=load(pool.before), after=load(pool.after))
