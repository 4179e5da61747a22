"""Which pods Kueue admits, and with which others."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.control_plane.workloads.workload import Workload, WorkloadKey, controller_references
from kschedctl.objects.apps import Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import LimitRange, Namespace
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.kueue import (
    DEFAULT_QUEUE,
    KUEUE_GROUP,
    POD_GROUP_LABEL,
    QUEUE_LABEL,
    ClusterQueue,
    Cohort,
    LocalQueue,
    ResourceFlavor,
    is_queued,
)
from kschedctl.objects.meta import ObjectMeta, OwnerReference, TopLevel
from kschedctl.products.queue_integrations import queue_integration
from kschedctl.sources.operators.embedded_template import embedded_template_path

W = TypeVar("W", bound=Workload)

CONFIGURATION_KINDS: Final[tuple[type[TopLevel], ...]] = (
    ClusterQueue,
    LocalQueue,
    ResourceFlavor,
    Cohort,
    Namespace,
    LimitRange,
)
"""What admission depends on, other than the jobs."""
_TYPES: Final[Mapping[str, type[Job | ReplicaSet | StatefulSet | Deployment]]] = {
    kind.__name__: kind for kind in (Job, ReplicaSet, StatefulSet, Deployment)
}
UNMANAGED_NAMESPACES: Final = ("kube-system", "kueue-system")


class QueuedJob(Struct, frozen=True):
    """What becomes one Workload of Kueue.

    Attributes:
        owner: A Job, a StatefulSet, a custom resource, or the pod itself.
        namespace: Its namespace.
        labels: The labels that name its queue and priority class.
        controller: The pod's controller, which has its template.
        group: The name of its group of pods, or the index of its group in a custom resource.
    """

    owner: OwnerReference
    namespace: str
    labels: Mapping[str, str]
    controller: Job | ReplicaSet | StatefulSet | Deployment | None = None
    group: str = ""

    @property
    def display_key(self) -> WorkloadKey:
        """The object that users know it by."""
        owner = self.owner
        if owner.kind == "Pod" and self.controller is not None:
            owner = self.controller.metadata.controller or controller_references(self.controller)[0]
        return WorkloadKey(owner.kind, self.namespace, owner.name)

    @property
    def queue_name(self) -> str:
        """The name of its LocalQueue."""
        return self.labels.get(QUEUE_LABEL) or DEFAULT_QUEUE

    @property
    def workload_name(self) -> str:
        """The name of its Workload, without the hash that Kueue appends."""
        if self.owner.kind == "Pod" and self.group:
            return self.group
        return "-".join(filter(None, (self.owner.kind.lower(), self.owner.name, self.group)))


def queued_job(pod: ObjectMeta, find: ObjectLookup) -> QueuedJob | None:
    """Return the job that a pod is admitted with, or None if it is in no queue."""
    namespace = pod.namespace or "default"
    if namespace in UNMANAGED_NAMESPACES:
        return None
    has_default = find(LocalQueue, DEFAULT_QUEUE, namespace) is not None
    controller = _controller(pod, namespace, find)
    parent = controller.metadata.controller if controller else None
    labels = pod.labels
    if controller is not None and (has_default or is_queued(controller)):
        if parent is not None and embedded_template_path(controller) is not None:
            if integration := queue_integration(parent.api_version, parent.kind):
                label = integration.group_label
                group = label and labels.get(label, pod.name.rpartition("-")[2])
                return QueuedJob(parent, namespace, controller.metadata.labels, controller, group)
        elif isinstance(controller, Job | StatefulSet):
            return QueuedJob(controller_references(controller)[0], namespace, controller.metadata.labels, controller)
    if isinstance(controller, ReplicaSet):
        deployment = _controller(controller.metadata, namespace, find)
        labels = labels | deployment.metadata.labels if deployment and is_queued(deployment) else labels
    if not (has_default or labels.get(QUEUE_LABEL)):
        return None
    owner = OwnerReference("v1", "Pod", pod.name, pod.uid, True)
    return QueuedJob(owner, namespace, labels, controller, labels.get(POD_GROUP_LABEL, ""))


def has_custom_owner(pod: ObjectMeta, find: ObjectLookup) -> bool:
    """Return whether a custom resource controls a pod or its controller. Only a Workload can show its queue."""
    controller = _controller(pod, pod.namespace or "default", find)
    owner = (controller.metadata if controller else pod).controller
    return owner is not None and not is_upstream_group(owner.api_version)


def with_default_queue(workload: Workload, live_workload: Workload | None, find: ObjectLookup) -> Workload:
    """Add the queue label that Kueue's webhook gives a new Job, and that a later apply keeps."""
    if not isinstance(workload, Job) or is_queued(workload) or not find(LocalQueue, DEFAULT_QUEUE, workload.namespace):
        return workload
    if live_workload is not None and not is_queued(live_workload):
        return workload
    labels = workload.metadata.labels | {QUEUE_LABEL: DEFAULT_QUEUE}
    return replace(workload, metadata=replace(workload.metadata, labels=labels))


def with_kueue_fields(workload: W, live_workload: Workload | None) -> W:
    """Keep what Kueue added to a live pod template, which `kubectl apply` leaves alone."""
    kinds = Job | Deployment | StatefulSet
    if not (isinstance(workload, kinds) and isinstance(live_workload, kinds) and is_queued(live_workload)):
        return workload
    template = workload.spec.template
    live = live_workload.spec.template
    metadata = replace(
        template.metadata,
        labels=_kueue_entries(live.metadata.labels) | template.metadata.labels,
        annotations=_kueue_entries(live.metadata.annotations) | template.metadata.annotations,
    )
    spec = template.spec
    if isinstance(live_workload, Job) and not live_workload.spec.suspend:  # it has the fields of its flavors
        # The live digest covers Kueue's annotations, so it cannot be compared.
        template = replace(template, kschedctl_digest=live.kschedctl_digest)
        keeps_tolerations = all(toleration in live.spec.tolerations for toleration in spec.tolerations)
        spec = replace(
            spec,
            node_selector=(live.spec.node_selector or {}) | (spec.node_selector or {}) or spec.node_selector,
            tolerations=live.spec.tolerations if keeps_tolerations else spec.tolerations,
            scheduling_gates=spec.scheduling_gates or live.spec.scheduling_gates,
        )
    return replace(workload, spec=replace(workload.spec, template=replace(template, metadata=metadata, spec=spec)))


def _kueue_entries(entries: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in entries.items() if key.startswith(f"{KUEUE_GROUP}/")}


def _controller(
    metadata: ObjectMeta, namespace: str, find: ObjectLookup
) -> Job | ReplicaSet | StatefulSet | Deployment | None:
    owner = metadata.controller
    if owner is None or owner.kind not in _TYPES or not is_upstream_group(owner.api_version):
        return None
    return find(_TYPES[owner.kind], owner.name, namespace)
