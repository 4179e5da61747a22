"""Builders for scheduler configurations. A test sets only the fields it needs, and the rest have defaults."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration, load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates, get_version
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.errors import ConfigurationError

Data = dict[str, Any]


def configuration(*profiles: Data, **top: Any) -> Data:
    """Build a complete KubeSchedulerConfiguration."""
    head = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    return head | ({"profiles": list(profiles)} if profiles else {}) | top


def plugin_set(*enabled: str, off: str = "") -> Data:
    """Build a plugin set from `Name` or `Name=weight` strings. `off` lists the disabled plugins."""
    return {
        "enabled": [_plugin(word) for word in enabled],
        "disabled": [{"name": name} for name in off.split()],
    }


def plugins(**points: Data) -> Data:
    """Build a profile with these plugin sets."""
    return {"plugins": points}


def with_args(name: str, **args: Any) -> Data:
    """Build a profile with arguments for one plugin."""
    return {"pluginConfig": [{"name": name, "args": args}]}


def load(data: Data | None, version: str = "1.36", gates: Mapping[str, bool] | None = None) -> SchedulerConfiguration:
    parsed = get_version(version)
    return load_configuration(data, parsed, feature_gates(parsed, gates or {}), IN_TREE)


def error_message(data: Data, version: str = "1.36", gates: Mapping[str, bool] | None = None) -> str:
    """Return the error message for a configuration, or "" if it is valid."""
    try:
        load(data, version, gates)
    except ConfigurationError as error:
        return error.message
    return ""


def _plugin(word: str) -> Data:
    name, equals, weight = word.partition("=")
    return {"name": name, "weight": int(weight)} if equals else {"name": name}
