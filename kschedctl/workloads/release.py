"""Split manifests into the steps in which their deploy tool applies them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from kschedctl.admission.update_validation import update_problem
from kschedctl.objects.apps import Job
from kschedctl.objects.core import Namespace
from kschedctl.objects.go_semantics import parse_int
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.deploy_tools import (
    DEPLOY_ANNOTATIONS,
    DEPLOY_TOOLS,
    HELM,
    HOOK_ANNOTATIONS,
    DeployTool,
    Option,
    Phase,
)
from kschedctl.workloads.workload import WORKLOAD_TYPES, WorkloadKey, user_facing_key


class ReleaseStep(Struct):
    """Objects that a deploy tool applies together.

    Attributes:
        tool: The deploy tool.
        phase: The phase that the step is part of.
        wave: Its position in that phase.
        objects: The objects to apply.
        pruned: The manifests of the objects to delete.
        awaited: The objects that must be healthy before the next step starts.
        finishing: The Jobs and Pods among those that must run to completion.
    """

    tool: DeployTool
    phase: Phase
    wave: int
    objects: list[TopLevel] = field(default_factory=list)
    pruned: list[TopLevel] = field(default_factory=list)
    awaited: list[TopLevel] = field(default_factory=list)
    finishing: list[TopLevel] = field(default_factory=list)


class Release:
    """Manifests as their deploy tool sees them.

    The tool is the one that manages the live objects of the same names, or else the one whose annotations the
    manifests have.

    Args:
        manifests: The objects to apply.
        existing_objects: The cluster's objects. They are read only if the manifests have a tool's annotations.
        pruned: The manifests of the previous revision that this one no longer has.

    Attributes:
        tool: The tool that orders the release.
        steps: The steps, in order.
        resources: The applied objects that are not hooks.
        skipped_hooks: The hooks that do not run.
        skipped: Those, and the other objects that are not applied.
        kept: The objects of `pruned` that an annotation keeps.
        namespaces_in_use: The Namespaces of `pruned` that the manifests still have objects in. They are not deleted.
    """

    def __init__(
        self, manifests: Sequence[TopLevel], existing_objects: Iterable[TopLevel], pruned: Sequence[TopLevel] = ()
    ) -> None:
        annotations = {key for obj in (*manifests, *pruned) for key in obj.metadata.annotations} & DEPLOY_ANNOTATIONS
        self._live = _namesakes((*manifests, *pruned), existing_objects) if annotations or pruned else {}
        markers = {key for obj in self._live.values() for key in (*obj.metadata.labels, *obj.metadata.annotations)}
        managers = [tool for tool in DEPLOY_TOOLS if markers.intersection(tool.markers)]
        self._option_tools = managers or DEPLOY_TOOLS
        addressed_tools = [tool for tool in DEPLOY_TOOLS if annotations & (tool.annotations - HELM.annotations)]
        self.tool = next((tool for tool in managers or addressed_tools if tool.hooks), HELM)
        self.resources = [obj for obj in manifests if not (self.is_hook(obj) or self._is_excluded(obj))]
        self.skipped_hooks: list[TopLevel] = []
        self.kept: list[TopLevel] = []
        self.namespaces_in_use: list[str] = []
        self._steps: dict[tuple[Phase, int, int], ReleaseStep] = {}
        self._add_resources()
        self._add_hooks(filter(self.is_hook, manifests))
        self._add_pruned(pruned)
        self.skipped = [*self.skipped_hooks, *filter(self._is_excluded, manifests)]
        self.steps = [self._steps[position] for position in sorted(self._steps)]
        # Nothing follows the last step, so it matters only that its hooks end.
        for last_step in self.steps[-1:]:
            last_step.finishing = list(filter(self.is_hook, last_step.finishing))

    @property
    def pre_hooks(self) -> list[TopLevel]:
        """The hooks that run first, in order."""
        return self.hooks_in(Phase.PRE)

    @property
    def post_hooks(self) -> list[TopLevel]:
        """The hooks that run last, in order."""
        return self.hooks_in(Phase.POST)

    def hooks_in(self, phase: Phase) -> list[TopLevel]:
        """Return the hooks of a phase, in order."""
        return [obj for step in self.steps if step.phase is phase for obj in step.objects if self.is_hook(obj)]

    def is_hook(self, obj: TopLevel) -> bool:
        """Return whether the tool treats an object as a hook."""
        return any(obj.metadata.annotations.get(annotation) for annotation in self.tool.hooks)

    def may_recreate(self, obj: TopLevel) -> bool:
        """Return whether the tool deletes and creates an object if it cannot update it. A PVC in use would stay."""
        is_forced = self._has_option(obj, Option.FORCE) and _identity(obj) in self._live
        return self.is_hook(obj) or (is_forced and not isinstance(obj, PersistentVolumeClaim))

    def recreates(self, obj: TopLevel) -> bool:
        """Return whether the tool deletes the live object before it creates this one."""
        if self.is_hook(obj) or self._has_option(obj, Option.RECREATE):
            return True
        live_object = self._live.get(_identity(obj)) if self._has_option(obj, Option.FORCE) else None
        return type(live_object) is type(obj) and live_object is not None and bool(update_problem(live_object, obj))

    def _step(self, phase: Phase, wave: int = 0, position: int = 0) -> ReleaseStep:
        if (phase, wave, position) not in self._steps:
            self._steps[phase, wave, position] = ReleaseStep(self.tool, phase, wave)
        return self._steps[phase, wave, position]

    def _add_resources(self) -> None:
        for obj in self.resources:
            step = self._step(Phase.MAIN, self._wave(obj))
            step.objects.append(obj)
            if self.tool.has_waves:
                step.awaited.append(obj)
                is_finite_pod = isinstance(obj, Pod) and obj.spec.restart_policy in ("Never", "OnFailure")
                if is_finite_pod or isinstance(obj, Job):
                    step.finishing.append(obj)

    def _add_hooks(self, hooks: Iterable[TopLevel]) -> None:
        """Add the hooks that run.

        Rendered manifests do not say whether they install or upgrade. Install hooks run unless every workload already
        exists, and upgrade hooks run unless every workload is new.
        """
        workloads = (obj for obj in self.resources if isinstance(obj, WORKLOAD_TYPES))
        actions = {"upgrade" if _identity(obj) in self._live else "install" for obj in workloads}
        # Among equal weights, Jobs and Pods follow what they may depend on.
        hooks = sorted(hooks, key=lambda hook: (self._weight(hook), runs_to_completion(hook), hook.name))
        for position, hook in enumerate(hooks):
            annotation = next(key for key in self.tool.hooks if hook.metadata.annotations.get(key))
            events = _values(hook, annotation, self.tool)
            phases = {
                phase
                for event, (phase, action) in self.tool.hooks[annotation].items()
                if event in events and (not action or not actions or action in actions)
            }
            self.skipped_hooks += [] if phases else [hook]
            for phase in phases:
                step = self._step(phase, self._weight(hook), 0 if self.tool.has_waves else position)
                step.objects.append(hook)
                if self.tool.has_waves or runs_to_completion(hook):
                    step.awaited.append(hook)
                if runs_to_completion(hook):
                    step.finishing.append(hook)

    def _add_pruned(self, pruned: Iterable[TopLevel]) -> None:
        """Prune in the main phase, in the reverse order of the pruned objects' waves. Hooks are never pruned."""
        objects_by_wave: dict[int, list[TopLevel]] = defaultdict(list)
        namespaces = {object_key(obj)[0] for obj in self.resources}
        for obj in pruned:
            if not self.is_hook(obj):
                objects_by_wave[self._wave(obj)].append(obj)
        waves = sorted(objects_by_wave)
        last_wave = max([0, *waves, *(wave for phase, wave, _ in self._steps if phase is Phase.MAIN)]) + 1
        for wave, prune_wave in zip(waves, reversed(waves), strict=True):
            for obj in objects_by_wave[wave]:
                if self._has_option(obj, Option.KEEP) or self._has_option(self._live.get(_identity(obj)), Option.KEEP):
                    self.kept.append(obj)
                elif isinstance(obj, Namespace) and obj.name in namespaces:
                    self.namespaces_in_use.append(obj.name)
                else:
                    is_last = self._has_option(obj, Option.PRUNE_LAST)
                    self._step(Phase.MAIN, last_wave if is_last else prune_wave).pruned.append(obj)

    def _wave(self, obj: TopLevel) -> int:
        return self._weight(obj) if self.tool.has_waves else 0

    def _weight(self, obj: TopLevel) -> int:
        """Return the first weight that is a number, or 0."""
        annotations = obj.metadata.annotations
        weights = (parse_int(annotations[key], 64) for key in self.tool.weights if key in annotations)
        return next((weight for weight in weights if weight is not None), 0)

    def _is_excluded(self, obj: TopLevel) -> bool:
        is_created = self._has_option(obj, Option.CREATE_ONLY) and _identity(obj) in self._live
        return (is_created or self._has_option(obj, Option.SKIP)) and not self.is_hook(obj)

    def _has_option(self, obj: TopLevel | None, wanted_option: Option) -> bool:
        return obj is not None and any(
            _values(obj, annotation, tool).issuperset(values.split(","))
            for tool in self._option_tools
            for option, annotation, values in tool.options
            if option is wanted_option and annotation in obj.metadata.annotations
        )


