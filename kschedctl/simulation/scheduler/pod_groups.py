"""Pod group membership checks. They run for every evaluated pod, so they must be cheap."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session

GROUP_GATED_MESSAGE: Final = "another pod of its group is kept out of the queue"
"""The message for a member that is held back only by another member."""


def schedules_groups(session: Session) -> bool:
    """Return whether the scheduler has a scheduling cycle for pod groups."""
    return session.scheduler.configuration.gates.group_cycle is not GroupCycle.NONE


def is_scheduled_as_group(session: Session, pod: Pod | PodRecord) -> bool:
    """Return whether a pod belongs to a group that is scheduled as a unit."""
    spec = pod.spec if isinstance(pod, Pod) else pod.pod.spec
    return spec.scheduling_group is not None and schedules_groups(session)


def waits_for_group(session: Session, pod: Pod | PodRecord) -> bool:
    """Return whether a pod waits for the other members of its group or gang."""
    spec = pod.spec if isinstance(pod, Pod) else pod.pod.spec
    gangs_enabled = session.scheduler.configuration.gates.enabled("GangScheduling")
    return is_scheduled_as_group(session, pod) or (gangs_enabled and spec.workload_ref is not None)
