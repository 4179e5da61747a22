"""What keeps Karpenter from consolidating a node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cached_property
from typing import Final

from kschedctl.control_plane.autoscaling.karpenter.consolidation import EMPTY_NODE_COST, disruption_cost, is_moved
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import has_do_not_disrupt
from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.objects.apps import Deployment
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.karpenter import DISRUPTED_TAINT, DO_NOT_DISRUPT, NodePool, NodePoolBudget
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import INITIALIZED, NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.tolerations import tolerates
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.well_known import NOT_READY_TAINT, UNREACHABLE_TAINT
from kschedctl.products.add_on_versions import CHEAP_NODE_IS_EMPTY, KARPENTER
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode, Removal, ScaleDownBlocker, pdb_blockers
from kschedctl.whatif.disruption.scale_down.karpenter_removal import KarpenterRemovals

_CRON_ALIASES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


class KarpenterRules:
    """The consolidation rules for one state of a cluster. `now` is the snapshot time in nanoseconds, if known."""

    name = AutoscalerName.KARPENTER

    def __init__(self, api_state: ApiState, pdbs: DisruptionBudgets, now: int | None) -> None:
        self._api_state = api_state
        self._pdbs = pdbs
        self._now = now
        self._node_pools_by_name = {node_pool.name: node_pool for node_pool in api_state.all(NodePool)}
        nodes = [node for node in api_state.all(Node) if node.metadata.labels.get(INITIALIZED) == "true"]
        self._pool_sizes = Counter(map(self.node_pool_name, nodes))
        self._disrupted_counts = Counter(map(self.node_pool_name, filter(_is_disrupted, nodes)))

    def node_pool_name(self, node: Node) -> str | None:
        """Return a node's NodePool, unless the input shows that it was deleted."""
        pool_name = node.metadata.labels.get(NODE_POOL)
        return pool_name if pool_name in self._node_pools_by_name or not self._node_pools_by_name else None

    def assumptions(self, node: Node) -> Iterator[str]:
        """Say so if the NodePools are missing."""
        if not self._node_pools_by_name:
            yield "no v1 NodePools in the input; their budgets were not checked (kubectl get nodepools)"

    def node_blockers(self, node: Node) -> Iterator[ScaleDownBlocker]:
        """Check the node's state and annotation, and its NodePool's policy and budgets."""
        if node.metadata.labels.get(INITIALIZED) != "true":
            yield ScaleDownBlocker(BlockerCode.NOT_INITIALIZED, field=INITIALIZED)
        if node.metadata.annotations.get(DO_NOT_DISRUPT) == "true":
            yield ScaleDownBlocker(BlockerCode.NODE_ANNOTATION, field=DO_NOT_DISRUPT, value="true")
        if (node_pool := self._node_pools_by_name.get(self.node_pool_name(node) or "")) is None:
            return
        is_empty = self._is_empty(node)
        title = f"NodePool {node_pool.name}"
        disruption = node_pool.spec.disruption
        if node_pool.spec.replicas is not None:
            yield ScaleDownBlocker(BlockerCode.DISABLED, title, "spec.replicas", str(node_pool.spec.replicas))
        elif disruption.consolidate_after == "Never":
            yield ScaleDownBlocker(BlockerCode.DISABLED, title, "spec.disruption.consolidateAfter", "Never")
        elif disruption.consolidation_policy == "WhenEmpty" and not is_empty:
            yield ScaleDownBlocker(BlockerCode.DISABLED, title, "spec.disruption.consolidationPolicy", "WhenEmpty")
        yield from self.budget_blockers(node_pool, "Empty" if is_empty else "Underutilized")

    def _is_empty(self, node: Node) -> bool:
        pods = self._api_state.pods_on([node.name])
        return disruption_cost(pods) <= EMPTY_NODE_COST if self._ignores_cheap_pods else not any(map(is_moved, pods))

    @cached_property
    def _ignores_cheap_pods(self) -> bool:
        return CHEAP_NODE_IS_EMPTY.holds_in(KARPENTER.version(self._api_state.all(Deployment)))

    @cached_property
    def _removals(self) -> KarpenterRemovals:
        return KarpenterRemovals(self._api_state)

    def simulate_removal(self, node: Node) -> Removal:
        """Decide whether the node's pods fit on the other nodes and at most one cheaper new one."""
        node_pool = self._node_pools_by_name.get(self.node_pool_name(node) or "")
        return Removal() if self._is_empty(node) else self._removals.simulate(node, node_pool)

    def allowed_by(self, node: Node) -> str:
        """Name the policy and the budget under which a node without blockers is consolidated."""
        if (node_pool := self._node_pools_by_name.get(self.node_pool_name(node) or "")) is None:
            return "the pods fit on other nodes"
        disruption = node_pool.spec.disruption
        return (
            f"NodePool {node_pool.name} has consolidationPolicy {disruption.consolidation_policy} (after "
            f"{disruption.consolidate_after}), and "
            f"{self.budget_text(node_pool, 'Empty' if self._is_empty(node) else 'Underutilized')}"
        )

    def budget_text(self, node_pool: NodePool, disruption_reason: str) -> str:
        """Name the strictest budget that applies now. If the time is unknown, prefer one without a schedule."""
        all_budgets = node_pool.spec.disruption.budgets
        budgets = [
            (bool(budget.schedule) and self._now is None, self._allowed_disruptions(node_pool, budget), index)
            for index, budget in enumerate(all_budgets)
            if self._applies(budget, disruption_reason)
        ]
        if not budgets:
            return f"no active budget limits the reason {disruption_reason}"
        may_be_inactive, count, index = min(budgets)
        if may_be_inactive:
            window = f'for {all_budgets[index].duration} from "{all_budgets[index].schedule}" UTC'
            return f"budgets limit {disruption_reason} only on a schedule ({plural(count, 'node')} {window})"
        return f"spec.disruption.budgets[{index}] allows {plural(count, 'node')} at a time"

    def _allowed_disruptions(self, node_pool: NodePool, budget: NodePoolBudget) -> int:
        pool_size = max(self._pool_sizes[node_pool.name], 1)
        return int(budget.nodes) if budget.nodes.isdigit() else scaled_value(budget.nodes, pool_size, round_up=True)

    def _applies(self, budget: NodePoolBudget, disruption_reason: str) -> bool:
        return disruption_reason in (budget.reasons or [disruption_reason]) and not self._is_inactive(budget)

    def budget_blockers(self, node_pool: NodePool, disruption_reason: str) -> Iterator[ScaleDownBlocker]:
        """Yield the budgets that allow no further disruption for a reason."""
        disrupted_node_count = self._disrupted_counts[node_pool.name]
        for index, disruption_budget in enumerate(node_pool.spec.disruption.budgets):
            allowed_disruptions = self._allowed_disruptions(node_pool, disruption_budget)
            if allowed_disruptions > disrupted_node_count or not self._applies(disruption_budget, disruption_reason):
                continue
            condition_phrases = []
            if allowed_disruptions:
                condition_phrases.append(f"with {plural(disrupted_node_count, 'node')} deleting or not ready")
            if disruption_budget.schedule:
                condition_phrases.append(f'for {disruption_budget.duration} from "{disruption_budget.schedule}" UTC')
            yield ScaleDownBlocker(
                BlockerCode.NODE_POOL_BUDGET,
                f"NodePool {node_pool.name}",
                f"spec.disruption.budgets[{index}].nodes",
                str(disrupted_node_count),
                disruption_budget.nodes,
                ", ".join(condition_phrases),
            )

    def _is_inactive(self, budget: NodePoolBudget) -> bool:
        """Return whether the snapshot time is known to be outside a budget's schedule."""
        if not budget.schedule or self._now is None:
            return False
        from cronsim import CronSim, CronSimError

        schedule = _CRON_ALIASES.get(budget.schedule, budget.schedule).replace("?", "*")
        try:
            window_start = datetime.fromtimestamp((self._now - parse_duration(budget.duration)) // 10**9, UTC)
            return next(CronSim(schedule, window_start)).timestamp() > self._now // 10**9
        except (CronSimError, ValueError, OverflowError, OSError, StopIteration):
            return False  # Karpenter also blocks on a schedule that it cannot evaluate

    def pod_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        """Check a pod's annotation and PDBs."""
        if not pod.is_terminating and has_do_not_disrupt(pod, self._now):
            value = pod.metadata.annotations[DO_NOT_DISRUPT]
            condition = "" if value == "true" else "counted from the pod's start"
            yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, "", DO_NOT_DISRUPT, value, condition=condition)
        if is_static_pod(pod) or any(tolerates(toleration, DISRUPTED_TAINT) for toleration in pod.spec.tolerations):
            return
        if len(pdbs := self._pdbs.of(pod)) == 1:
            always_allows = pdbs[0].source.spec.unhealthy_pod_eviction_policy == "AlwaysAllow"
            if pdbs[0].disruptions_allowed > 0 or (always_allows and not is_healthy(pod)):
                return
        yield from pdb_blockers(pdbs)


def _is_disrupted(node: Node) -> bool:
    return (
        node.metadata.deletion_timestamp is not None
        or any(taint.key in (DISRUPTED_TAINT.key, NOT_READY_TAINT, UNREACHABLE_TAINT) for taint in node.spec.taints)
        or any(condition.type == "Ready" and condition.status != "True" for condition in node.status.conditions)
    )
