"""Checks for drains that would block or time out in a real cluster."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    DrainedNodes,
    SettledCluster,
)
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.simulation.api_state import OVERDUE_TIMESTAMP
from kschedctl.simulation.modes import EffectsModel
from kschedctl.simulation.nodes import is_unreachable
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import pod_key
from kschedctl.workloads import workload_key

DRAIN_BLOCKED_BY_PDB = register(
    "drain-blocked-by-pdb",
    Stage.EVICT,
    Weight.BLOCKER,
    "A PDB would block a drain that was simulated as a change.",
    "{} would block the drain",
    "Do not drain yet. Ask the PDB's owner to allow a disruption. To see the options, "
    "run kschedctl drain NODE with the same cluster input",
)
DRAIN_STUCK_TERMINATING = register(
    "drain-stuck-terminating",
    Stage.EVICT,
    Weight.BLOCKER,
    "kubectl drain would wait for a pod that is stuck terminating. An unknown if its node is reachable.",
    "the drain would wait for {}",
)
DRAIN_TIMEOUT = register(
    "drain-timeout",
    Stage.EVICT,
    Weight.UNKNOWN,
    "The drain may take longer than `--timeout`.",
    "the drain may time out",
)
QUOTA_DELAY_IGNORED = register(
    "quota-delay-ignored",
    Stage.CREATE,
    Weight.UNKNOWN,
    "Immediate effects ignored the quota that terminating pods would hold.",
    "a quota may delay pods",
)


@runs_on(SettledCluster)
def bypassed_budgets(settled: SettledCluster) -> Iterator[Finding]:
    """Name the PDBs that would block a drain which was simulated as a change, without waiting for them."""
    world = settled.result.api_state
    from kschedctl.simulation.disruption_budgets import DisruptionBudgets

    budgets = DisruptionBudgets(world).by_names(world.bypassed_pdbs) if world.bypassed_pdbs else []
    if blocking := [
        budget for budget in budgets if world.bypassed_pdbs[budget.name] or not budget.disruptions_allowed
    ]:
        names = format_names(sorted(budget.name for budget in blocking))
        state = (
            f" ({blocking[0].blocking_reason()})"
            if len(blocking) == 1 and not blocking[0].disruptions_allowed
            else ""
        )
        yield DRAIN_BLOCKED_BY_PDB.finding(
            f"PodDisruptionBudget {names} would block this drain{state}, so kubectl drain would not finish. "
            "This result shows only what would happen if the pods were evicted anyway",
            sorted(workload_key(budget.source) for budget in blocking),
            blocks={
                t.workload: None
                for t in settled.result.tasks
                if t.running_on and any(b.selects(t.pod) for b in blocking)
            },
        )


@runs_on(SettledCluster)
def quota_delays(settled: SettledCluster) -> Iterator[Finding]:
    """Name the namespaces whose quota would delay replacement pods if evicted pods took time to terminate."""
    result = settled.result
    quotas, replacements = result.session.quotas, dict[str, list[AdmittedPod]]()
    for task in result.tasks if result.effects is EffectsModel.IMMEDIATE else ():
        if task.running_on and task.record is not None and quotas.quotas_in(task.pod.namespace):
            replacements.setdefault(task.pod.namespace, []).append(task.record.pod)
    if names := sorted(name for name, pods in replacements.items() if not quotas.max_sets(pods, 1)):
        yield QUOTA_DELAY_IGNORED.finding(
            f"terminating pods would exhaust a ResourceQuota in {format_names(names)}, which can change the order in "
            "which replacement pods are scheduled; run without --effects immediate and --single-pass"
        )


@runs_on(DrainedNodes)
def waits(drained: DrainedNodes) -> Iterator[Finding]:
    """Report what `kubectl drain` would wait for."""
    drain, timeout = drained.result, drained.timeout
    if timeout and drain.duration > timeout:
        yield DRAIN_TIMEOUT.finding(
            f"the drain takes {drain.duration:g}s if pods use their whole grace periods, which exceeds --timeout "
            f"({timeout:g}s)"
        )
    # Without a snapshot time, a terminating pod of the input may still be within its grace period.
    is_dated = drain.session.cluster.looked_at is not None
    from kschedctl.simulation.controllers.node_drainer import DrainAction

    left = (
        drain.api_state.pod(pod_key(d.pod))
        for d in drain.pods
        if d.is_evictable or d.action is DrainAction.ENDING
    )
    stuck = [
        p
        for p in left
        if p and p.is_terminating and (is_dated or p.metadata.deletion_timestamp == OVERDUE_TIMESTAMP)
    ]
    if stuck and drained.skip_wait_seconds <= 0:
        nodes = (drain.api_state.find(Node, pod.spec.node_name) for pod in stuck)
        yield DRAIN_STUCK_TERMINATING.finding(
            f"kubectl drain would wait for {format_names([pod.full_name for pod in stuck])}, "
            "stuck terminating, unless "
            "you set --skip-wait-for-delete-timeout",
            map(workload_key, stuck),
            weight=blocker_if(any(node and is_unreachable(node) for node in nodes)),
        )
