"""A NodePool during one pass: its requirements, instance types, DaemonSet overhead and remaining limits."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.cluster_view import StateNode
from kschedctl.control_plane.autoscaling.karpenter.daemon_set_pods import ExpectedDaemonPod
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import (
    AmountColumn,
    InstanceTypeTable,
    set_bit_indices,
)
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    ANY_VALUE,
    PossibleLabels,
    RequirementTerms,
    ValueSet,
    build_terms,
    conflicting_key,
    intersect,
    single_value,
)
from kschedctl.control_plane.autoscaling.karpenter.resources import (
    NANOS_PER_UNIT,
    NODES,
    Amounts,
    Ports,
    parse_amounts,
    ports_conflict,
    sum_amounts,
)
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.nodes.karpenter_labels import INITIALIZED, NODE_POOL, REGISTERED, is_well_known
from kschedctl.objects.well_known import HOSTNAME

_NEW_HOSTNAME: Final = single_value("<new node>")
"""No selector can name a new node, so all NodeClaims can share this requirement."""


def unusable_reason(pool: NodePool) -> str:
    """Explain why a NodePool launches no nodes for pending pods, or return ""."""
    if pool.metadata.deletion_timestamp is not None:
        return "is being deleted"
    if pool.spec.replicas is not None:
        return "has a fixed number of replicas"
    return "" if pool.is_ready else "is not Ready"


class NodePoolTemplate:
    """The starting point of a NodePool's NodeClaims.

    Attributes:
        labels: The requirements of a new NodeClaim.
        instance_types: The instance types that satisfy them. If there are none, Karpenter skips the NodePool.
        used: The capacity of its existing nodes, if it has limits.
        remaining_limits: What its limits still allow.
    """

    def __init__(
        self,
        pool: NodePool,
        type_table: InstanceTypeTable,
        nodes: Iterable[StateNode],
        daemons: Sequence[ExpectedDaemonPod],
        *,
        relax_min_values: bool,
    ) -> None:
        template = pool.spec.template
        node_class = pool.spec.template.spec.node_class_ref
        self.pool = pool
        self.table = type_table
        self.taints = template.spec.taints
        self._declared_requirements = dict(build_terms(template.metadata.labels, template.spec.requirements))
        added_labels = {
            NODE_POOL: pool.name,
            node_class.label: node_class.name,
            REGISTERED: "true",
            INITIALIZED: "true",
        }
        requirements = intersect(self._declared_requirements, build_terms(added_labels))
        self.labels = PossibleLabels(requirements | {HOSTNAME: _NEW_HOSTNAME}, is_well_known)
        self.min_values_keys = [label_key for label_key, values in requirements.items() if values.min_values]
        self._launchable_cache: dict[PossibleLabels, int] = {}
        self._unmet_cache: dict[tuple[PossibleLabels, int], dict[str, ValueSet]] = {}
        self._free_amount_columns: dict[str, AmountColumn] = {}

        self.instance_types = self.launchable(self.labels)
        if not relax_min_values and self.unmet_min_values(self.labels, self.instance_types):
            self.instance_types = 0
        self._daemons = [
            (daemon, daemon.match_types(self.taints, requirements, type_table, self.instance_types))
            for daemon in daemons
            if self.instance_types
        ]
        self._daemon_overheads = _group_by_daemon_overhead(self.instance_types, self._daemons)
        self.types_fitting_daemons = self.instance_types
        for resource in {name for _, overhead in self._daemon_overheads for name in overhead}:
            self.types_fitting_daemons &= self.available(resource).at_least(0)

        pool_nodes = [node for node in nodes if pool.spec.limits and node.labels.get(NODE_POOL) == pool.name]
        self.used = sum_amounts(node.capacity for node in pool_nodes) | {NODES: len(pool_nodes) * NANOS_PER_UNIT}
        self.remaining_limits = {
            name: limit - self.used.get(name, 0) for name, limit in parse_amounts(pool.spec.limits).items()
        }

    def launchable(self, labels: PossibleLabels) -> int:
        """Return the instance types that satisfy a NodeClaim's requirements."""
        if labels not in self._launchable_cache:
            self._launchable_cache[labels] = self.table.launchable(labels.requirements)
        return self._launchable_cache[labels]

    def unmet_min_values(self, labels: PossibleLabels, type_mask: int) -> dict[str, ValueSet]:
        """Return the requirements for which the types have too few values, with `minValues` lowered to match."""
        if (labels, type_mask) not in self._unmet_cache:
            unmet_requirements = self._unmet_cache[labels, type_mask] = {}
            for label_key in self.min_values_keys:
                allowed_values = labels.requirements[label_key]
                distinct_count = len(self.table.distinct_values(type_mask, label_key, allowed_values))
                if distinct_count < (allowed_values.min_values or 0):
                    unmet_requirements[label_key] = replace(allowed_values, min_values=distinct_count)
        return self._unmet_cache[labels, type_mask]

    def available(self, resource: str) -> AmountColumn:
        """Return what each instance type has left after its DaemonSet pods."""
        if resource not in self._free_amount_columns:
            self._free_amount_columns[resource] = AmountColumn(
                (type_index, self.table.allocatable[type_index].get(resource, 0) - overhead.get(resource, 0))
                for type_mask, overhead in self._daemon_overheads
                for type_index in set_bit_indices(type_mask)
            )
        return self._free_amount_columns[resource]

    def daemons_on(self, type_index: int) -> list[ExpectedDaemonPod]:
        """Return the DaemonSet pods that an instance type runs."""
        return [daemon for daemon, matched_types in self._daemons if matched_types >> type_index & 1]

    def with_free_ports(self, ports: Ports) -> int:
        """Return the instance types whose DaemonSet pods leave some host ports free."""
        type_mask = self.instance_types
        for daemon, matched_types in self._daemons:
            if ports_conflict(ports, daemon.ports):
                type_mask &= ~matched_types
        return type_mask

    def min_overhead(self, type_mask: int) -> Amounts:
        """Return the smallest DaemonSet overhead among some instance types, by resource."""
        overheads = [overhead for member_types, overhead in self._daemon_overheads if member_types & type_mask]
        return {name: min(overhead.get(name, 0) for overhead in overheads) for name in overheads[0]}

    def within_limit(self, resource: str) -> int:
        """Return the instance types that one limit allows."""
        if resource == NODES and self.remaining_limits[NODES] == 0:
            return 0
        return self.instance_types & ~self.table.capacity(resource).at_least(self.remaining_limits[resource] + 1)

    def within_limits(self) -> int:
        """Return the instance types that all limits allow."""
        type_mask = self.instance_types
        for resource in self.remaining_limits:
            type_mask &= self.within_limit(resource)
        return type_mask

    def subtract_max(self, type_mask: int) -> None:
        """Count a new NodeClaim toward the limits at its largest option. As upstream, `nodes` is not charged."""
        for resource in self.remaining_limits:
            self.remaining_limits[resource] -= self.table.capacity(resource).largest(type_mask)

    def may_satisfy(self, terms: RequirementTerms) -> bool:
        """Return whether the NodePool's own requirements allow the terms, whatever its instance types offer."""
        requirements = intersect(self._declared_requirements, build_terms({NODE_POOL: self.pool.name}))
        return conflicting_key(requirements, terms, is_well_known) is None

    def topology_domains(self, label_key: str) -> set[str]:
        """Return the topology domains that the NodePool contributes, whether or not it can launch there."""
        declared_values = self._declared_requirements.get(label_key, ANY_VALUE)
        domains = {
            value
            for type_values in self.table.types_by_label_values(label_key)
            for value in (type_values & declared_values).values
        }
        # For NotIn on a custom label, upstream takes the excluded values as domains.
        if not declared_values.is_complement or self.table.types_without_label(label_key):
            return domains | declared_values.values
        return domains


def _group_by_daemon_overhead(
    type_mask: int, daemons: Sequence[tuple[ExpectedDaemonPod, int]]
) -> list[tuple[int, Amounts]]:
    """Partition instance types by the DaemonSet pods that they run, and total those pods' requests."""
    partitions = [type_mask]
    for _, matched in daemons:
        partitions = [part for partition in partitions for part in (partition & matched, partition & ~matched) if part]
    return [
        (partition, sum_amounts(daemon.requests for daemon, matched in daemons if matched & partition))
        for partition in partitions
    ]
