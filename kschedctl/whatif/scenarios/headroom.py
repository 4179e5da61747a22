"""The `headroom` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import filterfalse
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import lower_first
from kschedctl.objects.text.units import format_resource_amount, format_sums
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import ResourceUsage, is_tainted_control_plane
from kschedctl.whatif.scenarios.check_results import ExpectationResult, UnusableHeadroom, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.usable_headroom import HeadroomUsers
from kschedctl.whatif.scenarios.values import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult

_Headroom = tuple[Mapping[str, float], tuple[PoolHeadroom, ...]]


def _counted_nodes(expectation: PoolHeadroom, simulation_result: SimulationResult) -> Sequence[Node]:
    api_state = simulation_result.api_state
    if expectation.group is not None:
        return list(filter(expectation.group.includes, api_state.nodes))
    if expectation.nodes:
        return find_nodes(api_state, expectation.nodes)
    return list(filterfalse(is_tainted_control_plane, api_state.nodes))


def _usage(expectation: PoolHeadroom, simulation_result: SimulationResult) -> ResourceUsage | None:
    nodes = _counted_nodes(expectation, simulation_result)
    return simulation_result.utilization_after.total({node.name for node in nodes}).get(expectation.resource)


def falls_short(usage: ResourceUsage, expectation: PoolHeadroom) -> bool:
    """Return whether less than the expected share is free."""
    return (usage.allocatable - usage.requested) * 100 < Fraction(str(expectation.percent)) * usage.allocatable


def _free_percent(usage: ResourceUsage) -> float:
    return (usage.allocatable - usage.requested) * 1000 // usage.allocatable / 10


def missing_capacity(expectation: PoolHeadroom, simulation_result: SimulationResult) -> float:
    """Return how much allocatable must be added for the share to be free, or 0 if adding cannot help."""
    usage = _usage(expectation, simulation_result)
    usable_fraction = 1 - Fraction(str(expectation.percent)) / 100
    return max(0.0, float(usage.requested / usable_fraction - usage.allocatable)) if usage and usable_fraction else 0.0


def check_headroom(expectation: PoolHeadroom, simulation_result: SimulationResult) -> ExpectationResult:
    """Check that a share of a resource is free."""
    resource = expectation.resource
    usage = _usage(expectation, simulation_result)
    selector_text = f" on {expectation.nodes}" if expectation.nodes else ""
    violations = []
    if usage is None or not usage.allocatable:
        message = f"no schedulable node{selector_text} has any {resource}"
        advice = f"Add nodes that have {resource}, or correct that name in the scenario's headroom"
        violations.append(Violation(message, wording=Wording(message, advice=advice)))
    elif falls_short(usage, expectation):
        free_percent = _free_percent(usage)
        shortfall_message = (
            f"{free_percent:g}% of {resource} is free{selector_text or ' on schedulable nodes'}, "
            f"expected {expectation.percent:g}%"
        )
        pending_note = ", plus what the pending pods need" if simulation_result.pending else ""
        violations.append(
            Violation(
                f"{shortfall_message} ({usage.shortfall_text(resource, expectation.percent)}{pending_note})",
                amounts={resource: usage.requested_fraction},
                depends_on_placement=bool(expectation.nodes),
                wording=_shortfall_wording(expectation, simulation_result, usage, free_percent),
            )
        )
    title = f"{expectation.percent:g}% of {resource} stays free{selector_text}"
    return ExpectationResult(ExpectationRule.HEADROOM, title, ("headroom", *expectation.path), tuple(violations))


def _shortfall_wording(
    expectation: PoolHeadroom, result: SimulationResult, usage: ResourceUsage, free_percent: float
) -> Wording:
    resource = expectation.resource
    requested, allocatable = format_sums(resource, (usage.requested, usage.allocatable))
    on_nodes = f" on {expectation.nodes}" if expectation.nodes else ""
    return Wording(
        f"pods would request {requested} of {allocatable} {resource}{on_nodes}, which leaves {free_percent:g}% free "
        f"instead of the expected {expectation.percent:g}%",
        ("The pods that stay pending need capacity on top of that.",) if result.pending else (),
        shortfall_advice(expectation, result, usage, on_nodes),
    )


def shortfall_advice(expectation: PoolHeadroom, result: SimulationResult, usage: ResourceUsage, on_nodes: str) -> str:
    """Say how much to add or to free. `on_nodes` names the nodes, after a space."""
    resource = expectation.resource
    excess = ceil(usage.requested - (1 - Fraction(str(expectation.percent)) / 100) * usage.allocatable)
    advice = f"Lower the requests{on_nodes} by {format_resource_amount(resource, excess)} {resource} in total"
    if missing := ceil(missing_capacity(expectation, result)):
        return f"Add nodes with {format_resource_amount(resource, missing)} {resource}, or {lower_first(advice)}"
    return advice


def _parse(raw_expectation: Mapping[str, str] | list[Mapping[str, str]]) -> Iterator[PoolHeadroom]:
    for index, entry in enumerate(raw_expectation if isinstance(raw_expectation, list) else [raw_expectation]):
        for resource, percentage in entry.items():
            if resource != "nodes":
                field_path = (index, resource) if isinstance(raw_expectation, list) else (resource,)
                yield PoolHeadroom(entry.get("nodes", ""), resource, float(percentage.removesuffix("%")), field_path)


def _check(expectation: _Headroom, context: CheckContext) -> list[ExpectationResult]:
    by_resource, pool_headrooms = expectation
    cluster_wide = [PoolHeadroom("", name, percentage, (name,)) for name, percentage in by_resource.items()]
    users = HeadroomUsers(context)
    outcomes = []
    for headroom in (*cluster_wide, *pool_headrooms):
        outcome = check_headroom(headroom, context.result)
        if outcome.passed:
            outcome = replace(outcome, unusable_headroom=tuple(_unusable(headroom, users, context.result)))
        outcomes.append(outcome)
    return outcomes


def _unusable(expectation: PoolHeadroom, users: HeadroomUsers, result: SimulationResult) -> Iterator[UnusableHeadroom]:
    """Check the share again on the nodes of each workload. It is not about one that can use none of its nodes."""
    for nodes, workloads in users.by_nodes(expectation.resource, _counted_nodes(expectation, result)).items():
        usage = result.utilization_after.total(nodes).get(expectation.resource)
        if usage and usage.allocatable and falls_short(usage, expectation):
            yield UnusableHeadroom(expectation, sorted(workloads), sorted(nodes), _free_percent(usage))


HEADROOM: Final = ExpectationType[_Headroom](
    rule="headroom",
    failure="too little capacity stays free",
    key="headroom",
    description="Enough of each resource stays free.",
    schema={
        "description": (
            "The share of each resource that must stay free in total. Use a list to check several node pools."
        ),
        "if": {"type": "array"},
        "then": {"minItems": 1, "items": {"$ref": "#/$defs/headroom"}},
        "else": {"$ref": "#/$defs/headroom"},
    },
    parse=lambda value, _: ({}, tuple(_parse(value))),
    check=_check,
    attributes=("headroom", "pool_headroom"),
    order=60,
    reads_placement=True,
)
