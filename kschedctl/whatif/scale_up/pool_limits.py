"""Find the pool limits with which an autoscaler adds the nodes that pending pods need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import AutoscalerName, PoolLimit, pool_title
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.text.units import format_quantity
from kschedctl.simulation.controllers.node_boot import MAX_NEW_NODES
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

    @property
    def title(self) -> str:
        """The limit and its pool, to follow "raise"."""
        name = f"{self.limit.resource} limit" if self.autoscaler is AutoscalerName.KARPENTER else "maximum size"
        return f"the {name} of {pool_title(self.autoscaler, self.pool)}"

    @property
    def description(self) -> str:
        """The title with the old and the new value."""
        old, new = (format_quantity(self.limit.resource, value) for value in (self.limit.maximum, self.new_value))
        return f"{self.title} from {old} to {new}"


def raise_limits(
    settings: AutoscalingSettings, outcome: ScaleUpOutcome, rerun: Rerun
) -> tuple[list[RaisedLimit], ScaleUpOutcome] | None:
    """Lift the limits that pods hit, measure what the pools then use, and verify those amounts as new limits."""
    lifted_limits: dict[tuple[str, str], RaisedLimit] = {}
    unlimited_outcome = outcome
    for _ in range(_MAX_ROUNDS):
        reached_limits = {
            (raised_limit.pool, raised_limit.limit.resource): raised_limit
            for raised_limit in _reached_limits(unlimited_outcome)
        }
        if reached_limits.keys() <= lifted_limits.keys():
            break
        lifted_limits = reached_limits | lifted_limits
        unlimited_outcome = rerun(with_limits(settings, lifted_limits.values()))
    raised_limits = []
    for lifted in lifted_limits.values():
        needed_amount = lifted.existing_usage + _added_amount(unlimited_outcome, lifted.pool, lifted.limit.resource)
        if parse_quantity(lifted.limit.maximum) < needed_amount and lifted.existing_usage < needed_amount:
            raised_limits.append(replace(lifted, new_value=_round_up_quantity(needed_amount)))
    if not raised_limits:
        return None
    verified_outcome = rerun(with_limits(settings, raised_limits))
    return (raised_limits, verified_outcome) if len(verified_outcome.scheduled) > len(outcome.scheduled) else None


def _reached_limits(outcome: ScaleUpOutcome) -> Iterator[RaisedLimit]:
    """Yield the pool limits that keep pods pending, each with a value that is out of reach."""
    for reason in dict.fromkeys(
        reason for tracked_pod in outcome.unscheduled for reason in tracked_pod.no_scale_up_reasons
    ):
        if any(parse_quantity(limit.maximum).is_zero for limit in reason.limits):
            continue  # the pool was turned off on purpose
        for limit in (limit for limit in reason.limits if not limit.cluster_wide):
            existing_usage = parse_quantity(limit.used) - _added_amount(outcome, reason.pool, limit.resource)
            lifted_maximum = str(existing_usage.value() + MAX_NEW_NODES) if limit.resource == "nodes" else "1P"
            yield RaisedLimit(reason.autoscaler, reason.pool, limit, existing_usage, lifted_maximum)


def _added_amount(outcome: ScaleUpOutcome, pool: str, resource: str) -> Quantity:
    nodes = (new_node.node for new_node in outcome.scale_up.nodes if new_node.pool == pool)
    return sum(
        (parse_quantity(1 if resource == "nodes" else node.status.capacity.get(resource, 0)) for node in nodes),
        parse_quantity(0),
    )


def _round_up_quantity(amount: Quantity) -> str:
    """Round up to a whole number, or to whole GiB if it is a number of bytes."""
    whole_units = amount.value()
    return f"{-(-whole_units // _GIB)}Gi" if whole_units >= _GIB else str(whole_units)


def with_limits(settings: AutoscalingSettings, limits: Iterable[RaisedLimit]) -> AutoscalingSettings:
    """Return the settings with these limits in place of the pools' own."""
    max_sizes = dict(settings.max_sizes)
    pool_limits: dict[str, dict[str, str]] = {}
    for raised_limit in limits:
        if raised_limit.autoscaler is AutoscalerName.KARPENTER:
            pool_limits.setdefault(raised_limit.pool, {})[raised_limit.limit.resource] = raised_limit.new_value
        else:
            max_sizes[raised_limit.pool] = int(raised_limit.new_value)
    return replace(settings, max_sizes=max_sizes, pool_limits=pool_limits)
