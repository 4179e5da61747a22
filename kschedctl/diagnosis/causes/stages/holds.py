"""The causes for pods that kube-scheduler does not even try to schedule.

For example, a pod with a scheduling gate stays Pending on an empty cluster until a controller removes the gate.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.objects.patches.json_patch import remove_op
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names
from kschedctl.whatif.template_proposals import template_proposals

_HOW_TO_SIMULATE: Final = "If it is based on kube-scheduler, pass its configuration with --scheduler-config"


class QueueHolds(StageCause, frozen=True, kw_only=True):
    """Kueue does not admit the workload."""

    def own_words(self) -> Wording:
        """Use the component's text as the reason, and point the user to the Workload."""
        from kschedctl.control_plane.kueue.wording import (
            unexplained_wait_wording,  # Only a cluster with Kueue needs that package.
        )

        return unexplained_wait_wording(self.workload.namespace, self.reason.text)


class SchedulingGated(StageCause, frozen=True, kw_only=True):
    """A controller has yet to remove a scheduling gate."""

    field: str = "spec.schedulingGates"

    def own_words(self) -> Wording:
        """Name the pod's gates if the pod is known, and point the user to the controller that owns them."""
        names = [gate.name for gate in self.pod.spec.scheduling_gates] if self.pod else []
        noun = "gates" if len(names) > 1 else "gate"
        gates = f"the scheduling {noun} {format_names(names, 2)}" if names else "a scheduling gate"
        return Wording(
            f"it has {gates}, which no controller has removed",
            ("kube-scheduler ignores a pod until its spec.schedulingGates is empty.",),
            "Check that the controller which owns the gate runs, and read in its logs what it waits for",
        )


class OtherScheduler(StageCause, frozen=True, kw_only=True):
    """No profile has the pods' schedulerName."""

    field: str = "spec.schedulerName"

    def own_words(self) -> Wording:
        """Name the scheduler that the pod asks for, and say how to check or simulate that scheduler."""
        name = f"the scheduler {self.pod.spec.scheduler_name}" if self.pod else "another scheduler"
        removals = template_proposals(
            self.workload,
            "Remove spec.schedulerName",
            "The pods then lose whatever that scheduler does for them, such as starting them together.",
            remove_op("spec", "schedulerName"),
        )
        inspection = f"Check that it runs. {_HOW_TO_SIMULATE}"
        return Wording(
            f"its schedulerName asks for {name}, not for default-scheduler",
            ("Unless that scheduler runs in the cluster, the pod stays Pending without any Event.",),
            f"Check that it runs, or remove spec.schedulerName. {_HOW_TO_SIMULATE}",
            proposals=tuple(replace(removal, other_advice=inspection, is_workaround=True) for removal in removals),
        )
