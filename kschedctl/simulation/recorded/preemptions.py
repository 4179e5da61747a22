"""The preemptions that Events record, by workload. The pods that they name may be gone."""

from __future__ import annotations

from functools import cached_property
from typing import Final

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.objects.events import PREEMPTED, CoreEvent
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.simulation.recorded.records import Records, loaded_records

MAX_USER_PRIORITY: Final = 1_000_000_000
"""Only the built-in classes for system components are higher."""
_NAME_GENERATING_KINDS: Final = ("ReplicaSet", "DaemonSet", "Job", "ReplicationController")
_MAX_PREFIX_LENGTH: Final = 58
"""The API server cuts `generateName` to this length."""


class RecordedPreemptions:
    """The recent preemptions of a cluster."""

    def __init__(self, records: Records) -> None:
        self.records = records
        latest_first = sorted(records.events(PREEMPTED), key=lambda record: -(record.seconds or 0))
        self._events = group_pairs(
            (self.workload_of(event.namespace, event.involved_object.name, event.kschedctl_controller), event)
            for record in latest_first
            if (event := record.event)
        )

    @staticmethod
    def of(loaded: LoadedCluster) -> RecordedPreemptions:
        """Return those of a cluster before any change."""
        return loaded.cached(RecordedPreemptions, lambda: RecordedPreemptions(loaded_records(loaded)))

    def events(self, victim: WorkloadKey) -> list[CoreEvent]:
        """Return the preemptions of a workload's pods, the latest first."""
        return self._events.get(victim, [])

    def preemptor(self, event: CoreEvent) -> WorkloadKey | None:
        """Return the workload or pod group that took the victim's place, if it is known."""
        if (related := event.related) is None:
            return None
        namespace = related.namespace or event.namespace
        if related.name and related.kind not in ("", "Pod"):
            return WorkloadKey(related.kind, namespace, related.name)
        if related.name:
            return self.workload_of(namespace, related.name, related.name.rpartition("-")[0])
        store = self.records.store
        return next((store.workload_of(pod) for pod in store.all(Pod) if pod.metadata.uid == related.uid != ""), None)

    def workload_of(self, namespace: str, name: str, stem: str) -> WorkloadKey:
        """Return a pod's workload. If the pod is gone, `stem`, its name without the suffix, names its controller."""
        store = self.records.store
        if (pod := store.find(Pod, name, namespace)) is not None:
            return store.workload_of(pod)
        controller = self.controller_of(namespace, name, stem)
        return self._root_by_controller[controller] if controller else WorkloadKey("Pod", namespace, name)

    def controller_of(self, namespace: str, name: str, stem: str) -> WorkloadKey | None:
        """Return the controller that gives its pods such a name, if the input shows one."""
        job_name, _, index = stem.rpartition("-")
        controllers = [WorkloadKey(kind, namespace, stem) for kind in _NAME_GENERATING_KINDS]
        controllers += [WorkloadKey("StatefulSet", namespace, stem)] if name.rpartition("-")[2].isdecimal() else []
        controllers += [WorkloadKey("Job", namespace, job_name)] if index.isdecimal() else []
        roots = self._root_by_controller
        if len(name) > _MAX_PREFIX_LENGTH:
            controllers += (
                key for key in roots if key.namespace == namespace and key.name.startswith(name[:_MAX_PREFIX_LENGTH])
            )
        return next((key for key in controllers if key in roots), None)

    @cached_property
    def _root_by_controller(self) -> dict[WorkloadKey, WorkloadKey]:
        """The top-level owners of the workloads, and of the controllers that only their pods show."""
        records = self.records
        roots = {
            workload_key(workload): workload_key(records.owner(workload) or workload) for workload in records.workloads
        }
        chains = map(records.store.ownership.owner_chain, records.store.all(Pod))
        return roots | {chain[0]: records.store.ownership.workload_among(chain) for chain in chains}
