"""Merge of a profile's plugin sets with the built-in ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration.types import PluginRef, Plugins, PluginSet
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.versions import DefaultPlugin

ALL_PLUGINS = "*"


class MergedPlugins(Struct, frozen=True):
    """The plugin sets of a profile after the merge, before `multiPoint` is expanded."""

    points: Mapping[ExtensionPoint, PluginSet]
    multi_point: PluginSet

    @property
    def enabled_anywhere(self) -> frozenset[str]:
        """The plugins enabled in any set. These are instantiated and receive arguments."""
        plugin_sets = (*self.points.values(), self.multi_point)
        return frozenset(plugin.name for plugin_set in plugin_sets for plugin in plugin_set.enabled)


def merge_plugins(default_plugins: Sequence[DefaultPlugin], custom_plugins: Plugins) -> MergedPlugins:
    """Return the sets of a profile, merged with the default `multiPoint` list; no other point has defaults."""
    built_in_plugins = tuple(PluginRef(name=plugin.name, weight=plugin.weight) for plugin in default_plugins)
    return MergedPlugins(
        points={point: merge_plugin_set((), custom_plugins.plugin_set(point)) for point in ExtensionPoint},
        multi_point=merge_plugin_set(built_in_plugins, custom_plugins.multi_point),
    )


def merge_plugin_set(default_plugins: Sequence[PluginRef], custom_plugins: PluginSet) -> PluginSet:
    """Merge one plugin set. Defaults keep their positions, and other custom entries are appended.

    Listing a default again replaces the whole entry, including its weight. If it is listed several times, the
    last entry replaces it and the others are rejected later as duplicates.
    """
    disabled_plugins = tuple(PluginRef(name=plugin.name) for plugin in custom_plugins.disabled)
    disabled_names = {plugin.name for plugin in disabled_plugins}
    index_by_name = {plugin.name: i for i, plugin in enumerate(custom_plugins.enabled)}
    enabled_plugins: list[PluginRef] = []
    replaced_indexes: set[int] = set()
    if ALL_PLUGINS not in disabled_names:
        for default_plugin in default_plugins:
            if default_plugin.name in disabled_names:
                continue
            override_index = index_by_name.get(default_plugin.name)
            if override_index is not None:
                replaced_indexes.add(override_index)
            plugin = default_plugin if override_index is None else custom_plugins.enabled[override_index]
            enabled_plugins.append(plugin)
    enabled_plugins += (plugin for i, plugin in enumerate(custom_plugins.enabled) if i not in replaced_indexes)
    return PluginSet(enabled=tuple(enabled_plugins), disabled=disabled_plugins)