def is_hook(obj: TopLevel) -> bool:
    """Return whether an object is a hook of any deploy tool."""
    return any(obj.metadata.annotations.get(annotation) for annotation in HOOK_ANNOTATIONS)


def runs_to_completion(obj: TopLevel) -> bool:
    """Return whether an object is a hook whose pods end during the release."""
    return isinstance(obj, Job | Pod) and is_hook(obj)


def ignored_hooks(
    manifests: Sequence[TopLevel], existing_objects: Iterable[TopLevel], *, finished: bool = False
) -> set[int]:
    """Return the `id()` of each object that is not applied and, with `finished`, of each that runs to completion.

    If that would leave no pod to evaluate, the user is asking about those objects, and none is ignored.
    """
    release = Release(manifests, existing_objects)
    ignored_ids = set(map(id, release.skipped))
    ignored_ids.update(id(obj) for step in release.steps if finished for obj in step.finishing)
    has_pods = any(isinstance(obj, (Pod, *WORKLOAD_TYPES)) and id(obj) not in ignored_ids for obj in manifests)
    return ignored_ids if has_pods else set()


def _values(obj: TopLevel, annotation: str, tool: DeployTool) -> set[str]:
    text = obj.metadata.annotations[annotation]
    return {value.strip() for value in (text.lower() if tool.ignores_case else text).split(",")}


def _identity(obj: TopLevel) -> WorkloadKey:
    """Identify an object. What a custom resource controls stands for that resource."""
    key = user_facing_key(obj)
    return key if object_key(obj)[0] else key._replace(namespace="")


def _namesakes(manifests: Sequence[TopLevel], existing_objects: Iterable[TopLevel]) -> dict[WorkloadKey, TopLevel]:
    identities = set(map(_identity, manifests))
    kinds = set(map(type, manifests))
    if any(obj.metadata.controller for obj in manifests):
        kinds.update((Pod, *WORKLOAD_TYPES))
    live_objects = (obj for obj in existing_objects if type(obj) in kinds)
    return {identity: obj for obj in live_objects if (identity := _identity(obj)) in identities}
