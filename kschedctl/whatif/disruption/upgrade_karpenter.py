"""How a Karpenter NodePool restricts the upgrade of its nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.extended_resources import unexpected_resources
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import has_do_not_disrupt
from kschedctl.control_plane.autoscaling.karpenter.resources import (
    NANOS_PER_UNIT,
    NODES,
    Amounts,
    parse_amounts,
    pod_request_amounts,
    sum_amounts,
)
from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, NodeClaim, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.simulation.controllers.autoscaler_health import autoscaler_outage, lacks_karpenter
from kschedctl.simulation.controllers.karpenter import has_lost_node_class, node_pool_types
from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool


def limit_surge_to_node_pool(
    api_state: ApiState, pool: UpgradePool, node_pools: dict[str, NodePool] | None = None
) -> UpgradePool:
    """Lower the surge to what the NodePool can launch. `node_pools` take the place of the stored ones."""
    name = pool.nodes[0].metadata.labels.get(NODE_POOL, "")
    node_pool = (node_pools or {}).get(name) or api_state.find(NodePool, name)
    if node_pool is None:
        return pool
    allowed_surge, restriction_text = min(_surge_bounds(api_state, pool, node_pool), default=(pool.max_surge, ""))
    if allowed_surge >= pool.max_surge and _can_launch(api_state, node_pool):
        return pool
    return replace(
        pool,
        max_surge=allowed_surge,
        max_unavailable=pool.max_unavailable or (0 if allowed_surge else 1),
        restrictions=(restriction_text,),
    )


def _can_launch(api_state: ApiState, node_pool: NodePool) -> bool:
    return node_pool.is_ready and not has_lost_node_class(api_state, node_pool)


def _surge_bounds(api_state: ApiState, pool: UpgradePool, node_pool: NodePool) -> Iterator[tuple[int, str]]:
    pool_name = node_pool.name
    if not _can_launch(api_state, node_pool):
        yield (0, f"NodePool {pool_name} is not Ready, so it adds no surge node and may not replace drained nodes")
        return
    used = sum_amounts(
        _capacity(node) for node in api_state.all(Node) if node.metadata.labels.get(NODE_POOL) == pool_name
    )
    node_capacities = [_capacity(node) for node in pool.nodes]
    for resource, limit in parse_amounts(node_pool.spec.limits).items():
        if largest_node_amount := max(node_capacity.get(resource, 0) for node_capacity in node_capacities):
            surge = max((limit - used.get(resource, 0)) // largest_node_amount, 0)
            nodes_text = plural(surge, "surge node")
            yield surge, f"limits.{resource} of NodePool {pool_name} allows {nodes_text} of the same size"


def _capacity(node: Node) -> Amounts:
    return parse_amounts(node.status.capacity or node.status.allocatable) | {NODES: NANOS_PER_UNIT}


def termination_grace_periods(api_state: ApiState, nodes: Sequence[Node]) -> dict[str, str]:
    """Return how long Karpenter drains each node before it deletes the remaining pods, if that is limited.

    A NodeClaim keeps the value that its NodePool had when it was created.
    """
    spec_by_provider_id = {claim.status.provider_id: claim.spec for claim in api_state.all(NodeClaim)}
    grace_periods = {}
    for node in nodes:
        node_pool = api_state.find(NodePool, node.metadata.labels.get(NODE_POOL, "")) or NodePool()
        spec = spec_by_provider_id.get(node.spec.provider_id, node_pool.spec.template.spec)
        if spec.termination_grace_period:
            grace_periods[node.name] = spec.termination_grace_period
    return grace_periods


def unprovisioned_requests(
    api_state: ApiState, nodes: Sequence[Node], pods: Iterable[PodOnDrainedNode]
) -> Iterator[tuple[tuple[str, str], TrackedPod]]:
    """Yield a NodePool and a resource for each pod that moves to a node that Karpenter would not launch for it.

    An upgrade copies the old node, with what its device plugins advertise. Karpenter leaves a drifted node alone
    unless it can place all its pods (`Drift.ComputeCommand`), and it does not know those resources.
    """
    pool_by_node = {node.name: node.metadata.labels.get(NODE_POOL, "") for node in nodes}
    for drained in pods:
        moved = drained.task
        if not (moved and moved.node and moved.record) or api_state.original.find(Node, moved.node):
            continue
        if node_pool := api_state.find(NodePool, pool_by_node[drained.node]):
            types = node_pool_types(api_state, node_pool)
            requests = pod_request_amounts(Pod(spec=moved.record.pod.spec))
            for resource in sorted(unexpected_resources(requests, types.table).difference(types.unlisted_resources)):
                yield (node_pool.name, resource), moved


def drift_obstacles(api_state: ApiState, nodes: Sequence[Node]) -> Iterator[tuple[str, bool]]:
    """Yield what keeps Karpenter from replacing nodes of one NodePool, and whether it lasts until a user acts."""
    assert api_state.session is not None
    now = api_state.session.cluster.looked_at
    node_names = [node.name for node in nodes]
    if outage := autoscaler_outage(api_state, AutoscalerName.KARPENTER):
        yield f"Karpenter is stopped: {outage.text}", True
    elif lacks_karpenter(api_state, [nodes[0].metadata.labels[NODE_POOL]]):
        yield "it has no working pod or Lease in the cluster", False
    node_pool = api_state.find(NodePool, nodes[0].metadata.labels[NODE_POOL]) or NodePool()
    for disruption_budget in node_pool.spec.disruption.budgets:
        if not disruption_budget.nodes.strip("0%") and "Drifted" in (disruption_budget.reasons or ["Drifted"]):
            schedule_text = (
                f' for {disruption_budget.duration} from "{disruption_budget.schedule}" UTC'
                if disruption_budget.schedule
                else ""
            )
            yield f"NodePool {node_pool.name} has a disruption budget of 0{schedule_text}", not schedule_text
    permanent_blockers = [node.name for node in nodes if node.metadata.annotations.get(DO_NOT_DISRUPT) == "true"]
    temporary_blockers: list[str] = []
    grace_period_by_node = termination_grace_periods(api_state, nodes)
    for pod in api_state.pods_on(node_names):
        if not pod.is_terminating and has_do_not_disrupt(pod, now):
            is_temporary = (
                pod.metadata.annotations[DO_NOT_DISRUPT] != "true"
                or pod.spec.restart_policy in ("Never", "OnFailure")
                or pod.spec.node_name in grace_period_by_node
            )
            (temporary_blockers if is_temporary else permanent_blockers).append(pod.full_name)
    for annotated_names in filter(None, (permanent_blockers, temporary_blockers)):
        yield (f"{DO_NOT_DISRUPT} is set on {format_names(annotated_names)}", annotated_names is permanent_blockers)
