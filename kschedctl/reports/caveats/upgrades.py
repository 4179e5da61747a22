"""Caveats about node pool upgrades."""

from __future__ import annotations

from collections.abc import Iterator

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
    for pool in plan.pools:
        for message in pool.restrictions:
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
