"""Find the workloads that cannot use the free capacity with which a `headroom` expectation passes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import is_extended_resource, pod_requests
from kschedctl.whatif.replica_nodes import ReplicaNodes, is_replica, one_per_controller
from kschedctl.whatif.scenarios.context import CheckContext


class HeadroomUsers:
    """The workloads that a scenario's headroom is for, and the nodes that they can use."""

    def __init__(self, context: CheckContext) -> None:
        self._context = context
        self._api_state = context.result.api_state
        self._replica_nodes = ReplicaNodes(self._api_state)

    def by_nodes(self, resource: str, nodes: Sequence[Node]) -> dict[frozenset[str], list[WorkloadKey]]:
        """Group the workloads that the scenario applies, changes or names by those of `nodes` that they can use.

        If there are none, all pods of the cluster form one group, which names no workload.
        """
        names = frozenset(node.name for node in nodes)
        if self._pods_in_question:
            groups = self._pods_in_question.items()
            return group_pairs((self._usable_by_any(pods, resource, names), key) for key, pods in groups)
        # An add-on that tolerates every taint does not show that a reserved pool is in use.
        pods = [
            pod
            for pod in self._api_state.pods
            if is_replica(pod) and all(toleration.key for toleration in pod.spec.tolerations)
        ]
        return {self._usable_by_any(pods, resource, names): []}

    @cached_property
    def _pods_in_question(self) -> dict[WorkloadKey, list[Pod]]:
        return group_pairs((key, pod) for key, pod in self._workloads_and_pods() if is_replica(pod))

    def _workloads_and_pods(self) -> Iterator[tuple[WorkloadKey, Pod]]:
        context = self._context
        for task in context.result.tasks:
            if task.placed and not task.was_pending and (pod := self._api_state.pod(task.key)):
                yield task.workload, pod
        schedulable = context.expectations.schedulable
        named = () if isinstance(schedulable, str) else map(context.workload_key, schedulable)
        for key in (*context.manifests, *named):
            yield from ((key, pod) for pod in self._api_state.descendant_pods(key))

    def _usable_by_any(self, pods: Sequence[Pod], resource: str, names: frozenset[str]) -> frozenset[str]:
        unusable = names
        for pod in one_per_controller(pods):
            if unusable and (not is_extended_resource(resource) or resource in pod_requests(pod.spec)):
                unusable -= self._replica_nodes.usable_by(pod)
        return names - unusable
