"""The kinds of fix, each with its cost, risk and usual consequence.

The cost ranks the fixes that work: uncordoning a node (1) is suggested before adding one (1.8), and that before
lowering a request (4). The risk decides whether a fix is shown by default. The consequence is the sentence that a
report prints after the instruction, such as "Check actual usage first."
"""

from __future__ import annotations

from enum import Enum, Flag, IntEnum, StrEnum, auto
from typing import Final, Literal, Self

Proof = Literal["passes", "some-orders", "partial", "one-pod", "assumed", "untested"]
"""How far a fix is verified."""

FixScope = Literal["question", "workload", "result"]
"""What a fix was sought for. `result` restates what a command has found itself, such as the nodes of a plan."""


def step_label(proof: Proof | None, extent: str = "") -> str:
    """Return the label of a step. Without a proof, it has none.

    Args:
        proof: How far a simulation has verified the step.
        extent: What that simulation has covered, if the label must say so, such as `for pool data`.
    """
    if proof in (None, "untested"):
        return ""
    if proof in ("assumed", "some-orders"):
        return "partly tested"
    return f"tested {'for one pod' if proof == 'one-pod' else extent}".rstrip()


class Risk(IntEnum):
    """How much harm a fix can do. Disruptive fixes are shown only on request."""

    SAFE = 1
    TRADE_OFF = 2
    DISRUPTIVE = 3

    def __str__(self) -> str:
        return self.name.lower().replace("_", "-")


class Harm(StrEnum):
    """A side effect of a fix, found by comparing the simulations with and without the fix."""

    DATA = "data"
    """The workload gets an empty volume, or loses one."""
    ARCHITECTURE = "architecture"
    """The pods move to nodes with another CPU architecture."""
    RESERVED_NODES = "reserved-nodes"
    """The pods move to nodes that are reserved for other workloads."""
    POLICY = "policy"
    """A rule of admission gets weaker."""
    BUDGET = "budget"
    """A quota or a PDB allows more."""
    REPLICAS = "replicas"
    """Another workload runs fewer pods."""
    INTERRUPTION = "interruption"
    """A workload has no ready pod for a while, or a Job or a bare pod loses its work."""


class Drawback(StrEnum):
    """What counts against a fix, the gravest first. Fixes are sorted by these, and then by their cost.

    A fix that leaves the cause in place only puts off the repair and its price. Taking back what the user meant
    comes late, but still before a harm, since it restores a state that has worked.
    """

    NOT_IN_SOURCE = "not-in-source"
    """No edit of the chart's values or of the repository makes it."""
    WORKAROUND = "workaround"
    SIDE_ISSUE = "side-issue"
    """It was sought for a part of the question, and another fix for the whole or for the leading part."""
    DISRUPTIVE = "disruptive"
    DRASTIC = "drastic"
    LEAVES_CAUSE = "leaves-cause"
    INCOMPLETE = "incomplete"
    OUTAGE = "outage"
    SIDE_EFFECT = "side-effect"
    UNDOES_INTENT = "undoes-intent"
    LOSS = "loss"
    INDIRECT = "indirect"
    OTHER_WORKLOAD = "other-workload"
    STRANDS_VICTIM = "strands-victim"
    LAST_RESORT = "last-resort"
    NO_EVIDENCE = "no-evidence"
    """Nothing shows that the field has changed. This alone counts less than the cost."""


class Trait(Flag):
    """Properties that several kinds of fix share, so that the search and the reports need not list those kinds."""

    NONE = 0
    ASSUMED = auto()
    """The simulation only assumes that a repair works."""
    MANUAL = auto()
    """The fix needs a person, so there is no command."""
    CAPACITY = auto()
    """The fix makes up for missing capacity instead of correcting a setting."""
    COMPLIES = auto()
    """The fix makes a workload meet a rule. That does not show whether the rule or the workload is at fault."""
    DISPLACES = auto()
    """The fix evicts or preempts other pods."""
    UNDOES = auto()
    """The fix sets a field back to its earlier value."""
    LOWERS_DEMANDS = auto()
    """The fix makes a pod ask less of its node, and leaves the nodes as they are."""


