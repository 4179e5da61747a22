"""Resolve an object's name in any spelling that kubectl accepts or that a report prints."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES
from kschedctl.errors import UsageError
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names

_MAX_CANDIDATES = 10


class ResolvedReference(Struct, frozen=True):
    """A fully qualified reference. `kind` is any name that kubectl accepts for the type."""

    namespace: str
    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.kind}/{self.name}"

    @classmethod
    def of(cls, api_object: TopLevel) -> ResolvedReference:
        """Return the reference to an object."""
        return cls(api_object.namespace, KIND_BY_TYPE[type(api_object)].kind.lower(), api_object.name)


def match_reference(
    reference_text: str,
    namespace: str,
    all_objects: Callable[[], Iterable[TopLevel]],
    *,
    prefers_pending: bool = False,
) -> ResolvedReference | None:
    """Resolve `POD`, `NAMESPACE/POD`, `[NAMESPACE/]TYPE/NAME` or `TYPE/NAMESPACE/NAME`.

    A namespace can be named like a type (`jobs/report`). The type wins unless only the pod exists. A custom
    resource stands for the workload that it controls. With `prefers_pending`, one that controls pods directly
    stands for its pending pod.

    Returns:
        None if the reference has no supported type and matches nothing. Otherwise the object may not exist.

    Raises:
        UsageError: A custom resource controls several workloads.
    """
    *prefixes, name = reference_text.split("/", 2)
    if len(prefixes) == 2:
        if find_kind(prefixes[1]) is None and find_kind(prefixes[0]) is not None and prefixes[1].islower():
            prefixes.reverse()
        namespace = prefixes.pop(0)
        if find_kind(prefixes[0]) is not None:
            return ResolvedReference(namespace, prefixes[0], name)
    objects = list(all_objects())
    kind = find_kind(prefixes[0]) if prefixes else None
    existing = {(type(api_object), api_object.namespace) for api_object in objects if api_object.name == name}
    pod_namespace = prefixes[0] if prefixes else namespace
    is_pod = (Pod, pod_namespace) in existing
    if kind is not None and (not is_pod or (kind.type, namespace if kind.namespaced else "") in existing):
        return ResolvedReference(namespace, prefixes[0], name)
    if is_pod:
        return ResolvedReference(pod_namespace, "pod", name)
    if not prefixes:
        return None
    return _controlled_by(ResolvedReference(namespace, prefixes[0], name), objects, prefers_pending=prefers_pending)


def _controlled_by(
    owner: ResolvedReference, objects: Sequence[TopLevel], *, prefers_pending: bool
) -> ResolvedReference | None:
    owner_key = (owner.kind.lower().partition(".")[0], owner.name)
    controlled = [
        obj
        for obj in objects
        if obj.namespace == owner.namespace
        and isinstance(obj, (Pod, *WORKLOAD_TYPES))
        and (controller := obj.metadata.controller) is not None
        and (controller.kind.lower(), controller.name) == owner_key
    ]
    workloads = [obj for obj in controlled if not isinstance(obj, Pod)]
    # An Argo Rollout keeps the empty ReplicaSets of its old revisions.
    active = [
        workload for workload in workloads if not isinstance(workload, ReplicaSet) or workload.spec.replicas != 0
    ]
    pending = [obj for obj in controlled if prefers_pending and isinstance(obj, Pod) and not obj.spec.node_name]
    references = [ResolvedReference.of(obj) for obj in active or workloads or pending or controlled]
    if len(references) > 1:
        noun = "workloads" if workloads else "pending pods" if pending else "pods"
        raise UsageError(
            f"{owner.kind}/{owner.name} controls {len(references)} {noun}",
            hint=f"Name one of them: {format_names(sorted(map(str, references)), _MAX_CANDIDATES)}.",
        )
    return references[0] if references else None
