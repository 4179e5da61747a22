"""Runs the cluster's node autoscalers on the unschedulable pods, and adds the nodes that they ask for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.autoscaling.results import AutoscalerName, NewNode, NoNodeCode, NoNodeReason, ScaleUp
from kschedctl.cluster.start_times import NO_START, start_of
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.phrases import names_text
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.controllers.autoscaler_pods import outage_reason
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.nodes import launch_nodes
from kschedctl.simulation.store import Key
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.volumes.claims import claim_uses
from kschedctl.workloads.controllers import is_daemon

ScaleUpPass = Callable[[World, Sequence[Task]], ScaleUp]
"""One pass of an autoscaler over unschedulable pods. It must leave the world unchanged."""

MAX_NEW_NODES: Final = 5000
"""The most nodes that one simulation adds. Kubernetes supports no larger cluster."""
_FEW_VOLUMES: Final = 8
"""More volumes than this on one node make an unknown attachment limit worth a caveat."""
_MAX_FUTILE_PASSES: Final = 3
_MAX_PROVISION_MINUTES: Final = 15
_RELEVANCE: Final = (
    NoNodeCode.LIMIT,
    NoNodeCode.UNKNOWN,
    NoNodeCode.UNAVAILABLE,
    NoNodeCode.INCOMPATIBLE,
    NoNodeCode.IGNORED,
)


def detected_autoscalers(world: World) -> dict[AutoscalerName, ScaleUpPass]:
    """Return the autoscalers that the input shows. Their code is imported only then."""
    passes: dict[AutoscalerName, ScaleUpPass] = {}
    if world.all(NodePool):
        from kschedctl.simulation.controllers import karpenter

        passes[AutoscalerName.KARPENTER] = karpenter.scale_up
    if has_cluster_autoscaler(world.autoscaling):
        from kschedctl.simulation.controllers import cluster_autoscaler

        passes[AutoscalerName.CLUSTER_AUTOSCALER] = cluster_autoscaler.scale_up

    return passes


def unschedulable_tasks(world: World) -> list[Task]:
    """Return the pods that an autoscaler considers: those that the scheduler rejected, except DaemonSet pods."""
    assert world.session is not None
    rows = world.session.cluster.pods.node
    return [
        task
        for task in world.task_of.values()
        if task.node is None
        and task.outcome is Outcome.UNSCHEDULABLE
        and task.record is not None
        and rows[task.record.id] < 0  # a pod that waits in Permit already has a node
        and task.key not in world.requested
        and not is_daemon(task.pod)
    ]


class NodeAutoscalers(Controller):
    """Adds nodes until no autoscaler asks for one, and records the result in `World.scale_up`."""

    def __init__(self) -> None:
        self._futile: Counter[Key] = Counter()
        self._rejected: list[Task] = []
        self._last_nodes: list[NewNode] = []
        self._abandoned: dict[Key, tuple[NoNodeReason, ...]] = {}

    def on_idle(self, world: World) -> bool:
        """Run one pass of each autoscaler, until one adds nodes."""
        if not world.autoscaling.enabled:
            return False
        for task in self._rejected:
            task.no_node = ()
        self._rejected = unschedulable_tasks(world)
        _override_limits(world)
        if self._add_nodes(world, self._rejected):
            return True
        world.scale_up.assume(_unknown_volume_limits(world))
        for task in self._rejected:
            reasons = world.scale_up.reasons.get(task.key, ())
            task.no_node = tuple(sorted(reasons, key=lambda reason: _RELEVANCE.index(reason.code)))
        return False

    def _add_nodes(self, world: World, pending: Sequence[Task]) -> bool:
        total = world.scale_up
        self._count_futile_pass(world)
        total.reasons = dict(self._abandoned)
        pending = [task for task in pending if task.key not in self._abandoned]
        for name, run_pass in detected_autoscalers(world).items() if pending else ():
            if outage := outage_reason(world, name):
                reason = NoNodeReason(name, "", NoNodeCode.UNAVAILABLE, outage)
                result = ScaleUp(reasons={task.key: (reason,) for task in pending})
            else:
                result = run_pass(world, pending)
            total.assume(result.unmodeled, result.notes)
            for key, reasons in result.reasons.items():
                total.reasons[key] = total.reasons.get(key, ()) + reasons
            if result.nodes:
                allowed = MAX_NEW_NODES - len(total.nodes)
                for new in () if allowed else result.nodes:
                    self._abandon(new, new.pods, f"the simulation adds at most {MAX_NEW_NODES} nodes")
                self._last_nodes = launch_nodes(world, result.nodes[:allowed])
                total.nodes += self._last_nodes
                total.assume(_overdue_pods(world, self._last_nodes))
                return True
        return False

    def _count_futile_pass(self, world: World) -> None:
        """Stop adding nodes for pods that the scheduler keeps rejecting on them."""
        nodes, self._last_nodes = self._last_nodes, []
        names = {new.node.name for new in nodes}
        if not names or any(
            task.node in names and not is_daemon(task.pod) for task in world.task_of.values()
        ):
            return
        for key, new in {pod: added for added in nodes for pod in added.pods}.items():
            self._futile[key] += 1
            if self._futile[key] >= _MAX_FUTILE_PASSES:
                self._abandon(new, [key], "nodes are added, but kube-scheduler rejects the pod on them")

    def _abandon(self, new: NewNode, pods: Sequence[Key], message: str) -> None:
        reason = NoNodeReason(new.autoscaler, new.pool, NoNodeCode.UNKNOWN, message)
        self._abandoned.update(dict.fromkeys(pods, (reason,)))


def _override_limits(world: World) -> None:
    for name, limits in world.autoscaling.pool_limits.items():
        pool = world.find(NodePool, name)
        if pool is not None and (merged := {**pool.spec.limits, **limits}) != pool.spec.limits:
            world.put(replace(pool, spec=replace(pool.spec, limits=merged)))


def _unknown_volume_limits(world: World) -> Iterator[str]:
    """Point out new nodes that have many volumes, but no known attachment limit."""
    nodes = {new.node.name: new for new in world.scale_up.nodes if not (new.like or new.objects)}
    tasks = (task for task in world.task_of.values() if task.pod.spec.volumes) if nodes else ()
    claims = {(task.node, use.key) for task in tasks if task.node in nodes for use in claim_uses(task.pod)}
    counts = Counter(node for node, _ in claims)
    for name, new in nodes.items():
        if counts[name] > _FEW_VOLUMES:
            yield f"the volume attachment limit of {new.instance_type or new.pool} is unknown"


def _overdue_pods(world: World, nodes: Sequence[NewNode]) -> Iterator[str]:
    """Point out pods that get a node here, although the real autoscaler has had time to add one and did not."""
    assert world.session is not None
    if (now := world.session.cluster.looked_at) is None:
        return
    original, cutoff = world.original, now - _MAX_PROVISION_MINUTES * 60 * 10**9
    names = [
        pod.full_name
        for new in nodes
        if world.find(NodePool, new.pool) == original.find(NodePool, new.pool)
        for pod in filter(None, map(original.pod, new.pods))
        if not pod.spec.node_name and NO_START != start_of(pod.metadata.creation_timestamp) < cutoff
    ]
    if names:
        yield (
            f"no node has arrived for {names_text(names)} in over {_MAX_PROVISION_MINUTES} minutes; "
            "check the autoscaler's events and logs for failed launches"
        )
