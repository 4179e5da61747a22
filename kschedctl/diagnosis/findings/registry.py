"""Register checks, and run them for every command."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import cache
from importlib import import_module
from operator import attrgetter
from pkgutil import iter_modules
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from kschedctl.diagnosis.findings.acceptance import check_target
from kschedctl.diagnosis.findings.finding import ChangeableAnswer, CheckDefinition, Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.subjects import (
    AppliedObjects,
    AppliedWorkloads,
    ClusterInput,
    CreatedPods,
    SinglePod,
    Subject,
)
from kschedctl.errors import Place, UsageError
from kschedctl.simulation.stages import BlockCode, Stage

_PACKAGE: Final = "kschedctl.diagnosis.findings.checks"
SIMULATION_TOPICS: Final = frozenset(
    {
        "chart_hooks",
        "deleted_volumes",
        "deploy_tools",
        "deployed_charts",
        "disruption_budgets",
        "dormant_workloads",
        "drains",
        "edits",
        "end_losses",
        "expectations",
        "failures",
        "foreign_evictions",
        "motion",
        "new_nodes",
        "object_counts",
        "orders",
        "patches",
        "placement",
        "pool_replacements",
        "quota_without_nodes",
        "replacements",
        "right_sizing",
        "rollouts",
        "starts",
        "trials",
        "unexported_quotas",
        "upgrades",
        "waits",
    }
)
"""Modules that are imported only after a simulation. `runs_on` rejects one that is needed without it."""
_SIMULATION_MODULES: Final = {f"{_PACKAGE}.{topic}" for topic in SIMULATION_TOPICS}
_BASIC_SUBJECTS: Final = (ClusterInput, AppliedObjects, AppliedWorkloads, CreatedPods, SinglePod)
"""The subjects that exist without a simulation."""
_CHECKS: Final[dict[str, CheckDefinition]] = {}
_RUNNERS: Final[dict[type[Subject], list[Callable[[Any], Iterable[Finding]]]]] = {}

S = TypeVar("S", bound=Subject)
Runner = Callable[[S], Iterable[Finding]]


def register(
    check_id: str,
    stage: Stage,
    weight: Weight,
    description: str,
    summary: str = "",
    next_step: str = "",
    *,
    is_mistake: bool = False,
    alternative: str = "",
    asks_for_edit: bool = False,
    prominence: Prominence = Prominence.NORMAL,
    can_change: ChangeableAnswer = "both",
    is_about_contents: bool = False,
    excuse: Excuse = Excuse.NEVER,
    further_options: tuple[str, ...] = (),
) -> CheckDefinition:
    """Define a check. See `CheckDefinition` for the arguments."""
    assert check_id not in _CHECKS, f"check {check_id} is registered twice"
    check = _CHECKS[check_id] = CheckDefinition(
        check_id,
        stage,
        weight,
        description,
        summary,
        next_step,
        is_mistake,
        alternative,
        asks_for_edit,
        prominence,
        can_change,
        is_about_contents,
        excuse=excuse,
        further_options=further_options,
    )
    return check


def runs_on(subject: type[S]) -> Callable[[Runner[S]], Runner[S]]:
    """Call the decorated function for every subject of this type, in every command."""

    def register_runner(runner: Runner[S]) -> Runner[S]:
        assert subject not in _BASIC_SUBJECTS or runner.__module__ not in _SIMULATION_MODULES, (
            f"{runner.__module__} checks {subject.__name__}; remove it from SIMULATION_TOPICS"
        )
        runners = _RUNNERS.setdefault(subject, [])
        runners.append(runner)
        runners.sort(key=attrgetter("__module__"))  # the order of imports must not show in reports
        return runner

    return register_runner


@cache
def _import_checks(*, with_simulation: bool) -> None:
    for check_module in iter_modules(import_module(_PACKAGE).__path__):
        if with_simulation or check_module.name not in SIMULATION_TOPICS:
            import_module(f"{_PACKAGE}.{check_module.name}")


def all_checks() -> Mapping[str, CheckDefinition]:
    """Return every check by id."""
    _import_checks(with_simulation=True)
    return _CHECKS


def registered_check(check_id: str) -> CheckDefinition:
    """Return a check by its id, without importing others if it is known."""
    return _CHECKS.get(check_id) or all_checks()[check_id]


def prominence_of(check_id: str) -> Prominence:
    """Return the prominence of a check. A saved report may have an id that this release does not know."""
    check = _CHECKS.get(check_id) or all_checks().get(check_id)
    return check.prominence if check else Prominence.NORMAL


def further_options_of(check_id: str) -> tuple[str, ...]:
    """Return the options with which the next step of a check repeats the command."""
    check = _CHECKS.get(check_id) or all_checks().get(check_id)
    return check.further_options if check else ()


def excuse_of(check_id: str) -> Excuse:
    """Return when a gate ignores the findings of a check. A failure of the simulation itself has no check."""
    check = _CHECKS.get(check_id) or all_checks().get(check_id)
    return check.excuse if check else Excuse.NEVER


def run_checks(*subjects: Subject) -> list[Finding]:
    """Return the findings about the subjects and their parts."""
    findings = [finding for subject in subjects for finding in _run_checks_on(subject)]
    findings = list(_without_advice_on_foreign_objects(findings))
    # A setting that refuses a workload is not reported again for its pods.
    refused = [_cause_of(finding) for finding in findings if finding.check.stage is Stage.APPLY and finding.settings]
    return [
        finding for finding in findings if finding.check.stage is not Stage.CREATE or _cause_of(finding) not in refused
    ]


def _without_advice_on_foreign_objects(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Replace the advice to match or delete a live object, if that object only shares its name with a manifest."""
    collisions = (finding for finding in findings if finding.instead_of_update)
    advice_by_object = {key: finding.instead_of_update for finding in collisions for key in finding.objects}
    for finding in findings:
        advice = next(filter(None, map(advice_by_object.get, finding.objects)), "") if finding.is_about_update else ""
        yield replace(finding, next_step=advice, alternative="", proposals=()) if advice else finding


def _cause_of(finding: Finding) -> object:
    return finding.check.id, finding.weight, finding.objects, finding.settings


def _run_checks_on(subject: Subject) -> Iterator[Finding]:
    _import_checks(with_simulation=type(subject) not in _BASIC_SUBJECTS)
    findings = [finding for sub_subject in subject.parts() for finding in _run_checks_on(sub_subject)]
    findings += (finding for runner in _RUNNERS.get(type(subject), ()) for finding in runner(subject))
    if isinstance(subject, AppliedObjects) and subject.has_only_skipped_pods:
        findings = [replace(finding, nothing_evaluated=finding.weight is Weight.UNKNOWN) for finding in findings]
    return (finding for finding in findings if finding.weight is not Weight.NOTE or subject.has_notes)


def check_caveat_id(value: str, place: Place | None = None) -> None:
    """Reject a value that is not the id of a check, alone or as `ID=TARGET`.

    Raises:
        UsageError: The id is unknown, or the target is invalid.
    """
    caveat_id, has_target, target = value.partition("=")
    if caveat_id in all_checks():
        if has_target:
            check_target(caveat_id, target, place)
        return
    close_matches = get_close_matches(caveat_id, all_checks(), 1)
    hint = f"Did you mean {close_matches[0]}?" if close_matches else "An uncertain report prints its caveat ids."
    if caveat_id in list(BlockCode):
        hint = "This is a result of the simulation, not a caveat, so it cannot be accepted."
    raise UsageError(f"unknown caveat id {caveat_id!r}", place=place, hint=hint)
