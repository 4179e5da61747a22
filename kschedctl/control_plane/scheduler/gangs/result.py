"""Intermediate results of a pod group cycle."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.fit_error import fit_error_message
from kschedctl.control_plane.scheduler.framework.placement import Placement
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.status import GroupStatus


class MemberAttempt(Struct, frozen=True, eq=False):
    """The attempt to schedule one member within one placement.

    Attributes:
        decision: The member's decision.
        placed_row: The row on which later members see it, if any.
        preempts: Whether it needs its own preemption to fit there.
        reserve_rejection: The status with which Reserve rejected the selected node.
        permit_wait_reason: Why it waits at Permit, or an empty string.
        inspected: The result of `GroupContext.inspect` for an unschedulable member.
    """

    decision: Decision
    placed_row: int | None = None
    preempts: bool = False
    reserve_rejection: Status | None = None
    permit_wait_reason: str = ""
    inspected: Any = None

    @property
    def pod(self) -> PodRecord:
        """The member pod."""
        return self.decision.pod

    @property
    def fits(self) -> bool:
        """Whether it was placed without preemption."""
        return self.placed_row is not None and not self.preempts

    @property
    def code(self) -> Code:
        """The member's own status code."""
        if self.fits:
            return Code.SUCCESS
        if self.reserve_rejection is not None:
            return Code.ERROR if self.reserve_rejection.code is Code.ERROR else Code.UNSCHEDULABLE
        return Code.ERROR if self.decision.outcome is Outcome.ERROR else Code.UNSCHEDULABLE

    @property
    def message(self) -> str:
        """The member's own failure message."""
        if self.reserve_rejection is None:
            return self.decision.event or self.decision.message
        if self.reserve_rejection.code is Code.ERROR:
            return self.reserve_rejection.message
        return fit_error_message(1, dict.fromkeys(self.reserve_rejection.reasons, 1))


class PlacementResult(Struct, frozen=True, eq=False):
    """The result of trying one placement.

    Attributes:
        placement: The nodes.
        feasible: Whether the group fits.
        message: The group's status message for this placement.
        scores: Weighted scores by plugin. None if only one placement was feasible.
        total: The sum of the scores.
    """

    placement: Placement
    feasible: bool
    message: str
    scores: Mapping[str, int] | None = None
    total: int | None = None


class GroupResult(Struct, eq=False):
    """The result of trying to place one group.

    Attributes:
        group: The group.
        status: The group's status.
        attempts: The evaluated members, in order. Later members may be missing.
        waits_for_preemption: Whether it fits once its members' victims have terminated.
        any_placed: Whether any member was assigned a node in this cycle.
        chosen_placement: The selected placement, if placements were tried and one was feasible.
        placements: The placements that were tried.
    """

    group: QueuedGroup
    status: GroupStatus
    attempts: list[MemberAttempt] = field(default_factory=list)
    waits_for_preemption: bool = False
    any_placed: bool = False
    chosen_placement: Placement | None = None
    placements: list[PlacementResult] = field(default_factory=list)

    @property
    def feasible(self) -> bool:
        """Whether the group can be placed here, either immediately or after its members preempt other pods."""
        return self.status.succeeded or self.waits_for_preemption

    @property
    def assigned(self) -> list[MemberAttempt]:
        """The members that were assigned a node, in order."""
        return [attempt for attempt in self.attempts if attempt.placed_row is not None]

    def attempt_at(self, index: int) -> MemberAttempt | None:
        """Return the attempt of the group's member at `index`, or None if it was not evaluated."""
        return self.attempts[index] if index < len(self.attempts) else None
