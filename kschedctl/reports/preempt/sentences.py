"""The sentences of a `preempt` report, shared by all formats."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.objects.text.phrases import as_sentence, nodes_phrase, plural
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.pod_states import pod_title
from kschedctl.reports.explain.single_pod import UNEVALUATED_VERDICTS
from kschedctl.reports.preempt.model import (
    Aftermath,
    BudgetCharge,
    CandidateNode,
    Displaced,
    EvictedPod,
    FateName,
    NoCandidates,
    Preemption,
    ReplicaPreemptions,
    walk_victims,
)
from kschedctl.reports.wording.sentences import UNREADABLE_DEPENDENCIES_TEXT, format_duration, join_names, pod_notes
from kschedctl.reports.wording.short_reasons import short_text

MAX_NAMES: Final = 4
_SHORT_OUTCOMES: Final = {
    "Preempts": "stays pending",
    "Pending": "stays pending",
    "Gone": "not recreated",
    "Leaving": "already terminating",
    "Static": "keeps running (static pod)",
    "Unknown": "not simulated",
}


def verdict(report: Preemption) -> str:
    """Return the headline."""
    pdbs = sorted(
        {
            f"{victim.namespace}/{pdb.name}"
            for victim in report.evaluated_victims
            for pdb in victim.budgets
            if pdb.violated
        }
    )
    text = _running_pod_text(report) if is_about_running_pod(report) else _outcome_text(report)
    if not pdbs:
        return text
    return f"{text}, which violates {'PDBs' if len(pdbs) > 1 else 'PDB'} {join_names(pdbs, 2)}"


def replicas_verdict(report: Preemption, replicas: ReplicaPreemptions) -> str:
    """Return the headline for all replicas. It names the victims, because `-q` prints nothing else."""
    victims = list(walk_victims(report.displaced))
    if replicas.fitting < replicas.wanted:
        count = f"Only {replicas.fitting:,} of {replicas.wanted:,}"
    else:
        count = "Both" if replicas.wanted == 2 else f"All {replicas.wanted:,}"
    text = f"{count} pods of {workload_of_pod(report.pod).full_name} fit{_verb_suffix(replicas.fitting)}"
    if replicas.new_nodes:
        text += f", with {plural(replicas.new_nodes, 'new node')} from autoscaling" + "," * bool(victims)
    if victims:
        text += f" after preempting {join_names([victim.full_name for victim in victims], 2)}"
        text += ", which violates a PDB" * any(victim.breaks_budget for victim in victims)
    elif not (replicas.cause or replicas.new_nodes or report.kueue):
        text += " without preemption"
    return f"{text}: {replicas.cause.reason}" if replicas.cause else text


def first_pod_text(report: Preemption) -> str:
    """Say what happens to the one pod that a report on all replicas shows in detail."""
    if report.pod.workload is None:
        title = f"Without the other pods, {report.pod.full_name}"
    else:
        title = "One more pod by itself" if report.pod.workload.from_cluster else "The first pod by itself"
    outcome = (
        f"after {_preempting_text(report)}" if report.evaluated_outcome == "Preempts" else f"on {report.selected_node}"
    )
    return f"{title} fits {outcome}."


def is_about_running_pod(report: Preemption) -> bool:
    """Return whether a pod already has a node, and would get one again."""
    is_running = report.pod.exists and report.pod.running_on is not None
    return is_running and not report.resize and report.evaluated_outcome in ("Scheduled", "Preempts")


def _running_pod_text(report: Preemption) -> str:
    state = f"{report.pod.full_name} already runs on {report.pod.running_on}"
    if report.past_victims:
        state += f", after preempting {join_names(report.past_victims, 2)}"
    if report.evaluated_outcome == "Preempts":
        return f"{state}. If it were recreated, it would fit after {_preempting_text(report)}"
    return state


def _outcome_text(report: Preemption) -> str:
    title = as_sentence(pod_title(report.pod)).removesuffix(".")
    is_plural = bool(report.pod.equal_pods)
    fit_verb = "each fit" if is_plural else "fits"
    match report.evaluated_outcome:
        case "Scheduled" if report.resize:
            return f"{title} can be resized on {report.selected_node} without preemption"
        case "Preempts" if report.resize:
            return f"{title} can be resized after {_preempting_text(report)}"
        case "Unschedulable" if report.resize:
            preemption_text = "does not help" if report.eligible else "is not allowed"
            return f"{title} cannot be resized on {report.pod.running_on}, and preemption {preemption_text}"
        case "Scheduled" if report.group is None:
            kueue_preempts = report.kueue is not None and bool(report.kueue.victims)
            return f"{title} {fit_verb} on {report.selected_node}" + " without preemption" * (not kueue_preempts)
        case "Scheduled" | "Preempts" if report.group is not None:
            return f"{title} {_group_verdict(report)}"
        case "Preempts":
            return f"{title} {fit_verb} after {_preempting_text(report)}"
        case outcome if outcome in UNEVALUATED_VERDICTS:
            return f"{title} {UNEVALUATED_VERDICTS[outcome][is_plural]}"
        case _ if report.cluster.unevaluated:
            return f"{title} cannot be evaluated: {UNREADABLE_DEPENDENCIES_TEXT}"
        case _ if report.group is not None and report.group.outcome == "Scheduled":
            return f"{title} is unschedulable; its group is scheduled without it and does not preempt"
        case _ if report.group is not None and report.group.outcome == "WaitingForPreemption":
            victim_count_text = plural(len(report.evaluated_victims), "pod")
            return f"{title} has no node yet; its group is preempting {victim_count_text}"
        case _ if report.group is not None:
            return f"{title} is unschedulable with its group, and preemption does not help"
        case _:
            preemption_text = (
                "preemption does not help" if report.eligible or not report.message else "preemption is not allowed"
            )
            return f"{title} {'are' if is_plural else 'is'} unschedulable, and {preemption_text}"


def _group_verdict(report: Preemption) -> str:
    if report.evaluated_outcome == "Scheduled":
        return f"fits on {report.selected_node} with its group without preemption"
    if not report.evaluated_victims:
        return f"waits for {report.nominated_node} with its group: pods there are still terminating"
    victim_count = len(report.evaluated_victims)
    condition_text = f"once {plural(victim_count, 'pod')} {_is_or_are(victim_count)} preempted"
    return f"fits on {report.nominated_node} with its group {condition_text}"


def _preempting_text(report: Preemption) -> str:
    victim_count = len(report.evaluated_victims)
    if report.equal_nodes:
        return f"preempting {plural(victim_count, 'pod')} on one of {len(report.equal_nodes)} tied nodes"
    return f"preempting {plural(victim_count, 'pod')} on {report.nominated_node}"


def tie_break_text(report: Preemption) -> str | None:
    """Explain how a tie between candidates is broken, if there is one."""
    if not report.equal_nodes:
        return None
    return (
        f"{nodes_phrase(report.equal_nodes)} are tied, so kube-scheduler picks one at random; "
        f"showing {report.nominated_node}, the first by name"
    )


def victim_remarks(victim: EvictedPod) -> str:
    """Note a terminating, static or DaemonSet victim."""
    remarks = []
    if victim.terminating:
        remarks.append("already terminating")
    if victim.static:
        remarks.append("static pod: the kubelet keeps running it")
    elif victim.daemon:
        remarks.append("DaemonSet pod")
    return ", ".join(remarks)


def pdb_charge_text(pdb_charge: BudgetCharge) -> str:
    """Describe an eviction's effect on a PDB: `violates pdb/web (0 allowed)`."""
    pdb_title = f"pdb/{pdb_charge.name}"
    if pdb_charge.number == 0:
        return f"{pdb_title} already counts it as disrupted"
    if pdb_charge.violated:
        return f"violates {pdb_title} ({pdb_charge.allowed} allowed)"
    return f"{pdb_title} ({pdb_charge.number} of {pdb_charge.allowed} allowed)"


