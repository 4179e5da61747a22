"""Validate every quantity at load time, so later code never sees an invalid one.

The types determine which fields hold quantities. Clusters repeat few distinct values, so valid ones are cached.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from itertools import compress
from operator import attrgetter
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.meta import RawQuantity, TopLevel
from kschedctl.objects.quantity import MAX_DIGITS, is_quantity
from kschedctl.sources.parsing.field_types import field_types
from kschedctl.sources.parsing.line_map import FieldPath

_BYTE_RESOURCES = ("memory", "ephemeral-storage", "storage", "hugepages-", "capacity", "maximumVolumeSize")


class QuantityCheck:
    """Finds invalid quantities. Valid quantities are cached for the duration of a load."""

    def __init__(self) -> None:
        self._valid_quantities: set[RawQuantity] = set()
        self._last_valid_by_plan: dict[_ScanPlan, object] = {}  # replicas follow each other and share their containers

    def find_invalid(self, api_struct: TopLevel) -> Iterable[tuple[FieldPath, RawQuantity]]:
        """Return an object's invalid quantities, each with its field path."""
        scan_plan = _scan_plan(type(api_struct))
        if scan_plan is None or self._all_valid(api_struct, scan_plan):
            return ()
        return self._find_invalid_in(api_struct, scan_plan, ())

    def _all_valid(self, api_struct: Any, scan_plan: _ScanPlan) -> bool:
        """Return whether all quantities are valid. This fast pass does not track field paths."""
        valid_quantities = self._valid_quantities
        last_valid_by_plan = self._last_valid_by_plan
        field_values = scan_plan.values(api_struct)
        if "" in field_values:
            return False
        for i in compress(scan_plan.indices, field_values):
            field_value = field_values[i]
            scan_step = scan_plan.steps[i]
            nested_plan = scan_step.nested_plan
            members = (
                field_value.values()
                if field_value.__class__ is dict
                else field_value
                if scan_step.is_collection
                else (field_value,)
            )
            if nested_plan is None:
                if not valid_quantities.issuperset(members) and not all(map(self._is_valid, members)):
                    return False
            elif field_value is not last_valid_by_plan.get(nested_plan):
                for member in members:
                    if not self._all_valid(member, nested_plan):
                        return False
                last_valid_by_plan[nested_plan] = field_value
        return True

    def _find_invalid_in(
        self, api_struct: Any, scan_plan: _ScanPlan, path: FieldPath
    ) -> Iterator[tuple[FieldPath, RawQuantity]]:
        for field_value, scan_step in zip(scan_plan.values(api_struct), scan_plan.steps, strict=True):
            if field_value is None:
                continue
            field_path = path + scan_step.field
            for key, member in _keyed_items(field_value) if scan_step.is_collection else [(None, field_value)]:
                member_path = field_path if key is None else (*field_path, key)
                if scan_step.nested_plan is not None:
                    yield from self._find_invalid_in(member, scan_step.nested_plan, member_path)
                elif not self._is_valid(member):
                    yield member_path, member

    def _is_valid(self, raw_quantity: RawQuantity) -> bool:
        if raw_quantity in self._valid_quantities:
            return True
        if not is_quantity(raw_quantity):
            return False
        self._valid_quantities.add(raw_quantity)
        return True


def quantity_message(path: FieldPath, raw_quantity: RawQuantity) -> str:
    """Describe an invalid quantity, with examples for its resource."""
    resource = str(path[-1])
    if resource == "cpu":
        example_quantities = "4, 4000m or 0.5"
    elif resource.startswith(_BYTE_RESOURCES):
        example_quantities = "512Mi, 2Gi or 1G"
    else:
        example_quantities = "a whole number"
    text = str(raw_quantity)
    if len(text) > MAX_DIGITS:
        text = f"{text[:20]}… ({len(text):,} digits)"
    return f'"{text}" is not a valid quantity; write {example_quantities}'


def _keyed_items(container: Any) -> Iterable[tuple[str | int, Any]]:
    return container.items() if isinstance(container, dict) else enumerate(container)


class _ScanPlan(Struct, frozen=True, eq=False):
    """The fields of a type that contain quantities, read in a single call."""

    values: Callable[[Any], tuple[Any, ...]]
    steps: tuple[_ScanStep, ...]
    indices: range


class _ScanStep(Struct, frozen=True):
    """A field that is a quantity or contains quantities."""

    attribute: str
    """A dotted path that passes through required structs."""
    field: FieldPath
    is_collection: bool
    """Whether the field is a map or a list."""
    nested_plan: _ScanPlan | None
    """The plan for the structs in the field, or None if the field holds quantities directly."""


@cache
def _scan_plan(type_: type[Struct]) -> _ScanPlan | None:
    """Return the plan for a struct type, or None if it holds no quantities."""
    scan_steps = tuple(_scan_steps(type_))
    if not scan_steps:
        return None
    indices = range(len(scan_steps))
    attribute_names = [scan_step.attribute for scan_step in scan_steps]
    if len(attribute_names) > 1:
        return _ScanPlan(attrgetter(*attribute_names), scan_steps, indices)
    getter = attrgetter(attribute_names[0])
    return _ScanPlan(lambda api_struct: (getter(api_struct),), scan_steps, indices)


def _scan_steps(type_: type[Struct]) -> Iterator[_ScanStep]:
    for field in field_types(type_):
        struct_type = field.struct
        is_collection = field.container is not None
        if struct_type is not None and not is_collection and not field.optional:
            for scan_step in _scan_steps(struct_type):
                attribute = f"{field.name}.{scan_step.attribute}"
                yield replace(scan_step, attribute=attribute, field=(field.encode_name, *scan_step.field))
            continue
        nested_plan = None if struct_type is None else _scan_plan(struct_type)
        if nested_plan is not None or field.member == RawQuantity:
            yield _ScanStep(field.name, (field.encode_name,), is_collection, nested_plan)
