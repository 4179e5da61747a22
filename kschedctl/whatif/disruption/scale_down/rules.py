"""Apply the scale-down rules of the autoscaler that manages a node. `drain` and `plan --shrink` both use this."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.autoscaling.cluster_autoscaler.pending_pods import remove_expendable_pods
from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.cluster_autoscaler import SAFE_TO_EVICT, SCALE_DOWN_DISABLED
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.cluster_autoscaler import trial_cluster
from kschedctl.simulation.controllers.node_drainer import DrainAction, drain_action
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.session import as_unbound
from kschedctl.whatif.disruption.scale_down.blockers import (
    BlockerCode,
    NodeScaleDown,
    ScaleDownBlocker,
    merge_blockers_by_reason,
    pdb_blockers,
)
from kschedctl.whatif.disruption.scale_down.cluster_autoscaler import ClusterAutoscalerRules, counts_as_daemon_set_pod
from kschedctl.whatif.disruption.scale_down.karpenter import KarpenterRules
from kschedctl.workloads.controllers import is_static_pod

AutoscalerRules = KarpenterRules | ClusterAutoscalerRules
_ELIGIBILITY_CODES: Final = (BlockerCode.DISABLED, BlockerCode.UTILIZATION, BlockerCode.NOT_INITIALIZED)
"""These decide when an autoscaler looks at a node. They protect nothing from a planned removal."""


class ScaleDownRules:
    """The scale-down rules for a world whose scheduler cache is up to date."""

    def __init__(self, api_state: ApiState) -> None:
        assert api_state.session is not None
        self._api_state, self._pdbs, cluster = (api_state, DisruptionBudgets(api_state), api_state.session.cluster)
        self._karpenter = KarpenterRules(api_state, self._pdbs, cluster.looked_at)
        self._cluster_autoscaler = (
            ClusterAutoscalerRules(api_state, self._pdbs, cluster)
            if has_cluster_autoscaler(api_state.autoscaling)
            else None
        )

    def explain(self, node: Node) -> NodeScaleDown | None:
        """Return all blockers of a node, or None if the cluster has no autoscaler."""
        if (autoscaler_rules := self._rules_for(node)) is not None:
            blockers = [*self._blockers(autoscaler_rules, node), *self._capacity_blockers(autoscaler_rules, node)]
            pool = autoscaler_rules.node_pool_name(node) or ""
            return NodeScaleDown(
                node.name, autoscaler_rules.name, pool, blockers, list(autoscaler_rules.assumptions(node))
            )
        if self._cluster_autoscaler is not None:
            autoscaler_name, pool = AutoscalerName.CLUSTER_AUTOSCALER, "autoscaled node group"
        elif self._api_state.all(NodePool):
            autoscaler_name, pool = AutoscalerName.KARPENTER, "NodePool"
        else:
            return None
        return NodeScaleDown(node.name, autoscaler_name, "", [ScaleDownBlocker(BlockerCode.NOT_MANAGED, pool)])

    def permanent_blockers(self, node: Node) -> list[ScaleDownBlocker]:
        """Return the lasting blockers that a planned removal respects, in the order of `BlockerCode`.

        These are the autoscaler's and those of `kubectl drain`. Annotations count even if the input does not
        show their autoscaler.
        """
        blockers = [
            ScaleDownBlocker(BlockerCode.NODE_ANNOTATION, field=annotation_key, value="true")
            for annotation_key in (SCALE_DOWN_DISABLED, DO_NOT_DISRUPT)
            if node.metadata.annotations.get(annotation_key) == "true"
        ]
        blockers += merge_blockers_by_reason(
            (pod, blocker) for pod in self._api_state.pods_on([node.name]) for blocker in self._drain_blockers(pod)
        )
        if (autoscaler_rules := self._rules_for(node)) is not None:
            blockers += [
                blocker
                for blocker in self._blockers(autoscaler_rules, node)
                if blocker.code not in _ELIGIBILITY_CODES and not blocker.condition
            ]
        return sorted(dict.fromkeys(blockers), key=lambda blocker: list(BlockerCode).index(blocker.code))

    def keeps_minimum_sizes(self, node_name: str, removed_node_names: Sequence[str]) -> bool:
        """Return whether a node's group and the cluster stay at their minimums without it and some others."""
        autoscaler_rules, node = self._cluster_autoscaler, self._api_state.find(Node, node_name)
        if autoscaler_rules is None or node is None or self._rules_for(node) is not autoscaler_rules:
            return True
        return not any(autoscaler_rules.minimum_blockers(node, removed_node_names))

    def _rules_for(self, node: Node) -> AutoscalerRules | None:
        all_rules = self._karpenter, self._cluster_autoscaler
        return next(
            (
                autoscaler_rules
                for autoscaler_rules in all_rules
                if autoscaler_rules and autoscaler_rules.node_pool_name(node) is not None
            ),
            None,
        )

    def _blockers(self, autoscaler_rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        yield from autoscaler_rules.node_blockers(node)
        yield from merge_blockers_by_reason(
            (pod, blocker)
            for pod in self._api_state.pods_on([node.name])
            for blocker in autoscaler_rules.pod_blockers(pod)
        )

    def _drain_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        pod_drain_action = drain_action(pod, force=False)
        if pod_drain_action is DrainAction.REFUSE:
            yield ScaleDownBlocker(BlockerCode.BARE_POD)
        elif pod_drain_action is DrainAction.EVICT:
            for annotation_key, annotation_value in ((SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true")):
                if pod.metadata.annotations.get(annotation_key) == annotation_value:
                    yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, field=annotation_key, value=annotation_value)
            yield from pdb_blockers(self._pdbs.refusing(pod))

    def _capacity_blockers(self, autoscaler_rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        """Move the node's pods to the other nodes, largest first. Neither autoscaler preempts."""
        rescheduling_trial = trial_cluster(self._api_state)
        cluster, node_row = rescheduling_trial.cluster, rescheduling_trial.cluster.nodes.row_of[node.name]
        with rescheduling_trial.fork():
            if isinstance(autoscaler_rules, ClusterAutoscalerRules):
                remove_expendable_pods(rescheduling_trial, autoscaler_rules.flags)
            pods = [cluster.pods.records[index] for index in cluster.usage.pods[node_row]]
            for pod in pods:
                cluster.remove(pod.id)
            cluster.lose_nodes([node_row])
            pods_to_move = [
                pod
                for pod in pods
                if not (counts_as_daemon_set_pod(pod.pod) or is_static_pod(pod.pod) or pod.pod.is_terminating)
            ]
            pods_to_move.sort(
                key=lambda pod: (*(-amount for amount in pod.pod_class.demand.non_zero_requests), pod.full_name)
            )
            unplaceable_pods = sorted(
                pod.full_name for pod in pods_to_move if not rescheduling_trial.place_anywhere(as_unbound(pod))
            )
        if unplaceable_pods:
            condition = "unless a cheaper node can replace this one" if autoscaler_rules is self._karpenter else ""
            yield ScaleDownBlocker(BlockerCode.NO_OTHER_NODE, condition=condition, pods=tuple(unplaceable_pods))
