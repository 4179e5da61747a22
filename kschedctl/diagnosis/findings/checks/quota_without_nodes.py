"""Check changes against their quotas if the input has no Nodes.

No new pod starts then, so rollouts, StatefulSets and hooks stop at their first step. A second simulation, in which
every pod gets a node, shows whether a quota stops a later one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.diagnosis.findings.checks.quotas import QUOTA_EXCEEDED
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_quantity
from kschedctl.simulation.controllers.unread_nodes import UnreadNodes
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count, quota_blocked_pods
from kschedctl.simulation.store import Store
from kschedctl.whatif.simulate import SimulationResult, start_simulator

_OTHER_SEEDS: Final = (1, 2, 3)
_MAX_REPLICAS: Final = 5_000
"""Further replicas of a workload are only counted."""


@runs_on(SettledCluster)
def later_steps_beyond_quota(settled: SettledCluster) -> Iterator[Finding]:
    """Report the workloads that wait for Nodes, and that a quota would stop later."""
    result = settled.result
    has_quota = bool(result.api_state.all(ResourceQuota))
    if not (has_quota and settled.cluster.lacks_nodes(result.session) and settled.unevaluated):
        return
    decided = {task.workload for task in result.not_created if task.name not in settled.unevaluated}
    trial = _on_unread_nodes(result, 0)
    refused = [task for task in trial.unscheduled if task.blocked_by_quota]
    if decided.issuperset(task.workload for task in refused):
        return
    # Rollouts race for a quota, so they may all finish in another order.
    has_race = len({task.workload for task in trial.tasks}) > 1
    if has_race and not all(_on_unread_nodes(result, seed).not_created for seed in _OTHER_SEEDS):
        return
    tasks_by_quota = group_pairs(
        (task.blocked.blocker, task) for task in refused if task.blocked and task.blocked.blocker
    )
    for quota, tasks in tasks_by_quota.items():
        yield _refusal(trial, quota, tasks)


def _on_unread_nodes(result: SimulationResult, seed: int) -> SimulationResult:
    spec = replace(
        result.spec, order=EventOrder(seed), replay=None, measures_slack=False, min_pods_per_workload=_MAX_REPLICAS
    )
    simulator = start_simulator(result.base_session, result.session.scheduler.options, spec)
    simulator.settle(UnreadNodes(simulator.informer))
    return SimulationResult(simulator, spec, result.base_session)


def _refusal(trial: SimulationResult, quota: WorkloadKey, tasks: Sequence[TrackedPod]) -> Finding:
    from kschedctl.diagnosis.causes.stages.quota import increase_advice  # only a refusal needs them
    from kschedctl.diagnosis.causes.stages.quota_demand import limits_exceeded_at_peak, quota_demand

    reason = tasks[0].blocked
    assert reason is not None
    store = Store(trial.api_state.objects_except(trial.api_state.uncreated_pods))
    uncreated = group_pairs((task.workload, task) for task in trial.not_created)
    # The first pod of a rollout is a new one.
    pods = {task.workload: task.pod for task in reversed(tasks)}
    demands = [
        demand
        for key, pod in pods.items()
        if (workload := store.ownership.workload(key))
        and (demand := quota_demand(workload, pod, pod_count(uncreated[key]), (), store, trial.session))
    ]
    exceeded = trial.session.quotas.exceeded_limits(quota_blocked_pods(trial.unscheduled))
    peaks = list(limits_exceeded_at_peak(demands, trial.session)) if demands else []
    limits = {limit.name: limit for own, limit in (*exceeded, *peaks) if workload_key(own) == quota}
    needed = {name: str(limit.used + limit.requested) for name, limit in limits.items()}
    evidence = [
        f"The namespace would need {name}: {format_quantity(name, needed[name])}, "
        f"but the quota allows {limit.formatted_amounts[0]}."
        for name, limit in limits.items()
    ]
    return QUOTA_EXCEEDED.finding(
        f"{quota.in_words} would stop {format_names([key.full_name for key in sorted(pods)])} partway",
        [quota],
        blocks=sorted(pods),
        evidence=evidence or [f"A pod lacks {reason.text}."],
        next_step=increase_advice(quota.in_words, needed) if limits else "Set what the quota requires",
        settings=reason.settings,
    )
