"""Replay of recorded runs of Kueue's admission."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

from kschedctl.control_plane.kueue.job_framework import construct_workload, job_pod_set, with_flavors
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.pod_resources import to_amounts
from kschedctl.control_plane.kueue.waiting import Waiting
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.objects.apps import Job
from kschedctl.objects.kueue import DEFAULT_QUEUE, KueueWorkload, LocalQueue, is_queued
from kschedctl.objects.meta import TopLevel
from kschedctl.simulation.store import Store

_FIELDS: Final = ("state", "clusterQueue", "podSets", "borrows", "nodeSelector", "reason", "preemptions")


class KueueScenario(Struct, frozen=True):
    """Queues, Workloads and new Jobs. `varies` has the values seen for each field that differs between real runs."""

    objects: tuple[TopLevel, ...]
    expected: Mapping[str, Mapping[str, Any]] = {}
    varies: Mapping[str, Mapping[str, list[Any]]] = {}

    def decisions(self, workloads: Mapping[str, Mapping[str, Any]]) -> dict[tuple[str, str], dict[str, Any]]:
        """Return the compared fields of each workload. A value that some real run had counts as the expected one."""
        return {("admission", key): dict(self._compared_fields(key, fields)) for key, fields in workloads.items()}

    def _compared_fields(self, key: str, fields: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
        for name in _FIELDS:
            value = _without_empty(fields.get(name))
            is_possible = value in map(_without_empty, self.varies.get(key, {}).get(name, ()))
            yield name, _without_empty(self.expected.get(key, {}).get(name)) if is_possible else value


def _without_empty(value: Any) -> Any:
    if isinstance(value, dict):
        value = {key: kept for key, item in value.items() if (kept := _without_empty(item)) is not None}
    return value or None


def replay_kueue(scenario: KueueScenario) -> dict[str, Any]:
    """Queue all Jobs, let admission settle, and return the result in the recorded format."""
    store = Store(scenario.objects)
    manager = QueueManager(store)
    keys = {workload: f"Workload/{workload.source.full_name}" for workload in manager.workloads.values()}
    results: dict[str, dict[str, Any]] = {
        f"Workload/{workload.full_name}": {"state": "finished", "reason": end.reason}
        for workload in store.all(KueueWorkload)
        if (end := workload.condition("Finished"))
    }
    for job in store.all(Job):
        key = f"Job/{job.full_name}"
        if not is_queued(job) and store.find(LocalQueue, DEFAULT_QUEUE, job.namespace) is None:
            results[key] = {"state": "unmanaged"}
            continue
        source = construct_workload(job.metadata, job.metadata.labels, [job_pod_set(job)], store)
        if isinstance(source, Waiting):
            results[key] = {"state": "pending", "reason": source.code}
        else:
            keys[manager.add(source)] = key
    manager.settle()
    results |= {key: _recorded_form(workload, manager, keys) for workload, key in keys.items()}
    endless = [keys[workload] for workload in manager.endless or manager.endless_with_other_timing()]
    return {"workloads": results, **({"endless": endless} if endless else {})}


def _recorded_form(workload: WorkloadInfo, manager: QueueManager, keys: Mapping[WorkloadInfo, str]) -> dict[str, Any]:
    preemptions = [{"by": keys[preemption.by], "reason": preemption.reason} for preemption in workload.preemptions]
    result: dict[str, Any] = {"preemptions": preemptions} if preemptions else {}
    if workload.assigned is None:
        return {"state": "preempted" if preemptions else "pending", "reason": workload.waiting.code, **result}
    if keys[workload].startswith("Job/"):
        flavors = (manager.flavors[name] for name in workload.assigned[0].flavors.values())
        result["nodeSelector"] = with_flavors(workload.pod_sets[0].spec, flavors).node_selector
    pod_sets = {ps.name: {"count": ps.count, "flavors": ps.flavors, "usage": ps.amounts} for ps in workload.assigned}
    # A Workload that kept its quota still records the pods that have finished.
    for recorded in workload.source.status.admission.pod_set_assignments if workload.source.status.admission else ():
        if workload not in manager.evicted:
            pod_sets[recorded.name]["usage"] = to_amounts(recorded.resource_usage)
    return {
        "state": "admitted",
        "clusterQueue": workload.cluster_queue,
        "podSets": pod_sets,
        "borrows": workload.borrows,
        **result,
    }
