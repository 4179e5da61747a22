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


def translate_beta(data: Mapping[str, Any]) -> Translation:
    """Translate a beta configuration to v1.

    Raises:
        ConfigurationError: A field that needs translation has the wrong type.
    """
    messages = TranslationMessages.empty()
    version = str(data["apiVersion"]).removeprefix(f"{GROUP}/")
    config: JsonObject = {**data, "apiVersion": API_VERSION}
    for field in _REMOVED_ADDRESS_FIELDS:
        if config.pop(field, None):
            messages.notes.append(f"{field} was removed: use the --bind-address and --secure-port flags")
    election = _expect_mapping(config.get("leaderElection"), "leaderElection")
    if election.get("resourceLock") in _REMOVED_RESOURCE_LOCKS:
        messages.notes.append(f"leaderElection.resourceLock: leases replaces {election['resourceLock']}")
        config["leaderElection"] = {**election, "resourceLock": "leases"}
    source_profiles = _expect_list(config.get("profiles"), "profiles") or [{}]
    profiles = [
        _ProfileTranslator(
            _expect_mapping(profile, f"profiles[{i}]"), version, f"profiles[{i}]", messages
        ).translate()
        for i, profile in enumerate(source_profiles)
    ]
    if any(profiles):
        config["profiles"] = profiles
    return Translation(config, tuple(messages.dropped_settings), tuple(messages.notes))


