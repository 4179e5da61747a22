"""Removal of unknown plugins from profiles, for `--ignore-unknown-plugins`."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from kschedctl.framework.configuration.merge import MergedPlugins
from kschedctl.framework.configuration.types import PluginRef, PluginSet
from kschedctl.framework.extension_points import ExtensionPoint

_FALLBACK_PLUGINS: Final = {ExtensionPoint.QUEUE_SORT: "PrioritySort", ExtensionPoint.BIND: "DefaultBinder"}
"""Fallback plugins for mandatory extension points whose configured plugin is unknown."""


def unknown_plugin_names(plugins: MergedPlugins, known_names: Collection[str]) -> Iterator[str]:
    """Yield the enabled plugin names that are not in `known_names`, in set order."""
    for plugin_set in (plugins.multi_point, *plugins.points.values()):
        yield from (entry.name for entry in plugin_set.enabled if entry.name not in known_names)


def without_unknown_plugins(plugins: MergedPlugins, known_names: Collection[str]) -> MergedPlugins:
    """Remove the plugins that are not in `known_names` from a profile's merged sets."""
    if not any(True for _ in unknown_plugin_names(plugins, known_names)):
        return plugins
    points = {
        point: _keep_known_plugins(plugin_set, known_names) for point, plugin_set in plugins.points.items()
    }
    for point, name in _FALLBACK_PLUGINS.items():
        if not points[point].enabled:
            points[point] = PluginSet(enabled=(PluginRef(name=name),), disabled=points[point].disabled)
    return MergedPlugins(points=points, multi_point=_keep_known_plugins(plugins.multi_point, known_names))


def _keep_known_plugins(plugin_set: PluginSet, known_names: Collection[str]) -> PluginSet:
    enabled = tuple(entry for entry in plugin_set.enabled if entry.name in known_names)
    return PluginSet(enabled=enabled, disabled=plugin_set.disabled)
