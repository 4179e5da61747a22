"""The wording and layout of a node pool upgrade."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.objects.phrases import nodes_phrase, plural
from kschedctl.products.node_upgrades import UPGRADE_STRATEGIES
from kschedctl.reports.charts import Chart
from kschedctl.reports.document import CAUSE_LABEL
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.table import CellKind, Column, NodeNames, Row, Table
from kschedctl.reports.upgrade.model import UpgradeNode, UpgradeReport

_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 12, OutputMedium.MARKDOWN: 100})
_PROCEDURES: Final = {
    "eks": "EKS managed node group update",
    "gke": "GKE surge upgrade",
    "aks": "AKS rolling upgrade",
    "openshift": "OpenShift in-place update",
}
_WITHOUT_SURGE: Final = [strategy.name for strategy in UPGRADE_STRATEGIES if not strategy.can_surge]
WITHOUT_SURGE_SETTING: Final = {"eks": "EKS", "openshift": "OpenShift"}


def upgrade_verdict(report: Drain, upgrade: UpgradeReport) -> str:
    """Summarize the result in one sentence."""
    nodes_text = nodes_phrase(report.nodes)
    if report.possible:
        eviction_count_text = plural(len(report.evicted), "eviction")
        return f"{nodes_text} can be upgraded: {eviction_count_text} in {plural(upgrade.total_steps, 'step')}"
    other_scheduler_count = len(other_scheduler_pods(report.pending))
    pod_count_by_problem = {
        "without a controller": len(report.treated("refuse")),
        "blocked by a PodDisruptionBudget": len({pod for pdb in report.deadlocks for pod in pdb.pods}),
        "would be pending": report.without_node - len(report.not_judged) - other_scheduler_count,
        "left to another scheduler": other_scheduler_count,
        "would not be recreated": sum(group.count for group in report.not_created),
        "would return despite the cordon": len(report.returning),
        "would be rejected by the kubelet": sum(group.count for group in report.refused),
        "not evaluated": len(report.not_judged),
    }
    problems_text = ", ".join(
        f"{plural(count, 'pod')} {problem}" for problem, count in pod_count_by_problem.items() if count
    )
    if report.denied:
        problems_text = f"{plural(len(report.denied), 'request')} refused by admission"
    if upgrade.karpenter_blockers:
        problems_text = "Karpenter is blocked"
    verdict_opening = (
        f"Cannot determine whether {nodes_text} can be upgraded"
        if report.undecided
        else f"{nodes_text} cannot be safely upgraded"
    )
    return f"{verdict_opening}: {problems_text} at step {upgrade.blocked_step} of {upgrade.total_steps}"


def upgrade_facts(upgrade: UpgradeReport | None) -> Iterator[tuple[str, str]]:
    """Yield the settings, and what blocks Karpenter."""
    if upgrade is None:
        return
    for pool in upgrade.pools:
        procedure = _PROCEDURES.get(pool.strategy, "Rolling replacement")
        pool_clause = f" of {pool.name}" if pool.name else ""
        limits = f"max surge {pool.max_surge}, max unavailable {pool.max_unavailable}"
        yield "upgrade", f"{procedure}{pool_clause}, {limits}"
    yield from ((CAUSE_LABEL, blocker) for blocker in upgrade.karpenter_blockers)


def failed_step_lines(upgrade: UpgradeReport | None) -> Iterator[str]:
    """Describe the step that fails, if one does."""
    if upgrade is not None and upgrade.blocked_step is not None:
        step = upgrade.steps[-1]
        additions = [
            other_step.added for other_step in upgrade.steps if other_step.added and other_step.pool == step.pool
        ]
        surge_nodes = additions[-1] if additions else []
        step_text = f"Drains {join_names([node.name for node in step.drained])}{_in_zones_text(step.drained)}"
        if step.removes_surge:
            step_text += " to remove the surge"
        elif surge_nodes and not upgrade.karpenter_blockers:
            step_text += f", with {plural(len(surge_nodes), 'surge node')}{_in_zones_text(surge_nodes)}"
        yield f"Step {upgrade.blocked_step}: {step_text}"


def upgrade_outlook(upgrade: UpgradeReport | None) -> Iterator[tuple[str, str]]:
    """Yield what the platform does at the failed step, and the smallest surge that works."""
    if upgrade is None:
        return
    if upgrade.consequence:
        yield "effect", upgrade.consequence
    if upgrade.other_blocking_pdbs:
        yield "other PDBs", f"{join_names(upgrade.other_blocking_pdbs)} may block later steps"
    smallest_surge = upgrade.smallest_surge
    if all(pool.strategy in _WITHOUT_SURGE and not pool.max_surge for pool in upgrade.pools):
        if smallest_surge:
            yield "next step", f"Add {plural(smallest_surge, 'node')} before the upgrade, and test with --add-node"
    elif upgrade.blocked_step is None:
        if smallest_surge is not None:
            yield "surge", f"The smallest --max-surge that works is {smallest_surge}"
    elif upgrade.karpenter_blockers:
        yield ("next step", "Lift the block when the workloads can be disrupted, then check the remaining steps")
    elif smallest_surge is None:
        yield "surge", "Found no --max-surge that completes the upgrade"
    else:
        advice = f"Use --max-surge {smallest_surge}, the smallest that works"
        pool = next(pool for pool in upgrade.pools if pool.name == upgrade.steps[-1].pool)
        if smallest_surge and (platform := WITHOUT_SURGE_SETTING.get(pool.strategy)):
            advice += (
                f". {platform} has no such setting: add temporary nodes in another pool, and test with --add-node"
            )
        yield "next step", advice


def step_table(upgrade: UpgradeReport) -> Table:
    """Tabulate the steps."""
    columns = [
        Column("step", CellKind.NUMBER),
        Column("drains", CellKind.NAMES),
        *(Column(title, CellKind.NUMBER) for title in ("evicted", "waves")),
        Column("result", CellKind.NAME),
    ]
    rows = []
    for number, step in enumerate(upgrade.steps, 1):
        drained = NodeNames([(node.name, "") for node in step.drained])
        rows.append(Row([number, drained, step.evicted, step.waves, _step_result_text(upgrade, number)]))
    return Table(columns, rows, row_noun="step", limits=_ROW_LIMITS)


def upgrade_charts(report: Drain, upgrade: UpgradeReport) -> list[Chart]:
    """Chart the nodes by how far the upgrade got."""
    nodes_by_result: dict[str, dict[str, str]] = {"fails": {}, "upgraded": {}}
    for step_number, step in enumerate(upgrade.steps, 1):
        if (result := _step_result_text(upgrade, step_number)) in nodes_by_result:
            nodes_by_result[result].update({node.name: f"step {step_number}: {result}" for node in step.drained})
    drained_names = {node.name for step in upgrade.steps for node in step.drained}
    nodes_by_result["not reached"] = {name: "not reached" for name in report.nodes if name not in drained_names}
    return capacity_charts(
        "Nodes by upgrade result", list(nodes_by_result.items()), report.rooms, bad_labels=("fails", "not reached")
    )


def _step_result_text(upgrade: UpgradeReport, step_number: int) -> str:
    if step_number == upgrade.blocked_step:
        return "fails"
    return "surge removed" if upgrade.steps[step_number - 1].removes_surge else "upgraded"


def _in_zones_text(nodes: Sequence[UpgradeNode]) -> str:
    zones = sorted({node.zone for node in nodes if node.zone})
    return f" in {'zone' if len(zones) == 1 else 'zones'} {join_names(zones)}" if zones else ""
