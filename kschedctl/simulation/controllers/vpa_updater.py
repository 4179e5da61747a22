"""The VPA's updater, for the VPAs that manifests or changes switch on or edit.

It follows pkg/updater of VPA 1.8.1. Admission then gives the replacement pods their new requests.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.request import AdmissionRequest, Refused
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import (
    recommendations,
    resized_spec,
    vpa_target,
)
from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.objects.apps import Deployment
from kschedctl.objects.core import LimitRange
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import container_requests
from kschedctl.objects.quantity import ZERO, Quantity
from kschedctl.objects.times import epoch_seconds
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler, VpaRecommendation, VpaStatus
from kschedctl.products.add_on_versions import VPA_COMPONENTS
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.simulation.nodes.lifecycle import shutdown_mode
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key

_EVICTING_MODES: Final = ("", "Auto", "Recreate")


class _Flags(NamedTuple):
    min_replicas: float = 2
    eviction_tolerance: float = 0.5
    min_change: float = 0.1
    min_age_seconds: float = 12 * 3600


class VpaUpdater(Controller):
    """Evicts the pods whose update is due, if the input shows that the updater and its webhook run."""

    def __init__(self) -> None:
        self._targets: set[WorkloadKey] = set()

    def reconcile(self, api_state: ApiState) -> None:
        """Remember the workloads whose VPA has changed."""
        self._targets.update(targets_of_changed_vpas(api_state))

    def on_idle(self, api_state: ApiState) -> bool:
        """Run one loop of the updater."""
        if not (self._targets and _is_installed(api_state)):
            return False
        flags = _flags_of(api_state)
        return bool(sum(_update(api_state, key, flags) for key in sorted(self._targets)))


def targets_of_changed_vpas(api_state: ApiState) -> Iterator[WorkloadKey]:
    """Yield the workloads whose VPA got another spec in the latest writes."""
    for (kind, (namespace, name)), old in api_state.watch.objects.items():
        vpa = api_state.find(VerticalPodAutoscaler, name, namespace) if kind is VerticalPodAutoscaler else None
        if vpa and not (isinstance(old, VerticalPodAutoscaler) and _has_same_spec(old, vpa)):
            yield vpa_target(vpa)


def _has_same_spec(old: VerticalPodAutoscaler, new: VerticalPodAutoscaler) -> bool:
    """Compare only what the snapshot has stored, unless `new` is an edit of the stored object."""
    release = old.metadata.kschedctl_stored_by
    if not release or new.metadata.kschedctl_stored_by:
        return old.spec == new.spec
    from kschedctl.sources.snapshots.stored_fields import as_stored_by

    return old.spec == as_stored_by(release, new.spec)


def vpas_by_precedence(api_state: ApiState) -> list[VerticalPodAutoscaler]:
    """Return all VPAs with their live status: those that are switched on first, and then the oldest."""
    vpas = (
        replace(vpa, status=(api_state.loaded.find(VerticalPodAutoscaler, vpa.name, vpa.namespace) or vpa).status)
        for vpa in api_state.all(VerticalPodAutoscaler)
    )
    return sorted(
        vpas,
        key=lambda vpa: (
            vpa.spec.update_policy.update_mode == "Off",
            vpa.metadata.creation_timestamp or "~",
            vpa.name,
        ),
    )


def active_vpa(api_state: ApiState, key: WorkloadKey) -> VerticalPodAutoscaler | None:
    """Return the VPA that admission applies to a workload's pods."""
    session = api_state.session
    return session.mutator.vpa_of([key], session.cluster.objects) if session and session.mutator else None


def limit_ranges_in(api_state: ApiState, namespace: str) -> list[LimitRange]:
    """Return the LimitRanges of a namespace."""
    return [limits for limits in api_state.all(LimitRange) if limits.namespace == namespace]


def _is_installed(api_state: ApiState) -> bool:
    images = {container.image for pod in api_state.pods if is_healthy(pod) for container in pod.spec.containers}
    return all(any(map(component.version_in, images)) for component in VPA_COMPONENTS)


def _flags_of(api_state: ApiState) -> _Flags:
    from kschedctl.products import controller_flags as known  # few questions edit a VPA

    rows = (known.VPA_MIN_REPLICAS, known.VPA_EVICTION_TOLERANCE, known.VPA_UPDATE_THRESHOLD, known.VPA_LIFETIME)
    texts = (row.value_in(api_state.all(Deployment)) for row in rows)
    return _Flags(*(_amount(text, default) for text, default in zip(texts, _Flags(), strict=True)))


