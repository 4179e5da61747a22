"""Render plugin timings as a table, or as Prometheus text with kube-scheduler's metric names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Final

from kschedctl.control_plane.scheduler.framework.timings import BUCKET_BOUNDS, DurationHistogram, Timings
from kschedctl.objects.grouping import group_pairs

_PLUGIN_METRIC: Final = "scheduler_plugin_execution_duration_seconds"
_EXTENSION_POINT_METRIC: Final = "scheduler_framework_extension_point_duration_seconds"
_ATTEMPT_DURATION_METRIC: Final = "scheduler_scheduling_attempt_duration_seconds"
_ATTEMPTS_METRIC: Final = "scheduler_schedule_attempts_total"
_PENDING_METRIC: Final = "scheduler_pending_pods"
_MIN_SHARE_FOR_ROW: Final = 0.01
"""The smallest share of the total time for which a plugin gets its own row."""


def timings_lines(timings: Timings) -> list[str]:
    """Tabulate extension points and plugins, slowest first, followed by the attempts."""
    if not timings.plugins:
        return ["no scheduling attempts, so no plugin ran"]
    total_seconds = sum(series.total for series in timings.attempts.values())
    slowest_first = sorted(timings.plugins.items(), key=lambda item: -item[1].total)
    plugins_by_point = group_pairs((point, (plugin, series)) for (point, plugin), series in slowest_first)
    rows: list[tuple[str, ...]] = [("", "calls", "total", "each", "share")]
    for extension_point, plugins in sorted(plugins_by_point.items(), key=lambda item: -_sum_series(item[1]).total):
        rows.append(_timing_row(extension_point, _sum_series(plugins), total_seconds))
        slow_plugins = [
            (plugin, series) for plugin, series in plugins if series.total >= _MIN_SHARE_FOR_ROW * total_seconds
        ]
        rows += [_timing_row(f"  {plugin}", series, total_seconds) for plugin, series in slow_plugins]
        if fast_plugins := plugins[len(slow_plugins) :]:
            title = f"{len(fast_plugins)} others" if len(fast_plugins) > 1 else fast_plugins[0][0]
            rows.append(_timing_row(f"  {title}", _sum_series(fast_plugins), total_seconds))
    lines = list(_align_rows(rows))
    lines += [
        f"{series.count} {result} by profile {profile}, {_format_duration(series.total / series.count)} each"
        for (profile, result), series in sorted(timings.attempts.items())
    ]
    plugin_seconds = sum(series.total for series in timings.plugins.values())
    lines.append(
        f"attempts took {_format_duration(total_seconds)}, {_format_duration(plugin_seconds)} of that in plugins"
    )
    if timings.pending:
        queue_counts = ", ".join(f"{count} {queue}" for queue, count in timings.pending.items())
        lines.append(f"left in the queue: {queue_counts}")
    return lines


def _sum_series(plugins: Sequence[tuple[str, DurationHistogram]]) -> DurationHistogram:
    return DurationHistogram(sum(series.count for _, series in plugins), sum(series.total for _, series in plugins))


def _timing_row(title: str, series: DurationHistogram, total_seconds: float) -> tuple[str, ...]:
    share = f"{100 * series.total / total_seconds:.0f}%" if total_seconds else ""
    mean_seconds = series.total / series.count
    return title, str(series.count), _format_duration(series.total), _format_duration(mean_seconds), share


def metrics_text(timings: Timings) -> str:
    """Render the Prometheus text format."""
    plugins = [
        ({"extension_point": point, "plugin": plugin}, series) for (point, plugin), series in timings.plugins.items()
    ]
    points = [
        ({"extension_point": point, "profile": profile}, series) for (profile, point), series in timings.points.items()
    ]
    attempts = [
        ({"profile": profile, "result": result}, series) for (profile, result), series in timings.attempts.items()
    ]
    lines = [
        *_histogram(_PLUGIN_METRIC, "Duration of one plugin call, across all nodes.", plugins),
        *_histogram(_EXTENSION_POINT_METRIC, "Duration of all plugins at an extension point in one attempt.", points),
        *_histogram(_ATTEMPT_DURATION_METRIC, "Duration of one scheduling attempt.", attempts),
        *_metric_header(_ATTEMPTS_METRIC, "Number of attempts to schedule pods.", "counter"),
        *(
            f"{_ATTEMPTS_METRIC}{_format_labels(labels)} {series.count}"
            for labels, series in _sorted_by_labels(attempts)
        ),
    ]
    if timings.pending:
        lines += _metric_header(_PENDING_METRIC, "Number of pods still pending at the end, by queue.", "gauge")
        lines += [
            f"{_PENDING_METRIC}{_format_labels({'queue': queue})} {count}" for queue, count in timings.pending.items()
        ]
    return "\n".join(lines) + "\n"


LabeledSeries = tuple[dict[str, str], DurationHistogram]


def _sorted_by_labels(labeled_series: Iterable[LabeledSeries]) -> list[LabeledSeries]:
    return sorted(labeled_series, key=lambda item: tuple(item[0].values()))


def _histogram(name: str, help_text: str, labeled_series: Iterable[LabeledSeries]) -> Iterator[str]:
    yield from _metric_header(name, help_text, "histogram")
    for labels, series in _sorted_by_labels(labeled_series):
        for bucket_bound, cumulative_count in zip(BUCKET_BOUNDS, accumulate(series.buckets), strict=True):
            yield f"{name}_bucket{_format_labels({**labels, 'le': f'{bucket_bound:g}'})} {cumulative_count}"
        yield f"{name}_bucket{_format_labels({**labels, 'le': '+Inf'})} {series.count}"
        yield f"{name}_sum{_format_labels(labels)} {series.total:.9g}"
        yield f"{name}_count{_format_labels(labels)} {series.count}"


def _metric_header(name: str, help_text: str, kind: str) -> list[str]:
    return [f"# HELP {name} {help_text}", f"# TYPE {name} {kind}"]


def _format_labels(labels: Mapping[str, str]) -> str:
    label_pairs = (f'{name}="{_escape_label_value(value)}"' for name, value in labels.items())
    return "{" + ",".join(label_pairs) + "}"


def _escape_label_value(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _format_duration(seconds: float) -> str:
    for unit_seconds, unit in ((1.0, "s"), (1e-3, "ms")):
        if seconds >= unit_seconds:
            return f"{seconds / unit_seconds:.3g} {unit}"
    return f"{seconds / 1e-6:.0f} µs"


def _align_rows(rows: Sequence[Sequence[str]]) -> Iterator[str]:
    """Align rows in columns. All but the first are right-aligned."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row_title, *number_cells in rows:
        cells = [cell.rjust(width) for cell, width in zip(number_cells, widths[1:], strict=True)]
        yield "  ".join([row_title.ljust(widths[0]), *cells]).rstrip()
