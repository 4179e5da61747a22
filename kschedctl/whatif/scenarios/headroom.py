"""The `headroom` expectation."""

from __future__ import annotations

from fractions import Fraction
from itertools import filterfalse

from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import is_reserved
from kschedctl.whatif.scenarios.checks import Check, Finding, Rule
from kschedctl.whatif.scenarios.scenario import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult


def check_headroom(wanted: PoolHeadroom, result: SimulationResult) -> Check:
    """Check that a share of a resource is free."""
    resource, world = wanted.resource, result.world
    nodes = find_nodes(world, wanted.nodes) if wanted.nodes else filterfalse(is_reserved, world.nodes)
    usage = result.after.total({node.name for node in nodes}).get(resource)
    where = f" on {wanted.nodes}" if wanted.nodes else ""
    findings = []
    if usage is None or not usage.allocatable:
        findings.append(Finding(f"no schedulable node{where} has any {resource}"))
    elif (usage.allocatable - usage.requested) * 100 < Fraction(str(wanted.percent)) * usage.allocatable:
        free = (usage.allocatable - usage.requested) * 1000 // usage.allocatable / 10
        text = (
            f"{free:g}% of {resource} is free{where or ' on schedulable nodes'}, expected {wanted.percent:g}%"
        )
        more = ", plus what the pending pods need" if result.pending else ""
        findings.append(Finding(f"{text} ({usage.shortfall_text(resource, wanted.percent)}{more})"))
    title = f"{wanted.percent:g}% of {resource} stays free{where}"
    return Check(Rule.HEADROOM, title, ("headroom", *wanted.path), tuple(findings))
