"""ResourceQuota admission for pods: scopes, usage, and mandatory requests and limits."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, Final

from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.objects.containers import Container
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import (
    HUGEPAGES_PREFIX,
    Resources,
    container_totals,
    pod_requests,
    quantities,
    to_resource_units,
)
from kschedctl.objects.quantity import ZERO, Quantity, parse
from kschedctl.objects.units import amount_text

_PODS: Final = ("pods", "count/pods")
_PLAIN: Final = ("cpu", "memory", "ephemeral-storage")
_COMPUTE: Final = ("cpu", "memory")
_LIMITS: Final = "limits."
_REQUESTS: Final = "requests."


class QuotaShortage(Struct, frozen=True):
    """A ResourceQuota entry that would be exceeded.

    Attributes:
        name: The entry, such as `limits.cpu`.
        allowed: The hard limit.
        used: The current usage.
        wanted: The additional usage requested.
    """

    name: str
    allowed: Quantity
    used: Quantity
    wanted: Quantity

    @property
    def texts(self) -> tuple[str, str, str]:
        """`allowed`, `used` and `wanted`, formatted for display."""
        resource = self.name.partition(".")[2] if self.name.startswith((_LIMITS, _REQUESTS)) else self.name
        allowed, used, wanted = (
            amount_text(resource, to_resource_units(resource, one))
            for one in (self.allowed, self.used, self.wanted)
        )
        return allowed, used, wanted


def counts(quota: ResourceQuota, pod: AdmittedPod) -> bool:
    """Return whether a pod in the quota's namespace matches all its scopes. Unknown scopes match no pod."""
    spec = quota.spec
    wanted = [(scope, "Exists", ()) for scope in spec.scopes]
    expressions: Any = spec.scope_selector.get("matchExpressions") or ()
    wanted += [
        (e.get("scopeName", ""), e.get("operator", ""), tuple(e.get("values") or ())) for e in expressions
    ]
    return all(_is_in(pod.spec, scope, operator, values) for scope, operator, values in wanted)


def _is_in(spec: PodSpec, scope: str, operator: str, values: tuple[str, ...]) -> bool:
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
    test = _SCOPES.get(scope)
    return test is not None and test(spec)


def _is_best_effort(spec: PodSpec) -> bool:
    parts = [c.resources for c in (*spec.init_containers, *spec.containers)]
    parts += [spec.resources] if spec.resources is not None else []
    lists = (entries for part in parts for entries in (part.requests, part.limits))
    return not any(
        parse(raw) != ZERO for entries in lists for name, raw in entries.items() if name in _COMPUTE
    )


def _has_deadline(spec: PodSpec) -> bool:
    """Return whether the pod sets activeDeadlineSeconds, which is what the Terminating scope means."""
    deadline = spec.active_deadline_seconds
    return deadline is not None and deadline >= 0


def _looks_across(spec: PodSpec) -> bool:
    """Return whether any pod affinity term sets `namespaces` or `namespaceSelector`."""
    affinity = spec.affinity
    found = [] if affinity is None else [affinity.pod_affinity, affinity.pod_anti_affinity]
    terms = [t for one in found if one is not None for t in one.required]
    terms += [w.pod_affinity_term for one in found if one is not None for w in one.preferred]
    return any(term.namespaces or term.namespace_selector is not None for term in terms)


_SCOPES: Final[Mapping[str, Callable[[PodSpec], bool]]] = MappingProxyType(
    {
        "BestEffort": _is_best_effort,
        "NotBestEffort": lambda spec: not _is_best_effort(spec),
        "Terminating": _has_deadline,
        "NotTerminating": lambda spec: not _has_deadline(spec),
        "CrossNamespacePodAffinity": _looks_across,
    }
)


def demanded(quota: ResourceQuota, spec: PodSpec) -> Iterator[tuple[str, str]]:
    """Yield `(quota entry, container)` for each request or limit that the quota requires but is missing."""
    whole = spec.resources
    for name in quota.spec.hard:
        resource = name.removeprefix(_LIMITS).removeprefix(_REQUESTS)
        if resource not in _COMPUTE or (name != resource and not name.startswith((_LIMITS, _REQUESTS))):
            continue
        limits = name.startswith(_LIMITS)
        if whole is not None and resource in (whole.limits if limits else whole.requests):
            continue
        for container in (*spec.init_containers, *spec.containers):
            stated = container.resources.limits if limits else container.resources.requests
            if resource not in stated:
                yield name, container.name
                break


def use_of(name: str, spec: PodSpec) -> Quantity:
    """Return a pod's usage of one quota entry, or zero if the entry is about other objects."""
    if name in _PODS:
        return parse("1")
    if name.startswith(_LIMITS):
        limits = container_totals(spec, _limits)
        if spec.resources is not None:
            limits.update(quantities(spec.resources.limits))
        limit = limits.get(resource := name.removeprefix(_LIMITS), ZERO)
        return limit + parse(spec.overhead.get(resource, "0")) if spec.overhead and limit != ZERO else limit
    if name.startswith(_REQUESTS):
        return pod_requests(spec).get(name.removeprefix(_REQUESTS), ZERO)
    return pod_requests(spec).get(name, ZERO) if name in _PLAIN or name.startswith(HUGEPAGES_PREFIX) else ZERO


def use_of_all(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the pods' total usage of each quota entry. They must be in the quota's namespace."""
    total = dict.fromkeys(quota.spec.hard, ZERO)
    for pod in pods:
        if counts(quota, pod):
            for name in total:
                total[name] += use_of(name, pod.spec)
    return total


def unseen_use(quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> dict[str, Quantity]:
    """Return the part of `status.used` that belongs to pods missing from the input."""
    counted = use_of_all(quota, pods)
    stated = {name: parse(quota.status.used.get(name, "0")) for name in counted}
    return {name: max(stated[name] - counted[name], ZERO) for name in counted}


def shortage(
    quota: ResourceQuota, used: Mapping[str, Quantity], wanted: Mapping[str, Quantity]
) -> QuotaShortage | None:
    """Return the first quota entry that `wanted` would exceed, if any."""
    for name, raw in quota.spec.hard.items():
        if wanted[name] != ZERO and used[name] + wanted[name] > parse(raw):
            return QuotaShortage(name, parse(raw), used[name], wanted[name])
    return None


def _limits(container: Container) -> Resources:
    return quantities(container.resources.limits)
