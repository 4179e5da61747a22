"""The causes that keep existing pods from the scheduler."""

from __future__ import annotations

from kschedctl.causes.stages.base import StageCause
from kschedctl.objects.phrases import format_names
from kschedctl.objects.wording import Wording, describe_command, quotation


class QueueHolds(StageCause, frozen=True, kw_only=True):
    """Kueue does not admit the workload."""

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        reason = self.reason.text
        evidence: tuple[str, ...] = ()
        if ":" in reason:  # it quotes the status of a Workload
            evidence = quotation("Its status says", reason)
            reason = "Kueue has not admitted it"
        command = describe_command("workloads.kueue.x-k8s.io", self.workload.namespace)
        return Wording(reason, evidence, "Read the conditions of its Workload", (command,))


class SchedulingGated(StageCause, frozen=True, kw_only=True):
    """A controller has yet to remove a scheduling gate."""

    field: str = "spec.schedulingGates"

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        names = [gate.name for gate in self.pod.spec.scheduling_gates] if self.pod else []
        gates = (
            f"the scheduling {'gates' if names[1:] else 'gate'} {format_names(names, 2)}"
            if names
            else "a scheduling gate"
        )
        return Wording(
            f"it has {gates}, which no controller has removed",
            ("kube-scheduler ignores a pod until its spec.schedulingGates is empty.",),
            "Check that the controller which owns the gate runs, and read in its logs what it waits for",
        )


class OtherScheduler(StageCause, frozen=True, kw_only=True):
    """No profile has the pods' schedulerName."""

    field: str = "spec.schedulerName"

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        name = f"the scheduler {self.pod.spec.scheduler_name}" if self.pod else "another scheduler"
        return Wording(
            f"its schedulerName asks for {name}, not for default-scheduler",
            ("Unless that scheduler runs in the cluster, the pod stays Pending without any Event.",),
            "Check that it runs, or remove spec.schedulerName. If it is based on kube-scheduler, pass its "
            "configuration with --scheduler-config",
        )
