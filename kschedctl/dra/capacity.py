"""Consumable capacity: how much of a shared device a request uses."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.dra.devices import CapacityOffer, CapacityPolicy, CapacityRange, DeviceEntry
from kschedctl.objects.go import div, wrap_int64

Consumption = dict[str, int]
"""Consumed amounts in nano units, by capacity name."""

_ONE = 10**9
_MILLI = 10**6
_MAX_INT64 = (1 << 63) - 1


def consumption(
    device: DeviceEntry, requested: Mapping[str, int], *, fractional: bool = False
) -> Consumption:
    """Return the amount that a request consumes from each of a device's capacities.

    `requested` maps capacity names to nano units. `fractional` allows steps smaller than 1.
    """
    return {
        offer.name: _rounded(offer, requested.get(offer.name), fractional=fractional)
        for offer in device.capacity
    }


def shortage(
    device: DeviceEntry, requested: Mapping[str, int], *used: Mapping[str, int], fractional: bool = False
) -> str:
    """Return why a device cannot satisfy a capacity request, or an empty string if it can.

    Args:
        device: The device.
        requested: Nano units by capacity name.
        used: Existing consumption by capacity name. All mappings are added up.
        fractional: Allow steps smaller than 1.
    """
    unknown = next((name for name in requested if not _offers(device, name)), None)
    if unknown is not None:
        return f"no capacity {unknown}"
    consumed = consumption(device, requested, fractional=fractional)
    for offer in device.capacity:
        if _violates(offer.policy, consumed[offer.name], fractional=fractional):
            return f"capacity {offer.name}: {nano_text(consumed[offer.name])} is not a valid amount"
    for offer in device.capacity:
        total = sum(use.get(offer.name, 0) for use in used) + consumed[offer.name]
        if total > offer.value.nano:
            free = nano_text(max(0, offer.value.nano - total + consumed[offer.name]))
            taken = total - consumed[offer.name]
            state = f" ({'partly' if taken < offer.value.nano else 'fully'} allocated)" if taken else ""
            request = f"{nano_text(consumed[offer.name])} device {offer.name}"
            return f"requests {request}, {free} of {offer.value} free{state}"
    return ""


def beyond_total(device: DeviceEntry, requested: Mapping[str, int]) -> str:
    """Return why a request exceeds a device's total capacity, ignoring its use and request policies, or ""."""
    totals = {offer.name: offer.value for offer in device.capacity}
    for name, amount in requested.items():
        if name not in totals:
            return f"no capacity {name}"
        if amount > totals[name].nano:
            return f"requests {nano_text(amount)} {name}, only {totals[name]} in total"
    return ""


def request_problem(device: DeviceEntry, requested: Mapping[str, int]) -> str:
    """Return why a request for a device's capacities is ambiguous or negative, or ""."""
    prefix = f"{device.facts.driver}/"
    for name in requested:
        if prefix + name in requested and _offers(device, name):
            return f'capacity "{name}" requested both as "{name}" and as "{prefix}{name}"'
    if not all(_offers(device, name.removeprefix(prefix)) for name in requested):
        return ""
    return next(
        (f'capacity "{n}": capacity value is negative' for n, amount in requested.items() if amount < 0), ""
    )


def arithmetic_problem(device: DeviceEntry, requested: Mapping[str, int], *, fractional: bool = False) -> str:
    """Return why a request's amounts are not representable, or an empty string."""
    if not all(_offers(device, name) for name in requested):
        return ""
    for offer in device.capacity:
        amount = requested.get(offer.name)
        problem = (
            "" if amount is None else _unrepresentable(offer.policy.range, amount, fractional=fractional)
        )
        if not problem and _rounded(offer, amount, fractional=fractional) < 0:
            problem = "capacity value is negative"
        if problem:
            return f'capacity "{offer.name}": {problem}'
    return ""


def _offers(device: DeviceEntry, name: str) -> bool:
    return any(offer.name == name for offer in device.capacity)


def _unrepresentable(valid: CapacityRange | None, requested: int, *, fractional: bool) -> str:
    """Return an error if rounding a request up to a step overflows int64."""
    if valid is None or valid.min is None or not valid.step or requested < valid.min:
        return ""
    unit, text = _unit(valid, fractional=fractional), nano_text(requested)
    what = ""
    if unit == _MILLI and requested % _MILLI:
        what = f"request {text} is not a representable milli value"
    elif unit == _ONE and requested > _MAX_INT64 * _ONE:
        what = f"request {text} exceeds MaxInt64"
    elif _in_steps(valid, requested, unit) > _MAX_INT64 * unit:
        limit = "MaxInt64" if unit == _ONE else "the milli-value range"
        what = f"rounding request {text} up to the next step passes {limit}"
    return what and f"capacity request cannot be represented in the device's range arithmetic: {what}"


def nano_text(nano: int) -> str:
    """Format nano units as a quantity."""
    whole, rest = divmod(nano, _ONE)
    if rest:
        return f"{nano}n"
    for suffix, power in (("Gi", 30), ("Mi", 20), ("Ki", 10)):
        if whole and whole % (1 << power) == 0:
            return f"{whole >> power}{suffix}"
    return str(whole)


def _rounded(offer: CapacityOffer, requested: int | None, *, fractional: bool) -> int:
    policy = offer.policy
    if requested is None:
        return offer.value.nano if policy.default is None else policy.default
    valid = policy.range
    if valid is not None and valid.min is not None:
        unit = _unit(valid, fractional=fractional)
        rounded = _in_steps(valid, requested, unit)
        # In versions that do not check first, the last step can overflow int64 and become negative.
        return wrap_int64(rounded // unit) * unit if valid.step and requested >= valid.min else rounded
    return next((value for value in policy.values if value >= requested), requested)


def _unit(valid: CapacityRange, *, fractional: bool) -> int:
    """Return the granularity of a range's steps in nano units: either 1 or 1m."""
    given = [amount for amount in (valid.min, valid.max, valid.step) if amount is not None]
    if not fractional or any(amount % _MILLI or amount > _MAX_INT64 * _MILLI for amount in given):
        return _ONE
    return _MILLI if valid.step is None or valid.step >= _MILLI else _ONE


def _in_steps(valid: CapacityRange, requested: int, unit: int) -> int:
    """Round a request up to the minimum plus a whole number of steps. Fractions are rounded up first."""
    minimum = valid.min or 0
    if requested < minimum:
        return minimum
    if not valid.step:
        return requested
    low, width = _whole(minimum, unit), _whole(valid.step, unit)
    above = _whole(requested, unit) - low
    steps = div(above, width) + (1 if above % width else 0)
    return (low + width * steps) * unit


def _violates(policy: CapacityPolicy, amount: int, *, fractional: bool) -> bool:
    if policy.default == amount:
        return False
    if policy.range is not None:
        return _outside(policy.range, amount, _unit(policy.range, fractional=fractional))
    return bool(policy.values) and amount not in policy.values


def _outside(valid: CapacityRange, amount: int, unit: int) -> bool:
    if valid.max is not None and amount > valid.max:
        return True
    if not valid.step or valid.min is None:
        return False
    return wrap_int64(_whole(amount, unit) - _whole(valid.min, unit)) % _whole(valid.step, unit) != 0


def _whole(nano: int, unit: int) -> int:
    """Convert nano units to whole units, rounding up."""
    return -(-nano // unit)
