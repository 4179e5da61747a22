"""Sentences about pod groups."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.explain.pod_group_report import GroupKindName, GroupMember, GroupPlacement, GroupReport

_MAX_NAMES = 6
_KIND_TITLES: Final[Mapping[GroupKindName, str]] = MappingProxyType(
    {"PodGroup": "PodGroup", "CompositePodGroup": "CompositePodGroup", "Workload": "gang"}
)


def group_headline(group: GroupReport) -> str:
    """Summarize the group's outcome."""
    match group.outcome:
        case "Gated":
            return _gated_text(group)
        case "Error":
            return f"{_group_title(group)} cannot be scheduled: {group.message}"
        case "WaitingForPreemption":
            return f"{_group_title(group)} fits after preempting {_victims_text(group)}"
        case "Scheduled":
            placed = sum(member.placed for member in group.members)
            topology_text = f", all with {group.topology_key}={group.placement}" if group.placement else ""
            minimum_text = f" ({_minimum_text(group)})" if group.minimum is not None else ""
            return (
                f"{_group_title(group)}: {placed} of {plural(len(group.members), 'pod')} "
                f"scheduled{topology_text}{minimum_text}"
            )
        case "Unschedulable":
            return f"{_group_title(group)} is unschedulable: {_unschedulable_text(group)}"


def member_verdict(pod: str, group: GroupReport, feasible: int) -> str | None:
    """Return the verdict for a pod that is pending because of its group, or None for any other cause."""
    member = next((candidate for candidate in group.members if candidate.pod == pod), None)
    if member is None or member.placed:
        return None
    if group.outcome == "WaitingForPreemption":
        return "is waiting for its group to preempt other pods"
    if not member.tried:
        return "was not evaluated: its group had already failed"
    return "fits, but its group is unschedulable" if feasible else None


def unscheduled_reason(member: GroupMember, group: GroupReport) -> str:
    """Return a short reason why a member is not scheduled. Empty if it is."""
    if member.placed:
        return ""
    if group.outcome == "WaitingForPreemption" and member.node is not None:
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


def _group_title(group: GroupReport) -> str:
    return f"{_KIND_TITLES[group.kind]} {group.name}"


def _minimum_text(group: GroupReport) -> str:
    running_text = f", {group.running} already running" if group.running else ""
    field_name = "minGroupCount" if group.kind == "CompositePodGroup" else "minCount"
    return f"{field_name} {group.minimum}{running_text}"


def _unschedulable_text(group: GroupReport) -> str:
    if group.minimum is None:
        return "none of its pods fits"
    tried = [member for member in group.members if member.tried]
    fitting_count = sum(member.node is not None for member in tried)
    text = f"{_minimum_text(group)}, but {fitting_count} of {plural(len(group.members), 'pod')} fit"
    if len(tried) < len(group.members) and tried:
        return f"{text}; stopped at {short_name(tried[-1].pod)}"
    return text


def _victims_text(group: GroupReport) -> str:
    if not group.victims:
        return "pods that are already terminating"
    return f"{plural(len(group.victims), 'pod')}: {format_names(group.victims, _MAX_NAMES)}"


def _gated_text(group: GroupReport) -> str:
    if not group.exists:
        return f"{_group_title(group)} not found: its pods stay pending until it is created"
    if group.kind == "PodGroup" and group.minimum is not None and group.known < group.minimum:
        created_text = f"{group.known} created"
        return f"{_group_title(group)} is waiting for more pods: {_minimum_text(group)}, {created_text}"
    return f"{_group_title(group)} is not queued yet: {group.message}"