def age_text(victim: EvictedPod, report: Preemption) -> str:
    """Format a victim's age: `9 d`, or `over 9 d` if the snapshot time is unknown."""
    if victim.start_time is None:
        return "not started"
    if not victim.age_seconds:
        return f"since {victim.start_time[:10]}"
    prefix = "" if report.age_reference == report.cluster.taken_at else "over "
    return prefix + format_duration(victim.age_seconds)


def timestamp_text(timestamp: str | None) -> str:
    """Format a timestamp to the minute, or `-` for None."""
    return "-" if timestamp is None else timestamp[:16].replace("T", " ")


def victims_outcome_text(victims: Sequence[Displaced], max_names: int = MAX_NAMES) -> str:
    """Describe victims that share an outcome, naming up to `max_names` of them."""
    return f"{join_names([victim.full_name for victim in victims], max_names)} {outcome_phrase(victims)}"


def outcome_phrase(victims: Sequence[Displaced]) -> str:
    """Describe the victims' shared outcome without naming them."""
    first_victim = victims[0]
    is_single = len(victims) == 1
    other_scheduler = first_victim.other_scheduler
    match first_victim.fate:
        case "Moves":
            word = " again" if first_victim.node == first_victim.evicted_from else ""
            return f"{_is_or_are(len(victims))} recreated on {first_victim.node}{word}"
        case "Preempts" if first_victim.node is None:
            return f"preempts other pods but is still unschedulable: {first_victim.message}"
        case "Preempts":
            return f"is recreated on {first_victim.node}, preempting {plural(len(first_victim.victims), 'pod')}"
        case "Pending" if other_scheduler:
            word = "it" if is_single else "them"
            return (
                f"{'is' if is_single else 'are'} handled by another scheduler "
                f"({other_scheduler}), which does not know about "
                f"the nomination and may put {word} back on {first_victim.evicted_from} first"
            )
        case "Pending":
            return f"stay{_verb_suffix(len(victims))} pending: {first_victim.message}"
        case "Gone":
            return f"{'is' if is_single else 'are'} deleted permanently (no controller)"
        case "Leaving":
            return f"{'was' if is_single else 'were'} already terminating"
        case "Static":
            return f"keep{_verb_suffix(len(victims))} running (static pod)"
        case _:
            return f"{_is_or_are(len(victims))} not simulated further"


