"""Find the workloads whose controllers have yet to reach their spec, and tell how certain they are to get there."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from kschedctl.control_plane.workloads import Workload, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.daemon_set import GENERATION_ANNOTATION, GENERATION_LABEL
from kschedctl.control_plane.workloads.deployment import is_rolling_update
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import is_same_template, replica_set_error
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import replicas_among
from kschedctl.control_plane.workloads.workload import is_status_outdated, uses_on_delete_strategy
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.simulation.recorded.control_plane_health import is_unobserved
from kschedctl.simulation.recorded.records import RETRY_GRACE, SILENT_GRACE, Records
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.missing_pods import desired_count
from kschedctl.whatif.unstarted_pods import unsimulated_refusals

if TYPE_CHECKING:
    from kschedctl.whatif.contradictions import Contradictions

_Controller: TypeAlias = Deployment | StatefulSet | DaemonSet | ReplicaSet | ReplicationController


class UnfinishedWork(NamedTuple):
    """A rollout or scaling of one workload. See `Motion` for the attributes."""

    workload: Workload
    is_rollout: bool
    doubt: str
    takes_capacity: bool
    is_unseen: bool
    is_idle: bool


class WorkloadProgress:
    """Compares the workloads of the input with their pods.

    Args:
        records: The cluster's objects and records.
        session: The same cluster.
        has_all_pods: Tells whether nothing shows that a namespace's pods are missing from the input.
    """

    def __init__(self, records: Records, session: Session, has_all_pods: Callable[[str], bool]) -> None:
        self._records = records
        self._store = records.store
        self._session = session
        self._has_all_pods = has_all_pods

    def unfinished(self) -> Iterator[UnfinishedWork]:
        """Yield what controllers are working on. What the cluster has recorded as stuck is not under way."""
        controllers: Iterable[_Controller] = (obj for obj in self._records.workloads if isinstance(obj, _Controller))
        if not self._records.time.is_known:  # without a clock, what moves looks like what is stuck
            controllers = filter(self._is_between_revisions, controllers)
        for workload in filter(self._has_working_controller, controllers):
            if (work := self._work_of(workload)) and not self._is_recorded_as_stuck(workload):
                yield work

    def _is_between_revisions(self, workload: _Controller) -> bool:
        """Return whether a Deployment with the Recreate strategy waits for its old pods to terminate."""
        if not isinstance(workload, Deployment) or is_rolling_update(workload):
            return False
        pods = self._store.pods_of(workload)
        return bool(pods) and all(pod.is_terminating for pod in pods)

    def _has_working_controller(self, workload: _Controller) -> bool:
        if workload.metadata.deletion_timestamp:
            return False
        if (owner := workload.metadata.controller) and owner.kind == "Deployment":
            return False
        if self._store.is_namespace_terminating(workload.namespace):
            return False
        # An object that is handwritten, or exported without its status, needs a sign that a controller acts on it.
        has_status = workload.status.observed_generation > 0 or is_unobserved(workload)
        return has_status or any(pod.is_terminating for pod in self._store.pods_of(workload))

    def _work_of(self, workload: _Controller) -> UnfinishedWork | None:
        all_pods = self._store.pods_of(workload)
        pods = [pod for pod in all_pods if not pod.is_terminating]
        is_unseen = bool(pods) and self._has_unseen_template(workload, all_pods)
        replica_sets = self._store.replica_sets_of(workload)
        old_pods = pods if is_unseen else outdated_pods(workload, replica_sets, lambda _: all_pods)
        is_scaled = len(pods) == len(replicas_among(workload, pods)) == desired_count(workload)
        if (is_scaled and not old_pods) or not self._has_all_pods(workload.namespace):
            return None
        is_recent = is_unobserved(workload) or not self._records.time.is_known or self._has_just_moved(workload)
        if not (is_recent or self._is_idle_for_no_reason(workload, all_pods)):
            return None
        old_names = {pod.name for pod in old_pods}
        new_pods = [pod for pod in pods if pod.name not in old_names]
        doubt = ""
        if not is_recent:
            doubt = "Its controller has not created or deleted a pod for over ten minutes"
        elif old_pods and not any(pod.spec.node_name and is_ready(pod) for pod in new_pods):
            doubt = "None of its new pods is ready yet"
        final_spec = new_pods[0].spec if new_pods else workload.spec.template.spec
        final_requests = _total_requests([final_spec] * desired_count(workload))
        takes_capacity = not final_requests <= _total_requests(pod.spec for pod in pods)
        return UnfinishedWork(workload, bool(old_pods), doubt, takes_capacity, is_unseen, is_idle=not is_recent)

    def _has_unseen_template(self, workload: _Controller, pods: Sequence[Pod]) -> bool:
        """Return whether the template was written so recently that the input has no ReplicaSet or pod of it."""
        if not isinstance(workload, Deployment | DaemonSet):
            return False
        age = self._records.age(workload.status.kschedctl_changed_at)
        if not (is_status_outdated(workload) or (age is not None and age <= RETRY_GRACE)):
            return False
        if isinstance(workload, DaemonSet):
            generation = workload.metadata.annotations.get(GENERATION_ANNOTATION)
            has_pod = any(pod.metadata.labels.get(GENERATION_LABEL, generation) == generation for pod in pods)
            return not (has_pod or uses_on_delete_strategy(workload))
        templates = [replica_set.spec.template for replica_set in self._store.replica_sets_of(workload)]
        has_replica_set = any(is_same_template(workload.spec.template, template) for template in templates)
        return bool(templates) and not (has_replica_set or is_paused(workload) or replica_set_error(workload))

    def _has_just_moved(self, workload: _Controller) -> bool:
        objects = (workload, *self._store.replica_sets_of(workload))
        pods = self._store.descendant_pods(workload_key(workload), finished=True)
        times = (obj.metadata.deletion_timestamp or obj.metadata.creation_timestamp for obj in (*objects, *pods))
        age = self._records.age(workload.status.kschedctl_changed_at, *times)
        return age is not None and age <= SILENT_GRACE

    def _is_idle_for_no_reason(self, workload: _Controller, pods: Sequence[Pod]) -> bool:
        """Return whether a workload may go on at any time, as after a backoff, or a scaling between two lists."""
        from kschedctl.whatif.shortfalls import model_refusal  # slow to import

        if not all(pod.spec.node_name and is_ready(pod) for pod in pods):
            return False
        # Only a snapshot is known to have all pods. In an export, a status that counts more shows that it lacks some.
        if not (self._records.is_snapshot or getattr(workload.status, "replicas", 0) <= len(pods)):
            return False
        controllers = (workload, *self._store.replica_sets_of(workload))
        if any(map(self._records.refusal, controllers)):
            return False
        lacks_pods = len(replicas_among(workload, pods)) < desired_count(workload)
        return not (lacks_pods and model_refusal(self._records, self._session, workload))

    def _is_recorded_as_stuck(self, workload: _Controller) -> bool:
        """Return whether the cluster shows an obstacle that a simulation would not meet."""
        key = workload_key(workload)
        if self._records.condition(workload, "Progressing", "False") or key in self._refused:
            return True
        if all(pod.spec.node_name for pod in self._store.pods_of(workload)):
            return False
        return any(contradiction.stage is Stage.SCHEDULE for contradiction in self._contradictions.within([key]))

    @cached_property
    def _refused(self) -> set[WorkloadKey]:
        return {refusal.workload for refusal in unsimulated_refusals(self._session)}

    @cached_property
    def _contradictions(self) -> Contradictions:
        from kschedctl.whatif.contradictions import Contradictions  # slow to import

        return Contradictions(self._records, self._session)


def _total_requests(specs: Iterable[PodSpec]) -> Counter[str]:
    total = Counter[str]()
    for spec in specs:
        total.update({"pods": 1} | {name: quantity.nano for name, quantity in pod_requests(spec).items()})
    return total
