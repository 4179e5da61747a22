"""The replacement of a node pool: which nodes come and go, and what happens to their pods."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from kschedctl.control_plane.autoscaling.instance_types.estimates import Estimate
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod


class RefusedEviction(Struct, frozen=True):
    """An eviction that `pdbs` never allow. `status` says why, unless they only wait for a replacement pod."""

    workload: WorkloadKey
    pdbs: tuple[PodDisruptionBudget, ...]
    status: str


class PoolMove(Struct, eq=False):
    """The replacement of one pool.

    Attributes:
        pool: The pool's name.
        members: Its nodes before the move.
        estimates: The uncertain resources of the new nodes.
        changes_type: Whether some members have another type than the new nodes.
        assumed_labels: The label keys whose values on the new nodes are only assumed.
        kubectl_labels: The label keys that the new nodes copy, although only kubectl has set them on the members.
        kept: The members that stay.
        added: The new nodes.
        has_started: Whether the drains have started.
        pods: The pods that they evict, or try to.
        bare_pods: The pods that have no controller, so that `kubectl drain` refuses to evict them.
        refused: The evictions that PDBs block.
    """

    pool: str
    members: Sequence[Node]
    estimates: Mapping[str, Estimate]
    changes_type: bool
    assumed_labels: frozenset[str] = frozenset()
    kubectl_labels: frozenset[str] = frozenset()
    kept: list[Node] = []
    added: list[Node] = []
    has_started: bool = False
    pods: list[Pod] = []
    bare_pods: list[Pod] = []
    refused: list[RefusedEviction] = []

    @property
    def removed(self) -> list[Node]:
        """The members that are drained and deleted."""
        kept_names = {node.name for node in self.kept}
        return [node for node in self.members if node.name not in kept_names]

    @property
    def nodes(self) -> list[Node]:
        """The pool's nodes after the move."""
        return [*self.kept, *self.added]
