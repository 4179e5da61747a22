"""Loading of a scheduler configuration: decode, default, merge, validate, and create profiles."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.configuration.args_validation import validate_fit_args
from kschedctl.control_plane.scheduler.framework.configuration.defaults import args_with_defaults, with_defaults
from kschedctl.control_plane.scheduler.framework.configuration.merge import MergedPlugins, merge_plugins
from kschedctl.control_plane.scheduler.framework.configuration.multi_point import (
    check_plugin_counts,
    expand_multi_point_plugins,
    placement_weights,
    score_weights,
)
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    REQUESTED_TO_CAPACITY_RATIO,
    NodeResourcesFitArgs,
    PluginArgs,
)
from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.configuration.types import (
    Extender,
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    PluginRef,
    PluginSet,
)
from kschedctl.control_plane.scheduler.framework.configuration.validation import (
    ConfiguredArgs,
    MergedProfile,
    validate,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, Version
from kschedctl.errors import ConfigurationError
from kschedctl.objects.go.semantics import quote
from kschedctl.objects.selectors import aggregate_errors

_FALLBACK_PLUGINS: Final = {ExtensionPoint.QUEUE_SORT: "PrioritySort", ExtensionPoint.BIND: "DefaultBinder"}
"""Fallback plugins for mandatory extension points whose configured plugin is unknown."""


def unknown_plugin_names(plugins: MergedPlugins, known_names: Collection[str]) -> Iterator[str]:
    """Yield the enabled plugin names that are not in `known_names`, in set order."""
    for plugin_set in (plugins.multi_point, *plugins.points.values()):
        yield from (plugin_entry.name for plugin_entry in plugin_set.enabled if plugin_entry.name not in known_names)


def without_unknown_plugins(plugins: MergedPlugins, known_names: Collection[str]) -> MergedPlugins:
    """Remove the plugins that are not in `known_names` from a profile's merged sets."""
    if not any(True for _ in unknown_plugin_names(plugins, known_names)):
        return plugins
    sets = {point: _keep_known_plugins(plugin_set, known_names) for point, plugin_set in plugins.points.items()}
    for point, plugin_name in _FALLBACK_PLUGINS.items():
        if not sets[point].enabled:
            sets[point] = replace(sets[point], enabled=(PluginRef(name=plugin_name),))
    return MergedPlugins(points=sets, multi_point=_keep_known_plugins(plugins.multi_point, known_names))


def _keep_known_plugins(plugin_set: PluginSet, known_names: Collection[str]) -> PluginSet:
    enabled_plugins = tuple(plugin_entry for plugin_entry in plugin_set.enabled if plugin_entry.name in known_names)
    return PluginSet(enabled=enabled_plugins, disabled=plugin_set.disabled)


def load_configuration(
    data: Mapping[str, Any] | None,
    version: Version,
    gates: FeatureGates,
    registry: Registry,
    *,
    origin: str | None = None,
    ignore_unknown: bool = False,
) -> SchedulerConfiguration:
    """Return the configuration that this kube-scheduler version would run with.

    Args:
        data: The parsed file, or None for the defaults.
        version: The kube-scheduler version.
        gates: Its feature gates.
        registry: The available plugins.
        origin: The file name, for reports.
        ignore_unknown: Drop plugins that are not in the registry instead of rejecting them.

    Raises:
        ConfigurationError: kube-scheduler would fail to start, with this message.
    """
    if data is not None:
        from kschedctl.control_plane.scheduler.framework.configuration.decode import decode_configuration

        config, typed_args = decode_configuration(data, version, registry.args_types)
    else:
        config = KubeSchedulerConfiguration()
        typed_args = ()
    config = with_defaults(config)
    # A configuration without profiles gets a default profile, which has no arguments yet.
    profiles = [
        _merge_profile(profile, args, version, gates, registry)
        for profile, args in zip(config.profiles, typed_args or ((),), strict=True)
    ]
    ignored_plugins: tuple[str, ...] = ()
    if ignore_unknown:
        unknown_names = (name for profile in profiles for name in unknown_plugin_names(profile.plugins, registry))
        ignored_plugins = tuple(dict.fromkeys(unknown_names))
        profiles = [replace(merged, plugins=without_unknown_plugins(merged.plugins, registry)) for merged in profiles]
    if problems := validate(config, profiles, gates):
        raise ConfigurationError(aggregate_errors(problems))
    profiles = _with_ignored_resources(profiles, config.extenders)
    return SchedulerConfiguration(
        version=version,
        gates=gates,
        registry=registry,
        profiles=create_profiles(profiles, version.available_points(registry.points), version),
        parallelism=config.parallelism,
        percentage_of_nodes_to_score=config.percentage_of_nodes_to_score,
        pod_initial_backoff_seconds=config.pod_initial_backoff_seconds,
        pod_max_backoff_seconds=config.pod_max_backoff_seconds,
        extenders=tuple(sorted(config.extenders, key=lambda extender: extender.ignorable)),
        delay_cache_until_active=config.delay_cache_until_active,
        enable_profiling=config.enable_profiling,
        enable_contention_profiling=bool(config.enable_contention_profiling),
        leader_election=config.leader_election,
        client_connection=config.client_connection,
        ignored_plugins=ignored_plugins,
        origin=origin,
        percentage_of_placements_to_score=config.percentage_of_placements_to_score,
    )


