"""The HPA that KEDA generates for a ScaledObject, before and after an edit of its triggers.

A cpu or memory trigger becomes a Resource metric. Any other becomes an External metric whose name starts with the
trigger's position, such as `s0-prometheus`. The status of the live HPA has the load of each.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.digests.field_digests import trigger_path
from kschedctl.objects.workload_autoscalers import (
    AutoscalerMetric,
    CustomMetric,
    HorizontalPodAutoscaler,
    HorizontalPodAutoscalerSpec,
    KedaTrigger,
    MetricIdentifier,
    MetricValue,
    ResourceMetric,
    ScaledObject,
)

_RESOURCE_TRIGGERS: Final = ("cpu", "memory")


def generated_hpa_versions(
    old: ScaledObject, new: ScaledObject, live: HorizontalPodAutoscaler | None
) -> tuple[HorizontalPodAutoscaler, HorizontalPodAutoscaler] | None:
    """Return the HPA for both versions of a ScaledObject, or None if the input shows no edit that concerns it."""
    live = live or HorizontalPodAutoscaler()
    live_sources = {label: _live_source(live, index) for index, label, _ in _load_triggers(old)}

    def generated_hpa(scaler: ScaledObject, sources: Mapping[str, CustomMetric | None]) -> HorizontalPodAutoscaler:
        metrics = tuple(
            _metric(trigger, sources.get(label) or CustomMetric(MetricIdentifier(label)))
            for _, label, trigger in _load_triggers(scaler)
        )
        spec = replace(
            live.spec,
            min_replicas=max(scaler.spec.min_replica_count, 1),
            max_replicas=scaler.spec.maximum,
            metrics=metrics,
            target_cpu_utilization_percentage=None,
        )
        return HorizontalPodAutoscaler(spec=spec, status=live.status)

    before = generated_hpa(old, live_sources)
    # Without its threshold, an edited trigger is as unknown as a new one.
    unread = {label: CustomMetric(MetricIdentifier(f"edited {label}")) for label in _unread_edits(old, new)}
    after = generated_hpa(new, live_sources | unread)
    # A ScaledObject must have a trigger, but older snapshots keep none with its type.
    has_triggers = any(trigger.type for trigger in old.spec.triggers)
    return (before, after) if has_triggers and after.spec.metrics and before != after else None


def _load_triggers(scaler: ScaledObject) -> Iterator[tuple[int, str, KedaTrigger]]:
    """Yield the triggers that follow a load, with their position and a label that survives a change of order."""
    counts: Counter[str] = Counter()
    for index, trigger in enumerate(scaler.spec.triggers):
        counts[trigger.type] += 1
        if trigger.type != "cron":
            yield index, f"{trigger.type} {counts[trigger.type]}", trigger


def _unread_edits(old: ScaledObject, new: ScaledObject) -> Iterator[str]:
    """Yield the label of each trigger whose amounts have changed, and whose new threshold is not known."""
    has_digests = None not in (old.metadata.kschedctl_digests, new.metadata.kschedctl_digests)

    def settings(scaler: ScaledObject, index: int) -> object:
        trigger = scaler.spec.triggers[index]
        digest = has_digests and (scaler.metadata.kschedctl_digests or {}).get(trigger_path(index))
        return trigger.metadata.thresholds, trigger.metric_type or "AverageValue", digest

    old_settings = {label: settings(old, index) for index, label, _ in _load_triggers(old)}
    for index, label, trigger in _load_triggers(new):
        if _target(trigger) is None and settings(new, index) != old_settings.get(label):
            yield label


def has_uncompared_amounts(old: ScaledObject, new: ScaledObject) -> bool:
    """Return whether a trigger's threshold shows only in its digest, which the old version lacks."""
    digests = new.metadata.kschedctl_digests or {}
    return old.metadata.kschedctl_digests is None and any(
        _target(trigger) is None and trigger_path(index) in digests for index, _, trigger in _load_triggers(new)
    )


def _live_source(live: HorizontalPodAutoscaler, index: int) -> CustomMetric | None:
    sources = filter(None, (metric.external for metric in live.spec.metrics))
    return next((source for source in sources if source.metric.name.startswith(f"s{index}-")), None)


def resource_hpa(scaled_object: ScaledObject) -> HorizontalPodAutoscaler | None:
    """Return the HPA for the cpu and memory triggers of a ScaledObject, if it has any."""
    triggers = (trigger for trigger in scaled_object.spec.triggers if trigger.type in _RESOURCE_TRIGGERS)
    metrics = tuple(_metric(trigger, CustomMetric()) for trigger in triggers)
    return HorizontalPodAutoscaler(spec=HorizontalPodAutoscalerSpec(metrics=metrics)) if metrics else None


def _metric(trigger: KedaTrigger, source: CustomMetric) -> AutoscalerMetric:
    """Return a trigger's metric. If its threshold is a default or is not read, that of `source` stays."""
    target = _target(trigger)
    if trigger.type not in _RESOURCE_TRIGGERS:
        return AutoscalerMetric(external=replace(source, target=target or source.target))
    metric = ResourceMetric(trigger.type, trigger.metadata.container_name, target or MetricValue())
    return AutoscalerMetric(container_resource=metric) if metric.container else AutoscalerMetric(resource=metric)


def _target(trigger: KedaTrigger) -> MetricValue | None:
    threshold = next(iter(trigger.metadata.thresholds.values()), None)
    if threshold is None:
        return None
    if trigger.metric_type == "Utilization":
        return MetricValue(average_utilization=int(threshold)) if threshold.isdecimal() else None
    return MetricValue(value=threshold) if trigger.metric_type == "Value" else MetricValue(average_value=threshold)
