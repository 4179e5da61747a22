"""The cluster as Karpenter sees it: API objects, and each Node paired with its NodeClaim."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final, Protocol, TypeVar

from kschedctl.control_plane.autoscaling.karpenter.resources import Amounts, parse_amounts
from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.meta import ResourceList, TopLevel
from kschedctl.objects.node import Node, Taint, allocatable_of
from kschedctl.objects.nodes.karpenter_labels import INITIALIZED, REGISTERED
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector
from kschedctl.objects.well_known import NOT_READY_TAINT, UNREACHABLE_TAINT

T = TypeVar("T", bound=TopLevel)

_STARTING_TAINTS: Final = frozenset(
    {
        (NOT_READY_TAINT, "NoSchedule"),
        (NOT_READY_TAINT, "NoExecute"),
        (UNREACHABLE_TAINT, "NoSchedule"),
        ("node.cloudprovider.kubernetes.io/uninitialized", "NoSchedule"),
        ("karpenter.sh/unregistered", "NoExecute"),
    }
)


class ApiReader(Protocol):
    """Read access to the objects of a cluster."""

    def all(self, kind: type[T]) -> list[T]:
        """Return the objects of a kind."""

    def find(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return an object, or None."""

    def pods_on(self, nodes: Iterable[str]) -> list[Pod]:
        """Return the unfinished pods of some nodes."""

    def pods_matching(self, namespace: str, selector: Selector) -> list[Pod]:
        """Return the unfinished pods that a selector matches."""


class StateNode:
    """A Node, a launched NodeClaim, or both.

    Attributes:
        name: The NodeClaim's name until the Node is registered.
        labels: Likewise.
        taints: The taints that will remain once it has started.
        is_initialized: Whether it has finished starting. A node that Karpenter does not manage always has.
        is_deleting: Whether it takes no pods and does not count toward limits.
        requested: The total requests of its pods, if the caller already knows them.
    """

    def __init__(self, node: Node | None, claim: NodeClaim | None) -> None:
        self.node = node
        self.claim = claim
        labels = node.metadata.labels if node else {}
        node_or_claim = node if claim is None or labels.get(REGISTERED) == "true" else claim
        assert node_or_claim is not None
        self.name = node_or_claim.name
        self.labels = node_or_claim.metadata.labels
        self.taints: tuple[Taint, ...] = node_or_claim.spec.taints
        self.is_initialized = claim is None or labels.get(INITIALIZED) == "true"
        self.is_deleting = claim.is_deleting if claim else node_or_claim.metadata.deletion_timestamp is not None
        self.requested: Amounts | None = None
        if claim and not self.is_initialized:
            transient_taints = _STARTING_TAINTS | {(taint.key, taint.effect) for taint in claim.spec.startup_taints}
            self.taints = tuple(
                taint
                for taint in self.taints
                if (taint.key, taint.effect) not in transient_taints and not taint.key.startswith("readiness.k8s.io/")
            )

    @cached_property
    def capacity(self) -> Amounts:
        """Its total resources."""
        reported_resources = (self.node.status.capacity or self.node.status.allocatable) if self.node else {}
        return self._with_expected_resources(reported_resources, self.claim.status.capacity if self.claim else {})

    @cached_property
    def allocatable(self) -> Amounts:
        """The resources for its pods."""
        reported_resources = allocatable_of(self.node) if self.node else {}
        return self._with_expected_resources(reported_resources, self.claim.status.allocatable if self.claim else {})

    def _with_expected_resources(self, reported: ResourceList, estimated: ResourceList) -> Amounts:
        """Fill in resources that a starting node does not report yet, such as GPUs."""
        amounts = parse_amounts(reported)
        if self.is_initialized:
            return amounts
        return amounts | {name: amount for name, amount in parse_amounts(estimated).items() if not amounts.get(name)}


def state_nodes(nodes: Iterable[Node], claims: Sequence[NodeClaim]) -> list[StateNode]:
    """Pair Nodes with NodeClaims. NodeClaims that have not been launched are left out."""
    claim_by_provider_id = {claim.status.provider_id: claim for claim in claims if claim.status.provider_id}
    claim_by_node_name = {claim.status.node_name: claim for claim in claims}
    paired_nodes = [
        StateNode(node, claim_by_provider_id.get(node.spec.provider_id) or claim_by_node_name.get(node.name))
        for node in nodes
    ]
    paired_claim_names = {state_node.claim.name for state_node in paired_nodes if state_node.claim}
    return paired_nodes + [
        StateNode(None, claim) for claim in claim_by_provider_id.values() if claim.name not in paired_claim_names
    ]
