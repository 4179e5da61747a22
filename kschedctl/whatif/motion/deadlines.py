"""Read from a release for how long its pods may wait."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.state.timing import Timing


def timing_of(release: ManifestSet) -> Timing:
    """Return the deadlines and delays that the manifests and Helm's command line set."""
    deadlines = dict(_written_seconds(release, (Deployment,), "progressDeadlineSeconds"))
    deadlines.update(_written_seconds(release, (Job,), "activeDeadlineSeconds"))
    min_ready_seconds = dict(_written_seconds(release, (StatefulSet, DaemonSet), "minReadySeconds"))
    return Timing(deadlines, min_ready_seconds, dict(_helm_timeouts(release)))


def _written_seconds(
    release: ManifestSet, kinds: tuple[type[TopLevel], ...], field: str
) -> Iterator[tuple[WorkloadKey, int]]:
    documents = release.documents_by_id()
    for obj in release.objects:
        seconds = (documents.get(id(obj), {}).get("spec") or {}).get(field) if isinstance(obj, kinds) else None
        if isinstance(seconds, int) and seconds > 0:
            yield workload_key(obj), seconds


def _helm_timeouts(release: ManifestSet) -> Iterator[tuple[WorkloadKey, float]]:
    """Helm always waits for a Job or Pod that is a hook. For other objects, it waits only if a flag says so."""
    helm = release.helm
    if helm is None or helm.wait_seconds is None:
        return
    for obj in release.objects:
        if not isinstance(obj, (Pod, *WORKLOAD_TYPES)) or isinstance(obj, CronJob):
            continue
        is_awaited = helm.waits_for_jobs if isinstance(obj, Job) else helm.waits
        if isinstance(obj, Job | Pod) if is_hook(obj) else is_awaited:
            yield workload_key(obj), helm.wait_seconds
