"""Requested and allocatable resources, by node and by group of nodes.

Totals exclude cordoned and not-ready nodes: their free capacity is unusable, and their pods need no capacity
elsewhere until they are evicted. Per-node figures include all nodes.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from enum import StrEnum
from fractions import Fraction
from functools import partial
from math import ceil

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.go.semantics import INT64_MAX, INT64_MIN
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.text.units import format_resource_amount, format_sums
from kschedctl.objects.well_known import BETA_ZONE, CORDON_TAINT, NOT_READY_TAINT, UNREACHABLE_TAINT, ZONE

PODS = "pods"
ZONE_KEYS = (ZONE, BETA_ZONE)
RACK_KEYS = (
    "topology.kubernetes.io/rack",
    "cloud.provider.com/topology-rack",
    "cloud.google.com/gce-topology-subblock",
    "topology.k8s.aws/network-node-layer-3",
    "rack",
)
"""Labels for a rack or a similar network domain within a zone, in order of precedence."""

_NOT_READY_TAINTS = (NOT_READY_TAINT, UNREACHABLE_TAINT)


class UnschedulableReason(StrEnum):
    """Why a node accepts no ordinary pods."""

    CORDONED = "cordoned"
    NOT_READY = "not ready"


def unschedulable_reason(node: Node) -> UnschedulableReason | None:
    """Return whether a node is cordoned or not ready, or None. Other taints only reserve it for some pods."""
    hard_taint_keys = {taint.key for taint in node.spec.taints if taint.is_hard}
    if node.spec.unschedulable or CORDON_TAINT in hard_taint_keys:
        return UnschedulableReason.CORDONED
    return None if hard_taint_keys.isdisjoint(_NOT_READY_TAINTS) else UnschedulableReason.NOT_READY


def is_tainted_control_plane(node: Node) -> bool:
    """Return whether a node belongs to the control plane and has a taint that keeps ordinary pods away."""
    hard_taint_keys = {taint.key for taint in node.spec.taints if taint.is_hard}
    return bool(hard_taint_keys) and not CONTROL_PLANE_ROLES.isdisjoint(hard_taint_keys | node.metadata.labels.keys())


class ResourceUsage(Struct, frozen=True):
    """The requested and allocatable amounts of a resource, in the scheduler's units."""

    requested: int
    allocatable: int

    @property
    def requested_fraction(self) -> float:
        """The requested fraction, or 0 if nothing is allocatable."""
        return self.requested / self.allocatable if self.allocatable else 0.0

    def shortfall_text(self, resource: str, percent: float) -> str:
        """Say how much to free or to add so that a percentage is free."""
        usable_fraction = 1 - Fraction(str(percent)) / 100
        format_amount = partial(format_resource_amount, resource)
        excess_requests = self.requested - usable_fraction * self.allocatable
        add_nodes_text = (
            f", or add nodes with {format_amount(ceil(excess_requests / usable_fraction))}" if usable_fraction else ""
        )
        requested_text, allocatable_text = format_sums(resource, (self.requested, self.allocatable))
        usage_text = f"pods request {requested_text} of {allocatable_text} {resource}"
        return f"{usage_text}; lower requests by {format_amount(ceil(excess_requests))}{add_nodes_text} {resource}"


