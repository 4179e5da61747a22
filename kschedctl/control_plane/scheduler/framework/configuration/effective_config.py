"""The effective configuration as plain data, in the form of a configuration file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration
from kschedctl.control_plane.scheduler.framework.configuration.merge import ALL_PLUGINS
from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint

_SECRET_FIELDS: Final = frozenset({"certData", "keyData", "caData"})
_REDACTED: Final = "(redacted)"


def effective_configuration(config: SchedulerConfiguration) -> dict[str, Any]:
    """Return the complete configuration, with defaults applied and every extension point listed.

    `multiPoint` is already expanded, so it disables all plugins. Loading the result gives the same scheduler.
    Certificate and key data are redacted.
    """
    return {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "parallelism": config.parallelism,
        "percentageOfNodesToScore": config.percentage_of_nodes_to_score,
        **_placement_percentage_field(config.percentage_of_placements_to_score),
        "podInitialBackoffSeconds": config.pod_initial_backoff_seconds,
        "podMaxBackoffSeconds": config.pod_max_backoff_seconds,
        "delayCacheUntilActive": config.delay_cache_until_active,
        "enableProfiling": config.enable_profiling,
        "enableContentionProfiling": config.enable_contention_profiling,
        "leaderElection": _struct_to_dict(config.leader_election),
        "clientConnection": _struct_to_dict(config.client_connection),
        "profiles": [_profile_to_dict(profile) for profile in config.profiles],
        "extenders": [_struct_to_dict(extender) for extender in config.extenders],
    }


def _placement_percentage_field(percentage: int | None) -> dict[str, int]:
    return {} if percentage is None else {"percentageOfPlacementsToScore": percentage}


def _profile_to_dict(profile: Profile) -> dict[str, Any]:
    profile_fields: dict[str, Any] = {"schedulerName": profile.scheduler_name}
    if profile.percentage_of_nodes_to_score is not None:
        profile_fields["percentageOfNodesToScore"] = profile.percentage_of_nodes_to_score
    profile_fields |= _placement_percentage_field(profile.percentage_of_placements_to_score)
    points = (point for point in ExtensionPoint if profile.plugins(point))
    profile_fields["plugins"] = {point.value: _plugin_set_to_dict(profile, point) for point in points}
    profile_fields["plugins"]["multiPoint"] = {"disabled": [{"name": ALL_PLUGINS}]}
    profile_fields["pluginConfig"] = [
        {"name": name, "args": {"apiVersion": API_VERSION, "kind": f"{name}Args", **_struct_to_dict(args)}}
        for name, args in profile.plugin_args.items()
    ] + [{"name": name, "args": args} for name, args in profile.other_args.items()]
    return profile_fields


def _plugin_set_to_dict(profile: Profile, extension_point: ExtensionPoint) -> dict[str, Any]:
    weights: Mapping[str, int] = {}
    if extension_point is ExtensionPoint.SCORE:
        weights = profile.score_weights
    elif extension_point is ExtensionPoint.PLACEMENT_SCORE:
        weights = profile.placement_weights
    names = profile.plugins(extension_point)
    entries = [{"name": name, "weight": weights[name]} if name in weights else {"name": name} for name in names]
    return {"enabled": entries}


def _struct_to_dict(config_value: msgspec.Struct) -> dict[str, Any]:
    """Convert a struct to plain data, omitting unset fields."""
    struct_fields: dict[str, Any] = _clean_value(msgspec.to_builtins(config_value, enc_hook=str))
    return struct_fields


def _clean_value(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _clean_value(_redact_secret(name, item)) for name, item in value.items() if item is not None}
    if isinstance(value, (list, tuple)):
        return [_clean_value(item) for item in value]
    return str(value) if isinstance(value, Duration) else value


def _redact_secret(field_name: str, config_value: Any) -> Any:
    return _REDACTED if field_name in _SECRET_FIELDS and config_value else config_value