def short_outcome(victim: Displaced) -> str:
    """Describe a victim's outcome in a table."""
    if victim.fate in ("Moves", "Preempts") and victim.node is not None:
        evictions = f", evicts {len(victim.victims)}" if victim.victims else ""
        return f"recreated on {victim.node}{evictions}"
    if victim.fate == "Pending" and victim.other_scheduler:
        return f"left to {victim.other_scheduler}"
    return _SHORT_OUTCOMES[victim.fate]


def lasting_losses(reports: Sequence[Preemption]) -> Iterator[str]:
    """Name the victims that do not come back, including those of the replacement pods."""
    victims = [victim for report in reports for victim in walk_victims(report.displaced)]
    lost = [victim.full_name for victim in victims if victim.fate == "Gone"]
    # The aftermath of a pod group is not simulated.
    of_groups = (victim for report in reports if report.aftermath is None for victim in report.evaluated_victims)
    lost += [victim.full_name for victim in of_groups if not (victim.owner or victim.static or victim.terminating)]
    if lost := list(dict.fromkeys(lost)):
        yield f"{join_names(lost, 3)} {_is_or_are(len(lost))} deleted permanently (no controller)."
    pending = [victim for victim in victims if victim.fate == "Pending"]
    if names := list(dict.fromkeys(victim.full_name for victim in pending if not victim.other_scheduler)):
        yield f"No replacement can be scheduled for {join_names(names, 3)}."
    if foreign := [victim for victim in pending if victim.other_scheduler]:
        yield f"{victims_outcome_text(foreign[:1])}."


