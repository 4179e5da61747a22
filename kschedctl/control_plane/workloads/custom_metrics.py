"""Compare the targets of an HPA's External, Pods and Object metrics with the values in its status.

Upstream replica_calculator.go multiplies the replicas by the ratio of value to target for all three types. Either
figure is a total or an average for each pod, so this module converts both to totals.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from fractions import Fraction
from typing import NamedTuple

from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.workload_autoscalers import AutoscalerMetric, CustomMetric, HorizontalPodAutoscaler, MetricValue


class MetricLoad(NamedTuple):
    """A metric's recorded value divided by its target, which is None without a value.

    `is_stricter` says whether the metric is new, or has a lower target than before.
    """

    name: str
    ratio: Fraction | None
    is_stricter: bool


def custom_metric_loads(
    old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler, pod_count: int
) -> Iterator[MetricLoad]:
    """Yield the load of each metric that an HPA has after a change. The status has none for a new one."""
    for added in _added_metrics(old, new):
        yield MetricLoad(added.metric.name, None, is_stricter=True)
    for metric_type, before, after in _kept_metrics(old, new):
        if target := _total(after.target, pod_count):
            recorded = _find(old.status.current_metrics or (), metric_type, after)
            value = _total(recorded.current, pod_count) if recorded else None
            ratio = None if value is None else Fraction(value, target)
            yield MetricLoad(after.metric.name, ratio, target < (_total(before.target, pod_count) or 0))


def changes_custom_target(old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler) -> bool:
    """Return whether an edit adds a metric, or changes the amount of a target or whether that is an average."""
    for _, before, after in _kept_metrics(old, new):
        changes_type = (before.target.average_value is None) != (after.target.average_value is None)
        if changes_type or _total(before.target, 1) != _total(after.target, 1):
            return True
    return bool(_added_metrics(old, new))


def shows_all_metrics(autoscaler: HorizontalPodAutoscaler) -> bool:
    """Return whether the input has an HPA's metrics. Older snapshots keep none, or empty entries for some types."""
    spec = autoscaler.spec
    has_entries = bool(spec.metrics or spec.target_cpu_utilization_percentage) or autoscaler.metadata.is_handwritten
    return has_entries and AutoscalerMetric() not in spec.metrics


def _added_metrics(old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler) -> list[CustomMetric]:
    def series(metric_type: str, source: CustomMetric) -> object:
        return metric_type, source.metric, source.described_object

    if not shows_all_metrics(old):
        return []
    old_series = [series(*entry) for entry in _custom_metrics(old.spec.metrics)]
    return [
        source
        for metric_type, source in _custom_metrics(new.spec.metrics)
        if series(metric_type, source) not in old_series
    ]


def _kept_metrics(
    old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler
) -> Iterator[tuple[str, CustomMetric, CustomMetric]]:
    """Yield the type and both versions of each metric that an edit keeps."""
    for metric_type, after in _custom_metrics(new.spec.metrics):
        if before := _find(old.spec.metrics, metric_type, after):
            yield metric_type, before, after


def _custom_metrics(entries: Iterable[AutoscalerMetric]) -> Iterator[tuple[str, CustomMetric]]:
    for entry in entries:
        for metric_type, source in (("External", entry.external), ("Pods", entry.pods), ("Object", entry.object)):
            if source is not None:
                yield metric_type, source


def _find(entries: Iterable[AutoscalerMetric], wanted_type: str, wanted: CustomMetric) -> CustomMetric | None:
    """Return the only entry for the same time series. A status may omit the described object."""
    matches = []
    for metric_type, source in _custom_metrics(entries):
        is_same_object = not source.described_object.name or source.described_object == wanted.described_object
        if metric_type == wanted_type and source.metric == wanted.metric and is_same_object:
            matches.append(source)
    return matches[0] if len(matches) == 1 else None


def _total(amount: MetricValue, pod_count: int) -> int | None:
    """Return a target or a value for all pods together, in milli-units."""
    if amount.average_value is not None:
        return parse_quantity(amount.average_value).milli_value() * pod_count
    return None if amount.value is None else parse_quantity(amount.value).milli_value()
