"""Ask about the first blocked workload of a problem in every way that a user might."""

from collections.abc import Iterator
from typing import NamedTuple

from kschedctl import Cluster
from kschedctl.causes.base import key_of_named
from kschedctl.objects.report_object import NamedObject
from tests.laws.problems import Problem
from tests.laws.screens import Screen, show


class RouteAnswer(NamedTuple):
    """The type of a cause, and the kind of the first fix. Advice in words has no kind, so its verb stands for one."""

    cause: str | None
    step: str | None


def answers_by_route(problem: Problem) -> dict[str, RouteAnswer]:
    """Return what each screen says. If no workload is blocked, only `simulate` can agree with that."""
    overview = show(f"explain -c after.json {problem.options}")
    workload = overview.blocked[overview.diagnostic.leading_index or 0].workload if overview.blocked else None
    commands = _commands(problem, workload) if workload else [("simulate", "simulate -c after.json")]
    screens = {"explain": overview} | {route: show(f"{command} {problem.options}") for route, command in commands}
    return {route: _answer(screen, workload) for route, screen in screens.items()}


def _commands(problem: Problem, workload: NamedObject) -> Iterator[tuple[str, str]]:
    store = Cluster.load("after.json").records.store
    pending = [pod for pod in store.descendant_pods(key_of_named(workload)) if not pod.spec.node_name]
    for pod in pending[:1]:
        yield "pod", f"explain pod/{pod.name} -n {pod.namespace} -c after.json"
    yield "name", f"explain {workload.kind.lower()}/{workload.name} -n {workload.namespace} -c after.json"
    yield "simulate", "simulate -c after.json"
    yield "check", "check -c after.json --jobs 1"
    if "release.yaml" in problem.files:
        yield "gate", "gate -f release.yaml -c before.json --jobs 1"


def _answer(screen: Screen, workload: NamedObject | None) -> RouteAnswer:
    entries = (entry for entry in screen.blocked if workload in (entry.workload, entry.root and entry.root.workload))
    cause = next((entry.leading_cause.type for entry in entries), None)
    if screen.first_fix is not None:
        return RouteAnswer(cause, str(screen.first_fix.kinds[0]))
    return RouteAnswer(cause, screen.first_step and screen.first_step.actions[0].instruction.split()[0])
