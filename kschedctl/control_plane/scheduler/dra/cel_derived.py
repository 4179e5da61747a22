"""Derived attributes, which requests compute from devices with CEL: allowed types and value conversion."""

from __future__ import annotations

from typing import Any

from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.cel_text import runtime_problem
from kschedctl.objects.dra import DeviceAttribute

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
    element_type = type_name.removeprefix("list<").removesuffix(">") if type_name.startswith("list<") else type_name
    if type_name in _SCALAR_TYPES or element_type in _SCALAR_TYPES:
        return ""
    allowed_types_text = "a primitive scalar (string, integer, boolean, semver) or a list of these scalars"
    return f"must evaluate to {allowed_types_text}, not {type_name.replace('<', '(').replace('>', ')')}"


def as_attribute(cel_result: Any) -> DeviceAttribute | CelProblem:
    """Convert a CEL result to an attribute."""
    type_name = _type_name(cel_result)
    if type_name == "error":
        return CelProblem("runtime", runtime_problem(str(cel_result.value())))
    if type_name in _ATTRIBUTE_FIELDS:
        return DeviceAttribute(**{_ATTRIBUTE_FIELDS[type_name][0]: _native_value(cel_result, type_name)})
    if type_name != "list":
        return CelProblem("runtime", f"unsupported CEL return type: {_go_type_name(type_name)}")
    elements = list(cel_result.value())
    if not elements:
        return DeviceAttribute(string_values=())
    element_type = _type_name(elements[0])
    if element_type not in _ATTRIBUTE_FIELDS:
        return CelProblem("runtime", f"unsupported list element type: {_go_type_name(element_type)}")
    for i, actual_type in enumerate(map(_type_name, elements)):
        if actual_type != element_type:
            expected_type = "int64" if element_type == "int" else element_type
            expectation = f"expected list element at index {i} to be {expected_type}"
            return CelProblem("runtime", f"{expectation}, got {_go_type_name(actual_type)}")
    native_values: Any = tuple(_native_value(element, element_type) for element in elements)
    return DeviceAttribute(**{_ATTRIBUTE_FIELDS[element_type][1]: native_values})


def _go_type_name(type_name: str) -> str:
    return _GO_TYPE_NAMES.get(type_name, type_name)


def _type_name(cel_value: Any) -> str:
    """Return a value's type name: `bool`, `int`, `string`, `semver`, `list`, or another CEL type name."""
    type_name = str(cel_value.type().name().lower().partition("<")[0])
    return "semver" if type_name == _SEMVER_TYPE else type_name


def _native_value(cel_value: Any, type_name: str) -> Any:
    return bytes(cel_value.value()).decode() if type_name == "semver" else cel_value.value()
