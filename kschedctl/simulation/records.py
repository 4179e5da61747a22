"""What a cluster recorded about its objects, without the records that are out of date.

Ages are measured at the input's own time, never by the clock. A record without a time counts as current.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.settings import LoadedCluster
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.meta import TimedCondition, TopLevel
from kschedctl.objects.phrases import duration_phrase
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.times import epoch_seconds
from kschedctl.scheduler.volumes.unscheduled_claims import pvc_names as pvc_names
from kschedctl.simulation.store import Store
from kschedctl.sources.evidence import bounded
from kschedctl.sources.input_time import InputTime, input_time
from kschedctl.sources.provenance import SkippedObject
from kschedctl.sources.snapshot import Header
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey
from kschedctl.workloads.readiness import Revision, is_ready, revision_of
from kschedctl.workloads.replica_sets import replica_set_error
from kschedctl.workloads.workload import is_status_outdated, key_of

MAX_AGE: Final = 3_600
"""The default lifetime of an Event in seconds. A failure that persists is recorded again sooner."""
RETRY_GRACE: Final = 120
"""How long a pod with warnings may take. A mount or an attachment often fails once during a normal start."""
SLOW_GRACE: Final = 300
"""How long a pod or a change counts as young. From then until `SILENT_GRACE`, a silent wait is uncertain."""
SILENT_GRACE: Final = 600
"""How long a step may take without any warning. It is the default `progressDeadlineSeconds`."""

STARTING_REASONS: Final = ("ContainerCreating", "PodInitializing")
"""The waiting reasons of a container that is starting normally."""
SCALE_UP_REASONS: Final = ("TriggeredScaleUp", "Nominated")
_PVC_FAILURES: Final = ("FailedBinding", "ExternalProvisioning")
"""Normal Events that explain a PVC which stays Pending."""
_POD_ENDINGS: Final = re.compile(r"^$|Evict|Preempt|Shutdown|Terminat|Deadline|NodeLost|OOMKilled|^Error$")
"""The `status.reason` of Failed pods that ran. Any other reason means that the kubelet did not admit the pod."""
_CLEANUPS: Final = re.compile(r"Delet|FailedUpdate|FailedPod|FailedDaemonPod|SelectingAll")
"""The Warnings of workload controllers that do not keep a pod from being created."""
_CREATE_PREFIX: Final = re.compile(
    r"^(?:\(combined from similar events\): )?(?:Error creating(?: job)?: |[Cc]reate .*? failed error: )?"
    r'(?:(?:pods|Pod) "[^"]*" is forbidden: )?'
)
"""What controllers put before the API server's refusal. It names one pod, so it differs at each attempt."""


class Record(Struct, frozen=True):
    """An Event, a condition or a container's state.

    Attributes:
        subject: The object that it is about.
        reason: The machine-readable reason.
        message: Untrusted text. Empty in a redacted snapshot.
        component: The component that reported it, if known.
        time: Its latest occurrence in RFC 3339 format, if known.
        is_warning: Whether it reports a failure.
        event: The Event, if it is one.
    """

    subject: WorkloadKey
    reason: str
    message: str = ""
    component: str = ""
    time: str | None = None
    is_warning: bool = True
    event: CoreEvent | None = None

    def __hash__(self) -> int:
        return hash((self.subject, self.reason, self.message))

    @property
    def seconds(self) -> float | None:
        """Its time since 1970, if known."""
        return epoch_seconds(self.time)

    @property
    def text(self) -> str:
        """The reason and the message."""
        return f"{self.reason}: {self.message}" if self.message else self.reason


def created_after(objects: Iterable[TopLevel], time: float | None) -> bool:
    """Return whether any of the objects is known to be newer than a time."""
    return time is not None and any((epoch_seconds(obj.metadata.creation_timestamp) or 0) > time for obj in objects)


