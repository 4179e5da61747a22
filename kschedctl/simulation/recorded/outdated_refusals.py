"""An autoscaler's refusal no longer counts once the setting that it blames has changed."""

from __future__ import annotations

from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.autoscaler_events import GROUPS_AT_MAXIMUM
from kschedctl.simulation.recorded.records import Record, Records


def is_outdated_refusal(records: Records, refusal: Record, pool_name: str) -> bool:
    """Return whether a refusal is known to be older than the settings of a NodePool or node group."""
    if pool := records.store.find(NodePool, pool_name):
        return _is_before(refusal, pool.status.kschedctl_changed_at or pool.metadata.creation_timestamp)
    # A node group's maximum has no time, but a later status shows whether as many groups are still at theirs.
    blamed_count = sum(map(int, GROUPS_AT_MAXIMUM.targets(refusal.message)))
    for config_map in records.store.all(AutoscalerConfigMap):
        status = config_map.kschedctl_status
        if status and status.node_groups and _is_before(refusal, status.time):
            return sum((group.target or 0) >= group.max_size for group in status.node_groups) < blamed_count
    return False


def _is_before(record: Record, time: str | None) -> bool:
    return record.seconds is not None and record.seconds < (epoch_seconds(time) or 0)
