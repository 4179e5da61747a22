"""Strict decoding. Reports wrong types, unknown fields and unexpected kinds in kube-scheduler's order."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from functools import lru_cache
from typing import Any, Final, TypeVar, get_args, get_origin

import msgspec
from msgspec import Struct

from kschedctl.errors import ConfigurationError
from kschedctl.objects.go_semantics import quote
from kschedctl.scheduler.framework.configuration.base import API_VERSION, GROUP, KIND
from kschedctl.scheduler.framework.configuration.duration import Duration, parse_duration
from kschedctl.scheduler.framework.configuration.plugin_args import DynamicResourcesArgs, PluginArgs
from kschedctl.scheduler.framework.configuration.types import (
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    Plugins,
)
from kschedctl.scheduler.framework.versions import Version, VersionBehavior

S = TypeVar("S", bound=msgspec.Struct)
ArgsTypes = Mapping[str, type[PluginArgs]]
"""The argument type of each plugin that takes arguments."""

_STRICT_ERROR_PREFIX: Final = "strict decoding error: "

_TYPE_DESCRIPTIONS: Final = {
    "int": "an integer",
    "float": "a number",
    "bool": "true or false",
    "str": "a string",
    "array": "a list",
    "object": "a mapping",
    "null": "null",
}
_QUOTED_TYPE_PATTERN = re.compile(r"`([^`]*)`")
_TYPO_SIMILARITY: Final = 0.7
"""The similarity ratio (0 to 1) at which an unknown name counts as a typo."""


class _UnknownField(Struct, frozen=True):
    """An unknown-field error, with a spelling suggestion for the first field."""

    text: str
    suggestion: str | None


def decode_configuration(
    data: Mapping[str, Any], version: Version, args_types: ArgsTypes
) -> tuple[KubeSchedulerConfiguration, tuple[tuple[PluginArgs | None, ...], ...]]:
    """Return the configuration as written, and the typed arguments of each profile in the order of `pluginConfig`.

    Arguments of a name without a registered type are None: they pass untouched.

    Raises:
        ConfigurationError: The document is of another kind, a value has a wrong type, or fields are unknown.
    """
    _check_kind(data, args_types)
    config, problems = _decode_strictly(data, KubeSchedulerConfiguration, version)
    typed_args = tuple(
        tuple(
            _decode_args(
                entry.name,
                entry.args,
                version,
                args_types,
                f"decoding .profiles[{i}].pluginConfig[{j}]: ",
                problems,
            )
            for j, entry in enumerate(profile.plugin_config)
        )
        for i, profile in enumerate(config.profiles)
    )
    if problems:
        raise ConfigurationError(
            _STRICT_ERROR_PREFIX + _join_messages(problems), hint=_spelling_hint(problems)
        )
    return config, typed_args


def _registered_kinds(args_types: ArgsTypes) -> frozenset[str]:
    return frozenset({KIND, *(f"{plugin}Args" for plugin in args_types)})


def _check_kind(data: object, args_types: ArgsTypes) -> None:
    if not isinstance(data, Mapping):
        raise ConfigurationError("a KubeSchedulerConfiguration must be a mapping", hint=_EXPECTED_KIND_HINT)
    kind, api_version = data.get("kind"), data.get("apiVersion")
    if not kind:
        raise ConfigurationError("Object 'Kind' is missing", hint=_EXPECTED_KIND_HINT)
    if not api_version:
        raise ConfigurationError("Object 'apiVersion' is missing", hint=_EXPECTED_KIND_HINT)
    if api_version != API_VERSION or str(kind) not in _registered_kinds(args_types):
        raise ConfigurationError(_not_registered_message(kind, api_version), hint=_wrong_kind_hint(data))
    if kind != KIND:
        raise ConfigurationError(
            f"couldn't decode as KubeSchedulerConfiguration, got {GROUP}/v1, Kind={kind}: ",
            hint=_EXPECTED_KIND_HINT,
        )


def _wrong_kind_hint(data: Mapping[str, Any]) -> str:
    """Return the hint for a file of the wrong kind, suggesting translation for legacy formats."""
    from kschedctl.scheduler.framework.configuration.legacy import is_legacy

    return _TRANSLATE_HINT if is_legacy(data) else _EXPECTED_KIND_HINT


_TRANSLATE_HINT: Final = (
    f"This is a legacy format. Use kschedctl config translate to convert it to {API_VERSION}."
)
_EXPECTED_KIND_HINT: Final = f"The file must set apiVersion: {API_VERSION} and kind: {KIND}."


def _not_registered_message(kind: object, api_version: object) -> str:
    return f"no kind {quote(str(kind))} is registered for version {quote(str(api_version))}"


def _decode_args(
    name: str,
    args: object,
    version: Version,
    args_types: ArgsTypes,
    prefix: str,
    problems: list[_UnknownField],
) -> PluginArgs | None:
    """Return the typed arguments of one entry; unknown fields go to `problems`, anything else is raised at once."""
    args_type = args_types.get(name)
    if args_type is None:
        return None
    plugin_prefix = f"decoding args for plugin {name}: "
    if args is None:
        return args_type()
    if not isinstance(args, Mapping):
        raise ConfigurationError(
            f"{prefix}{plugin_prefix}args: expected a mapping, got {_describe_type(args)}"
        )
    kind = str(args.get("kind") or f"{name}Args")
    api_version = args.get("apiVersion") or API_VERSION
    if api_version not in (API_VERSION, GROUP) or str(kind) not in _registered_kinds(args_types):
        raise ConfigurationError(f"{prefix}{plugin_prefix}{_not_registered_message(kind, api_version)}")
    if kind != f"{name}Args":
        raise ConfigurationError(
            f"{prefix}args for plugin {name} were not of type {name}Args.{GROUP}, got {kind}.{GROUP}"
        )
    body = {key: value for key, value in args.items() if key not in ("kind", "apiVersion")}
    try:
        decoded, unknown_fields = _decode_strictly(body, args_type, version)
    except ConfigurationError as error:
        raise ConfigurationError(f"{prefix}{plugin_prefix}{error.message}") from error
    if unknown_fields:
        problems.append(
            _UnknownField(
                f"{prefix}{_STRICT_ERROR_PREFIX}{plugin_prefix}{_STRICT_ERROR_PREFIX}{_join_messages(unknown_fields)}",
                unknown_fields[0].suggestion,
            )
        )
    return decoded


def _join_messages(problems: Sequence[_UnknownField]) -> str:
    return ", ".join(problem.text for problem in problems)


def _spelling_hint(problems: Sequence[_UnknownField]) -> str | None:
    suggestion = problems[0].suggestion
    return f'did you mean "{suggestion}"?' if suggestion else None


def _decode_strictly(
    data: Mapping[str, Any], target: type[S], version: Version
) -> tuple[S, list[_UnknownField]]:
    """Return the decoded value and its unknown fields.

    Raises:
        ConfigurationError: A value has a wrong type.
    """
    unknown_fields: list[_UnknownField] = []
    known_data = _strip_unknown_fields(data, target, version, "", unknown_fields)
    try:
        return msgspec.convert(known_data, target, dec_hook=_decode_duration), unknown_fields
    except msgspec.ValidationError as error:
        raise ConfigurationError(_format_type_error(str(error))) from error


def _strip_unknown_fields(
    data: Any, target: Any, version: Version, path: str, unknown: list[_UnknownField]
) -> Any:
    """Strip nulls and unknown fields, appending the latter to `unknown` in sorted key order."""
    target = _without_optional(target)
    if isinstance(data, Mapping) and isinstance(target, type) and issubclass(target, msgspec.Struct):
        fields = _field_types(target, version)
        known_data = {}
        for key in sorted(data, key=str):
            field_path = f"{path}.{key}" if path else str(key)
            if key not in fields:
                similar = get_close_matches(str(key), fields, n=1, cutoff=_TYPO_SIMILARITY)
                unknown.append(
                    _UnknownField(f"unknown field {quote(field_path)}", similar[0] if similar else None)
                )
            elif data[key] is not None:
                known_data[key] = _strip_unknown_fields(data[key], fields[key], version, field_path, unknown)
        return known_data
    if isinstance(data, (list, tuple)) and get_origin(target) is tuple:
        item_type = get_args(target)[0]
        return [
            _strip_unknown_fields(d, item_type, version, f"{path}[{i}]", unknown) for i, d in enumerate(data)
        ]
    return data


@lru_cache(maxsize=256)
def _field_types(target: type[msgspec.Struct], version: Version) -> Mapping[str, Any]:
    unknown = _unknown_fields(target, version.facts)
    return {f.encode_name: f.type for f in msgspec.structs.fields(target) if f.encode_name not in unknown}


def _unknown_fields(target: type[msgspec.Struct], facts: VersionBehavior) -> frozenset[str]:
    """Return the fields that were added in later versions."""
    if target is Plugins:
        return facts.unknown_points
    if (
        target in (KubeSchedulerConfiguration, KubeSchedulerProfile)
        and not facts.groups.stops_placement_search
    ):
        return frozenset({"percentageOfPlacementsToScore"})
    if target is DynamicResourcesArgs and not facts.binding_timeout_is_known:
        return frozenset({"bindingTimeout"})
    return frozenset()


def _without_optional(target: Any) -> Any:
    """Return the type without `| None`."""
    non_none_types = [arg for arg in get_args(target) if arg is not type(None)]
    return non_none_types[0] if type(None) in get_args(target) else target


def _decode_duration(target: type, value: object) -> Duration:
    if target is not Duration:
        raise NotImplementedError(target)
    if not isinstance(value, str):
        raise ValueError(f'expected a duration such as "10s", got {_describe_type(value)}')
    return parse_duration(value)


def _format_type_error(text: str) -> str:
    """Return the message of msgspec as a sentence with the field path in front."""
    problem, _, location = text.partition(" - at `$")
    path = location.rstrip("`").lstrip(".")
    problem = _QUOTED_TYPE_PATTERN.sub(
        lambda match: _TYPE_DESCRIPTIONS.get(match[1], match[1]), problem.replace(" | null", "")
    )
    problem = problem[0].lower() + problem[1:]
    return f"{path}: {problem}" if path else problem


def _describe_type(value: object) -> str:
    if isinstance(value, bool):
        return "true or false"
    for kind, description in (
        (str, "a string"),
        (int, "an integer"),
        (float, "a number"),
        (Mapping, "a mapping"),
    ):
        if isinstance(value, kind):
            return description
    return "a list"
