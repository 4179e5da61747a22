"""What a scheduler that is not simulated has recorded about a pod."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.causes.base import BlockCause, FixOrder, Remark
from kschedctl.objects.pod import Pod
from kschedctl.products.autoscaler_events import AUTOSCALER_COMPONENTS
from kschedctl.scheduler.framework.recorded_message import recorded_scheduler_message
from kschedctl.simulation.records import Records
from kschedctl.simulation.stages import BlockCode
from kschedctl.sources.evidence import bounded


class SchedulerRefuses(BlockCause, frozen=True, kw_only=True):
    """The pod's own scheduler runs, and has rejected it. The `message` is empty in a redacted snapshot."""

    code: str = BlockCode.OTHER_SCHEDULER.value
    field: str = "spec.schedulerName"
    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.CANDIDATES_THEN_HINT
    scheduler: str
    message: str

    @property
    def precise_code(self) -> str:
        """See `BlockCause.precise_code`."""
        return "SchedulerRefuses"

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"its scheduler {self.scheduler} has rejected the pod"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        if self.message:
            yield Remark(self.code, f"it says: {self.message}")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return (
            f"Resolve what {self.scheduler} recorded. If it is based on kube-scheduler, pass its configuration with "
            "--scheduler-config"
        )


def scheduler_refusal(records: Records, pod: Pod) -> SchedulerRefuses | None:
    """Return the verdict on a pending pod. A scheduler may report under another name than the pod's schedulerName."""
    loaded = records.store.pod((pod.namespace, pod.name))
    if loaded is None or loaded.spec.node_name or loaded.spec.scheduler_name != pod.spec.scheduler_name:
        return None
    name = pod.spec.scheduler_name
    messages = [
        event.message
        for event in records.events_of(loaded)
        if event.component not in AUTOSCALER_COMPONENTS
        and (event.reason == "FailedScheduling" or (event.is_warning and event.component == name))
    ]
    if condition_message := recorded_scheduler_message(loaded):
        messages.append(bounded(condition_message))
    return SchedulerRefuses(scheduler=name, message=messages[0]) if messages else None
