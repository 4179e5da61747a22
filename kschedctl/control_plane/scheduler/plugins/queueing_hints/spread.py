"""Queueing hints for PodTopologySpread."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import Selector, SelectorError

ConstraintGetter = Callable[[PodRecord, ClusterState], tuple[Sequence[TopologySpreadConstraint], tuple[Selector, ...]]]
"""A function that returns a pod's hard constraints and their selectors. It may raise SelectorError."""


class SpreadHints:
    """Requeues when the pods or nodes that a constraint counts change.

    Args:
        constraints: Returns the constraints that apply to a pod.
        nominations: Treat a cleared nomination as a pod deletion.
    """

    def __init__(self, constraints: ConstraintGetter, *, nominations: bool) -> None:
        self._get_constraints = constraints
        self._counts_cleared_nominations = nominations

    def interests(self) -> tuple[Interest, ...]:
        """Register for added, deleted and relabeled pods and nodes, and for taint and toleration changes."""
        pod_actions = Action.ADD | Action.DELETE | Action.UPDATE_POD_LABEL
        target_pod_actions = Action.UPDATE_POD_LABEL | Action.UPDATE_POD_TOLERATION
        node_actions = Action.ADD | Action.DELETE | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_TAINT
        return (
            Interest(Resource.ASSIGNED_POD, pod_actions, self._is_schedulable_after_pod_change, _counted_labels),
            Interest(Resource.TARGET_POD, target_pod_actions, self._is_schedulable_after_target_pod_change),
            Interest(Resource.NODE, node_actions, self._is_schedulable_after_node_change),
        )

    def _is_schedulable_after_pod_change(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        """Return whether a pod in the same namespace started or stopped matching a constraint."""
        changed_pod: PodRecord = event.new or event.old
        is_same_pod = changed_pod.pod.uid == pod.pod.uid  # the pod's own nomination was cleared
        is_counted = self._counts_cleared_nominations or is_same_pod or changed_pod.pod.node_name
        if changed_pod.namespace != pod.namespace or not is_counted:
            return False
        try:
            _, selectors = self._get_constraints(pod, cluster)
        except SelectorError:
            return True
        if event.old is not None and event.new is not None:
            return _selector_match_changed(selectors, event.old.pod.labels, event.new.pod.labels)
        return any(selector.matches(changed_pod.pod.labels) for selector in selectors)

    def _is_schedulable_after_target_pod_change(
        self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState
    ) -> bool:
        """Return whether the pod's self-match changed, or its tolerations did while taints are honored."""
        try:
            constraints, selectors = self._get_constraints(pod, cluster)
        except SelectorError:
            return True
        old_pod = event.old.pod
        new_pod = event.new.pod
        honors_taints = any(constraint.node_taints_policy == "Honor" for constraint in constraints)
        if honors_taints and old_pod.spec.tolerations != new_pod.spec.tolerations:
            return True
        return _selector_match_changed(selectors, old_pod.labels, new_pod.labels)

    def _is_schedulable_after_node_change(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        """Return whether a node with all topology keys was added, was deleted, or changed domain."""
        try:
            constraints, _ = self._get_constraints(pod, cluster)
        except SelectorError:
            return True
        topology_keys = [constraint.topology_key for constraint in constraints]
        old_node = event.old
        new_node = event.new
        had_keys = _has_topology_keys(old_node, topology_keys)
        has_keys = _has_topology_keys(new_node, topology_keys)
        if old_node is None or new_node is None:
            return had_keys or has_keys
        if had_keys != has_keys:
            return True
        old_labels = old_node.metadata.labels
        new_labels = new_node.metadata.labels
        changed_domain = any(old_labels.get(key) != new_labels.get(key) for key in topology_keys)
        return has_keys and (changed_domain or old_node.spec.taints != new_node.spec.taints)


def _counted_labels(pod: PodRecord) -> list[tuple[str, str]] | None:
    """Return one required label for each of the pod's own constraints, or None if that is not possible."""
    selectors = [constraint.label_selector for constraint in pod.pod.spec.topology_spread_constraints]
    labels = [max(selector.match_labels.items()) for selector in selectors if selector and selector.match_labels]
    return labels if 0 < len(labels) == len(selectors) else None


def _selector_match_changed(
    selectors: Sequence[Selector], old_labels: Mapping[str, str], new_labels: Mapping[str, str]
) -> bool:
    return any(selector.matches(old_labels) != selector.matches(new_labels) for selector in selectors)


def _has_topology_keys(node: Node | None, topology_keys: Sequence[str]) -> bool:
    return node is not None and all(topology_key in node.metadata.labels for topology_key in topology_keys)
