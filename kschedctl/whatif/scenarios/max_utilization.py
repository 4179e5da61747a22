"""The `maxUtilization` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_sum, format_sums
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.changes.utilization import ResourceUsage
from kschedctl.whatif.scenarios.change_reach import ChangeReach
from kschedctl.whatif.scenarios.check_results import ExpectationResult, LimitedPoolUsage, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.headroom import falls_short, shortfall_advice
from kschedctl.whatif.scenarios.pool_counting import pool_counting
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.release_pools import release_pools
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.utilization_limit import LIMIT_PATTERN, UtilizationLimit
from kschedctl.whatif.scenarios.values import LimitedPool, PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult

_NO_ALLOWANCE: Final = "A change that edits nodes or preempts pods may not go above the target."


def _check(limits: Mapping[str, UtilizationLimit], context: CheckContext) -> Iterator[ExpectationResult]:
    pools, is_every_pool = release_pools(context)
    scope = "every pool" if is_every_pool else "each pool that the release can use"
    for resource, limit in limits.items():
        _check_resource(resource, context.result)
        usages = _fullest_first(resource, limit, pools, context.result)
        violations = list(_violations(usages, context.result)) if pools else [_without_nodes()]
        yield ExpectationResult(
            ExpectationRule.MAX_UTILIZATION,
            f"at most {limit.target:g}% of {resource} is requested in {scope}",
            ("maxUtilization", resource),
            tuple(violations),
            pools=tuple(usages),
        )


def compare_utilization(result: ExpectationResult, reach: ChangeReach) -> ExpectationResult:
    """Measure the same pools without a change. It answers for those that it can use and makes fuller."""
    before = reach.impact.before
    pools = {}
    for pool in result.pools:
        nodes = {node.name for node in before.api_state.nodes if pool.group.includes(node)}
        usage = before.utilization_after.total(nodes).get(pool.resource)
        pools[pool.group] = replace(pool, before=usage if usage and usage.allocatable else None)

    def compared(violation: Violation) -> Violation:
        headroom = violation.headroom
        if headroom is None or headroom.group is None or violation.wording is None:
            return violation  # nothing could be measured
        pool = pools[headroom.group]
        is_spared = reach.loaded_nodes.isdisjoint(pool.nodes)
        if pool.before is None:
            return replace(violation, change="new", is_excusable=is_spared)
        is_excusable = is_spared or not _gets_fuller(pool)
        violation = replace(violation, is_excusable=is_excusable, wording=_with_earlier_usage(violation.wording, pool))
        if pool.limit.is_range and not is_excusable:
            violation = _within_range(violation, pool, reach)
        if not falls_short(pool.before, headroom):
            return replace(violation, change="new")
        return replace(violation, change="existing" if is_excusable else "worse")

    result = replace(result, findings=tuple(map(compared, result.findings)), pools=tuple(pools.values()))
    above_target = [pools[each.headroom.group] for each in result.findings if each.headroom and each.headroom.group]
    if not above_target:
        return result
    has_pending_pods = any(pod.origin is PodOrigin.NEW for pod in reach.impact.after.unscheduled)
    proviso = "not counting pending pods, " if has_pending_pods else ""
    return replace(result, relative_title=proviso + _what_happens(above_target, reach))


def _what_happens(above_target: Sequence[LimitedPoolUsage], reach: ChangeReach) -> str:
    """Word a pass from the simulated usage, which can rise in a pool although the change is not to blame."""
    limit = above_target[0].limit
    resource = above_target[0].resource
    fuller = list(filter(_gets_fuller, above_target))
    if not fuller:
        return f"no pool above {limit.target:g}% of its {resource} gets fuller"
    for pool in fuller:
        if reach.loaded_nodes.isdisjoint(pool.nodes):
            start = f"from {percent_text(pool.before)} " if pool.before else ""
            rise = f"{_pool_name(pool)} goes {start}to {percent_text(pool.usage)} of its {resource}"
            return f"excused: {rise}, but this change asks for no more there"
    return f"the pools that get fuller above {limit.target:g}% of their {resource} stay within {limit.ceiling:g}%"


def _gets_fuller(pool: LimitedPoolUsage) -> bool:
    return pool.before is None or pool.usage.requested_fraction > pool.before.requested_fraction


def _ends_within_ceiling(pool: LimitedPoolUsage) -> bool:
    return pool.limit.is_within_ceiling(pool.usage.requested, pool.usage.allocatable)


def _pool_name(pool: LimitedPoolUsage) -> str:
    return f"pool {pool.group.pool}" if pool.group.pool else f"the group of {format_names(pool.nodes, 3)}"


def _within_range(violation: Violation, pool: LimitedPoolUsage, reach: ChangeReach) -> Violation:
    """Make a small change a warning, and tell a larger one what the range allows."""
    assert pool.before is not None
    assert violation.wording is not None
    limit = pool.limit
    allowed = format_sum(pool.resource, limit.allowed_amount(pool.before.allocatable))
    rule = f"A change may add {allowed}, until the pool reaches {limit.ceiling:g}%."
    added = reach.added_requests(pool.resource, set(pool.nodes))
    is_small = added is not None and limit.allows(pool.before.requested, added, pool.before.allocatable)
    if added is None or not (is_small and _ends_within_ceiling(pool)):
        evidence = (*violation.wording.evidence, _NO_ALLOWANCE if added is None else rule)
        return replace(violation, wording=replace(violation.wording, evidence=evidence))
    figures = f"It is at {percent_text(pool.usage)}, and this change adds {format_sum(pool.resource, added)}."
    reason = f"{_pool_name(pool)} is above its target of {limit.target:g}% ({pool.resource})"
    return replace(violation, warning=Wording(reason, (figures, rule)))


def _with_earlier_usage(wording: Wording, pool: LimitedPoolUsage) -> Wording:
    assert pool.before is not None
    sentence = f"Without this change, the share is {percent_text(pool.before)}."
    if (added := pool.usage.requested - pool.before.requested) > 0:
        amount = f"{format_sum(pool.resource, added)} {pool.resource}"
        sentence = (
            f"The share is {percent_text(pool.before)} without this change, which puts {amount} more on those nodes."
        )
    return replace(wording, evidence=(sentence,))


def _check_resource(resource: str, result: SimulationResult) -> None:
    """Reject a limit that could never fail, as for a mistyped name."""
    known = result.utilization_after.resources
    if known and resource not in known:
        hint = f"The nodes have {', '.join(sorted(known))}."
        raise UsageError(f"cannot limit the utilization of {resource!r}: no node has that resource", hint=hint)


def _fullest_first(
    resource: str, limit: UtilizationLimit, pools: Mapping[LimitedPool, Sequence[str]], result: SimulationResult
) -> list[LimitedPoolUsage]:
    usages = []
    for group, nodes in pools.items():
        usage = result.utilization_after.total(set(nodes)).get(resource)
        if usage and usage.allocatable:
            usages.append(
                LimitedPoolUsage(group, nodes, resource, usage, limit, counting=pool_counting(result, nodes))
            )
    return sorted(usages, key=lambda pool: (-pool.usage.requested_fraction, pool.nodes))


def _violations(pools: Sequence[LimitedPoolUsage], result: SimulationResult) -> Iterator[Violation]:
    for pool in pools:
        free_percent = float(100 - Decimal(str(pool.limit.target)))
        headroom = PoolHeadroom("", pool.resource, free_percent, (), pool.group)
        if not falls_short(pool.usage, headroom):
            continue
        place = pool_phrase(pool.group.pool, pool.nodes)
        requested, allocatable = format_sums(pool.resource, (pool.usage.requested, pool.usage.allocatable))
        verb = "would be" if result.spec.manifests or result.spec.changes else "is"
        message = (
            f"{percent_text(pool.usage)} of {pool.resource} {verb} requested {place} "
            f"({requested} of {allocatable}), above the {'target' if pool.limit.is_range else 'limit'} of "
            f"{pool.limit.target:g}%"
        )
        yield Violation(
            message,
            wording=Wording(message, advice=shortfall_advice(headroom, result, pool.usage, f" {place}")),
            headroom=headroom,
        )


def _without_nodes() -> Violation:
    message = "no pool can be measured against the utilization limit, because none has a schedulable node"
    return Violation(message, wording=Wording(message, advice="Add or uncordon worker nodes"))


def pool_phrase(pool: str, nodes: Sequence[str]) -> str:
    """Return words such as `in pool general`, or `on n1, n2` for nodes without a pool."""
    return f"in pool {pool}" if pool else f"on {format_names(nodes, 3)}"


def percent_text(usage: ResourceUsage) -> str:
    """Format the requested share, rounded up so that one above a limit never looks equal to it."""
    return f"{ceil(usage.requested * 1000 / usage.allocatable) / 10:g}%"


MAX_UTILIZATION: Final = ExpectationType[Mapping[str, UtilizationLimit]](
    rule="max-utilization",
    failure="a node pool is too full",
    key="maxUtilization",
    description="The requests in each node pool stay within a limit.",
    schema={
        "type": "object",
        "minProperties": 1,
        "description": "The share of each resource that may be requested in each pool that the release's pods can "
        "use, or in every pool if there is no release. A range has a target and a ceiling.",
        "additionalProperties": {"type": "string", "pattern": LIMIT_PATTERN, "examples": ["80%", "80%..85%"]},
    },
    parse=lambda value, _: {resource: UtilizationLimit.parse(resource, limit) for resource, limit in value.items()},
    check=_check,
    attributes=("max_utilization",),
    order=61,
    reads_placement=True,
)
