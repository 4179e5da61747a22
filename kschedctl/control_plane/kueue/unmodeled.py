"""Features of Kueue that have a say in a ClusterQueue's admissions, but are not simulated."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.kueue.configuration import blocks_admission, has_elastic_jobs, shares_fairly
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.quota_tree import QueueNode, QuotaNode
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.kueue import (
    DEFAULT_QUEUE,
    PRIORITY_CLASS_LABEL,
    QUEUE_LABEL,
    TOPOLOGY_ANNOTATIONS,
    ClusterQueue,
    Cohort,
    LocalQueue,
    WorkloadPriorityClass,
)
from kschedctl.products.add_on_versions import KUEUE, KUEUE_DEFAULTS, NEWEST_KNOWN_KUEUE

_JOB_TYPES: dict[str, type[Job | StatefulSet]] = {"Job": Job, "StatefulSet": StatefulSet}
_START_SECONDS: Final = 120
_ELASTIC_JOB: Final = "kueue.x-k8s.io/elastic-job"
_BLOCKED_ADMISSION: Final = "waiting for all admitted workloads to be in PodsReady condition"
"""What `waitForPodsReadyIfBlocked` records in the Workload that is next."""


class UnmodeledFeatures:
    """Finds the evidence for such features.

    Args:
        manager: The queues, which must not change while this is in use.
        configuration: That of Kueue. It is unset if the input lacks it.
        now: The time of the input in nanoseconds since 1970, if it has one.
    """

    def __init__(self, manager: QueueManager, configuration: Field, now: int | None) -> None:
        self._now = now
        self._manager = manager
        self._configuration = configuration
        self._transformations: dict[QueueNode, str] = {}
        self._version = KUEUE.version(manager.objects.all(Deployment))
        self._own_namespaces = {obj.namespace for obj in manager.objects.all(Deployment) if KUEUE.version([obj])}

    def of(self, workload: WorkloadInfo) -> Iterator[str]:
        """Yield each feature that could change the decision for a workload, or the nodes of its pods."""
        if (queue := self._manager.queues.get(workload.cluster_queue)) is None:
            return
        flavors = sorted({flavor for flavor, _ in workload.usage})
        is_admitted = workload.assigned is not None
        known_flavors = filter(None, map(self._manager.flavors.get, flavors))
        if topology_flavor := next((flavor for flavor in known_flavors if flavor.spec.topology_name), None):
            yield f"topology-aware scheduling in ResourceFlavor {topology_flavor.name}"
        elif is_admitted and any(
            key in pod_set.template.metadata.annotations
            for pod_set in workload.source.spec.pod_sets
            for key in TOPOLOGY_ANNOTATIONS
        ):
            yield "the topology request of its pod template"
        if is_admitted and not workload.source.is_waiting and not workload.preemptions:
            return  # Kueue has already decided
        version = ".".join(map(str, self._version))
        if self._version[:2] > NEWEST_KNOWN_KUEUE:
            yield f"the cluster's Kueue {version}, which is newer than {'.'.join(map(str, NEWEST_KNOWN_KUEUE))},"
        if defaults := [row for row in KUEUE_DEFAULTS if row.holds_in(self._version)]:
            traits = set(self._traits(workload, queue))
            yield from (f"Kueue {version} {row.effect}, which" for row in defaults if traits.intersection(row.traits))
        if is_admitted and (unready := self._blocking_workload):
            yield f"waitForPodsReady, which admits nothing while Workload {unready.source.full_name} has unready pods,"
        if has_elastic_jobs(self._configuration) and _ELASTIC_JOB in self._traits(workload, queue):
            yield "the admission of an elastic job in slices"
        rules = queue.spec.admission_checks_strategy.admission_checks
        checks = [rule.name for rule in rules if not rule.on_flavors or set(flavors) & set(rule.on_flavors)]
        for check in (*queue.spec.admission_checks, *checks) if is_admitted else ():
            yield f"AdmissionCheck {check} of ClusterQueue {queue.name}"
        competes = queue.root in self._contested_trees if is_admitted else workload.waiting.code.is_temporary
        if competes and (evidence := fair_sharing_evidence(self._manager, queue)):
            yield f"fair sharing in {evidence}"
        elif competes and queue.parent and shares_fairly(self._configuration):
            yield "fair sharing in Kueue's configuration"
        if is_admitted or workload.waiting.code.depends_on_requests:
            if queue not in self._transformations:
                self._transformations[queue] = _transformed_resource(queue)
            yield from filter(None, [self._transformations[queue]])

    def _traits(self, workload: WorkloadInfo, queue: QueueNode) -> Iterator[str]:
        """Yield what a changed default of a later version can depend on."""
        objects = self._manager.objects
        source = workload.source
        # A Workload with conditions shows that Kueue manages its job.
        if source.namespace in self._own_namespaces and not source.status.conditions:
            yield "in its own namespace"
        for owner in source.metadata.owner_references:
            yield owner.kind
            if owner.kind in _JOB_TYPES and (
                job := objects.find(_JOB_TYPES[owner.kind], owner.name, source.namespace)
            ):
                yield from job.metadata.annotations
        for pod_set in source.spec.pod_sets:
            yield from pod_set.template.metadata.annotations
            if pod_set.template.spec.resource_claims:
                yield "claims"
        device_resources = {device_class.spec.extended_resource_name for device_class in objects.all(DeviceClass)}
        if any(device_resources.intersection(pod_set.requests) for pod_set in workload.pod_sets):
            yield "devices"
        is_waiting = workload.assigned is None and workload.waiting.code.is_temporary
        if is_waiting and any(map(_has_unready_pods, queue.admitted)):
            yield "waits for unready pods"
        default_class = objects.find(WorkloadPriorityClass, "default")
        has_priority = source.status.conditions or PRIORITY_CLASS_LABEL in source.metadata.labels
        is_defaulted = default_class and not has_priority and default_class.value != workload.priority
        if is_defaulted and queue.root in self._contested_trees:
            yield "competes without a priority class"

    @cached_property
    def _blocking_workload(self) -> WorkloadInfo | None:
        """An admitted Workload that every admission waits for, in all ClusterQueues."""
        workloads = self._manager.workloads.values()
        messages = (condition.message for each in workloads for condition in each.source.status.conditions)
        if not (blocks_admission(self._configuration) or _BLOCKED_ADMISSION in messages):
            return None
        unready = (each for each in workloads if each.assigned is not None and _has_unready_pods(each))
        return next((each for each in unready if not self._is_starting(each)), None)

    def _is_starting(self, workload: WorkloadInfo) -> bool:
        """Return whether a Workload got its quota so recently that its pods need not be ready."""
        return self._now is not None and self._now / 10**9 - workload.reserved_at < _START_SECONDS

    @cached_property
    def _contested_trees(self) -> set[QuotaNode]:
        """The trees in which a workload waits for quota or was preempted. In others, fair sharing changes nothing."""
        queues = self._manager.queues
        return {
            queues[workload.cluster_queue].root
            for workload in self._manager.workloads.values()
            if workload.cluster_queue in queues
            and (workload.preemptions or (workload.assigned is None and workload.waiting.code.is_temporary))
        }


def _has_unready_pods(workload: WorkloadInfo) -> bool:
    source = workload.source
    return source.status.admission is not None and source.condition("PodsReady", "False") is not None


def manifest_traits(manifest: Field, namespace: str, live: ObjectStore) -> Iterator[str]:
    """Yield what a changed default for manifests can depend on. A kind counts only if the object is in a queue."""
    yield manifest["apiVersion"].text
    if not (manifest.at("metadata.labels")[QUEUE_LABEL].text or live.find(LocalQueue, DEFAULT_QUEUE, namespace)):
        return
    yield manifest["kind"].text
    name = manifest.at("metadata.name").text
    leaders = live.find(StatefulSet, name, namespace)
    if manifest["kind"].text == "LeaderWorkerSet" and leaders and leaders.spec.replicas != 0:
        workers = live.find(StatefulSet, f"{name}-0", namespace)
        live_size = 1 + (workers.spec.replicas or 0) if workers else 1
        if (manifest.at("spec.leaderWorkerTemplate.size").value or 1) != live_size:
            yield "resized group"


def fair_sharing_evidence(manager: QueueManager, queue: QueueNode) -> str:
    """Return an object that shows that fair sharing orders a ClusterQueue or its cohort, or an empty string."""
    if queue.spec.admission_scope.admission_mode == "UsageBasedAdmissionFairSharing":
        return f"ClusterQueue {queue.name}"
    for node in queue.root.subtree() if queue.parent else ():
        holder = manager.objects.find(ClusterQueue if isinstance(node, QueueNode) else Cohort, node.name)
        if isinstance(holder, ClusterQueue | Cohort) and (holder.status.fair_sharing or holder.spec.fair_sharing):
            return f"{type(holder).__name__} {holder.name}"
    return ""


def _transformed_resource(queue: QueueNode) -> str:
    """Detect excludeResourcePrefixes and transformations by what Kueue charged the workloads that it admitted."""
    for workload in queue.admitted:
        if workload.source.status.admission is None or workload.preemptions:
            continue
        containers = [
            container for pod_set in workload.source.spec.pod_sets for container in pod_set.template.spec.containers
        ]
        written = {
            name for container in containers for name in container.resources.limits | container.resources.requests
        }
        requested = {name for pod_set in workload.pod_sets for name, amount in pod_set.requests.items() if amount}
        charged = {name for _, name in workload.usage}
        invented = {name for (_, name), amount in workload.usage.items() if amount and "/" in name} - requested
        if written and (differing := sorted((requested & written) - charged | invented)):
            return f"the exclusion or transformation of {differing[0]} that Workload {workload.source.full_name} shows"
    return ""
