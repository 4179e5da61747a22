"""Find the pool limits with which an autoscaler adds the nodes that pending pods need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.results import AutoscalerName, PoolLimit
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.simulation.controllers.node_autoscalers import MAX_NEW_NODES
from kschedctl.whatif.scale_up.outcome import Rerun, ScaleUpOutcome

_MAX_ROUNDS: Final = 3
"""Lifting one limit can reveal the next, such as memory after cpu."""
_GIB: Final = 1 << 30


class RaisedLimit(Struct, frozen=True):
    """A pool's limit and its new value. `existing_usage` is the amount in use without any new node."""

    autoscaler: AutoscalerName
    pool: str
    limit: PoolLimit
    existing_usage: Quantity
    new_value: str


def raise_limits(
    settings: AutoscalingSettings, outcome: ScaleUpOutcome, rerun: Rerun
) -> tuple[list[RaisedLimit], ScaleUpOutcome] | None:
    """Lift the limits that pods hit, measure what the pools then use, and verify those amounts as new limits."""
    lifted: dict[tuple[str, str], RaisedLimit] = {}
    unlimited_outcome = outcome
    for _ in range(_MAX_ROUNDS):
        reached = {(entry.pool, entry.limit.resource): entry for entry in _reached_limits(unlimited_outcome)}
        if reached.keys() <= lifted.keys():
            break
        lifted = reached | lifted
        unlimited_outcome = rerun(_with_limits(settings, lifted.values()))
    raised = [
        replace(entry, new_value=_round_up_quantity(needed))
        for entry in lifted.values()
        if parse_quantity(entry.limit.maximum)
        < (
            needed := entry.existing_usage
            + _added_amount(unlimited_outcome, entry.pool, entry.limit.resource)
        )
        and entry.existing_usage < needed
    ]
    if not raised:
        return None
    verified = rerun(_with_limits(settings, raised))
    return (raised, verified) if len(verified.scheduled) > len(outcome.scheduled) else None


def _reached_limits(outcome: ScaleUpOutcome) -> Iterator[RaisedLimit]:
    """Yield the pool limits that keep pods pending, each with a value that is out of reach."""
    for reason in dict.fromkeys(
        reason for tracked_pod in outcome.unscheduled for reason in tracked_pod.no_scale_up_reasons
    ):
        if any(parse_quantity(limit.maximum).is_zero for limit in reason.limits):
            continue  # the pool was turned off on purpose
        for limit in (limit for limit in reason.limits if not limit.cluster_wide):
            existing = parse_quantity(limit.used) - _added_amount(outcome, reason.pool, limit.resource)
            value = str(existing.value() + MAX_NEW_NODES) if limit.resource == "nodes" else "1P"
            yield RaisedLimit(reason.autoscaler, reason.pool, limit, existing, value)


def _added_amount(outcome: ScaleUpOutcome, pool: str, resource: str) -> Quantity:
    nodes = (new.node for new in outcome.scale_up.nodes if new.pool == pool)
    return sum(
        (
            parse_quantity(1 if resource == "nodes" else node.status.capacity.get(resource, 0))
            for node in nodes
        ),
        parse_quantity(0),
    )


def _round_up_quantity(amount: Quantity) -> str:
    """Round up to a whole number, or to whole GiB if it is a number of bytes."""
    value = amount.value()
    return f"{-(-value // _GIB)}Gi" if value >= _GIB else str(value)


def _with_limits(settings: AutoscalingSettings, limits: Iterable[RaisedLimit]) -> AutoscalingSettings:
    max_sizes: dict[str, int] = {}
    pool_limits: dict[str, dict[str, str]] = {}
    for entry in limits:
        if entry.autoscaler is AutoscalerName.KARPENTER:
            pool_limits.setdefault(entry.pool, {})[entry.limit.resource] = entry.new_value
        else:
            max_sizes[entry.pool] = int(entry.new_value)
    return replace(settings, max_sizes=max_sizes, pool_limits=pool_limits)
