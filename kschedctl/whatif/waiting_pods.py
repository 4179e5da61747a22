"""Keep the place of pods that already wait, in a simulation that must leave them pending.

They are ahead in the scheduling queue, so a later pod of equal priority does not get the capacity that fits them.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, pod_key
from kschedctl.whatif.changes.changes import Change


@dataclass(frozen=True)
class KeepPlaces(Change):
    """A change that nominates pending pods for nodes, which reserves their requests there."""

    nodes: Mapping[Key, str]

    @classmethod
    def after(cls, trial: Simulator, waiting: Container[Key]) -> KeepPlaces:
        """Reserve the nodes that some pods get in a settled simulation, which has tried them too."""
        tasks = (task for task in trial.tasks if task.was_pending and task.key in waiting)
        loaded = trial.api_state.loaded
        # A pod that is nominated already keeps its place by itself.
        return cls(
            {
                task.key: task.node
                for task in tasks
                if task.node and (pod := loaded.pod(task.key)) and not pod.status.nominated_node_name
            }
        )

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        for key, node in self.nodes.items():
            if pod := api_state.pod(key):
                api_state.put(_nominated(pod, node))

    def undone_in(self, objects: list[TopLevel]) -> list[TopLevel]:
        """Return the objects of that simulation without the nominations."""
        if not self.nodes:
            return objects
        return [_nominated(obj, "") if type(obj) is Pod and pod_key(obj) in self.nodes else obj for obj in objects]


def _nominated(pod: Pod, node: str) -> Pod:
    return replace(pod, status=replace(pod.status, nominated_node_name=node))
