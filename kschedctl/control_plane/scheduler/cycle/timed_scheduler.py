"""A scheduler that times its attempts, plugins and extenders."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.cycle.post_filter import PREEMPTION_PLUGIN
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCall, HttpReply, Transport
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.timings import Timings, timed_registry

_RESULT_LABELS: Final = {
    Outcome.SCHEDULED: "scheduled",
    Outcome.UNSCHEDULABLE: "unschedulable",
    Outcome.ERROR: "error",
}
"""The `result` label in kube-scheduler's metrics. Other outcomes do not count as attempts."""


class TimedScheduler(Scheduler):
    """A `Scheduler` that records durations in `timings`."""

    def __init__(
        self,
        configuration: SchedulerConfiguration,
        options: SchedulingOptions,
        transport: Transport | None,
        timings: Timings,
    ) -> None:
        timed_configuration = replace(configuration, registry=timed_registry(configuration.registry, timings))
        timed_transport = None if transport is None else TimedTransport(transport, timings)
        super().__init__(timed_configuration, options, timed_transport)
        # Expose the untimed originals, which derived sessions copy and wrap themselves.
        self.configuration = configuration
        self.transport = transport
        self._timings = timings
        preempt = timings.wrap("PostFilter", PREEMPTION_PLUGIN, self._policy.preempt)
        self._policy = replace(self._policy, preempt=preempt)

    def decide(self, pod: PodRecord, cluster: ClusterState, **kwargs: Any) -> Decision:
        """Decide for a pod and record the duration."""
        start_time = self._timings.now()
        decision = super().decide(pod, cluster, **kwargs)
        return self._record_attempt(decision, start_time)

    def schedule_group_member(self, pod: PodRecord, cluster: ClusterState, **kwargs: Any) -> Decision:
        """Decide for a group member and record the duration."""
        start_time = self._timings.now()
        decision = super().schedule_group_member(pod, cluster, **kwargs)
        return self._record_attempt(decision, start_time)

    def _record_attempt(self, decision: Decision, start_time: float) -> Decision:
        result_label = _RESULT_LABELS.get(decision.outcome)
        if result_label is not None and decision.framework is not None:
            profile = decision.framework.profile.scheduler_name
            self._timings.record_attempt(profile, result_label, self._timings.now() - start_time)
        return decision


class TimedTransport:
    """A transport wrapper that times each extender by URL."""

    def __init__(self, wrapped_transport: Transport, timings: Timings) -> None:
        self._wrapped_transport = wrapped_transport
        self._timings = timings

    def send(self, call: ExtenderCall) -> HttpReply:
        """Send a request and record its duration.

        Raises:
            CallError: The call failed.
        """
        extension_point = f"Extender{str(call.verb).capitalize()}"
        return self._timings.wrap(extension_point, call.extender.url_prefix, self._wrapped_transport.send)(call)
