"""Pod equivalence classes: everything a plugin can read from a pod except its name and UID."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerms, parse_affinity_terms
from kschedctl.control_plane.scheduler.cache.host_ports import HostPort
from kschedctl.control_plane.scheduler.cache.pod_demand import PodDemand
from kschedctl.objects.meta import OwnerReference
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.quantity import Quantity


class PodClass(Struct, frozen=True, dict=True):
    """Pods that are equivalent for scheduling.

    Attributes:
        index: The row of this class in the class columns.
        template: An index shared by classes that differ only in labels.
        group: The index of its distinct `(namespace, labels)` pair.
        pod: The first pod of the class.
        demand: The requests and host ports of each pod.
    """

    index: int
    template: int
    group: int
    pod: AdmittedPod
    demand: PodDemand

    @property
    def namespace(self) -> str:
        """The namespace of the pods in this class."""
        return self.pod.namespace

    @property
    def labels(self) -> Mapping[str, str]:
        """The labels of the pods in this class."""
        return self.pod.labels

    @property
    def spec(self) -> PodSpec:
        """The admitted spec, without a node name."""
        return self.pod.spec

    @cached_property
    def controller(self) -> OwnerReference | None:
        """The controlling owner."""
        return self.pod.metadata.controller

    @cached_property
    def has_own_claims(self) -> bool:
        """Whether its pods may have per-pod ResourceClaims or ephemeral PVCs, and so are not interchangeable."""
        spec = self.spec
        return bool(spec.resource_claims) or any(volume.ephemeral is not None for volume in spec.volumes)

    @property
    def priority(self) -> int:
        """The priority of the pods in this class."""
        return self.pod.priority

    @property
    def quantities(self) -> dict[str, Quantity]:
        """The exact effective requests of each pod."""
        return self.demand.quantities

    @property
    def requests(self) -> dict[str, int]:
        """`quantities` in scheduler units: millicores for cpu, whole units otherwise."""
        return self.demand.requests

    @property
    def ports(self) -> tuple[HostPort, ...]:
        """The host ports that each pod uses."""
        return self.demand.ports

    @cached_property
    def terms(self) -> AffinityTerms:
        """The inter-pod affinity terms of the pods in this class."""
        return parse_affinity_terms(self.spec, self.namespace)
