"""The sentences of an `explain` report, shared by all formats."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.explain.cause_summary import cause_text
from kschedctl.reports.explain.model import (
    Explanation,
    FaultReport,
    Holder,
    NodeReport,
    PreemptionReport,
    Victim,
)
from kschedctl.reports.explain.pod_group_sentences import member_verdict
from kschedctl.reports.explain.rejection_reasons import (
    count_rejecting_plugins,
    group_by_failures,
    natural_key,
)
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.reports.sentences import (
    UNEVALUATED_VERDICTS,
    UNREADABLE_DEPENDENCIES_TEXT,
    join_names,
    subject_text,
)
from kschedctl.scheduler.plugins.affinity_counts import REASON_AFFINITY
from kschedctl.scheduler.preemption.evaluator import REASON_POLICY_NEVER

_MAX_VICTIMS: Final = 2


def verdict(report: Explanation) -> str:
    """Return the headline."""
    name, nodes, is_plural = subject_text(report.pod), report.cluster.nodes, bool(report.pod.equal_pods)
    group_verdict = _group_verdict(report)
    match report.outcome:
        case "Scheduled":
            return f"{name} can {'each ' if is_plural else ''}be scheduled on {_selected_node_text(report)}"
        case outcome if outcome in UNEVALUATED_VERDICTS:
            return f"{name} {UNEVALUATED_VERDICTS[outcome][is_plural]}"
        case _ if report.cluster.unevaluated:
            return f"{name} cannot be evaluated: {UNREADABLE_DEPENDENCIES_TEXT}"
        case _ if not nodes:
            return f"{name} {'are' if is_plural else 'is'} unschedulable: the cluster has no nodes"
        case _ if group_verdict is not None:
            return f"{name} {group_verdict}"
        case _ if report.preemption is not None and report.needs_preemption:
            return f"{name} {'each fit' if is_plural else 'fits'} {_preempting_text(report.preemption)}"
        case _:
            return f"{name} {'are' if is_plural else 'is'} unschedulable: 0/{nodes} nodes are available"


def cause_sentence(report: Explanation) -> str:
    """Say why the pod is not scheduled. Empty if it is, or if its rollout or pod group explains that."""
    if report.outcome == "NoProfile":
        return f"kschedctl has no configuration for that scheduler ({report.message})"
    if report.outcome != "Unschedulable" or report.feasible or report.predecessors or report.group:
        return ""
    text = "" if report.cluster.unevaluated else cause_text(report.reasons)
    if text and (holder := pod_spared_by_never_policy(report)):
        return f"{text}; preemptionPolicy: Never keeps it from evicting the lower-priority pod {holder.pod}"
    if text and any(change.kind == "wait" for fix in report.suggestions[:1] for change in fix.changes):
        return f"{text}, until terminating pods are gone"
    return text


def _nominated_victims(result: PreemptionReport) -> list[Victim]:
    return next((c.victims for c in result.candidates if c.node == result.nominated), [])


def _preempting_text(result: PreemptionReport) -> str:
    names = [f"{victim.namespace}/{victim.name}" for victim in _nominated_victims(result)] or [
        "lower-priority pods"
    ]
    tied = f" (tied with {plural(len(result.chosen) - 1, 'other node')})" if result.chosen[1:] else ""
    return f"on {result.nominated}{tied} only by preempting {plural(len(names), 'pod') if names[1:] else names[0]}"


def _group_verdict(report: Explanation) -> str | None:
    """Return the verdict if the pod's group is what keeps it pending."""
    if report.group is None or report.outcome != "Unschedulable":
        return None
    return member_verdict(report.pod.full_name, report.group, report.feasible)


def _selected_node_text(report: Explanation) -> str:
    if report.ties is None:
        return str(report.selected_node)
    return f"{report.selected_node} (tied with {plural(len(report.ties.nodes) - 1, 'other node')})"


