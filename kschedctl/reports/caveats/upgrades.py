"""Caveats about node pool upgrades."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat
from kschedctl.whatif.disruption.upgrade import UpgradePlan


def upgrade_caveats(plan: UpgradePlan) -> Iterator[Caveat]:
    """Report what the simulation assumes, and the drains that may outlast the platform's timeout."""
    yield Caveat(
        code="upgrade-assumed",
        message="only one of the possible node orders was simulated; cloud quota and stock are unknown",
        may_change_answer=True,
    )
    for message in _restrictions(plan):
        yield Caveat(code="upgrade-restricted", message=message, may_change_answer=True)
    for number, step in enumerate(plan.steps, 1):
        timeout = step.pool.strategy.drain_timeout
        if step.stuck:
            message = f"step {number} would wait for {names_text(step.stuck)}, stuck terminating"
        elif timeout is not None and step.seconds > timeout:
            message = (
                f"step {number} takes {step.seconds:g}s if pods use their whole grace periods, which exceeds the "
                f"platform's drain timeout ({timeout}s)"
            )
        else:
            continue
        yield Caveat(code="upgrade-timeout", message=message, may_change_answer=True)
        return


def _restrictions(plan: UpgradePlan) -> Iterator[str]:
    for pool in plan.pools:
        yield from pool.restrictions
        name = pool.nodes[0].metadata.labels.get(NODE_POOL)
        if name and plan.world.find(NodePool, name) is None:
            yield f"no karpenter.sh/v1 NodePool {name} in the input; its limits and budgets were not checked"
    if delays := [text for text, blocks in plan.obstacles.items() if not blocks]:
        yield f"an upgrade by Karpenter may have to wait: {names_text(delays)}"
