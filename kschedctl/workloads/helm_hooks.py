"""Select and order the Helm hooks that an install or an upgrade runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.objects.apps import Job
from kschedctl.objects.go_semantics import parse_int
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.workloads.workload import WORKLOAD_TYPES, user_facing_key

_HOOK: Final = "helm.sh/hook"


def is_hook(obj: TopLevel) -> bool:
    """Return whether an object is a Helm hook."""
    return bool(obj.metadata.annotations.get(_HOOK))


def runs_to_completion(obj: TopLevel) -> bool:
    """Return whether an object is a hook that Helm waits for."""
    return is_hook(obj) and isinstance(obj, Job | Pod)


class HelmRelease:
    """Manifests by phase.

    Rendered manifests do not say whether they install or upgrade. Install hooks run unless every workload already
    exists, and upgrade hooks run unless every workload is new.

    Attributes:
        pre_hooks: The hooks that run first, in order.
        resources: The objects that are not hooks.
        post_hooks: The hooks that run last, in order.
        skipped_hooks: The hooks that do not run.
    """

    def __init__(self, manifests: Sequence[TopLevel], existing_objects: Iterable[TopLevel]) -> None:
        self.resources = [obj for obj in manifests if not is_hook(obj)]
        hooks = sorted(filter(is_hook, manifests), key=_hook_sort_key)
        live_keys = (
            {user_facing_key(obj) for obj in existing_objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))}
            if hooks
            else set()
        )
        workload_keys = (user_facing_key(obj) for obj in self.resources if isinstance(obj, WORKLOAD_TYPES))
        helm_actions = {"upgrade" if object_key in live_keys else "install" for object_key in workload_keys} or {
            "install",
            "upgrade",
        }
        self.pre_hooks, self.post_hooks = (
            [hook for hook in hooks if any(f"{phase}-{action}" in _hook_events(hook) for action in helm_actions)]
            for phase in ("pre", "post")
        )
        running_hook_ids = set(map(id, (*self.pre_hooks, *self.post_hooks)))
        self.skipped_hooks = [hook for hook in hooks if id(hook) not in running_hook_ids]


def ignored_hooks(
    manifests: Sequence[TopLevel], existing_objects: Iterable[TopLevel], *, finished: bool = False
) -> set[int]:
    """Return the `id()` of each hook that does not run and, with `finished`, of each that runs to completion.

    If that would leave no pod to evaluate, the user is asking about the hooks, and none is ignored.
    """
    ignored_hook_ids = set(map(id, HelmRelease(manifests, existing_objects).skipped_hooks))
    ignored_hook_ids.update(id(obj) for obj in manifests if finished and runs_to_completion(obj))
    has_pods = any(isinstance(obj, (Pod, *WORKLOAD_TYPES)) and id(obj) not in ignored_hook_ids for obj in manifests)
    return ignored_hook_ids if has_pods else set()


def _hook_events(hook: TopLevel) -> list[str]:
    return [event.strip().lower() for event in hook.metadata.annotations[_HOOK].split(",")]


def _hook_sort_key(hook: TopLevel) -> tuple[int, bool, str]:
    """Sort by weight, which is 0 if it is invalid. Among equals, Jobs and Pods follow what they may depend on."""
    hook_weight = parse_int(hook.metadata.annotations.get(f"{_HOOK}-weight", ""), 64)
    return hook_weight or 0, runs_to_completion(hook), hook.name