class Records:
    """The current records of a cluster.

    Args:
        objects: The cluster's objects.
        headers: The headers of its inputs, which may say when it was read.
    """

    def __init__(self, objects: Sequence[TopLevel], headers: Sequence[Header] = ()) -> None:
        self.objects = objects
        self._headers = headers

    @cached_property
    def store(self) -> Store:
        """The objects by kind and name."""
        return Store(self.objects)

    @cached_property
    def time(self) -> InputTime:
        """When the cluster was read."""
        return input_time(self.objects, self._headers)

    @cached_property
    def confirmed_time(self) -> float:
        """A time that the cluster's own clocks had reached when it was read, or 0."""
        return input_time(self.objects, [header for header in self._headers if not header.taken_at]).confirmed

    def age(self, *timestamps: str | None) -> float | None:
        """Return the seconds since the latest of some times, if any is known."""
        latest = max(filter(None, map(epoch_seconds, timestamps)), default=None)
        return None if latest is None or self.time.now is None else self.time.now - latest

    def is_older(self, seconds: float, *timestamps: str | None) -> bool:
        """Return whether the latest of some times is known to be more than `seconds` ago."""
        return (self.age(*timestamps) or 0) > seconds

    def is_recent(self, event: CoreEvent) -> bool:
        """Return whether an Event is within the default lifetime."""
        return not self.is_older(MAX_AGE, event.last_seen)

    @cached_property
    def _events_by_subject(self) -> dict[WorkloadKey, list[CoreEvent]]:
        events_by_subject: dict[WorkloadKey, list[CoreEvent]] = {}
        events = [obj for obj in self.objects if type(obj) is CoreEvent]
        for event in sorted(events, key=lambda event: -(epoch_seconds(event.last_seen) or 0)):
            if self.is_recent(event):
                involved = event.involved_object
                subject = WorkloadKey(involved.kind, involved.namespace or event.namespace, involved.name)
                events_by_subject.setdefault(subject, []).append(event)
        return events_by_subject

    def events(self, *reasons: str) -> Iterator[Record]:
        """Yield the recent Events, or those with some reasons, even if their objects are not in the input."""
        for subject, events in self._events_by_subject.items():
            yield from (_event_record(subject, event) for event in events if not reasons or event.reason in reasons)

    def events_of(self, obj: TopLevel) -> list[Record]:
        """Return the Events about an object since its last change, the latest first."""
        if not self._events_by_subject:  # most exports have none, and this runs several times for each stuck pod
            return []
        key = key_of(obj)
        metadata = obj.metadata
        events = self._events_by_subject.get(key._replace(namespace=key.namespace or "default"))
        if not events or is_status_outdated(obj):
            return []
        changes = (metadata.creation_timestamp, getattr(getattr(obj, "status", None), "kschedctl_changed_at", None))
        changed = max(filter(None, map(epoch_seconds, changes)), default=0)
        return [
            _event_record(key, event)
            for event in events
            if (epoch_seconds(event.last_seen) or changed) >= changed
            and (not metadata.uid or event.involved_object.uid in ("", metadata.uid))
        ]

    def condition(self, obj: TopLevel, type_: str, status: str = "True") -> Record | None:
        """Return a condition, unless it predates the spec. Its controller removes it once it no longer holds."""
        conditions: Sequence[TimedCondition] = getattr(getattr(obj, "status", None), "conditions", ())
        for condition in () if is_status_outdated(obj) else conditions:
            if (condition.type, condition.status) == (type_, status):
                time = getattr(condition, "last_transition_time", None)
                return _record(key_of(obj), condition.reason or type_, condition.message, time=time)
        return None

    def refusal(self, controller: Workload) -> Record | None:
        """Return why a controller's last attempt to create a pod failed. The caller checks that pods are missing."""
        owner = self.owner(controller)
        if owner is not None and is_status_outdated(owner):
            return None
        event = next((event for event in self.events_of(controller) if _is_refusal(event)), None)
        if event is not None and not created_after(self.store.descendant_pods(key_of(controller)), event.seconds):
            return event
        condition = self.condition(controller, "ReplicaFailure")
        if condition is None and isinstance(controller, ReplicaSet) and isinstance(owner, Deployment):
            condition = self.condition(owner, "ReplicaFailure") if not controller.status.observed_generation else None
        return condition if condition is not None and condition.reason != "FailedDelete" else None

    def replica_set_refusal(self, workload: Workload) -> Record | None:
        """Return why a Deployment cannot create the ReplicaSet of its template."""
        if not isinstance(workload, Deployment) or (condition := replica_set_error(workload)) is None:
            return None
        return _record(key_of(workload), condition.reason, condition.message, time=condition.last_transition_time)

    def kubelet_rejection(self, controller: Workload) -> Record | None:
        """Return why kubelets keep rejecting a controller's pods, if none has become ready since."""
        pods = self._rejected_pods.get(key_of(controller), [])
        if len(pods) < 2:  # one rejection is a race with another pod
            return None
        pod = max(pods, key=lambda pod: epoch_seconds(pod.metadata.creation_timestamp) or 0)
        ready_pods = filter(is_ready, self.store.descendant_pods(key_of(controller)))
        if created_after(ready_pods, epoch_seconds(pod.metadata.creation_timestamp)):
            return None
        event = next((event for event in self.events_of(pod) if event.reason == pod.status.reason), None)
        return event or _record(key_of(pod), pod.status.reason, "", "kubelet")

    @cached_property
    def _rejected_pods(self) -> dict[WorkloadKey, list[Pod]]:
        pods_by_controller: dict[WorkloadKey, list[Pod]] = {}
        for pod in self.objects:
            if (
                type(pod) is Pod
                and pod.status.phase == "Failed"
                and not _POD_ENDINGS.search(pod.status.reason)
                and (owner := pod.metadata.controller) is not None
                and not self.is_older(SILENT_GRACE, pod.metadata.creation_timestamp)
            ):
                pods_by_controller.setdefault(WorkloadKey(owner.kind, pod.namespace, owner.name), []).append(pod)
        return pods_by_controller

    def owner(self, obj: TopLevel) -> Workload | None:
        """Return the workload that controls an object, if it is in the input."""
        reference = obj.metadata.controller
        if reference is None:
            return None
        return self.store.ownership.workload(WorkloadKey(reference.kind, obj.namespace, reference.name))

    @cached_property
    def workloads(self) -> list[Workload]:
        """All workloads."""
        return [obj for obj in self.objects if type(obj) is not Pod and isinstance(obj, WORKLOAD_TYPES)]

    def pvcs_of(self, pod: Pod) -> list[PersistentVolumeClaim]:
        """Return those of a pod's PVCs that are in the input."""
        pvcs = (self.store.find(PersistentVolumeClaim, name, pod.namespace) for name in pvc_names(pod))
        return [pvc for pvc in pvcs if pvc is not None]

    def pvc_failure(self, pvc: PersistentVolumeClaim) -> Record | None:
        """Return why a PVC has stayed unbound for longer than is normal."""
        if pvc.spec.volume_name or pvc.status.phase == "Bound":
            return None
        age = self.age(pvc.metadata.creation_timestamp)
        for event in sorted(self.events_of(pvc), key=lambda event: not event.is_warning):
            if event.is_warning and (age is None or age > RETRY_GRACE):
                return event
            if event.reason in _PVC_FAILURES and (age or 0) > SILENT_GRACE:
                return event
        return None

    def of_unbound_pod(self, pod: Pod) -> list[Record]:
        """Return what components other than kube-scheduler say about an unbound pod and its PVCs."""
        if not self._events_by_subject:
            return []
        events = [event for event in self.events_of(pod) if not is_from_scheduler(event, pod)]
        # A scale-up ends what autoscalers recorded before it.
        scale_up = next((index for index, event in enumerate(events) if event.reason in SCALE_UP_REASONS), len(events))
        return [*filter(None, map(self.pvc_failure, self.pvcs_of(pod))), *events[: scale_up + 1]]

    def start_failure(self, pod: Pod) -> Record | None:
        """Return why a bound pod does not run, or None if it does or may simply need more time."""
        status = pod.status
        containers = (*status.init_container_statuses, *status.container_statuses)
        reasons = [reason for container in containers if (reason := container.waiting_reason)]
        failed_reason = next((reason for reason in reasons if reason not in STARTING_REASONS), None)
        if failed_reason is None and status.phase != "Pending":
            return None
        warnings = [event for event in self.events_of(pod) if event.is_warning and event.reason != "FailedScheduling"]
        if failed_reason is not None:
            # The kubelet's Events say `Failed` or `BackOff`, and the container's state has the real reason.
            details = [event for event in warnings if event.reason in ("Failed", "InspectFailed")]
            return _record(key_of(pod), failed_reason, details[0].message if details else "", "kubelet")
        age = self.age(status.start_time or pod.metadata.creation_timestamp)
        if any(container.is_running for container in status.init_container_statuses):
            warnings = []  # its volumes and its sandbox are ready by now
        elif age is not None and age <= SILENT_GRACE:
            # One early failure says nothing about a slow image pull after it. Multi-Attach is reported only once.
            warnings = [
                event
                for event in warnings
                if event.reason == "FailedAttachVolume" or not self.is_older(age - RETRY_GRACE / 2, event.time)
            ]
        if warnings and (age is None or age > RETRY_GRACE):
            # A failed attachment also makes the mount time out.
            return next((event for event in warnings if event.reason == "FailedAttachVolume"), warnings[0])
        return self.slow_start(pod) if age is not None and age > SILENT_GRACE else None

    def slow_start(self, pod: Pod) -> Record | None:
        """Return the state of a bound pod that is still Pending, although it is no longer young."""
        status = pod.status
        age = self.age(status.start_time or pod.metadata.creation_timestamp) or 0
        if status.phase != "Pending" or age <= SLOW_GRACE:
            return None
        containers = (*status.init_container_statuses, *status.container_statuses)
        reason = next((container.waiting_reason for container in containers if container.waiting_reason), "Pending")
        return Record(key_of(pod), reason, f"has not started for {duration_phrase(age)}")

    @cached_property
    def nodes_by_ready_revision(self) -> dict[Revision | None, set[str]]:
        """The nodes on which each revision has a ready pod."""
        nodes: dict[Revision | None, set[str]] = {}
        for pod in self.objects:
            if type(pod) is Pod and pod.spec.node_name and is_ready(pod) and (revision := revision_of(pod)):
                nodes.setdefault(revision, set()).add(pod.spec.node_name)
        return nodes


