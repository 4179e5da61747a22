"""What Jobs and the runs of CronJobs mean for a comparison of spare capacity."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.passing_work import MAX_SHORT_SECONDS, is_short_job
from kschedctl.whatif.scenarios.change_reach import ChangeReach
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.simulate import SimulationResult

SPARE_CAPACITY_RULES: Final = (
    ExpectationRule.SURVIVES,
    ExpectationRule.MAX_UTILIZATION,
    ExpectationRule.HEADROOM,
    ExpectationRule.DRAINABLE,
    ExpectationRule.UPGRADABLE,
    ExpectationRule.GROWTH,
)


def excusing_cron_jobs(results: Sequence[ExpectationResult], reach: ChangeReach) -> frozenset[WorkloadKey]:
    """Return the CronJobs of either revision whose runs may hide that a passing change takes spare capacity.

    What holds without any excuse during their runs also holds between them.
    """
    is_excused = any(each.excused or each.loss_doubts for each in results if each.rule in SPARE_CAPACITY_RULES)
    if not (is_excused and all(result.passed for result in results)):
        return frozenset()
    before = reach.impact.before
    after = reach.impact.after
    keys = {*map(workload_key, (*before.spec.manifests, *after.spec.manifests)), *after.api_state.deleted_objects}
    cron_jobs = frozenset(key for key in keys if key.kind == "CronJob")
    return cron_jobs if any(not reach.nodes.isdisjoint(reach.hosts(key)) for key in cron_jobs) else frozenset()


def with_failures_between_runs(
    results: Sequence[ExpectationResult],
    between_results: Sequence[ExpectationResult],
    between: SimulationResult,
    cron_jobs: Collection[WorkloadKey],
) -> list[ExpectationResult]:
    """Add to some passing results what fails, or may, while the CronJobs do not run."""
    names = format_names(sorted(key.full_name for key in cron_jobs), 2)
    premise = f"That is between the runs of CronJob{'s' * (len(cron_jobs) > 1)} {names}."
    by_field = {result.field: result for result in between_results if result.rule in SPARE_CAPACITY_RULES}
    combined = []
    for result in results:
        other = by_field.get(result.field)
        if other is not None and not other.passed:
            violations = tuple(replace(each, premises=(premise, *each.premises)) for each in other.findings)
            result = replace(other, findings=violations, settled=other.settled or between)
        elif other is not None:
            doubts = (doubt for doubt in other.loss_doubts if not doubt.is_shared)
            result = replace(result, loss_doubts=(*result.loss_doubts, *doubts))
        combined.append(result)
    return combined


def unchanged_run_pods(reach: ChangeReach) -> int:
    """Count the scheduled pods of the runs that would start in the same way without the change."""
    new_pods = (task for task in reach.impact.after.tasks if task.placed and task.origin is PodOrigin.NEW)
    earlier = {task.workload for task in reach.impact.before.tasks if task.placed}
    unchanged = {key for key in earlier - reach.changed if key.kind == "CronJob"}
    return sum(task.workload in unchanged for task in new_pods)


def with_counted_jobs(result: ExpectationResult, reach: ChangeReach) -> ExpectationResult:
    """Name the Jobs of a change that take the capacity which a violation lacks, since they look temporary."""
    if result.passed or result.rule not in SPARE_CAPACITY_RULES:
        return result
    api_state = reach.impact.after.api_state
    keys = (key for key in sorted(reach.impact.demanding) if key.kind == "Job")
    hosts = {
        key: {pod.spec.node_name for pod in api_state.descendant_pods(key) if not pod.is_terminal}
        for key in keys
        if not is_short_job(api_state.ownership.workload(key))
    }

    def with_premise(violation: Violation) -> Violation:
        nodes = _nodes_of(violation, result, reach)
        names = [key.full_name for key, own in hosts.items() if not own.isdisjoint(nodes)]
        if violation.is_excusable or not names:
            return violation
        subject = f"Jobs {format_names(names, 2)} count" if len(names) > 1 else f"Job {names[0]} counts"
        premise = f"{subject} as lasting, for lack of a spec.activeDeadlineSeconds of at most {MAX_SHORT_SECONDS}."
        return replace(violation, premises=(premise,))

    return replace(result, findings=tuple(map(with_premise, result.findings))) if hosts else result


def _nodes_of(violation: Violation, result: ExpectationResult, reach: ChangeReach) -> Collection[str]:
    """Return the nodes on which a violation lacks capacity."""
    if violation.headroom is not None and violation.headroom.group is not None:
        return next((pool.nodes for pool in result.pools if pool.group == violation.headroom.group), ())
    workloads = [part.workload for part in violation.parts or [violation] if part.workload]
    return {node for key in workloads for node in reach.groups.group_of(key)} if workloads else reach.nodes
