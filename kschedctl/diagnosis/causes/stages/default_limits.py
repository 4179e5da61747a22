"""Find an explicit limit that fits a quota, for containers that get a larger one from a LimitRange.

For example, a new sidecar sets no resources, and so is charged the default of 4Gi. The workload's owner usually cannot
raise the quota, but can give the sidecar a limit of its own.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.limit_range import limit_range_violations
from kschedctl.control_plane.workloads import Workload
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.stages.quota_demand import QuotaDemand, limits_exceeded_at_peak
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.session import Session


def explicit_limit_advice(workload: Workload, demand: QuotaDemand, session: Session) -> Wording | None:
    """Advise a limit with which the quotas admit all new pods, or return None if no limit on one resource does."""
    entries = {shortage.name for _, shortage in limits_exceeded_at_peak([demand], session)}
    if entries not in ({"limits.memory"}, {"limits.cpu"}):
        return None
    resource = entries.pop().removeprefix("limits.")
    unset_names = {own.name for own in pod_template(workload).spec.containers if resource not in own.resources.limits}
    defaulted = [
        container
        for container in demand.new_pod.spec.containers
        if container.name in unset_names and resource in container.resources.limits
    ]
    highest = _highest_limit(resource, defaulted, demand, session) if defaulted else None
    if highest is None:
        return None
    names = format_names([container.name for container in defaulted])
    containers = f"container {names}" if len(defaulted) == 1 else f"each of containers {names}"
    advice = f"Set a {resource} limit of at most {highest} on {containers}, if that covers its peak usage"

    # The highest limit uses up the quota, so the next rollout could not create its surge pod.
    with_surge_pod = replace(demand, new_pod_count=demand.new_pod_count + 1, max_unavailable=1)
    with_headroom = None if demand.max_unavailable else _highest_limit(resource, defaulted, with_surge_pod, session)
    limit = with_headroom or highest
    if limit != highest:
        advice += f"; {limit} leaves quota for the next rollout"
    commands = tuple(_set_limit_command(workload, container, resource, limit) for container in defaulted)
    return Wording("", (), advice, commands)


def _highest_limit(
    resource: str, containers: Sequence[Container], demand: QuotaDemand, session: Session
) -> str | None:
    """Return the highest limit for each of `containers` at which a demand that exceeds a quota fits, or None."""
    default_total = sum((parse_quantity(container.resources.limits[resource]) for container in containers), ZERO)
    budgets = []  # Each is what the containers of one pod may have together at one step, in billionths.
    for quota, shortage in limits_exceeded_at_peak([demand], session):
        if shortage.name != f"limits.{resource}":
            return None
        rest_of_pod = demand.usage_per_pod(quota, shortage.name) - default_total
        for pod_count, freed in demand.steps(quota, shortage.name):
            available = shortage.hard - shortage.used + freed
            budgets.append(available.nano // pod_count - rest_of_pod.nano)
    unit = "m" if resource == "cpu" else "Mi"
    amount = min(budgets) // len(containers) // parse_quantity(f"1{unit}").nano
    limit = f"{amount}{unit}"
    return limit if amount > 0 and _is_admitted(resource, limit, containers, demand, session) else None


def _is_admitted(
    resource: str, limit: str, containers: Sequence[Container], demand: QuotaDemand, session: Session
) -> bool:
    """Return whether a limit on `containers` covers their requests, and satisfies the LimitRanges and the quotas."""
    requests = (parse_quantity(container.resources.requests.get(resource, "0")) for container in containers)
    if max(requests) > parse_quantity(limit):
        return False

    def with_limit(container: Container) -> Container:
        if container not in containers:
            return container
        limits = {**container.resources.limits, resource: limit}
        return replace(container, resources=replace(container.resources, limits=limits))

    pod = replace(demand.new_pod, spec=demand.new_pod.spec.map_containers(with_limit))
    all_ranges = session.cluster.objects.all(LimitRange).values()
    limit_ranges = [limit_range for limit_range in all_ranges if limit_range.namespace == pod.namespace]
    if any(limit_range_violations(pod.spec, limit_ranges)):
        return False
    return not any(limits_exceeded_at_peak([replace(demand, new_pod=pod)], session))


def _set_limit_command(workload: Workload, container: Container, resource: str, limit: str) -> str:
    """Return the command that sets a limit. It repeats the request, because an unset one would rise to the limit."""
    target = f"{type(workload).__name__.lower()}/{workload.name}"
    request = container.resources.requests.get(resource, "0")
    amounts = (f"--limits={resource}={limit}", f"--requests={resource}={request}")
    return kubectl_command("set", "resources", target, "-c", container.name, *amounts, namespace=workload.namespace)