def score_summary(report: Explanation) -> str:
    """Summarize the winning score and the number of feasible nodes."""
    nodes = plural(report.cluster.nodes, "node")
    if report.feasible == 1 and not report.scored:
        return f"1 of {nodes} feasible, so kube-scheduler skips scoring"
    feasible = _feasible_text(report)
    best = ranked_nodes(report)
    if len(best) < 2:
        return feasible
    if report.ties:
        return f"Score {best[0].total} each; {feasible}"
    return f"Score {best[0].total}, next best {best[1].total} ({best[1].name}); {feasible}"


def _feasible_text(report: Explanation) -> str:
    nodes = plural(report.cluster.nodes, "node")
    unevaluated_count = sum(
        1 for node in report.nodes if not node.feasible and node.status is None and not node.all_failures
    )
    if unevaluated_count:
        return f"{report.feasible} feasible of {report.cluster.nodes - unevaluated_count} evaluated, {nodes} in total"
    return f"{report.feasible} of {nodes} feasible"


def ranked_nodes(report: Explanation) -> list[NodeReport]:
    """Sort the scored nodes: the selected one first, then by score and name."""
    scored = [node for node in report.nodes if node.total is not None]
    return sorted(
        scored, key=lambda n: (n.name != report.selected_node, -(n.total or 0), natural_key(n.name))
    )


def known_bug_text(bug: FaultReport) -> str:
    """Describe a known kube-scheduler bug."""
    return f"In kube-scheduler: {bug.text} ({bug.issue}, fixed in {bug.mended})"


def tie_break_text(report: Explanation) -> str | None:
    """Explain how a tie is broken, if there is one."""
    ties = report.ties
    if ties is None:
        return None
    version, total = report.scheduler.version, len(ties.nodes)
    if ties.chance is not None:
        rule_text = f"kube-scheduler {version} picks one of the {total} at random"
        choice_text = "the first by name" if ties.rule != "random" else "the one chosen by --seed"
        return f"{rule_text}; showing {choice_text}"
    if ties.rule == "upstream":
        rule_text = f"kube-scheduler {version} may pick any tied node, as its node order changes on restart"
        return f"{rule_text}; showing {report.selected_node}, by list order"
    choice_text = "the first by name" if ties.rule == "first" else "the one chosen by --seed"
    return (
        f"{report.selected_node} is {choice_text} (--tie-break {ties.rule}); kube-scheduler may pick another"
    )


def pod_spared_by_never_policy(report: Explanation) -> Holder | None:
    """Return a lower-priority pod that keeps its resources because of `preemptionPolicy: Never`."""
    if report.preemption is None or report.preemption.message != REASON_POLICY_NEVER:
        return None
    running = (holder for holder in report.holders if not (holder.terminating or holder.stays))
    lowest = min(running, key=lambda holder: holder.priority, default=None)
    return lowest if lowest is not None and lowest.priority < (report.pod.priority or 0) else None


def preemption_text(result: PreemptionReport) -> str:
    """Say whether and where preemption helps."""
    if not result.eligible:
        if result.message == REASON_POLICY_NEVER:
            return "Disabled: the pod or its PriorityClass sets preemptionPolicy: Never"
        return result.message.rstrip(".")
    if result.nominated is None:
        return f"Does not help: {_preemption_failure_text(result)}"
    possible = f"Possible on {nodes_phrase([candidate.node for candidate in result.candidates])}"
    if len(result.candidates) == 1:
        return possible + _victims_text(result)
    if len(result.chosen) == 1:
        return f"{possible}; picks {result.nominated}{_victims_text(result)}"
    return (
        f"{possible}; picks one of {len(result.chosen)} at random, such as "
        f"{result.nominated}{_victims_text(result)}"
    )


def preemption_remarks(result: PreemptionReport) -> list[str]:
    """Name the lower-priority pods that PDBs protect from preemption."""
    if result.nominated is None:
        return []
    return [
        f"{pod.pod} on {pod.node} has a lower priority ({pod.priority}), but evicting it would violate PDB {pod.pdb}"
        for pod in result.spared
    ]


