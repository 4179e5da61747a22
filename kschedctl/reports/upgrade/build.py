"""Add a simulated upgrade to its drain report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.upgrade.model import UpgradeNode, UpgradePoolReport, UpgradeReport, UpgradeStepReport
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.upgrade import UpgradePlan, UpgradeStep

_IF_BLOCKED: Final = {
    "eks": "EKS fails the update with PodEvictionFailure after 15 minutes. A forced update deletes the pods.",
    "gke": "GKE waits for up to an hour, then evicts the pods regardless of PDBs.",
    "aks": "AKS stops the upgrade after its drain timeout, 30 minutes by default. A forced upgrade ignores PDBs.",
}


def with_upgrade(report: Drain, plan: UpgradePlan, smallest_surge: int | None) -> Drain:
    """Return the report with the upgrade's steps, and with all selected nodes."""
    reported = {deadlock.budget for deadlock in report.deadlocks}
    upgrade = UpgradeReport(
        pools=[
            UpgradePoolReport(
                name=pool.name,
                strategy=pool.strategy.name,
                nodes=len(pool.nodes),
                max_surge=pool.max_surge,
                max_unavailable=pool.max_unavailable,
            )
            for pool in plan.pools
        ],
        total_steps=plan.step_count,
        steps=[_step(step) for step in plan.steps],
        blocked_step=None if report.possible else len(plan.steps),
        consequence=_consequence(plan),
        smallest_surge=smallest_surge,
        other_blocking_pdbs=[] if report.possible else [n for n in plan.exhausted_pdbs if n not in reported],
        karpenter_blockers=plan.karpenter_blockers,
    )
    return replace(
        report,
        upgrade=upgrade,
        nodes=[node.name for pool in plan.pools for node in pool.nodes],
        waits_for_removal=[],  # the upgrade deletes the nodes itself
    )


def _step(step: UpgradeStep) -> UpgradeStepReport:
    waves = [pod.wave for pod in step.pods if pod.wave]
    return UpgradeStepReport(
        pool=step.pool.name,
        added=_nodes(step.added),
        drained=_nodes(step.nodes),
        removes_surge=step.removes_surge,
        evicted=len(waves),
        waves=len(set(waves)),
    )


def _nodes(nodes: Sequence[Node]) -> list[UpgradeNode]:
    return [UpgradeNode(node.name, node.metadata.first_label(ZONE_KEYS)) for node in nodes]


def _consequence(plan: UpgradePlan) -> str:
    step = plan.steps[-1]
    if plan.karpenter_blockers:
        return "Karpenter does not replace drifted nodes while this applies. kubectl drain is not affected."
    if plan.held or (plan.returning and step.pool.strategy.needs_empty_node):
        return _IF_BLOCKED.get(step.pool.strategy.name, "The drain keeps retrying the evictions.")
    if plan.unmanaged or plan.returning or not plan.unscheduled:
        return ""
    nodes = "the node is" if len(step.nodes) == 1 else "the nodes are"
    when = f"{'until' if plan.recovers else 'even after'} {nodes} {'deleted' if step.removes_surge else 'upgraded'}"
    return f"The drain does not wait for replacement pods. They stay down {when}."
