"""Read from a release and its deploy tool for how long its pods may wait."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.kustomizations import Kustomizations
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.deploy_tools import HELM_RELEASE_LABELS, KUSTOMIZATION
from kschedctl.products.rollout_controllers import ROLLOUT_CONTROLLERS
from kschedctl.products.sync_errors import RENDERED
from kschedctl.simulation.state.timing import HelmWait, Timing, deadline_of
from kschedctl.simulation.store import Store
from kschedctl.sources.recorded.exported_objects import ExportedObjects
from kschedctl.whatif.motion.pre_stop import sleep_seconds
from kschedctl.whatif.motion.sync_timeout import sync_waits

_NAMESPACE_LABEL, _NAME_LABEL = HELM_RELEASE_LABELS
_HELM_RELEASE_TIMEOUT: Final = 300
"""The default of `GetTimeout` in helm-controller's api/v2/helmrelease_types.go."""
_MIN_HEALTH_TIMEOUT: Final = 30
"""In `GetTimeout` of kustomize-controller's api/v1/kustomization_types.go. The default is the interval less this."""


class _HelmAction(NamedTuple):
    """An install or an upgrade, and what it waits for besides its hooks."""

    wait: HelmWait
    waits: bool
    waits_for_jobs: bool

    def awaits(self, obj: TopLevel) -> bool:
        if is_hook(obj):
            return isinstance(obj, Job | Pod)
        return self.waits and not isinstance(obj, CronJob) and (self.waits_for_jobs or not isinstance(obj, Job))


def timing_of(release: ManifestSet, cluster: Store, exported: ExportedObjects) -> Timing:
    """Return the deadlines and delays that the merged manifests and their deploy tool set."""
    documents = release.documents_by_id()
    min_ready_seconds = {}
    for obj in release.objects:
        seconds = Field("", documents.get(id(obj))).at("spec.minReadySeconds").number
        if isinstance(obj, StatefulSet | DaemonSet) and seconds > 0:
            min_ready_seconds[workload_key(obj)] = seconds
    helm_waits = dict((*_health_checks(release), *sync_waits(release, cluster, exported))) | {
        workload_key(obj): action.wait for obj, action in _helm_actions(release, cluster) if action.awaits(obj)
    }
    return Timing(
        written_deadlines(release), min_ready_seconds, helm_waits, sleep_seconds(release) if helm_waits else {}
    )


def written_deadlines(release: ManifestSet) -> dict[WorkloadKey, int]:
    """Return the deadlines of the workloads that set one. That of a CronJob starts only with its next run."""
    deadlines = {}
    for obj in release.pods_and_workloads:
        deadline = deadline_of(workload_key(obj), obj)
        if deadline.is_set and not isinstance(obj, CronJob):
            deadlines[workload_key(obj)] = deadline.seconds
    for key, document in release.custom_resources:
        resource = Field("", document.data)
        for row in ROLLOUT_CONTROLLERS:
            is_of_kind = (resource["apiVersion"].text.partition("/")[0], key.kind) == (row.group, row.kind)
            if is_of_kind and (seconds := resource.at(row.deadline_field).number) > 0:
                deadlines[key] = seconds
    return deadlines


def _health_checks(release: ManifestSet) -> Iterator[tuple[WorkloadKey, HelmWait]]:
    """Yield the workloads whose Flux Kustomization is among the manifests, and waits for them."""
    if not any(skipped.kind == KUSTOMIZATION.kind for skipped in release.skipped_objects):
        return
    kustomizations = Kustomizations(release.skipped_objects)
    for obj, place in zip(release.objects, release.source_locations, strict=False):
        if not isinstance(obj, Deployment | StatefulSet | DaemonSet | Job):
            continue
        key = workload_key(obj)
        owner = kustomizations.owner(obj.metadata.labels, place)
        if owner is None or not kustomizations.waits_for(owner, key.kind, key.name):
            continue
        spec = kustomizations.spec_of(owner)
        if not spec["suspend"].is_true and (spec["timeout"].is_set or spec["interval"].is_set):
            default = _seconds_of(spec["interval"]) - _MIN_HEALTH_TIMEOUT
            seconds = max(_seconds_of(spec["timeout"]) if spec["timeout"].is_set else default, _MIN_HEALTH_TIMEOUT)
            yield key, HelmWait(seconds, resource=owner, setting="spec.timeout", checks_again=True)


def _helm_actions(release: ManifestSet, cluster: Store) -> Iterator[tuple[TopLevel, _HelmAction]]:
    """Yield the workloads that Helm deploys with known settings: those of its command line, or of a HelmRelease."""
    if (helm := release.helm) is not None:
        if helm.wait_seconds is not None:
            wait = HelmWait(helm.wait_seconds, is_legacy=helm.has_legacy_wait)
            action = _HelmAction(wait, bool(helm.waits), helm.waits_for_jobs)
            yield from ((obj, action) for obj in release.pods_and_workloads)
        return
    resources = dict(_helm_releases(release))
    workloads = release.pods_and_workloads if resources else ()
    by_release = group_pairs((_helm_release_of(obj, cluster, resources), obj) for obj in workloads)
    for key, objects in by_release.items():
        if key is not None:
            is_installed = any(cluster.find(type(obj), obj.name, obj.namespace) for obj in objects)
            action = _action_of(key, resources[key], "upgrade" if is_installed else "install")
            yield from ((obj, action) for obj in objects)


def _helm_releases(release: ManifestSet) -> Iterator[tuple[WorkloadKey, Field]]:
    """Yield the spec of each HelmRelease. `render` strips the settings of one that it could not evaluate."""
    for skipped in release.skipped_objects:
        if skipped.kind == "HelmRelease":
            resource = Field("", skipped.data)
            metadata = resource["metadata"]
            if metadata["annotations"][RENDERED].text in ("", "true") and not resource.at("spec.suspend").is_true:
                namespace = metadata["namespace"].text or release.namespace
                yield WorkloadKey(skipped.kind, namespace, metadata["name"].text), resource["spec"]


def _helm_release_of(obj: TopLevel, cluster: Store, resources: Mapping[WorkloadKey, Field]) -> WorkloadKey | None:
    """The output of `helm template` lacks the controller's labels, but the live object has them."""
    live = cluster.find(type(obj), obj.name, obj.namespace)
    labels = (live.metadata.labels if live else {}) | obj.metadata.labels
    key = WorkloadKey("HelmRelease", labels.get(_NAMESPACE_LABEL, obj.namespace), labels.get(_NAME_LABEL, ""))
    return key if key in resources else None


def _action_of(key: WorkloadKey, spec: Field, name: str) -> _HelmAction:
    """Follow helm-controller's internal/action. Unlike the Helm CLI, it waits by default, and for Jobs too."""
    settings = spec[name]
    wait = HelmWait(_HELM_RELEASE_TIMEOUT, spec.at("waitStrategy.name").text == "legacy", key, "spec.timeout")
    if seconds := _seconds_of(settings["timeout"]):
        wait = replace(wait, seconds=seconds, setting=f"spec.{name}.timeout")
    elif seconds := _seconds_of(spec["timeout"]):
        wait = replace(wait, seconds=seconds)
    return _HelmAction(wait, not settings["disableWait"].is_true, not settings["disableWaitForJobs"].is_true)


def _seconds_of(duration: Field) -> float:
    try:
        return max(parse_duration(duration.text) / 10**9, 0)
    except ValueError:
        return 0
