"""Look up the node type that a pool moves to: in the running nodes, a catalogue or a list of EC2 types."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types import aws_labels
from kschedctl.control_plane.autoscaling.instance_types.aws import AwsNodeClass, aws_instance_type
from kschedctl.control_plane.autoscaling.instance_types.catalogue import CatalogueEntry
from kschedctl.control_plane.autoscaling.instance_types.estimates import (
    Bound,
    Estimate,
    capped_pod_limit,
    estimate_allocatable,
    estimate_pod_limit,
    has_size_of,
    pod_limit,
)
from kschedctl.control_plane.autoscaling.instance_types.from_nodes import INSTANCE_TYPE_LABELS
from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile
from kschedctl.control_plane.autoscaling.instance_types.new_node import build_csi_node
from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import detect_platform
from kschedctl.errors import InputError, UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.node import Node, Taint, allocatable_of
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.node_selection import did_you_mean, select_nodes
from kschedctl.objects.pods.pod_requests import EPHEMERAL_STORAGE
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import ARCH, INSTANCE_TYPE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.products.node_types import RESERVATIONS, architecture_of, is_machine_label, machine_label_row
from kschedctl.products.platforms import EKS

_FROM_KUBELET: Final = (ARCH, f"beta.{ARCH}", *INSTANCE_TYPE_LABELS)
_NOMINAL: Final = AwsNodeClass(vm_memory_overhead=0)


class PoolType(Struct, frozen=True):
    """A node type, as one pool would run it.

    Attributes:
        name: Its name.
        labels: The labels that come with it.
        resources: Its allocatable resources, unless `estimates` has them.
        estimates: The amounts that are uncertain.
        like: A running node of this type, which shows its attach limits and devices.
        csi_node: Otherwise its attach limits, if they are known.
        taints: The taints that come with it.
        zones: The zones that offer it. Empty if all do.
        price: The hourly price of one node, if it is known.
        max_nodes: The most nodes that can be added, if there is a limit.
        assumed_labels: The keys in `labels` that have the old type's value, because nothing shows the new one.
    """

    name: str
    labels: Mapping[str, str]
    resources: ResourceList
    estimates: Mapping[str, Estimate] = {}
    like: Node | None = None
    csi_node: CsiNode | None = None
    taints: tuple[Taint, ...] = ()
    zones: tuple[str, ...] = ()
    price: float | None = None
    max_nodes: int | None = None
    assumed_labels: frozenset[str] = frozenset()

    def allocatable(self, bound: Bound = "likely") -> ResourceList:
        """Return the allocatable resources of one node."""
        return self.resources | {resource: estimate.at(bound) for resource, estimate in self.estimates.items()}

    def describes(self, node: Node) -> bool:
        """Return whether a node already has this type."""
        if self.like is None or type_of(node) != type_of(self.like):
            return False
        # A type with a name of its own may share its label with other machines, as k3s and RKE2 give all nodes one.
        is_named = bool(self.name) and type_of(node) == self.name
        return is_named or has_size_of(node, self.like)


def type_of(node: Node) -> str:
    """Return a node's instance type. Empty if no label gives it."""
    return node.metadata.first_label(INSTANCE_TYPE_LABELS) or ""


def architecture(labels: Mapping[str, str]) -> str:
    """Return the architecture of a node with these labels."""
    return labels.get(ARCH) or labels.get(f"beta.{ARCH}") or architecture_of(labels.get(INSTANCE_TYPE, ""))


