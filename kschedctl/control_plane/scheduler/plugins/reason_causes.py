"""The cause behind each reason that a built-in filter gives, for decisions whose details were not inspected."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.plugins import (
    affinity_counts,
    node_affinity,
    node_ports,
    node_resources_fit,
    node_unschedulable,
    node_volume_limits,
    spread_counts,
    taint_toleration,
    volume_binding,
    volume_restrictions,
    volume_zone,
)

_CODE_BY_REASON: Final = {
    node_unschedulable.REASON: CauseCode.CORDONED,
    node_affinity.REASON_POD_AFFINITY_MISMATCH: CauseCode.NODE_SELECTOR,
    node_affinity.REASON_ENFORCED: CauseCode.PROFILE_NODE_AFFINITY,
    node_ports.REASON: CauseCode.HOST_PORT,
    node_resources_fit.TOO_MANY_PODS: CauseCode.TOO_MANY_PODS,
    volume_restrictions.REASON_DISK_CONFLICT: CauseCode.VOLUME_IN_USE,
    volume_restrictions.REASON_READ_WRITE_ONCE_POD_CONFLICT: CauseCode.VOLUME_IN_USE,
    node_volume_limits.REASON: CauseCode.VOLUME_ATTACH_LIMIT,
    volume_binding.REASON_NODE_CONFLICT: CauseCode.VOLUME_TOPOLOGY,
    volume_binding.REASON_BIND_CONFLICT: CauseCode.NO_MATCHING_VOLUME,
    volume_binding.REASON_NOT_ENOUGH_SPACE: CauseCode.STORAGE_CAPACITY,
    volume_binding.REASON_PV_NOT_EXIST: CauseCode.VOLUME_NOT_FOUND,
    volume_zone.REASON: CauseCode.VOLUME_TOPOLOGY,
    spread_counts.REASON_SKEW: CauseCode.SPREAD_SKEW,
    spread_counts.REASON_MISSING_LABEL: CauseCode.SPREAD_LABEL,
    affinity_counts.REASON_AFFINITY: CauseCode.POD_AFFINITY,
    affinity_counts.REASON_ANTI_AFFINITY: CauseCode.POD_ANTI_AFFINITY,
    affinity_counts.REASON_EXISTING_ANTI_AFFINITY: CauseCode.EXISTING_POD_ANTI_AFFINITY,
}


def reason_cause(reason: str) -> Cause:
    """Return the cause of one of kube-scheduler's reasons. Its code is empty if no code stands for that reason."""
    if reason.startswith(node_resources_fit.INSUFFICIENT):
        return Cause(CauseCode.INSUFFICIENT_RESOURCE, reason.removeprefix(node_resources_fit.INSUFFICIENT))
    if reason.startswith(taint_toleration.UNTOLERATED_TAINT):
        return Cause(CauseCode.UNTOLERATED_TAINT)
    return Cause(_CODE_BY_REASON.get(reason, ""))
