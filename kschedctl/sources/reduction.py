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

from kschedctl.objects.containers import Container
from kschedctl.objects.meta import Condition, ObjectMeta, TopLevel
from kschedctl.objects.node import NodeStatus, NodeSystemInfo
from kschedctl.objects.platforms import AksSchedulerSpec
from kschedctl.objects.pod import ContainerStatus, Pod, PodSpec, PodStatus
from kschedctl.objects.pod_groups import WorkloadSpec
from kschedctl.objects.pod_requests import RESIZE_EVALUATED
from kschedctl.objects.pod_volumes import AzureFile, Volume
from kschedctl.objects.storage import PersistentVolumeSpec, StorageClass, VolumeAttributesClass
from kschedctl.sources.auxiliary_objects import embedded_configuration
from kschedctl.sources.field_types import ContainerKind, FieldType, field_types
from kschedctl.sources.kept_annotations import AnnotationFilter

_POD_CONDITIONS = frozenset({"DisruptionTarget", "PodResizePending", "PodScheduled", RESIZE_EVALUATED})
_SCHEDULER_MESSAGE = "PodScheduled"
"""The condition whose message is kept, because `explain` compares its own result with it."""

_Object = TypeVar("_Object", bound=TopLevel)
_Struct = TypeVar("_Struct", bound=Struct)


def reduce_object(obj: _Object, keep_annotations: AnnotationFilter | None = None) -> _Object:
    """Return the object with only the fields that affect scheduling."""
    return _reduced(obj, keep_annotations or AnnotationFilter())


def _reduced(value: _Struct, keep: AnnotationFilter) -> _Struct:
    """Apply `_RULES` to a struct and to those nested in it, innermost first."""
    type_ = type(value)
    if type_ is not Pod:  # pods are too numerous to walk; their rule covers their parts
        changes: dict[str, Any] = {}
        for field in _reducible_fields(type_):
            if not (child := getattr(value, field.name)):
                continue
            if field.container is ContainerKind.LIST:
                changes[field.name] = tuple(_reduced(member, keep) for member in child)
            elif field.container is ContainerKind.MAP:
                changes[field.name] = {key: _reduced(member, keep) for key, member in child.items()}
            else:
                changes[field.name] = _reduced(child, keep)
        if changes:
            value = replace(value, **changes)
    rule = _RULES.get(type_)
    return cast(_Struct, rule(value, keep)) if rule else value


@cache
def _reducible_fields(type_: type[Struct]) -> tuple[FieldType, ...]:
    """Return the fields that can hold a type with a rule, at any depth."""
    return tuple(field for field in field_types(type_) if _reaches_rule(field.struct, set()))


def _reaches_rule(type_: type[Struct] | None, visited: set[type[Struct]]) -> bool:
    if type_ is None or type_ in visited:
        return False
    visited.add(type_)
    return type_ in _RULES or any(_reaches_rule(field.struct, visited) for field in field_types(type_))


def _pod(pod: Pod, keep: AnnotationFilter) -> Pod:
    metadata, status = _reduce_metadata(pod.metadata, keep), _reduce_pod_status(pod.status, pod.spec)
    if status.conditions and any(c.type == RESIZE_EVALUATED for c in status.conditions):
        metadata = replace(metadata, generation=pod.metadata.generation)
    return replace(pod, metadata=metadata, spec=_reduce_pod_spec(pod.spec, keep), status=status)


def _aks_scheduler(spec: AksSchedulerSpec, _: AnnotationFilter) -> AksSchedulerSpec:
    data = embedded_configuration(spec.raw_config)
    return replace(spec, raw_config=json.dumps(data, default=str) if data else "")


def _node_info(info: NodeSystemInfo | None) -> NodeSystemInfo | None:
    """Keep the kubelet's release without its build suffix, which may name a company."""
    return info and NodeSystemInfo(info.kubelet_version.partition("-")[0].partition("+")[0])


def _reduce_metadata(meta: ObjectMeta, keep_annotations: AnnotationFilter) -> ObjectMeta:
    if meta.annotations or meta.resource_version or meta.generate_name or meta.generation:
        return replace(
            meta,
            annotations=keep_annotations(meta.annotations),
            resource_version="",
            generation=0,
            generate_name="" if meta.name else meta.generate_name,
        )
    return meta


def _reduce_pod_spec(spec: PodSpec, keep_annotations: AnnotationFilter) -> PodSpec:
    """Drop volumes such as ConfigMaps, whose generated names would also keep replicas from sharing a template."""
    return replace(
        spec,
        containers=tuple(_reduce_container(container) for container in spec.containers),
        init_containers=tuple(_reduce_container(container) for container in spec.init_containers),
        volumes=tuple(
            _reduce_volume(v, keep_annotations) for v in spec.volumes if v.has_source or v.is_local_storage
        ),
    )


