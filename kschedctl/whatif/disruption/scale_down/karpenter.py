"""What keeps Karpenter from consolidating a node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from kschedctl.autoscaling.karpenter.pod_batch import has_do_not_disrupt
from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.karpenter import DISRUPTED_TAINT, DO_NOT_DISRUPT, NodePool, NodePoolBudget
from kschedctl.objects.karpenter_labels import INITIALIZED, NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.tolerations import tolerates
from kschedctl.objects.well_known import NOT_READY_TAINT, UNREACHABLE_TAINT
from kschedctl.scheduler.framework.configuration.duration import parse_duration
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode, ScaleDownBlocker, pdb_blockers
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod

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
        self._api_state, self._pdbs, self._now = api_state, pdbs, now
        self._pools = {pool.name: pool for pool in api_state.all(NodePool)}
        nodes = [node for node in api_state.all(Node) if node.metadata.labels.get(INITIALIZED) == "true"]
        self._pool_sizes = Counter(map(self.node_pool_name, nodes))
        self._disrupted_counts = Counter(map(self.node_pool_name, filter(_is_disrupted, nodes)))

    def node_pool_name(self, node: Node) -> str | None:
        """Return a node's NodePool, unless the input shows that it was deleted."""
        name = node.metadata.labels.get(NODE_POOL)
        return name if name in self._pools or not self._pools else None

    def assumptions(self, node: Node) -> Iterator[str]:
        """Say so if the NodePools are missing."""
        if not self._pools:
            yield "no v1 NodePools in the input; their budgets were not checked (kubectl get nodepools)"

    def node_blockers(self, node: Node) -> Iterator[ScaleDownBlocker]:
        """Check the node's state and annotation, and its NodePool's policy and budgets."""
        if node.metadata.labels.get(INITIALIZED) != "true":
            yield ScaleDownBlocker(BlockerCode.NOT_INITIALIZED, field=INITIALIZED)
        if node.metadata.annotations.get(DO_NOT_DISRUPT) == "true":
            yield ScaleDownBlocker(BlockerCode.NODE_ANNOTATION, field=DO_NOT_DISRUPT, value="true")
        if (pool := self._pools.get(self.node_pool_name(node) or "")) is None:
            return
        is_empty = all(
            is_daemon_set_pod(p) or is_static_pod(p) or p.is_terminating
            for p in self._api_state.pods_on([node.name])
        )
        subject, disruption = f"NodePool {pool.name}", pool.spec.disruption
        if pool.spec.replicas is not None:
            yield ScaleDownBlocker(BlockerCode.DISABLED, subject, "spec.replicas", str(pool.spec.replicas))
        elif disruption.consolidate_after == "Never":
            yield ScaleDownBlocker(BlockerCode.DISABLED, subject, "spec.disruption.consolidateAfter", "Never")
        elif disruption.consolidation_policy == "WhenEmpty" and not is_empty:
            yield ScaleDownBlocker(
                BlockerCode.DISABLED, subject, "spec.disruption.consolidationPolicy", "WhenEmpty"
            )
        yield from self._budget_blockers(pool, "Empty" if is_empty else "Underutilized")

    def _budget_blockers(self, pool: NodePool, reason: str) -> Iterator[ScaleDownBlocker]:
        size, disrupted = max(self._pool_sizes[pool.name], 1), self._disrupted_counts[pool.name]
        for index, budget in enumerate(pool.spec.disruption.budgets):
            allowed = (
                int(budget.nodes)
                if budget.nodes.isdigit()
                else scaled_value(budget.nodes, size, round_up=True)
            )
            if allowed > disrupted or reason not in (budget.reasons or [reason]) or self._is_inactive(budget):
                continue
            conditions = [f"with {plural(disrupted, 'node')} deleting or not ready"] if allowed else []
            conditions += [f'for {budget.duration} from "{budget.schedule}" UTC'] if budget.schedule else []
            yield ScaleDownBlocker(
                BlockerCode.NODE_POOL_BUDGET,
                f"NodePool {pool.name}",
                f"spec.disruption.budgets[{index}].nodes",
                str(disrupted),
                budget.nodes,
                ", ".join(conditions),
            )

    def _is_inactive(self, budget: NodePoolBudget) -> bool:
        """Return whether the snapshot time is known to be outside a budget's schedule."""
        if not budget.schedule or self._now is None:
            return False
        from cronsim import CronSim, CronSimError

        schedule = _CRON_ALIASES.get(budget.schedule, budget.schedule).replace("?", "*")
        try:
            since = datetime.fromtimestamp((self._now - parse_duration(budget.duration)) // 10**9, UTC)
            return next(CronSim(schedule, since)).timestamp() > self._now // 10**9
        except (CronSimError, ValueError, OverflowError, OSError, StopIteration):
            return False  # Karpenter also blocks on a schedule that it cannot evaluate

    def pod_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        """Check a pod's annotation and PDBs."""
        if not pod.is_terminating and has_do_not_disrupt(pod, self._now):
            value = pod.metadata.annotations[DO_NOT_DISRUPT]
            condition = "" if value == "true" else "counted from the pod's start"
            yield ScaleDownBlocker(BlockerCode.POD_ANNOTATION, "", DO_NOT_DISRUPT, value, condition=condition)
        if is_static_pod(pod) or any(
            tolerates(toleration, DISRUPTED_TAINT) for toleration in pod.spec.tolerations
        ):
            return
        if len(pdbs := self._pdbs.of(pod)) == 1:
            always_allows = pdbs[0].source.spec.unhealthy_pod_eviction_policy == "AlwaysAllow"
            if pdbs[0].disruptions_allowed > 0 or (always_allows and not is_healthy(pod)):
                return
        yield from pdb_blockers(pdbs)


def _is_disrupted(node: Node) -> bool:
    return (
        node.metadata.deletion_timestamp is not None
        or any(t.key in (DISRUPTED_TAINT.key, NOT_READY_TAINT, UNREACHABLE_TAINT) for t in node.spec.taints)
        or any(c.type == "Ready" and c.status != "True" for c in node.status.conditions)
    )
