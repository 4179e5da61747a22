"""The pods of a StatefulSet by ordinal, as its controller sees them in a simulation."""

from __future__ import annotations

from collections.abc import Callable, Collection, Container

from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal
from kschedctl.control_plane.workloads.stateful_set_sync import Replica, Sync, SyncRules, update_stateful_set
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds
from kschedctl.simulation.nodes.lifecycle import shutdown_mode
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.api_state import OVERDUE_TIMESTAMP, TERMINATION_GRACE, ApiState, ShutdownMode
from kschedctl.simulation.store import pod_key


class StatefulSetPods:
    """A view that is valid until the next write.

    Attributes:
        pods: All of its pods, including those that have ended, and those that are only requested so far.
    """

    def __init__(self, api_state: ApiState, stateful_set: StatefulSet) -> None:
        self._api_state = api_state
        self._stateful_set = stateful_set
        self._desired = desired_ordinals(stateful_set)
        owned_pods = api_state.descendant_pods(workload_key(stateful_set), finished=True)
        self.pods = [*api_state.pods_of(stateful_set), *(pod for pod in owned_pods if pod.is_terminal)]

    @property
    def condemned(self) -> list[Pod]:
        """The pods outside the desired ordinals that the controller has yet to delete."""
        return [pod for pod in self.pods if pod_ordinal(pod.name) not in self._desired and not pod.is_terminating]

    @property
    def ended(self) -> list[Pod]:
        """The Failed and Succeeded replicas that the controller has yet to delete."""
        ended_pods = (pod for pod in self.pods if pod.is_terminal and not pod.is_terminating)
        return [pod for pod in ended_pods if pod_ordinal(pod.name) in self._desired]

    @property
    def held(self) -> list[Pod]:
        """The deleted replicas that a finalizer or their kubelet keeps, so that their names stay taken.

        Those of an unreachable node are left out, since the rules for failed nodes decide about them.
        """
        api_state = self._api_state
        return [
            pod
            for pod in self.pods
            if pod.is_terminating
            and pod_ordinal(pod.name) in self._desired
            and replica_shutdown_mode(api_state, pod) is not shutdown_mode(api_state, pod)
        ]

    @property
    def defers_ended(self) -> bool:
        """Whether the `ended` replicas must stay until the missing ones have been tried.

        With Parallel, the sync that deletes them also deletes the condemned pods, unless a creation fails in it.
        """
        if creates_in_order(self._stateful_set) or not (self.condemned and self.ended):
            return False
        tried = {pod_ordinal(pod.name) for pod in self.pods if not self._is_untried(pod)}
        return not all(ordinal in tried for ordinal in self._desired)

    def with_ordinals(self, ordinals: Collection[int]) -> list[Pod]:
        """Return the pods that have some ordinals, highest first."""
        wanted = set(ordinals)
        pods = (pod for pod in self.pods if pod_ordinal(pod.name) in wanted) if wanted else ()
        return sorted(pods, key=lambda pod: pod_ordinal(pod.name), reverse=True)

    def exists(self, pod: Pod) -> bool:
        """Return whether the API server has accepted a pod. One that is held, or that a kubelet rejects, exists."""
        if pod_key(pod) not in self._api_state.uncreated_pods:
            return True
        tracked_pod = self._api_state.tracked_by_key.get(pod_key(pod))
        if tracked_pod is None or tracked_pod.blocked is None:
            return not self._is_untried(pod)
        return tracked_pod.blocked.stage not in (Stage.APPLY, Stage.CREATE)

    def next_sync(self, outdated: Container[int] = (), is_available: Callable[[Pod], bool] | None = None) -> Sync:
        """Return what the controller does next. `outdated` has the ordinals of the pods of earlier revisions."""
        is_available = is_available or self._api_state.is_available
        replicas: dict[int, Replica] = {}
        for pod in filter(self.exists, self.pods):
            ordinal = pod_ordinal(pod.name)
            if not self._is_as_good_as_gone(pod):
                is_up = not (pod.is_terminating or pod.is_terminal) and is_available(pod)
                replicas[ordinal] = Replica(is_up, pod.is_terminating, pod.is_terminal, ordinal in outdated)
            elif ordinal in self._desired:
                replicas[ordinal] = Replica()
        sync = update_stateful_set(self._stateful_set, replicas, sync_rules(self._api_state))
        if sync.ended and self.defers_ended:
            sync.ended = []
        return sync

    def _is_untried(self, pod: Pod) -> bool:
        if pod_key(pod) not in self._api_state.uncreated_pods:
            return False
        tracked_pod = self._api_state.tracked_by_key.get(pod_key(pod))
        return tracked_pod is None or (tracked_pod.blocked is None and tracked_pod.kubelet_rejection is None)

    def _is_as_good_as_gone(self, pod: Pod) -> bool:
        """Return whether a pod terminates normally in the input, so that no simulated event may mark its end."""
        if not pod.is_terminating or self._api_state.is_being_deleted(pod):
            return False
        return replica_shutdown_mode(self._api_state, pod) is not ShutdownMode.STUCK


def sync_rules(api_state: ApiState) -> SyncRules:
    """Return the rules of the cluster's version."""
    if (facts := api_state.version_facts) is None:
        return SyncRules()
    return SyncRules(
        api_state.is_gate_enabled("MaxUnavailableStatefulSet"),
        facts.stateful_set_updates_unavailable_first,
        facts.stateful_set_budget_starts_at_partition,
        facts.stateful_set_deletes_surplus_first,
    )


def replica_shutdown_mode(api_state: ApiState, pod: Pod) -> ShutdownMode:
    """Like `shutdown_mode`, but a pod that has long outlived its grace period stays too."""
    deadline = epoch_seconds(pod.metadata.deletion_timestamp)
    now = api_state.snapshot_time
    is_overdue = deadline is not None and now is not None and now - deadline > TERMINATION_GRACE
    if is_overdue or pod.metadata.deletion_timestamp == OVERDUE_TIMESTAMP:
        return ShutdownMode.STUCK
    return shutdown_mode(api_state, pod)
