"""Option groups: a command takes a struct, and each field becomes a command-line option.

The first line of the struct's docstring is its heading in `--help`. A command can override a field's option
with `Annotated[ReportOptions, {"output": Annotated[...]}]`.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from copy import copy
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from msgspec import Struct


def expand_option_groups(command: Callable[..., int]) -> Callable[..., int]:
    """Expand each struct parameter of a command into one option per field."""
    type_hints = get_type_hints(command, include_extras=True)
    hinted_types = {name: _unannotated(type_hint) for name, type_hint in type_hints.items()}
    group_type_by_name: dict[str, Any] = {
        name: type_ for name, type_ in hinted_types.items() if _is_option_group(type_)
    }
    parameters = []
    for name, parameter in inspect.signature(command).parameters.items():
        if name in group_type_by_name:
            parameters += _group_parameters(group_type_by_name[name], type_hints[name])
        else:
            keyword_only = inspect.Parameter.KEYWORD_ONLY
            parameters.append(parameter.replace(annotation=type_hints[name], kind=keyword_only))

    @functools.wraps(command)
    def call_with_groups(**option_values: Any) -> int:
        for name, group in group_type_by_name.items():
            option_values[name] = group(**{field: option_values.pop(field) for field in group.__struct_fields__})
        return command(**option_values)

    call_with_groups.__signature__ = inspect.Signature(parameters, return_annotation=int)  # type: ignore[attr-defined]
    del call_with_groups.__wrapped__
    call_with_groups.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return call_with_groups


def _is_option_group(annotated_type: Any) -> bool:
    return isinstance(annotated_type, type) and issubclass(annotated_type, Struct)


def _unannotated(type_hint: Any) -> Any:
    return get_args(type_hint)[0] if get_origin(type_hint) is Annotated else type_hint


def _group_parameters(option_group: Any, type_hint: Any) -> list[inspect.Parameter]:
    type_hints = get_type_hints(option_group, include_extras=True)
    for overrides in get_args(type_hint)[1:]:
        assert isinstance(overrides, Mapping), "group annotations must map field names to options"
        type_hints |= overrides
    heading = (inspect.getdoc(option_group) or "Options").splitlines()[0].rstrip(".")
    # `structs.fields` would evaluate all annotations again.
    default_by_field = dict(
        zip(reversed(option_group.__struct_fields__), reversed(option_group.__struct_defaults__), strict=False)
    )
    return [
        inspect.Parameter(
            name,
            inspect.Parameter.KEYWORD_ONLY,
            default=default_by_field.get(name, inspect.Parameter.empty),
            annotation=_with_heading(heading, type_hints[name]),
        )
        for name in option_group.__struct_fields__
    ]


def _with_heading(heading: str, type_hint: Any) -> Any:
    """Return a copy of a field's option that is listed under `heading`, unless it has its own."""
    annotated_type, option, *extra_metadata = get_args(type_hint)
    option = copy(option)
    option.rich_help_panel = option.rich_help_panel or heading
    return Annotated[annotated_type, option, *extra_metadata]
