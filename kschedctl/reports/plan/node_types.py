"""Decide whether another type of node could help the pods that a plan leaves pending."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.diagnosis.causes.reasons import main_reason
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.whatif.own_nodes import SELECTING_CAUSES

_NODE_PROPERTIES: Final = (
    *SHORTAGES,
    *SELECTING_CAUSES,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.NODE_FEATURE,
    CauseCode.SPREAD_LABEL,
    CauseCode.VOLUME_ATTACH_LIMIT,
    CauseCode.DEVICES,
)
"""The causes that depend on a node's size, labels or devices."""
_OVER_DOMAINS: Final = (CauseCode.SPREAD_SKEW, CauseCode.SPREAD_MIN_DOMAINS, CauseCode.POD_ANTI_AFFINITY)
"""The causes that a node in another zone may end."""


def lacks_node_type(group: PendingGroup, *, is_replacement: bool = False) -> bool:
    """Return whether some pods are pending for a property of nodes, and may use new ones.

    A DaemonSet's pod stays with its node, so only a type that replaces that node can help it.
    """
    if not group.reasons or ("DaemonSet/" in group.workload and not is_replacement):
        return False
    causes = [reason.cause for reason in group.reasons]
    is_tied = any(cause.code in SELECTING_CAUSES and cause.key in (HOSTNAME, "metadata.name") for cause in causes)
    has_own_repair = group.cause is not None and group.cause.next_step_first
    return main_reason(group.reasons).cause.code in (*_NODE_PROPERTIES, *_OVER_DOMAINS) and not (
        is_tied or has_own_repair
    )


def loses_new_nodes(group: PendingGroup) -> bool:
    """Return whether pods that an empty new node would hold are pending only because other pods fill it first."""
    codes = {reason.cause.code for reason in group.reasons}
    return not codes.isdisjoint(SHORTAGES) and codes.isdisjoint(_OVER_DOMAINS)