def _reduce_container(container: Container) -> Container:
    """Drop the volume mounts that do not affect scheduling."""
    if not container.volume_mounts:
        return container
    mounts = tuple(mount for mount in container.volume_mounts if mount.bind_mount_options)
    return replace(container, volume_mounts=mounts)


def _reduce_volume(volume: Volume, keep_annotations: AnnotationFilter) -> Volume:
    """Reduce a volume. A claim template is generic data, so its metadata is filtered separately."""
    if volume.azure_file is not None:
        volume = replace(volume, azure_file=AzureFile())
    if volume.ephemeral is None:
        return volume
    template = volume.ephemeral.volume_claim_template
    kept = {key: template[key] for key in ("metadata", "spec") if key in template}
    meta = kept.get("metadata")
    if isinstance(meta, dict):
        kept["metadata"] = _generic_metadata(meta, keep_annotations)
    return replace(volume, ephemeral=replace(volume.ephemeral, volume_claim_template=kept))


def _volume_spec(spec: PersistentVolumeSpec) -> PersistentVolumeSpec:
    """Drop driver attributes, share names and host paths; only the volume type matters."""
    if spec.csi is not None:
        spec = replace(spec, csi=replace(spec.csi, volume_attributes={}))
    if spec.azure_file is not None:
        spec = replace(spec, azure_file=AzureFile())
    if spec.local is not None:
        spec = replace(spec, local=replace(spec.local, path=""))
    return spec if spec.host_path is None else replace(spec, host_path=replace(spec.host_path, path=""))


def _generic_metadata(meta: Mapping[str, object], keep_annotations: AnnotationFilter) -> dict[str, object]:
    kept = {key: meta[key] for key in ("name", "labels") if key in meta}
    annotations = meta.get("annotations")
    if isinstance(annotations, dict) and (kept_annotations := keep_annotations(annotations)):
        kept["annotations"] = kept_annotations
    return kept


def _reduce_pod_status(status: PodStatus, spec: PodSpec) -> PodStatus:
    if status.container_statuses or status.init_container_statuses:
        status = replace(
            status,
            container_statuses=_container_statuses(status.container_statuses, status.phase, spec.containers),
            init_container_statuses=_container_statuses(
                status.init_container_statuses, status.phase, spec.init_containers
            ),
        )
    if not status.conditions:
        return status
    kept = [c for c in status.conditions if c.type in _POD_CONDITIONS or _is_unready(c)]
    scheduled = [c for c in kept if c.type == _SCHEDULER_MESSAGE and c.status == "False"]
    others = tuple(c for c in kept if c.type != _SCHEDULER_MESSAGE)
    return replace(status, conditions=(*map(_without_message, others), *scheduled))


def _is_unready(condition: Condition) -> bool:
    """Return whether to keep a Ready condition. A running pod without one counts as ready."""
    return condition.type == "Ready" and condition.status != "True"


def _container_statuses(
    statuses: tuple[ContainerStatus, ...], phase: str, containers: tuple[Container, ...]
) -> tuple[ContainerStatus, ...]:
    """Keep actual resources, the waiting reasons of a Pending pod, and the state of a container being resized."""
    kept = []
    requests = {container.name: container.resources.requests for container in containers}
    for status in statuses:
        if phase == "Pending" and status.waiting_reason:
            kept.append(status)
        elif status.resources is not None or status.allocated_resources:
            # The state matters if the container was removed from the spec, or is getting its first requests.
            needs_state = status.name not in requests or (
                requests[status.name] and not status.allocated_resources
            )
            kept.append(status if needs_state and status.is_running else replace(status, state=None))
    return tuple(kept)


def _without_message(condition: Condition) -> Condition:
    generation = condition.observed_generation if condition.type == RESIZE_EVALUATED else 0
    return replace(condition, message="", observed_generation=generation)


_RULES: Final[dict[type[Struct], Callable[[Any, AnnotationFilter], Any]]] = {
    ObjectMeta: _reduce_metadata,
    Condition: lambda condition, _: _without_message(condition),
    Pod: _pod,
    PodSpec: _reduce_pod_spec,
    NodeStatus: lambda status, _: replace(status, conditions=(), node_info=_node_info(status.node_info)),
    PersistentVolumeSpec: lambda spec, _: _volume_spec(spec),
    StorageClass: lambda obj, _: replace(obj, parameters={}),
    VolumeAttributesClass: lambda obj, _: replace(obj, parameters={}),
    WorkloadSpec: lambda spec, _: replace(spec, pod_group_templates=(), composite_pod_group_templates=()),
    AksSchedulerSpec: _aks_scheduler,
}
"""The rule for each type, which applies wherever the type occurs."""
