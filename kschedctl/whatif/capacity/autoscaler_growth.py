"""Let node autoscalers grow a full cluster while its capacity is counted."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.limits import SUPPORTED_PODS
from kschedctl.simulation.bulk.fill_cluster import FillResult, PodSupply
from kschedctl.simulation.controllers.node_boot import MAX_NEW_NODES
from kschedctl.simulation.nodes.lifecycle import start_nodes
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.single_pods.new_pods import NewPods
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.capacity.headroom import Headroom, without_headroom

_FIRST_BATCH: Final = 128
_MAX_PODS: Final = 5000
_MAX_NODES: Final = 500
"""Without a target, a pool that has no limit stops growing after this many pods or nodes."""


class ClusterGrowth:
    """Offers batches of pending pods to the autoscalers, and adds the nodes that they launch.

    Attributes:
        pods_without_new_node: A pod for which no autoscaler adds a node, once the limits are reached.
    """

    def __init__(
        self,
        api_state: ApiState,
        session: Session,
        pod_supplies: Sequence[PodSupply],
        headroom: Sequence[Headroom],
        target_sets: int | None,
    ) -> None:
        self._scale_up = api_state.scale_up
        self._session = session
        self._pod_supplies = pod_supplies
        self._headroom = headroom
        self._target_sets = target_sets
        self._pods_per_set = sum(supply.pods_per_set for supply in pod_supplies)
        self._set_count_history: list[int] = []
        self.pods_without_new_node: list[TrackedPod] = []

    def grow(self, fill_result: FillResult, max_sets: int) -> bool:
        """Add nodes for more sets, and return whether any were added.

        If the cluster could grow but counting stops, `fill_result.blocking` is cleared: the count is a lower bound.
        """
        self._set_count_history.append(fill_result.sets)
        if self._set_count_history[-3:] == [fill_result.sets] * 3:
            self._scale_up.add_assumptions(["new nodes were added, but no further complete set of pods fits on them"])
            return False
        pods_gained = (fill_result.sets - self._set_count_history[0]) * self._pods_per_set
        if self._target_sets is not None:
            additional_sets = min(self._target_sets - fill_result.sets, -(-_MAX_PODS // self._pods_per_set))
        else:
            pod_count = min(max(_FIRST_BATCH, 3 * pods_gained), _MAX_PODS - pods_gained)
            additional_sets = -(-pod_count // self._pods_per_set) if len(self._scale_up.nodes) < _MAX_NODES else 0
        set_count = max(min(additional_sets, max_sets - fill_result.sets), 1)
        launched_nodes = self._launch_nodes_for_sets(set_count, fill_result)
        if launched_nodes and (additional_sets <= 0 or len(self._scale_up.nodes) >= MAX_NEW_NODES):
            fill_result.clear_blocker()
            return False
        if launched_nodes:
            simulator = Simulator.attach(self._session.with_autoscaling(None))
            nodes = [replace(new, node=without_headroom(new.node, self._headroom)) for new in launched_nodes]
            start_nodes(simulator.api_state, nodes)
            simulator.settle()
            self._scale_up.nodes += launched_nodes
        return bool(launched_nodes)

    def _launch_nodes_for_sets(self, set_count: int, fill_result: FillResult) -> list[NewNode]:
        """Return the nodes that are launched if this many more sets are pending. The cluster is left unchanged."""
        session = self._session
        pod_supplies = [copy(supply) for supply in self._pod_supplies]
        with session.cluster.fork():
            next_pods = [
                supply.next_pod(session)
                for _ in range(set_count)
                for supply in pod_supplies
                for _ in range(supply.pods_per_set)
            ]
            if any(pod_record is None for pod_record in next_pods):
                fill_result.exhausted = True
                return []
            admitted_pods = NewPods(session, SUPPORTED_PODS).admit(list(filter(None, next_pods)))
            with Simulator.attach(session).fork() as forked_simulator:
                for pod_record in (pod_record for pod_record in admitted_pods if isinstance(pod_record, PodRecord)):
                    GroupMembers.for_cluster(session.cluster).add_queued_pod(pod_record)
                    forked_simulator.api_state.enqueue(to_api_pod(pod_record.pod), pod_record)
                forked_simulator.settle()
                fork_scale_up = forked_simulator.api_state.scale_up
                self._scale_up.add_assumptions(fork_scale_up.unmodeled, fork_scale_up.notes)
                refused_pods = [pod for pod in forked_simulator.tasks if pod.no_scale_up_reasons]
                lacks_agent = any(reason.lacks_agent for pod in refused_pods for reason in pod.no_scale_up_reasons)
                is_futile = lacks_agent and all(
                    is_daemon_set_pod(pod.pod) for pod in forked_simulator.tasks if pod.placed
                )
                nodes = [] if is_futile else fork_scale_up.nodes
                self.pods_without_new_node = [] if nodes else refused_pods[:1]
                return nodes
