"""Render plugin timings as a table, or as Prometheus text with kube-scheduler's metric names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kschedctl.scheduler.framework.timings import BUCKET_BOUNDS, DurationHistogram, Timings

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
    by_point: dict[str, list[tuple[str, DurationHistogram]]] = {}
    for (point, plugin), series in sorted(timings.plugins.items(), key=lambda item: -item[1].total):
        by_point.setdefault(point, []).append((plugin, series))
    rows: list[tuple[str, ...]] = [("", "calls", "total", "each", "share")]
    for point, plugins in sorted(by_point.items(), key=lambda item: -_sum_series(item[1]).total):
        rows.append(_row(point, _sum_series(plugins), total_seconds))
        slow = [
            (plugin, series)
            for plugin, series in plugins
            if series.total >= _MIN_SHARE_FOR_ROW * total_seconds
        ]
        rows += [_row(f"  {plugin}", series, total_seconds) for plugin, series in slow]
        if rest := plugins[len(slow) :]:
            rows.append(
                _row(
                    f"  {len(rest)} others" if len(rest) > 1 else f"  {rest[0][0]}",
                    _sum_series(rest),
                    total_seconds,
                )
            )
    lines = list(_aligned(rows))
    lines += [
        f"{series.count} {result} by profile {profile}, {_format_duration(series.total / series.count)} each"
        for (profile, result), series in sorted(timings.attempts.items())
    ]
    in_plugins = sum(series.total for series in timings.plugins.values())
    lines.append(
        f"attempts took {_format_duration(total_seconds)}, {_format_duration(in_plugins)} of that in plugins"
    )
    if timings.pending:
        queue_counts = ", ".join(f"{count} {queue}" for queue, count in timings.pending.items())
        lines.append(f"left in the queue: {queue_counts}")
    return lines


def _sum_series(plugins: Sequence[tuple[str, DurationHistogram]]) -> DurationHistogram:
    return DurationHistogram(sum(s.count for _, s in plugins), sum(s.total for _, s in plugins))


def _row(title: str, series: DurationHistogram, total_seconds: float) -> tuple[str, ...]:
    share = f"{100 * series.total / total_seconds:.0f}%" if total_seconds else ""
    return (
        title,
        str(series.count),
        _format_duration(series.total),
        _format_duration(series.total / series.count),
        share,
    )


def metrics_text(timings: Timings) -> str:
    """Render the Prometheus text format."""
    plugins = [
        ({"extension_point": point, "plugin": plugin}, series)
        for (point, plugin), series in timings.plugins.items()
    ]
    points = [
        ({"extension_point": point, "profile": profile}, series)
        for (profile, point), series in timings.points.items()
    ]
    attempts = [
        ({"profile": profile, "result": result}, series)
        for (profile, result), series in timings.attempts.items()
    ]
    lines = [
        *_histogram(_PLUGIN_METRIC, "Duration of one plugin call, across all nodes.", plugins),
        *_histogram(
            _EXTENSION_POINT_METRIC, "Duration of all plugins at an extension point in one attempt.", points
        ),
        *_histogram(_ATTEMPT_DURATION_METRIC, "Duration of one scheduling attempt.", attempts),
        *_metric_header(_ATTEMPTS_METRIC, "Number of attempts to schedule pods.", "counter"),
        *(f"{_ATTEMPTS_METRIC}{_labels(labels)} {series.count}" for labels, series in _sorted(attempts)),
    ]
    if timings.pending:
        lines += _metric_header(
            _PENDING_METRIC, "Number of pods still pending at the end, by queue.", "gauge"
        )
        lines += [
            f"{_PENDING_METRIC}{_labels({'queue': queue})} {count}"
            for queue, count in timings.pending.items()
        ]
    return "\n".join(lines) + "\n"


LabeledSeries = tuple[dict[str, str], DurationHistogram]


def _sorted(labeled_series: Iterable[LabeledSeries]) -> list[LabeledSeries]:
    return sorted(labeled_series, key=lambda item: tuple(item[0].values()))


def _histogram(name: str, help_text: str, labeled_series: Iterable[LabeledSeries]) -> Iterator[str]:
    yield from _metric_header(name, help_text, "histogram")
    for labels, series in _sorted(labeled_series):
        cumulative = 0
        for bound, count in zip(BUCKET_BOUNDS, series.buckets, strict=True):
            cumulative += count
            yield f"{name}_bucket{_labels({**labels, 'le': f'{bound:g}'})} {cumulative}"
        yield f"{name}_bucket{_labels({**labels, 'le': '+Inf'})} {series.count}"
        yield f"{name}_sum{_labels(labels)} {series.total:.9g}"
        yield f"{name}_count{_labels(labels)} {series.count}"


def _metric_header(name: str, help_text: str, kind: str) -> list[str]:
    return [f"# HELP {name} {help_text}", f"# TYPE {name} {kind}"]


def _labels(labels: Mapping[str, str]) -> str:
    shown = (f'{name}="{_escaped(value)}"' for name, value in labels.items())
    return "{" + ",".join(shown) + "}"


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _format_duration(seconds: float) -> str:
    for size, unit in ((1.0, "s"), (1e-3, "ms")):
        if seconds >= size:
            return f"{seconds / size:.3g} {unit}"
    return f"{seconds / 1e-6:.0f} µs"


def _aligned(rows: Sequence[Sequence[str]]) -> Iterator[str]:
    """Align rows in columns. All but the first are right-aligned."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for first, *numbers in rows:
        cells = [cell.rjust(width) for cell, width in zip(numbers, widths[1:], strict=True)]
        yield "  ".join([first.ljust(widths[0]), *cells]).rstrip()
