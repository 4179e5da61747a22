"""The causes that keep existing pods from the scheduler."""

from __future__ import annotations

from kschedctl.causes.filter_wording import STEP_BY_OUTCOME, kueue_next_step
from kschedctl.causes.stages.base import StageCause


class QueueHolds(StageCause, frozen=True, kw_only=True):
    """Kueue does not admit the workload."""

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return self.reason.next_step or kueue_next_step(self.code)


class SchedulingGated(StageCause, frozen=True, kw_only=True):
    """A controller has yet to remove a scheduling gate."""

    usual_hint = STEP_BY_OUTCOME["Gated"]
    field: str = "spec.schedulingGates"


class OtherScheduler(StageCause, frozen=True, kw_only=True):
    """No profile has the pods' schedulerName."""

    usual_hint = STEP_BY_OUTCOME["NoProfile"]
    field: str = "spec.schedulerName"
