"""Tell whether a write changes what scheduling, admission or eviction reads in an object.

A release mostly consists of manifests that the cluster already has. They lack what the API server has added to the
live objects, and may spell out a default, so equality would take each of them for a change.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import asdict, replace

from kschedctl.control_plane.admission.defaults import DEFAULT_CLASS_ANNOTATION, default_namespace
from kschedctl.control_plane.admission.limit_range import item_defaults
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.control_plane.workloads.utilization import defaulted_metrics
from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.objects.apps import DaemonSet, Deployment
from kschedctl.objects.core import (
    LimitRange,
    LimitRangeItem,
    Namespace,
    PodDisruptionBudget,
    PriorityClass,
    ResourceQuota,
)
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiDriver, PersistentVolumeClaim, StorageClass
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.sources.applied.kept_annotations import NODE_SELECTOR_ANNOTATIONS

_NOT_SETTINGS: Final = ("api_version", "kind", "metadata", "status")
_ANNOTATIONS: Final = (DEFAULT_CLASS_ANNOTATION, *NODE_SELECTOR_ANNOTATIONS)
_DEFAULTS: Final[Mapping[type[TopLevel], Mapping[str, object]]] = {
    PriorityClass: {"preemption_policy": "PreemptLowerPriority"},
    StorageClass: {"volume_binding_mode": "Immediate", "allow_volume_expansion": False},
    CsiDriver: {"attach_required": True, "storage_capacity": False, "prevent_pod_scheduling_if_missing": False},
    PersistentVolumeClaim: {"volume_mode": "Filesystem"},
    PodDisruptionBudget: {"unhealthy_pod_eviction_policy": "IfHealthyBudget"},
}
"""What an unset field means. It is in `spec`, if the kind has that."""


def has_same_settings(old: TopLevel | None, new: TopLevel | None) -> bool:
    """Compare two versions of an object, each None if it does not exist. A workload counts by the pods it wants."""
    if old is None or new is None or old is new:
        return old is new
    if isinstance(old, Deployment | DaemonSet) and isinstance(new, Deployment | DaemonSet):
        return replica_count(old) == replica_count(new) and is_same_template(new.spec.template, old.spec.template)
    return _settings(old) == _settings(new) and _read_metadata(old) == _read_metadata(new)


def _settings(obj: TopLevel) -> object:
    if isinstance(obj, LimitRange):
        return list(map(_bounds, obj.spec.limits))
    if isinstance(obj, ResourceQuota):
        return _amounts(obj.spec.hard), replace(obj.spec, hard={})
    if isinstance(obj, HorizontalPodAutoscaler):
        return replace(obj.spec, metrics=defaulted_metrics(obj), target_cpu_utilization_percentage=None)
    settings = {name: value for name, value in asdict(obj).items() if name not in _NOT_SETTINGS}
    if defaults := _DEFAULTS.get(type(obj)):
        settings = asdict(settings["spec"]) if "spec" in settings else settings
        settings |= {name: value for name, value in defaults.items() if settings[name] in (None, "")}
    return settings


def _bounds(item: LimitRangeItem) -> object:
    defaults = item_defaults(item) if item.type == "Container" else ()
    return item.type, list(map(_amounts, (item.min, item.max, item.max_limit_request_ratio, *defaults)))


def _amounts(resources: Mapping[str, object]) -> object:
    """The API server stores `1000m` as `1`."""
    return normalized(resources, "limits")


def _read_metadata(obj: TopLevel) -> object:
    """Labels count only if scheduling selects by them."""
    metadata = (default_namespace(obj) if isinstance(obj, Namespace) else obj).metadata
    return isinstance(obj, Node | Namespace) and metadata.labels, list(map(metadata.annotations.get, _ANNOTATIONS))
