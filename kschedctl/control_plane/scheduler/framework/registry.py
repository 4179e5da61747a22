"""The plugin registry. Callers pass one in; the framework itself knows no plugins."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.framework.extension_points import PointsByPlugin
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs


class Registry(Mapping[str, type[AnyPlugin]]):
    """Plugin classes by name. Duplicate names raise ValueError."""

    def __init__(self, plugins: Iterable[type[AnyPlugin]]) -> None:
        plugins_by_name: dict[str, type[AnyPlugin]] = {}
        for plugin in plugins:
            if plugins_by_name.setdefault(plugin.spec.name, plugin) is not plugin:
                raise ValueError(f"two plugins have the name {plugin.spec.name}")
        self._plugins = plugins_by_name

    def __getitem__(self, name: str) -> type[AnyPlugin]:
        return self._plugins[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._plugins)

    def __len__(self) -> int:
        return len(self._plugins)

    def with_plugins(self, *plugins: type[AnyPlugin]) -> Registry:
        """Return a registry with `plugins` added, replacing any with the same name."""
        return Registry({**self._plugins, **{plugin.spec.name: plugin for plugin in plugins}}.values())

    @property
    def points(self) -> PointsByPlugin:
        """The extension points that each plugin implements in any version."""
        return MappingProxyType({name: plugin.spec.points for name, plugin in self._plugins.items()})

    @property
    def args_types(self) -> Mapping[str, type[PluginArgs]]:
        """The arguments type of each plugin that takes arguments."""
        plugin_specs = (plugin.spec for plugin in self._plugins.values())
        return MappingProxyType({spec.name: spec.args for spec in plugin_specs if spec.args is not None})

    def score_title(self, name: str) -> str:
        """Return the heading of a plugin's score column, which defaults to its name."""
        plugin = self._plugins.get(name)
        return (plugin.spec.score_title if plugin is not None else "") or name
