"""The wording of the `simulate` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from kschedctl.objects.phrases import plural
from kschedctl.objects.units import format_distinct_amounts
from kschedctl.reports.header import cluster_facts
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.model import (
    ClosedNode,
    EvictedVictim,
    Load,
    NotCreatedGroup,
    PendingGroup,
    RefusedGroup,
    RemovedPod,
    Simulation,
)


def verdict(report: Simulation) -> str:
    """Summarize the result in one sentence."""
    if not report.wanted:
        parts = [] if report.removed else ["No pods to schedule"]
    elif report.left:
        not_created_count = sum(group.count for group in report.not_created)
        rejected_count = sum(group.count for group in report.refused)
        other_scheduler_count = sum(group.count for group in report.pending if group.outcome == "NoProfile")
        remaining_count = report.left - not_created_count - rejected_count - other_scheduler_count
        unevaluated_count = remaining_count if report.undecided else len(report.not_judged)
        pending = remaining_count - unevaluated_count
        parts = [f"{report.placed:,} of {plural(report.wanted, 'pod')} scheduled"]
        if pending:
            parts.append(f"{pending:,} pending{_already_pending_text(report, pending)}")
        if other_scheduler_count:
            parts.append(f"{other_scheduler_count:,} left to another scheduler")
        if unevaluated_count:
            parts.append(f"{unevaluated_count:,} not evaluated")
        if rejected_count:
            parts.append(f"{rejected_count:,} rejected by the kubelet")
        if not_created_count:
            parts.append(f"{not_created_count:,} not created")
    else:
        parts = ["1 pod scheduled" if report.wanted == 1 else f"All {report.wanted:,} pods scheduled"]
    if report.removed:
        parts.append(f"{plural(len(report.removed), 'pod')} deleted")
    if report.evictions:
        parts.append(f"{plural(len(report.evictions), 'running pod')} preempted")
    if report.lost:
        parts.append(f"{plural(len(report.lost), 'pod')} not recreated")
    counts = ", ".join(parts)
    if stuck := [update.workload for update in report.rollouts if update.stuck]:
        subject = f"Rollout of {stuck[0]} is" if len(stuck) == 1 else f"{len(stuck)} rollouts are"
        return f"{subject} {rollout_state(report)}: {counts[0].lower()}{counts[1:]}"
    return counts


def rollout_state(report: Simulation) -> str:
    """Describe the rollouts that cannot continue on the simulated nodes."""
    scale_up = report.cluster.scale_up
    resumes = scale_up is not None and not scale_up.counted and scale_up.verdict == "fits-with-new-nodes"
    return "waiting for new nodes" if resumes else "stuck"


def _already_pending_text(report: Simulation, pending: int) -> str:
    """Count the pending pods that predate the change, if there is a change."""
    count = sum(g.count for g in report.pending if g.already_pending and g.outcome != "NoProfile")
    if (
        not count
        or report.not_judged
        or not (report.changes or any(pod.origin == "new" for pod in report.pods))
    ):
        return ""
    return " from before" if count == pending else f" ({count:,} from before)"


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
    names = [name.partition("/")[2] for name in group.pods]
    text = f"{group.workload}: {join_names(names, len(names) + 1, group.counted)}"
    return (
        text
        if max_width is None or len(text) <= max_width
        else f"{group.workload}: {plural(group.count, 'pod')}"
    )


def notes(report: Simulation) -> list[tuple[str, str]]:
    """Return the rows below the fixes: completed rollouts, deleted pods, already pending pods and caveats."""
    rows: list[tuple[str, str]] = []
    for update in report.rollouts:
        if not update.stuck:
            old = f", {update.old} old" if update.old else ""
            kept = f" ({update.kept})" if update.kept else ""
            steps = plural(update.steps, "step")
            rows.append(
                ("rollout", f"{update.workload} completes in {steps}: {update.updated} updated{old}{kept}")
            )
    rows += [("deleted", text) for text in _removed_pod_texts(report.removed)]
    if report.lost:
        rows.append(("lost", f"{join_names(report.lost, 6)}: not recreated by any controller"))
    if report.effects == "immediate":
        rows.append(("effects", "immediate: preempted pods free their resources without a grace period"))
    return [*rows, *cluster_facts(report.cluster, is_only_cause=report.only_already_pending)]


def _removed_pod_texts(pods: Sequence[RemovedPod]) -> Iterator[str]:
    """Describe deleted pods and their nodes, by workload."""
    groups: dict[str, list[RemovedPod]] = {}
    for pod in pods:
        groups.setdefault(pod.workload, []).append(pod)
    for workload, group in groups.items():
        names = [f"{pod.pod.partition('/')[2]} ({pod.node or 'pending'})" for pod in group]
        yield f"{workload}: {join_names(names, 6)}"


def kubelet_rejection_rows(groups: Sequence[RefusedGroup]) -> list[tuple[str, str]]:
    """Describe the pods that a kubelet rejects."""
    return [("rejected", _kubelet_rejection_text(group)) for group in groups]


def _kubelet_rejection_text(group: RefusedGroup) -> str:
    names = [name.partition("/")[2] for name in group.pods]
    reason = f"{group.reason} ({group.message})"
    match group.controller:
        case None:
            consequence = "No controller recreates it"
        case "Job":
            consequence = "The Job retries until it reaches its backoffLimit"
        case kind:
            consequence = f"The {kind} keeps creating pods that fail the same way"
    pods = f"{group.workload}: {join_names(names, 6, group.counted)}"
    return f"{pods}, by the kubelet on {group.node}: {reason}. {consequence}."


def not_created_rows(groups: Sequence[NotCreatedGroup]) -> list[tuple[str, str]]:
    """Describe the pods that cannot be created, and what blocks them."""
    rows = []
    for group in groups:
        names = [name.partition("/")[2] for name in group.pods]
        verb = "is waiting" if group.count == 1 else "are waiting"
        members = (
            plural(group.count, "pod") if group.blocked_by_quota else join_names(names, 6, group.counted)
        )
        rows.append(("not created", f"{group.workload}: {members} {verb} for {group.waits_for}"))
    return rows


def excluded_nodes_text(nodes: Sequence[ClosedNode]) -> str:
    """Say which nodes the utilization figures exclude, if any."""
    before = _node_counts_by_reason([node.before for node in nodes])
    after = _node_counts_by_reason([node.after for node in nodes])
    if before == after:
        return f"Figures exclude {after}." if after else ""
    sides = (("Before", before), ("After", after))
    return " ".join(f'"{side}" excludes {excluded}.' for side, excluded in sides if excluded)


def _node_counts_by_reason(reasons: Iterable[str | None]) -> str:
    counts = sorted(Counter(reason for reason in reasons if reason is not None).items())
    return " and ".join(
        plural(count, "NotReady node" if reason == "not ready" else f"{reason} node")
        for reason, count in counts
    )


def percent_text(load: Load | None) -> str:
    """Format utilization as a percentage, or `-` if nothing is allocatable."""
    return f"{load.share * 100:.0f}%" if load is not None and load.allocatable else "-"


def usage_text(resource: str, load: Load | None) -> str:
    """Format `requested/allocatable`."""
    if load is None:
        return "-"
    requested, allocatable = format_distinct_amounts(resource, (load.requested, load.allocatable))
    return f"{requested}/{allocatable}"
