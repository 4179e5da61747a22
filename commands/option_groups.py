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

from msgspec import NODEFAULT, Struct


def expand_option_groups(command: Callable[..., int]) -> Callable[..., int]:
    """Expand each struct parameter of a command into one option per field."""
    hints = get_type_hints(command, include_extras=True)
    groups: dict[str, Any] = {
        name: _unannotated(hint) for name, hint in hints.items() if _is_group(_unannotated(hint))
    }
    parameters = []
    for name, parameter in inspect.signature(command).parameters.items():
        if name in groups:
            parameters += _group_parameters(groups[name], hints[name])
        else:
            keyword_only = inspect.Parameter.KEYWORD_ONLY
            parameters.append(parameter.replace(annotation=hints[name], kind=keyword_only))

    @functools.wraps(command)
    def call(**values: Any) -> int:
        for name, group in groups.items():
            values[name] = group(**{field: values.pop(field) for field in group.__struct_fields__})
        return command(**values)

    call.__signature__ = inspect.Signature(parameters, return_annotation=int)  # type: ignore[attr-defined]
    del call.__wrapped__
    call.__annotations__ = {p.name: p.annotation for p in parameters}
    return call


def _is_group(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, Struct)


def _unannotated(hint: Any) -> Any:
    return get_args(hint)[0] if get_origin(hint) is Annotated else hint


def _group_parameters(group: Any, hint: Any) -> list[inspect.Parameter]:
    hints = get_type_hints(group, include_extras=True)
    for overrides in get_args(hint)[1:]:
        assert isinstance(overrides, Mapping), "group annotations must map field names to options"
        hints |= overrides
    heading = (inspect.getdoc(group) or "Options").splitlines()[0].rstrip(".")
    # `structs.fields` would evaluate all annotations again.
    defaults = dict(zip(reversed(group.__struct_fields__), reversed(group.__struct_defaults__), strict=False))
    return [
        inspect.Parameter(
            name,
            inspect.Parameter.KEYWORD_ONLY,
            default=_default(defaults.get(name, NODEFAULT)),
            annotation=_with_heading(heading, hints[name]),
        )
        for name in group.__struct_fields__
    ]


def _with_heading(heading: str, hint: Any) -> Any:
    """Return a copy of a field's option that is listed under `heading`, unless it has its own."""
    kind, option, *rest = get_args(hint)
    option = copy(option)
    option.rich_help_panel = option.rich_help_panel or heading
    return Annotated[kind, option, *rest]


def _default(value: Any) -> Any:
    return inspect.Parameter.empty if value is NODEFAULT else value
