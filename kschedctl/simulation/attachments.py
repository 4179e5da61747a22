"""The scheduled pods of a simulation that cannot start, because their volume is attached to another node."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.scheduler.volumes.multi_attach import AttachConflict, attach_conflicts
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod


def waiting_for_volumes(session: Session, pods: Iterable[TrackedPod]) -> dict[TrackedPod, AttachConflict]:
    """Return the conflict of each such pod, whether or not it is certain."""
    scheduled = [(pod.record, pod) for pod in pods if pod.record and pod.record.pod.spec.volumes and pod.placed]
    pod_by_id = {record.id: pod for record, pod in scheduled}
    conflicts = attach_conflicts(session.cluster, (record for record, _ in scheduled))
    return {pod_by_id[conflict.pod.id]: conflict for conflict in conflicts}


def blocked_by_volumes(session: Session, pods: Iterable[TrackedPod]) -> dict[TrackedPod, AttachConflict]:
    """Return only the conflicts that fail a trial."""
    if "multi-attach" in session.admission_inputs.accepted:
        return {}
    return {pod: conflict for pod, conflict in waiting_for_volumes(session, pods).items() if conflict.is_certain}
