"""The race for a new node between the pods that wait for it and its DaemonSet pods.

A node registers with the taint node.kubernetes.io/not-ready:NoSchedule. The DaemonSet controller creates no pod that
does not tolerate it until the node is Ready, and by then the scheduler already binds the pods that have waited. A
DaemonSet pod that cannot preempt them then stays pending, and no autoscaler adds a node for it. A simulation always
starts the DaemonSet pods first, so this module tries the other order.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.simulation.nodes.agents.evidence import NOT_READY
from kschedctl.simulation.nodes.agents.obstacles import startup_taints
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.whatif.simulate import SimulationResult


def crowded_out_pods(result: SimulationResult, *, only_by_present_pods: bool = False) -> Iterator[TrackedPod]:
    """Yield the DaemonSet pods whose place on a new node the waiting pods can take.

    Of each kind of node, the one that has the most of those pods is tried.

    Args:
        result: The simulation.
        only_by_present_pods: Whether to count only the pods that are pending in the input and part of the question.
    """
    api_state = result.api_state
    launched_names = {new_node.node.name for new_node in api_state.scale_up.nodes}
    tasks = [
        task
        for task in result.tried_pods
        if task.record is not None and api_state.tracked_by_key.get(task.key) is task
    ]
    on_new_nodes = [task for task in tasks if task.node in api_state.added_nodes]
    # The user adds other nodes ahead of the question's own pods.
    waiting = [
        task
        for task in (*on_new_nodes, *(task for task in tasks if task.pending and task.blocked is None))
        if not is_daemon_set_pod(task.pod) and (task.was_pending or launched_names)
    ]
    if only_by_present_pods:
        waiting = [task for task in waiting if task.was_pending and not api_state.background.includes(task)]
    waiting_by_node = group_pairs((task.node, task) for task in waiting)
    daemon_pods_by_node = group_pairs((task.node, task) for task in on_new_nodes if is_daemon_set_pod(task.pod))
    nodes = (api_state.find(Node, name) for name in waiting_by_node if name in daemon_pods_by_node and name)
    nodes_by_kind = group_pairs(
        ((node_pool(node), node.metadata.labels.get(INSTANCE_TYPE)), node) for node in nodes if node
    )
    for similar_nodes in nodes_by_kind.values():
        node = max(similar_nodes, key=lambda node: len(waiting_by_node[node.name]))
        boot_taints = (NOT_READY, *startup_taints(node, api_state))
        late_pods = [
            task
            for task in daemon_pods_by_node[node.name]
            if not all(is_tolerated(task.pod.spec.tolerations, taint) for taint in boot_taints)
        ]
        yield from _NodeRace(result.session, node).losers(late_pods, waiting)


class _NodeRace:
    """One new node, on which the waiting pods come before the DaemonSet pods that are created late."""

    def __init__(self, session: Session, node: Node) -> None:
        self._session = session
        self._cluster = session.cluster
        self._row = session.cluster.nodes.row_of[node.name]

    def losers(self, late_pods: Sequence[TrackedPod], waiting: Sequence[TrackedPod]) -> list[TrackedPod]:
        """Return those of `late_pods` that no longer fit. The cluster is left unchanged."""
        records = [task.record for task in waiting if task.record]
        exposed = {
            task: task.record
            for task in late_pods
            if task.record and not all(_can_preempt(task.record, other) for other in records)
        }
        losers = []
        with self._cluster.fork():
            for record in exposed.values():
                self._cluster.remove(record.id, for_good=False)
            self._fill(records if exposed else ())
            for task, record in sorted(exposed.items(), key=lambda item: -item[1].priority):
                if not self._starts(record):
                    losers.append(task)
        return losers

    def _fill(self, waiting: Sequence[PodRecord]) -> None:
        """Move as many waiting pods to the node as fit, in the order of the scheduler's queue."""
        cluster = self._cluster
        full_templates = set()
        for record in sorted(waiting, key=lambda record: -record.priority):
            template = record.pod_class.template
            if template in full_templates or cluster.pods.node[record.id] == self._row:
                continue
            undo_mark = cluster.mark()
            if cluster.pods.node[record.id] >= 0:
                cluster.remove(record.id, for_good=False)
            if not self._place(record):
                cluster.undo_to(undo_mark)
                full_templates.add(template)

    def _starts(self, daemon_pod: PodRecord) -> bool:
        """Place a DaemonSet pod, if need be instead of the pods that it can preempt, and return whether it fits."""
        if self._place(daemon_pod):
            return True
        cluster = self._cluster
        for pod_id in list(cluster.usage.pods[self._row]):
            if _can_preempt(daemon_pod, cluster.pods.records[pod_id]):
                cluster.remove(pod_id, for_good=False)
        return self._place(daemon_pod)

    def _place(self, record: PodRecord) -> bool:
        """Add a copy of a pod to the node if it passes the filters."""
        cluster = self._cluster
        framework = self._session.scheduler.framework(record.pod.spec.scheduler_name)
        if framework is None:
            return False
        copy = cluster.add_pod(replace(record.pod, node_name=""))
        evaluation = evaluate_filters(framework, copy, cluster, None, scope=np.array([self._row]))
        if fits := bool(evaluation.feasible_mask[self._row]):
            cluster.assume(copy.id, self._row)
        return fits


def _can_preempt(pod: PodRecord, victim: PodRecord) -> bool:
    return pod.priority > victim.priority and pod.pod.preemption_policy != "Never"
