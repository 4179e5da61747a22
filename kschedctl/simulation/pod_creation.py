"""The steps between requesting a pod and scheduling it: admission, StatefulSet order, hooks, quota and the kubelet."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.invalid import Invalid
from kschedctl.admission.limit_range import apply_limit_ranges, limit_range_problems
from kschedctl.admission.readmission import readmit
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.kubelet import is_retried
from kschedctl.simulation.pod_hooks import PodHooks
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import OVERDUE, World
from kschedctl.workloads import WorkloadKey, key_of
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.stateful_set import creates_in_order, ordinal_of, ordinals_of
from kschedctl.workloads.succession import template_of


class PodCreation:
    """Creates requested pods, and retries the blocked ones as their controllers would.

    Args:
        world: Holds the requests.
        session: The scheduler's cache.
        start: Starts a pod on the node in its `spec.nodeName`.

    Attributes:
        schedulable: The created pods that have not entered the scheduling queue yet.
        hooks: The controllers that may change, refuse or hold a pod.
    """

    def __init__(self, world: World, session: Session, start: Callable[[Task, PodRecord], None]) -> None:
        self._world, self._session, self._start = world, session, start
        self.schedulable: list[Task] = []
        self.hooks = PodHooks(world)
        self._blocked_by_hook: dict[Task, None] = {}
        self._over_quota: dict[str, list[Task]] = {}
        self._delayed: dict[WorkloadKey, str] = {}
        self._freed_by: dict[str, dict[WorkloadKey, None]] = {}
        """For each namespace, the workloads whose pods terminated while others waited for quota."""
        self._rejected: list[Task] = []
        self._out_of_turn: dict[Key, Task] = {}
        self._replicas: dict[WorkloadKey, deque[Key]] = {}
        """For each ordered StatefulSet, its pods by ordinal, starting with the first that may not be ready."""

    def on_write(self, old: Pod | None, new: Pod | None, pending: PodRecord | None) -> list[Task]:
        """Update quota usage for a changed or deleted pod, and return the requests that are worth retrying."""
        pod, quotas, admit = old or new, self._session.quotas, self._session.admission.admit_existing
        if pod is None:
            return []
        if quotas.of(pod.namespace):
            if old is not None and uses_quota(old):
                quotas.charge(admit(old) if pending is None else pending.pod, -1)
            if new is not None and uses_quota(new):
                quotas.charge(admit(new))
            if new is None:
                quotas.objects.release(pod)
                if pod.namespace in self._over_quota:
                    self._freed_by.setdefault(pod.namespace, {})[self._world.workload_of(pod)] = None
        self._forget_replicas(pod)
        held = self._take_blocked_by_hook() if new is None else ()
        return [*self._over_quota.pop(pod.namespace, ()), *held, *self.next_replica(pod)]

    def _take_blocked_by_hook(self) -> list[Task]:
        tasks, self._blocked_by_hook = list(self._blocked_by_hook), {}
        return tasks

    def next_replica(self, pod: Pod) -> list[Task]:
        """Return the waiting pod of the same StatefulSet whose turn it is, if any."""
        first = self._first_unready(pod) if self._out_of_turn else None
        task = None if first is None else self._out_of_turn.pop(pod_key(first), None)
        return [] if task is None else [task]

    def create(self, new: list[Task], retried: Iterable[Task] = ()) -> None:
        """Create as many of the requested pods as possible, in order."""
        for task in new if self._replicas else ():
            self._forget_replicas(task.pod)
        for task in dict.fromkeys([*new, *retried]):
            if self._world.task_of.get(task.key) is not task and task.key[1]:
                continue  # deleted in the meantime
            if task.key in self._world.requested:
                self._create(task)
            elif not task.placed:
                self.schedulable.append(task)

    def _create(self, task: Task) -> None:
        world, session, record = self._world, self._session, task.record
        pod = world.pod(task.key)
        assert pod is not None
        if record is None:
            admitted = self._admit(pod, copied=world.requested[task.key])
            if isinstance(admitted, Invalid):
                self._reject(task, pod, admitted)
                return
            if (hooked := self._run_hooks(task, pod, admitted)) is None:
                return
            record = task.record = session.cluster.add_pending(hooked)
            if pod.spec.node_name and world.requested[task.key] and world.evictions:
                self._rejected.append(
                    task
                )  # let the preemptor bind first, or the two would alternate forever
                return
        task.unblock()
        if reason := (
            self._earlier_replica(pod)
            or session.quotas.block_reason(record.pod)
            or session.quotas.admit_objects(record.pod, session.admission.context)
        ):
            self._block(task, reason)
            return
        task.refusal = session.kubelet.refusal(record, session.cluster) if pod.spec.node_name else None
        if task.refusal is not None:
            task.message = str(task.refusal)
            self._rejected += [task] if is_retried(pod) else []
            return
        del world.requested[task.key]
        session.quotas.charge(record.pod)
        if pod.spec.pod_group:
            GroupMembers.of(session.cluster).arrive(record)
        if pod.spec.node_name:
            self._start(task, record)
        else:
            self.schedulable.append(task)

    def _run_hooks(self, task: Task, pod: Pod, admitted: AdmittedPod) -> AdmittedPod | None:
        """Return the pod with the hooks' changes, or None if it is blocked."""
        if not self.hooks.selects(admitted) or (self._world.requested[task.key] and _is_put_back(pod)):
            return admitted
        if reason := self._earlier_replica(pod):  # no hook sees a pod before its turn
            self._block(task, reason)
            return None
        if isinstance(result := self.hooks.admit(admitted), BlockReason):
            task.block(result)
            self._blocked_by_hook[task] = None
            return None
        return result

    def _block(self, task: Task, reason: BlockReason) -> None:
        """Keep a pod from being created, and remember when to retry it."""
        task.block(reason)
        if reason.code == BlockCode.EARLIER_REPLICA:
            self._out_of_turn[task.key] = task
        elif reason.code == BlockCode.QUOTA:
            self._over_quota.setdefault(task.key[0], []).append(task)
            if task.origin is PodOrigin.NEW:
                self._delayed.setdefault(task.workload, reason.text)

    def _reject(self, task: Task, pod: Pod, invalid: Invalid) -> None:
        """Record that the API server rejects a pod. It is not retried."""
        policy = _rejecting_object(pod, invalid, self._session.admission.context)
        if self._world.requested[task.key]:  # a copy, so the input itself is valid
            text = f"admission, which now rejects its spec ({invalid})"
            task.blocked = BlockReason(Stage.CREATE, BlockCode.ADMISSION, policy, text)
            return
        task.outcome, task.message, task.invalid_field = Outcome.INVALID, str(invalid), invalid.errors[0].path
        stage = Stage.APPLY if policy is None else Stage.CREATE
        task.blocked = self._earlier_replica(pod) or BlockReason(
            stage, BlockCode.INVALID, policy or task.workload, task.message
        )

    def _admit(self, pod: Pod, *, copied: bool) -> AdmittedPod | Invalid:
        session = self._session
        is_new_copy = copied and not _is_put_back(pod)
        new = (
            readmit(pod, template_of(pod, self._world.find), session.admission.context)
            if is_new_copy
            else pod
        )
        return new if isinstance(new, Invalid) else session.admit(new, existing=copied)

    def on_idle(self) -> bool:
        """Retry the pods that a kubelet, a StatefulSet or a hook holds back. Return whether one was created."""
        rejected, self._rejected = self._rejected, []
        waiting, self._out_of_turn = [*self._out_of_turn.values(), *self._take_blocked_by_hook()], {}
        self.create([], [*rejected, *waiting])
        return bool(self.schedulable) or any(task.placed for task in (*rejected, *waiting))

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
        blocked = {task.workload for tasks in self._over_quota.values() for task in tasks}
        return [
            f"{workload} is delayed, but not blocked, by {reason}: {self._quota_wait(workload)}"
            for workload, reason in self._delayed.items()
            if workload not in blocked
        ]

    def _quota_wait(self, workload: WorkloadKey) -> str:
        owners = list(self._freed_by.get(workload.namespace, ()))
        if owners == [workload]:
            return "new pods wait until its own old pods have terminated. No action is needed"
        pods = f"pods of {names_text(list(map(str, owners)))} have terminated" if owners else "quota is free"
        return f"new pods wait until {pods}. Raise the quota to avoid the wait"

    def _earlier_replica(self, pod: Pod) -> BlockReason | None:
        """Name the pod that must become ready first under `podManagementPolicy: OrderedReady`, if any."""
        first = self._first_unready(pod)
        if first is None or ordinal_of(first.name) >= ordinal_of(pod.name):
            return None
        key, text = pod_key(first), first.name
        if first.spec.node_name and key not in self._world.requested:
            text += f", which is {'terminating' if first.is_terminating else 'not ready'}"
        return BlockReason(Stage.CREATE, BlockCode.EARLIER_REPLICA, WorkloadKey("Pod", *key), text)

    def _first_unready(self, pod: Pod) -> Pod | None:
        world, owner = self._world, self._ordered_set(pod)
        if owner is None:
            return None
        if (key := key_of(owner)) not in self._replicas:
            keys = [pod_key(p) for p in world.pods_under(key) if ordinal_of(p.name) in ordinals_of(owner)]
            self._replicas[key] = deque(sorted(keys, key=lambda k: ordinal_of(k[1])))
        replicas = self._replicas[key]
        while replicas:
            first = world.pod(replicas[0])
            if first and (replicas[0] in world.requested or not (first.spec.node_name and is_ready(first))):
                return first
            replicas.popleft()
        return None

    def _forget_replicas(self, pod: Pod) -> None:
        if self._replicas and (owner := self._ordered_set(pod)) is not None:
            self._replicas.pop(key_of(owner), None)

    def _ordered_set(self, pod: Pod) -> StatefulSet | None:
        for reference in pod.metadata.owner_references:
            if reference.kind == "StatefulSet" and reference.controller:
                owner = self._world.find(StatefulSet, reference.name, pod.namespace)
                return owner if owner is not None and creates_in_order(owner) else None
        return None


def _is_put_back(copy: Pod) -> bool:
    """Return whether a copy is the same pod, put back by a transaction. Only those have a creation time."""
    return bool(copy.metadata.creation_timestamp)


def _rejecting_object(pod: Pod, invalid: Invalid, context: AdmissionContext) -> WorkloadKey | None:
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
    return not pod.is_terminal and pod.metadata.deletion_timestamp != OVERDUE
