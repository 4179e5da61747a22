"""Checks for node pool upgrades."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import UpgradedPools
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.phrases import format_names
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.whatif.disruption.upgrade import UpgradeSimulation

UPGRADE_ASSUMED = register(
    "upgrade-assumed",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A node pool upgrade was not simulated in every node order, and assumes that new nodes start.",
    "not every node order was simulated",
)
UPGRADE_RESTRICTED = register(
    "upgrade-restricted",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A Karpenter NodePool's limits, status or disruption settings restrict an upgrade.",
    "Karpenter may not follow this plan",
)
UPGRADE_TIMEOUT = register(
    "upgrade-timeout",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A step of a node pool upgrade may outlast the platform's drain timeout.",
    "a step may time out",
)


@runs_on(UpgradedPools)
def upgrade_assumptions(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report what the simulation assumes, and the drains that may outlast the platform's timeout."""
    upgrade_simulation = upgraded_pools.result
    yield UPGRADE_ASSUMED.finding("not every possible node order was simulated; cloud quota and stock are unknown")
    yield from map(UPGRADE_RESTRICTED.finding, _upgrade_restrictions(upgrade_simulation))
    for step_number, step in enumerate(upgrade_simulation.steps, 1):
        timeout = step.pool.strategy.drain_timeout
        if step.terminating_pods:
            message = f"step {step_number} would wait for {format_names(step.terminating_pods)}, stuck terminating"
        elif timeout is not None and step.seconds > timeout:
            message = (
                f"step {step_number} takes {step.seconds:g}s if pods use their whole grace periods, which exceeds the "
                f"platform's drain timeout ({timeout}s)"
            )
        else:
            continue
        yield UPGRADE_TIMEOUT.finding(message)
        return


def _upgrade_restrictions(upgrade_simulation: UpgradeSimulation) -> Iterator[str]:
    for pool in upgrade_simulation.pools:
        yield from pool.restrictions
        node_pool_name = pool.nodes[0].metadata.labels.get(NODE_POOL)
        if node_pool_name and upgrade_simulation.api_state.find(NodePool, node_pool_name) is None:
            yield f"no karpenter.sh/v1 NodePool {node_pool_name} in the input; its limits and budgets were not checked"
    if delay_texts := [
        obstacle_text
        for obstacle_text, is_blocking in upgrade_simulation.karpenter_obstacles.items()
        if not is_blocking
    ]:
        yield f"an upgrade by Karpenter may have to wait: {format_names(delay_texts)}"
