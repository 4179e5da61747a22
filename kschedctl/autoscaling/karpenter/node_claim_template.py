"""A NodePool during one pass: its requirements, instance types, DaemonSet overhead and remaining limits."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.karpenter.cluster_view import StateNode
from kschedctl.autoscaling.karpenter.daemon_set_pods import ExpectedDaemonPod
from kschedctl.autoscaling.karpenter.instance_type_table import (
    AmountColumn,
    InstanceTypeTable,
    set_bit_indices,
)
from kschedctl.autoscaling.karpenter.requirements import (
    ANY_VALUE,
    PossibleLabels,
    ValueSet,
    build_terms,
    intersect,
    single_value,
)
from kschedctl.autoscaling.karpenter.resources import (
    NANOS_PER_UNIT,
    NODES,
    Amounts,
    Ports,
    parse_amounts,
    ports_conflict,
    sum_amounts,
)
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import INITIALIZED, NODE_POOL, REGISTERED, is_well_known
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
        table: InstanceTypeTable,
        nodes: Iterable[StateNode],
        daemons: Sequence[ExpectedDaemonPod],
        *,
        relax_min_values: bool,
    ) -> None:
        template, node_class = pool.spec.template, pool.spec.template.spec.node_class_ref
        self.pool, self.table, self.taints = pool, table, template.spec.taints
        self._declared_requirements = dict(build_terms(template.metadata.labels, template.spec.requirements))
        added = {
            NODE_POOL: pool.name,
            node_class.label: node_class.name,
            REGISTERED: "true",
            INITIALIZED: "true",
        }
        requirements = intersect(self._declared_requirements, build_terms(added))
        self.labels = PossibleLabels(requirements | {HOSTNAME: _NEW_HOSTNAME}, is_well_known)
        self.min_values_keys = [key for key, values in requirements.items() if values.min_values]
        self._launchable: dict[PossibleLabels, int] = {}
        self._unmet_cache: dict[tuple[PossibleLabels, int], dict[str, ValueSet]] = {}
        self._free: dict[str, AmountColumn] = {}

        self.instance_types = self.launchable(self.labels)
        if not relax_min_values and self.unmet_min_values(self.labels, self.instance_types):
            self.instance_types = 0
        self._daemons = [
            (d, d.match_types(self.taints, requirements, table, self.instance_types))
            for d in daemons
            if self.instance_types
        ]
        self._overheads = _group_by_daemon_overhead(self.instance_types, self._daemons)
        self.types_fitting_daemons = self.instance_types
        for resource in {name for _, overhead in self._overheads for name in overhead}:
            self.types_fitting_daemons &= self.available(resource).at_least(0)

        pool_nodes = [node for node in nodes if pool.spec.limits and node.labels.get(NODE_POOL) == pool.name]
        self.used = sum_amounts(node.capacity for node in pool_nodes) | {
            NODES: len(pool_nodes) * NANOS_PER_UNIT
        }
        self.remaining_limits = {
            name: limit - self.used.get(name, 0) for name, limit in parse_amounts(pool.spec.limits).items()
        }

    def launchable(self, labels: PossibleLabels) -> int:
        """Return the instance types that satisfy a NodeClaim's requirements."""
        if labels not in self._launchable:
            self._launchable[labels] = self.table.launchable(labels.requirements)
        return self._launchable[labels]

    def unmet_min_values(self, labels: PossibleLabels, types: int) -> dict[str, ValueSet]:
        """Return the requirements for which the types have too few values, with `minValues` lowered to match."""
        if (labels, types) not in self._unmet_cache:
            unmet = self._unmet_cache[labels, types] = {}
            for key in self.min_values_keys:
                allowed = labels.requirements[key]
                if (count := len(self.table.distinct_values(types, key, allowed))) < (
                    allowed.min_values or 0
                ):
                    unmet[key] = replace(allowed, min_values=count)
        return self._unmet_cache[labels, types]

    def available(self, resource: str) -> AmountColumn:
        """Return what each instance type has left after its DaemonSet pods."""
        if resource not in self._free:
            self._free[resource] = AmountColumn(
                (index, self.table.allocatable[index].get(resource, 0) - overhead.get(resource, 0))
                for types, overhead in self._overheads
                for index in set_bit_indices(types)
            )
        return self._free[resource]

    def with_free_ports(self, ports: Ports) -> int:
        """Return the instance types whose DaemonSet pods leave some host ports free."""
        types = self.instance_types
        for daemon, matched in self._daemons:
            if ports_conflict(ports, daemon.ports):
                types &= ~matched
        return types

    def min_overhead(self, types: int) -> Amounts:
        """Return the smallest DaemonSet overhead among some instance types, by resource."""
        overheads = [overhead for members, overhead in self._overheads if members & types]
        return {name: min(overhead.get(name, 0) for overhead in overheads) for name in overheads[0]}

    def within_limit(self, resource: str) -> int:
        """Return the instance types that one limit allows."""
        if resource == NODES and self.remaining_limits[NODES] == 0:
            return 0
        return self.instance_types & ~self.table.capacity(resource).at_least(
            self.remaining_limits[resource] + 1
        )

    def within_limits(self) -> int:
        """Return the instance types that all limits allow."""
        types = self.instance_types
        for resource in self.remaining_limits:
            types &= self.within_limit(resource)
        return types

    def subtract_max(self, types: int) -> None:
        """Count a new NodeClaim toward the limits at its largest option. As upstream, `nodes` is not charged."""
        for resource in self.remaining_limits:
            self.remaining_limits[resource] -= self.table.capacity(resource).largest(types)

    def topology_domains(self, key: str) -> set[str]:
        """Return the topology domains that the NodePool contributes, whether or not it can launch there."""
        declared = self._declared_requirements.get(key, ANY_VALUE)
        domains = {
            value
            for type_values in self.table.types_by_label_values(key)
            for value in (type_values & declared).values
        }
        # For NotIn on a custom label, upstream takes the excluded values as domains.
        return (
            domains | declared.values
            if not declared.is_complement or self.table.types_without_label(key)
            else domains
        )


def _group_by_daemon_overhead(
    types: int, daemons: Sequence[tuple[ExpectedDaemonPod, int]]
) -> list[tuple[int, Amounts]]:
    """Partition instance types by the DaemonSet pods that they run, and total those pods' requests."""
    parts = [types]
    for _, matched in daemons:
        parts = [half for part in parts for half in (part & matched, part & ~matched) if half]
    return [
        (part, sum_amounts(daemon.requests for daemon, matched in daemons if matched & part))
        for part in parts
    ]
