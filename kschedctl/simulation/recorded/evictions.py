"""The pods that were evicted or preempted, as their status and Events record it.

A kubelet leaves an evicted pod behind in phase Failed. Everything else deletes it, so that only an Event remains.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.evictors import EVICTORS, SCHEDULER, Evictor, evictor_of_event
from kschedctl.simulation.recorded.preemptions import RecordedPreemptions
from kschedctl.simulation.recorded.records import MAX_AGE, Records
from kschedctl.sources.recorded.evidence import bounded

_NODE_IN_MESSAGE: Final = re.compile(r"(?<= on node )\S+$|(?<= from )\S+(?= node )")


class PastEviction(Struct, frozen=True, kw_only=True):
    """The eviction or preemption of one pod.

    Attributes:
        pod: The pod, which may be gone.
        workload: Its workload, or the pod itself if none is known.
        evictor: What has ended it.
        reason: The recorded reason.
        message: The recorded message, which is untrusted text.
        node: The node that it ran on, if that is known.
        time: When it happened, if that is known.
        event: The Event, if there is one.
        preemptor: The workload that took its place, if that is known.
        is_recent: Whether it may have happened within the lifetime of an Event.
    """

    pod: WorkloadKey
    workload: WorkloadKey
    evictor: Evictor
    reason: str
    message: str
    node: str
    time: str | None = None
    event: CoreEvent | None = None
    preemptor: WorkloadKey | None = None
    is_recent: bool = True

    @property
    def is_preemption(self) -> bool:
        """Whether a scheduler made room for another pod."""
        return self.evictor == SCHEDULER


def past_evictions(loaded: LoadedCluster) -> list[PastEviction]:
    """Return the last eviction of each pod of a cluster, the latest first."""
    return loaded.cached(PastEviction, lambda: _read_evictions(RecordedPreemptions.of(loaded)))


def _read_evictions(preemptions: RecordedPreemptions) -> list[PastEviction]:
    records = preemptions.records
    from_status = (_from_status(pod, records) for pod in records.store.all(Pod))
    by_pod = {eviction.pod: eviction for eviction in from_status if eviction}
    for event in sorted(records.store.all(CoreEvent), key=lambda event: epoch_seconds(event.last_seen) or 0):
        if eviction := _from_event(event, preemptions):
            known = by_pod.get(eviction.pod, eviction)
            by_pod[eviction.pod] = replace(eviction, node=eviction.node or known.node)
    return sorted(by_pod.values(), key=lambda eviction: (-(epoch_seconds(eviction.time) or 0), eviction.pod))


def _from_status(pod: Pod, records: Records) -> PastEviction | None:
    if not (pod.is_terminal or pod.is_terminating):
        return None
    disruptions = [each for each in pod.status.conditions if each.type == "DisruptionTarget" and each.status == "True"]
    messages = {condition.reason: condition.message for condition in disruptions}
    time = next((condition.last_transition_time for condition in disruptions), None)
    last_sign = time or pod.metadata.deletion_timestamp
    if not last_sign and records.store.has_any(CoreEvent):  # A recent eviction of an old pod would have an Event.
        last_sign = pod.status.start_time or pod.metadata.creation_timestamp
    for evictor in EVICTORS:
        for reason in (pod.status.reason, *messages):
            if reason in evictor.status_reasons:
                return PastEviction(
                    pod=WorkloadKey("Pod", pod.namespace, pod.name),
                    workload=records.store.workload_of(pod),
                    evictor=evictor,
                    reason=reason,
                    message=bounded(pod.status.message or next(iter(messages.values()), "")).strip(),
                    node=pod.spec.node_name,
                    time=time,
                    is_recent=not records.is_older(MAX_AGE, last_sign),
                )
    return None


def _from_event(event: CoreEvent, preemptions: RecordedPreemptions) -> PastEviction | None:
    if (evictor := evictor_of_event(event)) is None:
        return None
    key = WorkloadKey("Pod", event.involved_object.namespace or event.namespace, event.involved_object.name)
    pod = preemptions.records.store.find(Pod, key.name, key.namespace)
    if pod is not None and _has_survived(pod, event):
        return None
    node = _NODE_IN_MESSAGE.search(event.message)
    return PastEviction(
        pod=key,
        workload=preemptions.workload_of(key.namespace, key.name, event.kschedctl_controller),
        evictor=evictor,
        reason=event.reason,
        message=event.message.strip(),
        node=node[0] if node else "",
        time=event.last_seen,
        event=event,
        preemptor=preemptions.preemptor(event),
        is_recent=preemptions.records.is_recent(event),
    )


def _has_survived(pod: Pod, event: CoreEvent) -> bool:
    """Return whether the pod of an Event still runs. Some components record an eviction that a PDB then refuses."""
    if pod.is_terminal or pod.is_terminating:
        return False
    if pod.metadata.uid and event.involved_object.uid:  # a StatefulSet reuses the name
        return pod.metadata.uid == event.involved_object.uid
    return (epoch_seconds(pod.metadata.creation_timestamp) or 0) < (epoch_seconds(event.last_seen) or 0)
