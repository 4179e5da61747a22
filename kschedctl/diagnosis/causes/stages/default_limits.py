"""Find the defaults of a LimitRange that a quota charges, and an explicit limit that fits instead.

For example, a new sidecar sets no resources, and so is charged the default of 4Gi. The workload's owner usually cannot
raise the quota, but can give the sidecar a limit of its own.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.limit_range import (
    apply_limit_ranges,
    container_defaults,
    limit_range_violations,
)
from kschedctl.control_plane.workloads import Workload
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.causes.stages.quota_demand import QuotaDemand, limits_exceeded_at_peak
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import container_limits, container_requests, container_totals
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.session import Session


class ChargedDefault(NamedTuple):
    """An amount that a LimitRange gives to some containers, by their names."""

    limit_range: LimitRange
    containers: list[str]
    amount: str


def charged_default(quota_entry: str, spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> ChargedDefault | None:
    """Return what admission adds to a pod under one entry of a quota. An init container counts if it raises that."""
    resource = quota_entry.removeprefix("limits.").removeprefix("requests.")
    is_limit = quota_entry.startswith("limits.")
    if (default := container_defaults(limit_ranges, "limits" if is_limit else "requests").get(resource)) is None:
        return None
    amounts_of = container_limits if is_limit else container_requests
    admitted = apply_limit_ranges(spec, limit_ranges)
    without_init = replace(admitted, init_containers=spec.init_containers)
    totals = [container_totals(each, amounts_of).get(resource) for each in (admitted, without_init)]
    names = [
        own.name
        for own in (spec.containers if totals[0] == totals[1] else spec.all_containers)
        if resource not in own.resources.limits and (is_limit or resource not in own.resources.requests)
    ]
    return ChargedDefault(default.limit_range, names, str(default.amount)) if names else None


def containers_phrase(names: Sequence[str], spec: PodSpec) -> str:
    """Name some containers of a pod, as the recipients of one amount each."""
    noun = "init container" if {each.name for each in spec.init_containers}.issuperset(names) else "container"
    return f"each of {noun}s {format_names(names)}" if len(names) > 1 else f"{noun} {names[0]}"


class ExplicitLimit(NamedTuple):
    """A limit for each of some admitted `containers`. The `advised` one also leaves quota for the next rollout."""

    resource: str
    containers: Sequence[Container]
    highest: str
    advised: str


def explicit_limit(workload: Workload, demand: QuotaDemand, session: Session) -> ExplicitLimit | None:
    """Return a limit with which the quotas admit all new pods, or None if no limit on one resource does."""
    entries = {shortage.name for _, shortage in limits_exceeded_at_peak([demand], session)}
    if entries not in ({"limits.memory"}, {"limits.cpu"}):
        return None
    resource = entries.pop().removeprefix("limits.")
    unset_names = {
        own.name for own in pod_template(workload).spec.all_containers if resource not in own.resources.limits
    }
    defaulted = [
        container
        for container in demand.new_pod.spec.all_containers
        if container.name in unset_names and resource in container.resources.limits
    ]
    highest = _highest_limit(resource, defaulted, demand, session) if defaulted else None
    if highest is None:
        return None
    # The highest limit uses up the quota, so the next rollout could not create its surge pod.
    with_surge_pod = replace(demand, new_pod_count=demand.new_pod_count + 1, max_unavailable=1)
    with_headroom = None if demand.max_unavailable else _highest_limit(resource, defaulted, with_surge_pod, session)
    return ExplicitLimit(resource, defaulted, highest, with_headroom or highest)


def explicit_limit_advice(workload: Workload, demand: QuotaDemand, session: Session) -> str:
    """Word the `explicit_limit`, for a report without a search. Only the search's tested step has a command."""
    if (explicit := explicit_limit(workload, demand, session)) is None:
        return ""
    resource, defaulted, highest, limit = explicit
    containers = containers_phrase([container.name for container in defaulted], demand.new_pod.spec)
    advice = f"Set a {resource} limit of at most {highest} on {containers}, if that covers its peak usage"
    if limit != highest:
        advice += f"; {limit} leaves quota for the next rollout"
    return advice


def _highest_limit(
    resource: str, containers: Sequence[Container], demand: QuotaDemand, session: Session
) -> str | None:
    """Return the highest limit for each of `containers` at which a demand that exceeds a quota fits, or None."""
    unit = "m" if resource == "cpu" else "Mi"
    default = max(parse_quantity(container.resources.limits[resource]) for container in containers)

    def pod_with(amount: int) -> AdmittedPod:
        def with_limit(container: Container) -> Container:
            limits = {**container.resources.limits, resource: f"{amount}{unit}"}
            return replace(container, resources=replace(container.resources, limits=limits))

        spec = demand.new_pod.spec.map_containers(lambda each: with_limit(each) if each in containers else each)
        return replace(demand.new_pod, spec=spec)

    def exceeds_quota(amount: int) -> bool:
        return any(limits_exceeded_at_peak([replace(demand, new_pod=pod_with(amount))], session))

    amounts = range(1, default.nano // parse_quantity(f"1{unit}").nano + 1)
    if not (amount := bisect_left(amounts, True, key=exceeds_quota)):
        return None
    limit = f"{amount}{unit}"
    requests = (parse_quantity(container.resources.requests.get(resource, "0")) for container in containers)
    all_ranges = session.cluster.objects.all(LimitRange).values()
    limit_ranges = [limit_range for limit_range in all_ranges if limit_range.namespace == demand.new_pod.namespace]
    if max(requests) > parse_quantity(limit) or any(limit_range_violations(pod_with(amount).spec, limit_ranges)):
        return None
    return limit
