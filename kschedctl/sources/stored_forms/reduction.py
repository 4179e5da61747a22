"""Reduce objects to the fields that affect scheduling, for storage in a snapshot.

Decoding already drops undeclared fields such as env, command and managedFields. This module filters the entries of
the declared maps and lists.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, Final, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.admission_policies import MutatingPolicySpec
from kschedctl.objects.cluster_autoscaler import NodeGroupStatus
from kschedctl.objects.conditions import reports_problem
from kschedctl.objects.containers import Container
from kschedctl.objects.core import ServiceSpec
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.meta import Condition, ObjectMeta, TimedCondition, TopLevel
from kschedctl.objects.node import Node, NodeSystemInfo
from kschedctl.objects.platforms import AksSchedulerSpec
from kschedctl.objects.pod import ContainerState, ContainerStatus, Pod, PodSpec, PodStatus
from kschedctl.objects.pod_groups import WorkloadSpec
from kschedctl.objects.pod_volumes import AzureFile, Volume
from kschedctl.objects.pods.pod_requests import RESIZE_EVALUATED
from kschedctl.objects.storage import PersistentVolumeSpec, StorageClass, VolumeAttributesClass
from kschedctl.objects.workload_autoscalers import KedaTrigger, KedaTriggerMetadata
from kschedctl.products.platforms import node_system
from kschedctl.sources.applied.kept_annotations import AnnotationFilter
from kschedctl.sources.credentials import mask_message
from kschedctl.sources.parsing.field_types import FieldType, field_types
from kschedctl.sources.recorded.evidence import is_healthy, stored_message
from kschedctl.sources.stored_forms.policy_reduction import without_injected_values
from kschedctl.sources.validation.auxiliary_objects import embedded_configuration

_POD_CONDITIONS = frozenset({"DisruptionTarget", "PodResizePending", "PodScheduled", RESIZE_EVALUATED})
_SCHEDULER_MESSAGE = "PodScheduled"
"""The condition whose message is kept whole, because `explain` compares its own result with it."""

_FAILURE_CONDITIONS = frozenset({"Failed", "FailureTarget", "ReplicaFailure", "Suspended", "Evicted"})
"""The conditions that report a problem when they are true. Most others do when they are false."""

_NO_STATE: Final = ContainerStatus().last_state
"""The default itself, since the encoder omits a field only if it is that very object."""

_Object = TypeVar("_Object", bound=TopLevel)
_Struct = TypeVar("_Struct", bound=Struct)


def reduce_object(obj: _Object, keep_annotations: AnnotationFilter | None = None) -> _Object:
    """Return the object with only the fields that affect scheduling."""
    reduced_object = _reduce_struct(obj, keep_annotations or AnnotationFilter())
    if 0 <= getattr(getattr(obj, "status", None), "observed_generation", -1) < obj.metadata.generation:
        # The generation shows that the status predates the spec.
        return replace(reduced_object, metadata=replace(reduced_object.metadata, generation=obj.metadata.generation))
    return reduced_object


def _reduce_struct(api_struct: _Struct, keep_annotations: AnnotationFilter) -> _Struct:
    """Apply `_RULES` to a struct and to those nested in it, innermost first."""
    type_ = type(api_struct)
    if type_ is not Pod:  # pods are too numerous to walk; their rule covers their parts
        reduced_fields = {
            field.name: field.map_members(field_value, lambda member: _reduce_struct(member, keep_annotations))
            for field in _reducible_fields(type_)
            if (field_value := getattr(api_struct, field.name))
        }
        if reduced_fields:
            api_struct = replace(api_struct, **reduced_fields)
    rule = _RULES.get(type_)
    return cast(_Struct, rule(api_struct, keep_annotations)) if rule else api_struct


@cache
def _reducible_fields(type_: type[Struct]) -> tuple[FieldType, ...]:
    """Return the fields that can hold a type with a rule, at any depth."""
    return tuple(field for field in field_types(type_) if _reaches_rule(field.struct, set()))


def _reaches_rule(type_: type[Struct] | None, visited_types: set[type[Struct]]) -> bool:
    if type_ is None or type_ in visited_types:
        return False
    visited_types.add(type_)
    return type_ in _RULES or any(_reaches_rule(field.struct, visited_types) for field in field_types(type_))


def _reduce_pod(pod: Pod, keep_annotations: AnnotationFilter) -> Pod:
    metadata = _reduce_metadata(pod.metadata, keep_annotations)
    status = _reduce_pod_status(pod.status, pod.spec)
    if status.conditions and any(pod_condition.type == RESIZE_EVALUATED for pod_condition in status.conditions):
        metadata = replace(metadata, generation=pod.metadata.generation)
    return replace(pod, metadata=metadata, spec=_reduce_pod_spec(pod.spec, keep_annotations), status=status)


def _aks_scheduler(spec: AksSchedulerSpec, _: AnnotationFilter) -> AksSchedulerSpec:
    raw_configuration = embedded_configuration(spec.raw_config)
    return replace(spec, raw_config=json.dumps(raw_configuration, default=str) if raw_configuration else "")


def _reduce_node_info(system_info: NodeSystemInfo | None) -> NodeSystemInfo | None:
    """Keep the kubelet's release, and the name of a known system. A build suffix or other image may name a company."""
    if system_info is None:
        return None
    system = node_system(system_info.os_image)
    return NodeSystemInfo(
        system_info.kubelet_version.partition("-")[0].partition("+")[0], system.name if system else ""
    )


