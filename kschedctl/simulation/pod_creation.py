"""The steps between requesting a pod and scheduling it: admission, StatefulSet order, hooks, quota and the kubelet."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.limit_range import apply_limit_ranges, limit_range_problems
from kschedctl.admission.readmission import readmit
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.api_state import OVERDUE_TIMESTAMP, ApiState
from kschedctl.simulation.kubelet import is_retried_after_rejection
from kschedctl.simulation.pod_hooks import PodHooks
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.replacement_pods import controller_template_spec
from kschedctl.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal


class PodCreation:
    """Creates requested pods, and retries the blocked ones as their controllers would.

    Args:
        api_state: Holds the requests.
        session: The scheduler's cache.
        start: Starts a pod on the node in its `spec.nodeName`.

    Attributes:
        schedulable: The created pods that have not entered the scheduling queue yet.
        hooks: The controllers that may change, refuse or hold a pod.
    """

    def __init__(
        self, api_state: ApiState, session: Session, start: Callable[[TrackedPod, PodRecord], None]
    ) -> None:
        self._api_state, self._session, self._start_on_node = api_state, session, start
        self.schedulable: list[TrackedPod] = []
        self.hooks = PodHooks(api_state)
        self._blocked_by_hook: dict[TrackedPod, None] = {}
        self._over_quota: dict[str, list[TrackedPod]] = {}
        self._delayed: dict[WorkloadKey, str] = {}
        self._quota_freed_by: dict[str, dict[WorkloadKey, None]] = {}
        """For each namespace, the workloads whose pods terminated while others waited for quota."""
        self._rejected: list[TrackedPod] = []
        self._waiting_replicas: dict[Key, TrackedPod] = {}
        self._replicas: dict[WorkloadKey, deque[Key]] = {}
        """For each ordered StatefulSet, its pods by ordinal, starting with the first that may not be ready."""

    def on_write(self, old: Pod | None, new: Pod | None, pending: PodRecord | None) -> list[TrackedPod]:
        """Update quota usage for a changed or deleted pod, and return the requests that are worth retrying."""
        pod, quotas, admit = old or new, self._session.quotas, self._session.admission.admit_existing
        if pod is None:
            return []
        if quotas.quotas_in(pod.namespace):
            if old is not None and uses_quota(old):
                quotas.charge(admit(old) if pending is None else pending.pod, -1)
            if new is not None and uses_quota(new):
                quotas.charge(admit(new))
            if new is None:
                quotas.objects.release(pod)
                if pod.namespace in self._over_quota:
                    self._quota_freed_by.setdefault(pod.namespace, {})[self._api_state.workload_of(pod)] = (
                        None
                    )
        self._forget_replicas(pod)
        held = self._take_blocked_by_hook() if new is None else ()
        return [*self._over_quota.pop(pod.namespace, ()), *held, *self.next_replica(pod)]

    def _take_blocked_by_hook(self) -> list[TrackedPod]:
        tasks, self._blocked_by_hook = list(self._blocked_by_hook), {}
        return tasks

    def next_replica(self, pod: Pod) -> list[TrackedPod]:
        """Return the waiting pod of the same StatefulSet whose turn it is, if any."""
        first = self._first_unready(pod) if self._waiting_replicas else None
        tracked_pod = None if first is None else self._waiting_replicas.pop(pod_key(first), None)
        return [] if tracked_pod is None else [tracked_pod]

    def create(self, new_pods: list[TrackedPod], retried: Iterable[TrackedPod] = ()) -> None:
        """Create as many of the requested pods as possible, in order."""
        for tracked_pod in new_pods if self._replicas else ():
            self._forget_replicas(tracked_pod.pod)
        for tracked_pod in dict.fromkeys([*new_pods, *retried]):
            if self._api_state.tracked_by_key.get(tracked_pod.key) is not tracked_pod and tracked_pod.key[1]:
                continue  # deleted in the meantime
            if tracked_pod.key in self._api_state.uncreated_pods:
                self._create(tracked_pod)
            elif not tracked_pod.placed:
                self.schedulable.append(tracked_pod)

    def _create(self, tracked_pod: TrackedPod) -> None:
        api_state, session, record = self._api_state, self._session, tracked_pod.record
        pod = api_state.pod(tracked_pod.key)
        assert pod is not None
        if record is None:
            admitted = self._admit(pod, copied=api_state.uncreated_pods[tracked_pod.key])
            if isinstance(admitted, AdmissionRejection):
                self._reject(tracked_pod, pod, admitted)
                return
            if (hooked := self._run_hooks(tracked_pod, pod, admitted)) is None:
                return
            record = tracked_pod.record = session.cluster.add_pending(hooked)
            if pod.spec.node_name and api_state.uncreated_pods[tracked_pod.key] and api_state.evictions:
                self._rejected.append(
                    tracked_pod
                )  # let the preemptor bind first, or the two would alternate forever
                return
        tracked_pod.unblock()
        if reason := (
            self._earlier_replica(pod)
            or session.quotas.block_reason(record.pod)
            or session.quotas.admit_objects(record.pod, session.admission.context)
        ):
            self._block(tracked_pod, reason)
            return
        tracked_pod.kubelet_rejection = (
            session.kubelet.rejection(record, session.cluster) if pod.spec.node_name else None
        )
        if tracked_pod.kubelet_rejection is not None:
            tracked_pod.message = str(tracked_pod.kubelet_rejection)
            self._rejected += [tracked_pod] if is_retried_after_rejection(pod) else []
            return
        del api_state.uncreated_pods[tracked_pod.key]
        session.quotas.charge(record.pod)
        if pod.spec.pod_group:
            GroupMembers.for_cluster(session.cluster).add_queued_pod(record)
        if pod.spec.node_name:
            self._start_on_node(tracked_pod, record)
        else:
            self.schedulable.append(tracked_pod)

    def _run_hooks(self, task: TrackedPod, pod: Pod, admitted: AdmittedPod) -> AdmittedPod | None:
        """Return the pod with the hooks' changes, or None if it is blocked."""
        if not self.hooks.selects(admitted) or (
            self._api_state.uncreated_pods[task.key] and _is_put_back(pod)
        ):
            return admitted
        if reason := self._earlier_replica(pod):  # no hook sees a pod before its turn
            self._block(task, reason)
            return None
        if isinstance(result := self.hooks.admit(admitted), BlockReason):
            task.block(result)
            self._blocked_by_hook[task] = None
            return None
        return result

    def _block(self, task: TrackedPod, reason: BlockReason) -> None:
        """Keep a pod from being created, and remember when to retry it."""
        task.block(reason)
        if reason.code == BlockCode.EARLIER_REPLICA:
            self._waiting_replicas[task.key] = task
        elif reason.code == BlockCode.QUOTA:
            self._over_quota.setdefault(task.key[0], []).append(task)
            if task.origin is PodOrigin.NEW:
                self._delayed.setdefault(task.workload, reason.text)

    def _reject(self, task: TrackedPod, pod: Pod, invalid: AdmissionRejection) -> None:
        """Record that the API server rejects a pod. It is not retried."""
        policy = _rejecting_object(pod, invalid, self._session.admission.context)
        if self._api_state.uncreated_pods[task.key]:  # a copy, so the input itself is valid
            text = f"admission, which now rejects its spec ({invalid})"
            task.blocked = BlockReason(Stage.CREATE, BlockCode.ADMISSION, policy, text)
            return
        task.outcome, task.message, task.invalid_field = Outcome.INVALID, str(invalid), invalid.errors[0].path
        stage = Stage.APPLY if policy is None else Stage.CREATE
        task.blocked = self._earlier_replica(pod) or BlockReason(
            stage, BlockCode.INVALID, policy or task.workload, task.message
        )

    def _admit(self, pod: Pod, *, copied: bool) -> AdmittedPod | AdmissionRejection:
        session = self._session
        is_new_copy = copied and not _is_put_back(pod)
        new = (
            readmit(pod, controller_template_spec(pod, self._api_state.find), session.admission.context)
            if is_new_copy
            else pod
        )
        return new if isinstance(new, AdmissionRejection) else session.admit(new, existing=copied)

    def on_idle(self) -> bool:
        """Retry the pods that a kubelet, a StatefulSet or a hook holds back. Return whether one was created."""
        rejected, self._rejected = self._rejected, []
        waiting, self._waiting_replicas = (
            [*self._waiting_replicas.values(), *self._take_blocked_by_hook()],
            {},
        )
        self.create([], [*rejected, *waiting])
        return bool(self.schedulable) or any(tracked_pod.placed for tracked_pod in (*rejected, *waiting))

    def release_held(self) -> None:
        """Create the pods that the hooks' controllers release without waiting for the scheduler."""
        while self._blocked_by_hook:
            self.hooks.run_until_idle()
            self.create([], tasks := self._take_blocked_by_hook())
            if len(self._blocked_by_hook) == len(tasks):
                return

    @property
    def notes(self) -> list[str]:
        """Remarks on workloads that a quota delayed but did not block."""
        blocked = {
            tracked_pod.workload for tracked_pods in self._over_quota.values() for tracked_pod in tracked_pods
        }
        return [
            f"{workload} is delayed, but not blocked, by {reason}: {self._quota_wait_text(workload)}"
            for workload, reason in self._delayed.items()
            if workload not in blocked
        ]

    def _quota_wait_text(self, workload: WorkloadKey) -> str:
        owners = list(self._quota_freed_by.get(workload.namespace, ()))
        if owners == [workload]:
            return "new pods wait until its own old pods have terminated. No action is needed"
        pods = (
            f"pods of {format_names(list(map(str, owners)))} have terminated" if owners else "quota is free"
        )
        return f"new pods wait until {pods}. Raise the quota to avoid the wait"

    def _earlier_replica(self, pod: Pod) -> BlockReason | None:
        """Name the pod that must become ready first under `podManagementPolicy: OrderedReady`, if any."""
        first = self._first_unready(pod)
        if first is None or pod_ordinal(first.name) >= pod_ordinal(pod.name):
            return None
        key, text = pod_key(first), first.name
        if first.spec.node_name and key not in self._api_state.uncreated_pods:
            text += f", which is {'terminating' if first.is_terminating else 'not ready'}"
        return BlockReason(Stage.CREATE, BlockCode.EARLIER_REPLICA, WorkloadKey("Pod", *key), text)

    def _first_unready(self, pod: Pod) -> Pod | None:
        api_state, owner = self._api_state, self._ordered_stateful_set(pod)
        if owner is None:
            return None
        if (key := workload_key(owner)) not in self._replicas:
            keys = [
                pod_key(p)
                for p in api_state.descendant_pods(key)
                if pod_ordinal(p.name) in desired_ordinals(owner)
            ]
            self._replicas[key] = deque(sorted(keys, key=lambda k: pod_ordinal(k[1])))
        replicas = self._replicas[key]
        while replicas:
            first = api_state.pod(replicas[0])
            if first and (
                replicas[0] in api_state.uncreated_pods or not (first.spec.node_name and is_ready(first))
            ):
                return first
            replicas.popleft()
        return None

    def _forget_replicas(self, pod: Pod) -> None:
        if self._replicas and (owner := self._ordered_stateful_set(pod)) is not None:
            self._replicas.pop(workload_key(owner), None)

    def _ordered_stateful_set(self, pod: Pod) -> StatefulSet | None:
        for reference in pod.metadata.owner_references:
            if reference.kind == "StatefulSet" and reference.controller:
                owner = self._api_state.find(StatefulSet, reference.name, pod.namespace)
                return owner if owner is not None and creates_in_order(owner) else None
        return None


