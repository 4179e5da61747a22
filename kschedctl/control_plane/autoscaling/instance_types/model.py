"""The instance type model that Karpenter, Cluster Autoscaler and `plan` share."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from kschedctl.objects.meta import NodeSelectorRequirement, ResourceList
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import parse_quantity

INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
CAPACITY_TYPE: Final = "karpenter.sh/capacity-type"
ON_DEMAND: Final = "on-demand"
SPOT: Final = "spot"


class Offering(Struct, frozen=True, rename="camel"):
    """One way to launch an instance type.

    Attributes:
        zone: The zone, or "" for a node without one.
        capacity_type: `on-demand` or `spot`.
        price: The hourly price, if known.
        available: Whether it can be launched now.
    """

    zone: str = ""
    capacity_type: str = ON_DEMAND
    price: float | None = None
    available: bool = True


class InstanceType(Struct, frozen=True, rename="camel"):
    """A kind of machine.

    Attributes:
        name: Its name, such as `m5.large`.
        labels: The labels of every such machine. Zone and capacity type are in `offerings`.
        requirements: Labels that it lacks, or that have several possible values.
        capacity: Its total resources.
        overhead: The resources reserved for the system, excluding DaemonSet pods.
        offerings: Where and how it can be launched.
        volume_limits: The maximum number of attached volumes per CSI driver.
        node_class: The Karpenter node class that these figures hold for, or "" for any.
        like: An existing node of this type, whose static pods, CSI drivers and devices a new node also has.
        template: The node that a catalogue describes, with its pool's labels and taints.
        limit: The maximum number of nodes that a plan may add.
    """

    name: str
    labels: dict[str, str] = {}
    requirements: tuple[NodeSelectorRequirement, ...] = ()
    capacity: ResourceList = {}
    overhead: ResourceList = {}
    offerings: tuple[Offering, ...] = ()
    volume_limits: dict[str, int] = {}
    node_class: str = ""
    like: str = ""
    template: Node | None = None
    limit: int | None = None

    def allocatable(self) -> ResourceList:
        """Return capacity minus overhead, with huge pages also taken from memory. No amount is negative."""
        allocatable_amounts = {
            name: parse_quantity(raw_capacity) - parse_quantity(self.overhead.get(name, 0))
            for name, raw_capacity in self.capacity.items()
        }
        for name, raw_capacity in self.capacity.items():
            if name.startswith("hugepages-") and "memory" in allocatable_amounts:
                allocatable_amounts["memory"] -= parse_quantity(raw_capacity)
        return {name: str(amount) if amount.nano > 0 else "0" for name, amount in allocatable_amounts.items()}


class InstanceTypes(Struct, frozen=True):
    """A catalogue of instance types.

    Attributes:
        types: The types, in the order of their source.
        partial: Whether more types may exist, so that "no type fits" proves nothing.
        source: The file they were read from, or "" for the cluster's own nodes.
    """

    types: tuple[InstanceType, ...] = ()
    partial: bool = False
    source: str = ""

    @property
    def has_prices(self) -> bool:
        """Whether every offering has a price."""
        offerings = (offering for instance_type in self.types for offering in instance_type.offerings)
        return bool(self.types) and all(offering.price is not None for offering in offerings)

    def for_node_class(self, node_class: str) -> tuple[InstanceType, ...]:
        """Return one type per name, preferring the figures observed with a node class."""
        type_by_name: dict[str, InstanceType] = {}
        for instance_type in self.types:
            if instance_type.name not in type_by_name or instance_type.node_class == node_class:
                type_by_name[instance_type.name] = instance_type
        return tuple(type_by_name.values())
