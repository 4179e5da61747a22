"""Give a new pod the size that a recorded refusal shows. It is the only evidence if admission has let no pod through.

For example, a quota has refused a pod of 600m cpu whose template has 500m. So a webhook adds 100m, and perhaps memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.limit_range import apply_limit_ranges, limit_range_violations
from kschedctl.control_plane.admission.quota import matches_scopes, pod_usage, resource_entry
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import PodDraft, container_requests, with_request
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.core import LimitRange, ResourceQuota, RuntimeClass
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.text.units import format_quantity


class RefusedPod(NamedTuple):
    """A pod as its controller has sent it, and its `totals` after admission, by entries such as `requests.cpu`."""

    pod: Pod
    totals: Mapping[str, Quantity]


class Refusals(Protocol):
    """What a cluster has recorded. The rules about records lie above the control plane."""

    def refused_pod(self, owners: Sequence[WorkloadKey]) -> RefusedPod | None:
        """Return the last pod of a workload that was refused for its size, unless one was created since."""


def add_refused_size(
    draft: PodDraft, sent: Pod, refused: RefusedPod, loaded: ObjectStore, current: ObjectStore
) -> None:
    """Add to a draft what the refused pod had beyond its template, unless the draft has got that in another way.

    `sent` is the draft's pod as its controller sends it. The draft of a replacement starts with more than that.
    """
    old_spec = _without_webhooks(refused.pod, loaded)
    new_spec = _without_webhooks(sent, current)
    limit_ranges = _limit_ranges(draft.pod, current)
    added = {}
    # A higher request may raise the limit too, so it comes first.
    for entry, total in sorted(refused.totals.items(), reverse=True):
        declared = pod_usage(entry, new_spec)
        excess = total - pod_usage(entry, old_spec)
        # What a webhook has supplied as a default ends once the template sets it.
        is_replaced = not _is_declared(entry, old_spec) and _is_declared(entry, new_spec)
        if excess <= ZERO or is_replaced or declared + excess <= pod_usage(entry, draft.spec):
            continue
        added[entry] = excess
        enlarged = _enlarged(draft.spec, entry, declared + excess)
        # The amount may belong to a container of its own, so a rule for single containers says nothing about it.
        if _container_violations(enlarged, limit_ranges) > _container_violations(draft.spec, limit_ranges):
            draft.warn(f"a refused pod shows that admission adds {_amounts({entry: excess})}, which is not counted")
            del added[entry]
        else:
            draft.spec = enlarged
    if not added:
        return
    draft.note(
        f"admission added {_amounts(added)}, learned from a refused pod. The requests in this report include it"
    )
    pod = replace(draft.pod, spec=draft.spec)
    for quota in current.all(ResourceQuota).values():
        if quota.namespace == pod.namespace and (unknown := _other_entries(quota, pod, refused.totals)):
            draft.warn(
                f"admission may add {' and '.join(unknown)}, which ResourceQuota {quota.name} caps; "
                f"a refused pod shows only that it adds {_amounts(added)}"
            )


def _limit_ranges(pod: Pod, objects: ObjectStore) -> list[LimitRange]:
    return [each for each in objects.all(LimitRange).values() if each.namespace == pod.namespace]


def _without_webhooks(pod: Pod, objects: ObjectStore) -> PodSpec:
    """Return a pod's spec with what the built-in plugins add to its size."""
    spec = apply_limit_ranges(default_pod_spec(pod.spec), _limit_ranges(pod, objects))
    runtime_class = objects.find(RuntimeClass, spec.runtime_class_name or "")
    return (
        replace(spec, overhead=runtime_class.overhead.pod_fixed) if runtime_class and runtime_class.overhead else spec
    )


def _is_declared(entry: str, spec: PodSpec) -> bool:
    side, _, resource = entry.partition(".")
    return all(resource in getattr(container.resources, side) for container in spec.containers)


def _enlarged(spec: PodSpec, entry: str, total: Quantity) -> PodSpec:
    """Raise the first container until the pod has a total. A larger init container may hide part of the increase."""
    sum_of_containers = pod_usage(entry, _with_more(spec, entry, total)) - total
    return _with_more(spec, entry, total - sum_of_containers)


def _with_more(spec: PodSpec, entry: str, amount: Quantity) -> PodSpec:
    side, _, resource = entry.partition(".")
    first, *others = spec.containers
    resources = first.resources
    if side == "requests":
        first = with_request(first, resource, str(parse_quantity(container_requests(first).get(resource, 0)) + amount))
    else:
        limit = str(parse_quantity(resources.limits.get(resource, 0)) + amount)
        first = replace(first, resources=replace(resources, limits=resources.limits | {resource: limit}))
    return replace(spec, containers=(first, *others))


def _container_violations(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> int:
    return sum(subject.startswith("container") for _, _, subject, *_ in limit_range_violations(spec, limit_ranges))


def _other_entries(quota: ResourceQuota, pod: Pod, known: Iterable[str]) -> list[str]:
    """Return the entries of a quota that cap a resource of a pod, apart from some."""
    entries = (resource_entry(name) for name in quota.spec.hard if matches_scopes(quota, pod))
    return sorted({entry for entry in entries if entry and pod_usage(entry, pod.spec) != ZERO}.difference(known))


def _amounts(amounts: Mapping[str, Quantity]) -> str:
    texts = (f"{format_quantity(entry.partition('.')[2], str(amount))} {entry}" for entry, amount in amounts.items())
    return " and ".join(texts)
