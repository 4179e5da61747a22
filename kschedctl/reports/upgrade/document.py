"""The wording and layout of a node pool upgrade."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.charts import Chart
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.node_names import nodes_phrase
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
WITHOUT_SURGE_SETTING: Final = {"eks": "EKS", "openshift": "OpenShift"}


def upgrade_verdict(report: Drain, upgrade: UpgradeReport) -> str:
    """Summarize the result in one sentence."""
    nodes = nodes_phrase(report.nodes)
    if report.possible:
        evictions = plural(len(report.evicted), "eviction")
        return f"{nodes} can be upgraded: {evictions} in {plural(upgrade.total_steps, 'step')}"
    other_scheduler_count = len(other_scheduler_pods(report.pending))
    counts = {
        "without a controller": len(report.treated("refuse")),
        "blocked by a PodDisruptionBudget": len(
            {pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods}
        ),
        "would be pending": report.without_node - len(report.not_judged) - other_scheduler_count,
        "left to another scheduler": other_scheduler_count,
        "would not be recreated": sum(group.count for group in report.not_created),
        "would return despite the cordon": len(report.returning),
        "would be rejected by the kubelet": sum(group.count for group in report.refused),
        "not evaluated": len(report.not_judged),
    }
    problems = ", ".join(f"{plural(count, 'pod')} {text}" for text, count in counts.items() if count)
    if upgrade.karpenter_blockers:
        problems = "Karpenter is blocked"
    subject = (
        f"Cannot determine whether {nodes} can be upgraded"
        if report.undecided
        else f"{nodes} cannot be safely upgraded"
    )
    return f"{subject}: {problems} at step {upgrade.blocked_step} of {upgrade.total_steps}"


def upgrade_facts(upgrade: UpgradeReport | None) -> Iterator[tuple[str, str]]:
    """Yield the settings, and the step that fails."""
    if upgrade is None:
        return
    for pool in upgrade.pools:
        procedure = _PROCEDURES.get(pool.strategy, "Rolling replacement")
        name = f" of {pool.name}" if pool.name else ""
        yield (
            "upgrade",
            f"{procedure}{name}, max surge {pool.max_surge}, max unavailable {pool.max_unavailable}",
        )
    if upgrade.blocked_step is not None:
        step = upgrade.steps[-1]
        surge = next((s.added for s in reversed(upgrade.steps) if s.added and s.pool == step.pool), [])
        text = f"Drains {join_names([node.name for node in step.drained])}{_in_zones_text(step.drained)}"
        if step.removes_surge:
            text += " to remove the surge"
        elif surge and not upgrade.karpenter_blockers:
            text += f", with {plural(len(surge), 'surge node')}{_in_zones_text(surge)}"
        yield f"step {upgrade.blocked_step}", text
        yield from (("blocked", blocker) for blocker in upgrade.karpenter_blockers)


def upgrade_outlook(upgrade: UpgradeReport | None) -> Iterator[tuple[str, str]]:
    """Yield what the platform does at the failed step, and the smallest surge that works."""
    if upgrade is None:
        return
    if upgrade.consequence:
        yield "effect", upgrade.consequence
    if upgrade.other_blocking_pdbs:
        yield "other PDBs", f"{join_names(upgrade.other_blocking_pdbs)} may block later steps"
    surge = upgrade.smallest_surge
    if upgrade.blocked_step is None:
        if surge is not None:
            yield "surge", f"The smallest --max-surge that works is {surge}"
    elif upgrade.karpenter_blockers:
        yield (
            "next step",
            "Lift the block when the workloads can be disrupted, then check the remaining steps",
        )
    elif surge is None:
        yield "surge", "Found no --max-surge that completes the upgrade"
    else:
        text = f"Use --max-surge {surge}, the smallest that works"
        pool = next(pool for pool in upgrade.pools if pool.name == upgrade.steps[-1].pool)
        if surge and (platform := WITHOUT_SURGE_SETTING.get(pool.strategy)):
            text += f". {platform} has no such setting: add temporary nodes in another pool, and test with --add-node"
        yield "next step", text


def step_table(upgrade: UpgradeReport) -> Table:
    """Tabulate the steps."""
    columns = [
        Column("step", CellKind.NUMBER),
        Column("drains", CellKind.NAMES),
        *(Column(title, CellKind.NUMBER) for title in ("evicted", "waves")),
        Column("result", CellKind.NAME),
    ]
    rows = [
        Row(
            [
                number,
                NodeNames([(node.name, "") for node in step.drained]),
                step.evicted,
                step.waves,
                _step_result_text(upgrade, number),
            ]
        )
        for number, step in enumerate(upgrade.steps, 1)
    ]
    return Table(columns, rows, row_noun="step", limits=_ROW_LIMITS)


def upgrade_charts(report: Drain, upgrade: UpgradeReport) -> list[Chart]:
    """Chart the nodes by how far the upgrade got."""
    groups: dict[str, dict[str, str]] = {"fails": {}, "upgraded": {}}
    for number, step in enumerate(upgrade.steps, 1):
        if (result := _step_result_text(upgrade, number)) in groups:
            groups[result].update({node.name: f"step {number}: {result}" for node in step.drained})
    drained = {node.name for step in upgrade.steps for node in step.drained}
    groups["not reached"] = {name: "not reached" for name in report.nodes if name not in drained}
    return capacity_charts(
        "Nodes by upgrade result", list(groups.items()), report.rooms, bad_labels=("fails", "not reached")
    )


def _step_result_text(upgrade: UpgradeReport, number: int) -> str:
    if number == upgrade.blocked_step:
        return "fails"
    return "surge removed" if upgrade.steps[number - 1].removes_surge else "upgraded"


def _in_zones_text(nodes: Sequence[UpgradeNode]) -> str:
    zones = sorted({node.zone for node in nodes if node.zone})
    return f" in {'zone' if len(zones) == 1 else 'zones'} {join_names(zones)}" if zones else ""
