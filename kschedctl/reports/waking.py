"""Describe the cluster events that requeue a pod."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Final, NamedTuple

from kschedctl.framework.cluster_event import Action, Interest, Resource
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.versions import SUPPORTED

_SHOWN: Final = 3


class _Words(NamedTuple):
    """An event in the present and past tense. `awaited` is empty if no plugin waits for it specifically."""

    awaited: str
    happened: str


_NODE: Final = {
    Action.UPDATE_NODE_PREEMPTION_POLICY: _Words("", "its node allows preemption for resizes"),
    Action.ADD: _Words("a node is added", "a node was added"),
    Action.DELETE: _Words("", "a node was deleted"),
    Action.UPDATE_NODE_ALLOCATABLE: _Words("node allocatable changes", "node allocatable changed"),
    Action.UPDATE_NODE_LABEL: _Words("node labels change", "node labels changed"),
    Action.UPDATE_NODE_TAINT: _Words(
        "a node is uncordoned or its taints change", "a node was uncordoned, or its taints have changed"
    ),
    Action.UPDATE_NODE_CONDITION: _Words("", "node conditions changed"),
    Action.UPDATE_NODE_ANNOTATION: _Words("", "node annotations changed"),
    Action.UPDATE_NODE_DECLARED_FEATURE: _Words("node features change", "node features changed"),
    Action.UPDATE: _Words("", "a node has changed"),
}
_ASSIGNED_POD: Final = {
    Action.DELETE: _Words("a bound pod terminates", "used or reserved capacity was freed"),
    Action.ADD: _Words("a pod is bound", "a pod was bound"),
    Action.UPDATE_POD_LABEL: _Words("a bound pod's labels change", "a bound pod's labels changed"),
    Action.UPDATE_POD_SCALE_DOWN: _Words(
        "a bound pod lowers its requests", "a bound pod lowered its requests"
    ),
    Action.UPDATE_POD_TOLERATION: _Words("", "a bound pod's tolerations changed"),
    Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED: _Words("", "a bound pod's scheduling gates were removed"),
    Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM: _Words("", "a bound pod's ResourceClaims changed"),
    Action.UPDATE: _Words("", "a bound pod changed"),
}
_ITSELF: Final = {
    Action.UPDATE_POD_LABEL: _Words("its labels change", "its labels have changed"),
    Action.UPDATE_POD_SCALE_DOWN: _Words("its requests are lowered", "its requests were lowered"),
    Action.UPDATE_POD_TOLERATION: _Words("its tolerations change", "its tolerations have changed"),
    Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED: _Words(
        "its scheduling gates are removed", "its scheduling gates were removed"
    ),
    Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM: _Words(
        "its ResourceClaims are created", "its ResourceClaims were created"
    ),
    Action.UPDATE: _Words("", "it has changed"),
}
_ANOTHER_POD: Final = {
    Action.ADD: _Words("a pod joins its group", "a pod joined its group"),
    Action.UPDATE: _Words("", "it has changed"),
}
_BY_RESOURCE: Final[Mapping[Resource, Mapping[Action, _Words]]] = {
    Resource.NODE: _NODE,
    Resource.ASSIGNED_POD: _ASSIGNED_POD,
    Resource.UNSCHEDULED_POD: _ANOTHER_POD,
    Resource.TARGET_POD: _ITSELF,
}


def wakers(plugins: Iterable[AnyPlugin]) -> list[str]:
    """Describe the distinct events that the rejecting plugins wait for."""
    return list(dict.fromkeys(text for plugin in plugins for i in plugin.interests() for text in _texts(i)))


def _texts(interest: Interest) -> list[str]:
    if interest.resource is Resource.UNSCHEDULED_POD:
        return [_ANOTHER_POD[Action.ADD].awaited]
    words = _BY_RESOURCE.get(interest.resource)
    if words is None:
        return [f"{_a_kind(interest.resource)} is added or changes"]
    return [event.awaited for action, event in words.items() if event.awaited and action in interest.actions]


def _a_kind(resource: Resource) -> str:
    kind = resource.value.rpartition("/")[2]
    return f"{'an' if kind[0] in 'AEIOU' else 'a'} {kind}"


def tried_again(wakes: Sequence[str]) -> str:
    """Return a clause such as `retried when a node is added`."""
    if not wakes:
        return "retried after a backoff of at most 10 s"
    if len(wakes) > _SHOWN + 1:
        return f"retried when {', '.join(wakes[:_SHOWN])}, or on {len(wakes) - _SHOWN} other events"
    told = wakes[0] if len(wakes) == 1 else f"{', '.join(wakes[:-1])} or {wakes[-1]}"
    return f"retried when {told}"


def woken_by(event: str) -> str:
    """Describe an event by its name in any supported kube-scheduler version. Unknown names pass through."""
    return _happened().get(event, event)


@cache
def _happened() -> Mapping[str, str]:
    from kschedctl.run.event_names import (
        EventNames,  # imported lazily because explain does not need it
    )
    from kschedctl.run.queue import BACKOFF_COMPLETE, FORCE_ACTIVATE, UNSCHEDULABLE_TIMEOUT

    found = {
        BACKOFF_COMPLETE: "its backoff expired",
        "AssignedPodResize": "its resize was deferred",
        FORCE_ACTIVATE: "its group or a plugin activated it",
        UNSCHEDULABLE_TIMEOUT.name: "the five-minute timeout expired",
    }
    for facts in (version.facts for version in SUPPORTED):
        names = EventNames(facts.target_pod_event, facts.unscheduled_pod_event)
        for resource in Resource:
            words = _BY_RESOURCE.get(resource) or _words_of_kind(_a_kind(resource))
            found |= {names.name(resource, action): event.happened for action, event in words.items()}
    return found


def _words_of_kind(kind: str) -> Mapping[Action, _Words]:
    return {
        Action.ADD: _Words("", f"{kind} was created"),
        Action.UPDATE: _Words("", f"{kind} has changed"),
        Action.DELETE: _Words("", f"{kind} was deleted"),
    }
