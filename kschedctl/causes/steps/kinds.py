"""The kinds of fix, each with its cost, risk and usual consequence."""

from __future__ import annotations

from enum import Flag, IntEnum, StrEnum, auto
from typing import Final, Self


class Risk(IntEnum):
    """How much harm a fix can do. Disruptive fixes are shown only on request."""

    SAFE = 1
    TRADE_OFF = 2
    DISRUPTIVE = 3

    def __str__(self) -> str:
        return self.name.lower().replace("_", "-")


class Harm(StrEnum):
    """What a fix costs, as its trial shows."""

    DATA = "data"
    """The workload gets an empty volume, or loses one."""
    ARCHITECTURE = "architecture"
    RESERVED_NODES = "reserved-nodes"
    POLICY = "policy"
    """A rule of admission gets weaker."""
    BUDGET = "budget"
    """A quota or a PDB allows more."""
    REPLICAS = "replicas"
    """Another workload runs fewer pods."""


class StepLoss(StrEnum):
    """What a reader must know before making a step. The value is how the instruction names it."""

    OUTAGE = "an outage"
    DATA = "the volume's data"
    JOB_PROGRESS = "the Job's progress"
    POD = "a pod that nothing recreates"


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


class FixKind(StrEnum):
    """A kind of fix, with its relative effort, its least risk and its usual consequence.

    A step can override the last two, and a trial can raise the risk. `device-drop` is never suggested, but cost files
    may name it.
    """

    cost: float
    risk: Risk
    consequence: str
    traits: Trait

    def __new__(cls, name: str, cost: float, risk: Risk, consequence: str, traits: Trait = Trait.NONE) -> Self:
        """Make a member that equals its name in reports."""
        kind = str.__new__(cls, name)
        kind._value_ = name
        kind.cost = cost
        kind.risk = risk
        kind.consequence = consequence
        kind.traits = traits
        return kind

    WAIT = ("wait", 0.5, Risk.SAFE, "no change is needed", Trait.MANUAL)
    AUTOSCALE = (
        "autoscale",
        0.5,
        Risk.SAFE,
        "no action is needed. Without --autoscale, only existing nodes count for the verdict",
    )
    REVERT = ("revert", 0.6, Risk.TRADE_OFF, "undoes that change")
    SETTING = ("setting", 1.2, Risk.TRADE_OFF, "first find out why it is set")
    TYPO = ("typo", 0.8, Risk.TRADE_OFF, "changes the placement if it was not a typo")
    UNCORDON = (
        "uncordon",
        1,
        Risk.TRADE_OFF,
        "opens it to all pods, so first find out why it is cordoned",
        Trait.CAPACITY,
    )
    CORDON = ("cordon", 1, Risk.DISRUPTIVE, "no new pod can use a cordoned node")
    NODE_REPAIR = (
        "node-repair",
        1.5,
        Risk.SAFE,
        "the taint is removed once that is resolved",
        Trait.ASSUMED | Trait.MANUAL,
    )
    GATE = (
        "gate",
        1.5,
        Risk.SAFE,
        "scheduling then starts; the controller's status or logs show what it waits for",
        Trait.ASSUMED | Trait.MANUAL,
    )
    DEVICE_PLUGIN = (
        "device-plugin",
        1.5,
        Risk.SAFE,
        "if it stands for hardware, a node must have that",
        Trait.ASSUMED | Trait.MANUAL,
    )
    RESERVATION = (
        "reservation",
        1.5,
        Risk.TRADE_OFF,
        "needs a kubelet restart, and leaves less to system daemons",
        Trait.MANUAL,
    )
    ROLLOUT = ("rollout", 1.5, Risk.TRADE_OFF, "one replica fewer during rollouts")
    NEW_NODE = ("new-node", 1.8, Risk.SAFE, "adds cost", Trait.CAPACITY)
    POOL_LIMIT = ("pool-limit", 1.8, Risk.TRADE_OFF, "adds cost")
    QUOTA = ("quota", 1.8, Risk.TRADE_OFF, "ask the quota's owner")
    NEW_SERVICE_ACCOUNT = (
        "new-service-account",
        2,
        Risk.TRADE_OFF,
        "the pods may also need its roles, pull secrets and cloud identity",
        Trait.ASSUMED,
    )
    SECURITY_CONTEXT = (
        "security-context",
        2,
        Risk.TRADE_OFF,
        "an image that runs as root or needs capabilities then fails, so test it first",
        Trait.ASSUMED | Trait.COMPLIES,
    )
    SCALE_UP = ("scale-up", 2, Risk.TRADE_OFF, "the application must support the extra replica")
    PDB = ("pdb", 2, Risk.TRADE_OFF, "one replica can be down at a time")
    TOLERATION = ("toleration", 2, Risk.TRADE_OFF, "the pod can use any node with this taint")
    SPREAD_RELAX = ("spread-relax", 2, Risk.TRADE_OFF, "replicas may be spread less evenly")
    SELECTOR_RELAX = ("selector-relax", 2.5, Risk.DISRUPTIVE, "the pod can run on nodes that it excluded")
    LABEL_NODE = ("label-node", 2.5, Risk.TRADE_OFF, "other pods will rely on the label, so it must be true")
    MIN_COUNT = ("min-count", 3, Risk.TRADE_OFF, "the group can start with fewer pods")
    TOPOLOGY_KEY = ("topology-key", 3, Risk.TRADE_OFF, "the pods may be farther apart", Trait.MANUAL)
    SPREAD_ADD = ("spread-add", 2, Risk.TRADE_OFF, "a replica stays pending if its domain is full")
    SPREAD_DROP = ("spread-drop", 3, Risk.TRADE_OFF, "spreading is no longer guaranteed")
    SELECTOR_DROP = ("selector-drop", 3, Risk.DISRUPTIVE, "the pod can run on nodes that it excluded")
    AFFINITY_RELAX = ("affinity-relax", 2.5, Risk.DISRUPTIVE, "weakens the placement rule")
    AFFINITY_DROP = ("affinity-drop", 3, Risk.DISRUPTIVE, "the rule is no longer guaranteed")
    HOST_PORT = ("host-port", 3, Risk.DISRUPTIVE, "clients lose access through the node's port")
    PROFILE = (
        "profile",
        3,
        Risk.TRADE_OFF,
        "the current profile's placement rules no longer apply, so check why it has them",
    )
    TAINT = ("taint", 3, Risk.DISRUPTIVE, "opens a reserved node to all pods")
    CLAIM = ("claim", 3, Risk.TRADE_OFF, "the PVC binds to that volume")
    MOVE = ("move", 3, Risk.TRADE_OFF, "", Trait.CAPACITY | Trait.DISPLACES)
    REQUEST = ("request", 4, Risk.TRADE_OFF, "check actual usage first", Trait.CAPACITY)
    PRIORITY = (
        "priority",
        4,
        Risk.DISRUPTIVE,
        "outranks other workloads from now on",
        Trait.CAPACITY | Trait.DISPLACES,
    )
    STORAGE_CLASS = ("storage-class", 4, Risk.TRADE_OFF, "performance and price may differ")
    NEW_VOLUME = (
        "new-volume",
        4,
        Risk.TRADE_OFF,
        "the PVC binds to an empty volume, which needs a disk on that node",
        Trait.MANUAL,
    )
    NEW_CLASS = ("new-class", 4, Risk.SAFE, "needs a provisioner", Trait.ASSUMED | Trait.MANUAL)
    DEVICES = ("devices", 4, Risk.DISRUPTIVE, "the pod gets fewer or different devices")
    UNDO = ("undo", 4.5, Risk.TRADE_OFF, "undoes a change that may be meant")
    SCALE_DOWN = (
        "scale-down",
        5,
        Risk.DISRUPTIVE,
        "takes replicas from another workload",
        Trait.CAPACITY | Trait.DISPLACES,
    )
    POD_LIMIT = ("pod-limit", 5, Risk.TRADE_OFF, "needs free pod IPs and a kubelet restart", Trait.MANUAL)
    VOLUME_LIMIT = (
        "volume-limit",
        5,
        Risk.DISRUPTIVE,
        "volumes fail to attach unless the instance type supports it",
        Trait.MANUAL,
    )
    EVICT = ("evict", 6, Risk.DISRUPTIVE, "", Trait.CAPACITY | Trait.DISPLACES)
    NEW_CLAIM = ("new-claim", 7, Risk.DISRUPTIVE, "the pod starts without its data")
    DEVICE_DROP = ("device-drop", 8, Risk.DISRUPTIVE, "")
    DATA_LOSS = ("data-loss", 10, Risk.DISRUPTIVE, "its data is lost")


HOST_PORT_MOVES: Final = "adds cost; the pod moves, so clients of its host port on the old node lose access"
"""The consequence of new nodes for a rollout whose pods have host ports."""


def has_trait(kind: str, trait: Trait) -> bool:
    """Return whether a kind of fix has a trait. A report of another release may name an unknown kind."""
    return any(trait in known.traits for known in FixKind if known == kind)


def risk_of_reduction(old_amount: int, new_amount: int) -> Risk:
    """Rate the reduction of a request. Cutting more than 25% is disruptive."""
    return Risk.TRADE_OFF if 4 * new_amount >= 3 * old_amount else Risk.DISRUPTIVE
