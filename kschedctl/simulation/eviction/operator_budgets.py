"""Recognize the PDBs that their operator lifts for a drain."""

from __future__ import annotations

from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import lenient_selector
from kschedctl.products.operator_budgets import LIFTED_BUDGETS, LiftedBudget
from kschedctl.simulation.store import Store


def lifting_rule(pdb: PodDisruptionBudget) -> LiftedBudget | None:
    """Return how a PDB's operator lifts it, if it does."""
    labels = pdb.spec.selector.match_labels.items() if pdb.spec.selector else {}.items()
    return next((row for row in LIFTED_BUDGETS if labels >= row.labels.items()), None)


def is_lifted(store: Store, pdb: PodDisruptionBudget, pod: Pod) -> bool:
    """Return whether a PDB no longer protects a pod, because its node is cordoned and the operator has reacted."""
    return lifting_rule(pdb) is not None and not _is_on_schedulable_node(store, pod) and has_standby(store, pdb)


def has_standby(store: Store, pdb: PodDisruptionBudget) -> bool:
    """Return whether the pod that the operator needs to take over, if any, is ready on a schedulable node."""
    if (rule := lifting_rule(pdb)) is None or rule.standby is None or pdb.spec.selector is None:
        return True
    selector = lenient_selector(LabelSelector(match_labels={**pdb.spec.selector.match_labels, **rule.standby}))
    pods = store.pods_matching(pdb.namespace, selector)
    return any(is_ready(pod) and _is_on_schedulable_node(store, pod) for pod in pods)


def _is_on_schedulable_node(store: Store, pod: Pod) -> bool:
    node = store.find(Node, pod.spec.node_name)
    return node is not None and not node.spec.unschedulable
