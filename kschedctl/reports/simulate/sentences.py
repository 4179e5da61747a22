"""The wording of the `simulate` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.text.phrases import count_of_total, lower_first, plural
from kschedctl.objects.text.units import format_sums
from kschedctl.reports.blocked import named_workload, short_title
from kschedctl.reports.grouping import grouped
from kschedctl.reports.simulate.model import (
    ClosedNode,
    EvictedVictim,
    Load,
    NotCreatedGroup,
    PendingGroup,
    RefusedGroup,
    RemovedPod,
    Rollout,
    Simulation,
)
from kschedctl.reports.wording.sentences import join_names


def _unscheduled_phrases(report: Simulation) -> list[str]:
    not_created_count = sum(group.count for group in report.not_created)
    rejected_count = sum(group.count for group in report.refused)
    other_scheduler_count = sum(group.count for group in report.pending if group.outcome == "NoProfile")
    remaining_count = report.left - not_created_count - rejected_count - other_scheduler_count
    unevaluated_count = remaining_count if report.undecided else len(report.not_judged)
    pending_count = remaining_count - unevaluated_count
    counts = {
        f"pending{_already_pending_text(report, pending_count)}": pending_count,
        "left to another scheduler": other_scheduler_count,
        "not evaluated": unevaluated_count,
        "rejected by the kubelet": rejected_count,
        "not created": not_created_count,
    }
    return [f"{count:,} {state}" for state, count in counts.items() if count]


def verdict(report: Simulation) -> str:
    """Summarize the result in one sentence."""
    if not report.wanted:
        phrases = [] if report.removed else [_text_without_pods(report)]
    elif report.left:
        phrases = [f"{count_of_total(report.placed, report.wanted, 'pod')} scheduled", *_unscheduled_phrases(report)]
    else:
        phrases = ["1 pod scheduled" if report.wanted == 1 else f"All {report.wanted:,} pods scheduled"]
        if replacement_count := sum(victim.placed_on is not None for victim in report.evictions):
            phrases[0] += f" (including {plural(replacement_count, 'replacement')})"
        cannot_start = any(caveat.blocks and caveat.stage == "start" for caveat in report.cluster.caveats)
        if cannot_start and any(rollout.stuck for rollout in report.rollouts):
            phrases.append("but it cannot start" if report.wanted == 1 else "but not all can start")
    if report.removed:
        phrases.append(f"{plural(len(report.removed), 'pod')} deleted")
    if report.evictions:
        phrases.append(f"{plural(len(report.evictions), 'running pod')} preempted")
    if report.lost:
        phrases.append(f"{plural(len(report.lost), 'pod')} not recreated")
    counts_text = ", ".join(phrases)
    if stuck := [rollout.workload for rollout in report.rollouts if rollout.stuck]:
        subject = f"Rollout of {stuck[0]} is" if len(stuck) == 1 else f"{len(stuck)} rollouts are"
        return f"{subject} {rollout_state(report)}: {lower_first(counts_text)}"
    return counts_text


def _text_without_pods(report: Simulation) -> str:
    completed = [rollout.workload for rollout in report.rollouts if rollout.updated]
    if not completed or any(rollout.stuck for rollout in report.rollouts):
        return "No pods to schedule"
    return f"Rollout of {join_names(completed)} completes with pods that are already scheduled"


def rollout_state(report: Simulation) -> str:
    """Describe the rollouts that cannot continue on the simulated nodes."""
    scale_up = report.cluster.scale_up
    resumes = scale_up is not None and not scale_up.counted and scale_up.verdict == "fits-with-new-nodes"
    return "waiting for new nodes" if resumes else "stuck"


def _already_pending_text(report: Simulation, pending_count: int) -> str:
    """Count the pending pods that predate the change, if there is a change."""
    count = sum(group.count for group in report.pending if group.already_pending and group.outcome != "NoProfile")
    if not count or report.not_judged or not (report.changes or any(pod.origin == "new" for pod in report.pods)):
        return ""
    return " from before" if count == pending_count else f" ({count:,} from before)"


def replacement_outcome_text(victim: EvictedVictim) -> str:
    """Describe what happens to a victim's replacement pod."""
    if victim.placed_on is not None:
        return f"scheduled on {victim.placed_on}"
    if victim.rolled:
        return "created by the rollout"
    if victim.other_scheduler:
        return f"left to {victim.other_scheduler}"
    return "pending" if victim.recreated else "not recreated"


def pending_group_title(group: PendingGroup, max_width: int | None = None) -> str:
    """Name a group's workload and pods. Count the pods if their names exceed `max_width`."""
    is_bare_pod = group.workload.rpartition("/")[0].endswith("Pod")
    if group.workloads > 1:
        workloads_text = f"{group.workload} and {group.workloads - 1} more like it"
        return workloads_text if is_bare_pod else f"{workloads_text}: {plural(group.count, 'pod')}"
    if is_bare_pod:
        return group.workload
    pod_names = [full_pod_name.partition("/")[2] for full_pod_name in group.pods]
    title_text = f"{group.workload}: {join_names(pod_names, len(pod_names) + 1, group.counted)}"
    if max_width is None or len(title_text) <= max_width:
        return title_text
    return f"{group.workload}: {plural(group.count, 'pod')}"


def notes(report: Simulation) -> list[tuple[str, str]]:
    """Return the rows below the fixes: rollouts that keep old pods, and deleted pods."""
    rows = partial_rollouts(report)
    rows += [("deleted", deletion_text) for deletion_text in _removed_pod_texts(report.removed)]
    if report.lost:
        rows.append(("lost", f"{join_names(report.lost, 6)}: not recreated by any controller"))
    return rows


