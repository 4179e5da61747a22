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

from kschedctl.objects.go_semantics import INT64_MAX, INT64_MIN
from kschedctl.objects.node import Node
from kschedctl.objects.units import format_resource_amount
from kschedctl.objects.well_known import BETA_ZONE, CORDON_TAINT, NOT_READY_TAINT, UNREACHABLE_TAINT, ZONE
from kschedctl.scheduler.cache.state import ClusterState

PODS = "pods"
ZONE_KEYS = (ZONE, BETA_ZONE)
POOL_KEYS = (
    "karpenter.sh/nodepool",
    "eks.amazonaws.com/nodegroup",
    "cloud.google.com/gke-nodepool",
    "kubernetes.azure.com/agentpool",
    "agentpool",
    "node.kubernetes.io/instance-type",
)
"""Node pool labels, in order of precedence."""
RACK_KEYS = (
    "topology.kubernetes.io/rack",
    "cloud.provider.com/topology-rack",
    "cloud.google.com/gce-topology-subblock",
    "topology.k8s.aws/network-node-layer-3",
    "rack",
)
"""Labels for a rack or a similar network domain within a zone, in order of precedence."""

CONTROL_PLANE_ROLES = frozenset(
    f"node-role.kubernetes.io/{role}" for role in ("control-plane", "master", "controlplane", "etcd")
)
_NOT_READY_TAINTS = (NOT_READY_TAINT, UNREACHABLE_TAINT)


class UnschedulableReason(StrEnum):
    """Why a node accepts no ordinary pods."""

    CORDONED = "cordoned"
    NOT_READY = "not ready"


def unschedulable_reason(node: Node) -> UnschedulableReason | None:
    """Return whether a node is cordoned or not ready, or None. Other taints only reserve it for some pods."""
    keys = {taint.key for taint in node.spec.taints if taint.is_hard}
    if node.spec.unschedulable or CORDON_TAINT in keys:
        return UnschedulableReason.CORDONED
    return None if keys.isdisjoint(_NOT_READY_TAINTS) else UnschedulableReason.NOT_READY


def is_tainted_control_plane(node: Node) -> bool:
    """Return whether a node belongs to the control plane and has a taint that keeps ordinary pods away."""
    taints = {taint.key for taint in node.spec.taints if taint.is_hard}
    return bool(taints) and not CONTROL_PLANE_ROLES.isdisjoint(taints | node.metadata.labels.keys())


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
        usable_fraction, format_amount = (
            1 - Fraction(str(percent)) / 100,
            partial(format_resource_amount, resource),
        )
        excess = self.requested - usable_fraction * self.allocatable
        add_nodes_text = (
            f", or add nodes with {format_amount(ceil(excess / usable_fraction))}" if usable_fraction else ""
        )
        usage_text = (
            f"pods request {format_amount(self.requested)} of {format_amount(self.allocatable)} {resource}"
        )
        return f"{usage_text}; lower requests by {format_amount(ceil(excess))}{add_nodes_text} {resource}"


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
        names = (*cluster.resources.names, PODS)
        present_columns = np.flatnonzero(allocatable.any(axis=0)).tolist()
        return cls(
            cluster.nodes.objects,
            tuple(names[i] for i in present_columns),
            requested[:, present_columns],
            allocatable[:, present_columns],
            np.array([unschedulable_reason(node) is None for node in cluster.nodes.objects], bool),
        )

    @property
    def unschedulable_nodes(self) -> Mapping[str, UnschedulableReason]:
        """The cordoned and not-ready nodes, sorted by name."""
        reasons = {node.name: unschedulable_reason(node) for node in self.nodes}
        return {name: reason for name, reason in sorted(reasons.items()) if reason is not None}

    def total(self, names: Container[str] | None = None) -> Mapping[str, ResourceUsage]:
        """Return the usage of each resource on all schedulable nodes, or on the named ones among them."""
        return self._sum_usage(np.array([names is None or node.name in names for node in self.nodes], bool))

    def by_label(self, keys: Sequence[str]) -> Mapping[str, Mapping[str, ResourceUsage]]:
        """Return usage grouped by the first of `keys` that each node has. Nodes with none of them are omitted."""
        values = [n.metadata.first_label(keys) for n in self.nodes]
        return {
            value: self._sum_usage(np.array([v == value for v in values], bool))
            for value in sorted({v for v in values if v is not None})
        }

    def by_node(self) -> Mapping[str, Mapping[str, ResourceUsage]]:
        """Return the usage of each node."""
        requested, allocatable = self.requested.tolist(), self.allocatable.tolist()
        return {
            node.name: {
                name: ResourceUsage(requested[row][i], allocatable[row][i])
                for i, name in enumerate(self.resources)
            }
            for row, node in enumerate(self.nodes)
        }

    def requested_fractions(self, resource: str) -> Mapping[str, float]:
        """Return the requested fraction of a resource on each node that has it."""
        if resource not in self.resources:
            return {}
        i = self.resources.index(resource)
        requested, allocatable = self.requested[:, i].tolist(), self.allocatable[:, i].tolist()
        return {
            node.name: requested[r] / allocatable[r]
            for r, node in enumerate(self.nodes)
            if allocatable[r] > 0
        }

    def _sum_usage(self, mask: npt.NDArray[np.bool_]) -> Mapping[str, ResourceUsage]:
        mask = mask & self.is_schedulable
        requested = _saturating_sum(self.requested[mask])
        allocatable = _saturating_sum(self.allocatable[mask])
        return {name: ResourceUsage(requested[i], allocatable[i]) for i, name in enumerate(self.resources)}


def _requests_per_node(cluster: ClusterState) -> npt.NDArray[np.int64]:
    """Sum the requests on each node, int64 (N, R), saturating at 64 bits."""
    pod_table, int64_sums = cluster.pods, cluster.usage.requested
    requests = pod_table.classes.requests
    if not _may_overflow(requests, len(pod_table.node)):
        return int64_sums
    bound_pods = np.flatnonzero(pod_table.node >= 0)
    exact_sums = np.zeros(int64_sums.shape, object)
    np.add.at(
        exact_sums, pod_table.node[bound_pods], requests.astype(object)[pod_table.pod_class[bound_pods]]
    )
    return np.clip(exact_sums, INT64_MIN, INT64_MAX).astype(np.int64)


def _saturating_sum(rows: npt.NDArray[np.int64]) -> list[int]:
    """Sum each column, saturating at 64 bits."""
    if not _may_overflow(rows, len(rows)):
        totals: list[int] = rows.sum(axis=0).tolist()
        return totals
    return [min(max(sum(column), INT64_MIN), INT64_MAX) for column in rows.T.tolist()]


def _may_overflow(values: npt.NDArray[np.int64], count: int) -> bool:
    """Return whether a sum of `count` of these values could overflow 64 bits."""
    return bool(values.size) and float(np.abs(values.astype(np.float64)).max()) * count >= INT64_MAX
