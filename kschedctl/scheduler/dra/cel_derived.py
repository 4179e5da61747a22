"""Derived attributes, which requests compute from devices with CEL: allowed types and value conversion."""

from __future__ import annotations

from typing import Any

from kschedctl.objects.dra import DeviceAttribute
from kschedctl.scheduler.dra.cel_problem import CelProblem
from kschedctl.scheduler.dra.cel_text import runtime_problem

_SEMVER_TYPE = "bytes"
_SCALAR_TYPES = frozenset({"bool", "int", "string", "dyn", _SEMVER_TYPE})
_ATTRIBUTE_FIELDS = {
    "bool": ("bool_value", "bool_values"),
    "int": ("int_value", "int_values"),
    "string": ("string_value", "string_values"),
    "semver": ("version_value", "version_values"),
}
_GO_TYPE_NAMES = {"double": "float64", "uint": "uint64", "null": "structpb.NullValue"}


def derived_type_problem(type_name: str) -> str:
    """Return an error if this CEL type is not valid for an attribute, or an empty string."""
    element_type = (
        type_name.removeprefix("list<").removesuffix(">") if type_name.startswith("list<") else type_name
    )
    if type_name in _SCALAR_TYPES or element_type in _SCALAR_TYPES:
        return ""
    allowed = "a primitive scalar (string, integer, boolean, semver) or a list of these scalars"
    return f"must evaluate to {allowed}, not {type_name.replace('<', '(').replace('>', ')')}"


def as_attribute(result: Any) -> DeviceAttribute | CelProblem:
    """Convert a CEL result to an attribute."""
    type_name = _type_name(result)
    if type_name == "error":
        return CelProblem("runtime", runtime_problem(str(result.value())))
    if type_name in _ATTRIBUTE_FIELDS:
        return DeviceAttribute(**{_ATTRIBUTE_FIELDS[type_name][0]: _native_value(result, type_name)})
    if type_name != "list":
        return CelProblem(
            "runtime", f"unsupported CEL return type: {_GO_TYPE_NAMES.get(type_name, type_name)}"
        )
    items = list(result.value())
    if not items:
        return DeviceAttribute(string_values=())
    element_type = _type_name(items[0])
    if element_type not in _ATTRIBUTE_FIELDS:
        return CelProblem(
            "runtime", f"unsupported list element type: {_GO_TYPE_NAMES.get(element_type, element_type)}"
        )
    mismatch = next(
        ((i, _type_name(item)) for i, item in enumerate(items) if _type_name(item) != element_type), None
    )
    if mismatch is not None:
        expectation = (
            f"expected list element at index {mismatch[0]} to be "
            f"{'int64' if element_type == 'int' else element_type}"
        )
        return CelProblem("runtime", f"{expectation}, got {_GO_TYPE_NAMES.get(mismatch[1], mismatch[1])}")
    values: Any = tuple(_native_value(item, element_type) for item in items)
    return DeviceAttribute(**{_ATTRIBUTE_FIELDS[element_type][1]: values})


def _type_name(value: Any) -> str:
    """Return a value's type name: `bool`, `int`, `string`, `semver`, `list`, or another CEL type name."""
    type_name = str(value.type().name().lower().partition("<")[0])
    return "semver" if type_name == _SEMVER_TYPE else type_name


def _native_value(value: Any, type_name: str) -> Any:
    return bytes(value.value()).decode() if type_name == "semver" else value.value()
