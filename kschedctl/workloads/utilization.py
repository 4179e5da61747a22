"""The replicas that a HorizontalPodAutoscaler wants for today's load once the requests are lower."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from fractions import Fraction
from math import ceil

from kschedctl.objects.pod import PodSpec
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.workload_autoscalers import AutoscalerMetric, HorizontalPodAutoscaler, ResourceMetric


def replicas_for_requests(
    autoscaler: HorizontalPodAutoscaler, replicas: int, running: PodSpec, old: PodSpec, new: PodSpec
) -> int:
    """Follow upstream GetResourceReplicas for the load in the status. Return 0 if there is no reason to scale up.

    Args:
        autoscaler: The autoscaler.
        replicas: The pods that share the load today.
        running: One of them, with its injected sidecars.
        old: The template that it was made from.
        new: The new template.
    """
    rules = autoscaler.spec.behavior.scale_up
    if rules.select_policy == "Disabled":
        return 0
    tolerance = Fraction(parse_quantity(rules.tolerance).nano, 10**9)
    utilizations = {
        (metric.name, metric.container): metric.current.average_utilization
        for metric in _resource_metrics(autoscaler.status.current_metrics or ())
    }
    desired = 0
    for metric in _resource_metrics(autoscaler.spec.metrics):
        target = metric.target.average_utilization
        utilization = utilizations.get((metric.name, metric.container))
        current = _requests(running, metric)
        written = _requests(old, metric)
        # If a VPA or a webhook has replaced a request, the template has no say.
        if not (target and utilization) or any(current.get(name) != amount for name, amount in written.items()):
            continue
        before = sum(current.values())
        kept = {name: amount for name, amount in current.items() if name not in written}
        after = sum((kept | _requests(new, metric)).values())
        if 0 < after < before and (ratio := Fraction(utilization * before // after, target)) > 1 + tolerance:
            desired = max(desired, ceil(ratio * replicas))
    return desired


def _resource_metrics(metrics: Iterable[AutoscalerMetric]) -> Iterator[ResourceMetric]:
    return filter(None, (metric.resource or metric.container_resource for metric in metrics))


def _requests(spec: PodSpec, metric: ResourceMetric) -> dict[str, int]:
    sidecars = (container for container in spec.init_containers if container.restart_policy == "Always")
    return {
        container.name: parse_quantity(amount).nano
        for container in (*spec.containers, *sidecars)
        if metric.container in ("", container.name)
        if (amount := (container.resources.limits | container.resources.requests).get(metric.name))
    }
