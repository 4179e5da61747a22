"""Prove that pods which are scheduled together cannot take all of each other's feasible nodes.

To take a node from a pod, the others must use up what that pod would leave of some resource there. Their requests are
enough to do that on only so many nodes, wherever they land and in whatever order.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.volumes.attachments import may_attach
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.csi_nodes import NO_LIMIT
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.conflicts import Conflicts, excludes_others
from kschedctl.whatif.disruption.feasible_nodes import FeasibleNodes

_ROUNDING: Final = 1 + 1e-9
"""Amounts are summed as floats, which cannot overflow. A rounding error must count against the proof."""


class Crowding:
    """The free capacity of a cluster, which must not change while this object is in use."""

    def __init__(self, session: Session) -> None:
        self.cluster = session.cluster
        self._facts = session.scheduler.configuration.version.facts

    def leaves_a_node_for_each(
        self, pods: Sequence[FeasibleNodes], lost_rows: Sequence[int], unknown_pods: int
    ) -> bool:
        """Return whether all `pods` are certain to be scheduled, beside others that take one node each at most."""
        crowd = Crowd(self, [pod.pod_class for pod in pods], lost_rows, unknown_pods)
        counts = np.ones(len(pods), np.int64)
        samples = {id(pod): index for index, pod in enumerate(pods)}.values()  # one of equivalent pods
        return all(crowd.leaves_a_node_for(index, pods[index], counts, counts > 0) for index in samples)

    def slots(self, pod: FeasibleNodes) -> int:
        """Return how many replicas of a pod are certain to be scheduled, if no other pod is."""
        if excludes_others(pod.pod_class) or may_attach(pod.pod_class.pod):
            return pod.count
        cluster = self.cluster
        requests = cluster.pods.classes.requests[pod.pod_class.index]
        free = (cluster.nodes.allocatable - cluster.usage.requested)[:, requests > 0]
        free_pods = cluster.nodes.allowed_pods - cluster.usage.pod_count
        by_node = np.column_stack([free // requests[requests > 0], free_pods]).min(axis=1).clip(1)
        return min(sum(by_node[rows].tolist()) for rows in pod.rows_by_domain(cluster.present.mask))

    def nodes_with_room_for(self, pod_class: PodClass) -> Mask:
        """Return the nodes that have a pod's requests free, bool (N,)."""
        return np.asarray((self._free >= self.cluster.pods.classes.requests[pod_class.index][:, None]).all(axis=0))

    @cached_property
    def _free(self) -> Ints:
        """What each node has free, int64 (R, N). NumPy reduces over the first axis much faster."""
        return (self.cluster.nodes.allocatable - self.cluster.usage.requested).clip(0).T.copy()

    @cached_property
    def free_attachments(self) -> Floats:
        """How many more volumes of any driver each node can attach, float64 (N,)."""
        storage = ClusterStorage.of(self.cluster)
        free: Floats = np.full(self.cluster.nodes.count, np.inf)
        for driver in storage.csi_nodes.limited_drivers:
            attached = storage.attached_volumes(portworx_by_annotation=self._facts.portworx_by_annotation)
            limits = storage.csi_nodes.attach_limits(driver)
            free = np.minimum(free, np.where(limits == NO_LIMIT, np.inf, limits) - attached.attached_counts(driver))
        return free


class Crowd:
    """Some kinds of pod that are scheduled together, beside `unknown_pods` that take one node each at most."""

    def __init__(
        self, crowding: Crowding, classes: Sequence[PodClass], lost_rows: Sequence[int], unknown_pods: int = 0
    ) -> None:
        self._cluster = cluster = crowding.cluster
        self._classes = classes
        self._unknown_pods = unknown_pods
        self._is_left = cluster.present.mask.copy()
        self._is_left[list(lost_rows)] = False
        attachments = [len(pod_class.spec.volumes) if may_attach(pod_class.pod) else 0 for pod_class in classes]
        resources = cluster.pods.classes.requests[[pod_class.index for pod_class in classes]]
        self._requests = np.column_stack([resources, np.ones(len(classes)), attachments])
        self._free = np.column_stack(
            [
                cluster.nodes.allocatable.astype(float) - cluster.usage.requested,
                cluster.nodes.allowed_pods - cluster.usage.pod_count,
                crowding.free_attachments if any(attachments) else np.zeros(len(self._is_left)),
            ]
        )
        self._conflicts = Conflicts(classes, cluster.copied_labels)

    def leaves_a_node_for(self, index: int, pod: FeasibleNodes, counts: Ints, shares_nodes: Mask) -> bool:
        """Return whether the pods of one kind are certain to be scheduled.

        Args:
            index: That kind.
            pod: Its feasible nodes.
            counts: int64 (K,), the pods of each kind.
            shares_nodes: bool (K,), the kinds that can take one of those nodes.
        """
        cluster = self._cluster
        other_counts = counts * shares_nodes
        other_counts[index] -= 1
        # A pod may lose a node to one that it cannot share it with, however little that requests.
        rivals = self._conflicts.rivals_of(pod.pod_class)
        terms = (term for other in rivals for term in self._classes[other].terms.required_anti)
        if not all(cluster.nodes.column(term.topology_key).is_unique for term in terms):
            return False
        for rows in pod.rows_by_domain(self._is_left):
            spare_nodes = len(rows) - self._unknown_pods
            if spare_nodes > other_counts.sum():
                continue
            others = self._requests * other_counts[:, None]
            fillable = _fillable_nodes(self._free[rows], self._requests[index], others)
            if spare_nodes <= other_counts[rivals].sum() + fillable:
                return False
        return True


def _fillable_nodes(free: Floats, own: Floats, others: Floats) -> int:
    """Return on how many nodes at most the other pods can leave too little for one.

    Args:
        free: (n, R), the free amounts of the nodes.
        own: (R,), what the pod requests.
        others: (k, R), what the other pods request.
    """
    spare = (free - own).clip(0)
    totals = others.sum(axis=0)
    counts = np.count_nonzero(np.sort(spare, axis=0).cumsum(axis=0) <= totals * _ROUNDING, axis=0)
    is_scarce = (own > 0) & (totals > 0) & (counts > 0)
    if not is_scarce.any():
        return 0
    # The counts let one pod use its cpu on one node and its memory on another. So also weigh each pod by its largest
    # share of the totals: a node is full only once its pods outweigh the smallest share that it has to spare.
    weight = (others[:, is_scarce] / totals[is_scarce]).max(axis=1).sum()
    shares = np.sort((spare[:, is_scarce] / totals[is_scarce]).min(axis=1))
    return min(int(counts[is_scarce].sum()), int(np.count_nonzero(shares.cumsum() <= weight * _ROUNDING)))
