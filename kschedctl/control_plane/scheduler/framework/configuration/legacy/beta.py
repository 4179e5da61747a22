"""Translation of v1beta1 to v1beta3 configurations: renamed plugins, changed weights, removed fields."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, GROUP
from kschedctl.control_plane.scheduler.framework.configuration.legacy.translation import (
    IN_TREE_VOLUME_LIMIT_PLUGINS,
    REMOVED_PLUGINS,
    JsonObject,
    Translation,
    TranslationMessages,
    label_affinity,
)
from kschedctl.control_plane.scheduler.framework.configuration.merge import ALL_PLUGINS
from kschedctl.errors import ConfigurationError

BETA_VERSIONS: Final = ("v1beta1", "v1beta2", "v1beta3")

_FIT_PLUGIN: Final = "NodeResourcesFit"
_STRATEGIES: Final[Mapping[str, str]] = {
    "NodeResourcesLeastAllocated": "LeastAllocated",
    "NodeResourcesMostAllocated": "MostAllocated",
    "RequestedToCapacityRatio": "RequestedToCapacityRatio",
}
"""The NodeResourcesFit strategy that replaces each v1beta1 scoring plugin."""
_OLD_WEIGHTS: Final[Mapping[str, int]] = {"InterPodAffinity": 1, "NodeAffinity": 1, "TaintToleration": 1}
"""The default weights up to v1beta2 of plugins whose defaults have since increased."""
_REMOVED_ADDRESS_FIELDS: Final = ("healthzBindAddress", "metricsBindAddress")
_REMOVED_RESOURCE_LOCKS: Final = ("endpoints", "configmaps", "endpointsleases", "configmapsleases")


def translate_beta(beta_config: Mapping[str, Any]) -> Translation:
    """Translate a beta configuration to v1.

    Raises:
        ConfigurationError: A field that needs translation has the wrong type.
    """
    messages = TranslationMessages.empty()
    version = str(beta_config["apiVersion"]).removeprefix(f"{GROUP}/")
    config: JsonObject = {**beta_config, "apiVersion": API_VERSION}
    for address_field in _REMOVED_ADDRESS_FIELDS:
        if config.pop(address_field, None):
            messages.notes.append(f"{address_field} was removed: use the --bind-address and --secure-port flags")
    leader_election = _expect_mapping(config.get("leaderElection"), "leaderElection")
    if leader_election.get("resourceLock") in _REMOVED_RESOURCE_LOCKS:
        messages.notes.append(f"leaderElection.resourceLock: leases replaces {leader_election['resourceLock']}")
        config["leaderElection"] = {**leader_election, "resourceLock": "leases"}
    source_profiles = _expect_list(config.get("profiles"), "profiles") or [{}]
    profiles = [
        _ProfileTranslator(_expect_mapping(profile, f"profiles[{i}]"), version, f"profiles[{i}]", messages).translate()
        for i, profile in enumerate(source_profiles)
    ]
    if any(profiles):
        config["profiles"] = profiles
    return Translation(config, tuple(messages.dropped_settings), tuple(messages.notes))


class _ProfileTranslator:
    """A profile being translated."""

    def __init__(self, source_profile: JsonObject, version: str, path: str, messages: TranslationMessages) -> None:
        self._source_profile = source_profile
        self._beta_version = version
        self._path = path
        self._notes = messages.notes
        self._dropped = messages.dropped_settings
        self._plugin_sets: dict[str, dict[str, list[JsonObject]]] = {}
        for point, plugin_set in _expect_mapping(source_profile.get("plugins"), f"{path}.plugins").items():
            set_path = f"{path}.plugins.{point}"
            self._plugin_sets[point] = {
                list_name: [_expect_mapping(entry, f"{set_path}.{list_name}") for entry in _expect_list(entries, path)]
                for list_name, entries in _expect_mapping(plugin_set, set_path).items()
            }
        self._args_by_plugin: dict[str, JsonObject] = {}
        config_path = f"{path}.pluginConfig"
        for raw_entry in _expect_list(source_profile.get("pluginConfig"), config_path):
            entry = _expect_mapping(raw_entry, config_path)
            self._args_by_plugin[str(entry.get("name"))] = _expect_mapping(entry.get("args"), config_path)

    def translate(self) -> JsonObject:
        """Return the profile in terms of v1."""
        self._convert_node_label_plugin()
        self._convert_resource_score_plugins()
        for point, plugin_set in self._plugin_sets.items():
            for list_name, entries in plugin_set.items():
                plugin_set[list_name] = [
                    entry for entry in entries if not self._report_if_removed(point, list_name, str(entry.get("name")))
                ]
        for plugin_name in REMOVED_PLUGINS.keys() & self._args_by_plugin.keys():
            del self._args_by_plugin[plugin_name]
        spread_args = self._args_by_plugin.get("PodTopologySpread", {})
        if spread_args.get("defaultConstraints") and not spread_args.get("defaultingType"):
            self._args_by_plugin["PodTopologySpread"] = {**spread_args, "defaultingType": "List"}
        if self._beta_version != BETA_VERSIONS[-1]:
            self._keep_old_default_weights()
        profile = {key: value for key, value in self._source_profile.items() if key not in ("plugins", "pluginConfig")}
        for point, plugin_set in self._plugin_sets.items():
            if non_empty_lists := {list_name: entries for list_name, entries in plugin_set.items() if entries}:
                profile.setdefault("plugins", {})[point] = non_empty_lists
        if self._args_by_plugin:
            profile["pluginConfig"] = [
                {"name": name, "args": _without_type_meta(args)} for name, args in self._args_by_plugin.items()
            ]
        return profile

    def _report_if_removed(self, point: str, list_name: str, plugin_name: str) -> bool:
        if plugin_name not in REMOVED_PLUGINS:
            return False
        if list_name == "enabled" and plugin_name != "NodeLabel":
            self._report_removed(point, plugin_name)
        return True

    def _report_removed(self, point: str, plugin_name: str) -> None:
        messages = self._notes if plugin_name in IN_TREE_VOLUME_LIMIT_PLUGINS else self._dropped
        messages.append(f"{self._path}.plugins.{point}: {plugin_name} was removed: {REMOVED_PLUGINS[plugin_name]}")

    def _plugin_names(self, point: str, list_name: str) -> list[str]:
        return [str(entry.get("name")) for entry in self._plugin_sets.get(point, {}).get(list_name, ())]

    def _is_disabled(self, point: str, plugin_name: str) -> bool:
        return not {plugin_name, ALL_PLUGINS}.isdisjoint(self._plugin_names(point, "disabled"))

    def _convert_node_label_plugin(self) -> None:
        """Replace NodeLabel filtering with NodeAffinity's `addedAffinity`. NodeLabel scoring is dropped."""
        args = self._args_by_plugin.get("NodeLabel", {})
        if "NodeLabel" in self._plugin_names("score", "enabled"):
            self._report_removed("score", "NodeLabel")
        filters = self._plugin_names("filter", "enabled")
        if "NodeLabel" not in filters:
            return
        node_affinity_filters = "NodeAffinity" in filters or not self._is_disabled("filter", "NodeAffinity")
        if not node_affinity_filters or "addedAffinity" in self._args_by_plugin.get("NodeAffinity", {}):
            self._report_removed("filter", "NodeLabel")
            return
        affinity = label_affinity(list(args.get("presentLabels") or ()), list(args.get("absentLabels") or ()))
        self._args_by_plugin.setdefault("NodeAffinity", {})["addedAffinity"] = affinity
        self._notes.append(f"{self._path}: NodeLabel was converted to NodeAffinity's addedAffinity")

    def _convert_resource_score_plugins(self) -> None:
        """Replace whichever of the three resource scoring plugins is enabled with a NodeResourcesFit strategy."""
        score_plugin_set = self._plugin_sets.get("score", {})
        enabled_plugins = [name for name in self._plugin_names("score", "enabled") if name in _STRATEGIES]
        disabled_plugins = [name for name in self._plugin_names("score", "disabled") if name in _STRATEGIES]
        default_plugin = "NodeResourcesLeastAllocated"
        if self._beta_version == BETA_VERSIONS[0] and not self._is_disabled("score", default_plugin):
            enabled_plugins = [default_plugin, *(name for name in enabled_plugins if name != default_plugin)]
        chosen_plugin = enabled_plugins[0] if enabled_plugins else None
        for name in enabled_plugins[1:]:
            reason = f"{_FIT_PLUGIN} allows one strategy per profile; kept {chosen_plugin}"
            self._dropped.append(f"{self._path}.plugins.score: {name}: {reason}")
        for list_name in score_plugin_set.keys() & {"enabled", "disabled"}:
            score_plugin_set[list_name] = [
                {**entry, "name": _FIT_PLUGIN} if entry.get("name") == chosen_plugin else entry
                for entry in score_plugin_set[list_name]
                if entry.get("name") not in _STRATEGIES or entry.get("name") == chosen_plugin
            ]
        if chosen_plugin is None and disabled_plugins:
            score_plugin_set.setdefault("disabled", []).append({"name": _FIT_PLUGIN})
        self._set_scoring_strategy(chosen_plugin)

    def _set_scoring_strategy(self, plugin_name: str | None) -> None:
        args = {name: self._args_by_plugin.pop(name) for name in _STRATEGIES if name in self._args_by_plugin}
        if plugin_name is None or (_STRATEGIES[plugin_name] == "LeastAllocated" and plugin_name not in args):
            return
        plugin_args = args.get(plugin_name, {})
        strategy: JsonObject = {"type": _STRATEGIES[plugin_name]}
        if plugin_args.get("resources"):
            strategy["resources"] = plugin_args["resources"]
        if "shape" in plugin_args:
            strategy["requestedToCapacityRatio"] = {"shape": plugin_args["shape"]}
        self._args_by_plugin.setdefault(_FIT_PLUGIN, {})["scoringStrategy"] = strategy
        conversion = f"{plugin_name} was converted to the {strategy['type']} strategy of {_FIT_PLUGIN}"
        self._notes.append(f"{self._path}: {conversion}")

    def _keep_old_default_weights(self) -> None:
        """Set the old default weights explicitly for plugins that are enabled by default."""
        enabled_plugins = self._plugin_names("score", "enabled")
        old_weights = [
            {"name": plugin_name, "weight": weight}
            for plugin_name, weight in _OLD_WEIGHTS.items()
            if not self._is_disabled("score", plugin_name) and plugin_name not in enabled_plugins
        ]
        if old_weights:
            score_plugin_set = self._plugin_sets.setdefault("score", {})
            score_plugin_set["enabled"] = [*score_plugin_set.get("enabled", ()), *old_weights]
            names = ", ".join(str(entry["name"]) for entry in old_weights)
            self._notes.append(f"{self._path}: kept weight 1 for {names}, the default in {self._beta_version}")


def _without_type_meta(args: JsonObject) -> JsonObject:
    """Remove `apiVersion` and `kind` from plugin arguments, so that they inherit the file's version."""
    return {name: value for name, value in args.items() if name not in ("apiVersion", "kind")}


def _expect_mapping(field_value: Any, field_path: str) -> JsonObject:
    if field_value is None:
        return {}
    if not isinstance(field_value, Mapping):
        raise ConfigurationError(f"{field_path}: expected a mapping")
    return dict(field_value)


def _expect_list(field_value: Any, field_path: str) -> list[Any]:
    if field_value is None:
        return []
    if not isinstance(field_value, (list, tuple)):
        raise ConfigurationError(f"{field_path}: expected a list")
    return list(field_value)
