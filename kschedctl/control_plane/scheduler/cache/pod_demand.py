"""Resource requests and host ports, computed once for all pods that request the same."""

from __future__ import annotations

from functools import cached_property

import msgspec
from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.host_ports import HostPort
from kschedctl.objects.pod import ContainerStatus, PodSpec, PodStatus
from kschedctl.objects.pods.pod_requests import (
    RESIZE_PENDING,
    ResizeRules,
    fit_score_requests,
    host_ports,
    pod_non_zero_requests,
    pod_requests,
    pod_requests_with_status,
    spec_before_resize,
    status_matches_spec,
    to_resource_units,
    to_saturated_units,
)
from kschedctl.objects.quantity import Quantity

_encode = msgspec.msgpack.Encoder().encode
_NO_STATUS = PodStatus()


class PodDemand(Struct, frozen=True, eq=False, dict=True):
    """A pod's resource requests and host ports. Equal demands within a cluster share one instance.

    Attributes:
        spec: The spec of a representative pod.
        status: That pod's status, or an empty one if it does not affect the requests.
        rules: How the status affects the requests.
    """

    spec: PodSpec
    status: PodStatus
    rules: ResizeRules

    @cached_property
    def quantities(self) -> dict[str, Quantity]:
        """The exact effective requests, including any in-place resize in progress."""
        return pod_requests_with_status(self.spec, self.status, self.rules)

    @cached_property
    def requests(self) -> dict[str, int]:
        """`quantities` in scheduler units: millicores for cpu, whole units otherwise."""
        to_units = to_saturated_units if self.rules.saturates else to_resource_units
        return {name: to_units(name, quantity) for name, quantity in self.quantities.items()}

    @cached_property
    def spec_requests(self) -> dict[str, int]:
        """The requests in the spec alone, in scheduler units."""
        to_units = to_saturated_units if self.rules.saturates else to_resource_units
        return {name: to_units(name, quantity) for name, quantity in pod_requests(self.spec).items()}

    @cached_property
    def scoring_requests(self) -> dict[str, int]:
        """The containers' requests with the scoring defaults, in scheduler units."""
        return {name: to_resource_units(name, quantity) for name, quantity in fit_score_requests(self.spec).items()}

    @cached_property
    def resize_growth(self) -> dict[str, int]:
        """The part of `requests` that an in-place resize asks for but the kubelet has not allocated."""
        requests_before = PodDemand(spec_before_resize(self.spec, self.status), self.status, self.rules).requests
        return {name: amount - requests_before.get(name, 0) for name, amount in self.requests.items()}

    @cached_property
    def non_zero_requests(self) -> tuple[int, int]:
        """Millicores and memory bytes, using the scoring defaults for containers without requests."""
        return pod_non_zero_requests(self.spec, self.status, self.rules)

    @cached_property
    def ports(self) -> tuple[HostPort, ...]:
        """The host ports that the pod uses."""
        return host_ports(self.spec)


class DemandCache:
    """Interned demands. The pods of a DaemonSet, for example, differ only in their node and share one."""

    def __init__(self, rules: ResizeRules | None) -> None:
        self._resize_rules = rules
        self._demand_by_key: dict[tuple[bytes, bytes], PodDemand] = {}

    def for_pod(self, pod: AdmittedPod) -> PodDemand:
        """Return the shared `PodDemand` for a pod."""
        spec = pod.spec
        status = pod.status
        if status_matches_spec(spec, status) and RESIZE_PENDING not in [
            condition.type for condition in status.conditions
        ]:
            # Container names and images do not matter then, so unrelated workloads can share a demand.
            requests = [container.resources.requests for container in spec.containers]
            init_requests = [
                (container.resources.requests, container.restart_policy) for container in spec.init_containers
            ]
            demand_key = _encode((requests, init_requests, host_ports(spec), spec.overhead, spec.resources)), b""
            status = _NO_STATUS
        else:
            spec_key = _encode((spec.containers, spec.init_containers, spec.overhead, spec.resources))
            demand_key = spec_key, resize_key(pod)
        demand = self._demand_by_key.get(demand_key)
        if demand is None:
            status = _NO_STATUS if self._resize_rules is None else status
            demand = self._demand_by_key[demand_key] = PodDemand(spec, status, self._resize_rules or ResizeRules())
        return demand


def resize_key(pod: AdmittedPod) -> bytes:
    """Encode the status fields that affect a pod's requests. The key is empty if none is set."""
    status = pod.status
    device_resources = status.extra_node_allocatable_resources or status.node_allocatable_resource_claim_statuses
    if (
        not device_resources
        and status.resources is None
        and not status.allocated_resources
        and all(status.resources is None and not status.allocated_resources for status in _container_statuses(pod))
    ):
        return b""
    return _encode(
        (status.resources, status.allocated_resources, _container_statuses(pod), status.conditions, device_resources)
    )


def _container_statuses(pod: AdmittedPod) -> tuple[ContainerStatus, ...]:
    return (*pod.status.container_statuses, *pod.status.init_container_statuses)
