"""The pod group section of a report."""

from __future__ import annotations

from typing import Annotated, Literal, cast

from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary
from kschedctl.objects.reporting.report_object import ReportObject, doc

GroupKindName = Literal["PodGroup", "CompositePodGroup", "Workload"]
GroupOutcomeName = Literal["Scheduled", "Unschedulable", "WaitingForPreemption", "Error", "Gated"]


class GroupMember(ReportObject, frozen=True, kw_only=True):
    """A pending pod of the group."""

    pod: Annotated[str, doc("The pod, with its namespace.")]
    group: Annotated[str, doc("The PodGroup that it is in, with its namespace.")]
    node: Annotated[str | None, doc("The node chosen for it, even if the group failed. Null if there is none.")]
    placed: Annotated[bool, doc("Whether it is scheduled.")]
    tried: Annotated[bool, doc("Whether it was evaluated. Evaluation stops once the group cannot reach its minimum.")]
    message: Annotated[str, doc("kube-scheduler's message if it is not scheduled.")]


class GroupPlacement(ReportObject, frozen=True, kw_only=True):
    """A topology domain that was tried for the whole group."""

    name: Annotated[str, doc("The topology label value. Empty for all nodes.")]
    feasible: Annotated[bool, doc("Whether the group fits.")]
    message: Annotated[str, doc("kube-scheduler's message if it does not fit.")]
    total: Annotated[int | None, doc("Total score. Null if placements were not scored.")]


class GroupReport(ReportObject, frozen=True, kw_only=True):
    """The top-level group that the pod is scheduled with."""

    kind: Annotated[GroupKindName, doc("The group's kind. Workload denotes a Kubernetes 1.35 gang.")]
    name: Annotated[str, doc("Namespace and name. A 1.35 gang adds its group and replica key.")]
    exists: Annotated[bool, doc("Whether the group object exists.")]
    minimum: Annotated[int | None, doc("The gang's minCount or the composite group's minGroupCount, if set.")]
    topology_key: Annotated[str | None, doc("The label whose value all members' nodes must share.")]
    known: Annotated[int, doc("Number of existing members, including running ones.")]
    running: Annotated[int, doc("Number of members already bound to a node.")]
    outcome: Annotated[GroupOutcomeName, doc("The outcome of the group's cycle. Gated means it is not queued yet.")]
    message: Annotated[str, doc("The status message, or why the group is gated.")]
    placement: Annotated[str | None, doc("The chosen topology label value.")]
    placements: Annotated[list[GroupPlacement], doc("The placements that were tried.")]
    members: Annotated[list[GroupMember], doc("The pending members, in evaluation order.")]
    victims: Annotated[list[str], doc("Pods preempted for the group.")]

    def places(self, pod_count: int | None) -> bool:
        """Return whether this cycle has found a node for every member, and covers a workload with so many pods."""
        has_nodes = all(member.placed or (member.node and self.victims) for member in self.members)
        return has_nodes and len(self.members) >= (pod_count or 0)


def group_report(group_result: GroupSummary | None) -> GroupReport | None:
    """Convert a group result. Return None if the pod has no group."""
    if group_result is None:
        return None
    return GroupReport(
        kind=cast(GroupKindName, group_result.kind),
        name=group_result.name,
        exists=group_result.exists,
        minimum=group_result.minimum,
        topology_key=group_result.topology_key,
        known=group_result.member_count,
        running=group_result.running_count,
        outcome=cast(GroupOutcomeName, group_result.outcome),
        message=group_result.message,
        placement=group_result.placement or None,
        placements=[
            GroupPlacement(name=entry.name, feasible=entry.feasible, message=entry.message, total=entry.total)
            for entry in group_result.placements
        ],
        members=[
            GroupMember(
                pod=entry.pod,
                group=entry.group,
                node=entry.node,
                placed=entry.bound,
                tried=entry.tried,
                message=entry.text,
            )
            for entry in group_result.members
        ],
        victims=list(group_result.victims),
    )
