"""Report the root of a chain once, with the workloads that wait for it."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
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
    problems = list(problems)
    if not roots:
        return problems
    reported = _own_problems(problems, roots)
    titles_without_root = {title_of(entry.workload) for entry in blocked if not entry.root}
    for title, followers in _followers_by_root(problems, roots).items():
        root = roots[followers[0].title]
        links = [link for problem in followers for link in reversed(roots[problem.title].links)]
        is_reported = any(problem.title == title for problem in reported)
        if not is_reported and title in titles_without_root:  # a finding states its cause
            reported.append(Problem(link_lines(links), kind=followers[0].kind, is_background=True))
        else:
            reported = _with_root(reported, root, followers, link_lines(links, root.workload), is_fixed=title in fixed)
    return reported


def _followers_by_root(problems: Iterable[Problem], roots: Mapping[str, ChainRoot]) -> dict[str, list[Problem]]:
    """Group the problems of the waiting workloads by the title of their root."""
    return group_pairs(
        (title_of(roots[problem.title].workload), problem) for problem in problems if problem.title in roots
    )


def _own_problems(problems: Sequence[Problem], roots: Mapping[str, ChainRoot]) -> list[Problem]:
    """Return what no root explains. A waiting workload with a cause of its own keeps its facts, without advice."""
    facts_by_title = {problem.title: problem.facts for problem in problems}
    own_problems = []
    for problem in problems:
        root = roots.get(problem.title)
        if root is None:
            own_problems.append(problem)
        elif has_own_cause(root) and problem.title != title_of(root.workload):
            root_facts = {*root.facts, *facts_by_title.get(title_of(root.workload), ())}
            facts = [*problem.facts[:1], *(fact for fact in problem.facts[1:] if fact not in root_facts)]
            own_problems.append(
                replace(problem, facts=facts, cause=None, hint="", fixes=(), steps=(), is_background=True)
            )
    return own_problems


def _with_root(
    problems: Sequence[Problem],
    root: ChainRoot,
    followers: Sequence[Problem],
    waiting_lines: list[str],
    *,
    is_fixed: bool,
) -> list[Problem]:
    """Put the waiting lines under the root's problem.

    The root gets a new problem if it has none, or only one in the background while a follower is not.
    """
    title = title_of(root.workload)
    is_background = all(problem.is_background for problem in followers)
    index = next((index for index, problem in enumerate(problems) if problem.title == title), None)
    if index is not None and (is_background or not problems[index].is_background):
        cause = problems[index].cause
        if cause is None and problems[index].is_background and not is_fixed:
            cause = replace(root_cause(root), next_step=root.next_step, next_step_first=False)
        extended_problem = replace(problems[index], key=root.workload, waiting=waiting_lines, cause=cause)
        return [*problems[:index], extended_problem, *problems[index + 1 :]]
    new_problem = replace(root_problem(root), waiting=waiting_lines, is_background=is_background)
    other_problems = [problem for problem in problems if problem.title != title]
    return [*other_problems, replace(new_problem, cause=None) if is_fixed else new_problem]


def changed_by(fixes: Sequence[FixReport]) -> set[str]:
    """Return the objects that the first fix changes, and the workloads that it helps."""
    objects = (obj for fix in fixes[:1] for obj in (*fix.helps, *(change.object for change in fix.changes)))
    return set(map(title_of, filter(None, objects)))


def only_root(blocked: Sequence[Blocked]) -> ChainRoot | None:
    """Return the root in a report on one workload."""
    return blocked[0].root if blocked else None
