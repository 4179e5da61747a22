"""The VerticalPodAutoscaler's admission controller, which replaces requests with its recommendation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import ceil
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.limit_range import apply_limit_ranges
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import PodDraft, container_requests, format_requests
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, to_resource_units
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.workload_autoscalers import (
    VerticalPodAutoscaler,
    VpaContainerPolicy,
    VpaContainerRecommendation,
)

if TYPE_CHECKING:
    from fractions import Fraction


def vpas_by_target(store: ObjectStore, loaded_store: ObjectStore) -> dict[WorkloadKey, VerticalPodAutoscaler]:
    """Return the active VPA of each workload, the oldest if it has several. An applied VPA keeps its live status."""
    active_vpas: dict[WorkloadKey, VerticalPodAutoscaler] = {}
    vpas = store.all(VerticalPodAutoscaler).values()
    for vpa in sorted(vpas, key=lambda vpa: (vpa.metadata.creation_timestamp or "~", vpa.name)):
        if not _is_off(vpa) or _has_startup_boost(vpa):  # as in GetMatchingVPA
            live_vpa = loaded_store.find(VerticalPodAutoscaler, vpa.name, vpa.namespace) or vpa
            active_vpas.setdefault(vpa_target(vpa), replace(vpa, status=live_vpa.status))
    return active_vpas


def vpa_target(vpa: VerticalPodAutoscaler) -> WorkloadKey:
    """Return the workload that a VPA resizes."""
    return WorkloadKey(vpa.spec.target_ref.kind, vpa.namespace, vpa.spec.target_ref.name)


def _is_off(vpa: VerticalPodAutoscaler) -> bool:
    return vpa.spec.update_policy.update_mode == "Off"


def _has_startup_boost(vpa: VerticalPodAutoscaler) -> bool:
    return bool(
        vpa.spec.startup_boost or any(policy.startup_boost for policy in vpa.spec.resource_policy.container_policies)
    )


def recommendations(vpa: VerticalPodAutoscaler) -> Iterator[tuple[str, str, RawQuantity]]:
    """Yield the container, resource and amount of each request that a VPA sets."""
    for recommendation in () if _is_off(vpa) else vpa.status.recommendation.container_recommendations:
        policy = _container_policy(vpa, recommendation.container_name)
        controlled_resources = (CPU, MEMORY) if policy.controlled_resources is None else policy.controlled_resources
        for resource, amount in recommendation.target.items():
            if policy.mode != "Off" and resource in controlled_resources:
                at_least_minimum = max(amount, policy.min_allowed.get(resource, amount), key=parse_quantity)
                max_allowed = policy.max_allowed.get(resource, "0")  # as in maybeCapToMax, zero means no maximum
                is_capped = ZERO < parse_quantity(max_allowed) < parse_quantity(at_least_minimum)
                yield recommendation.container_name, resource, max_allowed if is_capped else at_least_minimum


def apply_vpa(draft: PodDraft, vpa: VerticalPodAutoscaler, limit_ranges: Sequence[LimitRange]) -> None:
    """Set the recommended requests. The webhook sees the pod after API and LimitRange defaults."""
    original = {
        container.name: container
        for container in apply_limit_ranges(default_pod_spec(draft.spec), limit_ranges).containers
    }
    limit_items = [item for limits in limit_ranges for item in limits.spec.limits if item.type == "Container"]
    resized = dict(original)
    for name, resource, amount in recommendations(_within_pod_limits(vpa, original, limit_ranges)):
        if name not in resized:
            continue
        # A fix for an existing pod must not depend on that pod being recreated with lower requests.
        current_request = resized[name].resources.requests.get(resource, "0")
        if not draft.pod.metadata.creation_timestamp or parse_quantity(current_request) < parse_quantity(amount):
            policy = _container_policy(vpa, name)
            resized[name] = _resize_container(resized[name], resource, amount, policy, limit_items)
    changed_containers = [container for name, container in resized.items() if container != original[name]]
    for container in changed_containers:
        draft.replace_container(container)
    if changed_containers:
        requests_text = ", ".join(
            f"{container.name} ({format_requests(container.resources.requests)})" for container in changed_containers
        )
        draft.note(f"VerticalPodAutoscaler {vpa.name} sets the requests of {requests_text}")
    elif not (vpa.status.recommendation.container_recommendations or _is_off(vpa)):
        draft.note(f"VerticalPodAutoscaler {vpa.name} has no recommendation yet and may change requests later")
    if _has_startup_boost(vpa):
        draft.warn(f"the startupBoost of VerticalPodAutoscaler {vpa.name} is not counted")


def _within_pod_limits(
    vpa: VerticalPodAutoscaler, containers: Mapping[str, Container], limit_ranges: Sequence[LimitRange]
) -> VerticalPodAutoscaler:
    """Follow capProportionallyToPodLimitRange: scale all targets so that their sum obeys the limits of type Pod."""
    items = [item for limits in limit_ranges for item in limits.spec.limits if item.type == "Pod"]
    recommended = {entry.container_name: entry for entry in vpa.status.recommendation.container_recommendations}
    if not (items and recommended):
        return vpa
    # A container without a recommendation is scaled too, from its own requests.
    targets = {
        name: dict(recommended[name].target if name in recommended else container.resources.requests)
        for name, container in containers.items()
    }
    for resource in (CPU, MEMORY):
        amounts = {name: _to_resource_units(resource, target.get(resource, "0")) for name, target in targets.items()}
        total_limit = sum(_proportional_limit(containers[name], resource, amount) for name, amount in amounts.items())
        factor = _pod_scale_factor(items, resource, sum(amounts.values()), total_limit)
        for name, amount in amounts.items():
            if amount and factor != 1:
                scaled = ceil(amount * factor) if factor > 1 else int(amount * factor)
                targets[name][resource] = f"{scaled}m" if resource == CPU else str(scaled)
    entries = tuple(VpaContainerRecommendation(container_name=name, target=target) for name, target in targets.items())
    recommendation = replace(vpa.status.recommendation, container_recommendations=entries)
    return replace(vpa, status=replace(vpa.status, recommendation=recommendation))


def _proportional_limit(container: Container, resource: str, new_request: int) -> int:
    """Return the limit that keeps its ratio to the request, or 0 if the container has none."""
    limit = _to_resource_units(resource, container.resources.limits.get(resource, "0"))
    request = _to_resource_units(resource, container.resources.requests.get(resource, "0")) or limit
    return new_request * limit // request if limit else 0


def _pod_scale_factor(
    items: Sequence[LimitRangeItem], resource: str, total_request: int, total_limit: int
) -> Fraction:
    """Follow applyPodLimitRange, which leaves a pod without limits as it is."""
    from fractions import Fraction  # slow to import

    if not total_limit:
        return Fraction(1)
    minimum = max(_to_resource_units(resource, item.min.get(resource, "0")) for item in items)
    if total_request < minimum:
        return Fraction(minimum, total_request)
    maxima = [_to_resource_units(resource, item.max[resource]) for item in items if resource in item.max]
    return Fraction(min([total_limit, *filter(None, maxima)]), total_limit)


def resized_spec(spec: PodSpec, vpa: VerticalPodAutoscaler, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Return what a VPA makes of a new pod."""
    draft = PodDraft(Pod(spec=spec), "", spec)
    apply_vpa(draft, vpa, limit_ranges)
    return draft.spec