def loaded_records(loaded: LoadedCluster) -> Records:
    """Return the records of a cluster before any change. All its simulations share them."""
    return loaded.cached(Records, lambda: Records(loaded.objects, loaded.headers))


def is_from_scheduler(event: Record, pod: Pod) -> bool:
    """Return whether an Event is the FailedScheduling of a pod's scheduler. Karpenter uses the same reason."""
    scheduler_names = (pod.spec.scheduler_name, "default-scheduler", "")
    return event.reason == "FailedScheduling" and event.component in scheduler_names


def is_supplied(record: Record, manifests: Iterable[SkippedObject]) -> bool:
    """Return whether the manifests create the ServiceAccount, Secret or ConfigMap that a record misses."""
    match = re.search(r'\b(serviceaccount|secret|configmap) "([^"]+)" not found', record.message)
    return match is not None and any(
        (manifest.kind.lower(), metadata.get("name")) == match.groups()
        and (metadata.get("namespace") or record.subject.namespace) == record.subject.namespace
        for manifest in manifests
        if isinstance(metadata := manifest.data.get("metadata"), dict)
    )


def _is_refusal(record: Record) -> bool:
    """Return whether an Event about a workload says that its controller fails to create pods."""
    kind = record.subject.kind
    # A CronJob warns about schedules that it has since caught up with.
    is_own = record.component == f"{kind.lower()}-controller" and kind != "CronJob"
    is_unfamiliar = is_own and record.is_warning and not _CLEANUPS.search(record.reason)
    return is_unfamiliar or (record.event is not None and record.event.is_failed_create)


def _event_record(subject: WorkloadKey, event: CoreEvent) -> Record:
    record = _record(subject, event.reason, event.message, event.component, event.last_seen)
    return replace(record, is_warning=event.type != "Normal", event=event)


def _record(subject: WorkloadKey, reason: str, message: str, component: str = "", time: str | None = None) -> Record:
    message = " ".join(_CREATE_PREFIX.sub("", bounded(message)).split())
    return Record(subject, bounded(reason), message, component, time if epoch_seconds(time) else None)
