"""Consumable capacity: how much of a shared device a request uses."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.scheduler.dra.devices import CapacityPolicy, CapacityRange, ParsedCapacity, ParsedDevice
from kschedctl.objects.go.semantics import truncating_div, wrap_int64

Consumption = dict[str, int]
"""Consumed amounts in nano units, by capacity name."""

_NANOS_PER_UNIT = 10**9
_NANOS_PER_MILLI = 10**6
_MAX_INT64 = (1 << 63) - 1


def consumed_capacity(device: ParsedDevice, requested: Mapping[str, int], *, fractional: bool = False) -> Consumption:
    """Return the amount that a request consumes from each of a device's capacities.

    `requested` maps capacity names to nano units. `fractional` allows steps smaller than 1.
    """
    return {
        capacity.name: _rounded_request(capacity, requested.get(capacity.name), fractional=fractional)
        for capacity in device.capacity
    }


def shortage_reason(
    device: ParsedDevice, requested: Mapping[str, int], *existing_usages: Mapping[str, int], fractional: bool = False
) -> str:
    """Return why a device cannot satisfy a capacity request, or an empty string if it can.

    Args:
        device: The device.
        requested: Nano units by capacity name.
        existing_usages: Existing consumption by capacity name. All mappings are added up.
        fractional: Allow steps smaller than 1.
    """
    unknown_capacity = next((name for name in requested if not _has_capacity(device, name)), None)
    if unknown_capacity is not None:
        return f"no capacity {unknown_capacity}"
    consumed_amounts = consumed_capacity(device, requested, fractional=fractional)
    for capacity in device.capacity:
        if _violates_policy(capacity.policy, consumed_amounts[capacity.name], fractional=fractional):
            return f"capacity {capacity.name}: {format_nano(consumed_amounts[capacity.name])} is not a valid amount"
    for capacity in device.capacity:
        amount = consumed_amounts[capacity.name]
        total = capacity.value.nano
        already_used = sum(usage.get(capacity.name, 0) for usage in existing_usages)
        if already_used + amount > total:
            free_quantity = format_nano(max(0, total - already_used))
            note = f" ({'partly' if already_used < total else 'fully'} allocated)" if already_used else ""
            request = f"{format_nano(amount)} device {capacity.name}"
            return f"requests {request}, {free_quantity} of {capacity.value} free{note}"
    return ""


def exceeds_total_reason(device: ParsedDevice, requested: Mapping[str, int]) -> str:
    """Return why a request exceeds a device's total capacity, ignoring its use and request policies, or ""."""
    capacity_totals = {capacity.name: capacity.value for capacity in device.capacity}
    for name, amount in requested.items():
        if name not in capacity_totals:
            return f"no capacity {name}"
        if amount > capacity_totals[name].nano:
            return f"requests {format_nano(amount)} {name}, only {capacity_totals[name]} in total"
    return ""


def request_problem(device: ParsedDevice, requested: Mapping[str, int]) -> str:
    """Return why a request for a device's capacities is ambiguous or negative, or ""."""
    driver_prefix = f"{device.selector_input.driver}/"
    for name in requested:
        if driver_prefix + name in requested and _has_capacity(device, name):
            return f'capacity "{name}" requested both as "{name}" and as "{driver_prefix}{name}"'
    if not all(_has_capacity(device, name.removeprefix(driver_prefix)) for name in requested):
        return ""
    for name, amount in requested.items():
        if amount < 0:
            return f'capacity "{name}": capacity value is negative'
    return ""


def arithmetic_problem(device: ParsedDevice, requested: Mapping[str, int], *, fractional: bool = False) -> str:
    """Return why a request's amounts are not representable, or an empty string."""
    if not all(_has_capacity(device, name) for name in requested):
        return ""
    for capacity in device.capacity:
        amount = requested.get(capacity.name)
        problem = "" if amount is None else _overflow_error(capacity.policy.range, amount, fractional=fractional)
        if not problem and _rounded_request(capacity, amount, fractional=fractional) < 0:
            problem = "capacity value is negative"
        if problem:
            return f'capacity "{capacity.name}": {problem}'
    return ""


def _has_capacity(device: ParsedDevice, name: str) -> bool:
    return any(capacity.name == name for capacity in device.capacity)


