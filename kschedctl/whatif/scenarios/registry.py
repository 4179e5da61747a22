"""The record that defines an expectation, and the discovery of these records in this package."""

from __future__ import annotations

import pkgutil
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from importlib import import_module
from operator import attrgetter
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.whatif import scenarios

if TYPE_CHECKING:
    from kschedctl.whatif.changes.change_context import ChangeContext
    from kschedctl.whatif.scenarios.check_results import ExpectationResult
    from kschedctl.whatif.scenarios.context import CheckContext
    from kschedctl.whatif.scenarios.rule_ids import RuleName
    from kschedctl.whatif.scenarios.values import Expectations

MAX_INT32: Final = 2**31 - 1

_T = TypeVar("_T")


class ExpectationType(Struct, Generic[_T], frozen=True, kw_only=True):
    """The definition of an expectation whose parsed value has type `_T`.

    Attributes:
        rule: Its id in reports.
        key: Its key under `expectations`. Without one, every scenario runs the check, with the value None.
        description: What the rule requires, in a sentence.
        schema: The JSON Schema of the key's value. It can refer to the `$defs` of the scenario schema.
        parse: Converts the validated value. The result must be picklable. None keeps the value as it is.
        check: Returns the results. It runs only if the scenario has the key.
        failure: What is wrong if it is not met, as a clause.
        next_step: General advice after a failure.
        attributes: The attributes of `Expectations` that hold the value, for code other than the check. With
            several, the value is a tuple.
        order: Its position in reports. Ties are sorted by rule.
        covers_all_pods: Whether a failure shows the fixes for all pending pods, not only for its own workloads.
        stable_messages: Whether a message identifies its finding across runs. Otherwise, the workload does.
        reads_placement: Whether the result depends on which nodes the pods get, so that score ties can change it.
    """

    rule: RuleName
    key: str = ""
    description: str
    schema: Mapping[str, Any] = {}
    parse: Callable[[Any, ChangeContext], _T] | None = None
    check: Callable[[_T, CheckContext], Iterable[ExpectationResult]]
    failure: str = ""
    next_step: str = ""
    attributes: tuple[str, ...] = ()
    order: int = MAX_INT32
    covers_all_pods: bool = False
    stable_messages: bool = False
    reads_placement: bool = False

    def add_to(self, expectations: Expectations, raw_expectation: Any, context: ChangeContext) -> Expectations:
        """Return the expectations with the parsed value of this key."""
        expectation_value: Any = raw_expectation if self.parse is None else self.parse(raw_expectation, context)
        if not self.attributes:
            return replace(expectations, by_key={**expectations.by_key, self.key: expectation_value})
        attribute_values = expectation_value if len(self.attributes) > 1 else (expectation_value,)
        return replace(expectations, **dict(zip(self.attributes, attribute_values, strict=True)))

    def run(self, context: CheckContext) -> Iterable[ExpectationResult]:
        """Run the check, unless the scenario omits its key."""
        expectation_value = self._expectation_value(context.expectations)
        is_omitted = self.key and expectation_value == self._expectation_value(type(context.expectations)())
        return () if is_omitted else self.check(expectation_value, context)

    def _expectation_value(self, expectations: Expectations) -> Any:
        if self.attributes:
            return attrgetter(*self.attributes)(expectations)
        return expectations.by_key.get(self.key)


@cache
def expectation_types() -> Mapping[str, ExpectationType[Any]]:
    """Return the records that the modules of this package define, by rule and in report order."""
    modules = pkgutil.iter_modules(scenarios.__path__, f"{scenarios.__name__}.")
    module_members = (module_value for module in modules for module_value in vars(import_module(module.name)).values())
    expectation_types = (member for member in module_members if isinstance(member, ExpectationType))
    sorted_types = sorted(expectation_types, key=attrgetter("order", "rule"))
    types_by_rule: dict[str, ExpectationType[Any]] = {}
    for expectation_type in sorted_types:
        if types_by_rule.setdefault(expectation_type.rule, expectation_type) is not expectation_type:
            raise ValueError(f"two expectations have the rule id {expectation_type.rule!r}")
    return MappingProxyType(types_by_rule)


def count_schema(description: str) -> dict[str, Any]:
    """Return the JSON Schema of a non-negative integer."""
    return integer_schema(0, MAX_INT32, description)


def integer_schema(minimum: int, maximum: int, description: str) -> dict[str, Any]:
    """Return the JSON Schema of an integer in an inclusive range."""
    return {"type": "integer", "minimum": minimum, "maximum": maximum, "description": description}


def object_schema(
    *, required: Iterable[str] = (), min_properties: int = 0, description: str = "", **properties: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the JSON Schema of an object that allows only the given properties."""
    schema: dict[str, Any] = {"type": "object"}
    schema |= {"required": list(required)} if required else {}
    schema |= {"minProperties": min_properties} if min_properties else {}
    schema |= {"additionalProperties": False}
    schema |= {"description": description} if description else {}
    return schema | {"properties": properties}
