"""How a Karpenter NodePool restricts the upgrade of its nodes."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.autoscaling.karpenter.batch import has_do_not_disrupt
from kschedctl.autoscaling.karpenter.usage import NODES, UNIT, Amounts, amounts_of, total
from kschedctl.objects.karpenter import DO_NOT_DISRUPT, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import names_text, plural
from kschedctl.simulation.world import World
from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool


def within_node_pool(world: World, pool: UpgradePool) -> UpgradePool:
    """Lower the surge to what the NodePool can launch, and record what keeps Karpenter from replacing nodes."""
    node_pool = world.find(NodePool, pool.nodes[0].metadata.labels.get(NODE_POOL, ""))
    if node_pool is None:
        return pool
    pool = replace(pool, restrictions=tuple(_drift_blockers(world, pool, node_pool)))
    surge, cause = min(_surge_bounds(world, pool, node_pool), default=(pool.max_surge, ""))
    if surge >= pool.max_surge and node_pool.is_ready:
        return pool
    return replace(
        pool,
        max_surge=surge,
        max_unavailable=pool.max_unavailable or (0 if surge else 1),
        restrictions=(cause, *pool.restrictions),
    )


def _surge_bounds(world: World, pool: UpgradePool, node_pool: NodePool) -> Iterator[tuple[int, str]]:
    name = node_pool.name
    if not node_pool.is_ready:
        yield 0, f"NodePool {name} is not Ready, so it adds no surge node and may not replace drained nodes"
        return
    used = total(_capacity(node) for node in world.all(Node) if node.metadata.labels.get(NODE_POOL) == name)
    sizes = [_capacity(node) for node in pool.nodes]
    for resource, limit in amounts_of(node_pool.spec.limits).items():
        if largest := max(size.get(resource, 0) for size in sizes):
            count = max((limit - used.get(resource, 0)) // largest, 0)
            yield (
                count,
                f"limits.{resource} of NodePool {name} allows {plural(count, 'surge node')} of the same size",
            )


def _capacity(node: Node) -> Amounts:
    return amounts_of(node.status.capacity or node.status.allocatable) | {NODES: UNIT}


def _drift_blockers(world: World, pool: UpgradePool, node_pool: NodePool) -> Iterator[str]:
    """Describe what stops Karpenter's own upgrade. It does not stop `kubectl drain`."""
    assert world.session is not None
    now = world.session.cluster.looked_at
    pods = world.pods_on(node.name for node in pool.nodes)
    names = [node.name for node in pool.nodes if node.metadata.annotations.get(DO_NOT_DISRUPT) == "true"]
    names += [pod.full_name for pod in pods if not pod.is_terminating and has_do_not_disrupt(pod, now)]
    if names:
        yield f"{DO_NOT_DISRUPT} on {names_text(names)} blocks or delays an upgrade by Karpenter"
    for budget in node_pool.spec.disruption.budgets:
        if budget.nodes in ("0", "0%") and "Drifted" in (budget.reasons or ["Drifted"]):
            when = f' for {budget.duration} from "{budget.schedule}" UTC' if budget.schedule else ""
            yield f"a disruption budget of 0 in NodePool {node_pool.name} blocks an upgrade by Karpenter{when}"