def _reduce_metadata(metadata: ObjectMeta, keep_annotations: AnnotationFilter) -> ObjectMeta:
    if metadata.kschedctl_stored_by:  # the header has it
        metadata = replace(metadata, kschedctl_stored_by=())
    if metadata.annotations or metadata.resource_version or metadata.generate_name or metadata.generation:
        return replace(
            metadata,
            annotations=keep_annotations(metadata.annotations),
            resource_version="",
            generation=0,
            generate_name="" if metadata.name else metadata.generate_name,
        )
    return metadata


def _reduce_pod_spec(spec: PodSpec, keep_annotations: AnnotationFilter) -> PodSpec:
    """Drop volumes such as ConfigMaps, whose generated names would also keep replicas from sharing a template."""
    return replace(
        spec.map_containers(_reduce_container),
        service_account_name="" if spec.service_account_name == "default" else spec.service_account_name,
        volumes=tuple(
            _reduce_volume(volume, keep_annotations)
            for volume in spec.volumes
            if volume.has_source or volume.is_local_storage or volume.empty_dir is not None
        ),
    )


def _reduce_container(container: Container) -> Container:
    """Drop the volume mounts that do not affect scheduling."""
    if not container.volume_mounts:
        return container
    kept_mounts = tuple(mount for mount in container.volume_mounts if mount.bind_mount_options)
    return replace(container, volume_mounts=kept_mounts)


def _reduce_volume(volume: Volume, keep_annotations: AnnotationFilter) -> Volume:
    """Reduce a volume. A claim template is generic data, so its metadata is filtered separately."""
    if volume.azure_file is not None:
        volume = replace(volume, azure_file=AzureFile())
    if volume.ephemeral is None:
        return volume
    template = volume.ephemeral.volume_claim_template
    kept_fields = {key: template[key] for key in ("metadata", "spec") if key in template}
    metadata = kept_fields.get("metadata")
    if isinstance(metadata, dict):
        kept_fields["metadata"] = _generic_metadata(metadata, keep_annotations)
    return replace(volume, ephemeral=replace(volume.ephemeral, volume_claim_template=kept_fields))


def _reduce_volume_spec(spec: PersistentVolumeSpec) -> PersistentVolumeSpec:
    """Drop driver attributes, share names and host paths; only the volume type matters."""
    if spec.csi is not None:
        spec = replace(spec, csi=replace(spec.csi, volume_attributes={}))
    if spec.azure_file is not None:
        spec = replace(spec, azure_file=AzureFile())
    if spec.local is not None:
        spec = replace(spec, local=replace(spec.local, path=""))
    return spec if spec.host_path is None else replace(spec, host_path=replace(spec.host_path, path=""))


def _generic_metadata(metadata: Mapping[str, object], keep_annotations: AnnotationFilter) -> dict[str, object]:
    kept_fields = {key: metadata[key] for key in ("name", "labels") if key in metadata}
    annotations = metadata.get("annotations")
    if isinstance(annotations, dict) and (kept_annotations := keep_annotations(annotations)):
        kept_fields["annotations"] = kept_annotations
    return kept_fields


def _reduce_pod_status(status: PodStatus, spec: PodSpec) -> PodStatus:
    if status.message:
        is_kubelets = status.reason == "Evicted" or status.message.startswith("Pod was rejected")
        status = replace(status, message=stored_message(status.message) if is_kubelets else "")
    if status.container_statuses or status.init_container_statuses:
        status = replace(
            status,
            container_statuses=_container_statuses(status, status.container_statuses, spec.containers),
            init_container_statuses=_container_statuses(
                status, status.init_container_statuses, spec.init_containers, status.phase == "Pending"
            ),
        )
    if not status.conditions:
        return status
    kept = [
        condition for condition in status.conditions if condition.type in _POD_CONDITIONS or _is_unready(condition)
    ]
    unscheduled = [
        replace(condition, message=mask_message(condition.message))
        for condition in kept
        if condition.type == _SCHEDULER_MESSAGE and condition.status == "False"
    ]
    others = [_reduce_pod_condition(condition) for condition in kept if condition.type != _SCHEDULER_MESSAGE]
    if status.phase != "Running":  # its own age says the same, and replicas that start together share a template
        others = [replace(condition, last_transition_time=None) for condition in others]
    return replace(status, conditions=(*others, *unscheduled))


