"""Translation of a Policy to a profile. Predicates become Filter plugins and priorities Score plugins."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration
from kschedctl.control_plane.scheduler.framework.configuration.legacy.policy_names import (
    DEFAULT_PREDICATES,
    DEFAULT_PRIORITIES,
    EQUAL_PRIORITY,
    FILTERS_BY_PREDICATE,
    MANDATORY_PREDICATES,
    REMOVED_PRIORITIES,
    REPLACED_PREDICATES,
    SCORE_PLUGIN_BY_PRIORITY,
    SELECTOR_SPREAD_PRIORITIES,
    STRATEGY_BY_PRIORITY,
)
from kschedctl.control_plane.scheduler.framework.configuration.legacy.policy_types import (
    LegacyPolicy,
    Predicate,
    Priority,
    RatioArguments,
)
from kschedctl.control_plane.scheduler.framework.configuration.legacy.translation import (
    REMOVED_PLUGINS,
    JsonObject,
    Translation,
    label_affinity,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.control_plane.scheduler.framework.versions import DefaultPlugin
from kschedctl.errors import ConfigurationError
from kschedctl.objects.go.semantics import quote

_SPREAD_PLUGIN: Final = "PodTopologySpread"
FIT_PLUGIN: Final = "NodeResourcesFit"
_POLICY_FILTER_PLUGINS: Final = frozenset(name for plugins in FILTERS_BY_PREDICATE.values() for name in plugins)
_POLICY_SCORE_PLUGINS: Final = frozenset(SCORE_PLUGIN_BY_PRIORITY.values()) | {FIT_PLUGIN}
_FILTER_POINTS: Final = (ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER)
_SCORE_POINTS: Final = (ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE)


def build_profile(
    filter_plugins: Collection[str],
    score_weights: Mapping[str, int],
    args: Mapping[str, JsonObject],
    default_plugins: Sequence[DefaultPlugin],
    points_by_plugin: PointsByPlugin,
) -> JsonObject:
    """Build a profile as plain data.

    Args:
        filter_plugins: The Filter plugins to enable.
        score_weights: Weights by Score plugin.
        args: Arguments by plugin.
        default_plugins: The default plugins. Those with no Policy equivalent are left unchanged.
        points_by_plugin: The extension points of each plugin.
    """
    extension_point_order = ("multiPoint", *(point.value for point in ExtensionPoint))
    plugin_sets: dict[str, dict[str, list[dict[str, Any]]]] = {point: {} for point in extension_point_order}

    def add_plugin_entry(point: str, list_name: str, plugin_entry: dict[str, Any]) -> None:
        plugin_sets[point].setdefault(list_name, []).append(plugin_entry)

    for plugin in default_plugins:
        name = plugin.name
        if name not in _POLICY_FILTER_PLUGINS | _POLICY_SCORE_PLUGINS:
            continue
        if name not in filter_plugins and name not in score_weights:
            add_plugin_entry("multiPoint", "disabled", {"name": name})
            continue
        if name in score_weights and score_weights[name] != (plugin.weight or 1):
            add_plugin_entry("multiPoint", "enabled", {"name": name, "weight": score_weights[name]})
        unused_filter_points = _FILTER_POINTS if name in _POLICY_FILTER_PLUGINS and name not in filter_plugins else ()
        unused_score_points = _SCORE_POINTS if name in _POLICY_SCORE_PLUGINS and name not in score_weights else ()
        for point in (*unused_filter_points, *unused_score_points):
            if point in points_by_plugin.get(name, ()):
                add_plugin_entry(point.value, "disabled", {"name": name})
    changed_sets = {point: plugin_set for point, plugin_set in plugin_sets.items() if plugin_set}
    profile_config: JsonObject = {"schedulerName": "default-scheduler", "plugins": changed_sets}
    if args:
        profile_config["pluginConfig"] = [{"name": name, "args": dict(args[name])} for name in sorted(args)]
    return profile_config


def translate_policy(
    raw_policy: Mapping[str, Any], default_plugins: Sequence[DefaultPlugin], points_by_plugin: PointsByPlugin
) -> Translation:
    """Translate a Policy to a configuration with one profile and the same extenders.

    Args:
        raw_policy: The Policy.
        default_plugins: The target version's default plugins.
        points_by_plugin: The extension points of each plugin.

    Raises:
        ConfigurationError: A value has the wrong type, or a predicate or priority is unknown.
    """
    try:
        policy = msgspec.convert(raw_policy, LegacyPolicy)
    except msgspec.ValidationError as error:
        raise ConfigurationError(f"invalid Policy: {error}") from error
    translator = _PolicyTranslator(policy)
    translator.translate_predicates()
    translator.translate_priorities()
    translator.translate_other_fields()
    profile = build_profile(translator.filters, translator.scores, translator.args, default_plugins, points_by_plugin)
    configuration: JsonObject = {"apiVersion": API_VERSION, "kind": KIND, "profiles": [profile]}
    if policy.extenders:
        configuration["extenders"] = [_translate_extender(extender) for extender in policy.extenders]
    return Translation(configuration, tuple(translator.dropped), tuple(translator.notes))


class _PolicyTranslator:
    """A Policy being translated.

    Attributes:
        filters: The Filter plugins.
        scores: Weights by Score plugin.
        args: Arguments by plugin.
        dropped: Messages about settings that were dropped.
        notes: Messages about settings that are expressed differently.
    """

    def __init__(self, policy: LegacyPolicy) -> None:
        self._policy = policy
        self.filters: set[str] = set()
        self.scores: dict[str, int] = {}
        self.args: dict[str, JsonObject] = {}
        self.dropped: list[str] = []
        self.notes: list[str] = []

    def translate_predicates(self) -> None:
        """Translate the predicates."""
        predicates = self._policy.predicates
        if predicates is None:
            predicates = tuple(Predicate(name) for name in DEFAULT_PREDICATES)
        present_labels = list[str]()
        absent_labels = list[str]()
        for index, predicate in enumerate(predicates):
            argument = predicate.argument
            if argument is not None and argument.labels_presence is not None:
                labels_presence = argument.labels_presence
                (present_labels if labels_presence.presence else absent_labels).extend(labels_presence.labels)
            elif argument is not None and argument.service_affinity is not None:
                self.dropped.append(f"predicates[{index}] {predicate.name}: {REMOVED_PLUGINS['ServiceAffinity']}")
            else:
                self._translate_predicate(predicate.name, index)
        for name in sorted(MANDATORY_PREDICATES):
            self.filters.update(FILTERS_BY_PREDICATE[name])
        if present_labels or absent_labels:
            self._translate_labels_presence(present_labels, absent_labels)

    def _translate_predicate(self, name: str, index: int) -> None:
        if name in FILTERS_BY_PREDICATE:
            self.filters.update(FILTERS_BY_PREDICATE[name])
        elif name in REPLACED_PREDICATES:
            plugin, explanation = REPLACED_PREDICATES[name]
            self.filters.add(plugin)
            self.notes.append(f"predicates[{index}] {name} was converted to {plugin}: {explanation}")
        else:
            raise ConfigurationError(f"predicates[{index}].name: unknown predicate {quote(name)}")

    def _translate_labels_presence(self, present_labels: list[str], absent_labels: list[str]) -> None:
        """Translate `labelsPresence` to `addedAffinity`, provided that NodeAffinity is already a filter."""
        if "NodeAffinity" not in self.filters:
            self.dropped.append(
                f"labelsPresence of {', '.join([*present_labels, *absent_labels])}: "
                "converting it requires NodeAffinity, which "
                "would also enforce the node selectors that this Policy ignores"
            )
            return
        self.args["NodeAffinity"] = {"addedAffinity": label_affinity(present_labels, absent_labels)}
        self.notes.append("labelsPresence was converted to NodeAffinity's addedAffinity")

    def translate_priorities(self) -> None:
        """Translate the priorities and their weights."""
        priorities = self._policy.priorities
        if priorities is None:
            priorities = tuple(Priority(name, weight) for name, weight in DEFAULT_PRIORITIES.items())
        priority_names = {priority.name for priority in priorities}
        for index, priority in enumerate(priorities):
            if priority.weight <= 0:
                error_message = f"priorities[{index}].weight: {quote(priority.name)} should have a positive weight"
                raise ConfigurationError(error_message)
            self._translate_priority(priority, f"priorities[{index}] {priority.name}")
        selector_priorities = sorted(priority_names & SELECTOR_SPREAD_PRIORITIES)
        if selector_priorities:
            conversion = f"{selector_priorities[0]} was converted to PodTopologySpread with its default constraints"
            if "EvenPodsSpreadPriority" in priority_names:
                conversion += " and the weight of EvenPodsSpreadPriority"
            self.notes.append(conversion)
        elif _SPREAD_PLUGIN in self.scores:
            self.args[_SPREAD_PLUGIN] = {"defaultingType": "List"}

    def _translate_priority(self, priority: Priority, field_path: str) -> None:
        priority_name = priority.name
        argument = priority.argument
        ratio_arguments = None if argument is None else argument.requested_to_capacity_ratio_arguments
        if argument is not None and argument.label_preference is not None:
            self.dropped.append(f"{field_path}: {REMOVED_PLUGINS['NodeLabel']}")
        elif argument is not None and argument.service_anti_affinity is not None:
            self.dropped.append(f"{field_path}: {REMOVED_PLUGINS['ServiceAffinity']}")
        elif ratio_arguments is not None or priority_name in STRATEGY_BY_PRIORITY:
            self._translate_resource_priority(priority, ratio_arguments, field_path)
        elif priority_name in SCORE_PLUGIN_BY_PRIORITY:
            # EvenPodsSpreadPriority's weight overrides the weights of selector-based priorities.
            plugin = SCORE_PLUGIN_BY_PRIORITY[priority_name]
            if priority_name not in SELECTOR_SPREAD_PRIORITIES or plugin not in self.scores:
                self.scores[plugin] = priority.weight
        elif priority_name in REMOVED_PRIORITIES:
            self.dropped.append(f"{field_path}: {REMOVED_PLUGINS[REMOVED_PRIORITIES[priority_name]]}")
        elif priority_name != EQUAL_PRIORITY:
            raise ConfigurationError(f"{field_path.split()[0]}.name: unknown priority {quote(priority_name)}")

    def _translate_resource_priority(
        self, priority: Priority, ratio_arguments: RatioArguments | None, field_path: str
    ) -> None:
        if FIT_PLUGIN in self.scores:
            self.dropped.append(f"{field_path}: NodeResourcesFit allows one strategy per profile")
            return
        self.scores[FIT_PLUGIN] = priority.weight
        strategy = "RequestedToCapacityRatio" if ratio_arguments is not None else STRATEGY_BY_PRIORITY[priority.name]
        scoring_strategy: JsonObject = {"type": strategy}
        if ratio_arguments is not None:
            resources = [{"name": entry.name, "weight": entry.weight or 1} for entry in ratio_arguments.resources]
            scoring_strategy["resources"] = resources
            shape = [{"utilization": point.utilization, "score": point.score} for point in ratio_arguments.shape]
            scoring_strategy["requestedToCapacityRatio"] = {"shape": shape}
        if strategy != "LeastAllocated":
            self.args[FIT_PLUGIN] = {"scoringStrategy": scoring_strategy}
            self.notes.append(f"{field_path} was converted to the {strategy} strategy of NodeResourcesFit")

    def translate_other_fields(self) -> None:
        """Translate the remaining Policy fields."""
        weight = self._policy.hard_pod_affinity_symmetric_weight
        if weight and "InterPodAffinity" in self.scores:
            self.args["InterPodAffinity"] = {"hardPodAffinityWeight": weight}
        if self._policy.always_check_all_predicates:
            self.notes.append(
                "alwaysCheckAllPredicates was removed: kube-scheduler stops at the first failing filter, which "
                "does not change any decision"
            )


def _translate_extender(legacy_extender: Mapping[str, Any]) -> JsonObject:
    """Translate an extender: convert its timeout from nanoseconds and rename `enableHttps`."""
    extender: JsonObject = {key: value for key, value in legacy_extender.items() if key != "enableHttps"}
    if "enableHttps" in legacy_extender:
        extender["enableHTTPS"] = legacy_extender["enableHttps"]
    if isinstance(timeout := legacy_extender.get("httpTimeout"), int):
        extender["httpTimeout"] = str(Duration(timeout))
    return extender
