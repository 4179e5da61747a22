"""Sentences about pod groups."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.objects.text.phrases import count_of_total, format_names, plural
from kschedctl.reports.explain.pod_group_report import GroupKindName, GroupMember, GroupPlacement, GroupReport

_MAX_NAMES = 6
_KIND_TITLES: Final[Mapping[GroupKindName, str]] = MappingProxyType(
    {"PodGroup": "PodGroup", "CompositePodGroup": "CompositePodGroup", "Workload": "gang"}
)


def group_headline(pod_group: GroupReport) -> str:
    """Summarize the group's outcome."""
    match pod_group.outcome:
        case "Gated":
            return _gated_text(pod_group)
        case "Error":
            return f"{group_title(pod_group)} cannot be scheduled: {pod_group.message}"
        case "WaitingForPreemption":
            return f"{group_title(pod_group)} fits after preempting {_victims_text(pod_group)}"
        case "Scheduled":
            placed_member_count = sum(member.placed for member in pod_group.members)
            topology_text = f", all with {pod_group.topology_key}={pod_group.placement}" if pod_group.placement else ""
            minimum_text = f" ({_minimum_text(pod_group)})" if pod_group.minimum is not None else ""
            return (
                f"{group_title(pod_group)}: {count_of_total(placed_member_count, len(pod_group.members), 'pod')} "
                f"scheduled{topology_text}{minimum_text}"
            )
        case "Unschedulable":
            return f"{group_title(pod_group)} is unschedulable: {_unschedulable_text(pod_group)}"


def member_verdict(pod: str, pod_group: GroupReport, feasible_node_count: int) -> str | None:
    """Return the verdict for a pod that is pending because of its group, or None for any other cause."""
    member = next((candidate for candidate in pod_group.members if candidate.pod == pod), None)
    if member is None or member.placed:
        return None
    if pod_group.outcome == "WaitingForPreemption":
        return "is waiting for its group to preempt other pods"
    if not member.tried:
        return "was not evaluated: its group had already failed"
    return "fits, but its group is unschedulable" if feasible_node_count else None


def unscheduled_reason(member: GroupMember, pod_group: GroupReport) -> str:
    """Return a short reason why a member is not scheduled. Empty if it is."""
    if member.placed:
        return ""
    if pod_group.outcome == "WaitingForPreemption" and member.node is not None:
        return "waiting for preemption"
    if not member.tried:
        return "not evaluated"
    return "waiting for the group" if member.node is not None else member.message


def placement_score_text(placement: GroupPlacement) -> str:
    """Format a placement's score. Empty if it was not scored."""
    return "" if placement.total is None else str(placement.total)


def short_name(pod: str) -> str:
    """Drop the namespace, which all pods of a group share."""
    return pod.partition("/")[2]


def group_title(pod_group: GroupReport) -> str:
    """Name the group with its kind."""
    return f"{_KIND_TITLES[pod_group.kind]} {pod_group.name}"


def _minimum_text(pod_group: GroupReport) -> str:
    running_text = f", {pod_group.running} already running" if pod_group.running else ""
    field_name = "minGroupCount" if pod_group.kind == "CompositePodGroup" else "minCount"
    return f"{field_name} {pod_group.minimum}{running_text}"


def _unschedulable_text(pod_group: GroupReport) -> str:
    if pod_group.minimum is None:
        return "none of its pods fits"
    tried_members = [member for member in pod_group.members if member.tried]
    fitting_count = sum(member.node is not None for member in tried_members)
    fit_summary = f"{_minimum_text(pod_group)}, but {count_of_total(fitting_count, len(pod_group.members), 'pod')} fit"
    if len(tried_members) < len(pod_group.members) and tried_members:
        return f"{fit_summary}; stopped at {short_name(tried_members[-1].pod)}"
    return fit_summary


def _victims_text(pod_group: GroupReport) -> str:
    if not pod_group.victims:
        return "pods that are already terminating"
    return f"{plural(len(pod_group.victims), 'pod')}: {format_names(pod_group.victims, _MAX_NAMES)}"


def _gated_text(pod_group: GroupReport) -> str:
    if not pod_group.exists:
        return f"{group_title(pod_group)} not found: its pods stay pending until it is created"
    if pod_group.kind == "PodGroup" and pod_group.minimum is not None and pod_group.known < pod_group.minimum:
        created_text = f"{pod_group.known} created"
        return f"{group_title(pod_group)} is waiting for more pods: {_minimum_text(pod_group)}, {created_text}"
    return f"{group_title(pod_group)} is not queued yet: {pod_group.message}"
