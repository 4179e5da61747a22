"""Decoding of generic data into typed objects with Go's JSON semantics and readable errors.

msgspec decodes well-formed data. This is the slow path for the rest. It reports *all* mismatches in an object,
and it treats `null` as Go does: a null field is absent, and a null map or list entry has the zero value.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Mapping
from decimal import Decimal
from functools import cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec import Struct, inspect

from kschedctl.sources.line_map import FieldPath

_T = TypeVar("_T")
_WHOLE_NUMBER = re.compile(r"[+-]?[0-9]+")
_MAX_QUOTED_LENGTH = 40


class FieldMismatch(Struct, frozen=True):
    """A field whose value has the wrong type or structure."""

    path: FieldPath
    message: str


class SchemaMismatchError(Exception):
    """The data does not match the type that it is being decoded to."""

    def __init__(self, mismatches: list[FieldMismatch]) -> None:
        super().__init__(mismatches[0].message)
        self.mismatches = mismatches


def decode(data: Any, type_: type[_T]) -> _T:
    """Decode generic data into a typed object.

    Raises:
        ShapeError: with every mismatch, in the order of the fields.
    """
    try:
        return msgspec.convert(data, type_)
    except msgspec.ValidationError:
        return decode_slowly(data, type_)


def decode_slowly(data: Any, type_: type[_T]) -> _T:
    """Decode data that msgspec rejected, dropping nulls and reporting every mismatch.

    Raises:
        ShapeError: with every mismatch, in the order of the fields.
    """
    mismatches: list[FieldMismatch] = []
    info = _type_info(cast(Hashable, type_))
    cleaned = _TypeChecker(mismatches).value(data, info, ())
    if mismatches:
        raise SchemaMismatchError(mismatches)
    try:
        return msgspec.convert(cleaned, type_)
    except msgspec.ValidationError as error:
        raise SchemaMismatchError([FieldMismatch((), str(error))]) from None


@cache
def _type_info(type_: Hashable) -> inspect.Type:
    return inspect.type_info(type_)


class _TypeChecker:
    """Walks data and its type in parallel, and returns the data without nulls."""

    def __init__(self, mismatches: list[FieldMismatch]) -> None:
        self._mismatches = mismatches

    def value(self, value: Any, type_: inspect.Type, path: FieldPath) -> Any:
        match type_:
            case inspect.StructType():
                return self._struct(value, type_, path)
            case inspect.DictType():
                return self._dict(value, type_, path)
            case inspect.VarTupleType() | inspect.ListType():
                return self._list(value, type_, path)
            case inspect.UnionType():
                return self._union(value, type_, path)
            case inspect.StrType() | inspect.IntType() | inspect.BoolType() | inspect.FloatType():
                return self._scalar(value, (type_,), path)
            case _:
                return value

    def _struct(self, value: Any, type_: inspect.StructType, path: FieldPath) -> Any:
        if not isinstance(value, Mapping):
            return self._mismatch(path, f"expected a mapping, got {describe(value)}")
        return {
            field.encode_name: self.value(value[field.encode_name], field.type, (*path, field.encode_name))
            for field in type_.fields
            if value.get(field.encode_name) is not None
        }

    def _dict(self, value: Any, type_: inspect.DictType, path: FieldPath) -> Any:
        if not isinstance(value, Mapping):
            return self._mismatch(path, f"expected a mapping, got {describe(value)}")
        return {key: self._entry(item, type_.value_type, (*path, key)) for key, item in value.items()}

    def _list(self, value: Any, type_: inspect.VarTupleType | inspect.ListType, path: FieldPath) -> Any:
        if not isinstance(value, list):
            help_ = '; start each item with "- "' if isinstance(value, Mapping) else ""
            return self._mismatch(path, f"expected a list, got {describe(value)}{help_}")
        return [self._entry(item, type_.item_type, (*path, i)) for i, item in enumerate(value)]

    def _entry(self, value: Any, type_: inspect.Type, path: FieldPath) -> Any:
        return _zero_value(type_) if value is None else self.value(value, type_, path)

    def _union(self, value: Any, type_: inspect.UnionType, path: FieldPath) -> Any:
        options = tuple(t for t in type_.types if not isinstance(t, inspect.NoneType))
        if len(options) == 1:
            return self.value(value, options[0], path)
        return self._scalar(value, options, path)

    def _scalar(self, value: Any, options: tuple[inspect.Type, ...], path: FieldPath) -> Any:
        option = next((t for t in options if _accepts(t, value)), None)
        if option is None:
            actual = f"got {describe(value)}{_quoting_hint(options, value)}"
            return self._mismatch(path, f"expected {_describe_expected(options)}, {actual}")
        if isinstance(option, inspect.IntType) and (bound_text := _out_of_range(option, value)):
            if _is_quantity(options):
                return str(Decimal(value))
            return self._mismatch(path, f"{value} is out of range: {bound_text}")
        return value

    def _mismatch(self, path: FieldPath, message: str) -> None:
        self._mismatches.append(FieldMismatch(path, message))


def describe(value: Any) -> str:
    """Describe a JSON value briefly enough to fit on one line."""
    match value:
        case None:
            return "null"
        case bool():
            return f"the boolean {str(value).lower()}"
        case int() | float():
            return f"the number {value}"
        case str():
            shown = value if len(value) <= _MAX_QUOTED_LENGTH else value[:_MAX_QUOTED_LENGTH] + "…"
            return f'the string "{shown}"'
        case Mapping():
            return "a mapping"
        case _:
            return "a list"


def _accepts(type_: inspect.Type, value: Any) -> bool:
    match type_:
        case inspect.StrType():
            return isinstance(value, str) and (not type_.pattern or bool(re.search(type_.pattern, value)))
        case inspect.BoolType():
            return isinstance(value, bool)
        case inspect.IntType():
            return isinstance(value, int) and not isinstance(value, bool)
        case inspect.FloatType():
            return isinstance(value, int | float) and not isinstance(value, bool)
        case _:
            return False


def _describe_expected(options: tuple[inspect.Type, ...]) -> str:
    kinds = {type(option) for option in options}
    if _is_quantity(options):
        return "a quantity such as 4, 500m or 2Gi"
    if inspect.StrType in kinds:
        return "a whole number or a percentage such as 25%" if inspect.IntType in kinds else "a string"
    if inspect.BoolType in kinds:
        return "true or false"
    return "a number" if inspect.FloatType in kinds else "a whole number"


def _is_quantity(options: tuple[inspect.Type, ...]) -> bool:
    return {inspect.StrType, inspect.FloatType} <= {type(option) for option in options}


def _quoting_hint(options: tuple[inspect.Type, ...], value: Any) -> str:
    """Suggest adding or removing quotes if that would fix a scalar."""
    if isinstance(options[0], inspect.StrType) and len(options) == 1:
        return "; put quotes around it" if isinstance(value, bool | int | float) else ""
    if not isinstance(value, str):
        return ""
    if isinstance(options[0], inspect.BoolType):
        unquoted = value in ("true", "false")
    else:
        unquoted = _WHOLE_NUMBER.fullmatch(value) is not None
    return "; write it without quotes" if unquoted else ""


def _out_of_range(type_: inspect.IntType, value: int) -> str:
    if type_.ge is not None and value < type_.ge:
        return f"at least {type_.ge}"
    if type_.le is not None and value > type_.le:
        return f"at most {type_.le}"
    return ""


def _zero_value(type_: inspect.Type) -> Any:
    """Return Go's zero value for a null map or list entry."""
    match type_:
        case inspect.StrType():
            return ""
        case inspect.IntType() | inspect.FloatType():
            return 0
        case inspect.BoolType():
            return False
        case inspect.UnionType():  # a quantity or an IntOrString
            return 0
        case inspect.VarTupleType() | inspect.ListType():
            return []
        case inspect.StructType() | inspect.DictType():
            return {}
        case _:
            return None
