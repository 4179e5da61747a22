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
from kschedctl.whatif.disruption.scale_down.cluster_autoscaler import (
    ClusterAutoscalerRules,
    counts_as_daemon_set_pod,
)
from kschedctl.whatif.disruption.scale_down.karpenter import KarpenterRules
from kschedctl.workloads.controllers import is_static_pod

AutoscalerRules = KarpenterRules | ClusterAutoscalerRules
_ELIGIBILITY_CODES: Final = (BlockerCode.DISABLED, BlockerCode.UTILIZATION, BlockerCode.NOT_INITIALIZED)
"""These decide when an autoscaler looks at a node. They protect nothing from a planned removal."""


class ScaleDownRules:
    """The scale-down rules for a world whose scheduler cache is up to date."""

    def __init__(self, api_state: ApiState) -> None:
        assert api_state.session is not None
        self._api_state, self._pdbs, cluster = (
            api_state,
            DisruptionBudgets(api_state),
            api_state.session.cluster,
        )
        self._karpenter = KarpenterRules(api_state, self._pdbs, cluster.looked_at)
        self._cluster_autoscaler = (
            ClusterAutoscalerRules(api_state, self._pdbs, cluster)
            if has_cluster_autoscaler(api_state.autoscaling)
            else None
        )

    def explain(self, node: Node) -> NodeScaleDown | None:
        """Return all blockers of a node, or None if the cluster has no autoscaler."""
        if (rules := self._rules_for(node)) is not None:
            blockers = [*self._blockers(rules, node), *self._capacity_blockers(rules, node)]
            pool = rules.node_pool_name(node) or ""
            return NodeScaleDown(node.name, rules.name, pool, blockers, list(rules.assumptions(node)))
        if self._cluster_autoscaler is not None:
            name, pool = AutoscalerName.CLUSTER_AUTOSCALER, "autoscaled node group"
        elif self._api_state.all(NodePool):
            name, pool = AutoscalerName.KARPENTER, "NodePool"
        else:
            return None
        return NodeScaleDown(node.name, name, "", [ScaleDownBlocker(BlockerCode.NOT_MANAGED, pool)])

    def permanent_blockers(self, node: Node) -> list[ScaleDownBlocker]:
        """Return the lasting blockers that a planned removal respects, in the order of `BlockerCode`.

        These are the autoscaler's and those of `kubectl drain`. Annotations count even if the input does not
        show their autoscaler.
        """
        blockers = [
            ScaleDownBlocker(BlockerCode.NODE_ANNOTATION, field=key, value="true")
            for key in (SCALE_DOWN_DISABLED, DO_NOT_DISRUPT)
            if node.metadata.annotations.get(key) == "true"
        ]
        blockers += merge_blockers_by_reason(
            (p, b) for p in self._api_state.pods_on([node.name]) for b in self._drain_blockers(p)
        )
        if (rules := self._rules_for(node)) is not None:
            blockers += [
                b for b in self._blockers(rules, node) if b.code not in _ELIGIBILITY_CODES and not b.condition
            ]
        return sorted(dict.fromkeys(blockers), key=lambda blocker: list(BlockerCode).index(blocker.code))

    def keeps_minimum_sizes(self, name: str, removed: Sequence[str]) -> bool:
        """Return whether a node's group and the cluster stay at their minimums without it and some others."""
        rules, node = self._cluster_autoscaler, self._api_state.find(Node, name)
        if rules is None or node is None or self._rules_for(node) is not rules:
            return True
        return not any(rules.minimum_blockers(node, removed))

    def _rules_for(self, node: Node) -> AutoscalerRules | None:
        all_rules = self._karpenter, self._cluster_autoscaler
        return next((rules for rules in all_rules if rules and rules.node_pool_name(node) is not None), None)

    def _blockers(self, rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        yield from rules.node_blockers(node)
        yield from merge_blockers_by_reason(
            (p, b) for p in self._api_state.pods_on([node.name]) for b in rules.pod_blockers(p)
        )

    def _drain_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        treatment = drain_action(pod, force=False)
        if treatment is DrainAction.REFUSE:
            yield ScaleDownBlocker(BlockerCode.BARE_POD)
        elif treatment is DrainAction.EVICT:
            for key, value in ((SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true")):
                if pod.metadata.annotations.get(key) == value:
                    yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, field=key, value=value)
            yield from pdb_blockers(self._pdbs.refusing(pod))

    def _capacity_blockers(self, rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        """Move the node's pods to the other nodes, largest first. Neither autoscaler preempts."""
        trial = trial_cluster(self._api_state)
        cluster, row = trial.cluster, trial.cluster.nodes.row_of[node.name]
        with trial.fork():
            if isinstance(rules, ClusterAutoscalerRules):
                remove_expendable_pods(trial, rules.flags)
            pods = [cluster.pods.records[index] for index in cluster.usage.pods[row]]
            for pod in pods:
                cluster.remove(pod.id)
            cluster.lose_nodes([row])
            pods_to_move = [
                p
                for p in pods
                if not (counts_as_daemon_set_pod(p.pod) or is_static_pod(p.pod) or p.pod.is_terminating)
            ]
            pods_to_move.sort(
                key=lambda pod: (
                    *(-amount for amount in pod.pod_class.demand.non_zero_requests),
                    pod.full_name,
                )
            )
            unplaceable_pods = sorted(
                pod.full_name for pod in pods_to_move if not trial.place_anywhere(as_unbound(pod))
            )
        if unplaceable_pods:
            condition = "unless a cheaper node can replace this one" if rules is self._karpenter else ""
            yield ScaleDownBlocker(
                BlockerCode.NO_OTHER_NODE, condition=condition, pods=tuple(unplaceable_pods)
            )
