"""The update strategies of a StatefulSet, and its PVCs. `pod_creation` creates its replicas in order."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.rollout import ON_DELETE_REASON, RolloutWait, WorkloadRollout
from kschedctl.simulation.replicas import create_missing_pods
from kschedctl.simulation.store import Key, Store, pod_key
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.stateful_set import creates_in_order, desired_ordinals, expand_stateful_set, pod_ordinal
from kschedctl.workloads.stateful_set_update import condemned_to_delete, replicas_to_update, update_partition
from kschedctl.workloads.workload import uses_on_delete_strategy


class StatefulSetClaimController(Controller):
    """Recreates the deleted PVC of an unbound replica, as upstream createMissingPersistentVolumeClaims does."""

    def __init__(self) -> None:
        self._deleted_claims: dict[Key, None] = {}

    def reconcile(self, api_state: ApiState) -> None:
        """Remember each deleted PVC until a replica that is not bound needs it."""
        for (kind, key), old_object in api_state.watch.objects.items():
            if kind is PersistentVolumeClaim and old_object and not api_state.find(kind, key[1], key[0]):
                self._deleted_claims[key] = None
        for pod in api_state.pods_on([""]) if self._deleted_claims else ():
            owner = pod.metadata.controller
            if owner and (stateful_set := api_state.find(StatefulSet, owner.name, pod.namespace)):
                for claim in expand_stateful_set(stateful_set, [pod_ordinal(pod.name)]).others:
                    if owner.kind == "StatefulSet" and (claim.namespace, claim.name) in self._deleted_claims:
                        del self._deleted_claims[claim.namespace, claim.name]
                        api_state.create(claim)


class WaitingReplicaController(Controller):
    """Creates the replicas that OrderedReady holds back in the input, once the replica that they wait for runs."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Request the missing replicas of each unblocked StatefulSet."""
        pod_count = len(api_state.tracked_pods)
        for stateful_set in unblocked_stateful_sets(api_state):
            create_missing_pods(api_state, stateful_set, None)
        return len(api_state.tracked_pods) > pod_count


def unblocked_stateful_sets(api_state: ApiState) -> Iterator[StatefulSet]:
    """Yield the StatefulSets that lack replicas, and that waited for one which the simulation has scheduled."""
    loaded = api_state.autoscaling.loaded
    if not loaded.cached(StatefulSet, lambda: any(type(obj) is StatefulSet for obj in loaded.objects)):
        return
    for key in loaded.cached(_awaited_replicas, lambda: list(_awaited_replicas(api_state.original))):
        if (
            (tracked_pod := api_state.tracked_by_key.get(key))
            and (pod := api_state.pod(key))
            and api_state.is_available(pod)
            and tracked_pod.workload not in api_state.extra_copies
            and (stateful_set := api_state.find(StatefulSet, key[1].rpartition("-")[0], key[0]))
            and _first_missing_ordinal(api_state, stateful_set) is not None
        ):
            yield stateful_set


def _awaited_replicas(store: Store) -> Iterator[Key]:
    """Yield each unready replica before a missing one. If the status counts more pods, the input is only partial."""
    for stateful_set in store.all(StatefulSet):
        if (
            creates_in_order(stateful_set)
            and not stateful_set.metadata.deletion_timestamp
            and (missing_ordinal := _first_missing_ordinal(store, stateful_set)) is not None
            and stateful_set.status.replicas <= len(pods := store.pods_of(stateful_set))
        ):
            unready_pods = (pod for pod in pods if not (pod.spec.node_name and is_ready(pod)))
            yield from [pod_key(pod) for pod in unready_pods if pod_ordinal(pod.name) < missing_ordinal][:1]


def _first_missing_ordinal(store: Store, stateful_set: StatefulSet) -> int | None:
    names = store.pod_names_in(stateful_set.namespace)
    return next(
        (ordinal for ordinal in desired_ordinals(stateful_set) if f"{stateful_set.name}-{ordinal}" not in names), None
    )


class StatefulSetRollout(WorkloadRollout):
    """Creates missing replicas, deletes surplus ones, and then replaces outdated ones, highest ordinal first.

    With the Recreate strategy, it first deletes all outdated replicas.
    """

    def __init__(
        self, api_state: ApiState, workload: StatefulSet, new_pods: Sequence[Pod], updated_pods: Sequence[Pod] = ()
    ) -> None:
        super().__init__(api_state, workload, new_pods, updated_pods)
        self._workload = workload
        self._desired_ordinals = desired_ordinals(workload)
        self._new_pod_by_ordinal = {pod_ordinal(pod.name): pod for pod in new_pods}
        api_state.outdated_pods.update(map(pod_key, self._outdated_pods(self._old_pods())))

    def step(self) -> bool:
        """Follow upstream updateStatefulSet."""
        workload = self._workload
        old_pods = self._old_pods()
        outdated_pods = {pod_ordinal(pod.name): pod for pod in self._outdated_pods(old_pods)}
        if outdated_pods and workload.spec.update_strategy and workload.spec.update_strategy.type == "Recreate":
            self._delete_pods(outdated_pods.values())
            return True
        if missing_ordinals := sorted(self._new_pod_by_ordinal.keys() - {pod_ordinal(pod.name) for pod in old_pods}):
            self._step_count += len(missing_ordinals)
            self._create_pods([self._new_pod_by_ordinal.pop(ordinal) for ordinal in missing_ordinals])
            return True
        if not outdated_pods or (creates_in_order(workload) and self._stuck_pods):
            return False
        unready_pods = [*self._split_by_readiness(old_pods)[0], *self._unready_updated_pods()]
        unavailable = {
            pod_ordinal(pod.name)
            for pod in (*unready_pods, *(tracked_pod.pod for tracked_pod in self._unscheduled_pods()))
        }
        if condemned := [ordinal for ordinal in outdated_pods if ordinal not in self._desired_ordinals]:
            ordinals = condemned_to_delete(workload, condemned, unavailable)
        else:
            has_gate = self._api_state.is_gate_enabled("MaxUnavailableStatefulSet")
            ordinals = replicas_to_update(workload, outdated_pods.keys(), unavailable, has_max_unavailable=has_gate)
        self._delete_pods([outdated_pods[ordinal] for ordinal in ordinals])
        self._create_pods(filter(None, [self._new_pod_by_ordinal.pop(ordinal, None) for ordinal in sorted(ordinals)]))
        self._step_count += bool(ordinals)
        return bool(ordinals)

    def _outdated_pods(self, old_pods: Sequence[Pod]) -> list[Pod]:
        return [
            pod
            for pod in old_pods
            if (ordinal := pod_ordinal(pod.name)) in self._new_pod_by_ordinal or ordinal not in self._desired_ordinals
        ]

    def _blocking_reason(self, old_pods: Sequence[Pod]) -> RolloutWait:
        if not self._outdated_pods(old_pods):
            return RolloutWait()
        if not (unready_pods := self._split_by_readiness(old_pods)[0]):
            return super()._blocking_reason(old_pods)
        effect = "OrderedReady waits for it" if creates_in_order(self._workload) else "it counts toward maxUnavailable"
        awaited = min(unready_pods, key=lambda pod: pod_ordinal(pod.name))
        return RolloutWait(f"pod {awaited.full_name} is not ready, and {effect}", awaited)

    def _kept_reason(self) -> str:
        return (
            ON_DELETE_REASON
            if uses_on_delete_strategy(self._workload)
            else f"below partition {update_partition(self._workload)}"
        )
