"""Admission and hooks for pods that are evaluated outside a simulation: candidates, copies and trials of fixes."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.registry import hook_controllers
from kschedctl.simulation.pods.tracked_pod import BlockedDecision, TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockReason, Stage

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.simulation.workloads.pod_hooks import PodHooks


class NewPods:
    """Passes new pods through the controllers' hooks, as `PodCreation` does in a simulation.

    The controllers see the session's objects and bound pods, and the earlier pods of this instance. What they
    write is discarded. Pods that no hook selects cost nothing. See `Controller.begin_trial` for `max_copies`.
    """

    def __init__(self, session: Session, max_copies: int = 0) -> None:
        self._session = session
        self._controllers = hook_controllers()
        self._max_copies = max_copies
        self._tracked_pods: dict[tuple[str, str], TrackedPod] = {}

    @cached_property
    def _api_state(self) -> ApiState:
        from kschedctl.simulation.state.api_state import ApiState

        api_state = ApiState.of_cache(self._session.cluster)
        api_state.session = self._session
        api_state.autoscaling = self._session.autoscaling
        return api_state

    @cached_property
    def controllers(self) -> list[Controller]:
        """The controllers that have hooks, with what they have decided so far."""
        controllers = [controller_type() for controller_type in self._controllers]
        for controller in controllers:
            controller.begin_trial(self._max_copies)
            controller.reconcile(self._api_state)
        return controllers

    @cached_property
    def _pod_hooks(self) -> PodHooks:
        from kschedctl.simulation.workloads.pod_hooks import PodHooks

        return PodHooks(self._api_state, self.controllers)

    def selects(self, pod: AdmittedPod) -> bool:
        """Return whether a hook applies to a pod. Shortcuts that treat its copies alike must then fall back."""
        objects = self._session.cluster.objects
        return any(controller.selects_in(pod.metadata, objects) for controller in self._controllers)

    def enter(self, pods: Sequence[Pod]) -> list[PodRecord | AdmissionRejection | BlockedDecision]:
        """Admit pods that are created together, and add them to the pod table, unbound.

        Pods that a controller preempts for them leave their nodes, so call this in a fork.
        """
        candidates = [self._session.add_candidate(pod) for pod in pods]
        results = iter(self.admit([candidate for candidate in candidates if isinstance(candidate, PodRecord)]))
        cluster = self._session.cluster
        for eviction in self._api_state.evictions if self._tracked_pods else ():
            if cluster.pods.node[eviction.record.id] >= 0:
                cluster.remove(eviction.record.id)
        return [next(results) if isinstance(candidate, PodRecord) else candidate for candidate in candidates]

    def admit(self, pod_records: Sequence[PodRecord]) -> list[PodRecord | BlockedDecision]:
        """Pass unbound pods that are created together through the hooks. A changed pod gets a new record."""
        results: list[PodRecord | BlockedDecision] = list(pod_records)
        if not self._controllers:
            return results
        waiting_indexes = [index for index, pod_record in enumerate(pod_records) if self.selects(pod_record.pod)]
        for index in waiting_indexes:
            tracked_pod = self._api_state.track(to_api_pod(pod_records[index].pod))
            self._tracked_pods[tracked_pod.key] = tracked_pod
        while waiting_indexes:
            for index in waiting_indexes:
                results[index] = self._run_admission_hooks(pod_records[index])
            if blocked_indexes := [index for index in waiting_indexes if isinstance(results[index], BlockedDecision)]:
                self._pod_hooks.run_until_idle()
                for index in blocked_indexes:
                    results[index] = self._run_admission_hooks(pod_records[index])
            blocked_indexes = [index for index in blocked_indexes if isinstance(results[index], BlockedDecision)]
            waiting_indexes = blocked_indexes if len(blocked_indexes) < len(waiting_indexes) else []
        return results

    def bind(self, pod_record: PodRecord, node: str) -> None:
        """Let the controllers see that a pod was scheduled."""
        if (tracked_pod := self._tracked_pods.get((pod_record.namespace, pod_record.name))) is not None:
            self._api_state.bind(tracked_pod, pod_record, node)

    def _run_admission_hooks(self, pod_record: PodRecord) -> PodRecord | BlockedDecision:
        cluster = self._session.cluster
        tracked_pod = self._tracked_pods[pod_record.namespace, pod_record.name]
        hook_result = self._pod_hooks.admit(pod_record.pod)
        if isinstance(hook_result, BlockReason):
            tracked_pod.block(hook_result)
            outcome = Outcome.GATED if hook_result.stage is Stage.HOLD else Outcome.NOT_CREATED
            return BlockedDecision(pod_record, cluster, outcome, hook_result.message, reason=hook_result)
        tracked_pod.unblock()
        del self._api_state.uncreated_pods[tracked_pod.key]
        tracked_pod.record = pod_record if hook_result is pod_record.pod else cluster.add_pod(hook_result)
        return tracked_pod.record
