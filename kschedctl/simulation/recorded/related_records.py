"""What the cluster says, in its own words, about an object and the objects that it leads to."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property, lru_cache
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter import Ec2NodeClass, NodeClaim, NodePool
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume
from kschedctl.objects.times import epoch_seconds
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.products.autoscaler_events import AUTOSCALER_COMPONENTS, KEPT_NODE_EVENTS, may_concern_new_nodes
from kschedctl.simulation.recorded.launch_failures import launch_warnings
from kschedctl.simulation.recorded.object_records import is_eviction, object_records, telling_records
from kschedctl.simulation.recorded.preemptions import RecordedPreemptions
from kschedctl.simulation.recorded.records import SILENT_GRACE, Record, Records, created_after

_WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?")
_GENERATED_ID: Final = re.compile(r"[0-9a-f][0-9a-f-]{15,}")
_NODE_TYPES: Final[dict[str, type[TopLevel]]] = {"Node": Node, "NodeClaim": NodeClaim}
_MAX_VARIANTS: Final = 2
"""How many records with one reason come before those with other reasons."""


class RelatedRecord(Struct, frozen=True):
    """A record that concerns a subject.

    Attributes:
        record: The record, which names its own object.
        is_gone: Whether that object is a pod, node or NodeClaim that is no longer in the input.
        others: The number of further objects with the same record.
    """

    record: Record
    is_gone: bool = False
    others: int = 0


def related_records(records: Records, subject: WorkloadKey) -> list[RelatedRecord]:
    """Return the records that concern a workload, a pod or a node, the most telling first."""
    cache = records.store.shared_cache
    if _RecordIndex not in cache:
        cache[_RecordIndex] = _RecordIndex(records)
    index: _RecordIndex = cache[_RecordIndex]
    related = index.around_node(subject.name) if subject.kind == "Node" else index.around_workload(subject)
    leading: list[RelatedRecord] = []
    variants: list[RelatedRecord] = []
    counts = Counter[str]()
    for first, *same in group_pairs((_gist(record), record) for record in related).values():
        others = {record.subject for record in same if record.subject.kind == first.subject.kind} - {first.subject}
        counts[first.reason] += 1
        rows = leading if counts[first.reason] <= _MAX_VARIANTS else variants
        rows.append(RelatedRecord(first, index.is_gone(first), len(others)))
    return leading + variants


def _gist(record: Record) -> tuple[str, str]:
    """Return what equal records share. A Deployment repeats the message of its ReplicaSet as a condition."""
    return record.reason.rpartition(" ")[2], _without_names(record.message, record.subject.name)


@lru_cache(maxsize=4096)  # the records of nodes concern many workloads
def _without_names(message: str, name: str) -> str:
    return _GENERATED_ID.sub("", _WORD.sub(lambda word: "" if word[0].partition("_")[0] == name else word[0], message))


class _RecordIndex:
    """The links between the objects of a cluster. Each table is built on first use."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._store = records.store
        self._by_node: dict[str, list[Record]] = {}

    def around_node(self, name: str) -> Iterator[Record]:
        """Yield the records of a node, those that name it, and those of its pods."""
        yield from self._of_node(name)
        yield from self._mentions.get(name, ())
        yield from self._of(self._store.pods_on([name]))

    def around_workload(self, subject: WorkloadKey) -> Iterator[Record]:
        """Yield the records around a workload or a pod, causes before their effects."""
        store = self._store
        family = self._family(subject)
        pods = self._pods(subject)
        unready = [pod for pod in pods if not pod.is_terminal and not (pod.spec.node_name and is_ready(pod))]
        pvcs = list({pvc.name: pvc for pod in unready for pvc in self._records.pvcs_of(pod)}.values())
        live = [pod for pod in pods if not pod.is_terminal]
        current = self._of_replicas(live)
        past = self._of(pod for pod in pods if pod.status.phase == "Failed") + self._of_gone_pods(family, pods)
        own = [record for key in family if key.kind != "Pod" for record in self._of_controller(key)]
        mentions = [mention for record in past for mention in self._mentions.get(record.subject.name, ())]
        node_names = [pod.spec.node_name for pod in pods if not is_ready(pod) and pod.status.phase != "Succeeded"]
        node_names += self._named_nodes([*current, *past, *mentions])

        yield from self._of_nodes(pod.spec.node_name for pod in live if pod.spec.node_name in self._down_nodes)
        yield from current
        yield from self._of([*pvcs, *(store.find(PersistentVolume, pvc.spec.volume_name) for pvc in pvcs)])
        yield from (record for record in own if record.reason.endswith("FailedCreate"))
        yield from past
        yield from self._of_nodes(node_names)
        yield from own
        if pending := [pod for pod in unready if not pod.spec.node_name and not pod.spec.scheduling_gates]:
            yield from self._of_missing_nodes
            yield from self._removals_around(pending[0], store.ownership.workload(subject))
        yield from self._of(self._autoscalers.get(subject, ()))

    def is_gone(self, record: Record) -> bool:
        """Return whether the pod, node or NodeClaim of a record is no longer in the input."""
        kind, namespace, name = record.subject
        if kind != "Pod":
            is_absent = kind in _NODE_TYPES and self._store.find(_NODE_TYPES[kind], name) is None
            return is_absent and self._store.has_any(Node)
        pod = self._store.find(Pod, name, namespace)
        if pod is None or record.event is None:
            return pod is None
        uids = {pod.metadata.uid, record.event.involved_object.uid}  # a StatefulSet reuses the name
        return created_after([pod], record.seconds) if "" in uids else len(uids) > 1

    def _of(self, objects: Iterable[TopLevel | None]) -> list[Record]:
        return [record for obj in objects if obj is not None for record in object_records(self._records, obj)]

    def _of_replicas(self, pods: Iterable[Pod]) -> list[Record]:
        """Return the records of pods. Those without Events are read once for each status."""
        records: list[Record] = []
        by_status: dict[Hashable, list[Record]] = {}
        for pod in pods:
            key = WorkloadKey("Pod", pod.namespace, pod.name)
            status = msgspec.json.encode(replace(pod.status, start_time=None, kschedctl_ready_time=None))
            kind = (
                key
                if key in self._events
                else (status, id(pod.spec.containers), bool(pod.spec.node_name), pod.is_terminating)
            )
            if kind not in by_status:
                by_status[kind] = object_records(self._records, pod)
            records += [replace(record, subject=key) for record in by_status[kind]]
        return records

    def _family(self, key: WorkloadKey) -> list[WorkloadKey]:
        """Return the workloads below an object, the newest first, and then the object."""
        children = self._children.get(key, [])[::-1]
        grandchildren = (obj for child in children for obj in self._children.get(key_of(child), ()))
        return [*map(key_of, grandchildren), *map(key_of, children), key]

    def _pods(self, subject: WorkloadKey) -> list[Pod]:
        """Return the pods, the newest first, without those that finished before another one worked."""
        if subject.kind == "Pod":
            pod = self._store.find(Pod, subject.name, subject.namespace)
            return [pod] if pod else []
        pods = sorted(self._store.descendant_pods(subject, finished=True), key=_created_at, reverse=True)
        working = (pod for pod in pods if is_ready(pod) or pod.status.phase == "Succeeded")
        # Each failed pod counts against a Job's backoffLimit.
        worked_at = 0 if subject.kind == "Job" else next(map(_created_at, working), 0)
        return [pod for pod in pods if not pod.is_terminal or _created_at(pod) >= worked_at]

    def _of_controller(self, key: WorkloadKey) -> list[Record]:
        workload = self._store.ownership.workload(key)
        if workload is None:
            return telling_records([event for event in self._events.get(key, ()) if event.is_warning])
        return [] if isinstance(workload, ReplicaSet) and workload.spec.replicas == 0 else self._of([workload])

    def _of_gone_pods(self, family: list[WorkloadKey], pods: list[Pod]) -> list[Record]:
        """Return the evictions of deleted pods, and their failures unless a newer pod has had its own try."""
        events = (event for key in family for event in self._gone_pod_events.get(key, ()))
        kept = (event for event in events if is_eviction(event) or not created_after(pods[:1], event.seconds))
        return sorted(kept, key=lambda event: (not is_eviction(event), -(event.seconds or 0)))

    def _named_nodes(self, records: Iterable[Record]) -> list[str]:
        messages = dict.fromkeys(record.message for record in records)
        return [word for message in messages for word in _WORD.findall(message) if word in self._node_names]

    def _of_nodes(self, names: Iterable[str]) -> Iterator[Record]:
        """Yield the records of nodes as far as they concern pods. Why a node is not removed does not."""
        for name in filter(None, dict.fromkeys(names)):
            yield from (record for record in self._of_node(name) if record.reason not in KEPT_NODE_EVENTS.reasons)

    def _of_node(self, name: str) -> list[Record]:
        """Return the records of the node or NodeClaim with a name, and those of the node's NodeClaim."""
        if name not in self._by_node:
            node_records: list[Record] = []
            for kind, type_ in _NODE_TYPES.items():
                obj = self._store.find(type_, name)
                events = self._events.get(WorkloadKey(kind, "", name), [])
                node_records += self._of([obj]) if obj else telling_records(events[::-1])
            self._by_node[name] = node_records + self._of([self._claim_by_node.get(name)])
        return self._by_node[name]

    def _removals_around(self, pod: Pod, workload: TopLevel | None) -> Iterator[Record]:
        """Yield the records of nodes that were removed about when a pod was created, but not before its workload."""
        start = max(_created_at(pod) - SILENT_GRACE, _created_at(workload or pod))
        end = _created_at(pod) + SILENT_GRACE
        return (record for record in self._of_gone_nodes if start < (record.seconds or 0) <= end)

    @cached_property
    def _of_gone_nodes(self) -> list[Record]:
        names = (key.name for key, events in self._events.items() if key.kind == "Node" and self.is_gone(events[0]))
        return list(self._of_nodes(names))

    @cached_property
    def _of_missing_nodes(self) -> list[Record]:
        """Why new nodes do not come, and why existing ones are down."""
        kinds = (NodeClaim, NodePool, Ec2NodeClass, AutoscalerConfigMap)
        states = self._of(obj for kind in kinds for obj in self._store.all(kind))
        return [
            *launch_warnings(self._records),
            *(record for record in states if record.event is None and may_concern_new_nodes(record.reason)),
            *(record for record in self._of_nodes(sorted(self._down_nodes)) if "Ready" in record.reason),
        ]

    @cached_property
    def _events(self) -> dict[WorkloadKey, list[Record]]:
        events = (
            replace(event, subject=event.subject._replace(namespace=""))
            if event.subject.kind in _NODE_TYPES
            else event
            for event in self._records.events()
        )
        return group_pairs((event.subject, event) for event in events)

    @cached_property
    def _gone_pod_events(self) -> dict[WorkloadKey, list[Record]]:
        """The evictions and Warnings of deleted pods, under the pod and under its controller."""
        preemptions = RecordedPreemptions(self._records)
        pairs: list[tuple[WorkloadKey, Record]] = []
        for key, events in self._events.items():
            gone = [event for event in events if key.kind == "Pod" and self.is_gone(event) and _outlasts_pod(event)]
            for record in telling_records(gone):
                stem = (record.event.kschedctl_controller if record.event else "") or key.name.rpartition("-")[0]
                controller = preemptions.controller_of(key.namespace, key.name, stem)
                pairs += [(owner, record) for owner in (key, controller) if owner]
        return group_pairs(pairs)

    @cached_property
    def _mentions(self) -> dict[str, list[Record]]:
        """The evictions and the Events about the whole cluster, by each word of their messages."""
        events = (event for events in self._events.values() for event in events)
        kept = (event for event in events if event.subject.kind == "ConfigMap" or is_eviction(event))
        return group_pairs((word, event) for event in kept for word in set(_WORD.findall(event.message)))

    @cached_property
    def _children(self) -> dict[WorkloadKey, list[TopLevel]]:
        """The workloads by controller. Of a CronJob's Jobs, those before its last success are left out."""
        children: dict[WorkloadKey, list[TopLevel]] = {}
        for workload in sorted(self._records.workloads, key=_created_at):
            if owner := workload.metadata.controller:
                siblings = children.setdefault(WorkloadKey(owner.kind, workload.namespace, owner.name), [])
                if owner.kind == "CronJob" and self._records.condition(workload, "Complete"):
                    siblings.clear()
                siblings.append(workload)
        return children

    @cached_property
    def _autoscalers(self) -> dict[WorkloadKey, list[HorizontalPodAutoscaler]]:
        targets = ((hpa.spec.scale_target_ref, hpa) for hpa in self._store.all(HorizontalPodAutoscaler))
        return group_pairs((WorkloadKey(target.kind, hpa.namespace, target.name), hpa) for target, hpa in targets)

    @cached_property
    def _claim_by_node(self) -> dict[str, NodeClaim]:
        return {claim.status.node_name: claim for claim in self._store.all(NodeClaim)}

    @cached_property
    def _down_nodes(self) -> set[str]:
        return {node.name for node in self._store.all(Node) if node.is_down}

    @cached_property
    def _node_names(self) -> set[str]:
        names = {obj.name for type_ in _NODE_TYPES.values() for obj in self._store.all(type_)}
        return names | {key.name for key in self._events if key.kind in _NODE_TYPES}


def _outlasts_pod(event: Record) -> bool:
    is_about_placement = event.reason == "FailedScheduling" or event.component in AUTOSCALER_COMPONENTS
    return is_eviction(event) or (event.is_warning and not is_about_placement)


def _created_at(obj: TopLevel) -> float:
    return epoch_seconds(obj.metadata.creation_timestamp) or 0