def _is_put_back(copy: Pod) -> bool:
    """Return whether a copy is the same pod, put back by a transaction. Only those have a creation time."""
    return bool(copy.metadata.creation_timestamp)


def _rejecting_object(pod: Pod, invalid: AdmissionRejection, context: AdmissionContext) -> WorkloadKey | None:
    """Return the class or LimitRange because of which admission rejects a pod, or None if validation does."""
    path, ranges = invalid.errors[0].path, context.limit_ranges.get(pod.namespace, ())
    if path == "spec.priorityClassName":
        return WorkloadKey("PriorityClass", "", pod.spec.priority_class_name)
    if path == "spec.runtimeClassName":
        return WorkloadKey("RuntimeClass", "", pod.spec.runtime_class_name or "")
    if path or not ranges:
        return None
    spec = apply_limit_ranges(default_pod_spec(pod.spec), ranges)
    violated = next((r for r in ranges if limit_range_problems(spec, [r])), ranges[0])
    return WorkloadKey("LimitRange", pod.namespace, violated.name)


def uses_quota(pod: Pod) -> bool:
    """Follow upstream QuotaV1Pod: finished pods and pods past their grace period do not count."""
    return not pod.is_terminal and pod.metadata.deletion_timestamp != OVERDUE_TIMESTAMP
