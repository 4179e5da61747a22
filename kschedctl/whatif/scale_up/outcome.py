"""The result of a simulation in which node autoscalers act."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from kschedctl.control_plane.autoscaling.results import NoScaleUpCode, ScaleUp
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.stages import BlockCode
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.trial_record import TrialCause, TrialRecord, causes_of_pods, revision_of


class ScaleUpOutcome(Struct, frozen=True):
    """What autoscalers did, and what became of the pods.

    Attributes:
        scale_up: The new nodes.
        scheduled: The pods that got a node.
        unscheduled: The pods without a node that count for the verdict.
        succeeds: Whether the command's answer is yes.
    """

    scale_up: ScaleUp
    scheduled: Sequence[TrackedPod] = ()
    unscheduled: Sequence[TrackedPod] = ()
    succeeds: bool = True

    @property
    def is_unknown(self) -> bool:
        """Whether it fails only for pods that an autoscaler may add a node for."""
        no_scale_up_reasons = [pod.no_scale_up_reasons for pod in self.unscheduled if pod.no_scale_up_reasons]
        has_unknown_reason = (
            any(reason.code is NoScaleUpCode.UNKNOWN for reason in reasons) for reasons in no_scale_up_reasons
        )
        return not self.succeeds and bool(no_scale_up_reasons) and all(has_unknown_reason)

    @property
    def has_unknown_part(self) -> bool:
        """Whether an autoscaler may add a node for any of the pods that make it fail."""
        reasons = (reason for pod in self.unscheduled for reason in pod.no_scale_up_reasons)
        return not self.succeeds and any(reason.code is NoScaleUpCode.UNKNOWN for reason in reasons)

    @property
    def record(self) -> TrialRecord:
        """What the new nodes do for the workloads that get pods on them, other than DaemonSets."""
        names = {new_node.node.name for new_node in self.scale_up.nodes}
        hosted = [pod for pod in self.scheduled if pod.node in names and pod.workload.kind != "DaemonSet"]
        workloads = {pod.workload for pod in hosted}
        return TrialRecord(
            frozenset(TrialCause(pod.workload, revision_of(pod), BlockCode.UNSCHEDULABLE.value) for pod in hosted),
            causes_of_pods(pod for pod in self.unscheduled if pod.workload in workloads),
        )

    @classmethod
    def from_simulation(cls, simulation_result: SimulationResult) -> ScaleUpOutcome:
        """Read a settled simulation."""
        scheduled_pods = [tracked_pod for tracked_pod in simulation_result.tasks if tracked_pod.placed]
        unscheduled_pods = simulation_result.unscheduled
        return cls(simulation_result.api_state.scale_up, scheduled_pods, unscheduled_pods, simulation_result.succeeds)


Rerun = Callable[[AutoscalingSettings], ScaleUpOutcome]
"""Repeats a simulation from its start with other settings, so that rollouts and drains can get further."""
