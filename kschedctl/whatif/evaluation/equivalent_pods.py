"""Group equivalent pending pods, which all get the same result when evaluated separately."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pods.pod_requests import is_extended_resource
from kschedctl.simulation.session import Session


def group_equivalent_pods(session: Session, pods: Iterable[PodRecord]) -> list[list[PodRecord]]:
    """Group equivalent pods, in order of first appearance.

    Equivalent pods have the same owner and differ only in name and UID. A pod whose decision or messages
    depend on its name forms its own group.
    """
    pods_by_equivalence: dict[object, list[PodRecord]] = {}
    has_device_classes = bool(session.cluster.objects.all(DeviceClass))
    is_seeded = _is_seeded_by_name(session.scheduler.options)
    for pod in pods:
        needs_own_group = is_seeded or _depends_on_pod_name(pod, has_device_classes=has_device_classes)
        equivalence_key = pod.id if needs_own_group else (pod.pod_class.index, pod.pod.is_terminating)
        pods_by_equivalence.setdefault(equivalence_key, []).append(pod)
    return list(pods_by_equivalence.values())


def _is_seeded_by_name(options: SchedulingOptions) -> bool:
    """Return whether the pod's name seeds tie-breaking or the start of the preemption search."""
    return options.tie_break is TieBreak.RANDOM or options.sampling is Sampling.UPSTREAM


def _depends_on_pod_name(pod: PodRecord, *, has_device_classes: bool) -> bool:
    """Return whether a pod has a nomination or may have its own claims."""
    spec = pod.pod.spec
    return (
        bool(pod.pod.nominated_node_name)
        or bool(spec.resource_claims)
        or any(volume.ephemeral is not None for volume in spec.volumes)
        or (has_device_classes and any(map(is_extended_resource, pod.pod_class.requests)))
    )
