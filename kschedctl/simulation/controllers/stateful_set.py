"""The update strategies of a StatefulSet. `pod_creation` applies its `podManagementPolicy`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.rollout import ON_DELETE, WorkloadRollout
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.world import World
from kschedctl.workloads.stateful_set import creates_in_order, ordinal_of, ordinals_of
from kschedctl.workloads.stateful_set_update import partition_of, replaces_on_delete


class StatefulSetRollout(WorkloadRollout):
    """Creates missing replicas, deletes surplus ones, and then replaces one at a time, highest ordinal first.

    With the Recreate strategy, it first deletes all outdated replicas.
    """

    def __init__(
        self, world: World, workload: StatefulSet, new: Sequence[Pod], updated: Sequence[Pod] = ()
    ) -> None:
        super().__init__(world, workload, new, updated)
        self._workload, self._ordinals = workload, ordinals_of(workload)
        self._updates = {ordinal_of(pod.name): pod for pod in new}
        world.retiring.update(map(pod_key, self._outdated(self._old_pods())))

    def on_idle(self, world: World) -> bool:
        """Take the next step, once all new pods are scheduled."""
        old = self._old_pods()
        strategy = self._workload.spec.update_strategy
        if strategy is not None and strategy.type == "Recreate" and (outdated := self._outdated(old)):
            self._delete(outdated)
            return True
        if missing := sorted(self._updates.keys() - {ordinal_of(pod.name) for pod in old}):
            self._steps += len(missing)
            self._create([self._updates.pop(ordinal) for ordinal in missing])
            return True
        outdated = self._outdated(old)
        if not outdated or self._blocker(old) or self._unscheduled() or self._unready_updated():
            return False
        pod = max(outdated, key=lambda p: (ordinal_of(p.name) not in self._ordinals, ordinal_of(p.name)))
        self._steps += 1
        self._delete([pod])
        self._create(filter(None, [self._updates.pop(ordinal_of(pod.name), None)]))
        return True

    def _outdated(self, old: Sequence[Pod]) -> list[Pod]:
        return [
            p
            for p in old
            if (ordinal := ordinal_of(p.name)) in self._updates or ordinal not in self._ordinals
        ]

    def _blocker(self, old: Sequence[Pod]) -> str:
        unready = [pod for pod in self._by_readiness(old)[0] if ordinal_of(pod.name) in self._ordinals]
        if not unready or not creates_in_order(self._workload) or not self._outdated(old):
            return ""
        first = min(unready, key=lambda pod: ordinal_of(pod.name))
        return f"{first.full_name}: not ready, and OrderedReady waits for it"

    def _why_kept(self) -> str:
        return (
            ON_DELETE
            if replaces_on_delete(self._workload)
            else f"below partition {partition_of(self._workload)}"
        )
