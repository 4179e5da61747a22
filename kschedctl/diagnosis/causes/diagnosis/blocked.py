"""Complete the list of blocked workloads that a command reports.

A command knows, for example, that shop/web fails on its nodeSelector and that shop/api fails on its pod affinity.
This module adds that the selector is on line 21 of web.yaml, and that shop/api only waits for shop/web.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import BlockedWorkload
from kschedctl.diagnosis.causes.chain.blocked_cluster import BlockedCluster
from kschedctl.diagnosis.causes.chain.follow import with_chains
from kschedctl.diagnosis.causes.pods.replicas_together import with_existing_constraint

_MAX_TRACED_PODS: Final = 100
"""Tracing a pod's fields is slow, and a list can have thousands of entries, because each bare pod is a workload."""


def blocked_workloads(found: Iterable[BlockedWorkload], cluster: BlockedCluster) -> list[BlockedWorkload]:
    """Return the workloads that a command has `found`, in the same order, with their settings and root causes."""
    ownership = cluster.session.cluster.objects.ownership
    traced_entries = []
    for index, entry in enumerate(found):
        entry = with_existing_constraint(entry, ownership)
        if index >= _MAX_TRACED_PODS:
            entry = replace(entry, pod=None)
        traced_entries.append(cluster.traced(entry))
    return with_chains(traced_entries, cluster)
