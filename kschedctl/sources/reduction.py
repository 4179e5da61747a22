"""Reduce objects to the fields that affect scheduling, for storage in a snapshot.

Decoding already drops undeclared fields such as env, command and managedFields. This module filters the entries of
the declared maps and lists.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import TypeVar

from msgspec.structs import replace

from kschedctl.objects import apps, groups, karpenter
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import Condition, ObjectMeta, TopLevel
from kschedctl.objects.node import Node, NodeSystemInfo
from kschedctl.objects.platforms import AksScheduler
from kschedctl.objects.pod import ContainerStatus, Pod, PodSpec, PodStatus, PodTemplateSpec
from kschedctl.objects.pod_requests import RESIZE_EVALUATED
from kschedctl.objects.pod_volumes import AzureFile, Volume
from kschedctl.objects.resource import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.storage import (
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeSpec,
    StorageClass,
    VolumeAttachment,
    VolumeAttributesClass,
)
from kschedctl.sources.auxiliary import embedded_configuration
from kschedctl.sources.kept_annotations import AnnotationFilter

_POD_CONDITIONS = frozenset({"DisruptionTarget", "PodResizePending", "PodScheduled", RESIZE_EVALUATED})
_SCHEDULER_MESSAGE = "PodScheduled"
"""The condition whose message is kept, because `explain` compares its own result with it."""

_Object = TypeVar("_Object", bound=TopLevel)


def reduced(obj: _Object, keep: AnnotationFilter | None = None) -> _Object:
    """Return the object with only the fields that affect scheduling."""
    keep = keep or AnnotationFilter()
    generation = obj.metadata.generation
    obj = replace(obj, metadata=_metadata(obj.metadata, keep))
    match obj:
        case Pod():
            metadata, kept = obj.metadata, _pod_status(obj.status, obj.spec)
            if kept.conditions and any(c.type == RESIZE_EVALUATED for c in kept.conditions):
                metadata = replace(metadata, generation=generation)
            return replace(obj, metadata=metadata, spec=_pod_spec(obj.spec, keep), status=kept)
        case Node():
            return replace(
                obj, status=replace(obj.status, conditions=(), node_info=_node_info(obj.status.node_info))
            )
        case StorageClass() | VolumeAttributesClass():
            return replace(obj, parameters={})
        case PersistentVolume():
            return replace(obj, spec=_volume_spec(obj.spec))
        case apps.CronJob():
            job = obj.spec.job_template
            job = replace(
                job,
                metadata=_metadata(job.metadata, keep),
                spec=replace(job.spec, template=_template(job.spec.template, keep)),
            )
            return replace(obj, spec=replace(obj.spec, job_template=job))
        case apps.StatefulSet():
            claims = tuple(_claim_template(claim, keep) for claim in obj.spec.volume_claim_templates)
            spec = replace(
                obj.spec, template=_template(obj.spec.template, keep), volume_claim_templates=claims
            )
            return replace(obj, spec=spec)
        case apps.Job():
            status = replace(obj.status, conditions=_without_messages(obj.status.conditions))
            return replace(
                obj, spec=replace(obj.spec, template=_template(obj.spec.template, keep)), status=status
            )
        case apps.Deployment() | apps.ReplicaSet() | apps.ReplicationController() | apps.DaemonSet():
            return replace(obj, spec=replace(obj.spec, template=_template(obj.spec.template, keep)))
        case karpenter.NodePool():
            template = replace(obj.spec.template, metadata=_metadata(obj.spec.template.metadata, keep))
            pool_status = replace(obj.status, conditions=_without_messages(obj.status.conditions))
            return replace(obj, spec=replace(obj.spec, template=template), status=pool_status)
        case groups.PodGroup() | karpenter.NodeClaim() | karpenter.Ec2NodeClass():
            conditions = _without_messages(obj.status.conditions)
            return replace(obj, status=replace(obj.status, conditions=conditions))
        case groups.Workload():
            return replace(
                obj, spec=replace(obj.spec, pod_group_templates=(), composite_pod_group_templates=())
            )
        case ResourceClaimTemplate():
            return replace(obj, spec=replace(obj.spec, metadata=_metadata(obj.spec.metadata, keep)))
        case VolumeAttachment() if obj.spec.source.inline_volume_spec is not None:
            source = replace(
                obj.spec.source, inline_volume_spec=_volume_spec(obj.spec.source.inline_volume_spec)
            )
            return replace(obj, spec=replace(obj.spec, source=source))
        case ResourceClaim():
            devices = tuple(
                replace(device, conditions=_without_messages(device.conditions))
                for device in obj.status.devices
            )
            return replace(obj, status=replace(obj.status, devices=devices))
        case AksScheduler():
            data = embedded_configuration(obj.spec.raw_config)
            return replace(
                obj, spec=replace(obj.spec, raw_config=json.dumps(data, default=str) if data else "")
            )
        case _:
            return obj


def _node_info(info: NodeSystemInfo | None) -> NodeSystemInfo | None:
    """Keep the kubelet's release without its build suffix, which may name a company."""
    return info and NodeSystemInfo(info.kubelet_version.partition("-")[0].partition("+")[0])


