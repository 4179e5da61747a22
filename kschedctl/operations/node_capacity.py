"""Node capacity for reports that do not run the scheduler."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.operations.cluster import Cluster
from kschedctl.reports.free_capacity.build import current_node_capacities
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.sources.load import LoadedObjects


def loaded_node_capacities(loaded: LoadedObjects, source: Sequence[str]) -> list[NodeRoom]:
    """Return the allocatable and requested resources of every node."""
    return current_node_capacities(Cluster.of(loaded, source, as_written=True).session.cluster)
