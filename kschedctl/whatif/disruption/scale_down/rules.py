"""Apply the scale-down rules of the autoscaler that manages a node. `drain` and `plan --shrink` both use this."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.autoscaling.cluster_autoscaler.pending import remove_expendable_pods
from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.cluster_autoscaler import SAFE_TO_EVICT, SCALE_DOWN_DISABLED
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.cluster_autoscaler import trial_cluster
from kschedctl.simulation.controllers.node_drainer import Treatment, treatment_of
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.session import placed_anew
from kschedctl.simulation.world import World
from kschedctl.whatif.disruption.scale_down.blockers import (
    BlockerCode,
    NodeScaleDown,
    ScaleDownBlocker,
    by_reason,
    pdb_blockers,
)
from kschedctl.whatif.disruption.scale_down.cluster_autoscaler import ClusterAutoscalerRules, counts_as_daemon
from kschedctl.whatif.disruption.scale_down.karpenter import KarpenterRules
from kschedctl.workloads.controllers import is_static

AutoscalerRules = KarpenterRules | ClusterAutoscalerRules
_TRIGGERS: Final = (BlockerCode.DISABLED, BlockerCode.UTILIZATION, BlockerCode.NOT_INITIALIZED)
"""These decide when an autoscaler looks at a node. They protect nothing from a planned removal."""


class ScaleDownRules:
    """The scale-down rules for a world whose scheduler cache is up to date."""

    def __init__(self, world: World) -> None:
        assert world.session is not None
        self._world, self._budgets, cluster = world, DisruptionBudgets(world), world.session.cluster
        self._karpenter = KarpenterRules(world, self._budgets, cluster.looked_at)
        self._cluster_autoscaler = (
            ClusterAutoscalerRules(world, self._budgets, cluster)
            if has_cluster_autoscaler(world.autoscaling)
            else None
        )

    def explain(self, node: Node) -> NodeScaleDown | None:
        """Return all blockers of a node, or None if the cluster has no autoscaler."""
        if (rules := self._rules_for(node)) is not None:
            blockers = [*self._blockers(rules, node), *self._capacity_blockers(rules, node)]
            pool = rules.pool_of(node) or ""
            return NodeScaleDown(node.name, rules.name, pool, blockers, list(rules.assumptions(node)))
        if self._cluster_autoscaler is not None:
            name, pool = AutoscalerName.CLUSTER_AUTOSCALER, "autoscaled node group"
        elif self._world.all(NodePool):
            name, pool = AutoscalerName.KARPENTER, "NodePool"
        else:
            return None
        return NodeScaleDown(node.name, name, "", [ScaleDownBlocker(BlockerCode.NOT_MANAGED, pool)])

    def protections(self, node: Node) -> list[ScaleDownBlocker]:
        """Return the lasting blockers that a planned removal respects, in the order of `BlockerCode`.

        These are the autoscaler's and those of `kubectl drain`. Annotations count even if the input does not
        show their autoscaler.
        """
        blockers = [
            ScaleDownBlocker(BlockerCode.NODE_ANNOTATION, field=key, value="true")
            for key in (SCALE_DOWN_DISABLED, DO_NOT_DISRUPT)
            if node.metadata.annotations.get(key) == "true"
        ]
        blockers += by_reason(
            (p, b) for p in self._world.pods_on([node.name]) for b in self._drain_blockers(p)
        )
        if (rules := self._rules_for(node)) is not None:
            blockers += [
                b for b in self._blockers(rules, node) if b.code not in _TRIGGERS and not b.condition
            ]
        return sorted(dict.fromkeys(blockers), key=lambda blocker: list(BlockerCode).index(blocker.code))

    def keeps_minimums(self, name: str, removed: Sequence[str]) -> bool:
        """Return whether a node's group and the cluster stay at their minimums without it and some others."""
        rules, node = self._cluster_autoscaler, self._world.find(Node, name)
        if rules is None or node is None or self._rules_for(node) is not rules:
            return True
        return not any(rules.minimum_blockers(node, removed))

    def _rules_for(self, node: Node) -> AutoscalerRules | None:
        both = self._karpenter, self._cluster_autoscaler
        return next((rules for rules in both if rules and rules.pool_of(node) is not None), None)

    def _blockers(self, rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        yield from rules.node_blockers(node)
        yield from by_reason((p, b) for p in self._world.pods_on([node.name]) for b in rules.pod_blockers(p))

    def _drain_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        treatment = treatment_of(pod, force=False)
        if treatment is Treatment.REFUSE:
            yield ScaleDownBlocker(BlockerCode.BARE_POD)
        elif treatment is Treatment.EVICT:
            for key, value in ((SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true")):
                if pod.metadata.annotations.get(key) == value:
                    yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, field=key, value=value)
            yield from pdb_blockers(self._budgets.refusing(pod))

    def _capacity_blockers(self, rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        """Move the node's pods to the other nodes, largest first. Neither autoscaler preempts."""
        trial = trial_cluster(self._world)
        cluster, row = trial.cluster, trial.cluster.nodes.row_of[node.name]
        with trial.fork():
            if isinstance(rules, ClusterAutoscalerRules):
                remove_expendable_pods(trial, rules.flags)
            pods = [cluster.pods.records[index] for index in cluster.usage.pods[row]]
            for pod in pods:
                cluster.remove(pod.id)
            cluster.lose_nodes([row])
            moved = [
                p for p in pods if not (counts_as_daemon(p.pod) or is_static(p.pod) or p.pod.is_terminating)
            ]
            moved.sort(
                key=lambda pod: (*(-amount for amount in pod.pod_class.demand.non_zero), pod.full_name)
            )
            stuck = sorted(pod.full_name for pod in moved if not trial.place_anywhere(placed_anew(pod)))
        if stuck:
            condition = "unless a cheaper node can replace this one" if rules is self._karpenter else ""
            yield ScaleDownBlocker(BlockerCode.NO_OTHER_NODE, condition=condition, pods=tuple(stuck))
