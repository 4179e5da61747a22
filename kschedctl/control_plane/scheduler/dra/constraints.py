"""The `matchAttribute` and `distinctAttribute` constraints between a claim's devices.

Each instance holds the state of one search. Which distinct values it remembers depends on the version.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.version_rules import DistinctValues
from kschedctl.objects.dra import DeviceAttribute, DeviceConstraint

AttributeValue = tuple[str, object]
"""Type and value of an attribute."""

AttributeValueSet = frozenset[AttributeValue]

NON_SCALAR = "unsupported"
"""The type tag for attributes without a scalar value. Their value is the tuple of their list fields."""


class Constraint:
    """One constraint of a claim, and the devices placed under it so far."""

    def __init__(self, spec: DeviceConstraint, attribute: str) -> None:
        self.attribute = attribute
        self._requests = frozenset(spec.requests)
        self._device_count = 0

    def add(self, request: str, subrequest: str, device_value: AttributeValue | None) -> bool:
        """Add a device, or return False and change nothing if it violates the constraint.

        `subrequest` is empty for an exact request. `device_value` is None if the device lacks the attribute.
        """
        if not self.applies_to(request, subrequest):
            return True
        if device_value is None or not self._is_comparable(device_value):
            return False
        if self._device_count and not self._accepts(request, device_value):
            return False
        self._push_value(request, device_value)
        self._device_count += 1
        return True

    def remove(self, request: str, subrequest: str) -> None:
        """Undo the placement of a device."""
        if self.applies_to(request, subrequest):
            self._device_count -= 1
            self._pop_value(request)

    def rejection_reason(self, request: str, device_value: AttributeValue | None) -> str:
        """Explain why `add` returned False."""
        if device_value is None:
            return f"no attribute {self.attribute}"
        return self._conflict_message(request, device_value)

    def applies_to(self, request: str, subrequest: str) -> bool:
        """Return whether the constraint is about the devices of a request."""
        if not self._requests or request in self._requests:
            return True
        return bool(subrequest) and f"{request}/{subrequest}" in self._requests

    def _is_comparable(self, device_value: AttributeValue) -> bool:
        """Return whether a value is of a kind that can be compared."""
        return True

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        raise NotImplementedError

    def _push_value(self, request: str, device_value: AttributeValue) -> None:
        raise NotImplementedError

    def _pop_value(self, request: str) -> None:
        raise NotImplementedError

    def _conflict_message(self, request: str, device_value: AttributeValue) -> str:
        raise NotImplementedError


class MatchAttribute(Constraint):
    """Requires all devices to have the first device's value."""

    _first_value: AttributeValue = (NON_SCALAR, None)

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        return device_value[0] != NON_SCALAR and device_value == self._first_value

    def _push_value(self, request: str, device_value: AttributeValue) -> None:
        if not self._device_count:
            self._first_value = device_value

    def _pop_value(self, request: str) -> None:
        return

    def _conflict_message(self, request: str, device_value: AttributeValue) -> str:
        return f"{self.attribute} is {device_value[1]}, but the devices already chosen have {self._first_value[1]}"


class MatchListAttribute(Constraint):
    """Requires all devices to share at least one value. A scalar counts as a one-element list."""

    def __init__(self, spec: DeviceConstraint, attribute: str) -> None:
        super().__init__(spec, attribute)
        self._intersections: list[AttributeValueSet] = []
        """The running intersection after each placed device."""

    def _is_comparable(self, device_value: AttributeValue) -> bool:
        return bool(_value_set(device_value))

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        return bool(self._intersection_with(device_value))

    def _push_value(self, request: str, device_value: AttributeValue) -> None:
        self._intersections.append(self._intersection_with(device_value))

    def _pop_value(self, request: str) -> None:
        self._intersections.pop()

    def _intersection_with(self, device_value: AttributeValue) -> AttributeValueSet:
        return self._intersections[-1] & _value_set(device_value) if self._intersections else _value_set(device_value)

    def _conflict_message(self, request: str, device_value: AttributeValue) -> str:
        return f"{self.attribute} is {device_value[1]}, which shares no value with the devices already chosen"


class DistinctAttribute(Constraint):
    """Requires distinct values, but remembers only the last device's value for each request."""

    def __init__(self, spec: DeviceConstraint, attribute: str) -> None:
        super().__init__(spec, attribute)
        self._values: dict[str, AttributeValue] = {}

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        if not self._values:
            return True
        return device_value[0] != NON_SCALAR and device_value not in self._values.values()

    def _push_value(self, request: str, device_value: AttributeValue) -> None:
        self._values[request] = device_value

    def _pop_value(self, request: str) -> None:
        self._values.pop(request, None)

    def _conflict_message(self, request: str, device_value: AttributeValue) -> str:
        return f"{self.attribute} is {device_value[1]}, the same as a device already chosen"


