"""What agents provide, and what an added node lacks without them."""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple

from msgspec import Struct

from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node, Taint


class Role(Enum):
    """What an agent does for its node. The value words what the node is like without it."""

    NETWORK = "stay NotReady"
    STARTUP = "keep the startup taint {}"
    DEVICE_PLUGIN = "offer no {}"
    DEVICE_DRIVER = "lack the driver for {}"
    DRA_PLUGIN = "have no devices of {}"
    CSI_PLUGIN = "lack the CSI driver {}"


class Provision(NamedTuple):
    """Something that an agent provides. `key` names the resource or the driver, or the taint that it removes."""

    role: Role
    key: str

    @property
    def is_resource(self) -> bool:
        """Whether `key` is an extended resource."""
        return self.role in (Role.DEVICE_PLUGIN, Role.DEVICE_DRIVER)

    @property
    def is_taint(self) -> bool:
        """Whether `key` is that of a taint."""
        return self.role in (Role.NETWORK, Role.STARTUP)


class Obstacle(Struct, frozen=True):
    """What keeps an agent off a node: some `taints`, its deletion, or else an edit of a selector or a label."""

    agent: DaemonSet
    taints: tuple[Taint, ...] = ()
    is_deleted: bool = False

    def __str__(self) -> str:
        if self.taints:
            return f"DaemonSet {self.agent.full_name} does not tolerate the taint {self.taints[0]}"
        return f"DaemonSet {self.agent.full_name} {'is deleted' if self.is_deleted else 'no longer selects them'}"

    @property
    def taint_names(self) -> str:
        """The keys of the taints, as a phrase."""
        keys = list(dict.fromkeys(taint.key for taint in self.taints))
        return f"the taint{'s' if len(keys) > 1 else ''} {' and '.join(keys)}"

    @property
    def advice(self) -> str:
        """The instruction that removes the obstacle."""
        if self.taints:
            return f"Let DaemonSet {self.agent.full_name} tolerate {self.taint_names}"
        if self.is_deleted:
            return f"Keep DaemonSet {self.agent.full_name}, or install another that does its work"
        return f"Make the new nodes match the node selection of DaemonSet {self.agent.full_name} again"


class Lack(Struct, frozen=True):
    """Something that an added node does not get.

    Attributes:
        provision: What it does not get.
        obstacle: Why not.
        witness: A node of the input that has it from that agent.
        taint: The taint that stays on the node, if the agent would have removed one.
    """

    provision: Provision
    obstacle: Obstacle
    witness: Node
    taint: Taint | None = None

    @property
    def effect(self) -> str:
        """The words that follow "new nodes"."""
        return self.provision.role.value.format(self.provision.key)


class AddedNode(Struct, frozen=True):
    """A node that a simulation has added.

    Attributes:
        complete: The node as it is if all its agents run.
        source: The name of the node that it is modeled on, if any.
        lacks: What it does not get.
    """

    complete: Node
    source: str
    lacks: tuple[Lack, ...] = ()
