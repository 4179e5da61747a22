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
from kschedctl.objects.quantity import MAX_DIGITS, QuantityError, parse_quantity
from kschedctl.sources.field_types import field_types
from kschedctl.sources.line_map import FieldPath

_BYTE_RESOURCES = ("memory", "ephemeral-storage", "storage", "hugepages-", "capacity", "maximumVolumeSize")


class QuantityCheck:
    """Finds invalid quantities. Valid quantities are cached for the duration of a load."""

    def __init__(self) -> None:
        self._valid: set[RawQuantity] = set()
        self._last_valid: dict[
            _ScanPlan, object
        ] = {}  # replicas follow each other and share their containers

    def find_invalid(self, value: TopLevel) -> Iterable[tuple[FieldPath, RawQuantity]]:
        """Return an object's invalid quantities, each with its field path."""
        plan = _scan_plan(type(value))
        if plan is None or self._all_valid(value, plan):
            return ()
        return self._find(value, plan, ())

    def _all_valid(self, value: Any, plan: _ScanPlan) -> bool:
        """Return whether all quantities are valid. This fast pass does not track field paths."""
        valid, last_valid = self._valid, self._last_valid
        values = plan.values(value)
        if "" in values:
            return False
        for i in compress(plan.indices, values):
            child, step = values[i], plan.steps[i]
            nested_plan = step.nested_plan
            members = child.values() if child.__class__ is dict else child if step.is_collection else (child,)
            if nested_plan is None:
                if not valid.issuperset(members) and not all(map(self._is_valid, members)):
                    return False
            elif child is not last_valid.get(nested_plan):
                for member in members:
                    if not self._all_valid(member, nested_plan):
                        return False
                last_valid[nested_plan] = child
        return True

    def _find(self, value: Any, plan: _ScanPlan, path: FieldPath) -> Iterator[tuple[FieldPath, RawQuantity]]:
        for child, step in zip(plan.values(value), plan.steps, strict=True):
            if child is None:
                continue
            field_path = path + step.field
            for key, member in _keyed_items(child) if step.is_collection else [(None, child)]:
                member_path = field_path if key is None else (*field_path, key)
                if step.nested_plan is not None:
                    yield from self._find(member, step.nested_plan, member_path)
                elif not self._is_valid(member):
                    yield member_path, member

    def _is_valid(self, raw: RawQuantity) -> bool:
        if raw in self._valid:
            return True
        try:
            parse_quantity(raw)
        except QuantityError:
            return False
        self._valid.add(raw)
        return True


def quantity_message(path: FieldPath, raw: RawQuantity) -> str:
    """Describe an invalid quantity, with examples for its resource."""
    resource = str(path[-1])
    if resource == "cpu":
        examples = "4, 4000m or 0.5"
    elif resource.startswith(_BYTE_RESOURCES):
        examples = "512Mi, 2Gi or 1G"
    else:
        examples = "a whole number"
    shown = raw if len(str(raw)) <= MAX_DIGITS else f"{str(raw)[:20]}… ({len(str(raw)):,} digits)"
    return f'"{shown}" is not a valid quantity; write {examples}'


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
    steps = tuple(_scan_steps(type_))
    if not steps:
        return None
    indices = range(len(steps))
    names = [step.attribute for step in steps]
    if len(names) > 1:
        return _ScanPlan(attrgetter(*names), steps, indices)
    getter = attrgetter(names[0])
    return _ScanPlan(lambda value: (getter(value),), steps, indices)


def _scan_steps(type_: type[Struct]) -> Iterator[_ScanStep]:
    for field in field_types(type_):
        struct, is_collection = field.struct, field.container is not None
        if struct is not None and not is_collection and not field.optional:
            for step in _scan_steps(struct):
                attribute = f"{field.name}.{step.attribute}"
                yield replace(step, attribute=attribute, field=(field.encode_name, *step.field))
            continue
        nested_plan = None if struct is None else _scan_plan(struct)
        if nested_plan is not None or field.member == RawQuantity:
            yield _ScanStep(field.name, (field.encode_name,), is_collection, nested_plan)
