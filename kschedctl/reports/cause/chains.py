"""Report the root of a chain once, with the workloads that wait for it."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import format_names, lower_first
from kschedctl.objects.report_object import NamedObject
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.model import Blocked, ChainLink, ChainRoot
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.reports.summary import Problem
from kschedctl.workloads import WorkloadKey

_MAX_LINES: Final = 4


def title_of(workload: NamedObject) -> str:
    """Return `NAMESPACE/KIND/NAME`."""
    return str(WorkloadKey(workload.kind, workload.namespace or "", workload.name))


def link_lines(links: Iterable[ChainLink], root: NamedObject | None = None) -> list[str]:
    """Say which workloads wait for which. The `root` is the subject of the lines before."""
    lines = []
    groups = group_pairs(((link.waits_for, link.text), link.workload) for link in dict.fromkeys(links))
    for (awaited, text), workloads in groups.items():
        if awaited in workloads:
            lines.append(f"{'it' if awaited == root else title_of(awaited)} waits for its own pods ({text})")
            workloads.remove(awaited)
        if not workloads:
            continue
        names = format_names(list(map(title_of, workloads)), 2)
        target = "it" if awaited == root else title_of(awaited)
        lines.append(f"{names} {'wait' if workloads[1:] else 'waits'} for {target} ({text})")
    return (
        [*lines[: _MAX_LINES - 1], f"{len(lines) - _MAX_LINES + 1} more links; see -o json"]
        if lines[_MAX_LINES:]
        else lines
    )


def root_cause(root: ChainRoot) -> RootCause:
    """Return the root with its advice, which precedes any fix that only works around it."""
    text = "; ".join(root.facts)
    step = root.next_step
    if step and root.links[0].workload != root.links[0].waits_for:
        step = f"For {title_of(root.workload)}: {lower_first(step)}"
    return RootCause(code=root.code, summary=text, text=text, next_step=step, next_step_first=bool(step))


def root_problem(root: ChainRoot) -> Problem:
    """Return the problem of a root that the question is not about."""
    return Problem(
        root.facts,
        title_of(root.workload),
        key=root.workload,
        kind=root.code,
        cause=root_cause(root),
        waiting=link_lines(reversed(root.links), root.workload),
    )


def has_own_cause(root: ChainRoot) -> bool:
    """Return whether the first workload's cause is worth stating too, as what the existing nodes lack is."""
    return root.links[0].code == "Autoscaler"


def rooted(problems: Iterable[Problem], blocked: Sequence[Blocked], fixed: Container[str] = ()) -> list[Problem]:
    """Replace the problems of the workloads that wait with lines under that of their root.

    `fixed` are the workloads that the first fix changes. Such a root needs no advice.
    """
    roots = {title_of(entry.workload): entry.root for entry in blocked if entry.root and entry.stage != "evict"}
    if not roots:
        return list(problems)
    problems = list(problems)
    facts_by_title = {problem.title: problem.facts for problem in problems}
    kept: list[Problem] = []
    followers: dict[str, list[Problem]] = {}
    for problem in problems:
        if root := roots.get(problem.title):
            followers.setdefault(title_of(root.workload), []).append(problem)
            if has_own_cause(root) and problem.title != title_of(root.workload):
                stated = {*root.facts, *facts_by_title.get(title_of(root.workload), ())}
                facts = [*problem.facts[:1], *(fact for fact in problem.facts[1:] if fact not in stated)]
                kept.append(replace(problem, facts=facts, cause=None, hint="", fixes=(), steps=(), is_background=True))
        else:
            kept.append(problem)
    listed = {title_of(entry.workload) for entry in blocked if not entry.root}
    for title, own in followers.items():
        root = roots[own[0].title]
        links = [link for problem in own for link in reversed(roots[problem.title].links)]
        waiting = link_lines(links, root.workload)
        is_background = all(problem.is_background for problem in own)
        index = next((index for index, problem in enumerate(kept) if problem.title == title), None)
        if index is not None and (is_background or not kept[index].is_background):
            cause = kept[index].cause
            if cause is None and kept[index].is_background and title not in fixed:
                cause = replace(root_cause(root), next_step=root.next_step, next_step_first=False)
            kept[index] = replace(kept[index], key=root.workload, waiting=waiting, cause=cause)
        elif index is None and title in listed:  # a finding states its cause
            kept.append(Problem(link_lines(links), kind=own[0].kind, is_background=True))
        else:
            kept = [problem for problem in kept if problem.title != title]
            problem = replace(root_problem(root), waiting=waiting, is_background=is_background)
            kept.append(replace(problem, cause=None) if title in fixed else problem)
    return kept


def changed_by(fixes: Sequence[FixReport]) -> set[str]:
    """Return the objects that the first fix changes, and the workloads that it helps."""
    objects = (obj for fix in fixes[:1] for obj in (*fix.helps, *(change.object for change in fix.changes)))
    return set(map(title_of, filter(None, objects)))


def only_root(blocked: Sequence[Blocked]) -> ChainRoot | None:
    """Return the root in a report on one workload."""
    return blocked[0].root if blocked else None
