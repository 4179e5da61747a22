"""Fixes for CSI volume attach limits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from kschedctl.advice.json_patch import add
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, Reference
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.storage import CsiNode
from kschedctl.plugins.node_volume_limits import NodeVolumeLimits

_MAX_NODES: Final = 3
_INCREMENTS: Final = (1, 2, 4)
_PLUGIN: Final = NodeVolumeLimits.spec.name


def attach_limits(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Raise a node's limits to what the pod needs."""
    plugin = situation.framework.plugin(_PLUGIN)
    assert isinstance(plugin, NodeVolumeLimits)
    state = situation.phase.states[_PLUGIN]
    for row in situation.nearest(rows, _MAX_NODES).tolist():
        csi_node = situation.cluster.objects.find(CsiNode, situation.cluster.nodes.names[row])
        needed = {s.driver: s.used + s.needs for s in plugin.shortages(state, situation.rows, row)}
        # An unusable PVC hides how many volumes the pod would attach, so try some increments.
        for increment in (0,) if needed else _INCREMENTS:
            if csi_node and (changes := tuple(_raised(csi_node, row, needed, increment))):
                yield changes


def _raised(csi_node: CsiNode, row: int, needed: Mapping[str, int], increment: int) -> Iterator[Measure]:
    for index, driver in enumerate(csi_node.spec.drivers):
        limit = driver.allocatable.count if driver.allocatable else None
        if limit is not None and (increment or driver.name in needed):
            count = needed.get(driver.name, limit + increment)
            operation = add(count, "spec", "drivers", index, "allocatable", "count")
            yield Measure(
                "volume-limit",
                f"Raise the {driver.name} attach limit on {csi_node.name} from {limit} to {count}",
                (ObjectPatch(Reference("CSINode", "", csi_node.name), (operation,)),),
                size=round(1 + 0.1 * (count - limit), 2),
                row=row,
            )
