"""The cause of a pod that is pending because of its pod group."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.objects.phrases import as_sentence, format_names, plural
from kschedctl.objects.wording import Wording
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.pod_group_sentences import group_title
from kschedctl.reports.model import Blocked
from kschedctl.simulation.stages import BlockCode


def with_group_cause(entry: Blocked, group: GroupReport | None) -> Blocked:
    """Give the group's failure as the reason. What the nodes say about this member becomes evidence."""
    if group is None or entry.stage not in ("schedule", "hold") or (words := _group_wording(group)) is None:
        return entry
    cause = entry.cause
    has_own_cause = entry.stage == "schedule" and cause.code not in set(BlockCode) and bool(cause.reason)
    if has_own_cause and not group.victims and all(member.node is None for member in group.members):
        # Not even one member fits, so the size of the group is not what matters.
        return replace(entry, cause=replace(cause, evidence=[*cause.evidence, as_sentence(words.reason)]))
    own_facts = [f"For the next pod, {cause.reason}."] if has_own_cause and not group.victims else []
    worded = replace(
        cause,
        reason=words.reason,
        names_workload=False,
        evidence=[*own_facts, *words.evidence],
        key=group_title(group),
        next_step=words.advice,
        commands=[],
    )
    return replace(entry, cause=worded)


def _group_wording(group: GroupReport) -> Wording | None:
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
