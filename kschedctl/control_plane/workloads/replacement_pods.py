"""When a replacement pod is created (during or after termination), and whether it is pinned to a node."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final, Protocol, TypeVar

from kschedctl.control_plane.workloads.job import replaces_only_failed_pods
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, pod_ordinal
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec

T = TypeVar("T", bound=TopLevel)


_Controller = ReplicaSet | StatefulSet | Job | ReplicationController | Deployment | DaemonSet

_CONTROLLERS: Final[Mapping[str, type[_Controller]]] = MappingProxyType(
    {kind.__name__: kind for kind in (ReplicaSet, StatefulSet, Job, ReplicationController, DaemonSet)}
)


class ObjectLookup(Protocol):
    """A function that looks up an object."""

    def __call__(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return one object, or None."""


def is_replaced_after_termination(pod: Pod, find_object: ObjectLookup) -> bool:
    """Return whether the replacement is created only after the pod has terminated.

    A StatefulSet waits because it reuses the name. A Job waits if its podReplacementPolicy is Failed.
    """
    owner = pod.metadata.controller
    if owner is not None and owner.kind == "Job":
        job = find_object(Job, owner.name, pod.namespace)
        return job is not None and replaces_only_failed_pods(job)
    if owner is None or owner.kind != "StatefulSet":
        return False
    stateful_set = find_object(StatefulSet, owner.name, pod.namespace)
    return stateful_set is None or pod_ordinal(pod.name) in desired_ordinals(stateful_set)


def is_surplus_replica(pod: Pod, find_object: ObjectLookup) -> bool:
    """Return whether a pod is outside the ordinals of its StatefulSet, which therefore never creates it again."""
    owner = pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or (ordinal := pod_ordinal(pod.name)) < 0:
        return False
    stateful_set = find_object(StatefulSet, owner.name, pod.namespace)
    if stateful_set is None or stateful_set.spec.replicas is None:  # a handwritten one may omit its size
        return False
    return ordinal not in desired_ordinals(stateful_set)


def template_node_name(pod: Pod, find_object: ObjectLookup) -> str:
    """Return the `nodeName` in the controller's template, which pins the replacement, or an empty string."""
    template = controller_template_spec(pod, find_object)
    return "" if template is None else template.node_name


def controller_template_spec(pod: Pod, find_object: ObjectLookup) -> PodSpec | None:
    """Return the spec in the template of a pod's controller. Return None for an unknown owner."""
    owner = pod.metadata.controller
    kind = None if owner is None else _CONTROLLERS.get(owner.kind)
    if owner is None or kind is None:
        return None
    controller: _Controller | None = find_object(kind, owner.name, pod.namespace)
    if controller is None and kind is ReplicaSet:
        pod_hash = pod.metadata.labels.get(HASH_LABEL, "")
        controller = find_object(Deployment, owner.name.removesuffix(f"-{pod_hash}"), pod.namespace)
    return None if controller is None else controller.spec.template.spec
