"""The replicas that a HorizontalPodAutoscaler wants for today's load once it or the requests have changed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import ceil, inf
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads.custom_metrics import (
    changes_custom_target,
    custom_metric_loads,
    shows_all_metrics,
)
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import CPU, pod_requests
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.usage import PodUsage
from kschedctl.objects.workload_autoscalers import (
    AutoscalerMetric,
    HorizontalPodAutoscaler,
    MetricValue,
    ResourceMetric,
)

_DEFAULT_CPU_TARGET: Final = 80
"""What the API server sets for an HPA without metrics."""


class ReplicaDemand(NamedTuple):
    """The replicas before the HPA's bounds, or 0 if it does not scale up, and the resources of unknown load."""

    replicas: int = 0
    unknown_loads: tuple[str, ...] = ()


def replicas_for_requests(
    autoscaler: HorizontalPodAutoscaler,
    running: Sequence[PodSpec],
    new: PodSpec,
    earlier: HorizontalPodAutoscaler | None = None,
) -> ReplicaDemand:
    """Follow upstream GetResourceReplicas for the load in the status.

    Args:
        autoscaler: The autoscaler.
        running: The pods that share the load today.
        new: A pod that replaces them, after admission.
        earlier: The autoscaler before the change, if it existed.
    """
    rules = autoscaler.spec.behavior.scale_up
    if rules.select_policy == "Disabled":
        return ReplicaDemand()
    tolerance = parse_quantity(rules.tolerance).nano / 10**9
    desired = 0
    unknown_loads = []
    earlier = earlier or autoscaler
    is_edited = allows_more_replicas(earlier, autoscaler)
    stricter = _stricter_targets(earlier, autoscaler)
    for metric in _targets(autoscaler):
        old_requests = [_request(spec, metric) for spec in running]
        # A missing request keeps the HPA from scaling, so setting it can start that.
        before = sum(old_requests) if all(old_requests) else 0
        after = _request(new, metric) * len(running)
        is_relative = bool(metric.target.average_utilization)
        has_lower_request = is_relative and not 0 < before <= after
        if not running or (is_relative and not after) or not (has_lower_request or is_edited):
            continue
        usage = _usage(_current_value(earlier, metric), before, len(running))
        if usage is not None:
            current = usage * 100 // after if is_relative else usage // len(running)
            if (ratio := current / _target_amount(metric)) > 1 + tolerance:
                desired = max(desired, ceil(ratio * len(running)))
        elif has_lower_request or metric in stricter:
            unknown_loads.append(metric.name)
    for load in custom_metric_loads(earlier, autoscaler, len(running)) if is_edited and running else ():
        if load.ratio is None and load.is_stricter:
            unknown_loads.append(load.name)
        elif load.ratio is not None and float(load.ratio) > 1 + tolerance:
            desired = max(desired, ceil(load.ratio * len(running)))
    was_at_maximum = earlier.spec.min_replicas < earlier.spec.max_replicas <= len(running)
    if is_edited and was_at_maximum and not _shows_all_loads(earlier):
        unknown_loads.append("metric")
    return ReplicaDemand(desired, tuple(unknown_loads))


def replicas_for_usage(
    autoscaler: HorizontalPodAutoscaler, samples: Sequence[PodUsage], spec: PodSpec, replicas: int
) -> int:
    """Return the count that an HPA scales up to if `replicas` pods of a spec share the sampled usage, or 0."""
    rules = autoscaler.spec.behavior.scale_up
    desired = 0
    for metric in _targets(autoscaler) if rules.select_policy != "Disabled" else ():
        amounts = (pair for sample in samples for pair in sample.amounts(metric.name).items())
        usage = sum(amount for container, amount in amounts if metric.container in ("", container))
        usage *= 1 if metric.name == CPU else 1000  # memory is sampled in bytes
        target = _target_amount(metric) * (_request(spec, metric) / 100 if metric.target.average_utilization else 1)
        if target and usage / replicas / target > 1 + parse_quantity(rules.tolerance).nano / 10**9:
            desired = max(desired, ceil(usage / target))
    return desired


