"""Build the parts of a `check` report that are about nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.reports.check.model import NeededScaleUp, PoolReserve, SkippedWork
from kschedctl.reports.grouping import grouped
from kschedctl.reports.simulate.model import Load
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.pool_headroom import pool_usages
from kschedctl.whatif.risks.skipped_trials import SkippedTrials


def pool_reports(cluster: ClusterState) -> Iterator[PoolReserve]:
    """Yield the headroom of each pool and resource."""
    for usage in pool_usages(cluster):
        now, after = (
            Load(requested=side.requested, allocatable=side.allocatable) for side in (usage.now, usage.after)
        )
        yield PoolReserve(
            pool=usage.pool,
            nodes=usage.nodes,
            resource=usage.resource,
            now=now,
            worst_node=usage.worst_node,
            after=after,
        )


def scale_up_reports(new_nodes: Mapping[Disruption, Sequence[NewNode]]) -> Iterator[NeededScaleUp]:
    """Sum up the nodes that autoscalers add, by the kind of disruption."""
    for same in grouped(new_nodes, lambda disruption: disruption.kind):
        most = max((new_nodes[disruption] for disruption in same), key=len)
        targets = (disruption.target or disruption.workload for disruption in same)
        yield NeededScaleUp(
            event=same[0].kind,
            autoscaler=most[0].autoscaler.value,
            targets=[str(target) for target in targets if target],
            nodes=len(most),
        )


def skipped_reports(skipped: SkippedTrials) -> Iterator[SkippedWork]:
    """Yield what a summary has left out."""
    for (kind, pool), count in skipped.nodes.items():
        yield SkippedWork(event=kind, pool=pool, count=count)
    if skipped.computed_zones:
        yield SkippedWork(event=DisruptionKind.ZONE_LOSS, count=len(skipped.computed_zones))
