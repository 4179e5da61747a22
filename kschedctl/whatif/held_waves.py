"""Find the changes that are never applied, since a workload of an earlier wave or a dependency is unhealthy already.

The simulation takes all manifests for one sync, so its waves wait only for their own new pods. A pod that was stuck
before stops the later waves of its own Application, and no others.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from kschedctl.control_plane.apiserver.earlier_versions import with_kept_fields
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.application_order import has_health_script
from kschedctl.control_plane.workloads.applications import argo_application_of
from kschedctl.control_plane.workloads.kustomizations import Kustomizations
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, record_of
from kschedctl.control_plane.workloads.release import Release, ReleaseStep, is_hook, weight_of
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.errors import Place
from kschedctl.objects.apps import CronJob
from kschedctl.objects.kinds import is_built_in_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.argo_health import checks_applications, failing_condition
from kschedctl.products.deploy_tools import ARGO_CD, Option, Phase
from kschedctl.products.sync_errors import RENDERED
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.sources.parsing.untyped_data import mapping_at
from kschedctl.whatif.base_revision import keys_as_in_base
from kschedctl.whatif.deletion_marks import skipped_key
from kschedctl.whatif.live_revision import deployed_keys
from kschedctl.whatif.selective_syncs import applications_in
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.unstarted_pods import unready_loaded_pods


class HeldWave(NamedTuple):
    """A wave that does not end.

    Attributes:
        workload: What it waits for.
        wave: Its number.
        held: The changed objects and the hooks of later waves.
        is_pending: Whether that workload has a pod without a node. Otherwise, it has one that is not ready.
        is_certain: Whether the input shows that the Application waits, and that the pod cannot recover by itself.
        application: The workload's Application, if the wave is one of its parent.
    """

    workload: WorkloadKey
    wave: int
    held: list[WorkloadKey]
    is_pending: bool
    is_certain: bool
    application: WorkloadKey | None = None


class HeldDependent(NamedTuple):
    """A changed Kustomization, and the `dependency` that does not become ready because of a workload."""

    workload: WorkloadKey
    dependency: WorkloadKey
    dependent: WorkloadKey
    is_pending: bool


class _Task(NamedTuple):
    """An object of a sync, as in Argo CD's `syncTask`."""

    key: WorkloadKey
    obj: TopLevel
    position: tuple[Phase, int]
    is_changed: bool


def held_waves(release: Release, manifests: ManifestSet, result: SimulationResult) -> Iterator[HeldWave]:
    """Yield each unhealthy workload that keeps a part of the change from being applied."""
    pending, unhealthy = _stuck_workloads(result)
    sync = _Sync(release, manifests, result)
    for step in release.steps if unhealthy else ():
        workloads = {user_facing_key(obj): obj for obj in step.objects if _has_health(obj)}
        for key, obj in workloads.items():
            if key in unhealthy and sync.awaits(obj, step) and (held := sync.held_by(obj, (step.phase, step.wave))):
                is_built_in = key.kind == type(obj).__name__  # the health of other kinds is up to a script
                is_certain = key in pending and is_built_in and sync.has_application_of(obj)
                yield HeldWave(key, step.wave, held, key in pending, is_certain)


def held_applications(release: Release, manifests: ManifestSet, result: SimulationResult) -> Iterator[HeldWave]:
    """Yield each unhealthy workload of an Application for which a later wave of that Application's parent waits.

    Argo CD knows the health of an Application only from a script, which is taken to pass on that of its objects.
    """
    children = [each for each in applications_in(manifests) if argo_application_of(record_of(each.skipped))]
    settings = result.session.admission_inputs.cluster.exported.of_kind("", "ConfigMap", name_suffix="argocd-cm")
    if not (children and (has_health_script(manifests) or any(map(checks_applications, settings)))):
        return
    pending, unhealthy = _stuck_workloads(result)
    sync = _Sync(release, manifests, result)
    for key in sorted(unhealthy):
        name = argo_application_of(result.api_state.loaded.ownership.workload(key))
        for child in (each for each in children if name in (each.key.name, f"{each.key.namespace}_{each.key.name}")):
            record = record_of(child.skipped)
            wave = weight_of(record, ARGO_CD)
            if held := sync.held_by(record, (Phase.MAIN, wave)):
                yield HeldWave(key, wave, held, key in pending, is_certain=False, application=child.key)


def held_by_resources(
    release: Release, manifests: ManifestSet, result: SimulationResult
) -> Iterator[tuple[HeldWave, str]]:
    """Yield each custom resource that an export shows to be failing, with its condition, if the change leaves it so.

    A Lua script decides its health. Those scripts, bundled or in argocd-cm, mostly read these conditions.
    """
    exported = result.session.admission_inputs.cluster.exported
    sync = _Sync(release, manifests, result)
    for document in manifests.raw_input.documents if manifests.raw_input and exported else ():
        data = document.data
        if document.object_indexes or is_built_in_group(data["apiVersion"]) or data["kind"] == "Application":
            continue
        skipped = SkippedObject(data["apiVersion"], data["kind"], document.place, data)
        key, record = skipped_key(skipped, manifests.namespace), record_of(skipped)
        live = exported.find(data["apiVersion"], *key) or {}
        condition = failing_condition(live)
        if not condition or is_hook(record) or release.has_option(record, Option.SKIP_HEALTH_CHECK):
            continue
        is_unchanged = with_kept_fields(data.get("spec"), live.get("spec"), {}) == live.get("spec")
        wave = weight_of(record, ARGO_CD)
        if is_unchanged and (held := sync.held_by(record, (Phase.MAIN, wave))):
            yield HeldWave(key, wave, held, is_pending=False, is_certain=False), condition