class Utilization(Struct, frozen=True):
    """The requested and allocatable resources of every node.

    Sums saturate at 64 bits, unlike the scheduler's, which wrap around.

    Attributes:
        nodes: The nodes.
        resources: The resource names, including `pods`.
        requested: int64 (N, R).
        allocatable: int64 (N, R).
        is_schedulable: Which nodes count toward totals, bool (N,).
    """

    nodes: tuple[Node, ...]
    resources: tuple[str, ...]
    requested: npt.NDArray[np.int64]
    allocatable: npt.NDArray[np.int64]
    is_schedulable: npt.NDArray[np.bool_]

    @classmethod
    def from_cluster(cls, cluster: ClusterState) -> Utilization:
        """Measure a cluster, omitting resources that no node has."""
        allocatable = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])
        requested = np.column_stack([_requests_per_node(cluster), cluster.usage.pod_count])
        resource_names = (*cluster.resources.names, PODS)
        present_columns = np.flatnonzero(allocatable.any(axis=0)).tolist()
        return cls(
            cluster.nodes.objects,
            tuple(resource_names[resource_index] for resource_index in present_columns),
            requested[:, present_columns],
            allocatable[:, present_columns],
            np.array([unschedulable_reason(node) is None for node in cluster.nodes.objects], bool),
        )

    @property
    def unschedulable_nodes(self) -> Mapping[str, UnschedulableReason]:
        """The cordoned and not-ready nodes, sorted by name."""
        reason_by_node = {node.name: unschedulable_reason(node) for node in self.nodes}
        return {name: reason for name, reason in sorted(reason_by_node.items()) if reason is not None}

    def total(self, node_names: Container[str] | None = None) -> Mapping[str, ResourceUsage]:
        """Return the usage of each resource on all schedulable nodes, or on the named ones among them."""
        return self._sum_usage(np.array([node_names is None or node.name in node_names for node in self.nodes], bool))

    def by_zone(self) -> Mapping[str, Mapping[str, ResourceUsage]]:
        """Return the usage of each zone. Nodes without one are omitted."""
        return self._by_group([node.metadata.first_label(ZONE_KEYS) for node in self.nodes])

    def by_pool(self) -> Mapping[str, Mapping[str, ResourceUsage]]:
        """Return the usage of each pool, or else instance type. Nodes with neither are omitted."""
        return self._by_group([pool_or_instance_type(node) for node in self.nodes])

    def _by_group(self, node_groups: Sequence[str | None]) -> Mapping[str, Mapping[str, ResourceUsage]]:
        return {
            group: self._sum_usage(np.array([node_group == group for node_group in node_groups], bool))
            for group in sorted({node_group for node_group in node_groups if node_group is not None})
        }

    def by_node(self) -> Mapping[str, Mapping[str, ResourceUsage]]:
        """Return the usage of each node."""
        requested = self.requested.tolist()
        allocatable = self.allocatable.tolist()
        return {
            node.name: {
                name: ResourceUsage(requested[row][i], allocatable[row][i]) for i, name in enumerate(self.resources)
            }
            for row, node in enumerate(self.nodes)
        }

    def requested_fractions(self, resource: str) -> Mapping[str, float]:
        """Return the requested fraction of a resource on each node that has it."""
        if resource not in self.resources:
            return {}
        resource_index = self.resources.index(resource)
        requested = self.requested[:, resource_index].tolist()
        allocatable = self.allocatable[:, resource_index].tolist()
        return {
            node.name: requested[row] / allocatable[row] for row, node in enumerate(self.nodes) if allocatable[row] > 0
        }

    def _sum_usage(self, node_mask: npt.NDArray[np.bool_]) -> Mapping[str, ResourceUsage]:
        node_mask = node_mask & self.is_schedulable
        requested = _saturating_sum(self.requested[node_mask])
        allocatable = _saturating_sum(self.allocatable[node_mask])
        return {name: ResourceUsage(requested[i], allocatable[i]) for i, name in enumerate(self.resources)}


def _requests_per_node(cluster: ClusterState) -> npt.NDArray[np.int64]:
    """Sum the requests on each node, int64 (N, R), saturating at 64 bits."""
    pod_table = cluster.pods
    int64_sums = cluster.usage.requested
    requests = pod_table.classes.requests
    if not _may_overflow(requests, len(pod_table.node)):
        return int64_sums
    bound_pods = np.flatnonzero(pod_table.node >= 0)
    exact_sums = np.zeros(int64_sums.shape, object)
    np.add.at(exact_sums, pod_table.node[bound_pods], requests.astype(object)[pod_table.pod_class[bound_pods]])
    return np.clip(exact_sums, INT64_MIN, INT64_MAX).astype(np.int64)


def _saturating_sum(amount_matrix: npt.NDArray[np.int64]) -> list[int]:
    """Sum each column, saturating at 64 bits."""
    if not _may_overflow(amount_matrix, len(amount_matrix)):
        column_totals: list[int] = amount_matrix.sum(axis=0).tolist()
        return column_totals
    return [min(max(sum(column), INT64_MIN), INT64_MAX) for column in amount_matrix.T.tolist()]


def _may_overflow(amounts: npt.NDArray[np.int64], term_count: int) -> bool:
    """Return whether a sum of `term_count` of these values could overflow 64 bits."""
    return bool(amounts.size) and float(np.abs(amounts.astype(np.float64)).max()) * term_count >= INT64_MAX
