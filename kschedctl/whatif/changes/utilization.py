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

from kschedctl.cluster.state import ClusterState
from kschedctl.objects.go import INT64_MAX, INT64_MIN
from kschedctl.objects.node import Node
from kschedctl.objects.units import amount_text
from kschedctl.objects.well_known import BETA_ZONE, CORDON_TAINT, NOT_READY_TAINT, UNREACHABLE_TAINT, ZONE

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
_NOT_READY = (NOT_READY_TAINT, UNREACHABLE_TAINT)


class Closed(StrEnum):
    """Why a node accepts no ordinary pods."""

    CORDONED = "cordoned"
    NOT_READY = "not ready"


def why_closed(node: Node) -> Closed | None:
    """Return whether a node is cordoned or not ready, or None. Other taints only reserve it for some pods."""
    keys = {taint.key for taint in node.spec.taints if taint.is_hard}
    if node.spec.unschedulable or CORDON_TAINT in keys:
        return Closed.CORDONED
    return None if keys.isdisjoint(_NOT_READY) else Closed.NOT_READY


def is_reserved(node: Node) -> bool:
    """Return whether a node belongs to the control plane and has a taint that keeps ordinary pods away."""
    taints = {taint.key for taint in node.spec.taints if taint.is_hard}
    return bool(taints) and not CONTROL_PLANE_ROLES.isdisjoint(taints | node.metadata.labels.keys())


class ResourceUse(Struct, frozen=True):
    """The requested and allocatable amounts of a resource, in the scheduler's units."""

    requested: int
    allocatable: int

    @property
    def share(self) -> float:
        """The requested fraction, or 0 if nothing is allocatable."""
        return self.requested / self.allocatable if self.allocatable else 0.0

    def shortfall_text(self, resource: str, percent: float) -> str:
        """Say how much to free or to add so that a percentage is free."""
        usable, amount = 1 - Fraction(str(percent)) / 100, partial(amount_text, resource)
        excess = self.requested - usable * self.allocatable
        added = f", or add nodes with {amount(ceil(excess / usable))}" if usable else ""
        used = f"pods request {amount(self.requested)} of {amount(self.allocatable)} {resource}"
        return f"{used}; lower requests by {amount(ceil(excess))}{added} {resource}"


class Utilization(Struct, frozen=True):
    """The requested and allocatable resources of every node.

    Sums saturate at 64 bits, unlike the scheduler's, which wrap around.

    Attributes:
        nodes: The nodes.
        resources: The resource names, including `pods`.
        requested: int64 (N, R).
        allocatable: int64 (N, R).
        counted: Which nodes count toward totals, bool (N,).
    """

    nodes: tuple[Node, ...]
    resources: tuple[str, ...]
    requested: npt.NDArray[np.int64]
    allocatable: npt.NDArray[np.int64]
    counted: npt.NDArray[np.bool_]

    @classmethod
    def of(cls, cluster: ClusterState) -> Utilization:
        """Measure a cluster, omitting resources that no node has."""
        allocatable = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])
        requested = np.column_stack([_requested(cluster), cluster.usage.pod_count])
        names = (*cluster.resources.names, PODS)
        there = np.flatnonzero(allocatable.any(axis=0)).tolist()
        return cls(
            cluster.nodes.objects,
            tuple(names[i] for i in there),
            requested[:, there],
            allocatable[:, there],
            np.array([why_closed(node) is None for node in cluster.nodes.objects], bool),
        )

    @property
    def closed(self) -> Mapping[str, Closed]:
        """The cordoned and not-ready nodes, sorted by name."""
        found = {node.name: why_closed(node) for node in self.nodes}
        return {name: why for name, why in sorted(found.items()) if why is not None}

    def total(self, names: Container[str] | None = None) -> Mapping[str, ResourceUse]:
        """Return the usage of each resource on all schedulable nodes, or on the named ones among them."""
        return self._sum(np.array([names is None or node.name in names for node in self.nodes], bool))

    def by_label(self, keys: Sequence[str]) -> Mapping[str, Mapping[str, ResourceUse]]:
        """Return usage grouped by the first of `keys` that each node has. Nodes with none of them are omitted."""
        values = [n.metadata.first_label(keys) for n in self.nodes]
        return {
            value: self._sum(np.array([v == value for v in values], bool))
            for value in sorted({v for v in values if v is not None})
        }

    def by_node(self) -> Mapping[str, Mapping[str, ResourceUse]]:
        """Return the usage of each node."""
        requested, allocatable = self.requested.tolist(), self.allocatable.tolist()
        return {
            node.name: {
                name: ResourceUse(requested[row][i], allocatable[row][i])
                for i, name in enumerate(self.resources)
            }
            for row, node in enumerate(self.nodes)
        }

    def shares(self, resource: str) -> Mapping[str, float]:
        """Return the requested fraction of a resource on each node that has it."""
        if resource not in self.resources:
            return {}
        i = self.resources.index(resource)
        used, room = self.requested[:, i].tolist(), self.allocatable[:, i].tolist()
        return {node.name: used[r] / room[r] for r, node in enumerate(self.nodes) if room[r] > 0}

    def _sum(self, mask: npt.NDArray[np.bool_]) -> Mapping[str, ResourceUse]:
        mask = mask & self.counted
        requested = _total(self.requested[mask])
        allocatable = _total(self.allocatable[mask])
        return {name: ResourceUse(requested[i], allocatable[i]) for i, name in enumerate(self.resources)}


def _requested(cluster: ClusterState) -> npt.NDArray[np.int64]:
    """Sum the requests on each node, int64 (N, R), saturating at 64 bits."""
    table, wrapping = cluster.pods, cluster.usage.requested
    requests = table.classes.requests
    if not _may_wrap(requests, len(table.node)):
        return wrapping
    placed = np.flatnonzero(table.node >= 0)
    exact = np.zeros(wrapping.shape, object)
    np.add.at(exact, table.node[placed], requests.astype(object)[table.pod_class[placed]])
    return np.clip(exact, INT64_MIN, INT64_MAX).astype(np.int64)


def _total(rows: npt.NDArray[np.int64]) -> list[int]:
    """Sum each column, saturating at 64 bits."""
    if not _may_wrap(rows, len(rows)):
        totals: list[int] = rows.sum(axis=0).tolist()
        return totals
    return [min(max(sum(column), INT64_MIN), INT64_MAX) for column in rows.T.tolist()]


def _may_wrap(values: npt.NDArray[np.int64], count: int) -> bool:
    """Return whether a sum of `count` of these values could overflow 64 bits."""
    return bool(values.size) and float(np.abs(values.astype(np.float64)).max()) * count >= INT64_MAX