class PoolTypes:
    """The node types that are open to the pool of `members`, in a cluster of `nodes`."""

    def __init__(self, members: Sequence[Node], nodes: list[Node], file: InstanceTypeFile | None) -> None:
        self._nodes = nodes
        self._file = file
        own_types = group_pairs((type_of(node), node) for node in members)
        self._running = group_pairs((type_of(node), node) for node in nodes if pod_limit(node)) | own_types
        self._old_node = _representative(max(own_types.values(), key=len))
        self._entries = {entry.name: entry for entry in (file.entries if file else ())}
        self._ec2_types = {ec2_type.instance_type: ec2_type for ec2_type in (file.ec2_types if file else ())}
        self._reservation = RESERVATIONS.get(detect_platform(members).name)

    @property
    def names(self) -> list[str]:
        """The types of the file, or else those that run."""
        return [*self._entries, *self._ec2_types] or sorted(filter(None, self._running))

    def get(self, name: str) -> PoolType:
        """Return a type. The empty name stands for the pool's most common one.

        Raises:
            UsageError: It was not found.
            InputError: Its entry in the catalogue copies a node that was not found.
        """
        if not name:
            return self._from_node(type_of(self._old_node), self._old_node)
        if entry := self._entries.get(name):
            pool_type = replace(self._from_entry(entry), zones=entry.zones, price=entry.price, max_nodes=entry.limit)
        elif name in self._running:
            pool_type = self._from_node(name, _representative(self._running[name]))
        elif name in self._ec2_types:
            pool_type = self._from_ec2(name)
        else:
            raise self._not_found(name)
        return self._with_machine_labels(self._with_pool_resources(pool_type))

    def price_by_size(self, node: Node) -> float | None:
        """Return the price of the first entry in the catalogue that states the size of a node."""
        entries = self._entries.values()
        return next((entry.price for entry in entries if entry.template and has_size_of(node, entry.template)), None)

    def _not_found(self, name: str) -> UsageError:
        names = sorted({*self.names, *filter(None, self._running)})
        if self._file is None:
            running_text = f" The nodes have {format_names(names)}." if names else ""
            hint = f"Describe it in a catalogue, and pass that with --instance-types FILE.{running_text}"
            return UsageError(f"no node has the type {name!r}", hint=hint)
        hint = did_you_mean(name, names) or f"The types are {format_names(names)}."
        return UsageError(f"node type {name!r} not found in the cluster or in {self._file.path}", hint=hint)

    def _from_node(self, name: str, node: Node) -> PoolType:
        labels = {key: value for key, value in node.metadata.labels.items() if is_machine_label(key)}
        resources = dict(allocatable_of(node))
        if EPHEMERAL_STORAGE in allocatable_of(self._old_node):
            resources[EPHEMERAL_STORAGE] = allocatable_of(self._old_node)[EPHEMERAL_STORAGE]
        estimates = {}
        old_limit = pod_limit(self._old_node)
        if self._reservation and self._reservation.pool_sets_pod_limit:
            resources["pods"] = old_limit
            if self._reservation.memory_by_pods and old_limit != pod_limit(node):
                estimates = estimate_allocatable(node.status.capacity, old_limit, self._reservation, self._old_node)
        elif (old_default := self._default_pod_limit(self._old_node)) and (default := self._default_pod_limit(node)):
            limit = estimate_pod_limit(default, old_limit, old_default)
            estimates = {"pods": capped_pod_limit(limit, resources, self._old_node)}
        elif self._reservation:
            limit = Estimate(pod_limit(node), pod_limit(node), pod_limit(node))
            estimates = {"pods": capped_pod_limit(limit, resources, self._old_node)}
        return PoolType(name, labels, resources, {} if node is self._old_node else estimates, like=node)

    def _from_entry(self, entry: CatalogueEntry) -> PoolType:
        if (template := entry.template) is None:
            try:
                return self._from_node(entry.name, select_nodes(self._nodes, entry.like_node)[0])
            except UsageError as error:
                raise InputError(error.message, place=entry.location, hint=error.hint) from error
        if running := self._running.get(type_of(template)):
            return self._from_node(entry.name, _representative(running))
        is_for_pool = node_pool(template) in (None, node_pool(self._old_node))
        labels = {
            key: value for key, value in template.metadata.labels.items() if is_for_pool or is_machine_label(key)
        }
        if f"{aws_labels.PREFIX}family" in self._old_node.metadata.labels:
            labels = aws_labels.labels_from_name(type_of(template)) | labels
        taints = template.spec.taints if is_for_pool else ()
        return PoolType(entry.name, labels, allocatable_of(template), self._estimates_for(template), taints=taints)

    def _estimates_for(self, template: Node) -> dict[str, Estimate]:
        max_pods = pod_limit(template) or pod_limit(self._old_node)
        resources = allocatable_of(template)
        estimates = {}
        if not template.status.allocatable:
            estimates = estimate_allocatable(resources, max_pods, self._reservation, self._old_node, type_of(template))
        if "pods" in template.status.allocatable:
            return estimates
        limit = Estimate(max_pods, max_pods, max_pods)
        if "pods" not in resources and self._reservation and self._reservation.pod_limit_range:
            lowest, highest = self._reservation.pod_limit_range
            limit = Estimate(min(lowest, max_pods), max_pods, max(highest, max_pods))
        return estimates | {"pods": capped_pod_limit(limit, resources, self._old_node)}

    def _from_ec2(self, name: str) -> PoolType:
        machine = aws_instance_type(self._ec2_types[name], _NOMINAL)
        default_limit = int(machine.capacity["pods"])
        estimates = estimate_allocatable(machine.capacity, default_limit, RESERVATIONS[EKS.name], self._old_node)
        old_default = self._default_pod_limit(self._old_node)
        limit = estimate_pod_limit(default_limit, pod_limit(self._old_node), old_default)
        estimates["pods"] = capped_pod_limit(limit, machine.capacity, self._old_node)
        labels = {INSTANCE_TYPE: name, ARCH: machine.labels[ARCH]}
        if f"{aws_labels.PREFIX}family" in self._old_node.metadata.labels:
            labels |= machine.labels
        resources = {
            resource: amount for resource, amount in machine.capacity.items() if resource != EPHEMERAL_STORAGE
        }
        return PoolType(name, labels, resources, estimates, csi_node=build_csi_node(machine, name))

    def _default_pod_limit(self, node: Node) -> int | None:
        ec2_type = self._ec2_types.get(type_of(node))
        return None if ec2_type is None else int(aws_instance_type(ec2_type, _NOMINAL).capacity["pods"])

    def _with_machine_labels(self, pool_type: PoolType) -> PoolType:
        """Add the labels that describe the old machines, and for which the new type states no value."""
        labels = dict(pool_type.labels)
        assumed = set()
        for key, old_value in self._old_node.metadata.labels.items():
            row = machine_label_row(key)
            if row is None or key in labels or key in _FROM_KUBELET:
                continue
            if row.device and not parse_quantity(pool_type.resources.get(row.device, 0)).nano:
                continue
            pattern = row.from_type_name.get(key)
            if row.is_same_on_all_types:
                labels[key] = old_value
            elif pattern and (name_part := re.match(pattern, labels.get(INSTANCE_TYPE, ""))):
                labels[key] = name_part[0]
            elif pool_type.like is None:
                labels[key] = old_value
                assumed.add(key)
        return replace(pool_type, labels=labels, assumed_labels=frozenset(assumed))

    def _with_pool_resources(self, pool_type: PoolType) -> PoolType:
        """Add the pool's disk. Its huge pages and the resources of its device plugins may or may not come back."""
        resources = pool_type.allocatable()
        estimates = {name: amounts for name, amounts in pool_type.estimates.items() if amounts.low != amounts.high}
        for name, amount in allocatable_of(self._old_node).items():
            is_configured = ("/" in name or name.startswith("hugepages-")) and not names_accelerator(name)
            if name == EPHEMERAL_STORAGE:
                resources.setdefault(name, amount)
            elif is_configured and name not in resources and parse_quantity(amount).nano:
                estimates[name] = Estimate(0, amount, amount)
        return replace(pool_type, resources=resources, estimates=estimates)


def _representative(nodes: Sequence[Node]) -> Node:
    """Return the smallest node among those whose device plugins have started."""

    def rank(node: Node) -> tuple[int, int, str]:
        amounts = {name: parse_quantity(amount).nano for name, amount in allocatable_of(node).items()}
        return -sum(map(bool, amounts.values())), amounts.get("memory", 0), node.name

    return min(nodes, key=rank)