class _ProfileTranslator:
    """A profile being translated."""

    def __init__(
        self, source: JsonObject, version: str, field_path: str, messages: TranslationMessages
    ) -> None:
        self._source = source
        self._version = version
        self._field_path = field_path
        self._messages = messages
        plugins = _expect_mapping(source.get("plugins"), f"{field_path}.plugins")
        self._plugin_sets = {
            point: {
                list_name: [
                    _expect_mapping(entry, f"{field_path}.plugins.{point}.{list_name}")
                    for entry in _expect_list(entries, field_path)
                ]
                for list_name, entries in _expect_mapping(plugin_set, f"{field_path}.plugins.{point}").items()
            }
            for point, plugin_set in plugins.items()
        }
        self._args = {
            str(entry.get("name")): _expect_mapping(entry.get("args"), f"{field_path}.pluginConfig")
            for entry in (
                _expect_mapping(raw_entry, f"{field_path}.pluginConfig")
                for raw_entry in _expect_list(source.get("pluginConfig"), f"{field_path}.pluginConfig")
            )
        }

    def translate(self) -> JsonObject:
        """Return the profile in terms of v1."""
        self._convert_node_label_plugin()
        self._convert_resource_score_plugins()
        for point, plugin_set in self._plugin_sets.items():
            for list_name, entries in plugin_set.items():
                plugin_set[list_name] = [
                    e for e in entries if not self._report_if_removed(point, list_name, str(e.get("name")))
                ]
        for name in REMOVED_PLUGINS.keys() & self._args.keys():
            del self._args[name]
        spread = self._args.get("PodTopologySpread", {})
        if spread.get("defaultConstraints") and not spread.get("defaultingType"):
            self._args["PodTopologySpread"] = {**spread, "defaultingType": "List"}
        if self._version != BETA_VERSIONS[-1]:
            self._keep_old_default_weights()
        profile = {
            key: value for key, value in self._source.items() if key not in ("plugins", "pluginConfig")
        }
        plugin_sets = {
            point: {c: e for c, e in plugin_set.items() if e}
            for point, plugin_set in self._plugin_sets.items()
        }
        if plugin_sets := {point: plugin_set for point, plugin_set in plugin_sets.items() if plugin_set}:
            profile["plugins"] = plugin_sets
        if self._args:
            profile["pluginConfig"] = [
                {"name": n, "args": _without_type_meta(args)} for n, args in self._args.items()
            ]
        return profile

    def _report_if_removed(self, point: str, list_name: str, name: str) -> bool:
        if name not in REMOVED_PLUGINS:
            return False
        if list_name == "enabled" and name != "NodeLabel":
            text = f"{self._field_path}.plugins.{point}: {name} was removed: {REMOVED_PLUGINS[name]}"
            (
                self._messages.notes
                if name in IN_TREE_VOLUME_LIMIT_PLUGINS
                else self._messages.dropped_settings
            ).append(text)
        return True

    def _plugin_names(self, point: str, list_name: str) -> list[str]:
        return [str(entry.get("name")) for entry in self._plugin_sets.get(point, {}).get(list_name, ())]

    def _convert_node_label_plugin(self) -> None:
        """Replace NodeLabel filtering with NodeAffinity's `addedAffinity`. NodeLabel scoring is dropped."""
        args = self._args.get("NodeLabel", {})
        if "NodeLabel" in self._plugin_names("score", "enabled"):
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.score: NodeLabel was removed: {REMOVED_PLUGINS['NodeLabel']}"
            )
        if "NodeLabel" not in self._plugin_names("filter", "enabled"):
            return
        disabled = self._plugin_names("filter", "disabled")
        node_affinity_filters = "NodeAffinity" in self._plugin_names("filter", "enabled") or not {
            "NodeAffinity",
            ALL_PLUGINS,
        } & {*disabled}
        if not node_affinity_filters or "addedAffinity" in self._args.get("NodeAffinity", {}):
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.filter: NodeLabel was removed: {REMOVED_PLUGINS['NodeLabel']}"
            )
            return
        affinity = label_affinity(list(args.get("presentLabels") or ()), list(args.get("absentLabels") or ()))
        self._args["NodeAffinity"] = {**self._args.get("NodeAffinity", {}), "addedAffinity": affinity}
        self._messages.notes.append(
            f"{self._field_path}: NodeLabel was converted to NodeAffinity's addedAffinity"
        )

    def _convert_resource_score_plugins(self) -> None:
        """Replace whichever of the three resource scoring plugins is enabled with a NodeResourcesFit strategy."""
        score = self._plugin_sets.get("score", {})
        enabled = [name for name in self._plugin_names("score", "enabled") if name in _STRATEGIES]
        disabled = [name for name in self._plugin_names("score", "disabled") if name in _STRATEGIES]
        default_plugin = "NodeResourcesLeastAllocated"
        if self._version == BETA_VERSIONS[0] and not {default_plugin, ALL_PLUGINS} & {
            *self._plugin_names("score", "disabled")
        }:
            enabled = [default_plugin, *(name for name in enabled if name != default_plugin)]
        chosen = enabled[0] if enabled else None
        for name in enabled[1:]:
            self._messages.dropped_settings.append(
                f"{self._field_path}.plugins.score: {name}: {_FIT_PLUGIN} allows "
                f"one strategy per profile; kept {chosen}"
            )
        for list_name in ("enabled", "disabled"):
            entries = [
                e
                for e in score.get(list_name, ())
                if e.get("name") not in _STRATEGIES or e.get("name") == chosen
            ]
            entries = [{**e, "name": _FIT_PLUGIN} if e.get("name") == chosen else e for e in entries]
            if list_name in score:
                score[list_name] = entries
        if chosen is None and disabled:
            score.setdefault("disabled", []).append({"name": _FIT_PLUGIN})
        self._set_scoring_strategy(chosen)

    def _set_scoring_strategy(self, plugin_name: str | None) -> None:
        args = {name: self._args.pop(name) for name in _STRATEGIES if name in self._args}
        if plugin_name is None or (_STRATEGIES[plugin_name] == "LeastAllocated" and plugin_name not in args):
            return
        plugin_args = args.get(plugin_name, {})
        scoring: JsonObject = {"type": _STRATEGIES[plugin_name]}
        if plugin_args.get("resources"):
            scoring["resources"] = plugin_args["resources"]
        if "shape" in plugin_args:
            scoring["requestedToCapacityRatio"] = {"shape": plugin_args["shape"]}
        self._args[_FIT_PLUGIN] = {**self._args.get(_FIT_PLUGIN, {}), "scoringStrategy": scoring}
        self._messages.notes.append(
            f"{self._field_path}: {plugin_name} was converted to the {scoring['type']} strategy of {_FIT_PLUGIN}"
        )

    def _keep_old_default_weights(self) -> None:
        """Set the old default weights explicitly for plugins that are enabled by default."""
        disabled, enabled = self._plugin_names("score", "disabled"), self._plugin_names("score", "enabled")
        old_weights = [
            {"name": name, "weight": weight}
            for name, weight in _OLD_WEIGHTS.items()
            if not {name, ALL_PLUGINS} & {*disabled} and name not in enabled
        ]
        if old_weights:
            score = self._plugin_sets.setdefault("score", {})
            score["enabled"] = [*score.get("enabled", ()), *old_weights]
            names = ", ".join(str(entry["name"]) for entry in old_weights)
            self._messages.notes.append(
                f"{self._field_path}: kept weight 1 for {names}, the default in {self._version}"
            )


def _without_type_meta(args: JsonObject) -> JsonObject:
    """Remove `apiVersion` and `kind` from plugin arguments, so that they inherit the file's version."""
    return {key: value for key, value in args.items() if key not in ("apiVersion", "kind")}


def _expect_mapping(value: Any, field_path: str) -> JsonObject:
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        raise ConfigurationError(f"{field_path}: expected a mapping")
    return dict(value)


def _expect_list(value: Any, field_path: str) -> list[Any]:
    if value is None:
        return []
    if not isinstance(value, (list, tuple)):
        raise ConfigurationError(f"{field_path}: expected a list")
    return list(value)
