"""The replicas that a HorizontalPodAutoscaler wants for today's load once the requests are lower."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import ceil
from typing import Final, NamedTuple

from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import CPU, pod_requests
from kschedctl.objects.quantity import parse_quantity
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
    autoscaler: HorizontalPodAutoscaler, running: Sequence[PodSpec], new: PodSpec
) -> ReplicaDemand:
    """Follow upstream GetResourceReplicas for the load in the status.

    Args:
        autoscaler: The autoscaler.
        running: The pods that share the load today.
        new: A pod that replaces them, after admission.
    """
    rules = autoscaler.spec.behavior.scale_up
    if rules.select_policy == "Disabled":
        return ReplicaDemand()
    tolerance = parse_quantity(rules.tolerance).nano / 10**9
    desired = 0
    unknown_loads = []
    for metric, target in _utilization_targets(autoscaler):
        old_requests = [_request(spec, metric) for spec in running]
        # A missing request keeps the HPA from scaling, so setting it can start that.
        before = sum(old_requests) if all(old_requests) else 0
        after = _request(new, metric) * len(running)
        if not after or 0 < before <= after:
            continue
        usage = _usage(_current_value(autoscaler, metric), before, len(running))
        if usage is None:
            unknown_loads.append(metric.name)
        elif (ratio := usage * 100 // after / target) > 1 + tolerance:
            desired = max(desired, ceil(ratio * len(running)))
    return ReplicaDemand(desired, tuple(unknown_loads))


def _utilization_targets(autoscaler: HorizontalPodAutoscaler) -> Iterator[tuple[ResourceMetric, int]]:
    spec = autoscaler.spec
    if spec.target_cpu_utilization_percentage or not spec.metrics:
        yield ResourceMetric(name=CPU), spec.target_cpu_utilization_percentage or _DEFAULT_CPU_TARGET
    for metric in _resource_metrics(spec.metrics):
        if metric.target.average_utilization:
            yield metric, metric.target.average_utilization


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
