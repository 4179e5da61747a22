"""Lay out causes and next steps, in the same way for every command and format.

A command describes what is wrong as `Problem`s. Those with one cause share a row, and have one next step.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from types import MappingProxyType
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.phrases import plural
from kschedctl.objects.units import format_sum
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.document import CAUSE_LABEL, NEXT_STEP_LABEL, Fact
from kschedctl.reports.grouping import grouped, taking_turns
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.sentences import join_names
from kschedctl.reports.suggest.fixes import FixReport, is_complete, is_fixed
from kschedctl.reports.suggest.sentences import action_rows, question_rows
from kschedctl.reports.table import CellKind, Column, Row, Table

_MAX_TEXT: Final = 500
_MAX_STEPS: Final = 5
_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 3, OutputMedium.MARKDOWN: 100})
_PLAN_STEP: Final = "To find how many nodes these workloads need together, run kschedctl plan with the same inputs"


class Problem(Struct, frozen=True):
    """Something that makes the answer no.

    Attributes:
        facts: What is wrong, one fact in each entry and the main one first.
        subject: What it affects, usually a workload. Empty if the main fact or the headline names that.
        key: Equal for problems with the same cause. By default, the facts are compared.
        kind: Equal for similar causes, which take turns with those of other kinds.
        name: The workload that a fix must help. Its steps and tables name it.
        label: Its name in tables, if it is not a workload.
        pods: The number of pods that it affects, if that is known.
        cells: Further columns of that table, by title.
        request: The scarce resource, and what each pod requests of it.
        state: A further line about the subject, such as its ready pods.
        location: The responsible line in the manifests.
        is_background: Whether it was there before the question, or only follows from another problem.
        hint: The advice if no fix is verified.
        cause: The diagnosis, whose advice applies unless there is a `hint`.
        fixes: Verified fixes for its subject alone.
        steps: Advice that is already laid out, in place of the three above.
        outlasts_fix: Whether its advice holds beside a fix for the whole question.
        waiting: The workloads that wait for its subject, as lines.
        failure: The lost nodes or zones that cause it. The pods of different failures do not add up.
    """

    facts: Sequence[str]
    subject: str = ""
    key: Hashable = None
    kind: str = ""
    name: str = ""
    pods: int = 0
    label: str = ""
    cells: Mapping[str, str] = {}
    request: tuple[str, int] | None = None
    state: str = ""
    location: str = ""
    is_background: bool = False
    hint: str = ""
    cause: RootCause | None = None
    fixes: Sequence[FixReport] = ()
    steps: Sequence[tuple[str, str]] = ()
    outlasts_fix: bool = False
    waiting: Sequence[str] = ()
    failure: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """Its name in a table."""
        return self.label or self.name or self.subject


def by_cause(problems: Iterable[Problem], *, by_size: bool = True) -> list[list[Problem]]:
    """Group problems: new causes first, `by_size` or in their order. Kinds take turns."""
    groups = grouped(problems, lambda problem: (problem.is_background, problem.key or tuple(problem.facts)))
    groups.sort(key=lambda group: -sum(problem.pods for problem in group) if by_size else 0)
    return sorted(taking_turns(groups, lambda group: group[0].kind), key=lambda group: group[0].is_background)


def cause_facts(problems: Iterable[Problem], *, by_size: bool = True) -> list[Fact]:
    """Return one entry for each cause. Its figures are those of the first problem, and a table has the others."""
    return list(map(_cause_fact, by_cause(problems, by_size=by_size)))


def _cause_fact(group: Sequence[Problem]) -> Fact:
    first = group[0]
    main, *lines = map(_clipped, first.facts)
    rows = [_merged(same) for same in grouped(group, lambda problem: (problem.title, *problem.cells.values()))]
    others = [problem for problem in rows[1:] if problem.title]
    table = None
    essential = [f"at {first.location}"] if first.location else []
    if len(others) == 1 and not others[0].cells:
        pods = f" ({plural(others[0].pods, 'pod')})" if others[0].pods else ""
        essential.append(f"same cause: {others[0].title}{pods}")
    elif others:
        essential.append(_total_text(group))
        table = _same_cause_table(others)
    elif group[1:] and not first.pods:
        essential.append(f"{len(group) - 1} more like it")
    essential += first.waiting
    return Fact(
        CAUSE_LABEL,
        [f"{first.subject}: {main}" if first.subject else main],
        [(0, line) for line in (*lines, first.state, *essential) if line],
        table=table,
        essential_lines=[(0, line) for line in essential],
    )


def _clipped(text: str) -> str:
    """Recorded messages can have any length."""
    return text if len(text) <= _MAX_TEXT else f"{text[:_MAX_TEXT].rsplit(' ', 1)[0]} ..."


def _merged(problems: Sequence[Problem]) -> Problem:
    return replace(problems[0], pods=sum(problem.pods for problem in problems))


def _total_text(group: Sequence[Problem]) -> str:
    count = len({problem.title for problem in group})
    if not all(problem.pods for problem in group):
        return f"in total, {count} have this cause"
    if len(failures := grouped(group, lambda problem: problem.failure)) > 1:
        worst = max(sum(problem.pods for problem in problems) for problems in failures)
        return f"{len(failures)} failures affect {plural(count, 'workload')}, up to {plural(worst, 'pod')} each"
    text = f"in total, {plural(sum(problem.pods for problem in group), 'pod')} of {plural(count, 'workload')}"
    requests = [(*problem.request, problem.pods) for problem in group if problem.request]
    if len(requests) < len(group) or len({resource for resource, _, _ in requests}) > 1:
        return text
    resource = requests[0][0]
    amount = sum(amount * pods for _, amount, pods in requests)
    return f"{text}, which request {format_sum(resource, amount)} {resource}"


def _same_cause_table(problems: Sequence[Problem]) -> Table:
    has_pods = all(problem.pods for problem in problems)
    titles = list(dict.fromkeys(title for problem in problems for title in problem.cells))
    columns = [Column("same cause", CellKind.NAME), *[Column("pods", CellKind.NUMBER)] * has_pods]
    columns += (Column(title, CellKind.NAME_CUT) for title in titles)
    rows = [
        Row([problem.title, *[problem.pods] * has_pods, *(problem.cells.get(title, "") for title in titles)])
        for problem in problems
    ]
    return Table(columns, rows, row_noun="row", limits=_ROW_LIMITS)


def step_rows(problems: Sequence[Problem], fixes: Sequence[FixReport] = ()) -> Iterator[tuple[str, str]]:
    """Yield the fix for the whole question, then verified fixes and hints for the problems that it leaves."""
    first_rows = question_rows(fixes, (problem.cause for problem in problems))
    yield from first_rows
    left = [problem for problem in chain(*by_cause(problems)) if problem.outlasts_fix or not _is_fixed(problem, fixes)]
    lack_nodes = [problem for problem in left if problem.fixes and problem.fixes[0].kinds[0] == FixKind.NEW_NODE]
    if len(names := list(dict.fromkeys(problem.title for problem in lack_nodes))) > 1:  # their counts overlap
        yield NEXT_STEP_LABEL, f"Add nodes for {join_names(names, 2)}. {_PLAN_STEP}"
        covered = {problem.cause.summary for problem in lack_nodes if problem.cause}
        left = [
            problem
            for problem in left
            if problem not in lack_nodes and (problem.fixes or _topic(problem) not in covered)
        ]
    for ((label, text), *alternatives), subjects in islice(_subjects_by_advice(left).items(), _MAX_STEPS):
        if (label, text) in first_rows and not alternatives:
            continue
        yield label, f"{join_names(subjects, 2)}: {text}" if subjects else text
        yield from alternatives


def _is_fixed(problem: Problem, fixes: Sequence[FixReport]) -> bool:
    return is_complete(fixes) or (bool(problem.name) and is_fixed(fixes, problem.name))


def _topic(problem: Problem) -> Hashable:
    return problem.cause.summary if problem.cause else problem.key or problem.hint


def _subjects_by_advice(problems: Iterable[Problem]) -> dict[tuple[tuple[str, str], ...], list[str]]:
    """The figures in a hint differ by workload, so the first of each cause stands for the others."""
    subjects: dict[tuple[tuple[str, str], ...], list[str]] = {}
    advised: set[Hashable] = set()
    for problem in sorted(problems, key=lambda problem: (not problem.fixes, problem.is_background)):
        rows = tuple(problem.steps or action_rows(problem.cause, problem.fixes, problem.hint))
        if rows and (problem.fixes or rows in subjects or _topic(problem) not in advised):
            names = subjects.setdefault(rows, [])
            names += [problem.name] * bool(problem.name and problem.name not in names)
            advised.add(_topic(problem))
    return subjects
