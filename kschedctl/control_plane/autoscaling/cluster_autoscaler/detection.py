"""Whether a cluster runs Cluster Autoscaler. Every simulation imports this, so it is small."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.apps import Deployment
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand, AutoscalerConfigMap, AutoscalerStatus
from kschedctl.objects.meta import TopLevel


class AutoscalerObjects(Struct, frozen=True):
    """Cluster Autoscaler's ConfigMaps, and the command lines of its Deployments that have replicas."""

    config_maps: tuple[AutoscalerConfigMap, ...]
    commands: tuple[AutoscalerCommand, ...]
    is_running: bool

    @property
    def status(self) -> AutoscalerStatus | None:
        """The latest status, since a renamed ConfigMap leaves the old one behind."""
        statuses = (config_map.kschedctl_status for config_map in self.config_maps)
        return max(filter(None, statuses), key=lambda status: status.time, default=None)


def autoscaler_objects(autoscaling: AutoscalingSettings) -> AutoscalerObjects:
    """Return what the loaded cluster shows of Cluster Autoscaler."""
    loaded = autoscaling.loaded
    return loaded.cached(AutoscalerObjects, lambda: _collect_autoscaler_objects(loaded.objects))


def has_cluster_autoscaler(autoscaling: AutoscalingSettings) -> bool:
    """Return whether the cluster runs Cluster Autoscaler, or `--node-groups` says that it does."""
    return autoscaling.node_groups is not None or autoscaler_objects(autoscaling).is_running


def _collect_autoscaler_objects(objects: Iterable[TopLevel]) -> AutoscalerObjects:
    config_maps = []
    commands = []
    is_stopped = False
    for obj in objects:
        if type(obj) is AutoscalerConfigMap:
            config_maps.append(obj)
        elif type(obj) is Deployment and obj.kschedctl_autoscaler is not None:
            if obj.spec.replicas == 0:
                is_stopped = True  # its status may have been left behind
            else:
                commands.append(obj.kschedctl_autoscaler)
    has_status = any(config_map.kschedctl_status is not None for config_map in config_maps)
    return AutoscalerObjects(tuple(config_maps), tuple(commands), bool(commands) or (has_status and not is_stopped))
