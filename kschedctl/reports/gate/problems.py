"""What is wrong in the scenarios of a gate, for the summary."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.objects.phrases import format_names
from kschedctl.reports.cause.chains import rooted
from kschedctl.reports.document import Fact
from kschedctl.reports.gate.model import GateFinding, ScenarioResult
from kschedctl.reports.gate.sentences import failure_text, outcome_text, place_text
from kschedctl.reports.model import SourcePlace
from kschedctl.reports.simulate.problems import volume_conflicts
from kschedctl.reports.summary import Problem, cause_facts
from kschedctl.reports.verdicts import capitalized
from kschedctl.whatif.scenarios.check_results import OMITTED


def failures(scenario: ScenarioResult) -> list[str]:
    """Say in a few words what fails."""
    return list(dict.fromkeys(problem.kind for problem in _problems(scenario, in_repository=False)))


def gate_causes(scenarios: Sequence[ScenarioResult], *, in_repository: bool = False) -> list[Fact]:
    """Return each cause once, with its scenarios if there are several. See `place_text` for `in_repository`."""
    causes: dict[object, tuple[Fact, list[str]]] = {}
    for scenario in scenarios:
        blocked = scenario.simulation.blocked_workloads if scenario.simulation else ()
        problems = rooted(_problems(scenario, in_repository=in_repository), blocked)
        for fact in cause_facts(problems, by_size=False):
            causes.setdefault((*fact.texts, *fact.nested_lines), (fact, []))[1].append(scenario.name)
    return [
        replace(fact, texts=[f"In {format_names(names, 3)}: {fact.texts[0]}"]) if scenarios[1:] else fact
        for fact, names in causes.values()
    ]


def _problems(scenario: ScenarioResult, *, in_repository: bool) -> Iterator[Problem]:
    """Yield the blockers, then the findings of each expectation."""
    if scenario.error is not None:
        yield Problem([outcome_text(scenario)])
    locate = partial(place_text, scenario, in_repository=in_repository)
    for blocker in scenario.blockers:
        location = locate(blocker.source or scenario.source)
        kind = capitalized(blocker.summary)
        yield Problem(
            [blocker.message], key=blocker.code, kind=kind, label=", ".join(blocker.workloads[:1]), location=location
        )
    yield from _expectation_problems(scenario, locate)


def _expectation_problems(scenario: ScenarioResult, locate: Callable[[SourcePlace], str]) -> Iterator[Problem]:
    """Yield the findings that no blocker explains."""
    conflicts = volume_conflicts(scenario.simulation) if scenario.simulation else []
    explained = {workload for blocker in conflicts for workload in blocker.workloads}
    unscheduled_causes = _unscheduled_causes(scenario)
    for expectation in scenario.expectations:
        kind = capitalized(failure_text(expectation, scenario.simulation)) if expectation.findings else ""
        for finding in (part for violation in expectation.findings for part in violation.parts or [violation]):
            if scenario.repeats_blocker(finding):
                continue
            problem = _problem(finding, expectation.title, kind, locate)
            if expectation.rule == "max-pending" and finding.cause in unscheduled_causes:
                yield replace(problem, is_background=True)  # it is about the same pods
            elif not (finding.cause == "rollout" and finding.workload in explained):
                yield problem


def _unscheduled_causes(scenario: ScenarioResult) -> set[str]:
    schedulable = (expectation for expectation in scenario.expectations if expectation.rule == "schedulable")
    return {finding.cause for expectation in schedulable for finding in expectation.findings}


def _problem(finding: GateFinding, title: str, kind: str, locate: Callable[[SourcePlace], str]) -> Problem:
    # Each PDB is a cause of its own, with its own nodes and fix.
    cause = finding.message if finding.cause in ("", "PDB") else finding.cause
    is_omission = finding.cause == OMITTED
    return Problem(
        finding.facts or [finding.summary or finding.message],
        key=(title, cause, finding.change == "existing"),
        kind=kind,
        label=finding.workload or "",
        pods=finding.pods,
        cells={"if lost": " and ".join(finding.failed)} if finding.failed else {},
        failure=tuple(finding.failed),
        location="" if is_omission else locate(finding.source),
        is_background=is_omission,
    )
