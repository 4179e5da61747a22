"""The sentences of an `explain` report, shared by all formats."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.plugins.affinity_counts import REASON_AFFINITY
from kschedctl.control_plane.scheduler.preemption.evaluator import REASON_POLICY_NEVER
from kschedctl.diagnosis.findings.subjects import NO_NODES
from kschedctl.objects.text.phrases import as_sentence, nodes_phrase, plural
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.explain.model import Explanation, FaultReport, NodeReport
from kschedctl.reports.explain.pod_group_sentences import member_verdict
from kschedctl.reports.explain.pod_states import pod_title
from kschedctl.reports.explain.preemption_model import PreemptionReport, Victim
from kschedctl.reports.explain.rejection_reasons import count_rejecting_plugins, group_by_failures
from kschedctl.reports.explain.single_pod import UNEVALUATED_VERDICTS
from kschedctl.reports.layout.document import TextLines
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.model import ClusterSummary, PodSummary
from kschedctl.reports.wording.sentences import (
    UNREADABLE_DEPENDENCIES_TEXT,
    all_replicas_command,
    join_names,
    never_preempts_text,
)

_MAX_VICTIMS: Final = 2


def verdict(report: Explanation) -> str:
    """Return the scheduler's result, without its cause."""
    title = as_sentence(pod_title(report.pod)).removesuffix(".")
    node_count = report.cluster.nodes
    is_plural = bool(report.pod.equal_pods)
    group_verdict = _group_verdict(report)
    match report.evaluated_outcome:
        case "Scheduled":
            return f"{title} can {'each ' if is_plural else ''}be scheduled on {_selected_node_text(report)}"
        case outcome if outcome in UNEVALUATED_VERDICTS:
            return f"{title} {UNEVALUATED_VERDICTS[outcome][is_plural]}"
        case _ if report.cluster.unevaluated:
            return f"{title} cannot be evaluated: {UNREADABLE_DEPENDENCIES_TEXT if node_count else NO_NODES}"
        case _ if not node_count:
            return f"{title} {'are' if is_plural else 'is'} unschedulable: the cluster has no nodes"
        case _ if group_verdict is not None:
            return f"{title} {group_verdict}"
        case _ if report.preemption is not None and report.needs_preemption:
            return (
                f"{title} {'each fit' if is_plural else 'fits'} only by preempting {victims_phrase(report.preemption)}"
            )
        case _:
            return f"{title} {'are' if is_plural else 'is'} unschedulable: 0/{node_count} nodes are available"


def _nominated_victims(preemption: PreemptionReport) -> list[Victim]:
    return next(
        (candidate.victims for candidate in preemption.candidates if candidate.node == preemption.nominated), []
    )


def victims_phrase(preemption: PreemptionReport) -> str:
    """Count the victims on the nominated node. A brief report does not have them."""
    victims = _nominated_victims(preemption)
    return plural(len(victims), "pod") if victims else "lower-priority pods"


def eviction_warnings(preemption: PreemptionReport) -> Iterator[str]:
    """Say which pods the preemption evicts, and which of them do not come back."""
    tie = f", one of {len(preemption.chosen)} tied nodes" if len(preemption.chosen) > 1 else ""
    yield f"kube-scheduler picks {preemption.nominated}{tie}{_victims_text(preemption)}"
    yield from _lasting_effects(preemption)
    yield from preemption_remarks(preemption)[:1]


def unevaluated_replicas(pod: PodSummary) -> Iterator[str]:
    """Warn that a pass is about one pod of a manifest that has several."""
    workload = pod.workload
    if workload and not workload.from_cluster and (workload.pods or 0) > 1:
        yield f"Only one of its {workload.pods:,} pods was evaluated"


def all_replicas_blocks(pod: PodSummary, cluster: ClusterSummary) -> Iterator[TextLines]:
    """Give the command that goes with that warning. It is no next step, which would displace that of a doubt."""
    if any(unevaluated_replicas(pod)):
        yield TextLines([all_replicas_command(pod, cluster)], heading="To schedule all replicas:", no_wrap=True)


def preemption_obstacles(preemption: PreemptionReport, cause: RootCause | None) -> Iterator[str]:
    """Say why the pod does not preempt, if a reader might expect it to."""
    if preemption.message == REASON_POLICY_NEVER:
        yield from filter(None, [never_preempts_text(cause)])
    elif any(failure.reasons == [REASON_AFFINITY] for failure in preemption.failed):
        yield "Preemption does not help, because it would also evict the pod that the affinity needs"
    elif any(failure.plugin for failure in preemption.failed):
        yield "Evicting the lower-priority pods would not help"


def recovery_text(report: Explanation) -> str:
    """Give the outlook of a pod that has `recovery_notes`."""
    return f"{report.pod.full_name} is expected to become ready on {report.pod.running_on}"