def _amount(text: str, default: float) -> float:
    """Return a number, or the seconds of a duration."""
    try:
        return parse_duration(text) / 10**9 if text[-1:].isalpha() else float(text)
    except ValueError:
        return default


def _update(api_state: ApiState, key: WorkloadKey, flags: _Flags) -> int:
    """Evict as many due pods of a workload as its restrictions allow, and return their number."""
    if (vpa := active_vpa(api_state, key)) is None:
        return 0
    policy = vpa.spec.update_policy
    if policy.update_mode not in _EVICTING_MODES or policy.eviction_requirements:
        return 0
    limit_ranges = limit_ranges_in(api_state, key.namespace)
    pdbs = DisruptionBudgets(api_state)
    live_pods = (pod for pod in api_state.descendant_pods(key) if pod.metadata.controller and not pod.is_terminating)
    evicted: list[Pod] = []
    for owner, pods in group_pairs((api_state.ownership.owner_chain(pod)[0], pod) for pod in live_pods).items():
        if len(pods) < (policy.min_replicas or flags.min_replicas):
            continue
        max_evicted = len(evicted) + _eviction_allowance(api_state, owner, pods, flags.eviction_tolerance)
        for pod in api_state.order.shuffled(pods, lambda pod: pod.name):
            is_due = len(evicted) < max_evicted and _is_due(api_state, pod, vpa, limit_ranges, flags)
            if is_due and not pdbs.refusing(pod):
                if isinstance(api_state.submit(AdmissionRequest.eviction(pod)), Refused):
                    break
                pdbs.request_eviction(pod)
                evicted.append(pod)
    for pod in evicted:
        api_state.evict_pod(pod, shutdown_mode(api_state, pod))
    note = f"{key}: the VPA updater evicts pods to resize them{', assuming its default flags' * (flags == _Flags())}"
    if evicted and note not in api_state.notes:
        api_state.notes.append(note)
    return len(evicted)


def _eviction_allowance(api_state: ApiState, owner: WorkloadKey, pods: Sequence[Pod], tolerance: float) -> int:
    """Follow upstream isPodDisruptable: a share of the replicas may be down, and at least one."""
    workload = api_state.ownership.workload(owner)
    configured = (workload and replica_count(workload)) or len(pods)
    return sum(bool(pod.spec.node_name) for pod in pods) - configured + max(int(configured * tolerance), 1)


def _is_due(
    api_state: ApiState, pod: Pod, vpa: VerticalPodAutoscaler, limit_ranges: Sequence[LimitRange], flags: _Flags
) -> bool:
    """Follow upstream GetUpdatePriority and AddPod. A pod of this simulation already has the recommendation."""
    if not pod.spec.node_name or pod_key(pod) in api_state.tracked_by_key or pod_key(pod) in api_state.outdated_pods:
        return False
    requests = {container.name: container_requests(container) for container in pod.spec.containers}
    lower_bounds = _capped(pod, vpa, limit_ranges, "lower_bound")
    upper_bounds = _capped(pod, vpa, limit_ranges, "upper_bound")
    requested = Counter[str]()
    recommended = Counter[str]()
    for (name, resource), target in _capped(pod, vpa, limit_ranges, "target").items():
        request = requests[name].get(resource)
        if request is None or request < lower_bounds.get((name, resource), ZERO):
            return True
        if upper_bounds.get((name, resource), request) < request:
            return True
        requested[resource] += request.milli_value()
        recommended[resource] += target.milli_value()
    start_time = epoch_seconds(pod.status.start_time)
    if start_time is None or (api_state.snapshot_time or 0) - start_time < flags.min_age_seconds:
        return False
    change = sum(abs(total - recommended[name]) / max(total, 1) for name, total in requested.items())
    return change > 0 and change >= flags.min_change


def _capped(
    pod: Pod, vpa: VerticalPodAutoscaler, limit_ranges: Sequence[LimitRange], field: str
) -> dict[tuple[str, str], Quantity]:
    """Return the target or a bound by container and resource. Policies and limits cap all three in the same way."""
    entries = (
        replace(entry, target=getattr(entry, field)) for entry in vpa.status.recommendation.container_recommendations
    )
    vpa = replace(vpa, status=VpaStatus(recommendation=VpaRecommendation(container_recommendations=tuple(entries))))
    controlled = {(name, resource) for name, resource, _ in recommendations(vpa)}
    return {
        (container.name, resource): amount
        for container in resized_spec(pod.spec, vpa, limit_ranges).containers
        for resource, amount in container_requests(container).items()
        if (container.name, resource) in controlled
    }
