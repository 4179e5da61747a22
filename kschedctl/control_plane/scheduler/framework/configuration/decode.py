"""Strict decoding. Reports wrong types, unknown fields and unexpected kinds in kube-scheduler's order."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from functools import lru_cache
from typing import Any, Final, TypeVar, get_args, get_origin

import msgspec
from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, GROUP, KIND
from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration, parse_duration
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import DynamicResourcesArgs, PluginArgs
from kschedctl.control_plane.scheduler.framework.configuration.types import (
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    Plugins,
)
from kschedctl.control_plane.scheduler.framework.versions import Version, VersionBehavior
from kschedctl.errors import ConfigurationError
from kschedctl.objects.go.semantics import quote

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
    config, field_problems = _decode_strictly(data, KubeSchedulerConfiguration, version)
    typed_args = []
    for i, profile in enumerate(config.profiles):
        profile_args = []
        for j, entry in enumerate(profile.plugin_config):
            error_prefix = f"decoding .profiles[{i}].pluginConfig[{j}]: "
            profile_args.append(
                _decode_args(entry.name, entry.args, version, args_types, error_prefix, field_problems)
            )
        typed_args.append(tuple(profile_args))
    if field_problems:
        suggestion = field_problems[0].suggestion
        hint = f'did you mean "{suggestion}"?' if suggestion else None
        raise ConfigurationError(_STRICT_ERROR_PREFIX + _join_messages(field_problems), hint=hint)
    return config, tuple(typed_args)


def _registered_kinds(args_types: ArgsTypes) -> frozenset[str]:
    return frozenset({KIND, *(f"{plugin}Args" for plugin in args_types)})


def _check_kind(raw_config: object, args_types: ArgsTypes) -> None:
    if not isinstance(raw_config, Mapping):
        raise ConfigurationError("a KubeSchedulerConfiguration must be a mapping", hint=_EXPECTED_KIND_HINT)
    kind = raw_config.get("kind")
    api_version = raw_config.get("apiVersion")
    if not kind:
        raise ConfigurationError("Object 'Kind' is missing", hint=_EXPECTED_KIND_HINT)
    if not api_version:
        raise ConfigurationError("Object 'apiVersion' is missing", hint=_EXPECTED_KIND_HINT)
    if api_version != API_VERSION or str(kind) not in _registered_kinds(args_types):
        raise ConfigurationError(_not_registered_message(kind, api_version), hint=_wrong_kind_hint(raw_config))
    if kind != KIND:
        raise ConfigurationError(
            f"couldn't decode as KubeSchedulerConfiguration, got {GROUP}/v1, Kind={kind}: ", hint=_EXPECTED_KIND_HINT
        )


def _wrong_kind_hint(raw_config: Mapping[str, Any]) -> str:
    """Return the hint for a file of the wrong kind, suggesting translation for legacy formats."""
    from kschedctl.control_plane.scheduler.framework.configuration.legacy import is_legacy

    return _TRANSLATE_HINT if is_legacy(raw_config) else _EXPECTED_KIND_HINT


_TRANSLATE_HINT: Final = f"This is a legacy format. Use kschedctl config translate to convert it to {API_VERSION}."
_EXPECTED_KIND_HINT: Final = f"The file must set apiVersion: {API_VERSION} and kind: {KIND}."


def _not_registered_message(kind: object, api_version: object) -> str:
    return f"no kind {quote(str(kind))} is registered for version {quote(str(api_version))}"


def _decode_args(
    plugin_name: str,
    args: object,
    version: Version,
    args_types: ArgsTypes,
    error_prefix: str,
    field_problems: list[_UnknownField],
) -> PluginArgs | None:
    """Return the typed arguments of one entry.

    Unknown fields go to `field_problems`, anything else is raised at once.
    """
    args_type = args_types.get(plugin_name)
    if args_type is None:
        return None
    plugin_prefix = f"decoding args for plugin {plugin_name}: "
    if args is None:
        return args_type()
    if not isinstance(args, Mapping):
        raise ConfigurationError(f"{error_prefix}{plugin_prefix}args: expected a mapping, got {_describe_type(args)}")
    kind = str(args.get("kind") or f"{plugin_name}Args")
    api_version = args.get("apiVersion") or API_VERSION
    if api_version not in (API_VERSION, GROUP) or str(kind) not in _registered_kinds(args_types):
        raise ConfigurationError(f"{error_prefix}{plugin_prefix}{_not_registered_message(kind, api_version)}")
    if kind != f"{plugin_name}Args":
        problem = f"args for plugin {plugin_name} were not of type {plugin_name}Args.{GROUP}, got {kind}.{GROUP}"
        raise ConfigurationError(error_prefix + problem)
    args_fields = {name: value for name, value in args.items() if name not in ("kind", "apiVersion")}
    try:
        decoded_args, unknown_fields = _decode_strictly(args_fields, args_type, version)
    except ConfigurationError as error:
        raise ConfigurationError(f"{error_prefix}{plugin_prefix}{error.message}") from error
    if unknown_fields:
        prefix = f"{error_prefix}{_STRICT_ERROR_PREFIX}{plugin_prefix}{_STRICT_ERROR_PREFIX}"
        field_problems.append(_UnknownField(prefix + _join_messages(unknown_fields), unknown_fields[0].suggestion))
    return decoded_args


def _join_messages(field_problems: Sequence[_UnknownField]) -> str:
    return ", ".join(problem.text for problem in field_problems)


def _decode_strictly(
    raw_config: Mapping[str, Any], target_type: type[S], version: Version
) -> tuple[S, list[_UnknownField]]:
    """Return the decoded value and its unknown fields.

    Raises:
        ConfigurationError: A value has a wrong type.
    """
    unknown_fields: list[_UnknownField] = []
    known_fields = _strip_unknown_fields(raw_config, target_type, version, "", unknown_fields)
    try:
        return msgspec.convert(known_fields, target_type, dec_hook=_decode_duration), unknown_fields
    except msgspec.ValidationError as error:
        raise ConfigurationError(_format_type_error(str(error))) from error


def _strip_unknown_fields(
    raw_config: Any, target_type: Any, version: Version, path: str, unknown_fields: list[_UnknownField]
) -> Any:
    """Strip nulls and unknown fields, appending the latter to `unknown_fields` in sorted key order."""
    target_type = _without_optional(target_type)
    if isinstance(raw_config, Mapping) and isinstance(target_type, type) and issubclass(target_type, msgspec.Struct):
        field_types = _field_types(target_type, version)
        known_fields = {}
        for field_name in sorted(raw_config, key=str):
            field_path = f"{path}.{field_name}" if path else str(field_name)
            if field_name not in field_types:
                similar_names = get_close_matches(str(field_name), field_types, n=1, cutoff=_TYPO_SIMILARITY)
                suggestion = similar_names[0] if similar_names else None
                unknown_fields.append(_UnknownField(f"unknown field {quote(field_path)}", suggestion))
            elif raw_config[field_name] is not None:
                known_fields[field_name] = _strip_unknown_fields(
                    raw_config[field_name], field_types[field_name], version, field_path, unknown_fields
                )
        return known_fields
    if isinstance(raw_config, (list, tuple)) and get_origin(target_type) is tuple:
        item_type = get_args(target_type)[0]
        return [
            _strip_unknown_fields(raw_element, item_type, version, f"{path}[{i}]", unknown_fields)
            for i, raw_element in enumerate(raw_config)
        ]
    return raw_config


@lru_cache(maxsize=256)
def _field_types(target_type: type[msgspec.Struct], version: Version) -> Mapping[str, Any]:
    unknown_fields = _unknown_fields(target_type, version.facts)
    fields = msgspec.structs.fields(target_type)
    return {field.encode_name: field.type for field in fields if field.encode_name not in unknown_fields}


def _unknown_fields(target_type: type[msgspec.Struct], facts: VersionBehavior) -> frozenset[str]:
    """Return the fields that were added in later versions."""
    if target_type is Plugins:
        return facts.unknown_points
    if target_type in (KubeSchedulerConfiguration, KubeSchedulerProfile) and not facts.groups.stops_placement_search:
        return frozenset({"percentageOfPlacementsToScore"})
    if target_type is DynamicResourcesArgs and not facts.binding_timeout_is_known:
        return frozenset({"bindingTimeout"})
    return frozenset()


def _without_optional(target_type: Any) -> Any:
    """Return the type without `| None`."""
    non_none_types = [arg for arg in get_args(target_type) if arg is not type(None)]
    return non_none_types[0] if type(None) in get_args(target_type) else target_type


def _decode_duration(target_type: type, raw_value: object) -> Duration:
    if target_type is not Duration:
        raise NotImplementedError(target_type)
    if not isinstance(raw_value, str):
        raise ValueError(f'expected a duration such as "10s", got {_describe_type(raw_value)}')
    return parse_duration(raw_value)


def _format_type_error(error_text: str) -> str:
    """Return the message of msgspec as a sentence with the field path in front."""
    problem, _, location = error_text.partition(" - at `$")
    path = location.rstrip("`").lstrip(".")
    problem = problem.replace(" | null", "")
    problem = _QUOTED_TYPE_PATTERN.sub(lambda match: _TYPE_DESCRIPTIONS.get(match[1], match[1]), problem)
    problem = problem[0].lower() + problem[1:]
    return f"{path}: {problem}" if path else problem


def _describe_type(raw_value: object) -> str:
    if isinstance(raw_value, bool):
        return "true or false"
    for kind, description in ((str, "a string"), (int, "an integer"), (float, "a number"), (Mapping, "a mapping")):
        if isinstance(raw_value, kind):
            return description
    return "a list"
