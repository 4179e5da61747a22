"""ResourceQuota admission for pods: scopes, usage, and mandatory requests and limits."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, Final

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import (
    HUGEPAGES_PREFIX,
    container_limits,
    container_totals,
    is_pod_level_resource,
    parse_quantities,
    pod_requests,
    to_resource_units,
)
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.text.units import format_resource_amount

STORED_PODS: Final = "count/pods"
"""Unlike `pods`, this entry counts pods that have finished or are stuck terminating."""
_POD_COUNT_ENTRIES: Final = ("pods", STORED_PODS)
_UNPREFIXED_ENTRIES: Final = ("cpu", "memory", "ephemeral-storage")
_COMPUTE_RESOURCES: Final = ("cpu", "memory")
_LIMITS_PREFIX: Final = "limits."
_LIMIT_ENTRIES: Final = ("limits.cpu", "limits.memory", "limits.ephemeral-storage")
"""Other resources cannot be overcommitted, so only their requests count."""
_REQUESTS_PREFIX: Final = "requests."
_QUOTA_AMOUNTS: Final = r"exceeded quota: \S+, requested: (\S+), used: (\S+), limited: (\S+)$"


class QuotaShortage(Struct, frozen=True):
    """A ResourceQuota entry that would be exceeded.

    Attributes:
        name: The entry, such as `limits.cpu`.
        hard: The hard limit.
        used: The current usage.
        requested: The additional usage requested.
    """

    name: str
    hard: Quantity
    used: Quantity
    requested: Quantity

    @property
    def counts_controllers(self) -> bool:
        """Whether the entry is an object count such as `count/replicasets.apps` or `count/jobs.batch`."""
        return self.name.endswith((".apps", ".batch"))

    @property
    def formatted_amounts(self) -> tuple[str, str, str]:
        """`hard_limit`, `used_amount` and `requested_amount`, formatted for display."""
        has_prefix = self.name.startswith((_LIMITS_PREFIX, _REQUESTS_PREFIX))
        resource = self.name.partition(".")[2] if has_prefix else self.name
        hard_limit, used_amount, requested_amount = (
            format_resource_amount(resource, to_resource_units(resource, amount))
            for amount in (self.hard, self.used, self.requested)
        )
        return hard_limit, used_amount, requested_amount


def matches_scopes(quota: ResourceQuota, pod: AdmittedPod | Pod) -> bool:
    """Return whether a pod in the quota's namespace matches all its scopes. Unknown scopes match no pod."""
    return all(_pod_matches_scope(pod.spec, *requirement) for requirement in _scope_requirements(quota))


def scope_names(quota: ResourceQuota) -> set[str]:
    """Return the scopes that limit a quota to some pods, such as `PriorityClass`."""
    return {scope for scope, _, _ in _scope_requirements(quota)}


def _scope_requirements(quota: ResourceQuota) -> list[tuple[str, str, tuple[str, ...]]]:
    expressions: Any = quota.spec.scope_selector.get("matchExpressions") or ()
    selected = (
        (expression.get("scopeName", ""), expression.get("operator", ""), tuple(expression.get("values") or ()))
        for expression in expressions
    )
    return [*((scope, "Exists", ()) for scope in quota.spec.scopes), *selected]


def _pod_matches_scope(spec: PodSpec, scope: str, operator: str, values: tuple[str, ...]) -> bool:
    if scope == "PriorityClass":
        name = spec.priority_class_name or ""
        match operator:
            case "In":
                return name in values
            case "NotIn":
                return name not in values
            case "DoesNotExist":
                return not name
            case _:
                return bool(name)
    scope_predicate = _SCOPE_PREDICATES.get(scope)
    return scope_predicate is not None and scope_predicate(spec)


def _is_best_effort(spec: PodSpec) -> bool:
    resource_requirements = [container.resources for container in spec.all_containers]
    resource_requirements += [spec.resources] if spec.resources is not None else []
    return not any(
        parse_quantity(raw_quantity) != ZERO
        for requirements in resource_requirements
        for resource_list in (requirements.requests, requirements.limits)
        for name, raw_quantity in resource_list.items()
        if name in _COMPUTE_RESOURCES
    )


def _has_deadline(spec: PodSpec) -> bool:
    """Return whether the pod sets activeDeadlineSeconds, which is what the Terminating scope means."""
    deadline = spec.active_deadline_seconds
    return deadline is not None and deadline >= 0


def _uses_cross_namespace_pod_affinity(spec: PodSpec) -> bool:
    """Return whether any pod affinity term sets `namespaces` or `namespaceSelector`."""
    terms = spec.affinity.pod_terms() if spec.affinity else ()
    return any(term.namespaces or term.namespace_selector is not None for term in terms)


_SCOPE_PREDICATES: Final[Mapping[str, Callable[[PodSpec], bool]]] = MappingProxyType(
    {
        "BestEffort": _is_best_effort,
        "NotBestEffort": lambda spec: not _is_best_effort(spec),
        "Terminating": _has_deadline,
        "NotTerminating": lambda spec: not _has_deadline(spec),
        "CrossNamespacePodAffinity": _uses_cross_namespace_pod_affinity,
    }
)