def held_dependents(release: Release, manifests: ManifestSet, result: SimulationResult) -> Iterator[HeldDependent]:
    """Yield each unhealthy workload for which the dependency of a changed Flux Kustomization waits."""
    pending, unhealthy = _stuck_workloads(result)
    live = list(filter(None, map(result.api_state.ownership.workload, sorted(unhealthy))))
    if not live:
        return
    kustomizations = Kustomizations(manifests.skipped_objects)
    changed = (task.obj for task in _Sync(release, manifests, result).tasks if task.is_changed)
    owners = {kustomizations.owner(obj.metadata.labels, Place()) for obj in changed}
    for workload in live:
        key = user_facing_key(workload)
        applier = kustomizations.owner(workload.metadata.labels, Place())
        for owner in sorted(filter(None, owners)):
            if dependency := kustomizations.awaiting(owner, key, applier):
                yield HeldDependent(key, dependency, owner, key in pending)
                break


def _stuck_workloads(result: SimulationResult) -> tuple[set[WorkloadKey], set[WorkloadKey]]:
    """Return those with a pod of the input that stays pending, and with one that stays pending or not ready."""
    pending = {pod.workload for pod in result.tried_pods if pod.was_pending and not pod.placed}
    unready_pods = (pod for pod in unready_loaded_pods(result) if not pod.is_terminating)
    return pending, pending.union(map(result.api_state.workload_of, unready_pods))


def _has_health(obj: TopLevel) -> bool:
    return isinstance(obj, (Pod, *WORKLOAD_TYPES)) and not (isinstance(obj, CronJob) or is_hook(obj))


class _Sync:
    def __init__(self, release: Release, manifests: ManifestSet, result: SimulationResult) -> None:
        self._release = release
        self._manifests = manifests
        self._result = result

    def awaits(self, obj: TopLevel, step: ReleaseStep) -> bool:
        """A base revision also shows a change in a field that the live object does not keep."""
        if self._release.has_option(obj, Option.SKIP_HEALTH_CHECK):
            return False
        return any(other is obj for other in step.awaited) or user_facing_key(obj) not in self._unchanged_keys

    def held_by(self, workload: TopLevel, position: tuple[Phase, int]) -> list[WorkloadKey]:
        """Return what comes after a workload in its Application. Without any change, that does not sync."""
        tasks = [task for task in self.tasks if self._is_same_application(workload, task.obj)]
        if not any(task.is_changed for task in tasks):
            return []
        later = (task for task in tasks if task.position > position)
        return list(dict.fromkeys(task.key for task in later if task.is_changed or is_hook(task.obj)))

    def has_application_of(self, obj: TopLevel) -> bool:
        """`render` strips the sync options of an Application that it could not evaluate."""
        name = argo_application_of(obj) or argo_application_of(self._release.live_object(obj))
        return any(
            name in (application.key.name, f"{application.key.namespace}_{application.key.name}")
            and mapping_at(application.skipped.data, "metadata", "annotations").get(RENDERED, "true") == "true"
            for application in applications_in(self._manifests)
        )

    def _is_same_application(self, workload: TopLevel, other: TopLevel) -> bool:
        if name := argo_application_of(workload):
            return name == argo_application_of(other)
        names = [argo_application_of(self._release.live_object(obj)) for obj in (workload, other)]
        return names[0] == names[1] if all(names) else (other.metadata.namespace in ("", workload.namespace))

    @cached_property
    def _unchanged_keys(self) -> set[WorkloadKey]:
        if self._manifests.base_documents:
            return keys_as_in_base(self._manifests)
        return deployed_keys(self._manifests, self._result.api_state.loaded)

    @cached_property
    def tasks(self) -> list[_Task]:
        """What is applied or pruned."""
        tasks = []
        for step in self._release.steps:
            for obj in (*step.objects, *filter(self._release.live_object, step.pruned)):
                key = user_facing_key(obj)
                is_changed = key not in self._unchanged_keys and not is_hook(obj)
                tasks.append(_Task(key, obj, (step.phase, step.wave), is_changed))
        # Only a base revision shows whether an object of another kind changes.
        for skipped in self._manifests.skipped_objects if self._manifests.base_documents else ():
            if not (skipped.is_unchanged or is_hook(record := record_of(skipped))):
                key = skipped_key(skipped, self._manifests.namespace)
                tasks.append(_Task(key, record, (Phase.MAIN, weight_of(record, ARGO_CD)), is_changed=True))
        return tasks
