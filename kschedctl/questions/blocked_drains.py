"""Repeat the drains that fail a gate, to find the reasons and fixes that the checks skip for speed."""

from __future__ import annotations

from contextlib import AbstractContextManager, ExitStack, nullcontext
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.pdb_fixes import pdb_fixes
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.inspectors import add_suggestions
from kschedctl.questions.prepared import head_of
from kschedctl.reports.drain.build import drain_report
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.gate.sentences import drain_steps, surge_step
from kschedctl.reports.suggest.drains import pdb_fix_reports
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.scheduler.loop import Reporting
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.after_removal import after_removal
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.whatif.disruption.upgrade_search import UpgradeTrials
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import ExpectationResult, Violation
from kschedctl.whatif.scenarios.scenario import Upgradable
from kschedctl.whatif.simulate import SimulationResult

_MAX_DRAINS_WITH_FIXES: Final = 3


def with_drain_advice(
    check: ExpectationResult,
    upgradable: Upgradable | None,
    result: SimulationResult,
    cluster: Cluster,
    release: Release,
) -> ExpectationResult:
    """Add the pods' reasons and the next steps of `drain` to a check whose findings are about drains."""
    findings, reports = check.findings, list[Drain]()
    for nodes in dict.fromkeys(finding.drained for finding in findings if finding.drained):
        with ExitStack() as forks:
            plan = _repeat(result, nodes, upgradable if check.upgrade else None, forks)
            findings = tuple(_with_task(f, plan) if f.drained == nodes else f for f in findings)
            # Pods without a controller always get the same advice, which must not crowd out other fixes.
            only_unmanaged = bool(plan.unmanaged) and not (plan.held or plan.unscheduled or plan.returning)
            is_repeat = only_unmanaged and any(report.treated("refuse") for report in reports)
            if check.smallest_surge is None and len(reports) < _MAX_DRAINS_WITH_FIXES and not is_repeat:
                add_suggestions(plan, cluster, plan.nodes, release)
                report = drain_report(plan, head_of(cluster), after_removal=after_removal(plan))
                reports.append(replace(report, suggestions=pdb_fix_reports(pdb_fixes(plan, DrainOptions()))))
    steps = drain_steps(reports)
    if check.upgrade is not None and check.smallest_surge is not None:
        steps.append(surge_step(check.smallest_surge, check.upgrade.steps[-1].pool.strategy.name))
    return replace(check, findings=findings, next_steps=tuple(steps))


def _repeat(
    result: SimulationResult, nodes: tuple[str, ...], upgrade: Upgradable | None, forks: ExitStack
) -> DrainPlan:
    """Drain or upgrade again. The fork that fails stays open in `forks`, because fixes are verified in it."""

    def start() -> AbstractContextManager[Simulator]:
        forks.close()
        fork = forks.enter_context(result.simulator.fork())
        fork.reporting = Reporting(result.simulator.reporting.inspect)
        return nullcontext(fork)

    if upgrade is None:
        with start() as fork:
            return DrainPlan(fork, result.plan, result.session, nodes)
    trials = UpgradeTrials(start, result.plan, result.session, [upgrade.nodes])
    return trials.run(UpgradeSettings(upgrade.max_surge, upgrade.max_unavailable))


def _with_task(finding: Violation, plan: DrainPlan) -> Violation:
    if (old := finding.task) is None:
        return finding
    same = (task for task in plan.unscheduled if (task.workload, task.cause) == (old.workload, old.cause))
    return replace(finding, task=next(same, old))
