"""Run an upgrade for each placement of its surge nodes, and search for the smallest surge that works."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.karpenter import NodePool
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.scheduler.loop import Inspect, Reporting
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.disruption.upgrade import UpgradePlan
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings, upgrade_pools
from kschedctl.whatif.simulate import Plan, start

_MAX_CONSECUTIVE: Final = 8
"""Every surge up to this one is tried, because a larger surge drains more nodes at once and can do worse."""


class UpgradeTrials(Struct, frozen=True):
    """Simulates upgrades of the same nodes with different settings.

    Attributes:
        start: Provides the cluster as it is before the upgrade, once for each trial.
        plan: The manifests and changes that `start` has applied.
        loaded: The cluster without them.
        targets: The nodes to upgrade, by name or selector.
        options: How the nodes are drained.
        observer: Receives progress updates.
    """

    start: Callable[[], AbstractContextManager[Simulator]]
    plan: Plan
    loaded: Session
    targets: Sequence[str]
    options: DrainOptions = DrainOptions()
    observer: Observer = SILENT

    def run(self, settings: UpgradeSettings) -> UpgradePlan:
        """Simulate the upgrade. If the platform chooses the surge nodes' zones, return a choice that fails, if any.

        Raises:
            UsageError: No node matches.
        """
        first = self._run(settings, 0)
        layouts = max(pool.surge_layouts for pool in first.pools) if first.possible else 1
        others = (self._run(settings, zone) for zone in range(1, layouts))
        return next((other for other in others if not other.possible), first)

    def smallest_surge(self, settings: UpgradeSettings, result: UpgradePlan) -> int | None:
        """Return the smallest surge that was seen to work, or None. `result` is what `run(settings)` returned."""
        if _fails_with_any_surge(result):
            return None
        pools = result.pools
        current = max(pool.max_surge for pool in pools)
        is_uniform = all(pool.max_surge == min(current, len(pool.nodes)) for pool in pools)

        def run(surge: int) -> UpgradePlan:
            return result if is_uniform and surge == current else self.run(replace(settings, max_surge=surge))

        limit = current if result.possible and is_uniform else max(len(pool.nodes) for pool in pools)
        surge = 0 if all(pool.max_unavailable for pool in pools) else 1
        failed = surge - 1
        while not (trial := run(surge)).possible:
            if surge >= limit or (not result.possible and _fails_with_any_surge(trial)):
                return None
            failed, surge = surge, min(surge + 1 if surge < _MAX_CONSECUTIVE else surge * 2, limit)
        while surge - failed > 1:
            middle = (failed + surge) // 2
            failed, surge = (failed, middle) if run(middle).possible else (middle, surge)
        return surge

    def _run(self, settings: UpgradeSettings, first_zone: int) -> UpgradePlan:
        platform = self.loaded.mutator.platform.name if self.loaded.mutator else ""
        with self.start() as simulator:
            pools = upgrade_pools(find_nodes_to_drain(simulator.world, *self.targets), platform, settings)
            if simulator.world.all(NodePool):
                from kschedctl.whatif.disruption.upgrade_node_pools import within_node_pool

                pools = [within_node_pool(simulator.world, pool) for pool in pools]
            return UpgradePlan(
                simulator,
                self.plan,
                self.loaded,
                pools,
                self.options,
                first_zone=first_zone,
                observer=self.observer,
            )


def simulate_upgrade(
    loaded: Session,
    options: SchedulingOptions,
    plan: Plan,
    targets: Sequence[str],
    settings: UpgradeSettings,
    *,
    find_surge: bool,
    flags: DrainOptions,
    inspector: Callable[[Session], Inspect],
    observer: Observer,
) -> tuple[UpgradePlan, int | None]:
    """Upgrade nodes in a copy of a cluster. Return the result and, with `find_surge`, the smallest surge that works.

    Raises:
        UsageError: No node matches, or `flags` has a pod selector.
    """
    if not targets:
        raise UsageError("a node name or selector is required")
    if flags.pod_selector.requirements:
        raise UsageError("--pod-selector cannot be used with --replace", hint="An upgrade evicts every pod.")

    def start_trial() -> AbstractContextManager[Simulator]:
        simulator = start(loaded, options, plan)  # not a fork, because the report reads the final state
        simulator.reporting = Reporting(inspector(simulator.session), record_events=plan.tells)
        return nullcontext(simulator)

    trials = UpgradeTrials(start_trial, plan, loaded, targets, flags, observer)
    result = trials.run(settings)
    return result, trials.smallest_surge(settings, result) if find_surge else None


def _fails_with_any_surge(result: UpgradePlan) -> bool:
    """Return whether an eviction is blocked for a reason other than a lack of nodes."""
    return bool(result.unmanaged or result.karpenter_blockers) or any(
        deadlock.several or (not deadlock.waiting and deadlock.budget in result.exhausted_pdbs)
        for deadlock in result.deadlocks
    )
