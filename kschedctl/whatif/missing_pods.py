"""Count the pods that a workload lacks in the input."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from kschedctl.control_plane.workloads import Workload, WorkloadKey, expand, replica_count, workload_key
from kschedctl.control_plane.workloads.job import concurrent_pods
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.stateful_set import replicas_among
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.recorded.records import (
    Record,
    Records,
)
from kschedctl.simulation.stages import BlockReason
from kschedctl.simulation.store import Store


class Shortfall(Struct, frozen=True):
    """Pods that a workload lacks for one cause. Unscheduled pods are not included: the scheduler explains them.

    Attributes:
        workload: The top of the chain of owners.
        reason: The stage and the cause.
        count: The number of pods.
        pods: Those that exist.
        record: The evidence, if the cluster recorded any.
        is_certain: False if the state may be intended or temporary.
        is_transient: Whether a simulation shows that it ends by itself.
    """

    workload: WorkloadKey
    reason: BlockReason
    count: int = 1
    pods: tuple[Pod, ...] = ()
    record: Record | None = None
    is_certain: bool = True
    is_transient: bool = False


def desired_count(workload: Workload) -> int:
    """Return the number of pods that a workload should be running."""
    if isinstance(workload, DaemonSet):
        return workload.status.desired_number_scheduled
    return concurrent_pods(workload) if isinstance(workload, Job) else replica_count(workload) or 0


def unready_among(store: Store, pods: Sequence[Pod]) -> list[Pod]:
    """Return the pods that are not ready. On a node that is down, a Ready condition is only the last known state."""
    nodes = (store.find(Node, name) for name in {pod.spec.node_name for pod in pods})
    down = {node.name for node in nodes if node and node.is_down}
    return [pod for pod in pods if pod.spec.node_name in down or not is_ready(pod)]


def ready_and_desired(records: Records, key: WorkloadKey) -> tuple[int, int | None]:
    """Count a workload's ready pods, and its desired ones if they are known."""
    workload = records.store.ownership.workload(key)
    desired = None if workload is None or isinstance(workload, CronJob) else desired_count(workload) or None
    # A simulated pod has no status, so only its missing node shows that it is pending.
    bound_pods = [pod for pod in replicas_among(workload, records.store.descendant_pods(key)) if pod.spec.node_name]
    return len(bound_pods) - len(unready_among(records.store, bound_pods)), desired


def lacks_ready_pods(records: Records, shortfall: Shortfall) -> bool:
    """Return whether a shortfall leaves its workload with too few pods. In a rollout, old pods may still serve."""
    ready, desired = ready_and_desired(records, shortfall.workload)
    return shortfall.count > 0 and (desired is None or ready < desired)


def missing_count(records: Records, controller: Workload) -> int:
    """Return how many pods a controller has yet to create. Its status covers pods that the input lacks."""
    if isinstance(controller, CronJob) or (isinstance(controller, Job) and _is_finished(records, controller)):
        return 0
    if isinstance(controller, Deployment) and (replica_sets := records.store.replica_sets_of(controller)):
        return sum(missing_count(records, replica_set) for replica_set in replica_sets)
    pods = records.store.pods_of(controller)
    desired = desired_count(controller)
    if isinstance(controller, DaemonSet):
        if not controller.status.observed_generation and not desired:
            desired = len(expand(controller, nodes=records.store.nodes).pods)
        reported = controller.status.current_number_scheduled
    else:
        reported = controller.status.active if isinstance(controller, Job) else controller.status.replicas
    if isinstance(controller, StatefulSet):
        all_pods = records.store.descendant_pods(workload_key(controller), finished=True)
        reported -= len(all_pods) - len(replicas_among(controller, all_pods))  # the status counts surplus pods too
        pods = replicas_among(controller, pods)
    elif not isinstance(controller, DaemonSet):
        pods = [pod for pod in pods if not pod.is_terminating]
    return max(desired - max(len(pods), reported), 0)


def _is_finished(records: Records, job: Job) -> bool:
    return any(
        records.condition(job, type_) for type_ in ("Complete", "SuccessCriteriaMet", "Failed", "FailureTarget")
    )
