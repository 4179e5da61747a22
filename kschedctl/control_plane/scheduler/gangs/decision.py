"""The outcome of a pod group cycle for the group and each member."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from enum import StrEnum

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.result import MemberAttempt, PlacementResult
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import GangScheduling


class GroupOutcome(StrEnum):
    """The outcome of a pod group's scheduling cycle."""

    SCHEDULED = "Scheduled"
    UNSCHEDULABLE = "Unschedulable"
    WAITING = "WaitingForPreemption"
    """The group can be scheduled once its preemption victims terminate."""
    ERROR = "Error"
    GATED = "Gated"
    """No cycle ran, because PreEnqueue rejected the group or one of its members."""


class MemberDecision(Struct, frozen=True, eq=False):
    """The outcome for one member.

    Attributes:
        pod: The member.
        attempt: Its evaluation, or None if it was not evaluated.
        selected_row: The row that it is bound to, if any.
        message: The failure message. Empty for a bound member.
        is_own_failure: Whether the message comes from its own evaluation rather than from the group.
        error: Whether the failure is an error.
        nomination: Its new nominated node. An empty string clears the nomination, and None leaves it
            unchanged.
    """

    pod: PodRecord
    attempt: MemberAttempt | None
    selected_row: int | None = None
    message: str = ""
    is_own_failure: bool = False
    error: bool = False
    nomination: str | None = None


class GroupCondition(Struct, frozen=True):
    """The status condition that records whether a group was scheduled."""

    status: str
    reason: str
    message: str


class GroupVerdict(Struct, frozen=True, eq=False):
    """The outcome for one group.

    Attributes:
        group: The group.
        outcome: How its cycle ended.
        message: Its status message.
        condition: The condition to write, if any. Always None for composite groups.
        placement: The name of the selected placement. Empty if there is none or it is unnamed.
        placements: The placements that were tried, in order.
        members: The members, in evaluation order.
    """

    group: QueuedGroup
    outcome: GroupOutcome
    message: str
    condition: GroupCondition | None = None
    placement: str = ""
    placements: Sequence[PlacementResult] = ()
    members: tuple[MemberDecision, ...] = ()


class GroupDecision(Struct, frozen=True, eq=False):
    """kube-scheduler's decision for a group popped from the queue.

    Attributes:
        root: The top-level group.
        cluster: The cluster that the decision was made in.
        framework: The profile, or None if validation ended the cycle.
        verdicts: The root first, then composite groups by name, then leaves by name.
        preemption_message: The group preemption message, or None if preemption did not run.
        victims: Ids of all pods to evict, in no particular order.
        apply_side_effects: Applies other journaled effects, such as deallocating ResourceClaims.
    """

    root: QueuedGroup
    cluster: ClusterState
    framework: Framework | None
    verdicts: tuple[GroupVerdict, ...]
    preemption_message: str | None = None
    victims: tuple[int, ...] = ()
    apply_side_effects: Callable[[], None] | None = None

    @property
    def root_verdict(self) -> GroupVerdict:
        """The root group's verdict."""
        return self.verdicts[0]

    def waits_on_permit(self, group: QueuedGroup) -> bool:
        """Return whether a newly placed member must wait at Permit because minCount is not yet reached."""
        has_gang_plugin = self.framework is not None and self.framework.has_plugin(GangScheduling.spec.name)
        min_member_count = group.min_count if has_gang_plugin else None
        return (
            min_member_count is not None
            and len(GroupMembers.for_cluster(self.cluster).scheduled_pod_ids(group.key)) < min_member_count
        )

    def lower_priority_nominated_pods(self) -> list[PodRecord]:
        """Return the lower-priority pods that lose their nominations to this group's preemption."""
        if not (self.victims and self.framework and self.framework.version.facts.groups.preemption_clears_nominations):
            return []
        nodes = sorted({member.nomination for member in self.members() if member.nomination})
        pod_records = self.cluster.pods.records
        nominated_pods = (pod_records[pod] for node in nodes for pod in self.cluster.nominations.get(node, ()))
        return [pod for pod in nominated_pods if pod.priority < self.root.priority]

    def members(self) -> Iterator[MemberDecision]:
        """Yield all members, group by group."""
        for verdict in self.verdicts:
            yield from verdict.members
