"""The `headroom` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from fractions import Fraction
from itertools import filterfalse
from typing import Final

from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import is_tainted_control_plane
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.values import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult

_Headroom = tuple[Mapping[str, float], tuple[PoolHeadroom, ...]]


def check_headroom(expectation: PoolHeadroom, result: SimulationResult) -> ExpectationResult:
    """Check that a share of a resource is free."""
    resource, api_state = expectation.resource, result.api_state
    nodes = (
        find_nodes(api_state, expectation.nodes)
        if expectation.nodes
        else filterfalse(is_tainted_control_plane, api_state.nodes)
    )
    usage = result.utilization_after.total({node.name for node in nodes}).get(resource)
    selector_text = f" on {expectation.nodes}" if expectation.nodes else ""
    findings = []
    if usage is None or not usage.allocatable:
        findings.append(Violation(f"no schedulable node{selector_text} has any {resource}"))
    elif (usage.allocatable - usage.requested) * 100 < Fraction(str(expectation.percent)) * usage.allocatable:
        free_percent = (usage.allocatable - usage.requested) * 1000 // usage.allocatable / 10
        text = (
            f"{free_percent:g}% of {resource} is free{selector_text or ' on schedulable nodes'}, "
            f"expected {expectation.percent:g}%"
        )
        pending_note = ", plus what the pending pods need" if result.pending else ""
        findings.append(
            Violation(f"{text} ({usage.shortfall_text(resource, expectation.percent)}{pending_note})")
        )
    title = f"{expectation.percent:g}% of {resource} stays free{selector_text}"
    return ExpectationResult(
        ExpectationRule.HEADROOM, title, ("headroom", *expectation.path), tuple(findings)
    )


def _parse(data: Mapping[str, str] | list[Mapping[str, str]]) -> Iterator[PoolHeadroom]:
    for index, entry in enumerate(data if isinstance(data, list) else [data]):
        for resource, share in entry.items():
            if resource != "nodes":
                path = (index, resource) if isinstance(data, list) else (resource,)
                yield PoolHeadroom(entry.get("nodes", ""), resource, float(share.removesuffix("%")), path)


def _check(wanted: _Headroom, context: CheckContext) -> list[ExpectationResult]:
    by_resource, pools = wanted
    cluster_wide = [PoolHeadroom("", name, share, (name,)) for name, share in by_resource.items()]
    return [check_headroom(headroom, context.result) for headroom in (*cluster_wide, *pools)]


HEADROOM: Final = ExpectationType[_Headroom](
    rule="headroom",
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
    next_step="Add nodes or lower requests to restore the headroom",
    attributes=("headroom", "pool_headroom"),
    order=60,
)
