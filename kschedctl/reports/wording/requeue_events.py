"""Describe the cluster events that requeue a pod."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Final, NamedTuple

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Interest, Resource
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.versions import SUPPORTED
from kschedctl.objects.text.phrases import join_with_or

_MAX_EVENTS: Final = 3


class _EventPhrases(NamedTuple):
    """An event in the present and past tense. `present_tense` is empty if no plugin waits for it specifically."""

    present_tense: str
    past_tense: str


_NODE_EVENTS: Final = {
    Action.UPDATE_NODE_PREEMPTION_POLICY: _EventPhrases("", "its node allows preemption for resizes"),
    Action.ADD: _EventPhrases("a node is added", "a node was added"),
    Action.DELETE: _EventPhrases("", "a node was deleted"),
    Action.UPDATE_NODE_ALLOCATABLE: _EventPhrases("node allocatable changes", "node allocatable changed"),
    Action.UPDATE_NODE_LABEL: _EventPhrases("node labels change", "node labels changed"),
    Action.UPDATE_NODE_TAINT: _EventPhrases(
        "a node is uncordoned or its taints change", "a node was uncordoned, or its taints have changed"
    ),
    Action.UPDATE_NODE_CONDITION: _EventPhrases("", "node conditions changed"),
    Action.UPDATE_NODE_ANNOTATION: _EventPhrases("", "node annotations changed"),
    Action.UPDATE_NODE_DECLARED_FEATURE: _EventPhrases("node features change", "node features changed"),
    Action.UPDATE: _EventPhrases("", "a node has changed"),
}
_ASSIGNED_POD_EVENTS: Final = {
    Action.DELETE: _EventPhrases("a bound pod terminates", "used or reserved capacity was freed"),
    Action.ADD: _EventPhrases("a pod is bound", "a pod was bound"),
    Action.UPDATE_POD_LABEL: _EventPhrases("a bound pod's labels change", "a bound pod's labels changed"),
    Action.UPDATE_POD_SCALE_DOWN: _EventPhrases("a bound pod lowers its requests", "a bound pod lowered its requests"),
    Action.UPDATE_POD_TOLERATION: _EventPhrases("", "a bound pod's tolerations changed"),
    Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED: _EventPhrases("", "a bound pod's scheduling gates were removed"),
    Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM: _EventPhrases("", "a bound pod's ResourceClaims changed"),
    Action.UPDATE: _EventPhrases("", "a bound pod changed"),
}
_TARGET_POD_EVENTS: Final = {
    Action.UPDATE_POD_LABEL: _EventPhrases("its labels change", "its labels have changed"),
    Action.UPDATE_POD_SCALE_DOWN: _EventPhrases("its requests are lowered", "its requests were lowered"),
    Action.UPDATE_POD_TOLERATION: _EventPhrases("its tolerations change", "its tolerations have changed"),
    Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED: _EventPhrases(
        "its scheduling gates are removed", "its scheduling gates were removed"
    ),
    Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM: _EventPhrases(
        "its ResourceClaims are created", "its ResourceClaims were created"
    ),
    Action.UPDATE: _EventPhrases("", "it has changed"),
}
_UNSCHEDULED_POD_EVENTS: Final = {
    Action.ADD: _EventPhrases("a pod joins its group", "a pod joined its group"),
    Action.UPDATE: _EventPhrases("", "it has changed"),
}
_EVENTS_BY_RESOURCE: Final[Mapping[Resource, Mapping[Action, _EventPhrases]]] = {
    Resource.NODE: _NODE_EVENTS,
    Resource.ASSIGNED_POD: _ASSIGNED_POD_EVENTS,
    Resource.UNSCHEDULED_POD: _UNSCHEDULED_POD_EVENTS,
    Resource.TARGET_POD: _TARGET_POD_EVENTS,
}


def requeue_event_texts(plugins: Iterable[AnyPlugin]) -> list[str]:
    """Describe the distinct events that the rejecting plugins wait for."""
    interests = (interest for plugin in plugins for interest in plugin.interests())
    return list(dict.fromkeys(text for interest in interests for text in _registered_event_texts(interest)))


def _registered_event_texts(interest: Interest) -> list[str]:
    if interest.resource is Resource.UNSCHEDULED_POD:
        return [_UNSCHEDULED_POD_EVENTS[Action.ADD].present_tense]
    phrases_by_action = _EVENTS_BY_RESOURCE.get(interest.resource)
    if phrases_by_action is None:
        return [f"{_kind_with_article(interest.resource)} is added or changes"]
    return [
        event.present_tense
        for action, event in phrases_by_action.items()
        if event.present_tense and action in interest.actions
    ]


def _kind_with_article(resource: Resource) -> str:
    kind = resource.value.rpartition("/")[2]
    return f"{'an' if kind[0] in 'AEIOU' else 'a'} {kind}"


def retry_clause(events: Sequence[str]) -> str:
    """Return a clause such as `retried when a node is added`."""
    if not events:
        return "retried after a backoff of at most 10 s"
    if len(events) > _MAX_EVENTS + 1:
        return f"retried when {', '.join(events[:_MAX_EVENTS])}, or on {len(events) - _MAX_EVENTS} other events"
    return f"retried when {join_with_or(events)}"


def requeue_cause_text(event: str) -> str:
    """Describe an event by its name in any supported kube-scheduler version. Unknown names pass through."""
    return _past_tense_by_event().get(event, event)


@cache
def _past_tense_by_event() -> Mapping[str, str]:
    # Imported lazily because explain does not need them.
    from kschedctl.control_plane.scheduler.queue.event_factory import ClusterEventFactory
    from kschedctl.control_plane.scheduler.queue.scheduling_queue import (
        BACKOFF_COMPLETE,
        FORCE_ACTIVATE,
        UNSCHEDULABLE_TIMEOUT,
    )

    text_by_event_name = {
        BACKOFF_COMPLETE: "its backoff expired",
        "AssignedPodResize": "its resize was deferred",
        FORCE_ACTIVATE: "its group or a plugin activated it",
        UNSCHEDULABLE_TIMEOUT.name: "the five-minute timeout expired",
    }
    for version_facts in (version.facts for version in SUPPORTED):
        event_factory = ClusterEventFactory(version_facts.target_pod_event, version_facts.unscheduled_pod_event)
        for resource in Resource:
            phrases_by_action = _EVENTS_BY_RESOURCE.get(resource) or _generic_phrases(_kind_with_article(resource))
            text_by_event_name |= {
                event_factory.name(resource, action): event.past_tense for action, event in phrases_by_action.items()
            }
    return text_by_event_name


def _generic_phrases(kind: str) -> Mapping[Action, _EventPhrases]:
    return {
        Action.ADD: _EventPhrases("", f"{kind} was created"),
        Action.UPDATE: _EventPhrases("", f"{kind} has changed"),
        Action.DELETE: _EventPhrases("", f"{kind} was deleted"),
    }