def _metadata(meta: ObjectMeta, keep: AnnotationFilter) -> ObjectMeta:
    if meta.annotations or meta.resource_version or meta.generate_name or meta.generation:
        return replace(
            meta,
            annotations=keep(meta.annotations),
            resource_version="",
            generation=0,
            generate_name="" if meta.name else meta.generate_name,
        )
    return meta


def _template(template: PodTemplateSpec, keep: AnnotationFilter) -> PodTemplateSpec:
    return replace(template, metadata=_metadata(template.metadata, keep), spec=_pod_spec(template.spec, keep))


def _claim_template(claim: PersistentVolumeClaim, keep: AnnotationFilter) -> PersistentVolumeClaim:
    return replace(claim, metadata=_metadata(claim.metadata, keep))


def _pod_spec(spec: PodSpec, keep: AnnotationFilter) -> PodSpec:
    """Drop volumes such as ConfigMaps, whose generated names would also keep replicas from sharing a template."""
    return replace(
        spec,
        containers=tuple(_container(container) for container in spec.containers),
        init_containers=tuple(_container(container) for container in spec.init_containers),
        volumes=tuple(_volume(v, keep) for v in spec.volumes if v.has_source or v.is_local_storage),
    )


def _container(container: Container) -> Container:
    """Drop the volume mounts that do not affect scheduling."""
    if not container.volume_mounts:
        return container
    mounts = tuple(mount for mount in container.volume_mounts if mount.bind_mount_options)
    return replace(container, volume_mounts=mounts)


def _volume(volume: Volume, keep: AnnotationFilter) -> Volume:
    """Reduce a volume. A claim template is generic data, so its metadata is filtered separately."""
    if volume.azure_file is not None:
        volume = replace(volume, azure_file=AzureFile())
    if volume.ephemeral is None:
        return volume
    template = volume.ephemeral.volume_claim_template
    kept = {key: template[key] for key in ("metadata", "spec") if key in template}
    meta = kept.get("metadata")
    if isinstance(meta, dict):
        kept["metadata"] = _generic_metadata(meta, keep)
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


def _generic_metadata(meta: Mapping[str, object], keep: AnnotationFilter) -> dict[str, object]:
    kept = {key: meta[key] for key in ("name", "labels") if key in meta}
    annotations = meta.get("annotations")
    if isinstance(annotations, dict) and (few := keep(annotations)):
        kept["annotations"] = few
    return kept


def _pod_status(status: PodStatus, spec: PodSpec) -> PodStatus:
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
    return replace(status, conditions=(*_without_messages(others), *scheduled))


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
            matters = status.name not in requests or (
                requests[status.name] and not status.allocated_resources
            )
            kept.append(status if matters and status.is_running else replace(status, state=None))
    return tuple(kept)


def _without_messages(conditions: tuple[Condition, ...]) -> tuple[Condition, ...]:
    return tuple(
        replace(c, message="", observed_generation=c.observed_generation if c.type == RESIZE_EVALUATED else 0)
        for c in conditions
    )
