"""Devices and slices, with quantities and selectors parsed once."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeVar

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.node_match import NodeMatcher, new_node_matcher
from kschedctl.errors import InputError
from kschedctl.objects.dra import (
    CapacityRequestPolicy,
    Counter,
    Device,
    DeviceAttribute,
    DeviceTaint,
    DeviceTaintRule,
    ResourceSlice,
)
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import Quantity, QuantityError, parse_quantity

T = TypeVar("T")


def without_domain(values: Mapping[str, T], driver: str) -> dict[str, T]:
    """Remove the driver's domain from the names. If both spellings are present, the qualified one wins."""
    prefix = f"{driver}/"
    return {name.removeprefix(prefix): values.get(prefix + name, value) for name, value in values.items()}


class PoolId(NamedTuple):
    """A driver's resource pool, formatted as kube-scheduler prints it."""

    driver: str
    name: str

    def __str__(self) -> str:
        return f"{self.driver}/{self.name}"


class DeviceId(NamedTuple):
    """A device identified by name only. It need not appear in any ResourceSlice."""

    driver: str
    pool: str
    device: str

    def __str__(self) -> str:
        return f"{self.driver}/{self.pool}/{self.device}"


class DeviceSelectorInput(Struct, frozen=True, eq=False):
    """The device data that selectors can read. Equal devices share one instance, which serves as a cache key."""

    driver: str
    attributes: Mapping[str, DeviceAttribute]
    capacity: Mapping[str, Quantity]
    allow_multiple_allocations: bool


class CapacityRange(Struct, frozen=True):
    """Amounts from `min` to `max` in steps, in nano units."""

    min: int | None
    max: int | None
    step: int | None


class CapacityPolicy(Struct, frozen=True):
    """The rounding rules and valid amounts for capacity requests, in nano units."""

    default: int | None = None
    values: tuple[int, ...] = ()
    range: CapacityRange | None = None


class ParsedCapacity(Struct, frozen=True, eq=False):
    """One capacity of a device, with its request policy."""

    name: str
    value: Quantity
    policy: CapacityPolicy


class ParsedDevice(Struct, frozen=True, eq=False):
    """A parsed device from a ResourceSlice."""

    name: str
    spec: Device
    selector_input: DeviceSelectorInput
    capacity: tuple[ParsedCapacity, ...]
    consumes_counters: tuple[tuple[str, tuple[tuple[str, int], ...]], ...]
    """The counters that the device consumes while allocated: `(counter set, ((counter, nano units), ...))`."""
    compatibility_groups: Mapping[str, frozenset[str]]
    """The device's compatibility groups in each counter set, which may be empty."""
    taints: tuple[DeviceTaint, ...]
    content_id: int
    """An id shared by devices that differ only in name."""
    id_without_attributes: int
    """An id shared by devices that differ only in name and attributes."""
    is_shareable: bool
    """Whether several claims can share the device."""
    node_matcher: NodeMatcher
    """The nodes that the device serves, if its slice uses `perDeviceNodeSelection`."""


class ParsedSlice(Struct, frozen=True, eq=False):
    """A parsed ResourceSlice and its devices."""

    name: str
    spec: ResourceSlice
    pool: PoolId
    generation: int
    count: int
    """The pool's `resourceSliceCount`, according to this slice."""
    devices: tuple[ParsedDevice, ...]
    counter_sets: tuple[tuple[str, tuple[tuple[str, int], ...]], ...]
    node_matcher: NodeMatcher
    layout_id: int
    """An id shared by slices that differ only in name, node name and devices."""

    @property
    def has_compatibility_groups(self) -> bool:
        """Whether any device belongs to a compatibility group."""
        return any(any(device.compatibility_groups.values()) for device in self.devices)

    @property
    def skips_node_operations(self) -> bool:
        """Whether the slice sets `skipNodeOperations`."""
        return bool(self.spec.spec.skip_node_operations)

    @property
    def per_device_node_selection(self) -> bool:
        """Whether the slice sets `perDeviceNodeSelection`."""
        return self.spec.spec.per_device_node_selection is True

    def matches_node(self, node: Node) -> bool:
        """Return whether the slice, or one of its devices, is for this node.

        Raises:
            NodeSelectionError: A node selector is invalid.
        """
        if self.node_matcher.matches(node):
            return True
        return self.per_device_node_selection and any(device.node_matcher.matches(node) for device in self.devices)


class Interner(Struct):
    """Assigns the same small integer to equal values."""

    _id_by_content: dict[object, int] = field(default_factory=dict)

    def intern(self, content: object) -> int:
        """Return the number for a value."""
        return self._id_by_content.setdefault(content, len(self._id_by_content))


