"""Read what a cluster recorded: Events, CRDs, Leases, and the field managers of objects.

These only add evidence, so a malformed one is ignored, and manifests are not searched for them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, TypeVar, cast

import msgspec
from msgspec.structs import replace

from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.events import (
    ATTACHED,
    PREEMPTED,
    PULLING,
    ROUTINE_REASONS,
    SETUP_REASONS,
    CoreEvent,
    InvolvedObject,
    is_vague,
)
from kschedctl.objects.extensions import CustomResourceDefinition
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.kinds import CUSTOM_RESOURCE_DEFINITIONS, EVENTS, KIND_BY_TYPE, LEASES, kind_of
from kschedctl.objects.leases import CONTROL_PLANE_LEASES, KARPENTER_LEASE, Lease
from kschedctl.objects.meta import FieldOwnership, ObjectMeta, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodStatus
from kschedctl.objects.times import epoch_seconds
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from kschedctl.sources.credentials import mask_message
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.recorded.node_label_managers import with_kubectl_labels

_T = TypeVar("_T", bound=TopLevel)

MAX_MESSAGE_LENGTH: Final = 1024
"""The limit that the events.k8s.io API enforces. The core API has none."""
_MAX_WORD_LENGTH: Final = 128
_ROUTINE: Final = frozenset(ROUTINE_REASONS)
_PREEMPTOR_UID: Final = re.compile(r"Preempted by pod (\S+) on node")
_NEW_EVENT: Final = ("events.k8s.io/v1", "Event")
_CORE_FIELDS: Final = {
    "regarding": "involvedObject",
    "note": "message",
    "reportingController": "reportingComponent",
    "deprecatedSource": "source",
    "deprecatedCount": "count",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
}
_CRD: Final = (CUSTOM_RESOURCE_DEFINITIONS.api_versions[0], CUSTOM_RESOURCE_DEFINITIONS.kind)
_LEASE: Final = (LEASES.api_versions[0], LEASES.kind)
EVIDENCE_TYPES: Final = frozenset({("v1", "Event"), _NEW_EVENT, _CRD, _LEASE})
"""The `(apiVersion, kind)` pairs that `Evidence.add` takes."""
_DECODE_ERRORS: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class _ManagedFields(msgspec.Struct, rename="camel"):
    time: str | None = None
    fields_v1: dict[str, dict[str, Any]] = {}


class _Metadata(msgspec.Struct, rename="camel"):
    managed_fields: list[_ManagedFields] = []


class _Managed(msgspec.Struct):
    metadata: _Metadata


_EVENT_DECODER: Final = msgspec.json.Decoder(CoreEvent)
_CRD_DECODER: Final = msgspec.json.Decoder(CustomResourceDefinition)
_LEASE_DECODER: Final = msgspec.json.Decoder(Lease)
_MANAGED_DECODER: Final = msgspec.json.Decoder(_Managed)


def bounded(text: str, max_length: int = MAX_MESSAGE_LENGTH) -> str:
    """Cut recorded text to a maximum length."""
    return text if len(text) <= max_length else f"{text[: max_length - 3]}..."


def stored_message(message: str) -> str:
    """Return a message as a snapshot keeps it. It is masked first, because half a URL does not show its password."""
    return bounded(mask_message(message))


class Evidence:
    """The CRDs, the Leases that are read, and the latest Event for each object, reason, component and topic."""

    def __init__(self) -> None:
        self._events: dict[tuple[object, ...], CoreEvent] = {}
        self._definitions: dict[str, CustomResourceDefinition] = {}
        self._leases: dict[str, Lease] = {}

    @property
    def objects(self) -> list[TopLevel]:
        """The objects, each name once. A success is kept only for a pod with a Warning that it may end."""
        held_up = {_subject(event) for event in self._events.values() if event.reason in SETUP_REASONS}
        events = {
            event.full_name: event
            for event in self._events.values()
            if event.reason not in (ATTACHED, PULLING) or _subject(event) in held_up
        }
        return [*self._definitions.values(), *events.values(), *self._leases.values()]

    def add(self, api_version: str, kind: str, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> None:
        """Add an object of one of the `EVIDENCE_TYPES`, given as JSON or generic data."""
        try:
            if (api_version, kind) == _CRD:
                self._add_definition(_decode(source, _CRD_DECODER))
                return
            if (api_version, kind) == _LEASE:
                self._add_lease(_decode(source, _LEASE_DECODER))
                return
            if (api_version, kind) == _NEW_EVENT:
                fields = source if isinstance(source, Mapping) else msgspec.json.decode(source)
                source = {_CORE_FIELDS.get(name, name): value for name, value in fields.items()}
            self._add_event(_decode(source, _EVENT_DECODER))
        except (SchemaMismatchError, *_DECODE_ERRORS):
            pass  # for a file, `evidence_note` reports it; an API server has validated its own objects

    def _add_definition(self, definition: CustomResourceDefinition) -> None:
        if definition.name:
            metadata = ObjectMeta(name=definition.name)
            self._definitions[definition.name] = replace(
                definition, api_version=_CRD[0], kind=_CRD[1], metadata=metadata
            )

    def _add_lease(self, lease: Lease) -> None:
        """Keep the latest of each name, since a component that moves its Lease leaves the old one behind."""
        renewed_at = epoch_seconds(lease.spec.renew_time)
        is_read = lease.name == KARPENTER_LEASE or (lease.namespace, lease.name) in CONTROL_PLANE_LEASES
        if not is_read or renewed_at is None:
            return
        if renewed_at >= (epoch_seconds(self._leases.get(lease.name, lease).spec.renew_time) or 0):
            metadata = ObjectMeta(name=lease.name, namespace=lease.namespace)
            self._leases[lease.name] = replace(lease, api_version=_LEASE[0], kind=_LEASE[1], metadata=metadata)

    def _add_event(self, event: CoreEvent) -> None:
        involved = event.involved_object
        reason = event.reason or ("Warning" if event.type == "Warning" else "")  # the API does not require one
        if reason in _ROUTINE or not (event.name and reason and involved.name):
            return
        key = (*_subject(event), reason, event.component, _topic(event))
        earlier = self._events.get(key)
        if earlier is None or (epoch_seconds(event.last_seen) or 0) >= (epoch_seconds(earlier.last_seen) or 0):
            self._events[key] = replace(
                _with_eviction_parties(event) if is_eviction_event(event) else replace(event, related=None),
                api_version="v1",
                kind=EVENTS.kind,
                metadata=ObjectMeta(
                    name=event.name, namespace=event.namespace, creation_timestamp=event.metadata.creation_timestamp
                ),
                reason=bounded(reason, _MAX_WORD_LENGTH),
                message=stored_message(event.message),
                source=replace(event.source, component=bounded(event.component, _MAX_WORD_LENGTH)),
                reporting_component="",
            )


def _subject(event: CoreEvent) -> tuple[str, str, str]:
    involved = event.involved_object
    return involved.kind, involved.namespace, involved.name


def _topic(event: CoreEvent) -> object:
    """Return what keeps an Event from replacing an earlier one with the same reason."""
    if event.involved_object.kind == "ConfigMap":  # Cluster Autoscaler reports on all node groups through one
        return event.message
    if event.involved_object.kind != "Pod" or event.reason in ("FailedScheduling", PULLING):
        return None
    return event.volume or event.image, is_vague(event.message)


def is_eviction_event(event: CoreEvent) -> bool:
    """Return whether an Event records that a pod was evicted or preempted."""
    from kschedctl.products.evictors import evictor_of_event  # many inputs have no Events

    return evictor_of_event(event) is not None


def _with_eviction_parties(event: CoreEvent) -> CoreEvent:
    """Move what identifies the two workloads to fields that survive redaction."""
    match = _PREEMPTOR_UID.match(event.message)
    preemptor = event.related or (InvolvedObject("v1", "Pod", uid=match[1]) if match else None)
    return replace(
        event,
        related=preemptor if event.reason == PREEMPTED else None,
        kschedctl_controller=event.kschedctl_controller or event.involved_object.name.rpartition("-")[0],
    )


def _decode(source: Mapping[str, Any] | msgspec.Raw | memoryview, decoder: msgspec.json.Decoder[_T]) -> _T:
    try:
        return msgspec.convert(source, decoder.type) if isinstance(source, Mapping) else decoder.decode(source)
    except msgspec.ValidationError:  # usually explicit nulls
        raw_object = source if isinstance(source, Mapping) else msgspec.json.decode(source)
        return decode(raw_object, cast("type[_T]", decoder.type))


def without_irrelevant_events(objects: Sequence[TopLevel]) -> list[TopLevel]:
    """Drop the Events of pods that are healthy or deleted, and of kinds that neither are read nor own what is read.

    Evictions and preemptions are kept, since their pods are usually deleted. So is why the pods of a Job failed.
    """
    if not any(type(obj) is CoreEvent for obj in objects):
        return list(objects)
    owner_kinds = {owner.kind for obj in objects for owner in obj.metadata.owner_references}
    failing_pods = {(obj.namespace, obj.name) for obj in objects if type(obj) is Pod and not is_healthy(obj.status)}
    read_kinds = {KIND_BY_TYPE[type_].kind for type_ in set(map(type, objects))}
    read_kinds |= {*owner_kinds, "NodeClaim", "ConfigMap"}
    last_warnings = _last_warnings_of_deleted_pods(objects)

    def is_relevant(event: CoreEvent) -> bool:
        involved = event.involved_object
        if involved.kind == "Pod":
            is_failing = (involved.namespace or event.namespace, involved.name) in failing_pods
            return is_failing or is_eviction_event(event) or event.full_name in last_warnings
        return (involved.kind in read_kinds and involved.kind != "Service") or event.is_failed_create

    return [obj for obj in objects if type(obj) is not CoreEvent or is_relevant(obj)]


def _last_warnings_of_deleted_pods(objects: Sequence[TopLevel]) -> set[str]:
    """Return the full name of the latest Warning for each Job and reason. Other controllers replace their pods."""
    jobs = {(obj.namespace, obj.name) for obj in objects if type(obj) is Job and not obj.status.succeeded}
    pods = {(obj.namespace, obj.name) for obj in objects if type(obj) is Pod} if jobs else ()
    warnings = (obj for obj in objects if type(obj) is CoreEvent and obj.type == "Warning")
    latest = {}
    for event in sorted(warnings, key=lambda event: epoch_seconds(event.last_seen) or 0):
        kind, namespace, name = _subject(event)
        job = (namespace, name.rpartition("-")[0])
        if kind == "Pod" and job in jobs and (namespace, name) not in pods and event.reason != "FailedScheduling":
            latest[job, event.reason, is_vague(event.message)] = event.full_name
    return set(latest.values())


def is_healthy(status: PodStatus) -> bool:
    """Return whether a pod has succeeded, or runs and is ready."""
    is_unready = any(condition.type == "Ready" and condition.status != "True" for condition in status.conditions)
    return status.phase == "Succeeded" or (status.phase == "Running" and not is_unready)


def custom_owner_types(objects: Iterable[TopLevel]) -> list[tuple[str, str]]:
    """Return the `(apiVersion, kind)` of the controllers that are not of a supported kind."""
    owner_types = {(owner.api_version, owner.kind) for obj in objects if (owner := obj.metadata.controller)}
    return sorted(owner_type for owner_type in owner_types if "/" in owner_type[0] and kind_of(*owner_type) is None)


def with_managed_fields(obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    """Return an object with what its `managedFields` show: who applies it, and when its template last changed."""
    if isinstance(obj, Node):
        return cast("_T", with_kubectl_labels(obj, source))
    obj = with_change_time(obj, source)
    if obj.metadata.owner_references or isinstance(obj, Pod):  # they are many, and no release has them
        return obj
    return _with_variable_sources(_with_ownership(obj, source), source)


def _with_variable_sources(obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    if not isinstance(obj, Deployment | StatefulSet | DaemonSet | CronJob):
        return obj
    if not isinstance(source, Mapping) and b'"env"' not in bytes(source):
        return obj
    from kschedctl.sources.applied.variable_sources import with_variable_sources

    known = obj.metadata.kschedctl_ownership or FieldOwnership()
    try:
        document = source if isinstance(source, Mapping) else msgspec.json.decode(source)
        ownership = with_variable_sources(known, document)
    except (*_DECODE_ERRORS, AttributeError, TypeError, ValueError):
        return obj
    if not any(tool.variables for tool in (ownership, *ownership.earlier_tools)):
        return obj
    return replace(obj, metadata=replace(obj.metadata, kschedctl_ownership=ownership))


def _with_ownership(obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    try:
        managed = msgspec.convert(source, _Managed) if isinstance(source, Mapping) else _MANAGED_DECODER.decode(source)
        if not (managed.metadata.managed_fields or LAST_APPLIED in obj.metadata.annotations):
            return obj
        from kschedctl.sources.applied.ownership import summarize_ownership  # many inputs have neither

        ownership = summarize_ownership(obj, source if isinstance(source, Mapping) else msgspec.json.decode(source))
    except (*_DECODE_ERRORS, AttributeError, KeyError, TypeError, ValueError):
        return obj
    return replace(obj, metadata=replace(obj.metadata, kschedctl_ownership=ownership))


def with_change_time(obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    """Return a workload or NodePool with the time of the last write by an owner of its template or limits."""
    if not isinstance(obj, Deployment | StatefulSet | DaemonSet | NodePool):
        return obj
    try:
        managed = msgspec.convert(source, _Managed) if isinstance(source, Mapping) else _MANAGED_DECODER.decode(source)
    except _DECODE_ERRORS:
        return obj
    times = [
        entry.time
        for entry in managed.metadata.managed_fields
        if epoch_seconds(entry.time) and not {"f:template", "f:limits"}.isdisjoint(entry.fields_v1.get("f:spec", ()))
    ]
    if not times:
        return obj
    changed_at = max(times, key=lambda time: epoch_seconds(time) or 0)
    return replace(obj, status=replace(obj.status, kschedctl_changed_at=changed_at))
