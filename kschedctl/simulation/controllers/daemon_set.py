"""The DaemonSet controller: pods that follow node labels and taints, and the update strategies."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.rollout import ON_DELETE, WorkloadRollout
from kschedctl.simulation.nodes import daemon_pods, shutdown_of, start_daemon_pods
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.world import Shutdown, World
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set import (
    daemon_spec,
    is_eligible,
    may_stay,
    pinned_node,
    with_daemon_tolerations,
)
from kschedctl.workloads.daemon_set_update import replaces_on_delete, update_limits


class DaemonSetController(Controller):
    """Reconciles DaemonSet pods after node labels or taints change.

    Only the difference that a change makes is applied. A pod that is missing from the input stays missing.
    """

    def reconcile(self, world: World) -> None:
        """Delete the pods that changed nodes no longer allow, and create those that they now need."""
        before, world.changed_nodes = world.changed_nodes, {}
        nodes = {name: node for name in sorted(before) if (node := world.find(Node, name)) is not None}
        if not nodes:
            return
        deleted: dict[WorkloadKey, list[str]] = defaultdict(list)
        for pod in daemon_pods(world, nodes.keys()):
            spec, name = _template_of(world, pod), pod.spec.node_name or pinned_node(pod)
            if not may_stay(spec, nodes[name]) and may_stay(spec, before[name]):
                deleted[world.workload_of(pod)].append(name)
                world.delete_pod(pod)
        for key, names in sorted(deleted.items()):
            world.notes.append(
                f"{key} no longer runs on {names_text(sorted(names))} after the label or taint change"
            )
        for daemon_set in world.all(DaemonSet):
            spec = daemon_spec(daemon_set)
            opened = [
                n for n in nodes.values() if not is_eligible(spec, before[n.name]) and is_eligible(spec, n)
            ]
            served = {pinned_node(pod) for pod in world.pods_of(daemon_set)} if opened else set()
            start_daemon_pods(world, daemon_set, [node for node in opened if node.name not in served])


def _template_of(world: World, pod: Pod) -> PodSpec:
    """Return the spec of a pod's DaemonSet, or the pod's own if the DaemonSet is not in the input."""
    owner = pod.metadata.controller
    daemon_set = world.find(DaemonSet, owner.name, pod.namespace) if owner else None
    return (
        daemon_spec(daemon_set)
        if daemon_set
        else replace(pod.spec, tolerations=with_daemon_tolerations(pod.spec))
    )


class DaemonSetRollout(WorkloadRollout):
    """Replaces the pod on each node within `maxUnavailable` or `maxSurge`. Unready pods are replaced first."""

    def __init__(
        self, world: World, workload: DaemonSet, new: Sequence[Pod], updated: Sequence[Pod] = ()
    ) -> None:
        super().__init__(world, workload, new, updated)
        self._updates = {pinned_node(pod): pod for pod in new}
        self._nodes = {*self._updates, *map(pinned_node, updated)}
        self._limits, self._on_delete = (
            update_limits(workload, len(new) + len(updated)),
            replaces_on_delete(workload),
        )
        self._spec, self._started = daemon_spec(workload), False
        if not self._on_delete:
            world.retiring.update(map(pod_key, self._old_pods()))

    def on_idle(self, world: World) -> bool:
        """Fix nodes that have a pod too many or too few, whatever the strategy. Otherwise replace the next batch."""
        old = self._old_pods()
        barred = [] if self._started else [pod for pod in old if not self._may_stay(pod)]
        served = {pinned_node(pod) for pod in old}
        unserved = [node for node in self._updates if node not in served]
        self._started = True
        if barred or unserved:
            self._delete(barred)
            self._create_on(unserved)
            return True
        if self._on_delete:
            return False
        if not self._steps and (lost := [pod for pod in old if shutdown_of(world, pod) is Shutdown.STUCK]):
            self._delete(lost)  # not ready, even if the node failed only in this simulation
            return True
        waiting = {pinned_node(task.pod) for task in self._unscheduled()}
        waiting.update(map(pinned_node, self._unready_updated()))
        if self._limits.surge:
            updated = self._nodes - self._updates.keys() - waiting
            deleted = [pod for pod in old if pinned_node(pod) in updated]
            unready, ready = self._by_readiness(pod for pod in old if pinned_node(pod) in self._updates)
            batch = [*unready, *ready[: max(self._limits.surge - len(waiting), 0)]]
        else:
            waiting.update(map(pinned_node, self._stuck))
            unready, ready = self._by_readiness(old)
            deleted = batch = [
                *unready,
                *ready[: max(self._limits.unavailable - len(waiting) - len(unready), 0)],
            ]
        self._delete(deleted)
        self._create_on(map(pinned_node, batch))
        self._steps += bool(deleted or batch)
        return bool(deleted or batch)

    def _may_stay(self, pod: Pod) -> bool:
        node = self._world.find(Node, pinned_node(pod))
        return node is not None and may_stay(self._spec, node)

    def _create_on(self, nodes: Iterable[str]) -> None:
        self._create([self._updates.pop(node) for node in nodes if node in self._updates])

    def _blocker(self, old: Sequence[Pod]) -> str:
        return super()._blocker(old) if old and not (self._on_delete or self._limits.surge) else ""

    def _why_kept(self) -> str:
        return ON_DELETE if self._on_delete else ""
