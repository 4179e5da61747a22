"""Apply the scale-down rules of the autoscaler that manages a node. `drain` and `plan --shrink` both use this."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.control_plane.workloads.job import fails_after_evictions
from kschedctl.objects.apps import Job
from kschedctl.objects.cluster_autoscaler import SAFE_TO_EVICT, SCALE_DOWN_DISABLED
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.node_drainer import DrainAction, drain_action
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.scale_down.blockers import (
    NOT_SIMULATED,
    BlockerCode,
    NodeScaleDown,
    Removal,
    ScaleDownBlocker,
    merge_blockers_by_reason,
    pdb_blockers,
)
from kschedctl.whatif.disruption.scale_down.cluster_autoscaler import ClusterAutoscalerRules
from kschedctl.whatif.disruption.scale_down.karpenter import KarpenterRules

AutoscalerRules = KarpenterRules | ClusterAutoscalerRules
_ELIGIBILITY_CODES: Final = (BlockerCode.DISABLED, BlockerCode.UTILIZATION, BlockerCode.NOT_INITIALIZED)
"""These decide when an autoscaler looks at a node. They protect nothing from a planned removal."""


class ScaleDownRules:
    """The scale-down rules for an API state whose scheduler cache is up to date."""

    def __init__(self, api_state: ApiState) -> None:
        assert api_state.session is not None
        self._api_state = api_state
        self._pdbs = DisruptionBudgets(api_state)
        cluster = api_state.session.cluster
        self._karpenter = KarpenterRules(api_state, self._pdbs, cluster.looked_at)
        is_present = has_cluster_autoscaler(api_state.autoscaling)
        self._cluster_autoscaler = ClusterAutoscalerRules(api_state, self._pdbs, cluster) if is_present else None

    def explain_each(self, nodes: Sequence[Node], max_simulations: int | None = None) -> list[NodeScaleDown]:
        """Check each node on its own.

        With `max_simulations`, the pods of only that many nodes are moved, and only if nothing else keeps them.
        """
        results = list[NodeScaleDown]()
        simulation_count = 0
        with self._cluster_autoscaler.own_view() if self._cluster_autoscaler else nullcontext():
            for node in nodes:
                if (rules := self._rules_for(node)) is None:
                    results += filter(None, [self._unmanaged(node)])
                    continue
                blockers = list(self._blockers(rules, node))
                removal = Removal()
                if max_simulations is None or (not blockers and simulation_count < max_simulations):
                    removal = rules.simulate_removal(node)
                    simulation_count = simulation_count + 1
                elif not blockers:
                    removal = Removal(assumptions=[NOT_SIMULATED])
                pods = self._api_state.pods_on([node.name])
                results.append(
                    NodeScaleDown(
                        node.name,
                        rules.name,
                        rules.node_pool_name(node) or "",
                        [*blockers, *removal.blockers],
                        [*rules.assumptions(node), *removal.assumptions],
                        removal.replacement,
                        rules.allowed_by(node),
                        owners={pod.full_name: str(self._api_state.workload_of(pod)) for pod in pods},
                        failing_jobs=list(self._failing_jobs(pods)),
                    )
                )
            return self._with_joint_removal(results)

    def _failing_jobs(self, pods: Sequence[Pod]) -> Iterator[str]:
        ownership = self._api_state.ownership
        for key, count in Counter(ownership.owner_chain(pod)[0] for pod in pods if not pod.is_terminating).items():
            job = ownership.workload(key)
            if isinstance(job, Job) and fails_after_evictions(job, count):
                yield job.full_name

    def _with_joint_removal(self, results: list[NodeScaleDown]) -> list[NodeScaleDown]:
        """Mark the nodes that Cluster Autoscaler could remove alone, but not with the others."""
        if (rules := self._cluster_autoscaler) is None:
            return results
        nodes = [
            node
            for result in results
            if result.autoscaler == rules.name and not (result.blockers or NOT_SIMULATED in result.assumptions)
            if (node := self._api_state.find(Node, result.node))
        ]
        reasons = rules.needed_after_others(nodes) if len(nodes) > 1 else {}
        return [replace(result, needed_after_others=reasons.get(result.node, "")) for result in results]

    def _unmanaged(self, node: Node) -> NodeScaleDown | None:
        if self._cluster_autoscaler is not None:
            autoscaler_name = AutoscalerName.CLUSTER_AUTOSCALER
            pool = "autoscaled node group"
        elif self._api_state.all(NodePool):
            autoscaler_name = AutoscalerName.KARPENTER
            pool = "NodePool"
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
        if (rules := self._rules_for(node)) is not None:
            rule_blockers = self._blockers(rules, node)
            blockers += [
                blocker
                for blocker in rule_blockers
                if blocker.code not in _ELIGIBILITY_CODES and not blocker.condition
            ]
        return sorted(dict.fromkeys(blockers), key=lambda blocker: list(BlockerCode).index(blocker.code))

    def is_autoscaled(self, node: Node) -> bool:
        """Return whether a node is known to belong to an autoscaler's pool."""
        return (rules := self._rules_for(node)) is not None and bool(rules.node_pool_name(node))

    def max_size(self, nodes: Sequence[Node]) -> int | None:
        """Return how many nodes Cluster Autoscaler allows in the groups of some nodes, if it manages them."""
        return self._cluster_autoscaler.max_size(nodes) if self._cluster_autoscaler else None

    def cost_of_minimums(self, price_by_node: Mapping[str, float]) -> float:
        """Return the least that minimum sizes keep of some removable nodes."""
        return self._cluster_autoscaler.cost_of_minimums(price_by_node) if self._cluster_autoscaler else 0.0

    def keeps_minimum_sizes(self, node_name: str, removed_node_names: Sequence[str]) -> bool:
        """Return whether a node's group and the cluster stay at their minimums without it and some others."""
        autoscaler_rules = self._cluster_autoscaler
        node = self._api_state.find(Node, node_name)
        if autoscaler_rules is None or node is None or self._rules_for(node) is not autoscaler_rules:
            return True
        return not any(autoscaler_rules.minimum_blockers(node, removed_node_names))

    def _rules_for(self, node: Node) -> AutoscalerRules | None:
        for autoscaler_rules in (self._karpenter, self._cluster_autoscaler):
            if autoscaler_rules and autoscaler_rules.node_pool_name(node) is not None:
                return autoscaler_rules
        return None

    def _blockers(self, rules: AutoscalerRules, node: Node) -> Iterator[ScaleDownBlocker]:
        yield from rules.node_blockers(node)
        pods = self._api_state.pods_on([node.name])
        yield from merge_blockers_by_reason((pod, blocker) for pod in pods for blocker in rules.pod_blockers(pod))

    def _drain_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        pod_drain_action = drain_action(pod, force=False)
        if pod_drain_action is DrainAction.REFUSE:
            yield ScaleDownBlocker(BlockerCode.BARE_POD)
        elif pod_drain_action is DrainAction.EVICT:
            for annotation_key, annotation_value in ((SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true")):
                if pod.metadata.annotations.get(annotation_key) == annotation_value:
                    yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, field=annotation_key, value=annotation_value)
            yield from pdb_blockers(self._pdbs.refusing(pod))
