"""Drain and delete the old nodes of a replaced pool, one by one."""

from __future__ import annotations

from kschedctl.objects.node import Node
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.node_drainer import DrainAction, DrainOptions, NodeDrainer, PodOnDrainedNode
from kschedctl.simulation.nodes.lifecycle import remove_nodes
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.pool_move import PoolMove, RefusedEviction


class PoolDrainer(Controller):
    """Acts when all other controllers are idle. A node whose drain is stuck does not hold up the others.

    A PDB that waits for an unschedulable replacement stops the move. One that blocks it by itself is recorded and
    then bypassed, so that the result shows what else would fail.
    """

    def __init__(self, api_state: ApiState, move: PoolMove) -> None:
        self._move = move
        self._queue = api_state.order.shuffled((node.name for node in move.removed), str)
        self._drainers: dict[str, NodeDrainer] = {}
        move.has_started = True

    def on_idle(self, api_state: ApiState) -> bool:
        """Evict what the PDBs allow, or else delete a drained node, or else start on the next one."""
        if any(self._advance(api_state, name) for name in list(self._drainers)):
            return True
        while self._queue:
            name = self._queue.pop(0)
            self._drainers[name] = NodeDrainer(api_state, [name], DrainOptions())
            pods = self._drainers[name].pods
            self._move.pods += (drained.pod for drained in pods if drained.is_evictable)
            self._move.bare_pods += (drained.pod for drained in pods if drained.action is DrainAction.REFUSE)
            api_state.terminating_at_drain += (drained.pod for drained in pods if drained.pod.is_terminating)
            if self._advance(api_state, name):
                return True
        return bool(self._drainers) and self._give_up(api_state)

    def _advance(self, api_state: ApiState, name: str) -> bool:
        if self._drainers[name].on_idle(api_state):
            return True
        if self._protected_pods(name):
            return False
        self._delete_node(api_state, name)
        return True

    def _protected_pods(self, name: str) -> list[PodOnDrainedNode]:
        return [pod for pod in self._drainers[name].pods if pod.is_evictable and not (pod.wave or pod.refusal)]

    def _delete_node(self, api_state: ApiState, name: str) -> None:
        del self._drainers[name]
        if (node := api_state.find(Node, name)) is not None:
            failed_count = len(api_state.failed_pods)
            remove_nodes(api_state, [node])
            del api_state.failed_pods[failed_count:]  # a planned move is no outage

    def _give_up(self, api_state: ApiState) -> bool:
        unscheduled = [task.pod for task in api_state.tracked_pods if not (task.placed or task.was_pending)]
        for drained in (pod for name in self._drainers for pod in self._protected_pods(name)):
            pdb, *other_pdbs = drained.blocking_pdbs
            if other_pdbs:
                status = "the Eviction API rejects a pod that several PDBs select"
            elif any(pod.namespace == pdb.source.namespace and pdb.selects(pod) for pod in unscheduled):
                status = ""
            else:
                status = pdb.blocking_reason()
            sources = tuple(state.source for state in drained.blocking_pdbs)
            self._move.refused.append(RefusedEviction(drained.workload, sources, status))
        is_bypassed = all(refusal.status for refusal in self._move.refused)
        for name in list(self._drainers) if is_bypassed else ():
            self._delete_node(api_state, name)
        self._drainers = {}
        return is_bypassed