def pending_increases(pod: Pod, vpa: VerticalPodAutoscaler, limit_ranges: Sequence[LimitRange]) -> Iterator[bool]:
    """For each request of a running pod that the updater may raise, yield whether the update is already due.

    It is due below the lower bound. Within the bounds, the updater needs a difference of 10% and an age of 12 hours.
    """
    if vpa.spec.update_policy.update_mode == "Initial":
        return
    draft = PodDraft(pod, "", pod.spec)
    apply_vpa(draft, vpa, limit_ranges)
    recommended = vpa.status.recommendation.container_recommendations
    lower_bounds = {recommendation.container_name: recommendation.lower_bound for recommendation in recommended}
    for old_container, new_container in zip(pod.spec.containers, draft.spec.containers, strict=True):
        for resource, amount in new_container.resources.requests.items():
            current = parse_quantity(container_requests(old_container).get(resource, "0")).nano
            target = parse_quantity(amount).nano
            lower_bound = lower_bounds.get(old_container.name, {}).get(resource)
            is_below_lower_bound = lower_bound is not None and current < parse_quantity(lower_bound).nano
            if current < target and (is_below_lower_bound or current * 11 <= target * 10):
                yield is_below_lower_bound or lower_bound is None


def _container_policy(vpa: VerticalPodAutoscaler, container: str) -> VpaContainerPolicy:
    policies = {policy.container_name: policy for policy in vpa.spec.resource_policy.container_policies}
    return policies.get(container) or policies.get("*") or VpaContainerPolicy()


def _resize_container(
    container: Container,
    resource: str,
    amount: RawQuantity,
    policy: VpaContainerPolicy,
    limit_items: Sequence[LimitRangeItem],
) -> Container:
    """Set a request within the LimitRanges. The limit keeps its ratio to it, or caps it under RequestsOnly."""
    resources = container.resources
    amount = max([amount, *(item.min[resource] for item in limit_items if resource in item.min)], key=parse_quantity)
    limits = dict(resources.limits)
    if resource in limits and policy.controlled_values == "RequestsOnly":
        amount = min(amount, limits[resource], key=parse_quantity)
    elif resource in limits:
        unit_suffix = "m" if resource == CPU else ""
        limit = max(_to_resource_units(resource, limits[resource]), 1)
        request = _to_resource_units(resource, resources.requests.get(resource, "0")) or limit
        max_limits = (item.max[resource] for item in limit_items if resource in item.max)
        request_caps = (_to_resource_units(resource, max_limit) * request // limit for max_limit in max_limits)
        amount = min([amount, *(f"{request_cap}{unit_suffix}" for request_cap in request_caps)], key=parse_quantity)
        if _to_resource_units(resource, amount) != request:
            limits[resource] = f"{_to_resource_units(resource, amount) * limit // request}{unit_suffix}"
    requests = resources.requests | {resource: amount}
    return replace(container, resources=replace(resources, requests=requests, limits=limits))


def _to_resource_units(resource: str, amount: RawQuantity) -> int:
    return to_resource_units(resource, parse_quantity(amount))
