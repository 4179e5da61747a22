"""The configuration as the scheduler uses it: every list expanded, every default applied."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs
from kschedctl.control_plane.scheduler.framework.configuration.types import ClientConnection, Extender, LeaderElection
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, Version

A = TypeVar("A", bound=PluginArgs)


class Profile(Struct, frozen=True):
    """One scheduling profile of a configuration."""

    scheduler_name: str
    percentage_of_nodes_to_score: int | None
    """Overrides the global value if set, even to 0 (adaptive)."""
    points: Mapping[ExtensionPoint, tuple[str, ...]]
    """The ordered plugins of every extension point."""
    score_weights: Mapping[str, int]
    """The weight of every enabled plugin that implements Score, even if it is disabled at that point."""
    placement_weights: Mapping[str, int]
    """Like `score_weights`, for PlacementScore."""
    plugin_args: Mapping[str, PluginArgs]
    """The arguments of plugins that have an arguments type, in `pluginConfig` order."""
    other_args: Mapping[str, object]
    """Arguments given for any other plugin name. They are kept unchanged and never read."""
    percentage_of_placements_to_score: int | None = None
    """Overrides the global value if set, even to 0 (adaptive)."""

    def plugins(self, point: ExtensionPoint) -> tuple[str, ...]:
        """Return the names of the plugins of an extension point, in order."""
        return self.points[point]

    def enabled_points(self, name: str) -> frozenset[ExtensionPoint]:
        """Return the extension points at which a plugin is run."""
        return frozenset(point for point, plugin_names in self.points.items() if name in plugin_names)

    def weight(self, name: str) -> int:
        """Return the weight of a Score plugin.

        Raises:
            KeyError: The plugin is not enabled, or has no Score.
        """
        return self.score_weights[name]

    def args(self, name: str) -> PluginArgs | None:
        """Return the typed arguments of a plugin, or None if it takes none, or is neither enabled nor configured."""
        return self.plugin_args.get(name)

    def args_by_type(self, args_type: type[A]) -> A:
        """Return the arguments of the plugin that takes this kind of them.

        Raises:
            KeyError: The plugin is neither enabled nor configured.
        """
        for args in self.plugin_args.values():
            if isinstance(args, args_type):
                return args
        raise KeyError(args_type.__name__)


class SchedulerConfiguration(Struct, frozen=True):
    """A complete configuration, validated for one version and its feature gates."""

    version: Version
    gates: FeatureGates
    registry: Registry
    """The plugins that profiles may reference."""
    profiles: tuple[Profile, ...]
    parallelism: int
    percentage_of_nodes_to_score: int
    """A value of 0 selects the adaptive percentage."""
    pod_initial_backoff_seconds: int
    pod_max_backoff_seconds: int
    extenders: tuple[Extender, ...]
    """The extenders in call order. Ignorable extenders come last."""
    delay_cache_until_active: bool
    enable_profiling: bool
    enable_contention_profiling: bool
    leader_election: LeaderElection
    client_connection: ClientConnection
    ignored_plugins: tuple[str, ...] = ()
    """Unknown plugins that were dropped from the profiles at the user's request."""
    origin: str | None = None
    """The source file, or None for the default configuration."""
    percentage_of_placements_to_score: int | None = None
    """None and 0 select the adaptive percentage."""
