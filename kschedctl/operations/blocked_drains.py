"""Repeat the drains that fail a gate, to find the reasons and fixes that the checks skip for speed."""

from __future__ import annotations

from contextlib import AbstractContextManager, ExitStack, nullcontext
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.pdb_fixes import pdb_fixes
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.inspectors import add_suggestions
from kschedctl.operations.prepared import head_of
from kschedctl.reports.drain.build import drain_report
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.gate.sentences import drain_steps, surge_step
from kschedctl.reports.suggest.pdb_fixes import pdb_fix_reports
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.pending_until_node_removal import find_pending_until_node_removal
from kschedctl.whatif.disruption.upgrade_search import UpgradeTrials
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.scenario import UpgradableExpectation
from kschedctl.whatif.simulate import SimulationResult

_MAX_DRAINS_WITH_FIXES: Final = 3


def with_drain_advice(
    check: ExpectationResult,
    upgradable: UpgradableExpectation | None,
    result: SimulationResult,
    cluster: Cluster,
    manifest_set: ManifestSet,
) -> ExpectationResult:
    """Add the pods' reasons and the next steps of `drain` to a check whose findings are about drains."""
    findings, reports = check.findings, list[Drain]()
    for nodes in dict.fromkeys(finding.drained for finding in findings if finding.drained):
        with ExitStack() as forks:
            drain_result = _repeat_drain(result, nodes, upgradable if check.upgrade else None, forks)
            findings = tuple(
                _with_explained_pod(f, drain_result) if f.drained == nodes else f for f in findings
            )
            # Pods without a controller always get the same advice, which must not crowd out other fixes.
            only_unmanaged = bool(drain_result.unmanaged_pods) and not (
                drain_result.pdb_blocked_pods or drain_result.unscheduled or drain_result.returning_pods
            )
            is_repeat = only_unmanaged and any(report.treated("refuse") for report in reports)
            if check.smallest_surge is None and len(reports) < _MAX_DRAINS_WITH_FIXES and not is_repeat:
                add_suggestions(drain_result, cluster, drain_result.nodes, manifest_set)
                report = drain_report(
                    drain_result,
                    head_of(cluster),
                    after_removal=find_pending_until_node_removal(drain_result),
                )
                reports.append(
                    replace(report, suggestions=pdb_fix_reports(pdb_fixes(drain_result, DrainOptions())))
                )
    steps = drain_steps(reports)
    if check.upgrade is not None and check.smallest_surge is not None:
        steps.append(surge_step(check.smallest_surge, check.upgrade.steps[-1].pool.strategy.name))
    return replace(check, findings=findings, next_steps=tuple(steps))


def _repeat_drain(
    result: SimulationResult, nodes: tuple[str, ...], upgrade: UpgradableExpectation | None, forks: ExitStack
) -> DrainSimulation:
    """Drain or upgrade again. The fork that fails stays open in `forks`, because fixes are verified in it."""

    def start() -> AbstractContextManager[Simulator]:
        forks.close()
        fork = forks.enter_context(result.simulator.fork())
        fork.reporting = ReportingOptions(result.simulator.reporting.inspect)
        return nullcontext(fork)

    if upgrade is None:
        with start() as fork:
            return DrainSimulation(fork, result.spec, result.session, nodes)
    trials = UpgradeTrials(start, result.spec, result.session, [upgrade.nodes])
    return trials.run(UpgradeSettings(upgrade.max_surge, upgrade.max_unavailable))


def _with_explained_pod(finding: Violation, drain_result: DrainSimulation) -> Violation:
    if (original := finding.task) is None:
        return finding
    matching_pods = (
        tracked_pod
        for tracked_pod in drain_result.unscheduled
        if (tracked_pod.workload, tracked_pod.cause) == (original.workload, original.cause)
    )
    return replace(finding, task=next(matching_pods, original))
