"""Propose a higher CSI attach limit for nodes that NodeVolumeLimits rejects.

If a node has attached 25 of 25 volumes and the pod brings two more, the candidate raises the limit in the node's
CSINode to 27.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.storage import CsiNode

_MAX_NODES: Final = 3
_INCREMENTS: Final = (1, 2, 4)
_PLUGIN: Final = NodeVolumeLimits.spec.name


def attach_limit_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield, for a few rejected nodes, the steps that together raise the node's limits to what the pod needs."""
    plugin = context.framework.plugin(_PLUGIN)
    assert isinstance(plugin, NodeVolumeLimits)
    pre_filter_state = context.pre_filter_phase.states[_PLUGIN]
    for node_row in context.closest_rows(node_rows, _MAX_NODES).tolist():
        csi_node = context.cluster.objects.find(CsiNode, context.cluster.nodes.names[node_row])
        if csi_node is None:
            continue
        needed_by_driver = {
            shortage.driver: shortage.used + shortage.new_volumes
            for shortage in plugin.shortages(pre_filter_state, context.rows, node_row)
        }
        # An unusable PVC hides how many volumes the pod would attach, so try some increments.
        increments = (0,) if needed_by_driver else _INCREMENTS
        for increment in increments:
            steps = tuple(_raise_limits(csi_node, node_row, needed_by_driver, increment))
            if steps:
                yield steps


def _raise_limits(
    csi_node: CsiNode, node_row: int, needed_by_driver: Mapping[str, int], increment: int
) -> Iterator[CandidateStep]:
    """Yield a step for each driver whose limit must rise on one node.

    A driver in `needed_by_driver` gets that limit. Any other driver's limit rises by `increment`, unless that is 0.
    """
    for driver_index, driver in enumerate(csi_node.spec.drivers):
        current_limit = driver.allocatable.count if driver.allocatable else None
        if current_limit is not None and (increment or driver.name in needed_by_driver):
            new_limit = needed_by_driver.get(driver.name, current_limit + increment)
            operation = add_op(new_limit, "spec", "drivers", driver_index, "allocatable", "count")
            yield CandidateStep(
                FixKind.VOLUME_LIMIT,
                f"Raise the {driver.name} attach limit on {csi_node.name} from {current_limit} to {new_limit}",
                (ObjectPatch(Reference("CSINode", "", csi_node.name), (operation,)),),
                cost_factor=round(1 + 0.1 * (new_limit - current_limit), 2),
                node_row=node_row,
            )
