"""Ask about the first blocked workload of a problem in every way that a user might."""

import json
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from kschedctl import Cluster
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.objects.reporting.report_object import NamedObject
from tests.laws.problems import Problem
from tests.laws.screens import Screen, show
from tests.support import manifests as m


class RouteAnswer(NamedTuple):
    """The type of a cause, and the kind of the first fix. Advice in words has no kind, so its verb stands for one."""

    cause: str | None
    step: str | None


def overview_of(problem: Problem) -> Screen:
    return show(f"explain -c after.json {problem.options}")


def leading_workload(overview: Screen) -> NamedObject | None:
    return overview.blocked[overview.diagnostic.leading_index or 0].workload if overview.blocked else None


def abandon_pod(problem: Problem, namespace: str, name: str) -> None:
    """Give both snapshots a pod without an owner, whose nodeSelector has kept it pending for six weeks."""
    for file in {"before.json", "after.json"}.intersection(problem.files):
        snapshot = json.loads(problem.files[file])
        created = f"{datetime.fromisoformat(snapshot['takenAt']) - timedelta(weeks=6):%Y-%m-%dT%H:%M:%SZ}"
        rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": namespace, "uid": "abandoned", "creationTimestamp": created},
            "spec": m.pod_spec(10) | {"nodeSelector": {"experiment": "over"}},
            "status": {"phase": "Pending", "conditions": [rejection | {"lastTransitionTime": created}]},
        }
        items = snapshot["items"]
        if not any(item["kind"] == "Namespace" and item["metadata"]["name"] == namespace for item in items):
            items.append({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        Path(file).write_text(json.dumps(snapshot | {"items": [*items, pod]}))


def answers_by_route(problem: Problem, overview: Screen) -> dict[str, RouteAnswer]:
    """Return what each screen says. If no workload is blocked, only `simulate` can agree with that."""
    workload = leading_workload(overview)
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
