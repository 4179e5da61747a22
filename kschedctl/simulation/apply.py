"""`kubectl apply` and `kubectl delete`: an object that exists is updated, never counted twice."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.admission.defaults import default_node
from kschedctl.objects.apps import (
    Deployment,
    Job,
    StatefulSet,
)
from kschedctl.objects.core import PodDisruptionBudget, ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.template_digest import ROLLED_KINDS
from kschedctl.simulation.claims import keeps_its_state
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.nodes import put_node
from kschedctl.simulation.replicas import waits_for_its_first_rollout
from kschedctl.simulation.world import Deployed, World
from kschedctl.workloads import WORKLOADS, Workload, generated_names, key_of, replicas_of
from kschedctl.workloads.helm_hooks import is_hook
from kschedctl.workloads.job import why_idle
from kschedctl.workloads.paused import as_it_runs, is_paused
from kschedctl.workloads.replicated import is_same_template, rolled_back, template_changed
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.workload import Replicated, known_as, pod_template


def release(world: World, obj: TopLevel, rollout: RolloutMode = RolloutMode.ROLLING) -> None:
    """Apply one object. The workload controller creates the pods of a workload later, once all changes are known."""
    match obj:
        case Pod():
            _release_pod(world, obj)
        case Node():
            put_node(world, default_node(obj))
        case PersistentVolume() if (old := world.find(PersistentVolume, obj.name)) is not None:
            spec = replace(obj.spec, claim_ref=old.spec.claim_ref or obj.spec.claim_ref)
            world.put(obj if obj.status.phase else replace(obj, spec=spec, status=old.status))
        case PersistentVolume() if not obj.status.phase:
            world.put(replace(obj, status=replace(obj.status, phase="Available")))
        case PersistentVolumeClaim():
            if not keeps_its_state(world, obj):
                world.sync_claim(obj)
        case PodDisruptionBudget() | ResourceQuota():
            # The API server ignores a manifest's status.
            live = world.find(type(obj), obj.name, obj.namespace)
            world.put(replace(obj, status=(live or type(obj)()).status))
        case _ if isinstance(obj, WORKLOADS):
            _release_workload(world, obj, rollout)
        case _:
            world.put(obj)


def apply_without_pods(world: World, obj: TopLevel) -> None:
    """Like `release`, but only store a pod or a workload, for a caller that creates the pods itself."""
    if isinstance(obj, (Pod, *WORKLOADS)):
        world.put(obj)
    else:
        release(world, obj)


def delete_workload(world: World, workload: Workload) -> None:
    """Delete a workload with what it controls."""
    for pod in world.pods_of(workload):
        world.remove(pod)
    for obj in [obj for kind in WORKLOADS for obj in world.all(kind)]:
        if (owner := obj.metadata.controller) and (owner.kind, obj.namespace, owner.name) == key_of(workload):
            world.drop(obj)
    world.drop(workload)
    world.deployed.pop(key_of(workload), None)
    world.resized.pop(key_of(workload), None)


def delete_old_pods(world: World, workload: Workload) -> None:
    """Delete the pods that an applied workload replaces all at once."""
    take_away = world.remove if replicas_of(workload) == 0 else world.delete_pod
    for pod in () if is_paused(workload) else _old_pods(world, workload):
        take_away(pod)


def _old_pods(world: World, workload: Workload) -> list[Pod]:
    """Return a workload's pods. For a custom resource return all, as the template that each came from is unknown."""
    keys = known_as(workload), key_of(workload)
    if keys[0] == keys[1]:
        return world.pods_of(workload)
    return list({pod.name: pod for key in keys for pod in world.pods_under(key)}.values())


def _release_pod(world: World, pod: Pod) -> None:
    if not pod.name and pod.metadata.generate_name:
        name = next(generated_names(pod.metadata.generate_name, world.names_in(pod.namespace)))
        pod = replace(pod, metadata=replace(pod.metadata, name=name))
    old = world.find(Pod, pod.name, pod.namespace)
    if old is not None:
        world.delete_pod(old)
    world.create_pod(pod)


