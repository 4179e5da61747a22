"""The wording of the `capacity` report."""

from __future__ import annotations

from typing import Final

from kschedctl.objects.phrases import count_of_total, plural
from kschedctl.reports.blocked_by import BlockedBy
from kschedctl.reports.capacity.model import AutoscalerReach, Capacity, Target
from kschedctl.reports.cause.build import cause_of_reasons
from kschedctl.reports.cause.chains import only_root, root_cause, title_of
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.sentences import join_names
from kschedctl.reports.suggest.sentences import action_rows, question_rows
from kschedctl.simulation.stages import BlockCode

MAX_WORKLOAD_COLUMNS: Final = 4
"""With more workloads than this, they get their own table."""


def verdict(report: Capacity) -> str:
    """Summarize the result in one sentence."""
    fitting_node_count = sum(node.total > 0 for node in report.nodes)
    location_text = f"on {f'{fitting_node_count} of ' if report.sets else ''}{plural(len(report.nodes), 'node')}"
    unit_text = counted_unit_text(report)
    location_text = "within the ResourceQuota" if report.blocked_by_quota else location_text
    if report.blocked_by is not None and report.blocked_by.kind in ("ClusterQueue", "LocalQueue"):
        location_text = f"in {report.blocked_by.kind} {report.blocked_by.name}"
    if report.simulated_answer() == "undecided":
        return f"Cannot determine how many more {unit_text} fit: the input lacks objects that they need"
    if not report.sets:
        verdict_text = f"No more {unit_text} fit {location_text}"
    elif report.limit is not None:
        verdict_text = f"At least {report.sets} more {unit_text} fit {location_text}"
    else:
        verdict_text = f"{report.sets} more {unit_text} {'fits' if report.sets == 1 else 'fit'} {location_text}"
    return f"{verdict_text}; {target_text(report.target)}" if report.target else verdict_text


def counts_pod_sets(report: Capacity) -> bool:
    """Whether sets of several pods are counted."""
    return report.group is None and (len(report.pods) > 1 or report.pods[0].share > 1)


def counted_unit_text(report: Capacity) -> str:
    """Name the unit that is counted: pods, sets or pod groups."""
    first_workload = report.pods[0]
    if report.group is not None:
        pod_count_text = plural(sum(pod.share for pod in report.pods), "pod")
        is_plural = report.sets != 1
        return (
            f"pod group{'s' if is_plural else ''} like {report.group} ({pod_count_text}{' each' if is_plural else ''})"
        )
    if len(report.pods) == 1 and first_workload.share == 1:
        return f"{'pod' if report.sets == 1 else 'pods'} of {first_workload.source}"
    sets_noun = "set" if report.sets == 1 else "sets"
    if len(report.pods) > MAX_WORKLOAD_COLUMNS:
        pods_per_set = sum(pod.share for pod in report.pods)
        return f"{sets_noun} of {plural(pods_per_set, 'pod')} ({len(report.pods)} workloads)"
    workload_share_texts = [f"{pod.share} {pod.source}" for pod in report.pods]
    return f"{sets_noun} of {join_names(workload_share_texts, len(workload_share_texts))}"


def target_text(target_result: Target) -> str:
    """Say whether the target is met, or how many nodes it needs."""
    if not target_result.missing:
        return f"the target of {target_result.wanted} is met"
    shortfall_text = f"{target_result.missing} short of the target of {target_result.wanted} more"
    if not target_result.shapes:
        return shortfall_text
    node_types = join_names(target_result.shapes)
    if target_result.nodes is None:
        return f"{shortfall_text}, and adding nodes {node_types} is not enough"
    return f"{shortfall_text}: add {plural(target_result.nodes, 'node')} {node_types}"


def limit_text(report: Capacity) -> str:
    """Say what stops the next pod."""
    for entry in report.blocked_workloads if report.reasons else ():
        if entry.stage == "schedule" and title_of(entry.workload) == report.blocking:
            return entry.cause.text
    if cause := _cause(report):
        return cause.full_text
    return report.message + (", counting the pods that fit" if report.sets and report.blocked_by_quota else "")


def _cause(report: Capacity) -> RootCause | None:
    return report.cause or cause_of_reasons(report.reasons)  # a report of an earlier release has only the reasons


def notes(report: Capacity) -> list[tuple[str, str]]:
    """Return the rows below the reasons: the next step and assumptions."""
    note_rows: list[tuple[str, str]] = []
    if report.blocking is not None and len(report.pods) > 1:
        note_rows.append(("bottleneck", f"{report.blocking} is the first workload that no longer fits"))
    note_rows += _next_step_rows(report)
    for daemon_set in report.daemons:
        nodes_text = count_of_total(daemon_set.placed, daemon_set.wanted, "node")
        note_rows.append(("DaemonSet", f"{daemon_set.workload} is scheduled first, on {nodes_text}"))
    note_rows += [
        ("autoscaler", _reach_text(autoscaler_reach, is_limited=report.limit is not None))
        for autoscaler_reach in report.autoscalers
    ]
    if report.headroom:
        note_rows.append(("headroom", f"{', '.join(report.headroom)} kept free on every node"))
    if report.left_out:
        ignored_pods_text = plural(report.left_out, "pending pod")
        note_rows.append(("note", f"Ignored {ignored_pods_text}; use --pending to schedule pending pods first"))
    return note_rows


def _next_step_rows(report: Capacity) -> list[tuple[str, str]]:
    missed_target = report.target if report.target and report.target.missing > 0 else None
    falls_short = missed_target is not None or not report.sets
    root = only_root(report.blocked_workloads) if falls_short else None
    if report.fixes_for_question:
        return question_rows(report.fixes_for_question, [root_cause(root)] if root else ())
    if not falls_short:
        return []
    if root and root.next_step:
        return action_rows(root_cause(root), [])
    if step := _quota_or_nodes_step(report, missed_target):
        return [("next step", step)]
    return action_rows(_cause(report), [])


def _quota_or_nodes_step(report: Capacity, missed_target: Target | None) -> str:
    """Return the advice to raise a quota or to add nodes, or an empty string."""
    if report.blocked_by_quota:
        # Reports of earlier releases have no `blocked_by`.
        reason = report.blocked_by or BlockedBy(stage="create", code=BlockCode.QUOTA, message="")
        return f"{reason.advice(report.quota_increases)}. Then check whether the nodes suffice"
    if missed_target and not missed_target.shapes and report.blocked_by is None:
        return "Use --shape like=NODE or --shape FILE to see how many nodes to add"
    if missed_target and missed_target.nodes:
        return f"Add {plural(missed_target.nodes, 'node')} {join_names(missed_target.shapes)} (verified by simulation)"
    return ""


def _reach_text(autoscaler_reach: AutoscalerReach, *, is_limited: bool) -> str:
    max_replicas_text = (
        f"its {'default ' if autoscaler_reach.default_maximum else ''}maximum of "
        f"{plural(autoscaler_reach.maximum, 'replica')}"
    )
    if autoscaler_reach.reachable >= autoscaler_reach.maximum:
        return f"{autoscaler_reach.autoscaler} can reach {max_replicas_text} ({autoscaler_reach.running} running)"
    bound_qualifier = "at least" if is_limited else "only"
    return (
        f"{autoscaler_reach.autoscaler} can reach {bound_qualifier} {autoscaler_reach.reachable} "
        f"of {max_replicas_text} ({autoscaler_reach.running} running)"
    )
