"""Queueing hints for the plugins that filter by node taints, labels and features."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    Interest,
    QueueingHintFn,
    Resource,
)
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.selectors import NodeTerm, matches_any_term, matches_required_node_affinity


def taint_interests(*, comparison_operators: bool) -> tuple[Interest, ...]:
    """Return TaintToleration's hints: a node becomes tolerable, or the pod's tolerations change.

    `comparison_operators` is the TaintTolerationComparisonOperators feature gate.
    """

    def tolerates_hard_taints(pod: PodRecord, node: Node) -> bool:
        tolerations = pod.pod.spec.tolerations
        hard_taints = (taint for taint in node.spec.taints if taint.is_hard)
        return all(is_tolerated(tolerations, taint, allow_comparison=comparison_operators) for taint in hard_taints)

    def becomes_tolerated(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        was_tolerated = event.old is not None and tolerates_hard_taints(pod, event.old)
        return not was_tolerated and tolerates_hard_taints(pod, event.new)

    return (
        Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_TAINT, becomes_tolerated),
        Interest(Resource.TARGET_POD, Action.UPDATE_POD_TOLERATION),
    )


def cordon_interests(taint: Taint, *, comparison_operators: bool) -> tuple[Interest, ...]:
    """Return NodeUnschedulable's hints: a node becomes schedulable, or the pod tolerates the cordon `taint`.

    `comparison_operators` is the TaintTolerationComparisonOperators feature gate.
    """

    def becomes_schedulable(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        was_cordoned = event.old is None or event.old.spec.unschedulable
        return was_cordoned and not event.new.spec.unschedulable

    def tolerates_cordon(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        return is_tolerated(event.new.pod.spec.tolerations, taint, allow_comparison=comparison_operators)

    return (
        Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_TAINT, becomes_schedulable),
        Interest(Resource.TARGET_POD, Action.UPDATE_POD_TOLERATION, tolerates_cordon),
    )


def affinity_interests(enforced_terms: tuple[NodeTerm, ...] | None) -> tuple[Interest, ...]:
    """Return NodeAffinity's hint: a node starts to match. `enforced_terms` is the profile's `addedAffinity`."""

    def starts_to_match(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        new_node: Node = event.new
        if enforced_terms is not None and not matches_any_term(enforced_terms, new_node):
            return False
        spec = pod.pod.spec
        did_match = event.old is not None and matches_required_node_affinity(spec, event.old)
        return not did_match and matches_required_node_affinity(spec, new_node)

    return (Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL, starts_to_match),)


def feature_interests(on_pod_update: QueueingHintFn) -> tuple[Interest, ...]:
    """Return NodeDeclaredFeatures' hints: a node's features or the pod's requirements change."""
    node_actions = Action.ADD | Action.UPDATE_NODE_DECLARED_FEATURE
    return (Interest(Resource.NODE, node_actions), Interest(Resource.TARGET_POD, Action.UPDATE, on_pod_update))