def selection_text(report: Explanation) -> str:
    """Say why the selected node wins."""
    node_count = report.cluster.nodes
    if report.feasible == 1:
        return f"{'No other node fits' if node_count > 1 else 'It is the only node'}, so kube-scheduler skips scoring"
    all_nodes = "Both nodes" if node_count == 2 else f"All {node_count:,} nodes"
    fitting = f"{all_nodes} fit" if report.feasible == node_count else _fitting_text(report)
    if report.ties is not None and len(report.ties.nodes) == node_count == 2:
        return f"{fitting} and have the same score, so kube-scheduler may pick either"
    if report.ties is not None:
        choice = "either of the two" if len(report.ties.nodes) == 2 else f"any of the {len(report.ties.nodes):,}"
        return f"{fitting}, and kube-scheduler may pick {choice} with the best score"
    if report.comparison is None or not report.comparison.gaps:
        return fitting
    gap = report.comparison.gaps[0]
    lead = f"{report.selected_node} beats {report.comparison.runner_up} mainly on {gap.plugin}"
    return f"{fitting}. {lead} ({gap.why})" if gap.why else f"{fitting}. {lead}"


def _fitting_text(report: Explanation) -> str:
    if unevaluated_count := _unevaluated_count(report):
        evaluated_count = report.cluster.nodes - unevaluated_count
        return (
            f"kube-scheduler tries {evaluated_count:,} of {report.cluster.nodes:,} nodes, and {report.feasible:,} fit"
        )
    return f"{report.feasible:,} of {report.cluster.nodes:,} nodes fit"


def _unevaluated_count(report: Explanation) -> int:
    return sum(not node.feasible and node.status is None and not node.all_failures for node in report.nodes)


def _group_verdict(report: Explanation) -> str | None:
    """Return the verdict if the pod's group is what keeps it pending."""
    if report.group is None or report.evaluated_outcome != "Unschedulable":
        return None
    return member_verdict(report.pod.full_name, report.group, report.feasible)


def _selected_node_text(report: Explanation) -> str:
    if report.ties is None:
        return str(report.selected_node)
    return f"{report.selected_node} (tied with {plural(len(report.ties.nodes) - 1, 'other node')})"


def score_summary(report: Explanation) -> str:
    """Summarize the winning score and the number of feasible nodes."""
    node_count_text = plural(report.cluster.nodes, "node")
    if report.feasible == 1 and not report.scored:
        return f"1 of {node_count_text} feasible, so kube-scheduler skips scoring"
    feasible_text = _feasible_text(report)
    nodes_by_score = ranked_nodes(report)
    if len(nodes_by_score) < 2:
        return feasible_text
    if report.ties:
        return f"Score {nodes_by_score[0].total} each; {feasible_text}"
    best, runner_up = nodes_by_score[:2]
    return f"Score {best.total}, next best {runner_up.total} ({runner_up.name}); {feasible_text}"


def _feasible_text(report: Explanation) -> str:
    node_count_text = plural(report.cluster.nodes, "node")
    if unevaluated_count := _unevaluated_count(report):
        evaluated_count = report.cluster.nodes - unevaluated_count
        return f"{report.feasible} feasible of {evaluated_count} evaluated, {node_count_text} in total"
    return f"{report.feasible} of {node_count_text} feasible"


def ranked_nodes(report: Explanation) -> list[NodeReport]:
    """Sort the scored nodes: the selected one first, then by score and name."""
    scored_nodes = [node for node in report.nodes if node.total is not None]
    return sorted(
        scored_nodes, key=lambda node: (node.name != report.selected_node, -(node.total or 0), natural_key(node.name))
    )


def known_bug_text(bug: FaultReport) -> str:
    """Describe a known kube-scheduler bug."""
    return f"In kube-scheduler: {bug.text} ({bug.issue}, fixed in {bug.mended})"


def tie_break_text(report: Explanation) -> str | None:
    """Explain how a tie is broken, if there is one."""
    ties = report.ties
    if ties is None:
        return None
    version = report.scheduler.version
    tied_node_count = len(ties.nodes)
    if ties.chance is not None:
        rule_text = f"kube-scheduler {version} picks one of the {tied_node_count} at random"
        choice_text = "the first by name" if ties.rule != "random" else "the one chosen by --seed"
        return f"{rule_text}; showing {choice_text}"
    if ties.rule == "upstream":
        rule_text = f"kube-scheduler {version} may pick any tied node, as its node order changes on restart"
        return f"{rule_text}; showing {report.selected_node}, by list order"
    choice_text = "the first by name" if ties.rule == "first" else "the one chosen by --seed"
    return f"{report.selected_node} is {choice_text} (--tie-break {ties.rule}); kube-scheduler may pick another"


def preemption_text(preemption: PreemptionReport) -> str:
    """Say whether and where preemption helps."""
    if not preemption.eligible:
        if preemption.message == REASON_POLICY_NEVER:
            return "Disabled: the pod or its PriorityClass sets preemptionPolicy: Never"
        return preemption.message.rstrip(".")
    if preemption.nominated is None:
        return f"Does not help: {_preemption_failure_text(preemption)}"
    possible_on_text = f"Possible on {nodes_phrase([candidate.node for candidate in preemption.candidates])}"
    if len(preemption.candidates) == 1:
        return possible_on_text + _victims_text(preemption)
    if len(preemption.chosen) == 1:
        return f"{possible_on_text}; picks {preemption.nominated}{_victims_text(preemption)}"
    return (
        f"{possible_on_text}; picks one of {len(preemption.chosen)} at random, such as "
        f"{preemption.nominated}{_victims_text(preemption)}"
    )