class SliceCompiler(Struct):
    """Compiles ResourceSlices into entries. Equivalent devices share their facts and `content_id` id."""

    features: Features
    taint_rules: tuple[DeviceTaintRule, ...] = ()
    _selector_inputs: dict[bytes, DeviceSelectorInput] = field(default_factory=dict)
    _interner: Interner = field(default_factory=Interner)

    def compile(self, resource_slice: ResourceSlice) -> ParsedSlice:
        """Compile one ResourceSlice. Raise InputError if it has an invalid quantity."""
        try:
            return self._parse_slice(resource_slice)
        except QuantityError as error:
            raise InputError(f"ResourceSlice {resource_slice.name}: {error}") from error

    def _parse_slice(self, resource_slice: ResourceSlice) -> ParsedSlice:
        spec = resource_slice.spec
        pool = PoolId(spec.driver, spec.pool.name)
        devices = tuple(self._parse_device(pool, device) for device in spec.devices)
        counter_sets = tuple((shared.name, _parse_counters(shared.counters)) for shared in spec.shared_counters)
        node_selection = (spec.node_name is not None, _encode(spec.node_selector), spec.per_device_node_selection)
        layout_signature = (spec.driver, node_selection, bool(spec.skip_node_operations))
        return ParsedSlice(
            name=resource_slice.name,
            spec=resource_slice,
            pool=pool,
            generation=spec.pool.generation,
            count=spec.pool.resource_slice_count,
            devices=devices,
            counter_sets=counter_sets,
            node_matcher=new_node_matcher(spec.node_name, spec.all_nodes, spec.node_selector),
            layout_id=self._interner.intern(layout_signature),
        )

    def _parse_device(self, pool: PoolId, device: Device) -> ParsedDevice:
        if self.features.allocator_rules.driver_domain_is_implied:
            attributes = without_domain(device.attributes, pool.driver)
            device = replace(device, attributes=attributes, capacity=without_domain(device.capacity, pool.driver))
        taints = device.taints + tuple(self._rule_taints(pool, device.name))
        nameless_device = replace(device, name="", taints=taints)
        consumptions = device.consumes_counters
        without_attributes = replace(nameless_device, attributes={})
        return ParsedDevice(
            name=device.name,
            spec=device,
            selector_input=self._cached_selector_input(pool.driver, device),
            capacity=tuple(
                ParsedCapacity(name, parse_quantity(capacity.value), _parse_policy(capacity.request_policy))
                for name, capacity in device.capacity.items()
            ),
            consumes_counters=tuple((entry.counter_set, _parse_counters(entry.counters)) for entry in consumptions),
            compatibility_groups={entry.counter_set: frozenset(entry.compatibility_groups) for entry in consumptions},
            taints=taints,
            content_id=self._interner.intern((pool.driver, _encode(nameless_device))),
            id_without_attributes=self._interner.intern((pool.driver, _encode(without_attributes))),
            is_shareable=device.allow_multiple_allocations and self.features.consumable_capacity,
            node_matcher=new_node_matcher(device.node_name, device.all_nodes, device.node_selector),
        )

    def _cached_selector_input(self, driver: str, device: Device) -> DeviceSelectorInput:
        allows_sharing = device.allow_multiple_allocations and self.features.allocator_rules.selectors_see_sharing
        cache_key = _encode([driver, device.attributes, device.capacity, allows_sharing])
        selector_input = self._selector_inputs.get(cache_key)
        if selector_input is None:
            capacity = {name: parse_quantity(entry.value) for name, entry in device.capacity.items()}
            selector_input = DeviceSelectorInput(driver, device.attributes, capacity, allows_sharing)
            self._selector_inputs[cache_key] = selector_input
        return selector_input

    def _rule_taints(self, pool: PoolId, device: str) -> Iterable[DeviceTaint]:
        if not self.features.device_taint_rules:
            return
        for rule in self.taint_rules:
            selector = rule.spec.device_selector
            if selector is None:
                if not self.features.rules.taint_rule_requires_selector:
                    yield rule.spec.taint
            elif (
                selector.driver in (None, pool.driver)
                and selector.pool in (None, pool.name)
                and selector.device in (None, device)
            ):
                yield rule.spec.taint


def _parse_counters(counters: Mapping[str, Counter]) -> tuple[tuple[str, int], ...]:
    return tuple((name, parse_quantity(counter.value).nano) for name, counter in counters.items())


def _parse_policy(policy: CapacityRequestPolicy | None) -> CapacityPolicy:
    if policy is None:
        return CapacityPolicy()
    valid_range = policy.valid_range
    capacity_range = None
    if valid_range is not None:
        capacity_range = CapacityRange(*map(_parse_nano, (valid_range.min, valid_range.max, valid_range.step)))
    valid_values = tuple(parse_quantity(value).nano for value in policy.valid_values)
    return CapacityPolicy(_parse_nano(policy.default), valid_values, capacity_range)


def _parse_nano(raw_quantity: RawQuantity | None) -> int | None:
    return None if raw_quantity is None else parse_quantity(raw_quantity).nano


def _encode(value: object) -> bytes:
    return msgspec.json.encode(value)
