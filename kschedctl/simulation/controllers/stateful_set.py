"""The update strategies of a StatefulSet. `pod_creation` applies its `podManagementPolicy`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.rollout import ON_DELETE_REASON, WorkloadRollout
from kschedctl.simulation.store import pod_key
from kschedctl.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal
from kschedctl.workloads.stateful_set_update import update_partition, uses_on_delete_strategy


class StatefulSetRollout(WorkloadRollout):
    """Creates missing replicas, deletes surplus ones, and then replaces one at a time, highest ordinal first.

    With the Recreate strategy, it first deletes all outdated replicas.
    """

    def __init__(
        self, api_state: ApiState, workload: StatefulSet, new_pods: Sequence[Pod], updated_pods: Sequence[Pod] = ()
    ) -> None:
        super().__init__(api_state, workload, new_pods, updated_pods)
        self._workload, self._desired_ordinals = workload, desired_ordinals(workload)
        self._new_pod_by_ordinal = {pod_ordinal(pod.name): pod for pod in new_pods}
        api_state.outdated_pods.update(map(pod_key, self._outdated_pods(self._old_pods())))

    def on_idle(self, api_state: ApiState) -> bool:
        """Take the next step, once all new pods are scheduled."""
        old_pods = self._old_pods()
        update_strategy = self._workload.spec.update_strategy
        if (
            update_strategy is not None
            and update_strategy.type == "Recreate"
            and (outdated_pods := self._outdated_pods(old_pods))
        ):
            self._delete_pods(outdated_pods)
            return True
        if missing_ordinals := sorted(self._new_pod_by_ordinal.keys() - {pod_ordinal(pod.name) for pod in old_pods}):
            self._step_count += len(missing_ordinals)
            self._create_pods([self._new_pod_by_ordinal.pop(ordinal) for ordinal in missing_ordinals])
            return True
        outdated_pods = self._outdated_pods(old_pods)
        if (
            not outdated_pods
            or self._blocking_reason(old_pods)
            or self._unscheduled_pods()
            or self._unready_updated_pods()
        ):
            return False
        pod = max(
            outdated_pods, key=lambda p: (pod_ordinal(p.name) not in self._desired_ordinals, pod_ordinal(p.name))
        )
        self._step_count += 1
        self._delete_pods([pod])
        self._create_pods(filter(None, [self._new_pod_by_ordinal.pop(pod_ordinal(pod.name), None)]))
        return True

    def _outdated_pods(self, old_pods: Sequence[Pod]) -> list[Pod]:
        return [
            p
            for p in old_pods
            if (ordinal := pod_ordinal(p.name)) in self._new_pod_by_ordinal or ordinal not in self._desired_ordinals
        ]

    def _blocking_reason(self, old_pods: Sequence[Pod]) -> str:
        unready_pods = [
            pod for pod in self._split_by_readiness(old_pods)[0] if pod_ordinal(pod.name) in self._desired_ordinals
        ]
        if not unready_pods or not creates_in_order(self._workload) or not self._outdated_pods(old_pods):
            return ""
        first_unready_pod = min(unready_pods, key=lambda pod: pod_ordinal(pod.name))
        return f"{first_unready_pod.full_name}: not ready, and OrderedReady waits for it"

    def _kept_reason(self) -> str:
        return (
            ON_DELETE_REASON
            if uses_on_delete_strategy(self._workload)
            else f"below partition {update_partition(self._workload)}"
        )
