"""The `nodesNeeded` and `cost` expectations, which limit the new nodes that pods require."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.errors import InputError, Place, UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.task import Task
from kschedctl.whatif.capacity.node_count import fewest_nodes
from kschedctl.whatif.changes.change_text import parse_change
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.fleet.catalogue import load_catalogue
from kschedctl.whatif.fleet.mix import cheapest_fleet
from kschedctl.whatif.fleet.wish import Fleet, Wish
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.context import Basis
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.scenarios.values import Cost, Expectations, NodesNeeded
from kschedctl.whatif.simulate import SimulationResult, simulate
from kschedctl.workloads import WorkloadKey

__all__ = ["Basis", "check_cost", "check_nodes_needed", "with_files_loaded"]


def with_files_loaded(expectations: Expectations) -> Expectations:
    """Read the files that the expectations name, so that another machine can check them."""
    needed, cost = expectations.nodes_needed, expectations.cost
    return replace(
        expectations,
        nodes_needed=needed and replace(needed, loaded=_shape(needed)),
        cost=cost and replace(cost, loaded=load_catalogue(cost.catalogue)),
    )


def check_nodes_needed(wanted: NodesNeeded, basis: Basis, observer: Observer = SILENT) -> ExpectationResult:
    """Check that the number of nodes to add is within the limit.

    Raises:
        UsageError: The node type is malformed, or its `like` node does not exist.
        InputError: The node file is invalid.
    """
    shape = wanted.loaded or _shape(wanted)
    trial, tried = simulate(basis.loaded, basis.options, basis.plan), 0
    lacking, total = _unscheduled(trial, basis)

    def gained(count: int) -> int:
        nonlocal trial, tried
        observer.progress("clusters filled", tried, None)
        plan = replace(basis.plan, changes=(*basis.plan.changes, dataclasses.replace(shape, count=count)))
        trial, tried = simulate(basis.loaded, basis.options, plan), tried + 1
        return total - _unscheduled(trial, basis)[1]

    count = f"at most {plural(wanted.at_most, 'more node')}" if wanted.at_most else "no more nodes"
    title = f"needs {count} like {wanted.shape.removeprefix('like=')}"
    finding = None
    if lacking:
        found = fewest_nodes(gained, total)
        if found.nodes is None:
            more, (left, _) = plural(found.tried, "more node"), _unscheduled(trial, basis)
            finding = Violation(
                f"adding nodes of this type is not enough: with {more}, {_describe(left)}", _whose(left)
            )
        elif found.nodes > wanted.at_most:
            text = f"needs {plural(found.nodes, 'more node')}, expected at most {wanted.at_most}"
            finding = Violation(f"{text}. Without new nodes, {_describe(lacking)}", _whose(lacking))
    if finding is not None:
        finding = replace(finding, already_pending=all(task.was_pending for task in lacking))
    return ExpectationResult(
        Rule.NODES_NEEDED, title, ("nodesNeeded",), (finding,) if finding else (), with_new_nodes=trial
    )


def check_cost(wanted: Cost, basis: Basis, observer: Observer = SILENT) -> ExpectationResult:
    """Check that the cheapest set of new nodes that schedules all pods is within the cost limit.

    Raises:
        UsageError: HiGHS is not installed, or a `like` node does not exist.
        InputError: The catalog is invalid.
    """
    catalogue = wanted.loaded or load_catalogue(wanted.catalogue)
    if not catalogue.priced:
        hint = "Set pricePerHour on every entry of shapes, or use the nodesNeeded expectation."
        raise InputError("the catalog has no prices", place=Place(file=wanted.catalogue), hint=hint)
    # Schedule DaemonSet pods first. One that found a new node full would trigger yet another node.
    manifests = sorted(basis.plan.manifests, key=lambda obj: not isinstance(obj, DaemonSet))
    wish = Wish(replace(basis.plan, manifests=manifests), catalogue.shapes, scope=basis.scope)
    fleet = cheapest_fleet(basis.loaded, basis.options, wish, observer=observer)
    title = f"new nodes cost at most {wanted.at_most:.2f} per hour"
    finding = None
    if not fleet.possible:
        text = f"no combination of node types in the catalog is enough: {fleet.blocker or _describe(fleet.lacking)}"
        finding = Violation(text, _whose(fleet.lacking))
    elif fleet.cost > wanted.at_most:
        least = "" if fleet.bound is None else f"; the lower bound is {fleet.bound:.2f}"
        needed = f"new nodes cost {fleet.cost:.2f} per hour ({_bought(fleet, wish)})"
        finding = Violation(f"{needed}, expected at most {wanted.at_most:.2f}{least}")
    if finding is not None and basis.loaded.pending():
        unscheduled = list(filter(basis.scope, simulate(basis.loaded, basis.options, basis.plan).unscheduled))
        finding = replace(finding, already_pending={task.was_pending for task in unscheduled} == {True})
    return ExpectationResult(
        Rule.COST, title, ("cost",), (finding,) if finding else (), with_new_nodes=fleet.found
    )


def _shape(wanted: NodesNeeded) -> AddNode:
    changes = parse_change("add-node", wanted.shape, wanted.context, name="shape")
    shapes = [change for change in changes if isinstance(change, AddNode)]
    if len(shapes) > 1:
        raise UsageError(
            f"shape {wanted.shape!r} contains {len(shapes)} nodes", hint="Use a file with exactly one Node."
        )
    return shapes[0]


def _whose(tasks: Sequence[Task]) -> WorkloadKey | None:
    """Return the pods' workload, or None if there are several."""
    workloads = {task.workload for task in tasks}
    return workloads.pop() if len(workloads) == 1 else None


