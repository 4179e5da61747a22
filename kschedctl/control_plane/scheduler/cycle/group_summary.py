"""Pod group scheduling results, as plain values that stay valid after the cluster changes."""

from __future__ import annotations

from msgspec import Struct


class MemberSummary(Struct, frozen=True):
    """The result for one pending group member.

    Attributes:
        pod: The pod's `namespace/name`.
        group: The `namespace/name` of its PodGroup, which may be part of a CompositePodGroup.
        node: The node that it was or would have been placed on, if any.
        bound: Whether it was placed and not rolled back with the group.
        tried: Whether it was evaluated. The cycle stops once the group cannot reach its minimum.
        text: kube-scheduler's failure message. Empty for a bound pod.
    """

    pod: str
    group: str
    node: str | None
    bound: bool
    tried: bool
    text: str


class GroupPlacementSummary(Struct, frozen=True):
    """A topology domain that was considered for a group.

    Attributes:
        name: The value of the topology label.
        feasible: Whether the group fits in this domain.
        message: Why it does not fit.
        total: The domain's score, or None if domains were not scored.
    """

    name: str
    feasible: bool
    message: str
    total: int | None


class GroupSummary(Struct, frozen=True):
    """The scheduling result for a pod's group.

    Attributes:
        kind: The root group's kind, PodGroup or CompositePodGroup, or Workload for a 1.35 gang.
        name: The group's `namespace/name`.
        exists: Whether the group object exists.
        minimum: How many members or child groups must be scheduled together. None if it is not a gang.
        topology_key: The label whose value all members' nodes must share.
        member_count: The number of existing members, including running ones.
        running_count: The number of members already on a node.
        outcome: The outcome of the group's cycle, or Gated if it has not had one.
        message: The status message, or why the group is not queued.
        placement: The selected topology domain, or an empty string.
        placements: The domains that were tried.
        members: The pending members, in the order they are tried.
        victims: The `namespace/name` of each pod that the group preempts.
    """

    kind: str
    name: str
    exists: bool
    minimum: int | None
    topology_key: str | None
    member_count: int
    running_count: int
    outcome: str
    message: str
    placement: str = ""
    placements: tuple[GroupPlacementSummary, ...] = ()
    members: tuple[MemberSummary, ...] = ()
    victims: tuple[str, ...] = ()

    @property
    def evicts(self) -> bool:
        """Whether the group preempts other pods."""
        return self.outcome == "WaitingForPreemption"

    def member_node(self, pod: str) -> str | None:
        """Return the node that a pending member was or would have been placed on, if any."""
        return next((member.node for member in self.members if member.pod == pod), None)
