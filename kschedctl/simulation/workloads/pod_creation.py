"""The steps between requesting a pod and scheduling it: admission, StatefulSet order, hooks, quota and the kubelet."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.kubelet import is_retried_after_rejection
from kschedctl.simulation.pods.lingering_pods import is_stand_in
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.quota import stops_slowly
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage, refusal_reason
from kschedctl.simulation.state.api_state import OVERDUE_TIMESTAMP, ApiState
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.workloads.pod_hooks import PodHooks

_UNCAPPED_BACKOFF_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet")
"""Their controllers wait up to 1000 seconds between attempts. That of a Job waits a minute at most."""


class PodCreation:
    """Creates requested pods, and retries the blocked ones as their controllers would.

    Args:
        api_state: Holds the requests.
        session: The scheduler's cache.
        start_on_node: Starts a pod on the node in its `spec.nodeName`.

    Attributes:
        schedulable: The created pods that have not entered the scheduling queue yet.
        hooks: The controllers that may change, refuse or hold a pod.
    """

    def __init__(
        self, api_state: ApiState, session: Session, start_on_node: Callable[[TrackedPod, PodRecord], None]
    ) -> None:
        self._api_state = api_state
        self._session = session
        self._start_on_node = start_on_node
        self.schedulable: list[TrackedPod] = []
        self.hooks = PodHooks(api_state)
        self._hook_blocked_pods: dict[TrackedPod, None] = {}
        self._over_quota_pods: dict[str, list[TrackedPod]] = {}
        self._quota_delay_reasons: dict[WorkloadKey, str] = {}
        self._backed_off_workloads: set[WorkloadKey] = set()
        self._quota_freed_by: dict[str, dict[WorkloadKey, None]] = {}
        """For each namespace, the workloads whose pods terminated while others waited for quota."""
        self._slow_workloads: set[WorkloadKey] = set()
        self._rejected_pods: list[TrackedPod] = []
        self._waiting_replicas: dict[Key, TrackedPod] = {}
        self._replica_keys_by_owner: dict[WorkloadKey, deque[Key]] = {}
        """For each ordered StatefulSet, its pods by ordinal, starting with the first that may not be ready."""

    def on_write(self, old_pod: Pod | None, new_pod: Pod | None, pending_record: PodRecord | None) -> list[TrackedPod]:
        """Update quota usage for a changed or deleted pod, and return the requests that are worth retrying."""
        pod = old_pod or new_pod
        quotas = self._session.quotas
        admit_existing = self._session.admission.admit_existing
        if pod is None:
            return []
        if quotas.quotas_in(pod.namespace):
            if old_pod is not None and uses_quota(old_pod):
                quotas.charge(admit_existing(old_pod) if pending_record is None else pending_record.pod, -1)
            if new_pod is not None and uses_quota(new_pod):
                quotas.charge(admit_existing(new_pod))
            for version, pod_count in ((old_pod, -1), (new_pod, 1)):
                if version is not None and is_only_stored(self._api_state, version):
                    quotas.charge(admit_existing(version), pod_count, only_stored=True)
            if new_pod is None:
                quotas.objects.release(pod)
                if pod.namespace in self._over_quota_pods:
                    self._quota_freed_by.setdefault(pod.namespace, {})[self._api_state.workload_of(pod)] = None
                    if stops_slowly(pod):
                        self._slow_workloads.add(self._api_state.workload_of(pod))
        self._forget_replicas(pod)
        hook_blocked_pods = self._take_blocked_by_hook() if new_pod is None else ()
        return [*self._over_quota_pods.pop(pod.namespace, ()), *hook_blocked_pods, *self.next_replica(pod)]

    def _take_blocked_by_hook(self) -> list[TrackedPod]:
        hook_blocked_pods = list(self._hook_blocked_pods)
        self._hook_blocked_pods = {}
        return hook_blocked_pods

    def next_replica(self, pod: Pod) -> list[TrackedPod]:
        """Return the waiting pod of the same StatefulSet whose turn it is, if any."""
        unready_pod = self._first_unready_replica(pod) if self._waiting_replicas else None
        tracked_pod = None if unready_pod is None else self._waiting_replicas.pop(pod_key(unready_pod), None)
        return [] if tracked_pod is None else [tracked_pod]

    def create(self, new_pods: list[TrackedPod], pods_to_retry: Iterable[TrackedPod] = ()) -> None:
        """Create as many of the requested pods as possible, in order."""
        for tracked_pod in new_pods if self._replica_keys_by_owner else ():
            self._forget_replicas(tracked_pod.pod)
        for tracked_pod in dict.fromkeys([*new_pods, *pods_to_retry]):
            if self._api_state.tracked_by_key.get(tracked_pod.key) is not tracked_pod and tracked_pod.key[1]:
                continue  # deleted in the meantime
            if tracked_pod.key in self._api_state.uncreated_pods:
                self._create_pod(tracked_pod)
            elif not tracked_pod.placed:
                self.schedulable.append(tracked_pod)

    def _create_pod(self, tracked_pod: TrackedPod) -> None:
        api_state = self._api_state
        session = self._session
        pod_record = tracked_pod.record
        pod = api_state.pod(tracked_pod.key)
        assert pod is not None
        if pod_record is None:
            admitted_pod = session.admit(pod, existing=api_state.uncreated_pods[tracked_pod.key])
            if isinstance(admitted_pod, AdmissionRejection):
                self._reject_pod(tracked_pod, pod, admitted_pod)
                return
            tracked_pod.violations = admitted_pod.violations
            if (pod_after_hooks := self._run_hooks(tracked_pod, pod, admitted_pod)) is None:
                return
            pod_record = tracked_pod.record = session.cluster.add_pending(pod_after_hooks)
            if pod.spec.node_name and api_state.uncreated_pods[tracked_pod.key] and api_state.evictions:
                # Let the preemptor bind first, or the two would alternate forever.
                self._rejected_pods.append(tracked_pod)
                return
        tracked_pod.unblock()
        if block_reason := (
            self._earlier_replica_block(pod)
            or session.quotas.block_reason(pod_record.pod)
            or session.quotas.admit_objects(pod_record.pod)
        ):
            self._block_pod(tracked_pod, block_reason)
            return
        rejection = session.kubelet.rejection(pod_record, session.cluster) if pod.spec.node_name else None
        tracked_pod.kubelet_rejection = rejection
        if rejection is not None:
            tracked_pod.message = str(rejection)
            self._rejected_pods += [tracked_pod] if is_retried_after_rejection(pod) else []
            return
        del api_state.uncreated_pods[tracked_pod.key]
        session.quotas.charge(pod_record.pod)
        if pod.spec.pod_group:
            GroupMembers.for_cluster(session.cluster).add_queued_pod(pod_record)
        if pod.spec.node_name:
            self._start_on_node(tracked_pod, pod_record)
        else:
            self.schedulable.append(tracked_pod)

    def _run_hooks(self, tracked_pod: TrackedPod, pod: Pod, admitted_pod: AdmittedPod) -> AdmittedPod | None:
        """Return the pod with the hooks' changes, or None if it is blocked."""
        if not self.hooks.selects(admitted_pod):
            return admitted_pod
        if self._api_state.uncreated_pods[tracked_pod.key] and _is_put_back(pod):
            return admitted_pod
        if block_reason := self._earlier_replica_block(pod):  # no hook sees a pod before its turn
            self._block_pod(tracked_pod, block_reason)
            return None
        if isinstance(hook_result := self.hooks.admit(admitted_pod), BlockReason):
            tracked_pod.block(hook_result)
            self._hook_blocked_pods[tracked_pod] = None
            return None
        return hook_result

    def _block_pod(self, tracked_pod: TrackedPod, block_reason: BlockReason) -> None:
        """Keep a pod from being created, and remember when to retry it."""
        tracked_pod.block(block_reason)
        if block_reason.code == BlockCode.EARLIER_REPLICA:
            self._waiting_replicas[tracked_pod.key] = tracked_pod
        elif block_reason.code == BlockCode.QUOTA:
            self._over_quota_pods.setdefault(tracked_pod.key[0], []).append(tracked_pod)
            if tracked_pod.origin is PodOrigin.NEW:
                self._quota_delay_reasons.setdefault(tracked_pod.workload, block_reason.text)

    def _reject_pod(self, tracked_pod: TrackedPod, pod: Pod, admission_rejection: AdmissionRejection) -> None:
        """Record that the API server rejects a pod. It is not retried."""
        reason = refusal_reason(admission_rejection)
        tracked_pod.violations = admission_rejection.violations
        is_replacement = self._api_state.uncreated_pods[tracked_pod.key]
        if is_replacement or admission_rejection.pod is not None:  # the input itself is valid
            tracked_pod.blocked = reason
            return
        tracked_pod.outcome = Outcome.INVALID
        tracked_pod.message = admission_rejection.explained
        tracked_pod.invalid_field = admission_rejection.errors[0].path
        stage = Stage.APPLY if reason.blocker is None else Stage.CREATE
        tracked_pod.blocked = self._earlier_replica_block(pod) or replace(
            reason,
            stage=stage,
            code=BlockCode.INVALID,
            blocker=reason.blocker or tracked_pod.workload,
            text=tracked_pod.message,
        )

    def on_idle(self) -> bool:
        """Retry the pods that a kubelet, a StatefulSet or a hook holds back. Return whether one was created."""
        self._backed_off_workloads.update(
            pod.workload
            for pod in chain.from_iterable(self._over_quota_pods.values())
            if pod.origin is PodOrigin.NEW and pod.workload.kind in _UNCAPPED_BACKOFF_KINDS
        )
        return self.retry_held_pods()

    def retry_held_pods(self) -> bool:
        """Like `on_idle`, while pods still terminate."""
        rejected_pods = self._rejected_pods
        self._rejected_pods = []
        waiting_pods = [*self._waiting_replicas.values(), *self._take_blocked_by_hook()]
        self._waiting_replicas = {}
        self.create([], [*rejected_pods, *waiting_pods])
        return bool(self.schedulable) or any(tracked_pod.placed for tracked_pod in (*rejected_pods, *waiting_pods))

    def release_held(self) -> None:
        """Create the pods that the hooks' controllers release without waiting for the scheduler."""
        while self._hook_blocked_pods:
            self.hooks.run_until_idle()
            self.create([], hook_blocked_pods := self._take_blocked_by_hook())
            if len(self._hook_blocked_pods) == len(hook_blocked_pods):
                return

    @property
    def had_contention(self) -> bool:
        """Whether a pod had to wait for quota, or for a kubelet to admit it."""
        return bool(self._quota_delay_reasons or self._over_quota_pods or self._quota_freed_by or self._rejected_pods)

    @property
    def notes(self) -> list[str]:
        """Remarks on workloads that a quota delayed only until terminating pods were gone."""
        return [
            f"{workload} is delayed, but not blocked, by {block_reason}: {self._quota_wait_text(workload)}"
            for workload, block_reason in self._quota_delays().items()
            if workload not in self._backed_off_workloads
        ]

    @property
    def quota_backoffs(self) -> dict[WorkloadKey, str]:
        """The reason for each workload that got its pods only after a quota had rejected them for a whole step."""
        return {key: reason for key, reason in self._quota_delays().items() if key in self._backed_off_workloads}

    def _quota_delays(self) -> dict[WorkloadKey, str]:
        blocked_workloads = {pod.workload for pod in chain.from_iterable(self._over_quota_pods.values())}
        return {key: reason for key, reason in self._quota_delay_reasons.items() if key not in blocked_workloads}

    def _quota_wait_text(self, workload: WorkloadKey) -> str:
        owners = list(self._quota_freed_by.get(workload.namespace, ()))
        if owners == [workload] and workload not in self._slow_workloads:
            return "new pods wait until its own old pods have terminated. No action is needed"
        condition = f"pods of {format_names(list(map(str, owners)))} have terminated" if owners else "quota is free"
        return f"new pods wait until {condition}. Raise the quota to avoid the wait"

    def _earlier_replica_block(self, pod: Pod) -> BlockReason | None:
        """Name the pod that must become ready first under `podManagementPolicy: OrderedReady`, if any."""
        first_unready_pod = self._first_unready_replica(pod)
        if first_unready_pod is None or pod_ordinal(first_unready_pod.name) >= pod_ordinal(pod.name):
            return None
        key = pod_key(first_unready_pod)
        wait_text = first_unready_pod.name
        if first_unready_pod.spec.node_name and key not in self._api_state.uncreated_pods:
            wait_text += f", which is {'terminating' if first_unready_pod.is_terminating else 'not ready'}"
        return BlockReason(Stage.CREATE, BlockCode.EARLIER_REPLICA, WorkloadKey("Pod", *key), wait_text)

    def _first_unready_replica(self, pod: Pod) -> Pod | None:
        api_state = self._api_state
        owner = self._ordered_stateful_set(pod)
        if owner is None:
            return None
        if (key := workload_key(owner)) not in self._replica_keys_by_owner:
            pods = api_state.descendant_pods(key)
            replica_keys = [pod_key(pod) for pod in pods if pod_ordinal(pod.name) in desired_ordinals(owner)]
            self._replica_keys_by_owner[key] = deque(sorted(replica_keys, key=lambda k: pod_ordinal(k[1])))
        replicas = self._replica_keys_by_owner[key]
        while replicas:
            first_unready_pod = api_state.pod(replicas[0])
            if first_unready_pod and (
                not api_state.is_available(first_unready_pod) or api_state.is_soaking(first_unready_pod)
            ):
                return first_unready_pod
            replicas.popleft()
        return None

    def _forget_replicas(self, pod: Pod) -> None:
        if self._replica_keys_by_owner and (owner := self._ordered_stateful_set(pod)) is not None:
            self._replica_keys_by_owner.pop(workload_key(owner), None)

    def _ordered_stateful_set(self, pod: Pod) -> StatefulSet | None:
        for owner_reference in pod.metadata.owner_references:
            if owner_reference.kind == "StatefulSet" and owner_reference.controller:
                owner = self._api_state.find(StatefulSet, owner_reference.name, pod.namespace)
                return owner if owner is not None and creates_in_order(owner) else None
        return None


def _is_put_back(pod_copy: Pod) -> bool:
    """Return whether a copy is the same pod, put back by a transaction. Only those have a creation time."""
    return bool(pod_copy.metadata.creation_timestamp)


def is_only_stored(api_state: ApiState, pod: Pod) -> bool:
    """Return whether a pod counts for count/pods alone: its node has failed in this question, so nothing removes it.

    A node that is down in the input may yet return or be deleted, so `PodAccount` has its pods tried both ways.
    """
    if pod.metadata.deletion_timestamp != OVERDUE_TIMESTAMP or is_stand_in(pod):
        return False
    loaded_node = api_state.loaded.find(Node, pod.spec.node_name)
    return loaded_node is None or not loaded_node.is_down


def uses_quota(pod: Pod) -> bool:
    """Follow upstream QuotaV1Pod: finished pods and pods past their grace period do not count."""
    return not pod.is_terminal and pod.metadata.deletion_timestamp != OVERDUE_TIMESTAMP