def allows_more_replicas(old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler) -> bool:
    """Return whether an edit of an HPA can make it add pods at the same load."""
    has_new_rules = new.spec.behavior != old.spec.behavior or list(_targets(new)) != list(_targets(old))
    return has_new_rules or changes_custom_target(old, new) or new.spec.max_replicas > old.spec.max_replicas


def _stricter_targets(old: HorizontalPodAutoscaler, new: HorizontalPodAutoscaler) -> list[ResourceMetric]:
    """Return the targets that an edit adds or lowers."""

    def identity(metric: ResourceMetric) -> object:
        return metric.name, metric.container, bool(metric.target.average_utilization)

    old_amounts = {identity(metric): _target_amount(metric) for metric in _targets(old)}
    absent = inf if shows_all_metrics(old) else 0
    return [metric for metric in _targets(new) if _target_amount(metric) < old_amounts.get(identity(metric), absent)]


def _shows_all_loads(autoscaler: HorizontalPodAutoscaler) -> bool:
    """Return whether the status has a value for every metric."""
    values = [_current_value(autoscaler, metric) for metric in _targets(autoscaler)]
    custom_count = sum(load.ratio is not None for load in custom_metric_loads(autoscaler, autoscaler, 1))
    return len(values) + custom_count >= len(autoscaler.spec.metrics) and MetricValue() not in values


def _target_amount(metric: ResourceMetric) -> int:
    """Return a target in percent of the request, or in milli-units for each pod."""
    return metric.target.average_utilization or parse_quantity(metric.target.average_value or 0).milli_value()


def defaulted_metrics(autoscaler: HorizontalPodAutoscaler) -> tuple[AutoscalerMetric, ...]:
    """Return the metrics of an HPA as the API server stores them in autoscaling/v2."""
    return autoscaler.spec.metrics or tuple(AutoscalerMetric(resource=target) for target in _targets(autoscaler))


def _targets(autoscaler: HorizontalPodAutoscaler) -> Iterator[ResourceMetric]:
    spec = autoscaler.spec
    if spec.target_cpu_utilization_percentage or not spec.metrics:
        percentage = spec.target_cpu_utilization_percentage or _DEFAULT_CPU_TARGET
        yield ResourceMetric(name=CPU, target=MetricValue(average_utilization=percentage))
    yield from filter(_target_amount, _resource_metrics(spec.metrics))


def _current_value(autoscaler: HorizontalPodAutoscaler, target: ResourceMetric) -> MetricValue:
    status = autoscaler.status
    for metric in _resource_metrics(status.current_metrics or ()):
        if (metric.name, metric.container) == (target.name, target.container):
            return metric.current
    is_pod_cpu = target.name == CPU and not target.container
    return MetricValue(average_utilization=status.current_cpu_utilization_percentage if is_pod_cpu else None)


def _usage(current: MetricValue, requested: int, pod_count: int) -> int | None:
    """Return the usage of all pods in milli-units. The status rounds both of its figures down."""
    estimates = []
    if current.average_value is not None:
        estimates.append(parse_quantity(current.average_value).milli_value() * pod_count)
    if current.average_utilization is not None and requested:
        estimates.append(ceil(current.average_utilization * requested / 100))
    return max(estimates, default=None)


def _resource_metrics(metrics: Iterable[AutoscalerMetric]) -> Iterator[ResourceMetric]:
    return filter(None, (metric.resource or metric.container_resource for metric in metrics))


def _request(spec: PodSpec, metric: ResourceMetric) -> int:
    """Follow upstream calculateRequests, in milli-units. Return 0 if a container lacks the request."""
    if spec.resources and spec.resources.requests and not metric.container:
        total = pod_requests(spec).get(metric.name)
        return 0 if total is None else total.milli_value()
    sidecars = (container for container in spec.init_containers if container.is_sidecar)
    amounts = [
        (container.resources.limits | container.resources.requests).get(metric.name)
        for container in (*spec.containers, *sidecars)
        if metric.container in ("", container.name)
    ]
    return 0 if None in amounts else sum(parse_quantity(amount or 0).milli_value() for amount in amounts)