def victim_order_notes(report: Explanation) -> list[str]:
    """State the rule that chose between pods of equal priority, if the report shows one that stays."""
    victims = (
        {f"{v.namespace}/{v.name}": v.priority for v in _nominated_victims(report.preemption)}
        if report.preemption
        else {}
    )
    node = report.preemption and report.preemption.nominated
    if not any(
        h.node == node and h.pod not in victims and h.priority in victims.values() for h in report.holders
    ):
        return []
    return [
        "At equal priority, kube-scheduler tries to keep the pods that started first, whatever their controller"
    ]


def preemption_effects(result: PreemptionReport) -> Iterator[str]:
    """Say what happens to the victims on the nominated node."""
    victims = _nominated_victims(result)
    if names := [v.name for v in victims if v.unmanaged]:
        pods, has, is_ = ("Pods", "have", "are") if names[1:] else ("Pod", "has", "is")
        yield f"{pods} {join_names(names)} {has} no controller and {is_} not recreated"
    if names := [v.name for v in victims if v.controller_kind == "DaemonSet"]:
        pods, stay = (
            ("replacements for DaemonSet pods", "stay")
            if names[1:]
            else ("replacement for DaemonSet pod", "stays")
        )
        yield f"The {pods} {join_names(names)} {stay} pending until capacity is freed on {result.nominated}"
    if names := [v.name for v in victims if v.controller_kind not in ("", "DaemonSet")]:
        pods, has = ("Pods", "have controllers") if names[1:] else ("Pod", "has a controller")
        yield f"{pods} {join_names(names)} {has}; kschedctl preempt shows whether a replacement pod fits"


def _victims_text(result: PreemptionReport) -> str:
    """Name the victims on the nominated node."""
    chosen = next((c for c in result.candidates if c.node == result.nominated), None)
    if chosen is None or not chosen.victims:
        return ""
    names = [f"{victim.namespace}/{victim.name} (priority {victim.priority})" for victim in chosen.victims]
    shown_names = (
        names
        if len(names) <= _MAX_VICTIMS + 1
        else [*names[:_MAX_VICTIMS], f"{len(names) - _MAX_VICTIMS} more"]
    )
    violations = f", with {plural(chosen.pdb_violations, 'PDB violation')}" if chosen.pdb_violations else ""
    return f", evicting {join_names(shown_names, len(shown_names))}{violations}"


def _preemption_failure_text(result: PreemptionReport) -> str:
    """Explain why preemption does not help."""
    if all(failure.code == "Error" and not failure.plugin for failure in result.failed):
        return "evicting pods cannot resolve these reasons"
    nodes_without_victims = [
        failure.node for failure in result.failed if not failure.plugin and failure.code != "Error"
    ]
    still_failing = [failure for failure in result.failed if failure.plugin]
    parts = (
        [f"no lower-priority pods on {nodes_phrase(nodes_without_victims)}"] if nodes_without_victims else []
    )
    victims_text = "them" if nodes_without_victims else "lower-priority pods"
    for reasons in dict.fromkeys(tuple(failure.reasons) for failure in still_failing):
        nodes = [failure.node for failure in still_failing if tuple(failure.reasons) == reasons]
        verb = "fails" if len(nodes) == 1 else "fail"
        parts.append(
            f"kube-scheduler tests {nodes_phrase(nodes)} with all lower-priority pods removed at once, "
            "including the pod that the affinity needs"
            if reasons == (REASON_AFFINITY,)
            else f"{nodes_phrase(nodes)} {verb} even without {victims_text} ({', '.join(reasons)})"
        )
    return "; ".join(parts)


def score_gap_texts(report: Explanation) -> list[str]:
    """Describe each plugin's score difference from the runner-up."""
    score_gaps = report.comparison.gaps if report.comparison else []
    return [f"{gap.plugin} {gap.points:+d}{f' ({gap.why})' if gap.why else ''}" for gap in score_gaps]


def event_count_note(report: Explanation) -> str | None:
    """Return a note if the event's counts differ from the reasons table."""
    if all(count_rejecting_plugins(failures) <= 1 for failures, _ in group_by_failures(report.nodes)):
        return None
    return "The event counts only each node's first failure; the reasons above list all."
