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

    def __init__(self, manifests: Sequence[TopLevel], existing: Iterable[TopLevel]) -> None:
        self.resources = [obj for obj in manifests if not is_hook(obj)]
        hooks = sorted(filter(is_hook, manifests), key=_hook_sort_key)
        live = (
            {user_facing_key(obj) for obj in existing if isinstance(obj, (Pod, *WORKLOAD_TYPES))}
            if hooks
            else set()
        )
        workloads = (user_facing_key(obj) for obj in self.resources if isinstance(obj, WORKLOAD_TYPES))
        actions = {"upgrade" if key in live else "install" for key in workloads} or {"install", "upgrade"}
        self.pre_hooks, self.post_hooks = (
            [hook for hook in hooks if any(f"{phase}-{action}" in _hook_events(hook) for action in actions)]
            for phase in ("pre", "post")
        )
        running = set(map(id, (*self.pre_hooks, *self.post_hooks)))
        self.skipped_hooks = [hook for hook in hooks if id(hook) not in running]


def ignored_hooks(
    manifests: Sequence[TopLevel], existing: Iterable[TopLevel], *, finished: bool = False
) -> set[int]:
    """Return the `id()` of each hook that does not run and, with `finished`, of each that runs to completion.

    If that would leave no pod to evaluate, the user is asking about the hooks, and none is ignored.
    """
    ignored = set(map(id, HelmRelease(manifests, existing).skipped_hooks))
    ignored.update(id(obj) for obj in manifests if finished and runs_to_completion(obj))
    has_pods = any(isinstance(obj, (Pod, *WORKLOAD_TYPES)) and id(obj) not in ignored for obj in manifests)
    return ignored if has_pods else set()


def _hook_events(hook: TopLevel) -> list[str]:
    return [event.strip().lower() for event in hook.metadata.annotations[_HOOK].split(",")]


def _hook_sort_key(hook: TopLevel) -> tuple[int, bool, str]:
    """Sort by weight, which is 0 if it is invalid. Among equals, Jobs and Pods follow what they may depend on."""
    weight = parse_int(hook.metadata.annotations.get(f"{_HOOK}-weight", ""), 64)
    return weight or 0, runs_to_completion(hook), hook.name