def _is_unready(condition: Condition | TimedCondition) -> bool:
    """Return whether to keep a Ready condition. A running pod without one counts as ready."""
    return condition.type == "Ready" and condition.status != "True"


def _container_statuses(
    pod_status: PodStatus,
    statuses: tuple[ContainerStatus, ...],
    containers: tuple[Container, ...],
    is_initializing: bool = False,
) -> tuple[ContainerStatus, ...]:
    """Keep actual resources, the exits in a failing pod, and the state of what waits, initializes or is resized."""
    kept_statuses = []
    requests = {container.name: container.resources.requests for container in containers}
    for status in statuses:
        state = status.state or _NO_STATE
        has_resources = status.resources is not None or status.allocated_resources
        has_exited = state.terminated or status.last_state.terminated
        has_failed = has_exited and status.last_exit and (state.waiting or not is_healthy(pod_status))
        kept_state = None
        if state.waiting and state.waiting.reason:
            kept_state = replace(state, waiting=replace(state.waiting, message=stored_message(state.waiting.message)))
        elif (state.terminated and has_failed) or (state.running and is_initializing):
            kept_state = state
        elif state.running and has_resources:
            # The state matters if the container was removed from the spec, or is getting its first requests.
            needs_state = status.name not in requests or (requests[status.name] and not status.allocated_resources)
            kept_state = state if needs_state else None
        if kept_state or has_resources or has_failed:
            last_state = ContainerState(terminated=status.last_state.terminated) if has_failed else _NO_STATE
            kept_statuses.append(replace(status, state=kept_state, last_state=last_state))
    return tuple(kept_statuses)


def _reduce_pod_condition(condition: Condition) -> Condition:
    """Keep why a pod is disrupted or not resized. The message of Ready only lists its containers."""
    is_telling = condition.type != "Ready" and reports_problem(condition)
    return replace(_without_message(condition), message=stored_message(condition.message) if is_telling else "")


def _without_message(condition: Condition) -> Condition:
    generation = condition.observed_generation if condition.type == RESIZE_EVALUATED else 0
    return replace(condition, message="", observed_generation=generation)


def _reduce_timed_condition(condition: TimedCondition) -> TimedCondition:
    """Keep the message and times only if the condition reports a problem."""
    is_bad_when_true = condition.type in _FAILURE_CONDITIONS or condition.type.endswith("Error")
    if (condition.status == "True") == is_bad_when_true or reports_problem(condition):
        return replace(condition, message=stored_message(condition.message))
    if condition.type == "QuotaReserved":  # Kueue preempts the Workloads that were admitted last
        return replace(condition, message="")
    return TimedCondition(type=condition.type, status=condition.status, reason=condition.reason)


def _reduce_node(node: Node) -> Node:
    """Keep only the conditions that report a problem. If Ready is Unknown, the others only repeat that."""
    kept = filter(reports_problem, node.status.conditions)
    conditions = tuple(replace(condition, last_heartbeat_time=None) for condition in kept)
    info = node.status.node_info
    return replace(node, status=replace(node.status, conditions=conditions, node_info=_reduce_node_info(info)))


def _reduce_trigger(trigger: KedaTrigger) -> KedaTrigger:
    """Keep a setting only if it is an amount, since the same name can hold anything for another scaler."""
    metadata = KedaTriggerMetadata(trigger.desired_replicas, trigger.metadata.container_name)
    return replace(trigger, metadata=replace(metadata, **trigger.metadata.thresholds))


_RULES: Final[dict[type[Struct], Callable[[Any, AnnotationFilter], Any]]] = {
    ObjectMeta: _reduce_metadata,
    Condition: lambda condition, _: _without_message(condition),
    TimedCondition: lambda condition, _: _reduce_timed_condition(condition),
    CoreEvent: lambda event, _: replace(event, message=stored_message(event.message)),
    NodeGroupStatus: lambda group, _: replace(group, backoff_message=stored_message(group.backoff_message)),
    Pod: _reduce_pod,
    PodSpec: _reduce_pod_spec,
    Node: lambda node, _: _reduce_node(node),
    PersistentVolumeSpec: lambda spec, _: _reduce_volume_spec(spec),
    ServiceSpec: lambda spec, _: ServiceSpec(spec.selector),
    KedaTrigger: lambda trigger, _: _reduce_trigger(trigger),
    StorageClass: lambda obj, _: replace(obj, parameters={}),
    VolumeAttributesClass: lambda obj, _: replace(obj, parameters={}),
    WorkloadSpec: lambda spec, _: replace(spec, pod_group_templates=(), composite_pod_group_templates=()),
    AksSchedulerSpec: _aks_scheduler,
    MutatingPolicySpec: lambda spec, _: without_injected_values(spec),
}
"""The rule for each type, which applies wherever the type occurs."""