class DistinctPerDevice(DistinctAttribute):
    """A constraint that requires a different attribute value on each device."""

    def __init__(self, spec: DeviceConstraint, attribute: str) -> None:
        super().__init__(spec, attribute)
        self._placed_values: list[AttributeValue] = []

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        return device_value[0] != NON_SCALAR and device_value not in self._placed_values

    def _push_value(self, request: str, device_value: AttributeValue) -> None:
        self._placed_values.append(device_value)

    def _pop_value(self, request: str) -> None:
        self._placed_values.pop()


class DistinctListAttribute(DistinctPerDevice):
    """Requires the devices' values to be disjoint. A scalar counts as a one-element list."""

    def _is_comparable(self, device_value: AttributeValue) -> bool:
        return bool(_value_set(device_value))

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        return all(_value_set(device_value).isdisjoint(_value_set(placed)) for placed in self._placed_values)


class AttributeExists(DistinctAttribute):
    """Requires only that the attribute exists."""

    def _accepts(self, request: str, device_value: AttributeValue) -> bool:
        return device_value[0] != NON_SCALAR or not self._values


_DISTINCT_CONSTRAINT_TYPES = {
    DistinctValues.NOTHING: AttributeExists,
    DistinctValues.LAST_OF_EACH_REQUEST: DistinctAttribute,
    DistinctValues.EVERY_DEVICE: DistinctPerDevice,
}


def new_constraint(spec: DeviceConstraint, features: Features) -> Constraint | None:
    """Return the constraint for one search, or None if its type is unknown."""
    compares_lists = features.list_attributes and features.allocator_rules.lists_are_sets
    if spec.match_attribute is not None:
        return (MatchListAttribute if compares_lists else MatchAttribute)(spec, spec.match_attribute)
    distinct_values = features.allocator_rules.distinct_values
    constraint_type = DistinctListAttribute if compares_lists else _DISTINCT_CONSTRAINT_TYPES.get(distinct_values)
    if spec.distinct_attribute is None or constraint_type is None:
        return None
    return constraint_type(spec, spec.distinct_attribute)


def new_constraints(constraint_specs: Sequence[DeviceConstraint], features: Features) -> list[Constraint | None]:
    """Return the constraints of a claim, for one search."""
    return [new_constraint(spec, features) for spec in constraint_specs]


def attribute_value(device: DeviceSelectorInput, name: str) -> AttributeValue | None:
    """Return the attribute of a fully qualified name; the driver's own may be stored without their domain."""
    attribute = device.attributes.get(name)
    if attribute is None:
        domain, _, short_name = name.partition("/")
        attribute = device.attributes.get(short_name) if domain == device.driver else None
    return None if attribute is None else typed_value(attribute)


def typed_value(attribute: DeviceAttribute) -> AttributeValue:
    """Return the value of an attribute with the name of its type."""
    if attribute.string_value is not None:
        return ("string", attribute.string_value)
    if attribute.int_value is not None:
        return ("int", attribute.int_value)
    if attribute.bool_value is not None:
        return ("bool", attribute.bool_value)
    if attribute.version_value is not None:
        return ("version", attribute.version_value)
    value_lists = (attribute.int_values, attribute.bool_values, attribute.string_values, attribute.version_values)
    return (NON_SCALAR, value_lists)


def without_build_metadata(device_value: AttributeValue) -> AttributeValue:
    """Remove the build metadata from versions, so that `1.0.0+a` equals `1.0.0+b`."""
    value_type, raw_value = device_value
    if value_type == "version":
        return value_type, str(raw_value).partition("+")[0]
    if value_type != NON_SCALAR:
        return device_value
    *non_version_lists, versions = cast("tuple[Any, ...]", raw_value)
    return value_type, (*non_version_lists, versions and tuple(version.partition("+")[0] for version in versions))


def _value_set(device_value: AttributeValue) -> AttributeValueSet:
    """Return an attribute's values as a set of `(type, value)` pairs."""
    value_type, raw_value = device_value
    if value_type != NON_SCALAR:
        return frozenset({device_value})
    value_lists = zip(("int", "bool", "string", "version"), cast("tuple[Any, ...]", raw_value), strict=True)
    return next((frozenset((name, item) for item in items) for name, items in value_lists if items), frozenset())
