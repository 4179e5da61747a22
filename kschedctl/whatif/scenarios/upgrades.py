"""The `upgradable` expectation."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.whatif.changes.targets import EVERY_NODE
from kschedctl.whatif.disruption.upgrade_search import UpgradeTrials
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings
from kschedctl.whatif.scenarios.checks import Check, Finding, Rule
from kschedctl.whatif.scenarios.drains import drain_findings
from kschedctl.whatif.scenarios.scenario import Upgradable
from kschedctl.whatif.simulate import SimulationResult

_MAX_FINDINGS: Final = 20


def check_upgradable(wanted: Upgradable, result: SimulationResult, observer: Observer = SILENT) -> Check:
    """Check that node pools can be upgraded after the simulation.

    Raises:
        UsageError: No node matches, or the settings are invalid.
    """
    settings = UpgradeSettings(wanted.max_surge, wanted.max_unavailable)
    result.world.commit_claims()  # once, not in every fork
    trials = UpgradeTrials(
        result.simulator.fork, result.plan, result.session, [wanted.nodes], observer=observer
    )
    plan, findings, surge = trials.run(settings), [], None
    if not plan.possible:
        blockers = drain_findings(plan, [node.name for node in plan.steps[-1].nodes])
        blockers += map(Finding, plan.karpenter_blockers)
        surge = trials.smallest_surge(settings, plan)
        fix = "" if surge is None else f"; the smallest maxSurge that works is {surge}"
        step = f"at step {len(plan.steps)} of {plan.step_count}"
        findings = [replace(b, message=f"{step}, {b.message}{fix}") for b in blockers[:_MAX_FINDINGS]]
        if (more := len(blockers) - _MAX_FINDINGS) > 0:
            findings.append(Finding(f"{plural(more, 'more blocker')} not shown"))
    title = f"{'every node pool' if wanted.nodes == EVERY_NODE else wanted.nodes} can be upgraded"
    return Check(Rule.UPGRADABLE, title, ("upgradable",), tuple(findings), upgrade=plan, smallest_surge=surge)
