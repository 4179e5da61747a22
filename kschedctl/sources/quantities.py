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
from kschedctl.objects.quantity import MAX_DIGITS, QuantityError, parse
from kschedctl.sources.field_types import field_types
from kschedctl.sources.lines import FieldPath

_BYTES = ("memory", "ephemeral-storage", "storage", "hugepages-", "capacity", "maximumVolumeSize")


class QuantityCheck:
    """Finds invalid quantities. Valid quantities are cached for the duration of a load."""

    def __init__(self) -> None:
        self._good: set[RawQuantity] = set()
        self._last_good: dict[_Plan, object] = {}  # replicas follow each other and share their containers

    def bad(self, value: TopLevel) -> Iterable[tuple[FieldPath, RawQuantity]]:
        """Return an object's invalid quantities, each with its field path."""
        plan = _plan(type(value))
        if plan is None or self._all_good(value, plan):
            return ()
        return self._find(value, plan, ())

    def _all_good(self, value: Any, plan: _Plan) -> bool:
        """Return whether all quantities are valid. This fast pass does not track field paths."""
        good, last_good = self._good, self._last_good
        values = plan.values(value)
        if "" in values:
            return False
        for i in compress(plan.indices, values):
            child, step = values[i], plan.steps[i]
            inside = step.inside
            members = child.values() if child.__class__ is dict else child if step.many else (child,)
            if inside is None:
                if not good.issuperset(members) and not all(map(self._is_good, members)):
                    return False
            elif child is not last_good.get(inside):
                for member in members:
                    if not self._all_good(member, inside):
                        return False
                last_good[inside] = child
        return True

    def _find(self, value: Any, plan: _Plan, path: FieldPath) -> Iterator[tuple[FieldPath, RawQuantity]]:
        for child, step in zip(plan.values(value), plan.steps, strict=True):
            if child is None:
                continue
            here = path + step.field
            for key, member in _keyed(child) if step.many else [(None, child)]:
                place = here if key is None else (*here, key)
                if step.inside is not None:
                    yield from self._find(member, step.inside, place)
                elif not self._is_good(member):
                    yield place, member

    def _is_good(self, raw: RawQuantity) -> bool:
        if raw in self._good:
            return True
        try:
            parse(raw)
        except QuantityError:
            return False
        self._good.add(raw)
        return True


def quantity_message(path: FieldPath, raw: RawQuantity) -> str:
    """Describe an invalid quantity, with examples for its resource."""
    resource = str(path[-1])
    if resource == "cpu":
        examples = "4, 4000m or 0.5"
    elif resource.startswith(_BYTES):
        examples = "512Mi, 2Gi or 1G"
    else:
        examples = "a whole number"
    shown = raw if len(str(raw)) <= MAX_DIGITS else f"{str(raw)[:20]}… ({len(str(raw)):,} digits)"
    return f'"{shown}" is not a valid quantity; write {examples}'


def _keyed(container: Any) -> Iterable[tuple[str | int, Any]]:
    return container.items() if isinstance(container, dict) else enumerate(container)


class _Plan(Struct, frozen=True, eq=False):
    """The fields of a type that contain quantities, read in a single call."""

    values: Callable[[Any], tuple[Any, ...]]
    steps: tuple[_Step, ...]
    indices: range


class _Step(Struct, frozen=True):
    """A field that is a quantity or contains quantities."""

    attribute: str
    """A dotted path that passes through required structs."""
    field: FieldPath
    many: bool
    """Whether the field is a map or a list."""
    inside: _Plan | None
    """The plan for the structs in the field, or None if the field holds quantities directly."""


@cache
def _plan(type_: type[Struct]) -> _Plan | None:
    """Return the plan for a struct type, or None if it holds no quantities."""
    steps = tuple(_steps(type_))
    if not steps:
        return None
    indices = range(len(steps))
    names = [step.attribute for step in steps]
    if len(names) > 1:
        return _Plan(attrgetter(*names), steps, indices)
    only = attrgetter(names[0])
    return _Plan(lambda value: (only(value),), steps, indices)


def _steps(type_: type[Struct]) -> Iterator[_Step]:
    for field in field_types(type_):
        struct, many = field.struct, field.container is not None
        if struct is not None and not many and not field.optional:
            for step in _steps(struct):
                attribute = f"{field.name}.{step.attribute}"
                yield replace(step, attribute=attribute, field=(field.encode_name, *step.field))
            continue
        inside = None if struct is None else _plan(struct)
        if inside is not None or field.member == RawQuantity:
            yield _Step(field.name, (field.encode_name,), many, inside)
