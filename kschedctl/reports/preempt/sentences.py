"""The sentences of a `preempt` report, shared by all formats."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.explain.groups import GroupReport
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.reports.preempt.model import (
    Aftermath,
    BudgetCharge,
    CandidateNode,
    Displaced,
    EvictedPod,
    FateName,
    Preemption,
)
from kschedctl.reports.sentences import UNTRIED, WANTING, duration, listed, pod_notes, subject
from kschedctl.reports.verdicts import caveat_facts

MOST_NAMES: Final = 4


def verdict(answer: Preemption) -> str:
    """Return the headline."""
    name, many = subject(answer.pod), bool(answer.pod.equal_pods)
    fits = "each fit" if many else "fits"
    match answer.outcome:
        case "Scheduled" if answer.resize:
            return f"{name} can be resized on {answer.selected_node} without preemption"
        case "Preempts" if answer.resize:
            return f"{name} can be resized after {_room(answer)}"
        case "Unschedulable" if answer.resize:
            why = "does not help" if answer.eligible else "is not allowed"
            return f"{name} cannot be resized on {answer.pod.running_on}, and preemption {why}"
        case "Scheduled" if answer.group is None:
            return f"{name} {fits} on {answer.selected_node} without preemption"
        case "Scheduled" | "Preempts" if answer.group is not None:
            return f"{name} {_in_group(answer, answer.group)}"
        case "Preempts":
            return f"{name} {fits} after {_room(answer)}"
        case outcome if outcome in UNTRIED:
            return f"{name} {UNTRIED[outcome][many]}"
        case _ if answer.cluster.unevaluated:
            return f"{name} cannot be evaluated: {WANTING}"
        case _ if answer.group is not None and answer.group.outcome == "Scheduled":
            return f"{name} is unschedulable; its group is scheduled without it and does not preempt"
        case _ if answer.group is not None and answer.group.outcome == "WaitingForPreemption":
            evicted = plural(len(answer.victims), "pod")
            return f"{name} has no node yet; its group is preempting {evicted}"
        case _ if answer.group is not None:
            return f"{name} is unschedulable with its group, and preemption does not help"
        case _:
            why = (
                "preemption does not help"
                if answer.eligible or not answer.message
                else "preemption is not allowed"
            )
            return f"{name} {'are' if many else 'is'} unschedulable, and {why}"


def _in_group(answer: Preemption, group: GroupReport) -> str:
    if answer.outcome == "Scheduled":
        return f"fits on {answer.selected_node} with its group without preemption"
    if not answer.victims:
        return f"waits for {answer.nominated_node} with its group: pods there are still terminating"
    count = len(answer.victims)
    once = f"once {plural(count, 'pod')} {_is(count)} preempted"
    return f"fits on {answer.nominated_node} with its group {once}"


def _room(answer: Preemption) -> str:
    count = len(answer.victims)
    if answer.equal_nodes:
        return f"preempting {plural(count, 'pod')} on one of {len(answer.equal_nodes)} tied nodes"
    return f"preempting {plural(count, 'pod')} on {answer.nominated_node}"


def tie(answer: Preemption) -> str | None:
    """Explain how a tie between candidates is broken, if there is one."""
    if not answer.equal_nodes:
        return None
    return (
        f"{nodes_phrase(answer.equal_nodes)} are tied, so kube-scheduler picks one at random; "
        f"showing {answer.nominated_node}, the first by name"
    )


def marks(victim: EvictedPod) -> str:
    """Note a terminating, static or DaemonSet victim."""
    told = []
    if victim.terminating:
        told.append("already terminating")
    if victim.static:
        told.append("static pod: the kubelet keeps running it")
    elif victim.daemon:
        told.append("DaemonSet pod")
    return ", ".join(told)


def budget(charge: BudgetCharge) -> str:
    """Describe an eviction's effect on a PDB: `violates pdb/web (0 allowed)`."""
    name = f"pdb/{charge.name}"
    if charge.number == 0:
        return f"{name} already counts it as disrupted"
    if charge.violated:
        return f"violates {name} ({charge.allowed} allowed)"
    return f"{name} ({charge.number} of {charge.allowed} allowed)"


def age(victim: EvictedPod, answer: Preemption) -> str:
    """Format a victim's age: `9 d`, or `over 9 d` if the snapshot time is unknown."""
    if victim.start_time is None:
        return "not started"
    if not victim.age_seconds:
        return f"since {victim.start_time[:10]}"
    at_least = "" if answer.age_reference == answer.cluster.taken_at else "over "
    return at_least + duration(victim.age_seconds)


def moment(time: str | None) -> str:
    """Format a timestamp to the minute, or `-` for None."""
    return "-" if time is None else time[:16].replace("T", " ")


def fate(victims: Sequence[Displaced], most: int = MOST_NAMES) -> str:
    """Describe victims that share an outcome, naming up to `most` of them."""
    return f"{listed([victim.full_name for victim in victims], most)} {fate_predicate(victims)}"