def candidate_verdict(node: CandidateNode, report: Preemption) -> str:
    """Say whether a candidate is chosen, or why not."""
    if node.lost is not None:
        return f"not chosen: {node.lost.text}"
    return "tied" if report.equal_nodes else "chosen"


def victim_tree_lines(
    victims: Sequence[Displaced], max_names: int = MAX_NAMES, depth: int = 0
) -> list[tuple[int, str]]:
    """Return (depth, text) lines for the victims, nesting the pods that their replacements preempt."""
    victims_by_outcome: dict[object, list[Displaced]] = {}
    for victim in victims:
        outcome_key = victim.full_name if victim.victims else (victim.fate, victim.node, victim.message)
        victims_by_outcome.setdefault(outcome_key, []).append(victim)
    tree_lines = []
    for same_outcome_victims in victims_by_outcome.values():
        tree_lines.append((depth, victims_outcome_text(same_outcome_victims, max_names)))
        tree_lines += victim_tree_lines(same_outcome_victims[0].victims, max_names, depth + 1)
    return tree_lines


def notes(report: Preemption) -> list[tuple[str, str]]:
    """Return the (label, text) pairs printed below the tables."""
    note_rows = [("tie", note_text)] if (note_text := tie_break_text(report)) else []
    aftermath = report.aftermath
    if aftermath is not None and aftermath.dropped_nominations:
        lose_verb = "loses" if len(aftermath.dropped_nominations) == 1 else "lose"
        note_rows.append(
            ("note", f"{join_names(aftermath.dropped_nominations)} {lose_verb} the nomination to this node")
        )
    if aftermath is not None and (
        victims_keeping_claims := [
            victim.full_name for victim in walk_victims(aftermath.victims) if victim.keeps_claims
        ]
    ):
        be_verb, pronoun = ("is", "it") if len(victims_keeping_claims) == 1 else ("are", "them")
        note_text = f"{join_names(victims_keeping_claims)} {be_verb} evaluated with the old volumes or devices"
        note_rows.append(("note", f"{note_text}, which may tie {pronoun} to the old node"))
    note_rows += [] if report.resize else pod_notes(report.pod)
    if report.event and report.evaluated_outcome not in ("Preempts", "Scheduled"):
        note_rows.append(("event", report.event))
    return note_rows


def aftermath_summary(aftermath: Aftermath) -> str:
    """Count the outcomes of all direct and indirect victims."""
    outcome_counts = Counter(victim.fate for victim in walk_victims(aftermath.victims))
    direct_victim_count = len(aftermath.victims)
    indirect_victim_count = outcome_counts.total() - direct_victim_count
    subject_text = plural(direct_victim_count, "victim") + (
        f" and {plural(indirect_victim_count, 'pod')} preempted in turn" if indirect_victim_count else ""
    )
    outcome_phrases = ", ".join(
        format_outcome(outcome_counts[outcome])
        for outcome, format_outcome in _OUTCOME_PHRASES.items()
        if outcome_counts[outcome]
    )
    return f"{subject_text}: {outcome_phrases}"


_OUTCOME_PHRASES: Final[Mapping[FateName, Callable[[int], str]]] = MappingProxyType(
    {
        "Moves": lambda count: f"{count} recreated",
        "Preempts": lambda count: f"{count} preempt{_verb_suffix(count)} other pods",
        "Pending": lambda count: f"{count} stay{_verb_suffix(count)} pending",
        "Gone": lambda count: f"{count} deleted permanently",
        "Leaving": lambda count: f"{count} {'was' if count == 1 else 'were'} already terminating",
        "Static": lambda count: f"{count} keep{_verb_suffix(count)} running",
        "Unknown": lambda count: f"{count} not simulated",
    }
)


def _verb_suffix(count: int) -> str:
    return "s" if count == 1 else ""


def _is_or_are(count: int) -> str:
    return "is" if count == 1 else "are"


def short_obstacle(reason: NoCandidates, report: Preemption) -> str:
    """Say on one row why some nodes are no candidates."""
    return short_text(reason.text, reason.cause, report.pod) if reason.why == "NotHelpful" else reason.text
