"""Derive a pod's feasible nodes in one cluster from those in another, which had more nodes or its pods elsewhere.

The filters that the proofs accept judge each node by its own pods. So a node that was feasible stays so, unless it has
gained a pod that takes the room or that conflicts. The result may lack a feasible node, but never has another.
"""

from __future__ import annotations

from collections import Counter

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.attachments import may_attach
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.conflicts import Conflicts
from kschedctl.whatif.disruption.crowding import Crowding
from kschedctl.whatif.disruption.feasible_nodes import FeasibleNodes, Spreading, excludes_only_own_node


class Layout:
    """Where the pods of a cluster are. It outlasts the cluster, and does not keep it in memory.

    Attributes:
        rows: The row of each node.
        pods: How many pods there are of each node, class index and state of termination.
    """

    def __init__(self, simulator: Simulator) -> None:
        cluster = simulator.session.cluster
        table = cluster.pods
        names = cluster.nodes.names
        self.classes = table.classes
        self.claims = simulator.api_state.all(PersistentVolumeClaim)
        self.rows = {names[row]: row for row in cluster.present.mask.nonzero()[0].tolist()}
        self.nodes = {name: cluster.nodes.objects[row] for name, row in self.rows.items()}
        is_bound = table.node >= 0
        hosts = map(names.__getitem__, table.node[is_bound].tolist())
        states = table.pod_class[is_bound].tolist(), table.terminating[is_bound].tolist()
        self.pods = Counter(zip(hosts, *states, strict=True))

    def includes(self, other: Layout) -> bool:
        """Return whether another cluster differs only by fewer nodes, and in its pods."""
        is_related = self.classes is other.classes and self.claims == other.claims
        return is_related and all(self.nodes.get(name) == node for name, node in other.nodes.items())


class Narrowing:
    """Carries feasible nodes from an `origin` to a cluster with a `layout` that it `includes`."""

    def __init__(self, origin: Layout, layout: Layout, crowding: Crowding) -> None:
        self._crowding = crowding
        self._cluster = cluster = crowding.cluster
        self._origin_rows: Ints = np.array([origin.rows.get(name, 0) for name in cluster.nodes.names], np.int64)
        gained = layout.pods - origin.pods
        changed = gained + (origin.pods - layout.pods)
        classes = layout.classes.since(0)
        hosts_by_class = group_pairs((index, layout.rows[name]) for name, index, _ in gained)
        self._newcomers = [classes[index] for index in hosts_by_class]
        self._hosts_of_newcomers = list(hosts_by_class.values())
        self._conflicts = Conflicts(self._newcomers, cluster.copied_labels)
        self._moved = group_pairs((classes[index].namespace, classes[index]) for _, index, _ in changed)
        self._changed_rows = sorted({layout.rows[name] for name, _, _ in changed if name in layout.rows})
        self._has_slot = cluster.present.mask & (cluster.usage.pod_count < cluster.nodes.allowed_pods)

    def narrowed(self, known: FeasibleNodes) -> FeasibleNodes | None:
        """Return the `known` nodes that are certain to be feasible still, or None if only the filters can tell."""
        own = known.pod_class
        mask = known.mask[self._origin_rows] & self._has_slot & self._crowding.nodes_with_room_for(own)
        if may_attach(own.pod):
            mask[self._changed_rows] &= self._crowding.free_attachments[self._changed_rows] >= len(own.spec.volumes)
        for rival in self._conflicts.rivals_of(own):
            if not all(excludes_only_own_node(each, self._cluster) for each in (own, self._newcomers[rival])):
                return None
            mask[self._hosts_of_newcomers[rival]] = False
        if not mask.any():
            return None
        return self._with_domains(known, known.spreading, mask) if known.spreading else FeasibleNodes(own, mask)

    def _with_domains(self, known: FeasibleNodes, spreading: Spreading, mask: Mask) -> FeasibleNodes | None:
        """A spread constraint is as it was if it has all its domains, and no pod that it counts has moved."""
        own = known.pod_class
        if any(spreading.selector.matches(moved.labels) for moved in self._moved.get(own.namespace, ())):
            return None
        column = self._cluster.nodes.column(spreading.topology_key)
        eligible_domains = np.bincount(column.codes[mask], minlength=len(column.values)) > 0
        if np.count_nonzero(eligible_domains) != spreading.domain_count:
            return None
        balanced = None if known.balanced is None else known.balanced[self._origin_rows] & self._cluster.present.mask
        return FeasibleNodes(own, mask, column.codes, eligible_domains, balanced, spreading)
