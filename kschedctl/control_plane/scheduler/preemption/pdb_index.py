"""An index of the PodDisruptionBudgets that select each pod, computed once per distinct label set."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.selectors import Selector, lenient_selector


class PdbIndex:
    """A cluster's PDBs by pod label group, extended as new groups appear.

    Attributes:
        pdbs: All B PDBs, in list order.
        disruptions_allowed: int64 (B,), each PDB's `status.disruptionsAllowed`.
        has_disrupted_pods: bool (B,), whether each PDB has `status.disruptedPods`.
    """

    def __init__(self, cluster: ClusterState, *, empty_matches: bool = False) -> None:
        self._empty_matches = empty_matches
        self._objects: ObjectStore = cluster.objects
        self._label_groups = cluster.pods.classes.groups
        self.pdbs = list(cluster.objects.all(PodDisruptionBudget).values())
        pdb_statuses = [pdb.status for pdb in self.pdbs]
        self.disruptions_allowed = np.array([pdb_status.disruptions_allowed for pdb_status in pdb_statuses], np.int64)
        self.has_disrupted_pods = np.array([bool(pdb_status.disrupted_pods) for pdb_status in pdb_statuses], bool)
        self._selectors_by_namespace: dict[str, list[tuple[int, Selector]]] = {}
        for pdb_index, pdb in enumerate(self.pdbs):
            selector = lenient_selector(pdb.spec.selector)  # preemption ignores an invalid or absent selector
            if not selector.matches_nothing and (empty_matches or selector.requirements):
                self._selectors_by_namespace.setdefault(pdb.namespace, []).append((pdb_index, selector))
        self._pdbs_by_group: list[list[int]] = []

    @classmethod
    def for_cluster(cls, cluster: ClusterState, *, empty_matches: bool = False) -> PdbIndex:
        """Return the up-to-date index. Empty selectors and pods without labels match only with `empty_matches`."""
        holder = cluster.extension(_PdbIndexHolder, _PdbIndexHolder)
        index = holder.index
        if index is None or index._objects is not cluster.objects or index._empty_matches != empty_matches:
            index = holder.index = cls(cluster, empty_matches=empty_matches)
        index._index_new_groups()
        return index

    def matching_pdbs(self, group: int) -> list[int]:
        """Return the ascending indices of the PDBs that select a label group. Do not modify the result."""
        return self._pdbs_by_group[group]

    def _index_new_groups(self) -> None:
        """Index the label groups added since the last call."""
        first_new_group = len(self._pdbs_by_group)
        group_count = len(self._label_groups)
        if first_new_group == group_count:
            return
        self._pdbs_by_group += [[] for _ in range(first_new_group, group_count)]
        groups_by_namespace: dict[str, list[int]] = {}
        for group in range(first_new_group, group_count):
            if self._empty_matches or self._label_groups.labels(group):
                groups_by_namespace.setdefault(self._label_groups.namespace(group), []).append(group)
        for namespace, groups in groups_by_namespace.items():
            new_groups = np.array(groups)
            for pdb_index, selector in self._selectors_by_namespace.get(namespace, ()):
                for group in new_groups[self._label_groups.matching(selector)[new_groups]].tolist():
                    self._pdbs_by_group[group].append(pdb_index)


class _PdbIndexHolder:
    """The cluster extension that caches the index."""

    def __init__(self, cluster: ClusterState) -> None:
        self.index: PdbIndex | None = None