def _merge_profile(
    profile: KubeSchedulerProfile,
    typed_args: Sequence[PluginArgs | None],
    version: Version,
    gates: FeatureGates,
    registry: Registry,
) -> MergedProfile:
    """Return the profile with merged plugin sets, and arguments for every plugin that takes some."""
    gated_plugins = (
        plugin for plugin in version.plugins if plugin.reserve_gate and not gates.enabled(plugin.reserve_gate)
    )
    disabled_at_reserve = [PluginRef(name=plugin.name) for plugin in gated_plugins]
    reserve = replace(profile.plugins.reserve, disabled=(*profile.plugins.reserve.disabled, *disabled_at_reserve))
    plugins = merge_plugins(version.default_plugins(gates.enabled), replace(profile.plugins, reserve=reserve))
    configured_args = [
        ConfiguredArgs(plugin_entry.name, args and args_with_defaults(args, gates), plugin_entry.args)
        for plugin_entry, args in zip(profile.plugin_config, typed_args, strict=True)
    ]
    args_types = registry.args_types
    unconfigured_plugins = plugins.enabled_anywhere - {plugin_entry.name for plugin_entry in configured_args}
    configured_args += (
        ConfiguredArgs(plugin_name, args_with_defaults(args_types[plugin_name](), gates))
        for plugin_name in sorted(unconfigured_plugins & args_types.keys())
    )
    return MergedProfile(
        profile.scheduler_name or "",
        profile.percentage_of_nodes_to_score,
        plugins,
        tuple(configured_args),
        profile.percentage_of_placements_to_score,
    )


def _with_ignored_resources(profiles: list[MergedProfile], extenders: Sequence[Extender]) -> list[MergedProfile]:
    """Replace each profile's `ignoredResources` with the extenders' `ignoredByScheduler` resources."""
    resources = (resource for extender in extenders for resource in extender.managed_resources)
    ignored_names = tuple(resource.name for resource in resources if resource.ignored_by_scheduler)
    return [_set_ignored_resources(profile, ignored_names) for profile in profiles] if ignored_names else profiles


def _set_ignored_resources(profile: MergedProfile, resources: tuple[str, ...]) -> MergedProfile:
    configured_args = tuple(
        ConfiguredArgs(plugin_entry.name, replace(plugin_entry.args, ignored_resources=resources))
        if isinstance(plugin_entry.args, NodeResourcesFitArgs)
        else plugin_entry
        for plugin_entry in profile.plugin_config
    )
    if not any(isinstance(plugin_entry.args, NodeResourcesFitArgs) for plugin_entry in configured_args):
        raise ConfigurationError("couldn't build extenders: can't find NodeResourcesFitArgs in plugin config")
    return replace(profile, plugin_config=configured_args)


def create_profiles(
    profiles: Sequence[MergedProfile], points_by_plugin: PointsByPlugin, version: Version
) -> tuple[Profile, ...]:
    """Expand the profiles using the available plugins.

    Raises:
        ConfigurationError: A profile is invalid, or its QueueSort differs from the first profile's.
    """
    created_profiles: list[Profile] = []
    for profile in profiles:
        scheduler_name = profile.scheduler_name
        try:
            created_profiles.append(_create_profile(profile, points_by_plugin, version))
        except ConfigurationError as error:
            message = f"initializing profiles: creating profile for scheduler name {scheduler_name}: {error.message}"
            raise ConfigurationError(message, hint=error.hint) from error
        queue_sort = created_profiles[-1].plugins(ExtensionPoint.QUEUE_SORT)[0]
        first_queue_sort = created_profiles[0].plugins(ExtensionPoint.QUEUE_SORT)[0]
        if queue_sort != first_queue_sort:
            raise ConfigurationError(
                "initializing profiles: different queue sort plugins for profile "
                f"{quote(scheduler_name)}: {quote(queue_sort)}, first: {quote(first_queue_sort)}"
            )
    return tuple(created_profiles)


def _create_profile(profile: MergedProfile, points_by_plugin: PointsByPlugin, version: Version) -> Profile:
    args = {entry.name: entry.args for entry in profile.plugin_config if entry.args is not None}
    other_args = {entry.name: entry.raw for entry in profile.plugin_config if entry.args is None}
    for plugin_name in sorted(args.keys() & profile.plugins.enabled_anywhere):
        if isinstance(fit_args := args[plugin_name], NodeResourcesFitArgs):
            _check_fit_args(plugin_name, fit_args, version)
    plugins_by_point = expand_multi_point_plugins(profile.plugins, points_by_plugin)
    merges_placements = version.facts.groups.merges_placements
    check_plugin_counts(plugins_by_point, profile.scheduler_name, merges_placements=merges_placements)
    return Profile(
        scheduler_name=profile.scheduler_name,
        percentage_of_nodes_to_score=profile.percentage_of_nodes_to_score,
        points=plugins_by_point,
        score_weights=score_weights(profile.plugins, points_by_plugin, version.facts),
        placement_weights=placement_weights(profile.plugins, points_by_plugin),
        plugin_args=args,
        other_args=other_args,
        percentage_of_placements_to_score=profile.percentage_of_placements_to_score,
    )


def _check_fit_args(plugin_name: str, args: NodeResourcesFitArgs, version: Version) -> None:
    """Check the arguments of NodeResourcesFit as its constructor does."""
    if problems := validate_fit_args(args, version.facts):
        raise ConfigurationError(f"initializing plugin {quote(plugin_name)}: {aggregate_errors(problems)}")
    strategy = args.scoring_strategy
    if strategy.type == REQUESTED_TO_CAPACITY_RATIO and strategy.requested_to_capacity_ratio is None:
        raise ConfigurationError(
            f"initializing plugin {quote(plugin_name)}: scoringStrategy.requestedToCapacityRatio is missing",
            hint=f"kube-scheduler {version} would crash. Set requestedToCapacityRatio.shape.",
        )
