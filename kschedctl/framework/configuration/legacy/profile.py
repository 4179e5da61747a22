"""Construction of a v1 profile that lists only its differences from the default plugins."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from kschedctl.framework.configuration.legacy.policy_names import (
    FILTERS_BY_PREDICATE,
    SCORE_PLUGIN_BY_PRIORITY,
)
from kschedctl.framework.configuration.legacy.translation import JsonObject
from kschedctl.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.framework.versions import DefaultPlugin

FIT_PLUGIN: Final = "NodeResourcesFit"
_POLICY_FILTER_PLUGINS: Final = frozenset(name for names in FILTERS_BY_PREDICATE.values() for name in names)
_POLICY_SCORE_PLUGINS: Final = frozenset(SCORE_PLUGIN_BY_PRIORITY.values()) | {FIT_PLUGIN}
_FILTER_POINTS: Final = (ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER)
_SCORE_POINTS: Final = (ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE)


def build_profile(
    filters: Collection[str],
    scores: Mapping[str, int],
    args: Mapping[str, JsonObject],
    defaults: Sequence[DefaultPlugin],
    points: PointsByPlugin,
) -> JsonObject:
    """Build a profile as plain data.

    Args:
        filters: The Filter plugins to enable.
        scores: Weights by Score plugin.
        args: Arguments by plugin.
        defaults: The default plugins. Those with no Policy equivalent are left unchanged.
        points: The extension points of each plugin.
    """
    order = ("multiPoint", *(point.value for point in ExtensionPoint))
    plugin_sets: dict[str, dict[str, list[dict[str, Any]]]] = {point: {} for point in order}

    def add(point: str, list_name: str, entry: dict[str, Any]) -> None:
        plugin_sets[point].setdefault(list_name, []).append(entry)

    for plugin in defaults:
        name = plugin.name
        if name not in _POLICY_FILTER_PLUGINS | _POLICY_SCORE_PLUGINS:
            continue
        if name not in filters and name not in scores:
            add("multiPoint", "disabled", {"name": name})
            continue
        if name in scores and scores[name] != (plugin.weight or 1):
            add("multiPoint", "enabled", {"name": name, "weight": scores[name]})
        disabled_points = _FILTER_POINTS * (name in _POLICY_FILTER_PLUGINS - set(filters)) + _SCORE_POINTS * (
            name in _POLICY_SCORE_PLUGINS - scores.keys()
        )
        for point in disabled_points:
            if point in points.get(name, ()):
                add(point.value, "disabled", {"name": name})
    changed_sets = {point: plugin_set for point, plugin_set in plugin_sets.items() if plugin_set}
    result: JsonObject = {"schedulerName": "default-scheduler", "plugins": changed_sets}
    if args:
        result["pluginConfig"] = [{"name": name, "args": dict(args[name])} for name in sorted(args)]
    return result
