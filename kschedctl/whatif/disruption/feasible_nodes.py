"""Find the nodes that a pod fits on now, in the form that proofs about other orders of events need."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.plugins import affinity_counts, spread_counts
from kschedctl.objects.selectors import Selector
from kschedctl.simulation.session import Session

_PER_NODE: Final = (Reads.NODES, Reads.USAGE, Reads.ROW)
_ALSO_PER_NODE: Final = (affinity_counts.PLUGIN_NAME, "NodeVolumeLimits", "VolumeBinding", "VolumeZone")
"""These read other nodes only for topology keys and unbound PVCs, which the proof does not cover."""


class Spreading(Struct, frozen=True):
    """A hard spread constraint: its key, the pods that it counts, and the number of its eligible domains."""

    topology_key: str
    selector: Selector
    domain_count: int


class FeasibleNodes(Struct, frozen=True, dict=True):
    """Where a pod could be scheduled now.

    Attributes:
        pod_class: The pod.
        mask: bool (N,), the nodes that pass all filters but spreading.
        domains: int64 (N,), each node's domain of its hard spread constraint, if it has one.
        eligible_domains: bool (D,), the domains of which any may be the only one that the constraint allows.
        balanced: bool (N,), the nodes that count for the constraint, in a domain that is within its maxSkew.
        spreading: That constraint.
    """

    pod_class: PodClass
    mask: Mask
    domains: Ints | None = None
    eligible_domains: Mask | None = None
    balanced: Mask | None = None
    spreading: Spreading | None = None

    def after_leaving(self, row: int) -> FeasibleNodes:
        """Return the nodes that a replacement can count on if only its node loses pods, and all keep their labels.

        While one of them is missing, that domain has fewer pods than it had, and every other has at least as many. So
        if it was within maxSkew, the constraint allows it.
        """
        if self.balanced is None or self.domains is None or not self.balanced[row]:
            return self
        domain = int(self.domains[row])
        if domain not in self._by_domain:
            self._by_domain[domain] = FeasibleNodes(self.pod_class, self.mask & (self.domains == domain))
        return self._by_domain[domain]

    @cached_property
    def _by_domain(self) -> dict[int, FeasibleNodes]:
        return {}

    @cached_property
    def count(self) -> int:
        """The number of nodes in the domain that has the fewest."""
        if self.domains is None or self.eligible_domains is None:
            return int(np.count_nonzero(self.mask))
        by_domain = np.bincount(self.domains[self.mask], minlength=len(self.eligible_domains))
        return int(by_domain[self.eligible_domains].min())

    def rows_by_domain(self, is_left: Mask) -> list[Ints]:
        """Return the rows of each domain among those that are left, bool (N,)."""
        rows = (self.mask & is_left).nonzero()[0]
        if self.domains is None or self.eligible_domains is None:
            return [rows]
        return [rows[self.domains[rows] == domain] for domain in self.eligible_domains.nonzero()[0]]


def feasible_nodes(framework: Framework, pod: PodRecord, session: Session) -> FeasibleNodes | None:
    """Return the nodes that pass all filters but spreading, or None if the proofs do not apply to a pod."""
    cluster = session.cluster
    if pod.pod_class.terms.required or not affects_one_node(pod, cluster) or framework.pre_enqueue(pod, cluster):
        return None
    if evaluation := session.scheduler.filter_if_ordinary(pod, cluster):
        return FeasibleNodes(pod.pod_class, evaluation.feasible_mask)
    phase = framework.run_pre_filter_plugins(pod, cluster)
    spreads: Sequence[spread_counts.HardConstraintCounts] = phase.states.get(spread_counts.PLUGIN_NAME) or ()
    if phase.status is not None or phase.nodes is not None or len(spreads) > 1:
        return None
    if spreads:
        phase.skipped.add(spread_counts.PLUGIN_NAME)
    if not all(
        plugin.name in phase.skipped or plugin.name in _ALSO_PER_NODE or plugin.spec.reads in _PER_NODE
        for plugin in framework.plugins_at(ExtensionPoint.FILTER)
    ):
        return None
    filters = framework.run_filter_plugins(pod, phase, Rows(cluster), row_mask=cluster.present.mask)
    is_feasible = cluster.present.mask & (filters.codes == 0)
    if filters.has_errors:
        return None
    if not spreads:
        return FeasibleNodes(pod.pod_class, is_feasible)
    (spread,) = spreads
    domain_count = np.count_nonzero(spread.eligible_domains)
    if domain_count < max(spread.constraint.min_domains, 1) or spread.constraint.max_skew <= 0:
        return None  # not even the emptiest domain is certain to be allowed
    codes = spread.constraint.column.codes
    balanced = None
    if not any(rule.key in cluster.copied_labels for rule in spread.constraint.selector.requirements):
        balanced = spread.eligible & (spread.counts <= spread.minimum + spread.constraint.max_skew)[codes]
    spreading = Spreading(spread.constraint.topology_key, spread.constraint.selector, int(domain_count))
    mask = is_feasible & spread.eligible
    return FeasibleNodes(pod.pod_class, mask, codes, spread.eligible_domains, balanced, spreading)


def affects_one_node(pod: PodRecord, cluster: ClusterState) -> bool:
    """Return whether scheduling a pod can make no node but its own infeasible, other than through spreading."""
    return not pod.pod.spec.pod_group and excludes_only_own_node(pod.pod_class, cluster)


def excludes_only_own_node(pod_class: PodClass, cluster: ClusterState) -> bool:
    """Return whether all its required anti-affinity is between single nodes."""
    return all(cluster.nodes.column(term.topology_key).is_unique for term in pod_class.terms.required_anti)
