"""The kinds of fix, each with its cost, risk and usual consequence."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Flag, IntEnum, auto
from typing import Final, Literal, NamedTuple

Proof = Literal["passes", "some-orders", "partial", "one-pod", "assumed"]
"""How far a fix is verified."""


class Risk(IntEnum):
    """How much harm a fix can do. Disruptive fixes are shown only on request."""

    SAFE = 1
    TRADE_OFF = 2
    DISRUPTIVE = 3

    def __str__(self) -> str:
        return self.name.lower().replace("_", "-")


class Trait(Flag):
    """What sets some kinds of fix apart."""

    NONE = 0
    ASSUMED = auto()
    """The simulation only assumes that a repair works."""
    MANUAL = auto()
    """It needs a person, so there is no command."""
    CAPACITY = auto()
    """It makes up for missing capacity instead of correcting a setting."""
    COMPLIES = auto()
    """It meets a rule, which does not show whether the rule or the workload has changed."""
    DISPLACES = auto()
    """It evicts or preempts other pods."""


class FixKind(NamedTuple):
    """The relative effort of a kind of fix, its risk, and its usual consequence."""

    cost: float
    risk: Risk
    consequence: str
    traits: Trait = Trait.NONE


FIX_KINDS: Final[Mapping[str, FixKind]] = {
    "wait": FixKind(0.5, Risk.SAFE, "no change is needed", Trait.MANUAL),
    "autoscale": FixKind(
        0.5, Risk.SAFE, "no action is needed. Without --autoscale, only existing nodes count for the verdict"
    ),
    "revert": FixKind(0.6, Risk.TRADE_OFF, "undoes that change"),
    "setting": FixKind(1.2, Risk.TRADE_OFF, "first find out why it is set"),
    "typo": FixKind(0.8, Risk.TRADE_OFF, "changes the placement if it was not a typo"),
    "uncordon": FixKind(
        1, Risk.TRADE_OFF, "opens it to all pods, so first find out why it is cordoned", Trait.CAPACITY
    ),
    "cordon": FixKind(1, Risk.DISRUPTIVE, "no new pod can use a cordoned node"),
    "node-repair": FixKind(1.5, Risk.SAFE, "the taint is removed once that is resolved", Trait.ASSUMED | Trait.MANUAL),
    "gate": FixKind(
        1.5,
        Risk.SAFE,
        "scheduling then starts; the controller's status or logs show what it waits for",
        Trait.ASSUMED | Trait.MANUAL,
    ),
    "device-plugin": FixKind(
        1.5, Risk.SAFE, "if it stands for hardware, a node must have that", Trait.ASSUMED | Trait.MANUAL
    ),
    "rollout": FixKind(1.5, Risk.TRADE_OFF, "one replica fewer during rollouts"),
    "new-node": FixKind(1.8, Risk.SAFE, "adds cost", Trait.CAPACITY),
    "pool-limit": FixKind(1.8, Risk.TRADE_OFF, "adds cost"),
    "quota": FixKind(1.8, Risk.SAFE, "ask the quota's owner"),
    "new-service-account": FixKind(
        2, Risk.TRADE_OFF, "the pods may also need its roles, pull secrets and cloud identity", Trait.ASSUMED
    ),
    "security-context": FixKind(
        2,
        Risk.TRADE_OFF,
        "an image that runs as root or needs capabilities then fails, so test it first",
        Trait.ASSUMED | Trait.COMPLIES,
    ),
    "scale-up": FixKind(2, Risk.TRADE_OFF, "the application must support the extra replica"),
    "pdb": FixKind(2, Risk.TRADE_OFF, "one replica can be down at a time"),
    "toleration": FixKind(2, Risk.TRADE_OFF, "the pod can use any node with this taint"),
    "spread-relax": FixKind(2, Risk.TRADE_OFF, "replicas may be spread less evenly"),
    "selector-relax": FixKind(2.5, Risk.DISRUPTIVE, "the pod can run on nodes that it excluded"),
    "label-node": FixKind(2.5, Risk.TRADE_OFF, "other pods will rely on the label, so it must be true"),
    "min-count": FixKind(3, Risk.TRADE_OFF, "the group can start with fewer pods"),
    "topology-key": FixKind(3, Risk.TRADE_OFF, "the pods may be farther apart", Trait.MANUAL),
    "spread-add": FixKind(2, Risk.TRADE_OFF, "a replica stays pending if its domain is full"),
    "spread-drop": FixKind(3, Risk.TRADE_OFF, "spreading is no longer guaranteed"),
    "selector-drop": FixKind(3, Risk.DISRUPTIVE, "the pod can run on nodes that it excluded"),
    "affinity-relax": FixKind(2.5, Risk.DISRUPTIVE, "weakens the placement rule"),
    "affinity-drop": FixKind(3, Risk.DISRUPTIVE, "the rule is no longer guaranteed"),
    "host-port": FixKind(3, Risk.DISRUPTIVE, "clients lose access through the node's port"),
    "profile": FixKind(
        3, Risk.TRADE_OFF, "the current profile's placement rules no longer apply, so check why it has them"
    ),
    "taint": FixKind(3, Risk.DISRUPTIVE, "opens a reserved node to all pods"),
    "claim": FixKind(3, Risk.TRADE_OFF, "the PVC binds to that volume"),
    "move": FixKind(3, Risk.TRADE_OFF, "", Trait.CAPACITY | Trait.DISPLACES),
    "request": FixKind(4, Risk.TRADE_OFF, "check actual usage first", Trait.CAPACITY),
    "priority": FixKind(4, Risk.DISRUPTIVE, "outranks other workloads from now on", Trait.CAPACITY | Trait.DISPLACES),
    "storage-class": FixKind(4, Risk.TRADE_OFF, "performance and price may differ"),
    "new-volume": FixKind(
        4, Risk.TRADE_OFF, "the PVC binds to an empty volume, which needs a disk on that node", Trait.MANUAL
    ),
    "new-class": FixKind(4, Risk.SAFE, "needs a provisioner", Trait.ASSUMED | Trait.MANUAL),
    "devices": FixKind(4, Risk.DISRUPTIVE, "the pod gets fewer or different devices"),
    "undo": FixKind(4.5, Risk.TRADE_OFF, "undoes a change that may be meant"),
    "scale-down": FixKind(
        5, Risk.DISRUPTIVE, "takes replicas from another workload", Trait.CAPACITY | Trait.DISPLACES
    ),
    "pod-limit": FixKind(5, Risk.TRADE_OFF, "needs free pod IPs and a kubelet restart", Trait.MANUAL),
    "volume-limit": FixKind(
        5, Risk.DISRUPTIVE, "volumes fail to attach unless the instance type supports it", Trait.MANUAL
    ),
    "evict": FixKind(6, Risk.DISRUPTIVE, "", Trait.CAPACITY | Trait.DISPLACES),
    "new-claim": FixKind(7, Risk.DISRUPTIVE, "the pod starts without its data"),
    "device-drop": FixKind(8, Risk.DISRUPTIVE, ""),
    "data-loss": FixKind(10, Risk.DISRUPTIVE, "its data is lost"),
}
"""A step can override the risk and the consequence. That of an eviction comes from its simulation.

`device-drop` is never suggested, but cost files may name it.
"""

HOST_PORT_MOVES: Final = "adds cost; the pod moves, so clients of its host port on the old node lose access"
"""The consequence of new nodes for a rollout whose pods have host ports."""


def has_trait(kind: str, trait: Trait) -> bool:
    """Return whether a kind of fix has a trait. A report of another release may name an unknown kind."""
    return kind in FIX_KINDS and trait in FIX_KINDS[kind].traits


def risk_of_reduction(old_amount: int, new_amount: int) -> Risk:
    """Rate the reduction of a request. Cutting more than 25% is disruptive."""
    return Risk.TRADE_OFF if 4 * new_amount >= 3 * old_amount else Risk.DISRUPTIVE
