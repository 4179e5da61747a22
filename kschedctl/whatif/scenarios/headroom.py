"""The `headroom` expectation."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from fractions import Fraction
from itertools import filterfalse

from kschedctl.admission.invalid import Invalid
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod_requests import pod_requests, to_saturated_units
from kschedctl.plugins.node_affinity import required_node_mask
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import PODS, ResourceUse, is_reserved
from kschedctl.whatif.scenarios.checks import Check, Finding, Rule
from kschedctl.whatif.scenarios.scenario import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult


def check_headroom(wanted: PoolHeadroom, result: SimulationResult) -> Check:
    """Check that a share of a resource is free.

    Pods that the change leaves unscheduled count as requested. Otherwise, a release would pass by not fitting.
    """
    resource, world = wanted.resource, result.world
    nodes = find_nodes(world, wanted.nodes) if wanted.nodes else filterfalse(is_reserved, world.nodes)
    names = {node.name for node in nodes}
    usage = result.after.total(names).get(resource, ResourceUse(0, 0))
    unscheduled = list(_unscheduled_requests(result, resource, names if wanted.nodes else None))
    usage = ResourceUse(
        usage.requested + sum(count * amount for count, amount in unscheduled), usage.allocatable
    )
    free, pods = usage.allocatable - usage.requested, sum(count for count, _ in unscheduled)
    where = f" on {wanted.nodes}" if wanted.nodes else ""
    counting = f", counting {plural(pods, 'unscheduled pod')}" if pods else ""
    findings = []
    if not usage.allocatable:
        findings.append(Finding(f"no schedulable node{where} has any {resource}"))
    elif free * 100 < Fraction(str(wanted.percent)) * usage.allocatable:
        percent = max(free, 0) * 1000 // usage.allocatable / 10
        text = f"{percent:g}% of {resource} is free{where or ' on schedulable nodes'}{counting}"
        more = (
            ", plus what the already pending pods need" if any(t.was_pending for t in result.pending) else ""
        )
        shortfall = usage.shortfall_text(resource, wanted.percent)
        findings.append(Finding(f"{text}, expected {wanted.percent:g}% ({shortfall}{more})"))
    title = f"{wanted.percent:g}% of {resource} stays free{where}{counting}"
    return Check(Rule.HEADROOM, title, ("headroom", *wanted.path), tuple(findings))


def _unscheduled_requests(
    result: SimulationResult, resource: str, pool: Collection[str] | None
) -> Iterator[tuple[int, int]]:
    """Yield the count and request of newly unscheduled pods whose node selection allows the pool."""
    cluster = result.session.cluster
    rows = None if pool is None else [cluster.nodes.row_of[name] for name in pool]
    for task in result.unscheduled:
        if task.was_pending:
            continue
        pod = task.record.pod if task.record else result.session.admit(task.pod)
        if isinstance(pod, Invalid):
            continue
        request = pod_requests(pod.spec).get(resource)
        amount = int(resource == PODS) if request is None else to_saturated_units(resource, request)
        if amount and (rows is None or required_node_mask(pod.spec, cluster)[rows].any()):
            yield 1 + task.counted, amount
