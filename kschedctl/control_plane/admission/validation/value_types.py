"""The JSON types of all fields of the built-in kinds, such as `env`, which the typed objects omit.

The table has the fields of each type in Go's notation. `tests/accuracy/admission_differential/field_types.py`
derives it from the API's schema. A field or kind that it lacks may be that of a newer version, and accepts any value.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Any, Final

import msgspec

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Problems
from kschedctl.objects.kinds import is_built_in_group
from kschedctl.objects.quantity import is_quantity

TABLE_PATH: Final = Path(__file__).with_name("field_types.json")
_TYPO_CUTOFF: Final = 0.85
_STABLE_VERSION: Final = re.compile(r".+\.k8s\.io/v\d+")
_LIST: Final = "[]"
_MAP: Final = "map[string]"
_JSON_TYPES: Final = {str: "string", bool: "bool", int: "number", float: "number", dict: "object", list: "array"}


@cache
def _table() -> dict[str, dict[str, str]]:
    return msgspec.json.decode(TABLE_PATH.read_bytes(), type=dict[str, dict[str, str]])


def fields_of_type(type_name: str) -> Mapping[str, str]:
    """Return the type of each field of a type such as `Container` or `apps/v1/Deployment`, if the table has it."""
    return _table().get(type_name, {})


def validate_value_types(document: Mapping[str, Any]) -> Problems:
    """Report each value of a manifest that the API server cannot decode."""
    kind = _kind(document)
    return _type_problems(dict(document), kind if kind in _table() else "any", "")


def unserved_kind_problem(document: Mapping[str, Any]) -> FieldProblem | None:
    """Report a misspelled kind, or a wrong group or version, in a built-in group such as `networking.k8s.io`.

    A kind that resembles none in the table may be that of a newer version, and so may an alpha or a beta.
    """
    api_version, _, kind = _kind(document).rpartition("/")
    if _kind(document) in _table() or not (_STABLE_VERSION.fullmatch(api_version) and is_built_in_group(api_version)):
        return None
    version_by_kind = {name: version for version, _, name in (key.rpartition("/") for key in _table()) if version}
    for match in get_close_matches(kind, version_by_kind, 1, _TYPO_CUTOFF):
        message = f'no matches for kind "{kind}" in version "{api_version}"'
        if match == kind:
            return FieldProblem("apiVersion", message, f"Set apiVersion to {version_by_kind[kind]}")
        if version_by_kind[match] == api_version:
            return FieldProblem("kind", message, f"Set kind to {match}")
    return None


def without_unknown_fields(document: Mapping[str, Any]) -> Any:
    """Return a manifest without the fields that the API server drops, because they are misspelled or misplaced."""
    return _pruned(dict(document), _kind(document))


def misspelled_fields(document: Mapping[str, Any]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    """Yield the path of each unknown field whose name is close to a known one, and that name."""
    return _misspelled(dict(document), _kind(document), ())


def _misspelled(
    value: Any, type_name: str, path: tuple[str | int, ...]
) -> Iterator[tuple[tuple[str | int, ...], str]]:
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _misspelled(item, type_name.removeprefix(_LIST), (*path, index))
    elif isinstance(value, dict) and (fields := _table().get(type_name)):
        for name, member in value.items():
            if name in fields:
                yield from _misspelled(member, fields[name], (*path, name))
            elif not str(name).startswith("kschedctl"):
                names = {known.lower(): known for known in fields}
                for match in get_close_matches(str(name).lower(), names, 1, _TYPO_CUTOFF):
                    yield (*path, name), names[match]


def _kind(document: Mapping[str, Any]) -> str:
    return f"{document.get('apiVersion')}/{document.get('kind')}"


def _type_problems(value: Any, type_name: str, path: str) -> Problems:
    if isinstance(value, dict) and (fields := _table().get(type_name)):
        for name, member in value.items():
            if (member_type := fields.get(name, "any")) != "string" or type(member) is not str:
                yield from _type_problems(member, member_type, f"{path}.{name}" if path else name)
    elif isinstance(value, dict) and type_name.startswith(_MAP):
        for key, member in value.items():
            yield from _type_problems(member, type_name.removeprefix(_MAP), f"{path}[{key}]")
    elif isinstance(value, list) and type_name.startswith(_LIST):
        for index, item in enumerate(value):
            yield from _type_problems(item, type_name.removeprefix(_LIST), f"{path}[{index}]")
    elif type_name != "any" and (json_type := _JSON_TYPES.get(type(value))) and not _is_scalar_of(value, type_name):
        hint = "Put the value in quotes" if type_name == "string" and json_type in ("bool", "number") else None
        if json_type == "object" and type_name.startswith(_LIST):
            hint = 'Write a list, and start each item with "- "'
        elif json_type == "string" and type_name == "EnvVar":
            hint = "Write each variable as a mapping with the keys name and value"
        yield FieldProblem(path, f"cannot unmarshal {json_type} into a field of type {type_name}", hint)


def _is_scalar_of(value: Any, type_name: str) -> bool:
    if isinstance(value, bool | dict | list):
        return isinstance(value, bool) and type_name == "bool"
    if type_name == "Quantity":
        return is_quantity(value)
    if isinstance(value, str):
        return type_name in ("string", "IntOrString")
    limit = {"int32": 2**31, "IntOrString": 2**31, "int64": 2**63}.get(type_name, 0)
    return bool(-limit <= value < limit and value == int(value))


def _pruned(value: Any, type_name: str) -> Any:
    if isinstance(value, list):
        return [_pruned(item, type_name.removeprefix(_LIST)) for item in value]
    if isinstance(value, dict) and (fields := _table().get(type_name)):
        return {name: _pruned(member, fields[name]) for name, member in value.items() if name in fields}
    return value