def missing_required_resources(quota: ResourceQuota, spec: PodSpec) -> Iterator[tuple[str, str]]:
    """Yield `(quota entry, container)` for each request or limit that the quota requires but is missing.

    A pod with any pod-level resource is exempt.
    """
    if spec.resources is not None and any(map(is_pod_level_resource, spec.resources.requests | spec.resources.limits)):
        return
    for entry_name in quota.spec.hard:
        resource = entry_name.removeprefix(_LIMITS_PREFIX).removeprefix(_REQUESTS_PREFIX)
        if resource not in _COMPUTE_RESOURCES:
            continue
        is_limit = entry_name.startswith(_LIMITS_PREFIX)
        for container in spec.all_containers:
            declared_resources = container.resources.limits if is_limit else container.resources.requests
            if resource not in declared_resources:
                yield entry_name, container.name
                break


def is_pod_entry(entry_name: str) -> bool:
    """Return whether a quota entry counts pods or their resources, and not other objects."""
    is_prefixed = entry_name.startswith((_REQUESTS_PREFIX, HUGEPAGES_PREFIX)) and entry_name != "requests.storage"
    return is_prefixed or entry_name in (*_POD_COUNT_ENTRIES, *_LIMIT_ENTRIES, *_UNPREFIXED_ENTRIES)


def resource_entry(entry_name: str) -> str:
    """Return `requests.NAME` or `limits.NAME` for a quota entry about the resources of pods, and "" for any other."""
    if entry_name in _POD_COUNT_ENTRIES or not is_pod_entry(entry_name):
        return ""
    return entry_name if entry_name.startswith((_REQUESTS_PREFIX, _LIMITS_PREFIX)) else _REQUESTS_PREFIX + entry_name


def pod_usage(entry_name: str, spec: PodSpec) -> Quantity:
    """Return a pod's usage of one quota entry, or zero if the entry is about other objects."""
    if entry_name in _POD_COUNT_ENTRIES:
        return parse_quantity("1")
    if entry_name in _LIMIT_ENTRIES:
        limits = container_totals(spec, container_limits)
        if spec.resources is not None:
            limits.update(parse_quantities(spec.resources.limits))
        limit = limits.get(resource := entry_name.removeprefix(_LIMITS_PREFIX), ZERO)
        return limit + parse_quantity(spec.overhead.get(resource, "0")) if spec.overhead and limit != ZERO else limit
    if entry_name.startswith(_REQUESTS_PREFIX):
        return pod_requests(spec).get(entry_name.removeprefix(_REQUESTS_PREFIX), ZERO)
    is_request = entry_name in _UNPREFIXED_ENTRIES or entry_name.startswith(HUGEPAGES_PREFIX)
    return pod_requests(spec).get(entry_name, ZERO) if is_request else ZERO


def total_usage(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the pods' total usage of each quota entry. They must be in the quota's namespace."""
    usage_by_entry = dict.fromkeys(quota.spec.hard, ZERO)
    for pod in pods:
        if matches_scopes(quota, pod):
            for name in usage_by_entry:
                usage_by_entry[name] += pod_usage(name, pod.spec)
    return usage_by_entry


def usage_outside_input(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the part of `status.used` that belongs to pods missing from the input."""
    counted_usage = total_usage(quota, pods)
    status_used = {name: parse_quantity(quota.status.used.get(name, "0")) for name in counted_usage}
    return {name: max(status_used[name] - counted_usage[name], ZERO) for name in counted_usage}


def first_exceeded_entry(
    quota: ResourceQuota, used_by_entry: Mapping[str, Quantity], requested_by_entry: Mapping[str, Quantity]
) -> QuotaShortage | None:
    """Return the first quota entry that `requested_by_entry` would exceed, if any."""
    for entry_name, raw_quantity in quota.spec.hard.items():
        used = used_by_entry[entry_name]
        requested = requested_by_entry[entry_name]
        if requested != ZERO and used + requested > parse_quantity(raw_quantity):
            return QuotaShortage(entry_name, parse_quantity(raw_quantity), used, requested)
    return None


def recorded_shortages(message: str) -> tuple[QuotaShortage, ...]:
    """Return the quota limits that a refused pod exceeds, or nothing if the message is cut off or unrelated."""
    match = re.search(_QUOTA_AMOUNTS, message)
    if match is None:
        return ()
    try:
        requested, used, hard = map(_parse_amounts, match.groups())
    except ValueError:
        return ()
    if not requested.keys() == used.keys() == hard.keys():
        return ()
    return tuple(QuotaShortage(resource, hard[resource], used[resource], requested[resource]) for resource in hard)


def _parse_amounts(text: str) -> dict[str, Quantity]:
    """Parse a list such as `cpu=2,memory=1Gi`. Raise ValueError if an amount is not a quantity."""
    amounts = {}
    for entry in text.split(","):
        resource, _, amount = entry.partition("=")
        amounts[resource] = parse_quantity(amount)
    return amounts
