"""Translation of v1beta1 to v1beta3 configurations: renamed plugins, changed weights, removed fields."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.errors import ConfigurationError
from kschedctl.scheduler.framework.configuration.base import API_VERSION, GROUP
from kschedctl.scheduler.framework.configuration.legacy.translation import (
    IN_TREE_VOLUME_LIMIT_PLUGINS,
    REMOVED_PLUGINS,
    JsonObject,
    Translation,
    TranslationMessages,
    label_affinity,
)
from kschedctl.scheduler.framework.configuration.merge import ALL_PLUGINS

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

    def __init__(
        self, source_profile: JsonObject, version: str, field_path: str, messages: TranslationMessages
    ) -> None:
        self._source_profile = source_profile
        self._beta_version = version
        self._field_path = field_path
        self._messages = messages
        plugins = _expect_mapping(source_profile.get("plugins"), f"{field_path}.plugins")
        self._plugin_sets = {
            extension_point: {
                list_name: [
                    _expect_mapping(plugin_entry, f"{field_path}.plugins.{extension_point}.{list_name}")
                    for plugin_entry in _expect_list(plugin_entries, field_path)
                ]
                for list_name, plugin_entries in _expect_mapping(
                    plugin_set, f"{field_path}.plugins.{extension_point}"
                ).items()
            }
            for extension_point, plugin_set in plugins.items()
        }
        self._args_by_plugin = {
            str(plugin_entry.get("name")): _expect_mapping(plugin_entry.get("args"), f"{field_path}.pluginConfig")
            for plugin_entry in (
                _expect_mapping(raw_entry, f"{field_path}.pluginConfig")
                for raw_entry in _expect_list(source_profile.get("pluginConfig"), f"{field_path}.pluginConfig")
            )
        }

    def translate(self) -> JsonObject:
        """Return the profile in terms of v1."""
        self._convert_node_label_plugin()
        self._convert_resource_score_plugins()
        for extension_point, plugin_set in self._plugin_sets.items():
            for list_name, plugin_entries in plugin_set.items():
                plugin_set[list_name] = [
                    plugin_ref
                    for plugin_ref in plugin_entries
                    if not self._report_if_removed(extension_point, list_name, str(plugin_ref.get("name")))
                ]
        for plugin_name in REMOVED_PLUGINS.keys() & self._args_by_plugin.keys():
            del self._args_by_plugin[plugin_name]
        spread_args = self._args_by_plugin.get("PodTopologySpread", {})
        if spread_args.get("defaultConstraints") and not spread_args.get("defaultingType"):
            self._args_by_plugin["PodTopologySpread"] = {**spread_args, "defaultingType": "List"}
        if self._beta_version != BETA_VERSIONS[-1]:
            self._keep_old_default_weights()
        profile = {
            field_name: field_value
            for field_name, field_value in self._source_profile.items()
            if field_name not in ("plugins", "pluginConfig")
        }
        plugin_sets = {
            extension_point: {list_key: plugin_ref for list_key, plugin_ref in plugin_set.items() if plugin_ref}
            for extension_point, plugin_set in self._plugin_sets.items()
        }
        if plugin_sets := {
            extension_point: plugin_set for extension_point, plugin_set in plugin_sets.items() if plugin_set
        }:
            profile["plugins"] = plugin_sets
        if self._args_by_plugin:
            profile["pluginConfig"] = [
                {"name": configured_plugin, "args": _without_type_meta(args)}
                for configured_plugin, args in self._args_by_plugin.items()
            ]
        return profile

    def _report_if_removed(self, extension_point: str, list_name: str, plugin_name: str) -> bool:
        if plugin_name not in REMOVED_PLUGINS:
            return False
        if list_name == "enabled" and plugin_name != "NodeLabel":
            removal_message = (
                f"{self._field_path}.plugins.{extension_point}: {plugin_name} "
                f"was removed: {REMOVED_PLUGINS[plugin_name]}"
            )
            (
                self._messages.notes
                if plugin_name in IN_TREE_VOLUME_LIMIT_PLUGINS
                else self._messages.dropped_settings
            ).append(removal_message)
        return True

    def _plugin_names(self, extension_point: str, list_name: str) -> list[str]:
        return [
            str(plugin_entry.get("name"))
            for plugin_entry in self._plugin_sets.get(extension_point, {}).get(list_name, ())
        ]

    def _convert_node_label_plugin(self) -> None:
        """Replace NodeLabel filtering with NodeAffinity's `addedAffinity`. NodeLabel scoring is dropped."""
        args = self._args_by_plugin.get("NodeLabel", {})
        if "NodeLabel" in self._plugin_names("score", "enabled"):
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.score: NodeLabel was removed: {REMOVED_PLUGINS['NodeLabel']}"
            )
        if "NodeLabel" not in self._plugin_names("filter", "enabled"):
            return
        disabled_plugins = self._plugin_names("filter", "disabled")
        node_affinity_filters = "NodeAffinity" in self._plugin_names("filter", "enabled") or not {
            "NodeAffinity",
            ALL_PLUGINS,
        } & {*disabled_plugins}
        if not node_affinity_filters or "addedAffinity" in self._args_by_plugin.get("NodeAffinity", {}):
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.filter: NodeLabel was removed: {REMOVED_PLUGINS['NodeLabel']}"
            )
            return
        affinity = label_affinity(list(args.get("presentLabels") or ()), list(args.get("absentLabels") or ()))
        self._args_by_plugin["NodeAffinity"] = {
            **self._args_by_plugin.get("NodeAffinity", {}),
            "addedAffinity": affinity,
        }
        self._messages.notes.append(f"{self._field_path}: NodeLabel was converted to NodeAffinity's addedAffinity")

    def _convert_resource_score_plugins(self) -> None:
        """Replace whichever of the three resource scoring plugins is enabled with a NodeResourcesFit strategy."""
        score_plugin_set = self._plugin_sets.get("score", {})
        enabled_plugins = [
            plugin_name for plugin_name in self._plugin_names("score", "enabled") if plugin_name in _STRATEGIES
        ]
        disabled_plugins = [
            plugin_name for plugin_name in self._plugin_names("score", "disabled") if plugin_name in _STRATEGIES
        ]
        default_plugin = "NodeResourcesLeastAllocated"
        if self._beta_version == BETA_VERSIONS[0] and not {default_plugin, ALL_PLUGINS} & {
            *self._plugin_names("score", "disabled")
        }:
            enabled_plugins = [
                default_plugin,
                *(plugin_name for plugin_name in enabled_plugins if plugin_name != default_plugin),
            ]
        chosen_plugin = enabled_plugins[0] if enabled_plugins else None
        for plugin_name in enabled_plugins[1:]:
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.score: {plugin_name}: {_FIT_PLUGIN} allows "
                f"one strategy per profile; kept {chosen_plugin}"
            )
        for list_name in ("enabled", "disabled"):
            plugin_entries = [
                plugin_ref
                for plugin_ref in score_plugin_set.get(list_name, ())
                if plugin_ref.get("name") not in _STRATEGIES or plugin_ref.get("name") == chosen_plugin
            ]
            plugin_entries = [
                {**plugin_ref, "name": _FIT_PLUGIN} if plugin_ref.get("name") == chosen_plugin else plugin_ref
                for plugin_ref in plugin_entries
            ]
            if list_name in score_plugin_set:
                score_plugin_set[list_name] = plugin_entries
        if chosen_plugin is None and disabled_plugins:
            score_plugin_set.setdefault("disabled", []).append({"name": _FIT_PLUGIN})
        self._set_scoring_strategy(chosen_plugin)

    def _set_scoring_strategy(self, plugin_name: str | None) -> None:
        args = {
            plugin_name: self._args_by_plugin.pop(plugin_name)
            for plugin_name in _STRATEGIES
            if plugin_name in self._args_by_plugin
        }
        if plugin_name is None or (_STRATEGIES[plugin_name] == "LeastAllocated" and plugin_name not in args):
            return
        plugin_args = args.get(plugin_name, {})
        scoring_strategy: JsonObject = {"type": _STRATEGIES[plugin_name]}
        if plugin_args.get("resources"):
            scoring_strategy["resources"] = plugin_args["resources"]
        if "shape" in plugin_args:
            scoring_strategy["requestedToCapacityRatio"] = {"shape": plugin_args["shape"]}
        self._args_by_plugin[_FIT_PLUGIN] = {
            **self._args_by_plugin.get(_FIT_PLUGIN, {}),
            "scoringStrategy": scoring_strategy,
        }
        self._messages.notes.append(
            f"{self._field_path}: {plugin_name} was converted to the "
            f"{scoring_strategy['type']} strategy of {_FIT_PLUGIN}"
        )

    def _keep_old_default_weights(self) -> None:
        """Set the old default weights explicitly for plugins that are enabled by default."""
        disabled_plugins = self._plugin_names("score", "disabled")
        enabled_plugins = self._plugin_names("score", "enabled")
        old_weights = [
            {"name": plugin_name, "weight": weight}
            for plugin_name, weight in _OLD_WEIGHTS.items()
            if not {plugin_name, ALL_PLUGINS} & {*disabled_plugins} and plugin_name not in enabled_plugins
        ]
        if old_weights:
            score_plugin_set = self._plugin_sets.setdefault("score", {})
            score_plugin_set["enabled"] = [*score_plugin_set.get("enabled", ()), *old_weights]
            plugin_names_text = ", ".join(str(plugin_entry["name"]) for plugin_entry in old_weights)
            self._messages.notes.append(
                f"{self._field_path}: kept weight 1 for {plugin_names_text}, the default in {self._beta_version}"
            )


def _without_type_meta(args: JsonObject) -> JsonObject:
    """Remove `apiVersion` and `kind` from plugin arguments, so that they inherit the file's version."""
    return {
        field_name: field_value for field_name, field_value in args.items() if field_name not in ("apiVersion", "kind")
    }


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
