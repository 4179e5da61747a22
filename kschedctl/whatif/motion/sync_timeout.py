"""Find the workloads that an Argo CD sync waits for, if the input gives syncs a timeout."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.applications import argo_application_of
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, record_of
from kschedctl.control_plane.workloads.release import hook_events, is_hook, weight_of
from kschedctl.control_plane.workloads.workload import uses_on_delete_strategy
from kschedctl.objects.apps import DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.products.config_map_settings import SYNC_TIMEOUT
from kschedctl.products.controller_flags import SYNC_TIMEOUT_FLAG
from kschedctl.products.deploy_tools import ARGO_CD, Phase
from kschedctl.simulation.state.timing import HelmWait
from kschedctl.simulation.store import Store
from kschedctl.sources.recorded.exported_objects import ExportedObjects


def sync_waits(
    release: ManifestSet, cluster: Store, exported: ExportedObjects
) -> Iterator[tuple[WorkloadKey, HelmWait]]:
    """Yield the hooks, and the workloads before a later wave or a PostSync hook."""
    setting, seconds = _timeout(release, cluster, exported)
    if not seconds:
        return
    objects = (*release.objects, *map(record_of, release.skipped_objects))
    for name, members in group_pairs((_application_of(obj, cluster), obj) for obj in objects).items():
        if not name:
            continue
        application = WorkloadKey("Application", "", name)
        wait = HelmWait(seconds, resource=application, setting=setting, checks_again=True)
        last_wave = max((weight_of(obj, ARGO_CD) for obj in members if not is_hook(obj)), default=0)
        has_final_hook = any(hook_events(obj, ARGO_CD)[1] & {"PostSync", "post-upgrade"} for obj in members)
        for obj in members:
            is_awaited = has_final_hook or is_hook(obj) or weight_of(obj, ARGO_CD) < last_wave
            if is_awaited and _can_be_progressing(obj):
                yield workload_key(obj), replace(wait, wave=_wave_of(obj))


def _can_be_progressing(obj: TopLevel) -> bool:
    """Argo CD's health check wants all pods available, as Helm 4 does, but awaits no `OnDelete` update."""
    if isinstance(obj, StatefulSet | DaemonSet):
        return not uses_on_delete_strategy(obj)
    return isinstance(obj, Deployment | Job)


def _wave_of(obj: TopLevel) -> tuple[int, int]:
    """Return the phase and the wave in which a sync applies an object."""
    annotation, events = hook_events(obj, ARGO_CD)
    phases = {phase for event, (phase, _) in ARGO_CD.hooks.get(annotation, {}).items() if event in events}
    return min(phases, default=Phase.MAIN), weight_of(obj, ARGO_CD)


def _application_of(obj: TopLevel, cluster: Store) -> str:
    return argo_application_of(obj) or argo_application_of(cluster.find(type(obj), obj.name, obj.namespace))


def _timeout(release: ManifestSet, cluster: Store, exported: ExportedObjects) -> tuple[str, int]:
    """Return the setting that decides, and its seconds. They are 0, which is also the default, if there is none."""
    documents = release.raw_input.documents if release.raw_input else ()
    workloads = (*cluster.all(StatefulSet), *cluster.all(Deployment), *release.objects)
    flag = SYNC_TIMEOUT_FLAG.value_in({(type(obj), obj.full_name): obj for obj in workloads}.values())
    text = flag or exported.setting(SYNC_TIMEOUT, (document.data for document in documents))
    seconds = int(text) if text.isdecimal() and len(text) < 10 else 0
    return f"--{SYNC_TIMEOUT_FLAG.name}" if flag else SYNC_TIMEOUT.key, seconds
