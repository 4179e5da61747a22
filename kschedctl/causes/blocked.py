"""The list of blocked workloads, for every command."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockedWorkload
from kschedctl.causes.blocked_cluster import BlockedCluster
from kschedctl.causes.chain.follow import with_chains
from kschedctl.causes.pods.replicas_together import with_existing_constraint

_MAX_TRACED_PODS: Final = 100
"""Each pod without a controller is a workload, so a list can have thousands."""


def blocked_workloads(found: Iterable[BlockedWorkload], cluster: BlockedCluster) -> list[BlockedWorkload]:
    """Return what a command has found, in the same order, with the root causes and their settings."""
    ownership = cluster.session.cluster.objects.ownership
    found = (with_existing_constraint(entry, ownership) for entry in found)
    entries = [
        cluster.traced(entry if index < _MAX_TRACED_PODS else replace(entry, pod=None))
        for index, entry in enumerate(found)
    ]
    return with_chains(entries, cluster)