def _release_workload(world: World, workload: Workload, rollout: RolloutMode) -> None:
    old = world.ownership.workload(key_of(workload))
    if old is not None and old.metadata.uid and not workload.metadata.uid:
        workload = replace(workload, metadata=replace(workload.metadata, uid=old.metadata.uid))
    if isinstance(old, Deployment):
        old = as_it_runs(old, world.replica_sets_of(old))
        old = rolled_back(old, pod_template(workload), world.replica_sets_of(old))
    workload = _with_live_state(workload, old)
    custom, pods = known_as(workload), _old_pods(world, workload)
    if rollout is RolloutMode.ROLLING and (custom != key_of(workload) or _needs_recreating(workload, old)):
        rollout = RolloutMode.RECREATE
    earlier = world.deployed.get(key_of(workload))
    old = earlier.before if earlier is not None and earlier.rolls else old
    rolls = rollout is RolloutMode.ROLLING and _is_rolled(workload, old)
    unchanged = rollout is RolloutMode.ROLLING and bool(pods) and not rolls
    comparable = isinstance(workload, ROLLED_KINDS) and isinstance(old, ROLLED_KINDS)
    if unchanged and comparable and template_changed(old.spec.template, workload.spec.template) is None:  # type: ignore[union-attr]
        world.maybe_changed.append(key_of(workload))
    held = (key_of(obj) for step in world.release_steps for obj in step if not is_hook(obj))
    if rollout is RolloutMode.RECREATE and key_of(workload) not in held:
        delete_old_pods(world, workload)
    world.put(workload)
    applied = world.deployed[key_of(workload)] = Deployed(rollout, old, tuple(pods) if rolls else (), rolls)
    unchanged = unchanged and not left_by_rollout(world, workload, applied)
    if note := _why_nothing_happens(world, workload, rolling=unchanged):
        world.notes.append(f"{key_of(workload)}: {note}")


def left_by_rollout(world: World, workload: Workload, applied: Deployed) -> list[Pod]:
    """Return the pods that an unfinished rollout of the applied template has yet to replace."""
    if applied.rollout is not RolloutMode.ROLLING:
        return []
    if isinstance(workload, StatefulSet) and isinstance(applied.before, StatefulSet):
        workload = replace(workload, status=applied.before.status)
    return outdated_pods(workload, world.replica_sets_of(workload), world.pods_of)


def _needs_recreating(workload: Workload, old: Workload | None) -> bool:
    """Return whether a Job's template changed. It is immutable, so a deployment tool has to replace the Job."""
    if not isinstance(workload, Job) or not isinstance(old, Job):
        return False
    return not is_same_template(
        replace(workload.spec.template, metadata=old.spec.template.metadata), old.spec.template
    )


def _is_rolled(workload: Workload, old: Workload | None) -> bool:
    """Return whether the controller replaces running pods with pods from the new template."""
    if is_paused(workload) or not isinstance(workload, ROLLED_KINDS):
        return False
    return not isinstance(old, ROLLED_KINDS) or not is_same_template(
        workload.spec.template, old.spec.template
    )


def _why_nothing_happens(world: World, workload: Workload, *, rolling: bool) -> str:
    """Explain why applying a workload replaces or creates no pods. Return "" if that is no surprise."""
    if isinstance(workload, Job) and (why := why_idle(workload)):
        return f"no pods, as {why}"
    if waits_for_its_first_rollout(world, workload) and not world.pods_of(workload):
        return "no pods before its first rollout, as it is paused"
    if is_paused(workload):
        return "no rollout, as it is paused"
    if not rolling:
        return ""
    if key_of(workload) in world.maybe_changed:
        return "assuming no rollout; the cluster input does not show whether env, args or probes changed"
    if isinstance(workload, ROLLED_KINDS):
        return "no rollout, as its pod template is unchanged"
    return "no rollout, as its controller never replaces running pods"


def _with_live_state(workload: Workload, old: Workload | None) -> Workload:
    """Keep the live replica count if the manifest omits it, a Job's status, and a paused workload's template."""
    if isinstance(workload, Job) and isinstance(old, Job):
        return replace(workload, status=old.status)
    if not isinstance(workload, Replicated) or not isinstance(old, Replicated):
        return workload
    replicas = old.spec.replicas if workload.spec.replicas is None else workload.spec.replicas
    template = old.spec.template if is_paused(workload) else workload.spec.template
    return replace(workload, spec=replace(workload.spec, replicas=replicas, template=template))


def apply_manifests(world: World, objects: Iterable[TopLevel], rollout: RolloutMode) -> None:
    """Apply objects in their order."""
    for obj in objects:
        release(world, obj, rollout)
