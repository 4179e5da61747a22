"""The released `MemberOrder`. The simulation applies this rule in `PodCreation`, which needs a whole world."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl._compat.members import numbered
from kschedctl.objects.apps import StatefulSet
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal


class MemberOrder:
    """Holds back the replicas of an OrderedReady StatefulSet until those before them are ready."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._tasks = dict[str, TrackedPod]()
        self._held = list[TrackedPod]()

    def enter(self, members: Sequence[TrackedPod]) -> list[TrackedPod]:
        """Add pods, and return those that exist or can be created now."""
        self._tasks |= {task.name: task for task in members}
        self._held += [task for task in members if not task.was_pending and self._blocker(task)]
        return [task for task in members if task not in self._held]

    def placed(self, member: TrackedPod) -> list[TrackedPod]:
        """Return the replica that can be created now that one is scheduled, if any."""
        held = (task for task in self._held if task.workload == member.workload)
        first = min(held, key=lambda task: pod_ordinal(task.name), default=None)
        if first is None or self._blocker(first):
            return []
        self._held.remove(first)
        first.blocked = None
        return [first]

    def lost(self, member: TrackedPod) -> None:
        """Record that a pod has lost its node."""
        self._tasks[member.name] = member

    def tell(self) -> None:
        """Set `waits_for` on the held pods."""
        for task in self._held:
            text = self._blocker(task)
            task.blocked = BlockReason(Stage.CREATE, BlockCode.EARLIER_REPLICA, None, text) if text else None

    def _blocker(self, task: TrackedPod) -> str:
        cluster = self._session.cluster
        reference = task.pod.metadata.controller
        if reference is None or reference.kind != "StatefulSet":
            return ""
        owner = cluster.objects.find(StatefulSet, reference.name, task.pod.namespace)
        if owner is None or not creates_in_order(owner):
            return ""
        unscheduled = (
            tracked_pod
            for tracked_pod in self._tasks.values()
            if tracked_pod.workload == task.workload and not tracked_pod.placed
        )
        unready = {pod_ordinal(other.name): other.pod.name for other in unscheduled}
        for ordinal, record in numbered(self._session, owner.namespace, owner.name):
            pod = record.pod.source
            if pod and ordinal in desired_ordinals(owner) and cluster.pods.node[record.id] >= 0 and not is_ready(pod):
                unready[ordinal] = f"{pod.name}, which is {'terminating' if pod.is_terminating else 'not ready'}"
        return next((unready[first] for first in sorted(unready) if first < pod_ordinal(task.name)), "")