def _unscheduled(result: SimulationResult, basis: Basis) -> tuple[list[Task], int]:
    """Return the unscheduled pods, and their number plus the old pods that their rollouts have yet to replace."""
    tasks = list(filter(basis.scope, result.unscheduled))
    workloads = {task.workload for task in tasks}
    return tasks, len(tasks) + sum(rollout.old for rollout in result.stuck if rollout.workload in workloads)


def _describe(tasks: Sequence[Task]) -> str:
    first = tasks[0]
    return f"{plural(len(tasks), 'pod')} cannot be scheduled. {first.name}: {first.cause}"


def _bought(fleet: Fleet, wish: Wish) -> str:
    parts = []
    for column, count in zip(fleet.columns, fleet.mix, strict=True):
        if count:
            where = f" in {column.zone}" if column.zone else ""
            parts.append(f"{count} {wish.shapes[column.shape].name}{where}")
    return ", ".join(parts)


NODES_NEEDED: Final = ExpectationType[NodesNeeded](
    rule="nodes-needed",
    key="nodesNeeded",
    description="The number of new nodes needed is within the limit.",
    schema={
        "type": "object",
        "required": ["shape", "atMost"],
        "additionalProperties": False,
        "description": "Limits how many nodes of one type must be added to schedule the pods.",
        "properties": {
            "shape": {
                "type": "string",
                "minLength": 1,
                "description": "The node type: FILE or like=NODE.",
                "examples": ["like=n4"],
            },
            "atMost": count_schema("The maximum number of added nodes."),
        },
    },
    parse=lambda value, context: NodesNeeded(value["shape"], value["atMost"], context),
    check=lambda wanted, context: [check_nodes_needed(wanted, context.basis, context.observer)],
    next_step="Check the release's replicas and requests, or allow more nodes in the scenario",
    attributes=("nodes_needed",),
    order=110,
    covers_all_pods=True,
)


COST: Final = ExpectationType[Cost](
    rule="cost",
    key="cost",
    description="The cost of new nodes is within the limit.",
    schema={
        "type": "object",
        "required": ["catalogue", "atMost"],
        "additionalProperties": False,
        "description": "Limits the hourly cost of the nodes that must be added to schedule the pods.",
        "properties": {
            "catalogue": {
                "$ref": "#/$defs/path",
                "description": "The file of node types and prices, as for kschedctl plan.",
            },
            "atMost": {
                "type": "number",
                "minimum": 0,
                "maximum": 1000000000000,
                "description": "The maximum hourly cost, in the catalogue's currency.",
            },
        },
    },
    parse=lambda value, context: Cost(context.path(value["catalogue"]), float(value["atMost"])),
    check=lambda wanted, context: [check_cost(wanted, context.basis, context.observer)],
    next_step="Check the release's replicas and requests, or allow a higher cost in the scenario",
    attributes=("cost",),
    order=120,
    covers_all_pods=True,
)
