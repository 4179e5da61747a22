"""The first release's interface to configurations, plugins and the scheduler, which had no plugin registry."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
from msgspec.structs import replace

from kschedctl.objects import pod_requests
from kschedctl.objects.pod import PodSpec, PodStatus
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.scheduler.cycle.schedule_one import Scheduler
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration, args_validation, decode, load
from kschedctl.scheduler.framework.configuration.inconsistencies import inconsistencies as inconsistencies_with
from kschedctl.scheduler.framework.configuration.plugin_args import NodeResourcesFitArgs
from kschedctl.scheduler.framework.configuration.profile import Profile
from kschedctl.scheduler.framework.extension_points import ExtensionPoint, PointsByPlugin
from kschedctl.scheduler.framework.plugin import AnyPlugin
from kschedctl.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.framework.runtime import Framework
from kschedctl.scheduler.framework.versions import FeatureGates, Version, parse_version
from kschedctl.scheduler.framework.versions.default_plugin import DefaultPlugin
from kschedctl.scheduler.plugins.registry import IN_TREE

V1_34: Final = parse_version("1.34")
V1_36: Final = parse_version("1.36")
_SPEC_FIELDS: Final = ("reads", "keeps_scores", "has_row_state", "filter_state_missing", "score_state_missing")
_Plugins = Mapping[str, type[AnyPlugin]]


def load_configuration(
    data: Mapping[str, Any] | None, version: Version, gates: FeatureGates, **options: Any
) -> SchedulerConfiguration:
    """Load a configuration with the in-tree plugins."""
    return load.load_configuration(data, version, gates, IN_TREE, **options)


def scheduler_configuration(*args: Any, **fields: Any) -> SchedulerConfiguration:
    """Build a configuration with the in-tree plugins."""
    added = ("registry", "ignored_plugins", "percentage_of_placements_to_score")
    names = [name for name in SchedulerConfiguration.__struct_fields__ if name not in added]
    return SchedulerConfiguration(registry=IN_TREE, **dict(zip(names[: len(args)], args, strict=True)), **fields)


def decode_configuration(data: Mapping[str, Any], version: Version) -> object:
    """Decode a configuration with the in-tree plugins."""
    return decode.decode_configuration(data, version, IN_TREE.args_types)


def inconsistencies(profile: Profile) -> tuple[str, ...]:
    """Check a profile of in-tree plugins."""
    return inconsistencies_with(profile, IN_TREE)


def validate_fit_args(args: NodeResourcesFitArgs, version: Version) -> list[str]:
    """Validate the arguments for a version."""
    return args_validation.validate_fit_args(args, version.facts)


def points_of(version: Version) -> PointsByPlugin:
    """Return the extension points of each in-tree plugin."""
    return version.available_points(IN_TREE.points)


def default_plugins(version: Version, gates: FeatureGates) -> tuple[DefaultPlugin, ...]:
    """Return the plugins of the default profile."""
    return tuple(DefaultPlugin(plugin.name, plugin.weight) for plugin in version.default_plugins(gates.enabled))


class _PluginName:
    def __get__(self, instance: object, owner: type) -> str:
        return next((name for name, args in IN_TREE.args_types.items() if issubclass(owner, args)), "")


plugin_of_args: Final = _PluginName()


def init_framework(
    self: Framework, profile: Profile, factories: _Plugins, version: Version, gates: FeatureGates
) -> None:
    """Accept plugins without a `spec`."""
    Framework.__init__(self, profile, _registry(factories), version, gates)


def init_scheduler(
    self: Scheduler,
    configuration: SchedulerConfiguration,
    options: SchedulingOptions | None = None,
    plugins: _Plugins = IN_TREE,
) -> None:
    """Use `plugins` instead of the configuration's registry."""
    Scheduler.__init__(self, replace(configuration, registry=_registry(plugins)), options)


def _registry(plugins: _Plugins) -> Registry:
    return Registry(_with_spec(name, plugin) for name, plugin in plugins.items())


def _with_spec(name: str, plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    """Build a plugin's `spec` from the class attributes that preceded it."""
    if "spec" in vars(plugin):
        return plugin
    base = getattr(plugin, "spec", PluginSpec(name=name, points=IN_TREE.points.get(name, frozenset(ExtensionPoint))))
    spec = replace(base, name=name, **{key: getattr(plugin, key) for key in _SPEC_FIELDS if hasattr(plugin, key)})
    return type(plugin.__name__, (plugin,), {"spec": spec, "__module__": plugin.__module__})


def choose(self: Scheduler, pod: PodRecord, totals: Ints, feasible: Ints, names: list[str]) -> int:
    """Return the row with the highest total score."""
    return self._policy.choose(pod, np.flatnonzero(totals == totals.max()), feasible, names)


def pod_requests_with_status(spec: PodSpec, status: PodStatus, *, in_place_pod_level: bool) -> pod_requests.Resources:
    """Return a running pod's requests."""
    return pod_requests.pod_requests_with_status(spec, status, pod_requests.ResizeRules(in_place_pod_level))


def pod_non_zero_requests(spec: PodSpec, status: PodStatus, *, in_place_pod_level: bool) -> tuple[int, int]:
    """Return the cpu and memory that scoring assumes."""
    return pod_requests.pod_non_zero_requests(spec, status, pod_requests.ResizeRules(in_place_pod_level))