class FixKind(StrEnum):
    """A kind of fix. Each member lists its name in reports, its relative cost, risk, consequence and traits.

    A step can override the risk and the consequence, and a simulation can raise the risk. `device-drop` is never
    suggested, but cost files may name it.
    """

    cost: float
    risk: Risk
    consequence: str
    traits: Trait

    def __new__(cls, name: str, cost: float, risk: Risk, consequence: str, traits: Trait = Trait.NONE) -> Self:
        """Create a member whose value is the name alone, so that `FixKind.WAIT == "wait"`."""
        kind = str.__new__(cls, name)
        kind._value_ = name
        kind.cost = cost
        kind.risk = risk
        kind.consequence = consequence
        kind.traits = traits
        return kind

    WAIT = ("wait", 0.5, Risk.SAFE, "No change is needed.", Trait.MANUAL)
    AUTOSCALE = (
        "autoscale",
        0.5,
        Risk.SAFE,
        "That needs no change. To count those nodes, run this again with --autoscale.",
    )
    REVERT = ("revert", 0.6, Risk.TRADE_OFF, "", Trait.UNDOES)
    SETTING = ("setting", 1.2, Risk.TRADE_OFF, "First find out why it is set.")
    EDIT = ("edit", 1.2, Risk.TRADE_OFF, "")
    WORKAROUND = ("workaround", 5, Risk.TRADE_OFF, "")
    TYPO = ("typo", 0.8, Risk.TRADE_OFF, "The old value looks like a mistake.")
    UNCORDON = (
        "uncordon",
        1,
        Risk.TRADE_OFF,
        "Do so only if no drain or maintenance is still under way there.",
        Trait.CAPACITY,
    )
    CORDON = ("cordon", 1, Risk.DISRUPTIVE, "No new pod can use a cordoned node.")
    NODE_REPAIR = (
        "node-repair",
        1.5,
        Risk.SAFE,
        "Its taint then goes away.",
        Trait.ASSUMED | Trait.MANUAL,
    )
    GATE = (
        "gate",
        1.5,
        Risk.SAFE,
        "The controller's status or logs show what it waits for.",
        Trait.ASSUMED | Trait.MANUAL,
    )
    DEVICE_PLUGIN = (
        "device-plugin",
        1.5,
        Risk.SAFE,
        "If no node has such a device, add one that does.",
        Trait.ASSUMED | Trait.MANUAL,
    )
    OUT_OF_SERVICE = (
        "out-of-service",
        2,
        Risk.TRADE_OFF,
        "If it may still run, restore it instead, since two pods could corrupt one volume.",
        Trait.CAPACITY,
    )
    NODE_AGENT = ("node-agent", 1.5, Risk.TRADE_OFF, "That restarts the DaemonSet's pods.")
    RESERVATION = (
        "reservation",
        1.5,
        Risk.TRADE_OFF,
        "That needs a kubelet restart, and leaves less to system daemons.",
        Trait.MANUAL,
    )
    ROLLOUT = ("rollout", 1.5, Risk.TRADE_OFF, "One replica is down during rollouts.")
    NEW_NODE = ("new-node", 1.8, Risk.SAFE, "That adds cost.", Trait.CAPACITY)
    POOL_LIMIT = ("pool-limit", 1.8, Risk.TRADE_OFF, "That adds cost.")
    QUOTA = ("quota", 1.8, Risk.TRADE_OFF, "Ask the quota's owner first.")
    NEW_SERVICE_ACCOUNT = (
        "new-service-account",
        2,
        Risk.TRADE_OFF,
        "It may also need roles, pull secrets and a cloud identity.",
        Trait.ASSUMED,
    )
    SECURITY_CONTEXT = (
        "security-context",
        2,
        Risk.TRADE_OFF,
        "First check that the image runs without root or capabilities.",
        Trait.ASSUMED | Trait.COMPLIES,
    )
    SCALE_UP = ("scale-up", 2, Risk.TRADE_OFF, "The application must support the extra replica.")
    PDB = ("pdb", 2, Risk.TRADE_OFF, "One replica can then be down at a time.")
    TOLERATION = ("toleration", 2, Risk.TRADE_OFF, "The pods can then use any node with this taint.")
    SPREAD_RELAX = ("spread-relax", 2, Risk.TRADE_OFF, "Replicas may be spread less evenly.")
    SELECTOR_RELAX = (
        "selector-relax",
        2.5,
        Risk.DISRUPTIVE,
        "The pods can then also run on other nodes.",
        Trait.LOWERS_DEMANDS,
    )
    LABEL_NODE = ("label-node", 2.5, Risk.TRADE_OFF, "Other pods will rely on the label, so it must be true.")
    MIN_COUNT = ("min-count", 3, Risk.TRADE_OFF, "The group can then start with fewer pods.")
    TOPOLOGY_KEY = ("topology-key", 3, Risk.TRADE_OFF, "The pods may be farther apart.", Trait.MANUAL)
    SPREAD_ADD = ("spread-add", 2, Risk.TRADE_OFF, "A replica then stays pending if its node or zone is full.")
    SPREAD_DROP = ("spread-drop", 3, Risk.TRADE_OFF, "Spreading is no longer guaranteed.")
    SELECTOR_DROP = (
        "selector-drop",
        3,
        Risk.DISRUPTIVE,
        "The pods can then also run on other nodes.",
        Trait.LOWERS_DEMANDS,
    )
    AFFINITY_RELAX = ("affinity-relax", 2.5, Risk.DISRUPTIVE, "That weakens the placement rule.", Trait.LOWERS_DEMANDS)
    AFFINITY_DROP = ("affinity-drop", 3, Risk.DISRUPTIVE, "The rule is no longer guaranteed.", Trait.LOWERS_DEMANDS)
    HOST_PORT = ("host-port", 3, Risk.DISRUPTIVE, "Clients lose access through the node's port.")
    PROFILE = (
        "profile",
        3,
        Risk.TRADE_OFF,
        "The placement rules of its current scheduler no longer apply.",
    )
    TAINT = ("taint", 3, Risk.DISRUPTIVE, "That opens a reserved node to all pods.")
    CLAIM = ("claim", 3, Risk.TRADE_OFF, "The PVC binds to that volume.")
    MOVE = ("move", 3, Risk.TRADE_OFF, "", Trait.CAPACITY | Trait.DISPLACES)
    REQUEST = ("request", 4, Risk.TRADE_OFF, "Check actual usage first.", Trait.CAPACITY | Trait.LOWERS_DEMANDS)
    PRIORITY = (
        "priority",
        4,
        Risk.DISRUPTIVE,
        "It then outranks other workloads.",
        Trait.CAPACITY | Trait.DISPLACES,
    )
    STORAGE_CLASS = ("storage-class", 4, Risk.TRADE_OFF, "Performance and price may differ.")
    NEW_VOLUME = ("new-volume", 4, Risk.TRADE_OFF, "The volume starts empty, and needs a disk on that node.")
    NEW_CLASS = ("new-class", 4, Risk.SAFE, "It needs a provisioner.", Trait.ASSUMED)
    DEVICES = ("devices", 4, Risk.DISRUPTIVE, "The pod gets fewer or different devices.")
    UNDO = (
        "undo",
        4.5,
        Risk.TRADE_OFF,
        "That restores the earlier state, which you may not want.",
        Trait.UNDOES,
    )
    SCALE_DOWN = (
        "scale-down",
        5,
        Risk.DISRUPTIVE,
        "That takes replicas from another workload.",
        Trait.CAPACITY | Trait.DISPLACES,
    )
    POD_LIMIT = ("pod-limit", 5, Risk.TRADE_OFF, "That needs free pod IPs and a kubelet restart.", Trait.MANUAL)
    VOLUME_LIMIT = (
        "volume-limit",
        5,
        Risk.DISRUPTIVE,
        "Volumes fail to attach unless the instance type supports it.",
        Trait.MANUAL,
    )
    EVICT = ("evict", 6, Risk.DISRUPTIVE, "", Trait.CAPACITY | Trait.DISPLACES)
    NEW_CLAIM = ("new-claim", 7, Risk.DISRUPTIVE, "The pod starts without its data.")
    DEVICE_DROP = ("device-drop", 8, Risk.DISRUPTIVE, "")
    DATA_LOSS = ("data-loss", 10, Risk.DISRUPTIVE, "")


