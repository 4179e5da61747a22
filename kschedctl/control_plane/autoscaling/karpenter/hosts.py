"""The places that a pass can plan a pod on: existing nodes and new NodeClaims."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cached_property

from kschedctl.control_plane.autoscaling.instance_types.model import Offering
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader, StateNode
from kschedctl.control_plane.autoscaling.karpenter.daemon_set_pods import ExpectedDaemonPod
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import NodePoolTemplate
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData, is_owned_by_kind
from kschedctl.control_plane.autoscaling.karpenter.requirements import PossibleLabels, build_terms
from kschedctl.control_plane.autoscaling.karpenter.resources import (
    Amounts,
    Ports,
    host_ports,
    pod_request_amounts,
    ports_conflict,
    sum_amounts,
)
from kschedctl.control_plane.autoscaling.karpenter.volumes import DriverClaims, driver_claims
from kschedctl.objects.node import Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.add_on_versions import Version


class PlannedHost(ABC):
    """A node or NodeClaim, with the pods planned on it.

    Attributes:
        labels: Its requirements. Those of an existing node are empty until a pod fits its resources.
        options: The instance types that it can still be, as a mask. An existing node has one bit.
        requested: The total requests of the planned pods.
        rejection_sets: The sets that list it as unsuitable because of its current requirements.
    """

    def __init__(self, hostname: str, taints: Sequence[Taint], type_options: int) -> None:
        self.hostname = hostname
        self.taints = taints
        self.options = type_options
        self.labels = PossibleLabels({})
        self.pods: list[Pod] = []
        self.requested: Amounts = {}
        self.rejection_sets: list[set[PlannedHost]] = []
        self._ports: Ports = ()
        self.volumes: DriverClaims = frozenset()

    @abstractmethod
    def options_fitting(self, pod: PodData) -> int:
        """Return the options that have the resources and host ports for another pod."""

    @abstractmethod
    def options_attaching(self, volumes: DriverClaims) -> int:
        """Return the options that can attach more volumes."""

    @abstractmethod
    def insufficient_resource(self, pod: PodData) -> str:
        """Return a resource that is too scarce for another pod, or ""."""

    def add(self, pod: Pod, pod_data: PodData, labels: PossibleLabels, type_options: int) -> None:
        """Plan a pod here, with the requirements and options that this leaves."""
        self.pods.append(pod)
        self.options = type_options
        for name, amount in pod_data.requests.items():
            self.requested[name] = self.requested.get(name, 0) + amount
        self._ports += pod_data.ports
        if pod_data.volumes:
            self.volumes |= pod_data.volumes
        if labels is not self.labels:
            # One pod's NotIn defines a custom label, and another pod may then select a value for it.
            self.labels = labels
            while self.rejection_sets:
                self.rejection_sets.pop().discard(self)


class PlannedClaim(PlannedHost):
    """A NodeClaim that this pass creates."""

    def __init__(self, template: NodePoolTemplate, claim_number: int, type_options: int) -> None:
        super().__init__(f"<new node {claim_number}>", template.taints, type_options)
        self.template = template
        self.labels = template.labels

    def options_fitting(self, pod: PodData) -> int:
        """Return the options that have the resources and host ports for another pod."""
        template = self.template
        requested = self.requested
        type_options = self.options & template.types_fitting_daemons
        for name, amount in pod.requests.items():
            type_options &= template.available(name).at_least(requested.get(name, 0) + amount)
            if not type_options:
                return 0
        if pod.ports:
            return 0 if ports_conflict(pod.ports, self._ports) else type_options & template.with_free_ports(pod.ports)
        return type_options

    def options_attaching(self, volumes: DriverClaims) -> int:
        """Return the options that can attach more volumes."""
        type_options = self.options
        for driver, volume_count in _counts_by_driver(self.volumes | volumes).items():
            type_options &= self.template.table.volume_limit(driver).at_least(volume_count)
        return type_options

    def insufficient_resource(self, pod: PodData) -> str:
        """Return a resource that is too scarce for another pod, or ""."""
        type_options = self.options & self.template.types_fitting_daemons
        for name, amount in pod.requests.items():
            type_options &= self.template.available(name).at_least(self.requested.get(name, 0) + amount)
            if not type_options:
                return name
        return ""

    def cheapest_offerings(self) -> list[tuple[int, Offering]]:
        """Return each option's index and its cheapest allowed offering, cheapest first."""
        return self.template.table.cheapest_offerings(self.options, self.labels.requirements)


