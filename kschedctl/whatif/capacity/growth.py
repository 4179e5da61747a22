"""Let node autoscalers grow a full cluster while its capacity is counted."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import NewNode
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.pods import PodRecord
from kschedctl.run.entries import as_written
from kschedctl.simulation.bulk.filling import Filling, Supply
from kschedctl.simulation.controllers.node_autoscalers import MAX_NEW_NODES
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.nodes import start_nodes
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.whatif.capacity.headroom import Headroom, without_headroom

_FIRST_BATCH: Final = 128
_MAX_PODS: Final = 5000
_MAX_NODES: Final = 500
"""Without a target, a pool that has no limit stops growing after this many pods or nodes."""


class ClusterGrowth:
    """Offers batches of pending pods to the autoscalers, and adds the nodes that they launch.

    Attributes:
        blocked: A pod for which no autoscaler adds a node, once the limits are reached.
    """

    def __init__(
        self,
        world: World,
        session: Session,
        supplies: Sequence[Supply],
        headroom: Sequence[Headroom],
        target: int | None,
    ) -> None:
        self._total, self._session, self._supplies = world.scale_up, session, supplies
        self._headroom, self._target = headroom, target
        self._pods_per_set = sum(supply.share for supply in supplies)
        self._counts: list[int] = []
        self.blocked: list[Task] = []

    def grow(self, filling: Filling, limit: int) -> bool:
        """Add nodes for more sets, and return whether any were added.

        If the cluster could grow but counting stops, `filling.blocking` is cleared: the count is a lower bound.
        """
        self._counts.append(filling.sets)
        if self._counts[-3:] == [filling.sets] * 3:
            self._total.assume(["new nodes were added, but no further complete set of pods fits on them"])
            return False
        gained = (filling.sets - self._counts[0]) * self._pods_per_set
        if self._target is not None:
            sets = min(self._target - filling.sets, -(-_MAX_PODS // self._pods_per_set))
        else:
            pods = min(max(_FIRST_BATCH, 3 * gained), _MAX_PODS - gained)
            sets = -(-pods // self._pods_per_set) if len(self._total.nodes) < _MAX_NODES else 0
        nodes = self._nodes_for(max(min(sets, limit - filling.sets), 1), filling)
        if nodes and (sets <= 0 or len(self._total.nodes) >= MAX_NEW_NODES):
            filling.unblock()
            return False
        if nodes:
            simulator = Simulator.attach(self._session.with_autoscaling(None))
            start_nodes(
                simulator.world,
                [replace(new, node=without_headroom(new.node, self._headroom)) for new in nodes],
            )
            simulator.settle()
            self._total.nodes += nodes
        return bool(nodes)

    def _nodes_for(self, sets: int, filling: Filling) -> list[NewNode]:
        """Return the nodes that are launched if this many more sets are pending. The cluster is left unchanged."""
        session, supplies = self._session, [copy(supply) for supply in self._supplies]
        with session.cluster.fork():
            drawn = [
                supply.next(session) for _ in range(sets) for supply in supplies for _ in range(supply.share)
            ]
            if any(record is None for record in drawn):
                filling.exhausted = True
                return []
            created = NewPods(session).admit(list(filter(None, drawn)))
            with Simulator.attach(session).fork() as fork:
                for record in (record for record in created if isinstance(record, PodRecord)):
                    GroupMembers.of(session.cluster).arrive(record)
                    fork.world.enqueue(as_written(record.pod), record)
                fork.settle()
                result = fork.world.scale_up
                self._total.assume(result.unmodeled, result.notes)
                self.blocked = [] if result.nodes else [task for task in fork.tasks if task.no_node][:1]
                return result.nodes
