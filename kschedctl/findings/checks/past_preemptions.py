"""A check for the pods that a workload has recently lost to preemption."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import ClusterInput, SinglePod
from kschedctl.objects.events import PREEMPTED, CoreEvent
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey, workload_key

if TYPE_CHECKING:
    from kschedctl.simulation.records import Records

RECENTLY_PREEMPTED = register(
    "recently-preempted", Stage.SCHEDULE, Weight.NOTE, "An Event shows that a pod of the workload was preempted."
)
_NAME_GENERATING_KINDS: Final = ("ReplicaSet", "DaemonSet", "Job", "ReplicationController")
_MAX_USER_PRIORITY: Final = 1_000_000_000
_MAX_PREFIX_LENGTH: Final = 58
"""The API server cuts `generateName` to this length."""


@runs_on(SinglePod)
def past_preemptions(single_pod: SinglePod) -> Iterator[Finding]:
    """Report the latest preemption of a pod's workload, with the preemptor and both priorities."""
    cluster, decision = single_pod.cluster, single_pod.decision
    if decision is None or not (events_by_workload := cluster.cached(_recent_preemptions)):
        return
    workload = cluster.cached(_records).store.workload_of(Pod(metadata=decision.pod.pod.metadata))
    if not (events := events_by_workload.get(workload)):
        return
    latest = max(events, key=lambda event: epoch_seconds(event.last_seen) or 0)
    preemptor = _preemptor(latest, cluster)
    priority = _priority_of(preemptor, cluster) if preemptor else None
    message = f"a pod of {_with_priority(workload, _priority_of(workload, cluster))} was preempted"
    message += f" by {_with_priority(preemptor, priority)}" if preemptor else ""
    message += f" at {latest.last_seen}" if latest.last_seen else ""
    message += f" ({len(events):,} preemptions in the last hour)" if events[1:] else ""
    step = ""
    if priority is not None and decision.pod.priority < priority <= _MAX_USER_PRIORITY:
        step = f"To avoid another preemption, give {workload} a PriorityClass of at least {priority}"
    if step and decision.selected_node is None:  # a failure shows only its own next steps
        message += f". {step}"
    yield RECENTLY_PREEMPTED.finding(message, filter(None, (workload, preemptor)), next_step=step)


def _with_priority(workload: WorkloadKey, priority: int | None) -> str:
    return str(workload) if priority is None else f"{workload} (priority {priority})"


def _records(cluster: ClusterInput) -> Records:
    from kschedctl.simulation.records import Records  # few inputs have a preemption

    return Records(cluster.objects, cluster.headers)


def _recent_preemptions(cluster: ClusterInput) -> dict[WorkloadKey, list[CoreEvent]]:
    events_by_workload: dict[WorkloadKey, list[CoreEvent]] = {}
    for event in cluster.objects:
        if type(event) is CoreEvent and event.reason == PREEMPTED and cluster.cached(_records).is_recent(event):
            victim = _workload_of(event.namespace, event.involved_object.name, event.kschedctl_controller, cluster)
            events_by_workload.setdefault(victim, []).append(event)
    return events_by_workload


def _preemptor(event: CoreEvent, cluster: ClusterInput) -> WorkloadKey | None:
    if (related := event.related) is None:
        return None
    namespace, name = related.namespace or event.namespace, related.name
    if name and related.kind not in ("", "Pod"):
        return WorkloadKey(related.kind, namespace, name)
    if name:
        return _workload_of(namespace, name, name.rpartition("-")[0], cluster)
    store = cluster.cached(_records).store
    return next((store.workload_of(pod) for pod in store.all(Pod) if pod.metadata.uid == related.uid != ""), None)


def _workload_of(namespace: str, name: str, stem: str, cluster: ClusterInput) -> WorkloadKey:
    """Return a pod's workload. If the pod is gone, `stem`, its name without the suffix, names its controller."""
    store = cluster.cached(_records).store
    if (pod := store.find(Pod, name, namespace)) is not None:
        return store.workload_of(pod)
    job_name, _, index = stem.rpartition("-")
    controllers = [WorkloadKey(kind, namespace, stem) for kind in _NAME_GENERATING_KINDS]
    controllers += [WorkloadKey("StatefulSet", namespace, stem)] if name.rpartition("-")[2].isdecimal() else []
    controllers += [WorkloadKey("Job", namespace, job_name)] if index.isdecimal() else []
    roots = cluster.cached(_root_by_controller)
    if len(name) > _MAX_PREFIX_LENGTH:
        controllers += (
            key for key in roots if key.namespace == namespace and key.name.startswith(name[:_MAX_PREFIX_LENGTH])
        )
    return next((roots[key] for key in controllers if key in roots), WorkloadKey("Pod", namespace, name))


def _root_by_controller(cluster: ClusterInput) -> dict[WorkloadKey, WorkloadKey]:
    """Map the workloads, and the controllers that only their pods show, to their top-level owners."""
    records = cluster.cached(_records)
    roots = {workload_key(each): workload_key(records.owner(each) or each) for each in records.workloads}
    return roots | {chain[0]: chain[-1] for chain in map(records.store.ownership.owner_chain, records.store.all(Pod))}


def _priority_of(workload: WorkloadKey, cluster: ClusterInput) -> int | None:
    replicas = cluster.cached(_records).store.descendant_pods(workload)
    names = [workload.name] if workload.kind == "Pod" else [pod.name for pod in replicas]
    pods = (cluster.session.find(workload.namespace, name) for name in names)
    return next((pod.priority for pod in pods if pod is not None), None)
