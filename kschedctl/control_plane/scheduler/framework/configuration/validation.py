"""Configuration validation, which runs before profiles are created.

It follows upstream `ValidateKubeSchedulerConfiguration`: all errors are collected in the same order and
reported as one message.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration.args_validation import validate_args
from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION
from kschedctl.control_plane.scheduler.framework.configuration.field_errors import (
    duplicate,
    invalid,
    required,
    validate_label_name,
)
from kschedctl.control_plane.scheduler.framework.configuration.merge import MergedPlugins
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs
from kschedctl.control_plane.scheduler.framework.configuration.types import (
    ClientConnection,
    Extender,
    KubeSchedulerConfiguration,
    LeaderElection,
    PluginRef,
    PluginSet,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates
from kschedctl.objects.pods.pod_requests import is_extended_resource

_REMOVED_PLUGINS: Final = frozenset({"AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits"})
_REMOVED_PLUGIN_ERROR: Final = f'was invalid in version "v1" (KubeSchedulerConfiguration is version "{API_VERSION}")'

_P = ExtensionPoint
_CHECKED_FOR_REMOVED: Final = (
    _P.PRE_ENQUEUE,
    _P.QUEUE_SORT,
    _P.PRE_FILTER,
    _P.FILTER,
    _P.POST_FILTER,
    _P.PRE_SCORE,
    _P.SCORE,
    _P.RESERVE,
    _P.PERMIT,
    _P.PRE_BIND,
    _P.BIND,
    _P.POST_BIND,
)


class ConfiguredArgs(Struct, frozen=True):
    """A `pluginConfig` entry: typed arguments, or the raw value if the plugin has no argument type."""

    name: str
    args: PluginArgs | None
    raw: object = None


class MergedProfile(Struct, frozen=True):
    """A profile after defaulting and merge."""

    scheduler_name: str
    percentage_of_nodes_to_score: int | None
    plugins: MergedPlugins
    plugin_config: tuple[ConfiguredArgs, ...]
    percentage_of_placements_to_score: int | None = None


def validate(config: KubeSchedulerConfiguration, profiles: Sequence[MergedProfile], gates: FeatureGates) -> list[str]:
    """Return all errors in a defaulted configuration."""
    problems = _validate_client_connection(config.client_connection)
    problems += _validate_leader_election(config.leader_election)
    if config.parallelism <= 0:
        error_detail = "should be an integer value greater than zero"
        problems.append(invalid("parallelism", config.parallelism, error_detail))
    scheduler_names: set[str] = set()
    for i, profile in enumerate(profiles):
        path = f"profiles[{i}]"
        problems += _validate_profile(profile, path, gates)
        if profile.scheduler_name in scheduler_names:
            # Upstream prints the first profile's path object here, which has no exported fields.
            problems.append(f"{path}.schedulerName: Duplicate value: {{}}")
        scheduler_names.add(profile.scheduler_name)
    problems += _validate_common_queue_sort([profile.plugins.points[_P.QUEUE_SORT] for profile in profiles])
    problems += _validate_percentage(config.percentage_of_nodes_to_score, "percentageOfNodesToScore")
    problems += _validate_placement_percentage(config.percentage_of_placements_to_score, "", gates)
    initial_backoff = config.pod_initial_backoff_seconds
    max_backoff = config.pod_max_backoff_seconds
    if initial_backoff <= 0:
        problems.append(invalid("podInitialBackoffSeconds", initial_backoff, "must be greater than 0"))
    if max_backoff < initial_backoff:
        error_detail = "must be greater than or equal to PodInitialBackoffSeconds"
        problems.append(invalid("podMaxBackoffSeconds", max_backoff, error_detail))
    return problems + _validate_extenders(config.extenders)


def _validate_client_connection(connection: ClientConnection) -> list[str]:
    if connection.burst >= 0:
        return []
    return [invalid("clientConnection.burst", connection.burst, "must be non-negative")]


def _validate_leader_election(leader_election: LeaderElection) -> list[str]:
    if not leader_election.leader_elect:
        return []
    durations = {
        "leaseDuration": leader_election.lease_duration,
        "renewDeadline": leader_election.renew_deadline,
        "retryPeriod": leader_election.retry_period,
    }
    problems = [
        invalid(f"leaderElection.{name}", str(duration), "must be greater than zero")
        for name, duration in durations.items()
        if duration <= 0
    ]
    if leader_election.lease_duration < leader_election.renew_deadline:
        error_detail = "must be greater than `RenewDeadline`"
        problems.append(invalid("leaderElection.leaseDuration", str(leader_election.lease_duration), error_detail))
    if leader_election.resource_lock != "leases":
        error_detail = 'resourceLock value must be "leases"'
        problems.append(invalid("leaderElection.resourceLock", leader_election.resource_lock, error_detail))
    return problems


def _validate_percentage(percentage: int | None, path: str) -> list[str]:
    if percentage is None or 0 <= percentage <= 100:
        return []
    return [invalid(path, percentage, "not in valid range [0-100]")]


def _validate_placement_percentage(percentage: int | None, path_prefix: str, gates: FeatureGates) -> list[str]:
    name = "percentageOfPlacementsToScore"
    gate = "TopologyAwareWorkloadScheduling"
    if percentage is not None and not gates.enabled(gate):
        return [f"{path_prefix}{name}: Forbidden: {name} requires {gate} feature gate to be enabled"]
    return _validate_percentage(percentage, path_prefix + name)


def _validate_profile(profile: MergedProfile, path: str, gates: FeatureGates) -> list[str]:
    problems = [] if profile.scheduler_name else [required(f"{path}.schedulerName")]
    problems += _validate_percentage(profile.percentage_of_nodes_to_score, f"{path}.percentageOfNodesToScore")
    problems += _validate_placement_percentage(profile.percentage_of_placements_to_score, f"{path}.", gates)
    # Upstream started to check every extension point when it added the last one.
    for point in _CHECKED_FOR_REMOVED if gates.version.facts.unknown_points else tuple(ExtensionPoint):
        for i, plugin in enumerate(profile.plugins.points[point].enabled):
            if plugin.name in _REMOVED_PLUGINS:
                problems.append(invalid(f"{path}.plugins.{point}.enabled[{i}]", plugin.name, _REMOVED_PLUGIN_ERROR))
    return problems + _validate_plugin_config(profile.plugin_config, path, gates)


def _validate_plugin_config(plugin_configs: Sequence[ConfiguredArgs], path: str, gates: FeatureGates) -> list[str]:
    problems = []
    seen_plugin_names = set()
    for i, configured_args in enumerate(plugin_configs):
        field_path = f"{path}.pluginConfig[{i}]"
        if configured_args.name in seen_plugin_names:
            problems.append(duplicate(field_path, configured_args.name))
        seen_plugin_names.add(configured_args.name)
        if configured_args.name in _REMOVED_PLUGINS:
            problems.append(invalid(field_path, configured_args.name, _REMOVED_PLUGIN_ERROR))
        elif configured_args.args is not None:
            problems += validate_args(configured_args.args, f"{field_path}.args", gates)
    return problems


def _validate_common_queue_sort(queue_sort_sets: Sequence[PluginSet]) -> list[str]:
    """Check that all profiles have the same queueSort set. The sets are compared before `multiPoint` is expanded."""
    problems = []
    if (enabled_count := len(queue_sort_sets[0].enabled)) > 1:
        error_detail = "only one queue sort plugin can be enabled"
        problems.append(invalid("profiles[0].plugins.queueSort.Enabled", enabled_count, error_detail))
    for i, plugin_set in enumerate(queue_sort_sets):
        if plugin_set != queue_sort_sets[0]:
            path = f"profiles[{i}].plugins.queueSort"
            plugin_set_json = _format_plugin_set(plugin_set)
            problems.append(f"{path}: Invalid value: {plugin_set_json}: must be the same for all profiles")
    return problems


def _format_plugin_set(plugin_set: PluginSet) -> str:
    """Format a plugin set as kube-scheduler does, with Go field names and `null` for an empty list."""

    def to_plugin_dicts(plugin_refs: Sequence[PluginRef]) -> list[Mapping[str, object]] | None:
        return [{"Name": plugin_ref.name, "Weight": plugin_ref.weight} for plugin_ref in plugin_refs] or None

    fields = {"Enabled": to_plugin_dicts(plugin_set.enabled), "Disabled": to_plugin_dicts(plugin_set.disabled)}
    return msgspec.json.encode(fields).decode()


def _validate_extenders(extenders: Sequence[Extender]) -> list[str]:
    problems: list[str] = []
    seen_resource_names: set[str] = set()
    for i, extender in enumerate(extenders):
        if extender.prioritize_verb and extender.weight <= 0:
            error_detail = "must have a positive weight applied to it"
            problems.append(invalid(f"extenders[{i}].weight", extender.weight, error_detail))
        for j, resource in enumerate(extender.managed_resources):
            field_path = f"extenders[{i}].managedResources[{j}].name"
            problems += _validate_extended_resource_name(resource.name, field_path)
            if resource.name in seen_resource_names:
                problems.append(invalid(field_path, resource.name, "duplicate extender managed resource name"))
            seen_resource_names.add(resource.name)
    binder_count = sum(bool(extender.bind_verb) for extender in extenders)
    if binder_count > 1:
        binder_count_text = f"found {binder_count} extenders implementing bind"
        problems.append(invalid("extenders", binder_count_text, "only one extender can implement bind"))
    return problems


def _validate_extended_resource_name(name: str, path: str) -> Iterator[str]:
    if problems := validate_label_name(path, name):
        yield from problems
    elif not is_extended_resource(name):
        yield invalid(path, name, "is an invalid extended resource name")
