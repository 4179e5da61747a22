"""Caveats about drains that would block or time out in a real cluster."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat
from kschedctl.simulation.controllers.node_drainer import Treatment
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.modes import EffectsModel
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.world import OVERDUE, World
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.whatif.simulate import SimulationResult


def bypassed_budget_caveats(world: World) -> Iterator[Caveat]:
    """Name the PDBs that would block a drain which was simulated as a change, without waiting for them."""
    budgets = DisruptionBudgets(world).named(world.bypassed) if world.bypassed else []
    if blocking := [budget for budget in budgets if world.bypassed[budget.name] or not budget.allowed]:
        names = names_text(sorted(budget.name for budget in blocking))
        why = f" ({blocking[0].state()})" if len(blocking) == 1 and not blocking[0].allowed else ""
        message = (
            f"PodDisruptionBudget {names} would block this drain{why}, so kubectl drain would not finish. "
            "This result shows only what would happen if the pods were evicted anyway"
        )
        yield Caveat(code="drain-blocked-by-pdb", message=message, may_change_answer=True)


def quota_delay_caveats(run: SimulationResult) -> Iterator[Caveat]:
    """Name the namespaces whose quota would delay replacement pods if evicted pods took time to terminate."""
    quotas, replacements = run.session.quotas, dict[str, list[AdmittedPod]]()
    for task in run.tasks if run.effects is EffectsModel.IMMEDIATE else ():
        if task.running_on and task.record is not None and quotas.of(task.pod.namespace):
            replacements.setdefault(task.pod.namespace, []).append(task.record.pod)
    if names := sorted(name for name, pods in replacements.items() if not quotas.max_sets(pods, 1)):
        message = (
            f"terminating pods would exhaust a ResourceQuota in {names_text(names)}, which can change the order in "
            "which replacement pods are scheduled; run without --effects immediate and --single-pass"
        )
        yield Caveat(code="quota-delay-ignored", message=message, may_change_answer=True)


def drain_wait_caveats(plan: DrainPlan, timeout: float | None, skip_wait: int) -> Iterator[Caveat]:
    """Report what `kubectl drain` would wait for, given its --timeout and --skip-wait-for-delete-timeout."""
    if timeout and plan.duration > timeout:
        message = (
            f"the drain takes {plan.duration:g}s if pods use their whole grace periods, which exceeds --timeout "
            f"({timeout:g}s)"
        )
        yield Caveat(code="drain-timeout", message=message, may_change_answer=True)
    # Without a snapshot time, a terminating pod of the input may still be within its grace period.
    dated = plan.session.cluster.looked_at is not None
    left = (plan.world.pod(pod_key(d.pod)) for d in plan.pods if d.goes or d.treatment is Treatment.ENDING)
    stuck = [
        p.full_name
        for p in left
        if p and p.is_terminating and (dated or p.metadata.deletion_timestamp == OVERDUE)
    ]
    if stuck and skip_wait <= 0:
        message = (
            f"kubectl drain would wait for {names_text(stuck)}, stuck terminating, unless you set "
            "--skip-wait-for-delete-timeout"
        )
        yield Caveat(code="drain-stuck-terminating", message=message, may_change_answer=True)