def partial_rollouts(report: Simulation) -> list[tuple[str, str]]:
    """Describe the rollouts that complete, but keep old pods."""
    return [("rollout", _rollout_text(rollout)) for rollout in report.rollouts if rollout.old and not rollout.stuck]


def stuck_rollouts(report: Simulation) -> list[tuple[str, str]]:
    """Say how far each stuck rollout gets."""
    state = rollout_state(report)
    return [
        ("rollout", f"{rollout.workload} is {state} ({rollout.updated} updated, {rollout.old} old): {rollout.stuck}")
        for rollout in report.rollouts
        if rollout.stuck
    ]


def completed_rollouts(report: Simulation, *, is_brief: bool) -> list[tuple[str, str]]:
    """Describe the rollouts that replace every pod. A brief report only counts several."""
    rollouts = [rollout for rollout in report.rollouts if not (rollout.old or rollout.stuck)]
    # The simulation has only assumed that the wait of these workloads ends.
    holds = [caveat for caveat in report.cluster.caveats if caveat.is_open and caveat.stage == "hold"]
    waiting = {workload for caveat in holds for workload in caveat.objects}
    rollouts = [rollout for rollout in rollouts if named_workload(rollout.workload) not in waiting]
    if is_brief and len(rollouts) > 1:
        return [("rollout", f"{len(rollouts)} workloads completes")]
    return [("rollout", _rollout_text(rollout)) for rollout in rollouts]


def background_notes(report: Simulation) -> list[tuple[str, str]]:
    """Return the rows that need no action."""
    rows = [("note", note) for note in report.background_notes]
    if report.effects == "immediate":
        rows.append(("effects", "immediate: preempted pods free their resources without a grace period"))
    return rows


def _rollout_text(rollout: Rollout) -> str:
    old_pods_clause = f" and {plural(rollout.old, 'old pod')}" if rollout.old else ""
    kept_clause = f" ({rollout.kept})" if rollout.kept else ""
    return (
        f"{WorkloadKey.parse(rollout.workload).full_name} completes in {plural(rollout.steps, 'step')}, "
        f"with {plural(rollout.updated, 'updated pod')}{old_pods_clause}{kept_clause}"
    )


def _removed_pod_texts(pods: Sequence[RemovedPod]) -> Iterator[str]:
    """Describe deleted pods and their nodes, by workload."""
    for workload_pods in grouped(pods, lambda pod: pod.workload):
        pod_names = [f"{pod.pod.partition('/')[2]} ({pod.node or 'pending'})" for pod in workload_pods]
        yield f"{workload_pods[0].workload}: {join_names(pod_names, 6)}"


def kubelet_rejection_facts(group: RefusedGroup) -> list[str]:
    """Describe the pods that a kubelet rejects, and what follows."""
    match group.controller:
        case None:
            consequence = "no controller recreates it"
        case "Job":
            consequence = "the Job retries until it reaches its backoffLimit"
        case kind:
            consequence = f"the {kind} keeps creating pods that fail the same way"
    return [
        f"{_pod_names(group)} rejected by the kubelet on {group.node}: {group.reason} ({group.message})",
        consequence,
    ]


def _pod_names(group: RefusedGroup | NotCreatedGroup) -> str:
    return join_names([full_pod_name.partition("/")[2] for full_pod_name in group.pods], 6, group.counted)


def waiting_text(group: NotCreatedGroup) -> str:
    """Say what keeps pods from being created."""
    pods_text = plural(group.count, "pod") if group.blocked_by_quota else _pod_names(group)
    return f"{pods_text} {'is' if group.count == 1 else 'are'} waiting for {group.waits_for}"


def not_created_rows(groups: Sequence[NotCreatedGroup]) -> list[tuple[str, str]]:
    """Describe the pods that cannot be created, and what blocks them."""
    return [("not created", f"{group.workload}: {waiting_text(group)}") for group in groups]


def excluded_nodes_text(nodes: Sequence[ClosedNode]) -> str:
    """Say which nodes the utilization figures exclude, if any."""
    excluded_before = _node_counts_by_reason([node.before for node in nodes])
    excluded_after = _node_counts_by_reason([node.after for node in nodes])
    if excluded_before == excluded_after:
        return f"Figures exclude {excluded_after}." if excluded_after else ""
    exclusions_by_side = (("Before", excluded_before), ("After", excluded_after))
    return " ".join(f'"{side}" excludes {text}.' for side, text in exclusions_by_side if text)


def _node_counts_by_reason(reasons: Iterable[str | None]) -> str:
    counts = sorted(Counter(reason for reason in reasons if reason is not None).items())
    return " and ".join(
        plural(count, "NotReady node" if reason == "not ready" else f"{reason} node") for reason, count in counts
    )


def percent_text(load: Load | None) -> str:
    """Format utilization as a percentage, or `-` if nothing is allocatable."""
    return f"{load.share * 100:.0f}%" if load is not None and load.allocatable else "-"


def usage_text(resource: str, load: Load | None) -> str:
    """Format `requested/allocatable`."""
    if load is None:
        return "-"
    requested_text, allocatable_text = format_sums(resource, (load.requested, load.allocatable))
    return f"{requested_text}/{allocatable_text}"


def preemption_warnings(victims: Sequence[EvictedVictim]) -> Iterator[str]:
    """Name the running pods that are preempted, and those of them that do not come back."""
    if len(victims) == 1:
        yield f"The running pod {victims[0].pod} would be preempted."
    elif victims:
        workloads = join_names(list(dict.fromkeys(short_title(victim.workload) for victim in victims)), 2)
        yield f"{plural(len(victims), 'running pod')} of {workloads} would be preempted."
    if lost := [victim.pod for victim in victims if not (victim.recreated or victim.rolled)]:
        yield f"No controller recreates {join_names(lost, 2)}."
