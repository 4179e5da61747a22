"""Expansion of `multiPoint` into individual extension points, and score weights."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from kschedctl.control_plane.scheduler.framework.configuration.merge import ALL_PLUGINS, MergedPlugins
from kschedctl.control_plane.scheduler.framework.configuration.types import PluginRef, PluginSet
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.errors import ConfigurationError
from kschedctl.objects.go.semantics import INT64_MAX, quote, wrap_int64

_P = ExtensionPoint

PROCESSING_ORDER: Final = (
    _P.PRE_FILTER,
    _P.FILTER,
    _P.POST_FILTER,
    _P.RESERVE,
    _P.PRE_SCORE,
    _P.SCORE,
    _P.PRE_BIND,
    _P.BIND,
    _P.POST_BIND,
    _P.PERMIT,
    _P.PRE_ENQUEUE,
    _P.QUEUE_SORT,
    _P.PLACEMENT_GENERATE,
    _P.PLACEMENT_SCORE,
    _P.PLACEMENT_FEASIBLE,
    _P.POD_GROUP_POST_FILTER,
)
"""The order in which kube-scheduler processes extension points, which decides the error reported first."""

_MAX_NODE_SCORE: Final = 100


def expand_multi_point_plugins(
    plugins: MergedPlugins, points_by_plugin: PointsByPlugin
) -> Mapping[ExtensionPoint, tuple[str, ...]]:
    """Return the ordered plugins of every extension point.

    Raises:
        ConfigurationError: A plugin is unknown, is listed twice, or does not implement the extension point.
    """
    for extension_point in PROCESSING_ORDER:
        _check_enabled_plugins(extension_point, plugins.points[extension_point], points_by_plugin)
    multi_point = plugins.multi_point.enabled
    return {
        extension_point: _expand_point(extension_point, plugins.points[extension_point], multi_point, points_by_plugin)
        for extension_point in PROCESSING_ORDER
    }


def check_plugin_counts(
    plugins_by_point: Mapping[ExtensionPoint, tuple[str, ...]], scheduler_name: str, *, merges_placements: bool = False
) -> None:
    """Require one QueueSort plugin, a Bind plugin and, unless placements are merged, at most one generator.

    Raises:
        ConfigurationError: A count is wrong.
    """
    profile_phrase = f"for profile with scheduler name {quote(scheduler_name)}"
    queue_sort_count = len(plugins_by_point[_P.QUEUE_SORT])
    if queue_sort_count != 1:
        raise ConfigurationError(f"only one queue sort plugin required {profile_phrase}, but got {queue_sort_count}")
    if not plugins_by_point[_P.BIND]:
        raise ConfigurationError(f"at least one bind plugin is needed {profile_phrase}")
    if len(plugins_by_point[_P.PLACEMENT_GENERATE]) > 1 and not merges_placements:
        raise ConfigurationError(f"at most one placement generate plugin is allowed {profile_phrase}")


def score_weights(
    plugins: MergedPlugins, points_by_plugin: PointsByPlugin, version_behavior: VersionBehavior
) -> Mapping[str, int]:
    """Return the weight of every plugin that implements Score, even if it is disabled at that point.

    Raises:
        ConfigurationError: The weights could overflow a total, or a running sum is negative before its end.
    """
    error_prefix = "score plugins: " if version_behavior.overflow_names_the_scores else ""
    return _plugin_weights(_P.SCORE, plugins, points_by_plugin, error_prefix)


def placement_weights(plugins: MergedPlugins, points_by_plugin: PointsByPlugin) -> Mapping[str, int]:
    """Return the weight of every plugin that implements PlacementScore.

    Raises:
        ConfigurationError: As for `score_weights`.
    """
    return _plugin_weights(_P.PLACEMENT_SCORE, plugins, points_by_plugin, "placement score plugins: ")


def _check_enabled_plugins(point: ExtensionPoint, plugin_set: PluginSet, points_by_plugin: PointsByPlugin) -> None:
    seen_plugin_names = set()
    for plugin in plugin_set.enabled:
        if plugin.name not in points_by_plugin:
            raise _does_not_exist_error(point, plugin)
        if point not in points_by_plugin[plugin.name]:
            raise ConfigurationError(f"plugin {quote(plugin.name)} does not extend {point.plugin_type} plugin")
        if plugin.name in seen_plugin_names:
            raise _registered_twice_error(point, plugin)
        seen_plugin_names.add(plugin.name)


def _expand_point(
    point: ExtensionPoint, plugin_set: PluginSet, multi_point: Iterable[PluginRef], points_by_plugin: PointsByPlugin
) -> tuple[str, ...]:
    """Order a point's plugins: explicit overrides, then `multiPoint`-only ones, then other explicit ones."""
    explicit_plugins = tuple(plugin.name for plugin in plugin_set.enabled)
    disabled_plugins = {plugin.name for plugin in plugin_set.disabled}
    if ALL_PLUGINS in disabled_plugins:
        return explicit_plugins
    overridden_plugins: set[str] = set()
    multi_point_only: dict[str, None] = {}
    for plugin in multi_point:
        if plugin.name not in points_by_plugin:
            raise _does_not_exist_error(point, plugin)
        if point not in points_by_plugin[plugin.name] or plugin.name in disabled_plugins:
            continue
        if plugin.name in explicit_plugins:
            overridden_plugins.add(plugin.name)
        elif plugin.name in multi_point_only:
            raise _registered_twice_error(point, plugin)
        else:
            multi_point_only[plugin.name] = None
    overridden = [name for name in explicit_plugins if name in overridden_plugins]
    others = [name for name in explicit_plugins if name not in overridden_plugins]
    return (*overridden, *multi_point_only, *others)


def _plugin_weights(
    extension_point: ExtensionPoint, plugins: MergedPlugins, points_by_plugin: PointsByPlugin, error_prefix: str
) -> Mapping[str, int]:
    weight_by_plugin: dict[str, int] = {}
    max_total_score = 0
    for plugin in (*plugins.points[extension_point].enabled, *plugins.multi_point.enabled):
        if plugin.name in weight_by_plugin or extension_point not in points_by_plugin.get(plugin.name, ()):
            continue
        weight_by_plugin[plugin.name] = plugin.weight or 1
        max_weighted_score = weight_by_plugin[plugin.name] * _MAX_NODE_SCORE
        # If the running sum is negative, the subtraction overflows and any further plugin fails the check.
        if max_weighted_score > wrap_int64(INT64_MAX - max_total_score):
            raise ConfigurationError(f"{error_prefix}total score of Score plugins could overflow")
        max_total_score += max_weighted_score
    return weight_by_plugin


def _does_not_exist_error(extension_point: ExtensionPoint, plugin: PluginRef) -> ConfigurationError:
    return ConfigurationError(
        f"{extension_point.plugin_type} {quote(plugin.name)} does not exist",
        hint="To load a custom plugin, install a package with a kschedctl.plugins entry point or use "
        "--plugin MODULE:CLASS. To skip it, use --ignore-unknown-plugins.",
    )


def _registered_twice_error(point: ExtensionPoint, plugin: PluginRef) -> ConfigurationError:
    return ConfigurationError(f"plugin {quote(plugin.name)} already registered as {quote(point.plugin_type)}")
