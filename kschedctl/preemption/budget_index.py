"""An index of the PodDisruptionBudgets that select each pod, computed once per distinct label set."""

from __future__ import annotations

import numpy as np

from kschedctl.cluster.state import ClusterState
from kschedctl.cluster.store import ObjectStore
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector


class BudgetIndex:
    """A cluster's PDBs by pod label group, extended as new groups appear.

    Attributes:
        budgets: All B PDBs, in list order.
        allowed: int64 (B,), each PDB's `status.disruptionsAllowed`.
        notes_disrupted: bool (B,), whether each PDB has `status.disruptedPods`.
    """

    def __init__(self, cluster: ClusterState, *, empty_matches: bool = False) -> None:
        self._empty_matches = empty_matches
        self._objects: ObjectStore = cluster.objects
        self._groups = cluster.pods.classes.groups
        self.budgets = list(cluster.objects.all(PodDisruptionBudget).values())
        status = [budget.status for budget in self.budgets]
        self.allowed = np.array([each.disruptions_allowed for each in status], np.int64)
        self.notes_disrupted = np.array([bool(each.disrupted_pods) for each in status], bool)
        self._selectors: dict[str, list[tuple[int, Selector]]] = {}
        for number, budget in enumerate(self.budgets):
            selector = _selector(budget)
            if selector is not None and (empty_matches or selector.requirements):
                self._selectors.setdefault(budget.namespace, []).append((number, selector))
        self._covering: list[list[int]] = []

    @classmethod
    def of(cls, cluster: ClusterState, *, empty_matches: bool = False) -> BudgetIndex:
        """Return the up-to-date index. Empty selectors and pods without labels match only with `empty_matches`."""
        kept = cluster.extension(_Kept, _Kept)
        if (
            kept.index is None
            or kept.index._objects is not cluster.objects
            or kept.index._empty_matches != empty_matches
        ):
            kept.index = cls(cluster, empty_matches=empty_matches)
        kept.index._follow()
        return kept.index

    def covering(self, group: int) -> list[int]:
        """Return the ascending indices of the PDBs that select a label group. Do not modify the result."""
        return self._covering[group]

    def _follow(self) -> None:
        """Index the label groups added since the last call."""
        first, end = len(self._covering), len(self._groups)
        if first == end:
            return
        self._covering += [[] for _ in range(first, end)]
        in_namespace: dict[str, list[int]] = {}
        for group in range(first, end):
            if self._empty_matches or self._groups.labels(group):
                in_namespace.setdefault(self._groups.namespace(group), []).append(group)
        for namespace, groups in in_namespace.items():
            new = np.array(groups)
            for number, selector in self._selectors.get(namespace, ()):
                for group in new[self._groups.matching(selector)[new]].tolist():
                    self._covering[group].append(number)


class _Kept:
    """The cluster extension that caches the index."""

    def __init__(self, cluster: ClusterState) -> None:
        self.index: BudgetIndex | None = None


def _selector(budget: PodDisruptionBudget) -> Selector | None:
    """Parse a PDB's selector. Return None if it is invalid or absent, as preemption ignores those."""
    try:
        selector = parse_label_selector(budget.spec.selector)
    except SelectorError:
        return None
    return None if selector.nothing else selector
