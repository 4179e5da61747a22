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


def grouped(verb: Callable[..., int]) -> Callable[..., int]:
    """Expand each struct parameter of a command into one option per field."""
    hints = get_type_hints(verb, include_extras=True)
    groups: dict[str, Any] = {name: _bare(hint) for name, hint in hints.items() if _is_group(_bare(hint))}
    parameters = []
    for name, parameter in inspect.signature(verb).parameters.items():
        if name in groups:
            parameters += _parameters_of(groups[name], hints[name])
        else:
            keyword_only = inspect.Parameter.KEYWORD_ONLY
            parameters.append(parameter.replace(annotation=hints[name], kind=keyword_only))

    @functools.wraps(verb)
    def call(**values: Any) -> int:
        for name, group in groups.items():
            values[name] = group(**{field: values.pop(field) for field in group.__struct_fields__})
        return verb(**values)

    call.__signature__ = inspect.Signature(parameters, return_annotation=int)  # type: ignore[attr-defined]
    del call.__wrapped__
    call.__annotations__ = {p.name: p.annotation for p in parameters}
    return call


def _is_group(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, Struct)


def _bare(hint: Any) -> Any:
    return get_args(hint)[0] if get_origin(hint) is Annotated else hint


def _parameters_of(group: Any, hint: Any) -> list[inspect.Parameter]:
    hints = get_type_hints(group, include_extras=True)
    for own in get_args(hint)[1:]:
        assert isinstance(own, Mapping), "group annotations must map field names to options"
        hints |= own
    heading = (inspect.getdoc(group) or "Options").splitlines()[0].rstrip(".")
    # `structs.fields` would evaluate all annotations again.
    defaults = dict(zip(reversed(group.__struct_fields__), reversed(group.__struct_defaults__), strict=False))
    return [
        inspect.Parameter(
            name,
            inspect.Parameter.KEYWORD_ONLY,
            default=_default(defaults.get(name, NODEFAULT)),
            annotation=_under(heading, hints[name]),
        )
        for name in group.__struct_fields__
    ]


def _under(heading: str, hint: Any) -> Any:
    """Return a copy of a field's option that is listed under `heading`, unless it has its own."""
    kind, option, *rest = get_args(hint)
    option = copy(option)
    option.rich_help_panel = option.rich_help_panel or heading
    return Annotated[kind, option, *rest]


def _default(value: Any) -> Any:
    return inspect.Parameter.empty if value is NODEFAULT else value
