"""Builders for legacy configurations, and helpers that convert them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kschedctl.control_plane.scheduler.framework.configuration import (
    Profile,
    SchedulerConfiguration,
    load_configuration,
)
from kschedctl.control_plane.scheduler.framework.configuration.legacy import Translation, translate
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.versions import feature_gates, get_version
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE

Data = dict[str, Any]
VERSION = get_version("1.36")
GATES = feature_gates(VERSION, {})


def policy(**fields: Any) -> Data:
    """Build a Policy. Without predicates and priorities, it has the legacy defaults."""
    return {"kind": "Policy", "apiVersion": "v1", **fields}


def beta(version: str, *profiles: Data, **top: Any) -> Data:
    """Build a configuration with a beta API version."""
    head = {"apiVersion": f"kubescheduler.config.k8s.io/{version}", "kind": "KubeSchedulerConfiguration"}
    return head | ({"profiles": list(profiles)} if profiles else {}) | top


def named(*names: str, **arguments: Data) -> list[Data]:
    """Build predicates from names, and custom predicates from keyword arguments."""
    return [{"name": name} for name in names] + [
        {"name": name, "argument": argument} for name, argument in arguments.items()
    ]


def weighing(**weights: int) -> list[Data]:
    """Build priorities with their weights."""
    return [{"name": name, "weight": weight} for name, weight in weights.items()]


def translated(data: Mapping[str, Any]) -> Translation:
    return translate(data, VERSION, GATES, IN_TREE)


def loaded(data: Mapping[str, Any]) -> SchedulerConfiguration:
    """Convert a legacy configuration and load the result."""
    return load_configuration(translated(data).configuration, VERSION, GATES, IN_TREE)


def profile_of(data: Mapping[str, Any]) -> Profile:
    """Return the only profile of the converted configuration."""
    (profile,) = loaded(data).profiles
    return profile


def filters(data: Mapping[str, Any]) -> set[str]:
    """Return the Filter plugins of the converted configuration."""
    return set(profile_of(data).plugins(ExtensionPoint.FILTER))


def scores(data: Mapping[str, Any]) -> dict[str, int]:
    """Return the Score plugins of the converted configuration, with their weights."""
    profile = profile_of(data)
    return {name: profile.weight(name) for name in profile.plugins(ExtensionPoint.SCORE)}
