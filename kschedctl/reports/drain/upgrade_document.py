"""Lay out the settings and the steps of a node pool upgrade."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

from kschedctl.reports.drain.model import Drain
from kschedctl.reports.drain.upgrade_model import UpgradeReport
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.layout.charts import Chart
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, NodeNames, Row, Table

_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 12, OutputMedium.MARKDOWN: 100})
_PROCEDURES: Final = {
    "eks": "EKS managed node group update",
    "gke": "GKE surge upgrade",
    "aks": "AKS rolling upgrade",
    "openshift": "OpenShift in-place update",
}
WITHOUT_SURGE_SETTING: Final = {"eks": "EKS", "openshift": "OpenShift"}


def upgrade_facts(upgrade: UpgradeReport | None) -> Iterator[tuple[str, str]]:
    """Yield the procedure and the settings of each pool."""
    if upgrade is None:
        return
    for pool in upgrade.pools:
        procedure = _PROCEDURES.get(pool.strategy, "Rolling replacement")
        pool_clause = f" of {pool.name}" if pool.name else ""
        limits = f"max surge {pool.max_surge}, max unavailable {pool.max_unavailable}"
        yield "upgrade", f"{procedure}{pool_clause}, {limits}"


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
