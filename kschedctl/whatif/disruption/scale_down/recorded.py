"""Weigh what an autoscaler recorded about keeping a node against the simulation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.simulation.recorded.records import Record, loaded_records
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode, NodeScaleDown
from kschedctl.whatif.disruption.scale_down.check_nodes import check_all_nodes
from kschedctl.whatif.simulate import SimulationSpec

_FAILED: Final = "ScaleDownFailed"
_REASONS: Final = ("Unconsolidatable", "DisruptionBlocked", _FAILED)


def with_records(results: Sequence[NodeScaleDown], session: Session, *, is_changed: bool) -> Sequence[NodeScaleDown]:
    """Add each node's latest Event.

    After a change, the simulation alone decides if it reproduces the Event on the unchanged cluster. Any other Event
    then only casts doubt on the result.
    """
    if not results:
        return results
    loaded = session.autoscaling.loaded
    options = session.scheduler.options
    record_by_node: dict[str, Record] = {}
    for record in loaded_records(loaded).events(*_REASONS):
        if record.subject.kind == "Node":
            record_by_node.setdefault(record.subject.name, record)
    if is_changed and any(result.node in record_by_node for result in results):
        for before in check_all_nodes(session.with_objects(loaded.objects, options), options, SimulationSpec()):
            if before.node in record_by_node and _reproduces(before, record_by_node[before.node]):
                del record_by_node[before.node]
    return [
        replace(result, recorded=record_by_node[result.node].text, recorded_before_change=is_changed)
        if result.node in record_by_node
        else result
        for result in results
    ]


def _reproduces(result: NodeScaleDown, record: Record) -> bool:
    """Only a refused eviction explains a removal that the autoscaler has tried."""
    codes = {blocker.code for blocker in result.blockers}
    return bool(codes & {BlockerCode.PDB, BlockerCode.SEVERAL_PDBS} if record.reason == _FAILED else codes)
