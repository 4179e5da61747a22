"""Fixes for CSI volume attach limits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, Reference
from kschedctl.advice.json_patch import add_op
from kschedctl.objects.storage import CsiNode
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.plugins.node_volume_limits import NodeVolumeLimits

_MAX_NODES: Final = 3
_INCREMENTS: Final = (1, 2, 4)
_PLUGIN: Final = NodeVolumeLimits.spec.name


def attach_limit_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Raise a node's limits to what the pod needs."""
    plugin = context.framework.plugin(_PLUGIN)
    assert isinstance(plugin, NodeVolumeLimits)
    state = context.pre_filter_phase.states[_PLUGIN]
    for row in context.closest_rows(rows, _MAX_NODES).tolist():
        csi_node = context.cluster.objects.find(CsiNode, context.cluster.nodes.names[row])
        needed = {s.driver: s.used + s.new_volumes for s in plugin.shortages(state, context.rows, row)}
        # An unusable PVC hides how many volumes the pod would attach, so try some increments.
        for increment in (0,) if needed else _INCREMENTS:
            if csi_node and (steps := tuple(_raise_limits(csi_node, row, needed, increment))):
                yield steps


def _raise_limits(
    csi_node: CsiNode, row: int, needed: Mapping[str, int], increment: int
) -> Iterator[FixStep]:
    for index, driver in enumerate(csi_node.spec.drivers):
        limit = driver.allocatable.count if driver.allocatable else None
        if limit is not None and (increment or driver.name in needed):
            count = needed.get(driver.name, limit + increment)
            operation = add_op(count, "spec", "drivers", index, "allocatable", "count")
            yield FixStep(
                "volume-limit",
                f"Raise the {driver.name} attach limit on {csi_node.name} from {limit} to {count}",
                (ObjectPatch(Reference("CSINode", "", csi_node.name), (operation,)),),
                cost_factor=round(1 + 0.1 * (count - limit), 2),
                node_row=row,
            )
