"""The cause of a pod that is pending because of its pod group."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import BlockedWorkload, Remark
from kschedctl.diagnosis.causes.stages.gangs import GroupBlocks
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.pod_group_sentences import group_title
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage


def as_group_member(entry: BlockedWorkload, group: GroupReport) -> BlockedWorkload:
    """Choose between the cause of a group and that of its member. The other one becomes evidence."""
    if entry.stage not in (Stage.SCHEDULE, Stage.HOLD) or (words := group_wording(group)) is None:
        return entry
    member = entry.cause
    if entry.stage is Stage.SCHEDULE and member.code not in set(BlockCode) and not group.victims:
        if is_size_irrelevant(group):
            return replace(entry, cause=member.with_remarks(Remark("PodGroup", words.reason)))
        words = replace(words, evidence=(f"For the next pod, {member.text()}.", *words.evidence))
    message = "; ".join(fact.text for fact in member.facts())
    reason = BlockReason(entry.stage, member.code, None, message, wording=words)
    cause = GroupBlocks(
        code=member.precise_code, workload=entry.workload, reason=reason, title=group_title(group), member=member
    )
    return replace(entry, cause=cause, general_code=member.code)


def is_size_irrelevant(group: GroupReport) -> bool:
    """Return whether not even one member fits."""
    return not group.victims and all(member.node is None for member in group.members)


def group_wording(group: GroupReport) -> Wording | None:
    """Word the failure of a group, if it has one of its own."""
    title = group_title(group)
    if group.outcome == "Gated":
        return _incomplete_wording(group)
    if group.outcome == "WaitingForPreemption":
        if not group.victims:
            return Wording(f"{title} waits for the pods that it has preempted to terminate")
        victims = f"kube-scheduler evicts {format_names(group.victims)}."
        return Wording(f"{title} fits only by preempting {plural(len(group.victims), 'pod')}", (victims,))
    if group.outcome != "Unschedulable" or group.minimum is None:
        return None
    domain = f" in one {group.topology_key} domain" if group.topology_key else ""
    if group.kind == "CompositePodGroup":
        reason = f"{title} needs {plural(group.minimum, 'group')} at once{domain}, but fewer fit"
        field = "minGroupCount"
    else:
        fitting = group.running + sum(member.node is not None for member in group.members)
        outcome = {0: "none fits", 1: "only 1 fits"}.get(fitting, f"only {fitting:,} fit")
        reason = f"{title} needs {plural(group.minimum, 'pod')} at once{domain}, but {outcome}"
        field = "minCount"
    return Wording(
        reason,
        (f"kube-scheduler binds none of its pending pods until it reaches {field} {group.minimum}.",),
        f"Add nodes for the pods that do not fit, or lower {field} of {title}",
    )


def _incomplete_wording(group: GroupReport) -> Wording | None:
    title = group_title(group)
    if not group.exists:
        return Wording(f"{title}, which it belongs to, does not exist", advice=f"Create {title}")
    if group.kind == "CompositePodGroup" or group.minimum is None or group.known >= group.minimum:
        return None
    existing = "1 exists" if group.known == 1 else f"{group.known:,} exist"
    return Wording(
        f"{title} needs {plural(group.minimum, 'pod')} at once, but only {existing}",
        advice=f"Create {plural(group.minimum - group.known, 'more pod')}, or lower minCount to {group.known}",
    )
