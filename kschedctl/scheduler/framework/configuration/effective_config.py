"""The effective configuration as plain data, in the form of a configuration file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.scheduler.framework.configuration.duration import Duration
from kschedctl.scheduler.framework.configuration.merge import ALL_PLUGINS
from kschedctl.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.scheduler.framework.extension_points import ExtensionPoint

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
    data: dict[str, Any] = {"schedulerName": profile.scheduler_name}
    if profile.percentage_of_nodes_to_score is not None:
        data["percentageOfNodesToScore"] = profile.percentage_of_nodes_to_score
    data |= _placement_percentage_field(profile.percentage_of_placements_to_score)
    data["plugins"] = {
        point.value: _plugin_set_to_dict(profile, point) for point in ExtensionPoint if profile.plugins(point)
    }
    data["plugins"]["multiPoint"] = {"disabled": [{"name": ALL_PLUGINS}]}
    data["pluginConfig"] = [
        {"name": name, "args": {"apiVersion": API_VERSION, "kind": f"{name}Args", **_struct_to_dict(args)}}
        for name, args in profile.plugin_args.items()
    ] + [{"name": name, "args": args} for name, args in profile.other_args.items()]
    return data


def _plugin_set_to_dict(profile: Profile, point: ExtensionPoint) -> dict[str, Any]:
    weights: Mapping[str, int] = {}
    if point is ExtensionPoint.SCORE:
        weights = profile.score_weights
    elif point is ExtensionPoint.PLACEMENT_SCORE:
        weights = profile.placement_weights
    return {
        "enabled": [
            {"name": name, "weight": weights[name]} if name in weights else {"name": name}
            for name in profile.plugins(point)
        ]
    }


def _struct_to_dict(value: msgspec.Struct) -> dict[str, Any]:
    """Convert a struct to plain data, omitting unset fields."""
    plain: dict[str, Any] = _clean_value(msgspec.to_builtins(value, enc_hook=str))
    return plain


def _clean_value(value: Any) -> Any:
    if isinstance(value, dict):
        return {k: _clean_value(_redact_secret(k, v)) for k, v in value.items() if v is not None}
    if isinstance(value, (list, tuple)):
        return [_clean_value(item) for item in value]
    return str(value) if isinstance(value, Duration) else value


def _redact_secret(key: str, value: Any) -> Any:
    return _REDACTED if key in _SECRET_FIELDS and value else value
