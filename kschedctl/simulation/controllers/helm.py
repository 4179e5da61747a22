"""Apply manifests as Helm does: the pre hooks one by one, then the release, then the post hooks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import Job
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.apply import apply_manifests, delete_old_pods, delete_workload, release
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import Deployed, World
from kschedctl.workloads import WORKLOADS, WorkloadKey, expand, key_of
from kschedctl.workloads.helm_hooks import HelmRelease, is_hook, runs_to_completion
from kschedctl.workloads.workload import known_as


def install(
    world: World, manifests: Sequence[TopLevel], rollout: RolloutMode, *, phased: bool = True
) -> None:
    """Apply manifests, and leave the order of their pods to `HelmController` unless `phased` is false.

    Workloads are stored at once, so that changes can refer to them.
    """
    helm = HelmRelease(manifests, world.objects if any(map(is_hook, manifests)) else ())
    pre, post, skipped = map(_with_pods, (helm.pre, helm.post, helm.skipped))
    for hooks, when in ((pre, "before"), (post, "after"), (skipped, "")):
        if hooks:
            what = (
                f"that run {when if phased else 'alongside'} the release"
                if when
                else "not part of this release"
            )
            world.notes.append(f"Helm hooks {what}: {names_text([str(known_as(hook)) for hook in hooks])}")
    for hook in (*pre, *post):
        if isinstance(hook, Job) and (old := world.ownership.workload(key_of(hook))) is not None:
            delete_workload(world, old)  # the default policy, before-hook-creation
    objects = list({id(obj): obj for obj in (*helm.pre, *helm.main, *helm.post)}.values())
    if phased and (pre or post):
        late = list(_created_too_late(world, pre, helm.main))
        main = [*late, *_with_pods(helm.main)]
        world.release_steps = [*([hook] for hook in pre), main, *([hook] for hook in post)]
        objects = [obj for obj in objects if not isinstance(obj, Pod) and obj not in late]
    apply_manifests(world, objects, rollout)


def _with_pods(objects: Sequence[TopLevel]) -> list[TopLevel]:
    return [obj for obj in objects if isinstance(obj, (Pod, *WORKLOADS))]


def _created_too_late(world: World, pre: Sequence[TopLevel], main: Sequence[TopLevel]) -> Iterator[TopLevel]:
    """Yield the release's new PVCs and PriorityClasses that a pre hook needs before they exist."""
    needed: set[tuple[type[TopLevel], tuple[str, str | None]]] = set()
    for hook in pre:
        if isinstance(hook, Pod | Job):
            spec = hook.spec if isinstance(hook, Pod) else hook.spec.template.spec
            claims = (volume.persistent_volume_claim for volume in spec.volumes)
            needed |= {(PersistentVolumeClaim, (hook.namespace, c.claim_name)) for c in claims if c}
            needed.add((PriorityClass, ("", spec.priority_class_name)))
    for obj in main:
        namespace, name = key = object_key(obj)
        if (type(obj), key) in needed and world.find(type(obj), name, namespace) is None:
            yield obj


class HelmController(Controller):
    """Starts each of `World.release_steps` when the one before it is done. It must precede `WorkloadController`."""

    def __init__(self) -> None:
        self._held: dict[WorkloadKey, Deployed] = {}
        self._ready = True
        self._hook: WorkloadKey | None = None
        self._blocked: list[Task] = []
        self._progress: tuple[int, ...] = ()

    def reconcile(self, world: World) -> None:
        """Hold back the workloads of later steps, and start the next step if it is due."""
        for key in (key_of(obj) for step in world.release_steps for obj in step):
            if key in world.deployed:
                self._held[key] = world.deployed.pop(key)
            world.resized.pop(key, None)
        if not (self._ready and world.release_steps):
            return
        self._ready, self._hook, self._progress = False, None, ()
        for obj in world.release_steps.pop(0):
            key = key_of(obj)
            if not isinstance(obj, WORKLOADS):
                release(world, obj)
            elif key in self._held and (workload := world.ownership.workload(key)) is not None:
                applied = world.deployed[key] = self._held[key]
                if applied.rollout is RolloutMode.RECREATE and not is_hook(obj):
                    delete_old_pods(world, workload)
            if runs_to_completion(obj):
                self._hook = next(reversed(world.tasks)).workload if isinstance(obj, Pod) else key

    def on_idle(self, world: World) -> bool:
        """Complete the current hook's pods. If one cannot start, report the later steps as not created."""
        while self._blocked:
            world.tasks.pop(self._blocked.pop(), None)
        if self._hook is not None:
            tasks = [task for task in world.task_of.values() if task.workload == self._hook]
            for task in tasks:
                if task.placed and (pod := world.pod(task.key)) is not None:
                    world.finish_pod(pod)
            if any(task.placed for task in tasks):
                return True
            if tasks:
                self._blocked = list(self._not_created(world))
                world.tasks.update(dict.fromkeys(self._blocked))
                return False
            self._hook, self._ready = None, True
        elif world.release_steps:
            # As with `helm --wait`, continue only after a whole round in which no rollout advanced.
            progress = (len(world.tasks), sum(task.placed for task in world.tasks), len(world.retiring))
            self._ready, self._progress = progress == self._progress, progress
        return bool(world.release_steps)

    def _not_created(self, world: World) -> Iterator[Task]:
        reason = BlockReason(Stage.APPLY, BlockCode.HELM_HOOK, self._hook, f"Helm hook {self._hook}")
        for obj in (obj for step in world.release_steps for obj in step if key_of(obj) != self._hook):
            pods: Sequence[Pod] = [obj] if isinstance(obj, Pod) else []
            if (applied := self._held.get(key_of(obj))) and (
                workload := world.ownership.workload(key_of(obj))
            ):
                keeps_pods = applied.rollout is RolloutMode.ROLLING and not applied.rolls
                pods = expand(workload, nodes=world.nodes, taken=world.names_in(obj.namespace)).pods
                pods = pods[len(world.pods_of(workload)) if keeps_pods else 0 :]
            for pod in pods:
                yield Task(pod, None, known_as(obj), PodOrigin.NEW, blocked=reason)
