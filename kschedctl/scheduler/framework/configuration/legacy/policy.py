"""Translation of a Policy to a profile. Predicates become Filter plugins and priorities Score plugins."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec

from kschedctl.errors import ConfigurationError
from kschedctl.objects.go_semantics import quote
from kschedctl.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.scheduler.framework.configuration.duration import Duration
from kschedctl.scheduler.framework.configuration.legacy.policy_names import (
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
from kschedctl.scheduler.framework.configuration.legacy.policy_types import (
    LegacyPolicy,
    Predicate,
    Priority,
    RatioArguments,
)
from kschedctl.scheduler.framework.configuration.legacy.translation import (
    REMOVED_PLUGINS,
    JsonObject,
    Translation,
    TranslationMessages,
    label_affinity,
)
from kschedctl.scheduler.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.scheduler.framework.versions import DefaultPlugin

_SPREAD_PLUGIN: Final = "PodTopologySpread"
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


def translate_policy(
    data: Mapping[str, Any], defaults: Sequence[DefaultPlugin], points: PointsByPlugin
) -> Translation:
    """Translate a Policy to a configuration with one profile and the same extenders.

    Args:
        data: The Policy.
        defaults: The target version's default plugins.
        points: The extension points of each plugin.

    Raises:
        ConfigurationError: A value has the wrong type, or a predicate or priority is unknown.
    """
    try:
        policy = msgspec.convert(data, LegacyPolicy)
    except msgspec.ValidationError as error:
        raise ConfigurationError(f"invalid Policy: {error}") from error
    translator = _PolicyTranslator(policy)
    translator.translate_predicates()
    translator.translate_priorities()
    translator.translate_other_fields()
    configuration: JsonObject = {"apiVersion": API_VERSION, "kind": KIND}
    configuration["profiles"] = [
        build_profile(translator.filters, translator.scores, translator.args, defaults, points)
    ]
    if policy.extenders:
        configuration["extenders"] = [_translate_extender(extender) for extender in policy.extenders]
    return Translation(
        configuration, tuple(translator.messages.dropped_settings), tuple(translator.messages.notes)
    )


class _PolicyTranslator:
    """A Policy being translated.

    Attributes:
        filters: The Filter plugins.
        scores: Weights by Score plugin.
        args: Arguments by plugin.
        messages: Settings that were dropped or are expressed differently.
    """

    def __init__(self, policy: LegacyPolicy) -> None:
        self._policy = policy
        self.filters: set[str] = set()
        self.scores: dict[str, int] = {}
        self.args: dict[str, JsonObject] = {}
        self.messages = TranslationMessages.empty()

    def translate_predicates(self) -> None:
        """Translate the predicates."""
        configured = self._policy.predicates
        predicates = (
            [Predicate(name) for name in DEFAULT_PREDICATES] if configured is None else list(configured)
        )
        present, absent = list[str](), list[str]()
        for index, predicate in enumerate(predicates):
            argument = predicate.argument
            if argument is not None and argument.labels_presence is not None:
                labels = argument.labels_presence
                (present if labels.presence else absent).extend(labels.labels)
            elif argument is not None and argument.service_affinity is not None:
                self.messages.dropped_settings.append(
                    f"predicates[{index}] {predicate.name}: {REMOVED_PLUGINS['ServiceAffinity']}"
                )
            else:
                self._translate_predicate(predicate.name, index)
        for name in sorted(MANDATORY_PREDICATES):
            self.filters.update(FILTERS_BY_PREDICATE[name])
        if present or absent:
            self._translate_labels_presence(present, absent)

    def _translate_predicate(self, name: str, index: int) -> None:
        if name in FILTERS_BY_PREDICATE:
            self.filters.update(FILTERS_BY_PREDICATE[name])
        elif name in REPLACED_PREDICATES:
            plugin, explanation = REPLACED_PREDICATES[name]
            self.filters.add(plugin)
            self.messages.notes.append(f"predicates[{index}] {name} was converted to {plugin}: {explanation}")
        else:
            raise ConfigurationError(f"predicates[{index}].name: unknown predicate {quote(name)}")

    def _translate_labels_presence(self, present: list[str], absent: list[str]) -> None:
        """Translate `labelsPresence` to `addedAffinity`, provided that NodeAffinity is already a filter."""
        if "NodeAffinity" not in self.filters:
            self.messages.dropped_settings.append(
                f"labelsPresence of {', '.join([*present, *absent])}: converting it requires NodeAffinity, which "
                "would also enforce the node selectors that this Policy ignores"
            )
            return
        self.args["NodeAffinity"] = {"addedAffinity": label_affinity(present, absent)}
        self.messages.notes.append("labelsPresence was converted to NodeAffinity's addedAffinity")

    def translate_priorities(self) -> None:
        """Translate the priorities and their weights."""
        configured = self._policy.priorities
        priorities = (
            [Priority(name, weight) for name, weight in DEFAULT_PRIORITIES.items()]
            if configured is None
            else list(configured)
        )
        names = {priority.name for priority in priorities}
        for index, priority in enumerate(priorities):
            if priority.weight <= 0:
                text = f"priorities[{index}].weight: {quote(priority.name)} should have a positive weight"
                raise ConfigurationError(text)
            self._translate_priority(priority, f"priorities[{index}] {priority.name}")
        if _SPREAD_PLUGIN in self.scores and not names & SELECTOR_SPREAD_PRIORITIES:
            self.args[_SPREAD_PLUGIN] = {"defaultingType": "List"}
        if names & SELECTOR_SPREAD_PRIORITIES:
            has_even_pods_spread = "EvenPodsSpreadPriority" in names
            self._note_spreading(
                sorted(names & SELECTOR_SPREAD_PRIORITIES)[0], keeps_own_weight=not has_even_pods_spread
            )

    def _note_spreading(self, name: str, *, keeps_own_weight: bool) -> None:
        weight = "" if keeps_own_weight else " and the weight of EvenPodsSpreadPriority"
        self.messages.notes.append(
            f"{name} was converted to PodTopologySpread with its default constraints{weight}"
        )

    def _translate_priority(self, priority: Priority, field_path: str) -> None:
        name, argument = priority.name, priority.argument
        ratio = None if argument is None else argument.requested_to_capacity_ratio_arguments
        if argument is not None and argument.label_preference is not None:
            self.messages.dropped_settings.append(f"{field_path}: {REMOVED_PLUGINS['NodeLabel']}")
        elif argument is not None and argument.service_anti_affinity is not None:
            self.messages.dropped_settings.append(f"{field_path}: {REMOVED_PLUGINS['ServiceAffinity']}")
        elif ratio is not None or name in STRATEGY_BY_PRIORITY:
            self._translate_resource_priority(priority, ratio, field_path)
        elif name in SCORE_PLUGIN_BY_PRIORITY:
            # EvenPodsSpreadPriority's weight overrides the weights of selector-based priorities.
            if name not in SELECTOR_SPREAD_PRIORITIES or SCORE_PLUGIN_BY_PRIORITY[name] not in self.scores:
                self.scores[SCORE_PLUGIN_BY_PRIORITY[name]] = priority.weight
        elif name in REMOVED_PRIORITIES:
            self.messages.dropped_settings.append(
                f"{field_path}: {REMOVED_PLUGINS[REMOVED_PRIORITIES[name]]}"
            )
        elif name != EQUAL_PRIORITY:
            raise ConfigurationError(f"{field_path.split()[0]}.name: unknown priority {quote(name)}")

    def _translate_resource_priority(
        self, priority: Priority, ratio: RatioArguments | None, field_path: str
    ) -> None:
        if FIT_PLUGIN in self.scores:
            self.messages.dropped_settings.append(
                f"{field_path}: NodeResourcesFit allows one strategy per profile"
            )
            return
        self.scores[FIT_PLUGIN] = priority.weight
        strategy = "RequestedToCapacityRatio" if ratio is not None else STRATEGY_BY_PRIORITY[priority.name]
        scoring: JsonObject = {"type": strategy}
        if ratio is not None:
            scoring["resources"] = [{"name": r.name, "weight": r.weight or 1} for r in ratio.resources]
            shape = [{"utilization": point.utilization, "score": point.score} for point in ratio.shape]
            scoring["requestedToCapacityRatio"] = {"shape": shape}
        if strategy != "LeastAllocated":
            self.args[FIT_PLUGIN] = {"scoringStrategy": scoring}
            self.messages.notes.append(
                f"{field_path} was converted to the {strategy} strategy of NodeResourcesFit"
            )

    def translate_other_fields(self) -> None:
        """Translate the remaining Policy fields."""
        weight = self._policy.hard_pod_affinity_symmetric_weight
        if weight and "InterPodAffinity" in self.scores:
            self.args["InterPodAffinity"] = {"hardPodAffinityWeight": weight}
        if self._policy.always_check_all_predicates:
            self.messages.notes.append(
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
