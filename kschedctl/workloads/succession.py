"""When a replacement pod is created (during or after termination), and whether it is pinned to a node."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final, Protocol, TypeVar

from kschedctl.objects.apps import Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.workloads.job import replaces_ended_only
from kschedctl.workloads.replicated import HASH_LABEL
from kschedctl.workloads.stateful_set import ordinal_of, ordinals_of

T = TypeVar("T", bound=TopLevel)


_Controller = ReplicaSet | StatefulSet | Job | ReplicationController | Deployment

_CONTROLLERS: Final[Mapping[str, type[_Controller]]] = MappingProxyType(
    {kind.__name__: kind for kind in (ReplicaSet, StatefulSet, Job, ReplicationController)}
)


class Find(Protocol):
    """A function that looks up an object."""

    def __call__(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return one object, or None."""


def is_replaced_once_gone(pod: Pod, find: Find) -> bool:
    """Return whether the replacement is created only after the pod has terminated.

    A StatefulSet waits because it reuses the name. A Job waits if its podReplacementPolicy is Failed.
    """
    owner = pod.metadata.controller
    if owner is not None and owner.kind == "Job":
        job = find(Job, owner.name, pod.namespace)
        return job is not None and replaces_ended_only(job)
    if owner is None or owner.kind != "StatefulSet":
        return False
    known = find(StatefulSet, owner.name, pod.namespace)
    return known is None or ordinal_of(pod.name) in ordinals_of(known)


def named_node(pod: Pod, find: Find) -> str:
    """Return the `nodeName` in the controller's template, which pins the replacement, or an empty string."""
    template = template_of(pod, find)
    return "" if template is None else template.node_name


def template_of(pod: Pod, find: Find) -> PodSpec | None:
    """Return the spec in the template of a pod's controller. Return None for a DaemonSet or an unknown owner."""
    owner = pod.metadata.controller
    kind = None if owner is None else _CONTROLLERS.get(owner.kind)
    if owner is None or kind is None:
        return None
    known: _Controller | None = find(kind, owner.name, pod.namespace)
    if known is None and kind is ReplicaSet:
        hashed = pod.metadata.labels.get(HASH_LABEL, "")
        known = find(Deployment, owner.name.removesuffix(f"-{hashed}"), pod.namespace)
    return None if known is None else known.spec.template.spec
