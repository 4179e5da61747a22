"""The cluster in one order of events, as far as the scheduler's decisions depend on it."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from copy import copy

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.first_order import Bindings
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.arrays.pod_kinds import PodKind


class Lane:
    """Where the pods are in one order, and which nodes exist and take pods. Pods are named by their ids.

    Attributes:
        order: The order.
        hosts: int64 (P,), the row of each pod's node, or -1. A replacement has the id of the pod that it replaces.
        terminating: The same for each pod's predecessor that has yet to go.
        is_present: bool (N,), the nodes that exist.
        is_open: Those of them that no drain has cordoned.
        generations: How often each pod has been replaced under a new name.
        attached: The most volumes that the pods which have moved attach to each node, float64 (N,).
        seconds: The simulated time since the lane began.
        bound_at: When each pod that has moved got its node, in that sequence.
        followed: If set, the choices that are left of a simulation, which this lane repeats and checks.
        moves: Each pod that has come to a node (1) or left it (-1) since the arrays last looked.
        has_new_nodes: Whether `set_nodes` has been called since then.
    """

    def __init__(self, kinds: ExactKinds, order: EventOrder) -> None:
        self.kinds = kinds
        self.order = order
        self.use_arrays(
            np.concatenate([kinds.hosts, np.full_like(kinds.hosts, NO_NODE)]),
            np.array([kinds.cluster.present.mask] * 2),
        )
        self.generations: dict[int, int] = {}
        self.attached = np.zeros(kinds.cluster.nodes.count)
        self.seconds = 0.0
        self.bound_at: dict[int, float] = {}
        self.followed: dict[str, deque[str]] | None = None
        self.moves: list[tuple[int, int, int]] = []
        self.has_new_nodes = False
        self._image_scores: dict[int, Ints | None] = {}

    def use_arrays(self, all_hosts: Ints, node_states: Mask) -> None:
        """Keep the state in some arrays, such as this lane's part of a `Placement`."""
        self.all_hosts = all_hosts
        self.node_states = node_states
        self.hosts, self.terminating = all_hosts.reshape(2, -1)
        self.is_present, self.is_open = node_states

    def copy(self) -> Lane:
        """Return a lane that goes on from here by itself."""
        other = copy(self)
        other.use_arrays(self.all_hosts.copy(), self.node_states.copy())
        other.generations = dict(self.generations)
        other.attached = self.attached.copy()
        other.bound_at = dict(self.bound_at)
        other.followed = None
        other.moves = []
        other._image_scores = {}
        return other

    def follow(self, bindings: Bindings) -> None:
        """Take the nodes that a simulation has chosen."""
        self.followed = {name: deque(nodes) for name, nodes in bindings.items()}

    def set_nodes(self, rows: Iterable[int], *, is_present: bool = True, is_open: bool = True) -> None:
        """Add, cordon, uncordon or delete some nodes. The pods of a node that does not exist count for nothing."""
        if rows := list(rows):
            self.is_present[rows] = is_present
            self.is_open[rows] = is_present and is_open
            self.has_new_nodes = True
            self._image_scores = {}

    def pods_on(self, rows: Sequence[int]) -> list[int]:
        """Return the pods of some nodes."""
        is_listed = np.zeros(len(self.is_present) + 1, bool)  # the last stands for `NO_NODE`
        is_listed[list(rows)] = True
        pods: list[int] = is_listed.take(self.hosts).nonzero()[0].tolist()
        return pods

    def bind(self, pod: int, row: int) -> None:
        """Put a pod on a node."""
        self.hosts[pod] = row
        self.bound_at[pod] = self.seconds
        self.attached[row] += self.kinds.of(pod).attachments
        self.moves.append((row, pod, 1))

    def unbind(self, pod: int) -> int:
        """Take a pod off its node, and return that."""
        row: int = self.hosts.item(pod)
        self.hosts[pod] = NO_NODE
        self.bound_at.pop(pod, None)
        self.moves.append((row, pod, -1))
        return row

    def image_scores(self, kind: PodKind) -> Ints | None:
        """Return a kind's `PodKinds.image_scores` among the nodes that exist."""
        if (template := kind.pod.pod_class.template) not in self._image_scores:
            self._image_scores[template] = self.kinds.image_scores(kind, self.is_present)
        return self._image_scores[template]
