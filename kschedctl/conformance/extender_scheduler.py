"""Replay of scenarios with extenders. Each cycle runs twice, as it did during recording.

The recorded calls come from the real cycle, and the recorded results from a second pass over all nodes.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from kschedctl.conformance.scripted_extender import ScriptedExtender
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderVerb
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration

_REAL_CYCLE_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM, preemption=False)


class ExtenderScheduler(Scheduler):
    """A scheduler that reproduces the real cycle's extender calls and then decides by the golden rules.

    Args:
        configuration: A configuration with extenders.
        real_cycle_configuration: The same configuration, set to score every node.
        options: The options of the golden files.
        scripted_extender: Answers the calls and logs those that the recordings contain.
    """

    def __init__(
        self,
        configuration: SchedulerConfiguration,
        real_cycle_configuration: SchedulerConfiguration,
        options: SchedulingOptions,
        scripted_extender: ScriptedExtender,
    ) -> None:
        super().__init__(configuration, replace(options, reuse=False), transport=scripted_extender)
        self._scripted_extender = scripted_extender
        self._real_cycle_scheduler = Scheduler(
            real_cycle_configuration, _REAL_CYCLE_OPTIONS, transport=scripted_extender
        )

    def decide(self, pod: PodRecord, cluster: ClusterState, **decide_options: Any) -> Decision:
        """Run both passes, keeping the search start index from the real cycle."""
        with self._scripted_extender.logging_verbs(ExtenderVerb.FILTER, ExtenderVerb.PRIORITIZE):
            self._real_cycle_scheduler.decide(pod, cluster, **decide_options)
        saved_next_start = cluster.next_start
        with self._scripted_extender.logging_verbs(ExtenderVerb.PREEMPT):
            decision = super().decide(pod, cluster, **decide_options)
        cluster.next_start = saved_next_start
        return decision

    def bind(self, decision: Decision) -> str | None:
        """Bind through the first extender that has a bind verb. Return its error, or None on success."""
        assert decision.selected_node is not None
        for extender_client in self.extenders.interested_clients(decision.pod.pod):
            if extender_client.extender.bind_verb:
                bind_error = self._scripted_extender.bind(
                    extender_client.extender, decision.pod.full_name, decision.selected_node
                )
                if bind_error is None or not extender_client.extender.ignorable:
                    return bind_error
        return None
