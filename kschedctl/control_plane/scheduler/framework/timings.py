"""Plugin timing through wrapper subclasses, so that untimed runs have no overhead."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable
from typing import Any, Final, ParamSpec, TypeVar

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin, Plugin
from kschedctl.control_plane.scheduler.framework.registry import Registry

P = ParamSpec("P")
R = TypeVar("R")

_EXTENSION_POINT_BY_METHOD: Final = {
    "pre_enqueue": "PreEnqueue",
    "pre_filter": "PreFilter",
    "filter": "Filter",
    "post_filter": "PostFilter",
    "pre_score": "PreScore",
    "score": "Score",
    "normalize": "ScoreExtensionNormalize",
    "reserve": "Reserve",
    "pre_bind": "PreBind",
    "generate_placements": "PlacementGenerate",
    "score_placement": "PlacementScore",
    "group_post_filter": "PodGroupPostFilter",
}
"""For each plugin method, the name of its extension point in kube-scheduler's metrics."""
_ADD_POD: Final = "PreFilterExtensionAddPod"
_REMOVE_POD: Final = "PreFilterExtensionRemovePod"

BUCKET_BOUNDS: Final = tuple(0.0001 * 2**i for i in range(12))
"""The bucket upper bounds, in seconds, of kube-scheduler's scheduler_framework_extension_point_duration_seconds."""


class DurationHistogram(Struct):
    """A histogram of durations.

    Attributes:
        count: The number of observations.
        total: Their sum in seconds.
        buckets: The non-cumulative count for each of `BUCKET_BOUNDS`.
    """

    count: int = 0
    total: float = 0.0
    buckets: list[int] = field(default_factory=lambda: [0] * len(BUCKET_BOUNDS))

    def observe(self, seconds: float) -> None:
        """Record one duration."""
        self.count += 1
        self.total += seconds
        for i, bucket_bound in enumerate(BUCKET_BOUNDS):
            if seconds <= bucket_bound:
                self.buckets[i] += 1
                break


class Timings:
    """The durations collected during a run.

    Attributes:
        plugins: Call durations by `(extension point, plugin)`. One call covers all nodes, and excludes time
            in nested plugin calls.
        points: Plugin time per attempt, by `(profile, extension point)`.
        attempts: Whole attempts, by `(profile, result)`.
        pending: The number of pods left in each queue at the end, if the run has a queue.
    """

    def __init__(self, clock: Callable[[], float] = time.perf_counter) -> None:
        self.plugins: dict[tuple[str, str], DurationHistogram] = {}
        self.points: dict[tuple[str, str], DurationHistogram] = {}
        self.attempts: dict[tuple[str, str], DurationHistogram] = {}
        self.pending: dict[str, int] = {}
        self._clock = clock
        self._nested_seconds = 0.0
        self._attempt_seconds: dict[str, float] = {}

    def wrap(self, extension_point: str, plugin: str, plugin_method: Callable[P, R]) -> Callable[P, R]:
        """Wrap `plugin_method` to record its duration."""

        @functools.wraps(plugin_method)
        def timed_call(*args: P.args, **kwargs: P.kwargs) -> R:
            outer_seconds = self._nested_seconds
            self._nested_seconds = 0.0
            start_time = self._clock()
            try:
                return plugin_method(*args, **kwargs)
            finally:
                elapsed_seconds = self._clock() - start_time
                own_seconds = elapsed_seconds - self._nested_seconds
                self._nested_seconds = outer_seconds + elapsed_seconds
                _get_histogram(self.plugins, (extension_point, plugin)).observe(own_seconds)
                self._attempt_seconds[extension_point] = self._attempt_seconds.get(extension_point, 0.0) + own_seconds

        return timed_call

    def record_attempt(self, profile: str, result: str, seconds: float) -> None:
        """Record a finished attempt, attributing to it all plugin calls since the previous one."""
        _get_histogram(self.attempts, (profile, result)).observe(seconds)
        for extension_point, elapsed_seconds in self._attempt_seconds.items():
            _get_histogram(self.points, (profile, extension_point)).observe(elapsed_seconds)
        self._attempt_seconds.clear()

    def now(self) -> float:
        """Return the current clock time in seconds."""
        return self._clock()


def _get_histogram(
    histograms: dict[tuple[str, str], DurationHistogram], histogram_key: tuple[str, str]
) -> DurationHistogram:
    return histograms.setdefault(histogram_key, DurationHistogram())


def timed_registry(registry: Registry, timings: Timings) -> Registry:
    """Return a registry of subclasses whose calls are timed."""
    return Registry(_timed_plugin_class(plugin, timings) for plugin in registry.values())


def _timed_plugin_class(plugin: type[AnyPlugin], timings: Timings) -> type[AnyPlugin]:
    plugin_name = plugin.spec.name
    class_members = dict[str, Any](__module__=plugin.__module__)
    for method_name, extension_point in _EXTENSION_POINT_BY_METHOD.items():
        implementation = getattr(plugin, method_name)
        if implementation is not getattr(Plugin, method_name):
            class_members[method_name] = timings.wrap(extension_point, plugin_name, implementation)
    if plugin.change is not Plugin.change:
        timed_add = timings.wrap(_ADD_POD, plugin_name, plugin.change)
        timed_remove = timings.wrap(_REMOVE_POD, plugin_name, plugin.change)

        def change(self: AnyPlugin, state: Any, row_state: Any, rows: Any, pods: Any, sign: int) -> None:
            (timed_add if sign > 0 else timed_remove)(self, state, row_state, rows, pods, sign)

        class_members["change"] = change
    return type(plugin.__name__, (plugin,), class_members)