MISTAKE_KINDS: Final = (FixKind.REVERT, FixKind.TYPO)
"""The kinds of step that correct an apparent mistake. `UNDO`, by contrast, takes back a change that looks intended."""
NODE_KINDS: Final = frozenset({FixKind.NEW_NODE, FixKind.AUTOSCALE, FixKind.POOL_LIMIT})


class Approach(Enum):
    """The ways out of a failure. Each has another price, so the user is shown the best fix of each."""

    SETTING = auto()
    CAPACITY = auto()
    UNDO = auto()
    PREEMPTION = auto()

    @classmethod
    def of(cls, kind: str, *, is_disruptive: bool = False) -> Approach:
        """Return the approach of a kind of fix. A higher priority is only a setting unless it disrupts its victims."""
        if kind == FixKind.PRIORITY and is_disruptive:
            return cls.PREEMPTION
        if kind in NODE_KINDS:
            return cls.CAPACITY
        return cls.UNDO if kind == FixKind.UNDO else cls.SETTING


RESERVED_NODES: Final = "It moves onto nodes that are reserved for other workloads."
"""The consequence of a toleration for nodes that the pod is not meant for."""
HOST_PORT_MOVES: Final = "That adds cost, and clients of the host port on the old node lose access."
"""The consequence of new nodes for a rollout whose pods have host ports."""


def has_trait(kind: str, trait: Trait) -> bool:
    """Return whether the named kind has a trait. A name that only another release's reports use has none."""
    return any(trait in known.traits for known in FixKind if known == kind)


def risk_of_reduction(old_amount: int, new_amount: int) -> Risk:
    """Rate the reduction of a request. Cutting more than 25% is disruptive."""
    return Risk.TRADE_OFF if 4 * new_amount >= 3 * old_amount else Risk.DISRUPTIVE