def _overflow_error(valid_range: CapacityRange | None, requested: int, *, fractional: bool) -> str:
    """Return an error if rounding a request up to a step overflows int64."""
    if valid_range is None or valid_range.min is None or not valid_range.step or requested < valid_range.min:
        return ""
    nanos_per_unit = _step_unit(valid_range, fractional=fractional)
    requested_text = format_nano(requested)
    detail = ""
    if nanos_per_unit == _NANOS_PER_MILLI and requested % _NANOS_PER_MILLI:
        detail = f"request {requested_text} is not a representable milli value"
    elif nanos_per_unit == _NANOS_PER_UNIT and requested > _MAX_INT64 * _NANOS_PER_UNIT:
        detail = f"request {requested_text} exceeds MaxInt64"
    elif _round_up_range(valid_range, requested, nanos_per_unit) > _MAX_INT64 * nanos_per_unit:
        limit_name = "MaxInt64" if nanos_per_unit == _NANOS_PER_UNIT else "the milli-value range"
        detail = f"rounding request {requested_text} up to the next step passes {limit_name}"
    return detail and f"capacity request cannot be represented in the device's range arithmetic: {detail}"


def format_nano(nano_amount: int) -> str:
    """Format nano units as a quantity."""
    whole_units, nano_remainder = divmod(nano_amount, _NANOS_PER_UNIT)
    if nano_remainder:
        return f"{nano_amount}n"
    for suffix, power in (("Gi", 30), ("Mi", 20), ("Ki", 10)):
        if whole_units and whole_units % (1 << power) == 0:
            return f"{whole_units >> power}{suffix}"
    return str(whole_units)


def _rounded_request(capacity: ParsedCapacity, requested: int | None, *, fractional: bool) -> int:
    policy = capacity.policy
    if requested is None:
        return capacity.value.nano if policy.default is None else policy.default
    valid_range = policy.range
    if valid_range is not None and valid_range.min is not None:
        nanos_per_unit = _step_unit(valid_range, fractional=fractional)
        rounded_amount = _round_up_range(valid_range, requested, nanos_per_unit)
        # In versions that do not check first, the last step can overflow int64 and become negative.
        if valid_range.step and requested >= valid_range.min:
            return wrap_int64(rounded_amount // nanos_per_unit) * nanos_per_unit
        return rounded_amount
    return next((value for value in policy.values if value >= requested), requested)


def _step_unit(valid_range: CapacityRange, *, fractional: bool) -> int:
    """Return the granularity of a range's steps in nano units: either 1 or 1m."""
    bounds = [amount for amount in (valid_range.min, valid_range.max, valid_range.step) if amount is not None]
    if not fractional or any(amount % _NANOS_PER_MILLI or amount > _MAX_INT64 * _NANOS_PER_MILLI for amount in bounds):
        return _NANOS_PER_UNIT
    return _NANOS_PER_MILLI if valid_range.step is None or valid_range.step >= _NANOS_PER_MILLI else _NANOS_PER_UNIT


def _round_up_range(valid_range: CapacityRange, requested: int, nanos_per_unit: int) -> int:
    """Round a request up to the minimum plus a whole number of steps. Fractions are rounded up first."""
    minimum = valid_range.min or 0
    if requested < minimum:
        return minimum
    if not valid_range.step:
        return requested
    min_units = _ceil_units(minimum, nanos_per_unit)
    step_units = _ceil_units(valid_range.step, nanos_per_unit)
    units_above_min = _ceil_units(requested, nanos_per_unit) - min_units
    step_count = truncating_div(units_above_min, step_units) + (1 if units_above_min % step_units else 0)
    return (min_units + step_units * step_count) * nanos_per_unit


def _violates_policy(policy: CapacityPolicy, amount: int, *, fractional: bool) -> bool:
    if policy.default == amount:
        return False
    if policy.range is not None:
        return _violates_valid_range(policy.range, amount, _step_unit(policy.range, fractional=fractional))
    return bool(policy.values) and amount not in policy.values


def _violates_valid_range(valid_range: CapacityRange, amount: int, nanos_per_unit: int) -> bool:
    if valid_range.max is not None and amount > valid_range.max:
        return True
    if not valid_range.step or valid_range.min is None:
        return False
    units_above_min = wrap_int64(_ceil_units(amount, nanos_per_unit) - _ceil_units(valid_range.min, nanos_per_unit))
    return units_above_min % _ceil_units(valid_range.step, nanos_per_unit) != 0


def _ceil_units(nano_amount: int, nanos_per_unit: int) -> int:
    """Convert nano units to whole units, rounding up."""
    return -(-nano_amount // nanos_per_unit)
