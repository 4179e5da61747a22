"""What the rollouts of all workload kinds have in common, and the Recreate strategy."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.nodes import shutdown_of
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import Shutdown, World
from kschedctl.workloads import Workload, WorkloadKey, key_of
from kschedctl.workloads.deletion_order import replica_deletion_order
from kschedctl.workloads.readiness import is_ready

ON_DELETE: Final = "OnDelete: they keep running until you delete them"


class RollingUpdate(Struct, frozen=True):
    """The result of a rollout.

    Attributes:
        workload: The workload.
        steps: How many times its controller created or deleted pods.
        updated: How many new pods are scheduled.
        old: How many old pods remain.
        stuck: Why it cannot continue. Empty if it is complete.
        kept: Why old pods remain although it is complete.
    """

    workload: WorkloadKey
    steps: int
    updated: int
    old: int
    stuck: str = ""
    kept: str = ""


class WorkloadRollout(Controller):
    """Replaces the pods of one workload with `new` ones, one step each time that the scheduler is idle.

    `updated` are the pods that an unfinished rollout of the same template has already created.
    """

    def __init__(
        self, world: World, workload: Workload, new: Sequence[Pod], updated: Sequence[Pod] = ()
    ) -> None:
        self._updated = {pod.name for pod in updated}
        self._world, self._new = world, list(new)
        self._stuck: list[Pod] = []
        self._created: dict[Task, None] = {}
        self._key, self._steps = key_of(workload), 0
        pods = replica_deletion_order(world.pods_of(workload))
        self._delete([pod for pod in pods if pod.is_terminating])
        self._old = {pod.name: pod_key(pod) for pod in pods if not pod.is_terminating}

    def result(self) -> RollingUpdate:
        """Return the result so far."""
        old = self._old_pods()
        stuck = next((f"{task.name}: {task.why}" for task in self._unscheduled()), "") or self._blocker(old)
        if old and not self._unscheduled() and (unready := self._unready_updated()):
            stuck = f"{unready[0].full_name}: already updated, but not ready"
        kept = self._why_kept() if old and not stuck else ""
        updated = sum(task.placed for task in self._created)
        return RollingUpdate(self._key, self._steps, updated, len(old), stuck, kept)

    def _blocker(self, old: Sequence[Pod]) -> str:
        """Describe what blocks the rollout although all new pods are scheduled."""
        if not self._stuck:
            return ""
        return f"{self._stuck[0].full_name}: stuck terminating on unreachable node {self._stuck[0].spec.node_name}"

    def _why_kept(self) -> str:
        return ""

    def _unscheduled(self) -> list[Task]:
        return [task for task in self._created if not task.placed and not task.withdrawn]

    def _old_pods(self) -> list[Pod]:
        """Return the pods of earlier revisions in deletion order. A replacement takes its predecessor's position."""
        world = self._world
        if any(world.pod(key) is None for key in self._old.values()):
            tasks = (world.task_of.get(pod_key(pod)) for pod in world.pods_under(self._key))
            self._old |= {task.pod.name: task.key for task in tasks if task and task.pod.name in self._old}
        self._old = {
            name: key
            for name, key in self._old.items()
            if (pod := world.pod(key))
            and not pod.is_terminating
            and world.task_of.get(key) not in self._created
        }
        return [
            pod for name, key in self._old.items() if name not in self._updated and (pod := world.pod(key))
        ]

    def _unready_updated(self) -> list[Pod]:
        """Return the `updated` pods, or their replacements, that are not ready. Call `_old_pods` first."""
        keys = (self._old[name] for name in sorted(self._updated) if name in self._old)
        return self._by_readiness(filter(None, map(self._world.pod, keys)))[0]

    def _by_readiness(self, pods: Iterable[Pod]) -> tuple[list[Pod], list[Pod]]:
        """Split pods into those that are not ready and those that are."""
        groups: tuple[list[Pod], list[Pod]] = ([], [])
        for pod in pods:
            groups[
                bool(pod.spec.node_name) and is_ready(pod) and pod_key(pod) not in self._world.requested
            ].append(pod)
        return groups

    def _create(self, pods: Iterable[Pod]) -> None:
        self._created |= {self._world.create_pod(pod): None for pod in pods}

    def _delete(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            shutdown = shutdown_of(self._world, pod)
            waiting = self._world.evict_pod(pod, shutdown, None).replacement
            if shutdown is Shutdown.STUCK:
                self._stuck.append(pod)
                if waiting is not None and waiting.key == pod_key(pod):
                    self._world.tasks.pop(waiting, None)  # the rollout requests this replica itself


class RecreateRollout(WorkloadRollout):
    """Deletes all old pods, and creates the new ones once they are gone."""

    def on_idle(self, world: World) -> bool:
        """Take the next of the two steps."""
        self._steps = 1
        if old := self._old_pods():
            self._delete(old)
            return True
        if self._stuck:
            return False
        new, self._new = self._new, []
        self._create(new)
        return bool(new)