def fate_predicate(victims: Sequence[Displaced]) -> str:
    """Describe the victims' shared outcome without naming them."""
    first, one = victims[0], len(victims) == 1
    other = first.other_scheduler
    match first.fate:
        case "Moves":
            again = " again" if first.node == first.evicted_from else ""
            return f"{_is(len(victims))} recreated on {first.node}{again}"
        case "Preempts" if first.node is None:
            return f"preempts other pods but is still unschedulable: {first.message}"
        case "Preempts":
            return f"is recreated on {first.node}, preempting {plural(len(first.victims), 'pod')}"
        case "Pending" if other:
            again = "it" if one else "them"
            return (
                f"{'is' if one else 'are'} handled by another scheduler ({other}), which does not know about "
                f"the nomination and may put {again} back on {first.evicted_from} first"
            )
        case "Pending":
            return f"{_verb(victims, 'stay')} pending: {first.message}"
        case "Gone":
            return f"{'is' if one else 'are'} deleted permanently (no controller)"
        case "Leaving":
            return f"{'was' if one else 'were'} already terminating"
        case "Static":
            return f"{_verb(victims, 'keep')} running (static pod)"
        case _:
            return f"{_is(len(victims))} not simulated further"


def _verb(victims: Sequence[Displaced], verb: str) -> str:
    return f"{verb}s" if len(victims) == 1 else verb


def verdict_on(node: CandidateNode, answer: Preemption) -> str:
    """Say whether a candidate is chosen, or why not."""
    if node.lost is not None:
        return node.lost.text
    return "tied" if answer.equal_nodes else "chosen"


def tree(victims: Sequence[Displaced], most: int = MOST_NAMES, depth: int = 0) -> list[tuple[int, str]]:
    """Return (depth, text) lines for the victims, nesting the pods that their replacements preempt."""
    alike: dict[object, list[Displaced]] = {}
    for victim in victims:
        key = victim.full_name if victim.victims else (victim.fate, victim.node, victim.message)
        alike.setdefault(key, []).append(victim)
    lines = []
    for group in alike.values():
        lines.append((depth, fate(group, most)))
        lines += tree(group[0].victims, most, depth + 1)
    return lines


def notes(answer: Preemption) -> list[tuple[str, str]]:
    """Return the (label, text) pairs printed below the tables."""
    rows = [("tie", told)] if (told := tie(answer)) else []
    after = answer.aftermath
    if after is not None and after.placed_on is None:
        rows.append(("warning", f"{answer.pod.full_name} is still unschedulable afterward: {after.message}"))
    if after is not None and after.dropped_nominations:
        lose = "loses" if len(after.dropped_nominations) == 1 else "lose"
        rows.append(("note", f"{listed(after.dropped_nominations)} {lose} the nomination to this node"))
    if after is not None and (kept := [v.full_name for v in deep(after.victims) if v.keeps_claims]):
        told = f"{listed(kept)} {'is' if len(kept) == 1 else 'are'} evaluated with the old volumes or devices"
        rows.append(("note", f"{told}, which may tie {'it' if len(kept) == 1 else 'them'} to the old node"))
    if answer.no_candidates and not answer.candidates and not answer.resize:
        rows.append(
            ("next step", "For fixes that need no preemption, run the same pod through: kschedctl explain")
        )
    rows += [] if answer.resize else pod_notes(answer.pod, answer.cluster)
    rows += caveat_facts(answer.cluster.caveats)
    if answer.event and answer.outcome not in ("Preempts", "Scheduled"):
        rows.append(("event", answer.event))
    return rows


def summary(after: Aftermath) -> str:
    """Count the outcomes of all direct and indirect victims."""
    fates = Counter(victim.fate for victim in deep(after.victims))
    direct = len(after.victims)
    further = fates.total() - direct
    of = plural(direct, "victim") + (f" and {plural(further, 'pod')} preempted in turn" if further else "")
    return f"{of}: {', '.join(phrase(fates[fate]) for fate, phrase in _PHRASES.items() if fates[fate])}"


def deep(victims: Sequence[Displaced]) -> Iterator[Displaced]:
    """Walk the victim tree in preorder."""
    for victim in victims:
        yield victim
        yield from deep(victim.victims)


_PHRASES: Final[Mapping[FateName, Callable[[int], str]]] = MappingProxyType(
    {
        "Moves": lambda n: f"{n} recreated",
        "Preempts": lambda n: f"{n} preempt{_s(n)} other pods",
        "Pending": lambda n: f"{n} stay{_s(n)} pending",
        "Gone": lambda n: f"{n} deleted permanently",
        "Leaving": lambda n: f"{n} {'was' if n == 1 else 'were'} already terminating",
        "Static": lambda n: f"{n} keep{_s(n)} running",
        "Unknown": lambda n: f"{n} not simulated",
    }
)


def _s(count: int) -> str:
    return "s" if count == 1 else ""


def _is(count: int) -> str:
    return "is" if count == 1 else "are"
