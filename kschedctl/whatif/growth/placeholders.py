"""Give the capacity that placeholder pods hold to the workloads that grow.

Growth does not preempt, since that only moves a shortage. Placeholders exist to be preempted, so they leave first.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.pod import PodSpec
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.growth import GrowingWorkload
from kschedctl.whatif.own_nodes import node_demands
from kschedctl.whatif.simulate import SimulationResult


def displace_placeholders(simulator: Simulator, growing: Iterable[GrowingWorkload]) -> None:
    """Unbind each placeholder that all growing workloads which can use its node may preempt."""
    session = simulator.session
    cluster = session.cluster
    api_state = simulator.api_state
    placeholders = _placeholder_records(cluster) if session.scheduler.options.preemption else []
    if not placeholders:
        return
    samples = (pod for workload in growing for pod in api_state.descendant_pods(workload.key)[:1])
    highest_priority = max(record.priority for record in placeholders)
    demands_without_preemption = [
        node_demands(pod, api_state.find)
        for pod in map(session.admission.admit_existing, samples)
        if not _can_preempt(session, pod.spec, highest_priority)
    ]
    for record in placeholders:
        pod = api_state.pod((record.namespace, record.name))
        row = int(cluster.pods.node[record.id])
        if pod is None or (row < 0 and pod.spec.node_name):
            continue  # the record is that of a pod which a change has deleted or replaced
        if row >= 0 and any(demands.is_own(cluster.nodes.objects[row]) for demands in demands_without_preemption):
            continue
        api_state.delete_pod(pod)
        # Its replacement still counts for a quota. Since nothing queues this pod, it stays pending.
        api_state.put(replace(pod, spec=replace(pod.spec, node_name="")))
    simulator.sync()


def is_placeholder_task(pod: TrackedPod) -> bool:
    """Return whether a pod of a simulation is a placeholder."""
    return pod.record is not None and is_placeholder(pod.record.pod.spec)


def harmed_workloads(result: SimulationResult) -> list[WorkloadKey]:
    """Return the workloads that lack pods, by name, apart from placeholders."""
    placeholders = {pod.workload for pod in result.unscheduled if is_placeholder_task(pod)}
    return sorted(set(result.affected_workloads) - placeholders)


def _placeholder_records(cluster: ClusterState) -> list[PodRecord]:
    if not cluster.pods.classes.has_priority_below(0):
        return []
    return [record for record in cluster.pods.records if is_placeholder(record.pod.spec)]


def _can_preempt(session: Session, spec: PodSpec, victim_priority: int) -> bool:
    framework = session.scheduler.framework(spec.scheduler_name)
    if framework is None or not framework.runs_plugin_at("DefaultPreemption", ExtensionPoint.POST_FILTER):
        return False
    return (spec.priority or 0) > victim_priority and spec.preemption_policy != "Never"
