"""The VerticalPodAutoscaler's admission controller, which replaces requests with its recommendation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.limit_range import apply_limit_ranges
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import CPU, MEMORY
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler, VpaContainerPolicy
from kschedctl.scheduler.cache.mutation.pod_draft import PodDraft, container_requests, format_requests
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.workloads import WorkloadKey


def vpas_by_target(store: ObjectStore, loaded: ObjectStore) -> dict[WorkloadKey, VerticalPodAutoscaler]:
    """Return the active VPA of each workload, the oldest if it has several. An applied VPA keeps its live status."""
    active: dict[WorkloadKey, VerticalPodAutoscaler] = {}
    vpas = store.all(VerticalPodAutoscaler).values()
    for vpa in sorted(vpas, key=lambda vpa: (vpa.metadata.creation_timestamp or "~", vpa.name)):
        if vpa.spec.update_policy.update_mode != "Off":
            live, target = (
                loaded.find(VerticalPodAutoscaler, vpa.name, vpa.namespace) or vpa,
                vpa.spec.target_ref,
            )
            active.setdefault(
                WorkloadKey(target.kind, vpa.namespace, target.name), replace(vpa, status=live.status)
            )
    return active


def recommendations(vpa: VerticalPodAutoscaler) -> Iterator[tuple[str, str, RawQuantity]]:
    """Yield the container, resource and amount of each request that a VPA sets."""
    for entry in vpa.status.recommendation.container_recommendations:
        policy = _container_policy(vpa, entry.container_name)
        controlled = (CPU, MEMORY) if policy.controlled_resources is None else policy.controlled_resources
        for resource, amount in entry.target.items():
            if policy.mode != "Off" and resource in controlled:
                at_least_minimum = max(amount, policy.min_allowed.get(resource, amount), key=parse_quantity)
                maximum = policy.max_allowed.get(resource, "0")  # as in maybeCapToMax, zero means no maximum
                yield (
                    entry.container_name,
                    resource,
                    maximum
                    if ZERO < parse_quantity(maximum) < parse_quantity(at_least_minimum)
                    else at_least_minimum,
                )


def apply_vpa(draft: PodDraft, vpa: VerticalPodAutoscaler, ranges: Sequence[LimitRange]) -> None:
    """Set the recommended requests. The webhook sees the pod after API and LimitRange defaults."""
    original = {c.name: c for c in apply_limit_ranges(default_pod_spec(draft.spec), ranges).containers}
    limit_items = [item for limits in ranges for item in limits.spec.limits if item.type == "Container"]
    updated = dict(original)
    for name, resource, amount in recommendations(vpa):
        if name not in updated:
            continue
        # A fix for an existing pod must not depend on that pod being recreated with lower requests.
        current = updated[name].resources.requests.get(resource, "0")
        if not draft.pod.metadata.creation_timestamp or parse_quantity(current) < parse_quantity(amount):
            updated[name] = _resize_container(
                updated[name], resource, amount, _container_policy(vpa, name), limit_items
            )
    changed = [container for name, container in updated.items() if container != original[name]]
    for container in changed:
        draft.replace_container(container)
    if changed:
        sizes = ", ".join(f"{c.name} ({format_requests(c.resources.requests)})" for c in changed)
        draft.note(f"VerticalPodAutoscaler {vpa.name} sets the requests of {sizes}")
    elif not vpa.status.recommendation.container_recommendations:
        draft.note(
            f"VerticalPodAutoscaler {vpa.name} has no recommendation yet and may change requests later"
        )
    if vpa.spec.startup_boost or any(p.startup_boost for p in vpa.spec.resource_policy.container_policies):
        draft.warn(f"the startupBoost of VerticalPodAutoscaler {vpa.name} is not counted")


def pending_increases(pod: Pod, vpa: VerticalPodAutoscaler, ranges: Sequence[LimitRange]) -> Iterator[bool]:
    """For each request of a running pod that the updater may raise, yield whether the update is already due.

    It is due below the lower bound. Within the bounds, the updater needs a difference of 10% and an age of 12 hours.
    """
    if vpa.spec.update_policy.update_mode == "Initial":
        return
    draft = PodDraft(pod, "", pod.spec)
    apply_vpa(draft, vpa, ranges)
    bounds = {e.container_name: e.lower_bound for e in vpa.status.recommendation.container_recommendations}
    for old, new in zip(pod.spec.containers, draft.spec.containers, strict=True):
        for resource, amount in new.resources.requests.items():
            current, target = (
                parse_quantity(container_requests(old).get(resource, "0")).nano,
                parse_quantity(amount).nano,
            )
            lower = bounds.get(old.name, {}).get(resource)
            is_below = lower is not None and current < parse_quantity(lower).nano
            if current < target and (is_below or current * 11 <= target * 10):
                yield is_below or lower is None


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
    amount = max(
        [amount, *(item.min[resource] for item in limit_items if resource in item.min)], key=parse_quantity
    )
    limits = dict(resources.limits)
    if resource in limits and policy.controlled_values == "RequestsOnly":
        amount = min(amount, limits[resource], key=parse_quantity)
    elif resource in limits:
        suffix = "m" if resource == CPU else ""
        limit = max(_units(resource, limits[resource]), 1)
        request = _units(resource, resources.requests.get(resource, "0")) or limit
        caps = (
            _units(resource, item.max[resource]) * request // limit
            for item in limit_items
            if resource in item.max
        )
        amount = min([amount, *(f"{cap}{suffix}" for cap in caps)], key=parse_quantity)
        if _units(resource, amount) != request:
            limits[resource] = f"{_units(resource, amount) * limit // request}{suffix}"
    return replace(
        container,
        resources=replace(resources, requests=resources.requests | {resource: amount}, limits=limits),
    )


def _units(resource: str, amount: RawQuantity) -> int:
    return parse_quantity(amount).milli_value() if resource == CPU else parse_quantity(amount).value()