class ExistingHost(PlannedHost):
    """A running or starting node. Most are too full for a pending pod, so details are computed on demand."""

    def __init__(
        self,
        state_node: StateNode,
        api: ApiReader,
        daemons: Sequence[ExpectedDaemonPod],
        volume_limits: Mapping[str, int],
        version: Version,
    ) -> None:
        super().__init__(state_node.labels.get(HOSTNAME) or state_node.name, state_node.taints, 1)
        self.state = state_node
        self._api = api
        self._daemons = daemons
        self._version = version
        self._volume_limits = dict(volume_limits)
        self._is_loaded = False

    def options_fitting(self, pod: PodData) -> int:
        """Return 1 if the node has the resources and host ports for another pod."""
        free_amounts = self._available_amounts
        requested = self.requested
        for name, amount in pod.requests.items():
            if requested.get(name, 0) + amount > free_amounts.get(name, 0):
                return 0
        if not self._is_loaded:
            self._load_details()
            return self.options_fitting(pod)
        return 0 if pod.ports and ports_conflict(pod.ports, self._ports) else self.options

    def options_attaching(self, volumes: DriverClaims) -> int:
        """Return 1 if the node can attach more volumes."""
        volumes_by_driver = _counts_by_driver(self.volumes | volumes)
        return all(volumes_by_driver[driver] <= volume_limit for driver, volume_limit in self._volume_limits.items())

    def insufficient_resource(self, pod: PodData) -> str:
        """Return a resource that is too scarce for another pod, or "". This also loads the node's details."""
        if not self._is_loaded:
            self._load_details()
        free_amounts = self._available_amounts
        requests = pod.requests
        for name in (*requests, *free_amounts):
            if self.requested.get(name, 0) + requests.get(name, 0) > free_amounts.get(name, 0):
                return name
        return ""

    @cached_property
    def _running_pods(self) -> list[Pod]:
        return self._api.pods_on([self.state.node.name]) if self.state.node else []

    @cached_property
    def _available_amounts(self) -> Amounts:
        used_amounts = self.state.requested or sum_amounts(map(pod_request_amounts, self._running_pods))
        return {name: amount - used_amounts.get(name, 0) for name, amount in self.state.allocatable.items()}

    def _load_details(self) -> None:
        """Read labels, ports and volumes, and reserve resources for DaemonSet pods that have not arrived."""
        self._is_loaded = True
        labels = dict(build_terms(self.state.labels | {HOSTNAME: self.hostname}))
        self.labels = PossibleLabels(labels)
        expected = sum_amounts(daemon.requests for daemon in self._daemons if daemon.runs_on(self.taints, labels))
        running_daemons = (pod for pod in self._running_pods if is_owned_by_kind(pod, "DaemonSet"))
        running = sum_amounts(map(pod_request_amounts, running_daemons))
        for name in self._available_amounts:
            self._available_amounts[name] -= max(expected.get(name, 0) - running.get(name, 0), 0)
        for pod in self._running_pods:
            self._ports += host_ports(pod.spec, self._version)
            if pod.spec.volumes:
                self.volumes |= driver_claims(pod, self._api)
        csi_node = self._api.find(CsiNode, self.state.node.name) if self.state.node else None
        for driver in csi_node.spec.drivers if csi_node else ():
            self._volume_limits.pop(driver.name, None)
            if driver.allocatable is not None and driver.allocatable.count is not None:
                self._volume_limits[driver.name] = driver.allocatable.count
        # An overcommitted node takes no pods, even those that do not need the scarce resource.
        if min(self._available_amounts.values(), default=0) < 0 or not self.options_attaching(frozenset()):
            self.options = 0


def _counts_by_driver(volumes: DriverClaims) -> Counter[str]:
    return Counter(driver for driver, _ in volumes)
