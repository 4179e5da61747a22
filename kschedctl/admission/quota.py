"""ResourceQuota admission for pods: scopes, usage, and mandatory requests and limits."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, Final

from msgspec import Struct

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.containers import Container
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import (
    HUGEPAGES_PREFIX,
    Resources,
    container_totals,
    parse_quantities,
    pod_requests,
    to_resource_units,
)
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.units import format_resource_amount

_POD_COUNT_ENTRIES: Final = ("pods", "count/pods")
_UNPREFIXED_ENTRIES: Final = ("cpu", "memory", "ephemeral-storage")
_COMPUTE_RESOURCES: Final = ("cpu", "memory")
_LIMITS_PREFIX: Final = "limits."
_REQUESTS_PREFIX: Final = "requests."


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
    def formatted_amounts(self) -> tuple[str, str, str]:
        """`hard`, `used` and `requested`, formatted for display."""
        resource = (
            self.name.partition(".")[2]
            if self.name.startswith((_LIMITS_PREFIX, _REQUESTS_PREFIX))
            else self.name
        )
        hard, used, requested = (
            format_resource_amount(resource, to_resource_units(resource, amount))
            for amount in (self.hard, self.used, self.requested)
        )
        return hard, used, requested


def matches_scopes(quota: ResourceQuota, pod: AdmittedPod) -> bool:
    """Return whether a pod in the quota's namespace matches all its scopes. Unknown scopes match no pod."""
    spec = quota.spec
    scope_requirements = [(scope, "Exists", ()) for scope in spec.scopes]
    expressions: Any = spec.scope_selector.get("matchExpressions") or ()
    scope_requirements += [
        (e.get("scopeName", ""), e.get("operator", ""), tuple(e.get("values") or ())) for e in expressions
    ]
    return all(
        _pod_matches_scope(pod.spec, scope, operator, values)
        for scope, operator, values in scope_requirements
    )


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
    predicate = _SCOPE_PREDICATES.get(scope)
    return predicate is not None and predicate(spec)


def _is_best_effort(spec: PodSpec) -> bool:
    parts = [c.resources for c in (*spec.init_containers, *spec.containers)]
    parts += [spec.resources] if spec.resources is not None else []
    lists = (entries for part in parts for entries in (part.requests, part.limits))
    return not any(
        parse_quantity(raw) != ZERO
        for entries in lists
        for name, raw in entries.items()
        if name in _COMPUTE_RESOURCES
    )


def _has_deadline(spec: PodSpec) -> bool:
    """Return whether the pod sets activeDeadlineSeconds, which is what the Terminating scope means."""
    deadline = spec.active_deadline_seconds
    return deadline is not None and deadline >= 0


def _uses_cross_namespace_pod_affinity(spec: PodSpec) -> bool:
    """Return whether any pod affinity term sets `namespaces` or `namespaceSelector`."""
    affinity = spec.affinity
    affinities = [] if affinity is None else [affinity.pod_affinity, affinity.pod_anti_affinity]
    terms = [t for pod_affinity in affinities if pod_affinity is not None for t in pod_affinity.required]
    terms += [
        w.pod_affinity_term
        for pod_affinity in affinities
        if pod_affinity is not None
        for w in pod_affinity.preferred
    ]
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
    """Yield `(quota entry, container)` for each request or limit that the quota requires but is missing."""
    pod_resources = spec.resources
    for name in quota.spec.hard:
        resource = name.removeprefix(_LIMITS_PREFIX).removeprefix(_REQUESTS_PREFIX)
        if resource not in _COMPUTE_RESOURCES or (
            name != resource and not name.startswith((_LIMITS_PREFIX, _REQUESTS_PREFIX))
        ):
            continue
        is_limit = name.startswith(_LIMITS_PREFIX)
        if pod_resources is not None and resource in (
            pod_resources.limits if is_limit else pod_resources.requests
        ):
            continue
        for container in (*spec.init_containers, *spec.containers):
            declared = container.resources.limits if is_limit else container.resources.requests
            if resource not in declared:
                yield name, container.name
                break


def pod_usage(name: str, spec: PodSpec) -> Quantity:
    """Return a pod's usage of one quota entry, or zero if the entry is about other objects."""
    if name in _POD_COUNT_ENTRIES:
        return parse_quantity("1")
    if name.startswith(_LIMITS_PREFIX):
        limits = container_totals(spec, _container_limits)
        if spec.resources is not None:
            limits.update(parse_quantities(spec.resources.limits))
        limit = limits.get(resource := name.removeprefix(_LIMITS_PREFIX), ZERO)
        return (
            limit + parse_quantity(spec.overhead.get(resource, "0"))
            if spec.overhead and limit != ZERO
            else limit
        )
    if name.startswith(_REQUESTS_PREFIX):
        return pod_requests(spec).get(name.removeprefix(_REQUESTS_PREFIX), ZERO)
    return (
        pod_requests(spec).get(name, ZERO)
        if name in _UNPREFIXED_ENTRIES or name.startswith(HUGEPAGES_PREFIX)
        else ZERO
    )


def total_usage(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the pods' total usage of each quota entry. They must be in the quota's namespace."""
    total = dict.fromkeys(quota.spec.hard, ZERO)
    for pod in pods:
        if matches_scopes(quota, pod):
            for name in total:
                total[name] += pod_usage(name, pod.spec)
    return total


def usage_outside_input(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the part of `status.used` that belongs to pods missing from the input."""
    counted = total_usage(quota, pods)
    status_used = {name: parse_quantity(quota.status.used.get(name, "0")) for name in counted}
    return {name: max(status_used[name] - counted[name], ZERO) for name in counted}


def first_exceeded_entry(
    quota: ResourceQuota, used: Mapping[str, Quantity], requested: Mapping[str, Quantity]
) -> QuotaShortage | None:
    """Return the first quota entry that `requested` would exceed, if any."""
    for name, raw in quota.spec.hard.items():
        if requested[name] != ZERO and used[name] + requested[name] > parse_quantity(raw):
            return QuotaShortage(name, parse_quantity(raw), used[name], requested[name])
    return None


def _container_limits(container: Container) -> Resources:
    return parse_quantities(container.resources.limits)
