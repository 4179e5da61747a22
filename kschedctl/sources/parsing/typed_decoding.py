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

from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.pasted_text import odd_space_in

_T = TypeVar("_T")
_WHOLE_NUMBER = re.compile(r"[+-]?[0-9]+")
_MAX_QUOTED_LENGTH = 40


class FieldMismatch(Struct, frozen=True):
    """A field whose value has the wrong type or structure.

    Attributes:
        path: The field.
        message: The problem. It may quote the value.
        rule: What the field must be, without its value, so that a snapshot can store it. Empty if not known.
    """

    path: FieldPath
    message: str
    rule: str = ""

    @classmethod
    def of_rule(cls, path: FieldPath, rule: str, got: object = None) -> FieldMismatch:
        """Return the mismatch for a rule that quotes no value."""
        return cls(path, rule if got is None else f"{rule}, got {got}", rule)


class SchemaMismatchError(Exception):
    """The data does not match the type that it is being decoded to."""

    def __init__(self, mismatches: list[FieldMismatch]) -> None:
        super().__init__(mismatches[0].message)
        self.mismatches = mismatches


def decode(raw_data: Any, type_: type[_T]) -> _T:
    """Decode generic data into a typed object.

    Raises:
        SchemaMismatchError: with every mismatch, in the order of the fields.
    """
    try:
        return msgspec.convert(raw_data, type_)
    except msgspec.ValidationError:
        return decode_slowly(raw_data, type_)


def decode_slowly(raw_data: Any, type_: type[_T]) -> _T:
    """Decode data that msgspec rejected, dropping nulls and reporting every mismatch.

    Raises:
        SchemaMismatchError: with every mismatch, in the order of the fields.
    """
    mismatches: list[FieldMismatch] = []
    type_info = _type_info(cast(Hashable, type_))
    cleaned_data = _TypeChecker(mismatches).value(raw_data, type_info, ())
    if mismatches:
        raise SchemaMismatchError(mismatches)
    try:
        return msgspec.convert(cleaned_data, type_)
    except msgspec.ValidationError as error:
        raise SchemaMismatchError([FieldMismatch((), str(error))]) from None


@cache
def _type_info(type_: Hashable) -> inspect.Type:
    return inspect.type_info(type_)


class _TypeChecker:
    """Walks data and its type in parallel, and returns the data without nulls."""

    def __init__(self, mismatches: list[FieldMismatch]) -> None:
        self._mismatches = mismatches

    def value(self, raw_value: Any, type_: inspect.Type, field_path: FieldPath) -> Any:
        match type_:
            case inspect.StructType() | inspect.DictType() if not isinstance(raw_value, Mapping):
                return self._record_mismatch(field_path, "expected a mapping", describe(raw_value))
            case inspect.StructType():
                return self._check_struct(raw_value, type_, field_path)
            case inspect.DictType():
                return self._check_dict(raw_value, type_, field_path)
            case inspect.VarTupleType() | inspect.ListType():
                return self._check_list(raw_value, type_, field_path)
            case inspect.UnionType():
                return self._check_union(raw_value, type_, field_path)
            case inspect.StrType() | inspect.IntType() | inspect.BoolType() | inspect.FloatType():
                return self._check_scalar(raw_value, (type_,), field_path)
            case _:
                return raw_value

    def _check_struct(self, raw_value: Any, type_: inspect.StructType, field_path: FieldPath) -> Any:
        return {
            field.encode_name: self.value(raw_value[field.encode_name], field.type, (*field_path, field.encode_name))
            for field in type_.fields
            if raw_value.get(field.encode_name) is not None
        }

    def _check_dict(self, raw_value: Any, type_: inspect.DictType, field_path: FieldPath) -> Any:
        return {
            key: self._check_element(element, type_.value_type, (*field_path, key))
            for key, element in raw_value.items()
        }

    def _check_list(
        self, raw_value: Any, type_: inspect.VarTupleType | inspect.ListType, field_path: FieldPath
    ) -> Any:
        if not isinstance(raw_value, list):
            list_syntax_hint = '; start each item with "- "' if isinstance(raw_value, Mapping) else ""
            return self._record_mismatch(field_path, "expected a list", f"{describe(raw_value)}{list_syntax_hint}")
        return [self._check_element(element, type_.item_type, (*field_path, i)) for i, element in enumerate(raw_value)]

    def _check_element(self, raw_value: Any, type_: inspect.Type, field_path: FieldPath) -> Any:
        return _zero_value(type_) if raw_value is None else self.value(raw_value, type_, field_path)

    def _check_union(self, raw_value: Any, type_: inspect.UnionType, field_path: FieldPath) -> Any:
        allowed_types = tuple(
            member_type for member_type in type_.types if not isinstance(member_type, inspect.NoneType)
        )
        if len(allowed_types) == 1:
            return self.value(raw_value, allowed_types[0], field_path)
        return self._check_scalar(raw_value, allowed_types, field_path)

    def _check_scalar(self, raw_value: Any, allowed_types: tuple[inspect.Type, ...], field_path: FieldPath) -> Any:
        allowed_type = next((type_ for type_ in allowed_types if _accepts(type_, raw_value)), None)
        if allowed_type is None:
            actual = f"{describe(raw_value)}{_quoting_hint(allowed_types, raw_value)}"
            return self._record_mismatch(field_path, f"expected {_describe_expected(allowed_types)}", actual)
        if isinstance(allowed_type, inspect.IntType) and (bound_text := _out_of_range(allowed_type, raw_value)):
            if _is_quantity(allowed_types):
                return str(Decimal(raw_value))
            message = f"{raw_value} is out of range: {bound_text}"
            self._mismatches.append(FieldMismatch(field_path, message, f"must be {bound_text}"))
            return None
        return raw_value

    def _record_mismatch(self, field_path: FieldPath, rule: str, got: str) -> None:
        self._mismatches.append(FieldMismatch.of_rule(field_path, rule, got))


