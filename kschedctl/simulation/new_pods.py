"""Admission and hooks for pods that are evaluated outside a simulation: candidates, copies and trials of fixes."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.queue.timed_changes import to_api_pod
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.registry import hook_controllers
from kschedctl.simulation.pod_hooks import PodHooks
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.tracked_pod import BlockedDecision, TrackedPod


class NewPods:
    """Passes new pods through the controllers' hooks, as `PodCreation` does in a simulation.

    The controllers see the session's objects and bound pods, and the earlier pods of this instance. What they
    write is discarded. Pods that no hook selects cost nothing.
    """

    def __init__(self, session: Session) -> None:
        self._session, self._controllers = session, hook_controllers()
        self._tasks: dict[tuple[str, str], TrackedPod] = {}

    @cached_property
    def _world(self) -> ApiState:
        world = ApiState.of_cache(self._session.cluster)
        world.session = self._session
        return world

    @cached_property
    def _hooks(self) -> PodHooks:
        controllers = [make() for make in self._controllers]
        for controller in controllers:
            controller.reconcile(self._world)
        return PodHooks(self._world, controllers)

    def selects(self, pod: AdmittedPod) -> bool:
        """Return whether a hook applies to a pod. Shortcuts that treat its copies alike must then fall back."""
        return any(controller.selects(pod.metadata) for controller in self._controllers)

    def enter(self, pods: Sequence[Pod]) -> list[PodRecord | AdmissionRejection | BlockedDecision]:
        """Admit pods that are created together, and add them to the pod table, unbound."""
        entered = [self._session.add_candidate(pod) for pod in pods]
        results = iter(self.admit([record for record in entered if isinstance(record, PodRecord)]))
        return [next(results) if isinstance(record, PodRecord) else record for record in entered]

    def admit(self, records: Sequence[PodRecord]) -> list[PodRecord | BlockedDecision]:
        """Pass unbound pods that are created together through the hooks. A changed pod gets a new record."""
        results: list[PodRecord | BlockedDecision] = list(records)
        if not self._controllers:
            return results
        waiting = [index for index, record in enumerate(records) if self.selects(record.pod)]
        for index in waiting:
            task = self._world.track(to_api_pod(records[index].pod))
            self._tasks[task.key] = task
        while waiting:
            for index in waiting:
                results[index] = self._ask(records[index])
            if blocked := [index for index in waiting if isinstance(results[index], BlockedDecision)]:
                self._hooks.run_until_idle()
                for index in blocked:
                    results[index] = self._ask(records[index])
            blocked = [index for index in blocked if isinstance(results[index], BlockedDecision)]
            waiting = blocked if len(blocked) < len(waiting) else []
        return results

    def bind(self, record: PodRecord, node: str) -> None:
        """Let the controllers see that a pod was scheduled."""
        if (task := self._tasks.get((record.namespace, record.name))) is not None:
            self._world.bind(task, record, node)

    def _ask(self, record: PodRecord) -> PodRecord | BlockedDecision:
        cluster, task = self._session.cluster, self._tasks[record.namespace, record.name]
        result = self._hooks.admit(record.pod)
        if isinstance(result, BlockReason):
            task.block(result)
            outcome = Outcome.GATED if result.stage is Stage.HOLD else Outcome.NOT_CREATED
            return BlockedDecision(record, cluster, outcome, result.message, reason=result)
        task.unblock()
        del self._world.uncreated_pods[task.key]
        task.record = record if result is record.pod else cluster.add_pod(result)
        return task.record