def preemption_remarks(preemption: PreemptionReport) -> list[str]:
    """Name the lower-priority pods that PDBs protect from preemption."""
    if preemption.nominated is None:
        return []
    return [
        f"{pod.pod} on {pod.node} has a lower priority ({pod.priority}), but evicting it would violate PDB {pod.pdb}"
        for pod in preemption.spared
    ]


def victim_order_notes(report: Explanation) -> list[str]:
    """State the rule that chose between pods of equal priority, if the report shows one that stays."""
    if report.preemption is None:
        return []
    victims = {
        f"{victim.namespace}/{victim.name}": victim.priority for victim in _nominated_victims(report.preemption)
    }
    neighbors = (holder for holder in report.holders if holder.node == report.preemption.nominated)
    if not any(holder.pod not in victims and holder.priority in victims.values() for holder in neighbors):
        return []
    return ["At equal priority, kube-scheduler tries to keep the pods that started first, whatever their controller"]


def _lasting_effects(preemption: PreemptionReport) -> Iterator[str]:
    victims = _nominated_victims(preemption)
    if victim_names := [victim.name for victim in victims if victim.unmanaged]:
        pod_noun, have_verb, be_verb = ("Pods", "have", "are") if len(victim_names) > 1 else ("Pod", "has", "is")
        yield f"{pod_noun} {join_names(victim_names)} {have_verb} no controller and {be_verb} not recreated"
    if victim_names := [victim.name for victim in victims if victim.controller_kind == "DaemonSet"]:
        pod_noun, stay_verb = (
            ("replacements for DaemonSet pods", "stay")
            if len(victim_names) > 1
            else ("replacement for DaemonSet pod", "stays")
        )
        yield (
            f"The {pod_noun} {join_names(victim_names)} {stay_verb} pending until "
            f"capacity is freed on {preemption.nominated}"
        )


def preemption_effects(preemption: PreemptionReport) -> Iterator[str]:
    """Say what happens to the victims on the nominated node."""
    yield from _lasting_effects(preemption)
    victims = _nominated_victims(preemption)
    if victim_names := [victim.name for victim in victims if victim.controller_kind not in ("", "DaemonSet")]:
        pod_noun, have_verb = ("Pods", "have controllers") if len(victim_names) > 1 else ("Pod", "has a controller")
        yield (
            f"{pod_noun} {join_names(victim_names)} {have_verb}; kschedctl "
            "preempt shows whether a replacement pod fits"
        )


def _victims_text(preemption: PreemptionReport) -> str:
    """Name the victims on the nominated node."""
    nominated = next(
        (candidate for candidate in preemption.candidates if candidate.node == preemption.nominated), None
    )
    if nominated is None or not nominated.victims:
        return ""
    names = [f"{victim.namespace}/{victim.name} (priority {victim.priority})" for victim in nominated.victims]
    if len(names) > _MAX_VICTIMS + 1:
        names = [*names[:_MAX_VICTIMS], f"{len(names) - _MAX_VICTIMS} more"]
    violations = f", with {plural(nominated.pdb_violations, 'PDB violation')}" if nominated.pdb_violations else ""
    return f", evicting {join_names(names, len(names))}{violations}"


def _preemption_failure_text(preemption: PreemptionReport) -> str:
    """Explain why preemption does not help."""
    if all(failure.code == "Error" and not failure.plugin for failure in preemption.failed):
        return "evicting pods cannot resolve these reasons"
    victimless = [failure.node for failure in preemption.failed if not failure.plugin and failure.code != "Error"]
    still_failing = [failure for failure in preemption.failed if failure.plugin]
    phrases = [f"no lower-priority pods on {nodes_phrase(victimless)}"] if victimless else []
    victims_text = "them" if victimless else "lower-priority pods"
    for reasons in dict.fromkeys(tuple(failure.reasons) for failure in still_failing):
        nodes = [failure.node for failure in still_failing if tuple(failure.reasons) == reasons]
        fail_verb = "fails" if len(nodes) == 1 else "fail"
        phrases.append(
            f"kube-scheduler tests {nodes_phrase(nodes)} with all lower-priority pods removed at once, "
            "including the pod that the affinity needs"
            if reasons == (REASON_AFFINITY,)
            else f"{nodes_phrase(nodes)} {fail_verb} even without {victims_text} ({', '.join(reasons)})"
        )
    return "; ".join(phrases)


def score_gap_texts(report: Explanation) -> list[str]:
    """Describe each plugin's score difference from the runner-up."""
    score_gaps = report.comparison.gaps if report.comparison else []
    return [f"{gap.plugin} {gap.points:+d}{f' ({gap.why})' if gap.why else ''}" for gap in score_gaps]


def event_count_note(report: Explanation) -> str | None:
    """Return a note if the event's counts differ from the reasons table."""
    if all(count_rejecting_plugins(failures) <= 1 for failures, _ in group_by_failures(report.nodes)):
        return None
    return "The event counts only each node's first failure; the reasons above list all."