def describe(raw_value: Any) -> str:
    """Describe a JSON value briefly enough to fit on one line."""
    match raw_value:
        case None:
            return "null"
        case bool():
            return f"the boolean {str(raw_value).lower()}"
        case int() | float():
            return f"the number {raw_value}"
        case str():
            text = raw_value if len(raw_value) <= _MAX_QUOTED_LENGTH else raw_value[:_MAX_QUOTED_LENGTH] + "…"
            odd_space = odd_space_in(raw_value)
            return f'the string "{text}"' + (f", which has {odd_space}" if odd_space else "")
        case Mapping():
            return "a mapping"
        case _:
            return "a list"


def _accepts(type_: inspect.Type, raw_value: Any) -> bool:
    match type_:
        case inspect.StrType():
            return isinstance(raw_value, str) and (not type_.pattern or bool(re.search(type_.pattern, raw_value)))
        case inspect.BoolType():
            return isinstance(raw_value, bool)
        case inspect.IntType():
            return isinstance(raw_value, int) and not isinstance(raw_value, bool)
        case inspect.FloatType():
            return isinstance(raw_value, int | float) and not isinstance(raw_value, bool)
        case _:
            return False


def _describe_expected(allowed_types: tuple[inspect.Type, ...]) -> str:
    allowed_type_classes = {type(allowed_type) for allowed_type in allowed_types}
    if _is_quantity(allowed_types):
        return "a quantity such as 4, 500m or 2Gi"
    if inspect.StrType in allowed_type_classes:
        return "a whole number or a percentage such as 25%" if inspect.IntType in allowed_type_classes else "a string"
    if inspect.BoolType in allowed_type_classes:
        return "true or false"
    return "a number" if inspect.FloatType in allowed_type_classes else "a whole number"


def _is_quantity(allowed_types: tuple[inspect.Type, ...]) -> bool:
    return {inspect.StrType, inspect.FloatType} <= {type(allowed_type) for allowed_type in allowed_types}


def _quoting_hint(allowed_types: tuple[inspect.Type, ...], raw_value: Any) -> str:
    """Suggest adding or removing quotes if that would fix a scalar."""
    if isinstance(allowed_types[0], inspect.StrType) and len(allowed_types) == 1:
        return "; put quotes around it" if isinstance(raw_value, bool | int | float) else ""
    if not isinstance(raw_value, str):
        return ""
    if isinstance(allowed_types[0], inspect.BoolType):
        is_valid_unquoted = raw_value in ("true", "false")
    else:
        is_valid_unquoted = _WHOLE_NUMBER.fullmatch(raw_value) is not None
    return "; write it without quotes" if is_valid_unquoted else ""


def _out_of_range(type_: inspect.IntType, raw_value: int) -> str:
    if type_.ge is not None and raw_value < type_.ge:
        return f"at least {type_.ge}"
    if type_.le is not None and raw_value > type_.le:
        return f"at most {type_.le}"
    return ""


def _zero_value(type_: inspect.Type) -> Any:
    """Return Go's zero value for a null map or list entry."""
    match type_:
        case inspect.StrType():
            return ""
        case inspect.IntType() | inspect.FloatType() | inspect.UnionType():  # a union is a quantity or an IntOrString
            return 0
        case inspect.BoolType():
            return False
        case inspect.VarTupleType() | inspect.ListType():
            return []
        case inspect.StructType() | inspect.DictType():
            return {}
        case _:
            return None
