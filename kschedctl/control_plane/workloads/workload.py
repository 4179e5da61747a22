"""Workload kinds, their identifiers, and their replica counts."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple
from uuid import NAMESPACE_URL, uuid5

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.kinds import KIND_BY_TYPE, is_upstream_group, object_key
from kschedctl.objects.meta import OwnerReference, TopLevel
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec
from kschedctl.objects.reporting.report_object import NamedObject, Setting

Workload = Deployment | ReplicaSet | StatefulSet | DaemonSet | Job | CronJob | ReplicationController
ReplicatedWorkload = Deployment | ReplicaSet | StatefulSet | ReplicationController
"""The kinds that have `spec.replicas`."""
WORKLOAD_TYPES = (Deployment, ReplicaSet, StatefulSet, DaemonSet, Job, CronJob, ReplicationController)


class WorkloadKey(NamedTuple):
    """Identity of a workload, or of a pod that has no controller."""

    kind: str
    namespace: str
    name: str

    @property
    def full_name(self) -> str:
        """`namespace/name`, as sentences name it."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    def __str__(self) -> str:
        """Format as `Kind/name`, prefixed with the namespace unless it is `default` or empty."""
        kind_and_name = f"{self.kind}/{self.name}"
        return kind_and_name if self.namespace in ("default", "") else f"{self.namespace}/{kind_and_name}"

    @classmethod
    def parse(cls, title: str) -> WorkloadKey:
        """Convert the `[NAMESPACE/]KIND/NAME` that `str` returns."""
        namespace, kind, name = ["", "", *title.split("/", 2)][-3:]
        return cls(kind, namespace or "default", name)

    @property
    def in_words(self) -> str:
        """Its name in a sentence, such as `Deployment shop/web`."""
        return f"{self.kind} {self.full_name}"


class Expansion(Struct, frozen=True):
    """The objects that a workload's controller would create.

    Attributes:
        pods: The pods, in creation order.
        others: Supporting PVCs, ReplicaSets and Jobs.
        counted: The number of further identical pods that were counted but not generated.
    """

    pods: tuple[Pod, ...] = ()
    others: tuple[TopLevel, ...] = field(default=())
    counted: int = 0


def workload_key(obj: TopLevel) -> WorkloadKey:
    """Return the identity of an object as a workload."""
    return WorkloadKey(KIND_BY_TYPE[type(obj)].kind, obj.metadata.namespace or "default", obj.metadata.name)


def user_facing_key(obj: TopLevel) -> WorkloadKey:
    """Return the key to show to users: that of the controlling custom resource, if any, or the object's."""
    owner = obj.metadata.controller
    if owner is None or is_upstream_group(owner.api_version):
        return workload_key(obj)
    return WorkloadKey(owner.kind, obj.namespace, owner.name)


def object_uid(obj: TopLevel) -> str:
    """Return an object's UID, derived from its kind, namespace and name if it has none."""
    return obj.metadata.uid or _derived_uid("/".join(workload_key(obj)))


@lru_cache(maxsize=1_024)  # every replica asks for its owner's UID
def _derived_uid(key: str) -> str:
    return str(uuid5(NAMESPACE_URL, key))


def controller_references(obj: TopLevel) -> tuple[OwnerReference, ...]:
    """Return the owner references for an object that `obj` controls."""
    kind = KIND_BY_TYPE[type(obj)]
    owner = OwnerReference(kind.api_versions[0], kind.kind, obj.name, object_uid(obj), controller=True)
    return (owner,)


def replica_count(workload: Workload) -> int | None:
    """Return `spec.replicas`, a Job's `spec.parallelism`, or None for kinds that have neither."""
    match workload:
        case Deployment() | ReplicaSet() | StatefulSet() | ReplicationController():
            return 1 if workload.spec.replicas is None else workload.spec.replicas
        case Job():
            return 1 if workload.spec.parallelism is None else workload.spec.parallelism
        case _:
            return None


def pod_template(workload: Workload) -> PodTemplateSpec:
    """Return a workload's pod template."""
    return (workload.spec.job_template.spec if isinstance(workload, CronJob) else workload.spec).template


def with_template(workload: Workload, template: PodTemplateSpec) -> Workload:
    """Return a workload with another pod template."""
    if not isinstance(workload, CronJob):
        return replace(workload, spec=replace(workload.spec, template=template))
    job = workload.spec.job_template
    job = replace(job, spec=replace(job.spec, template=template))
    return replace(workload, spec=replace(workload.spec, job_template=job))


def groups_named_by(obj: TopLevel) -> Iterator[tuple[str, str]]:
    """Yield the namespace and name of the group that a pod or a workload's template refers to."""
    match obj:
        case Pod():
            spec: PodSpec | None = obj.spec
        case CronJob():
            spec = obj.spec.job_template.spec.template.spec
        case Deployment() | StatefulSet() | DaemonSet() | ReplicaSet() | ReplicationController() | Job():
            spec = obj.spec.template.spec if obj.spec.template is not None else None
        case _:
            spec = None
    if spec is not None and spec.scheduling_group is not None:
        yield obj.namespace, spec.scheduling_group.pod_group_name


def key_of(obj: TopLevel) -> WorkloadKey:
    """Identify any object. The namespace is empty if it is cluster-scoped."""
    return WorkloadKey(KIND_BY_TYPE[type(obj)].kind, *object_key(obj))


def is_status_outdated(workload: TopLevel) -> bool:
    """Return whether the controller has not yet seen the workload's latest spec."""
    return 0 < getattr(getattr(workload, "status", None), "observed_generation", 0) < workload.metadata.generation


def setting_of(key: WorkloadKey, *path: str | int) -> Setting:
    """Name a field of an object."""
    owner = NamedObject(kind=key.kind, namespace=key.namespace or None, name=key.name)
    return Setting(object=owner, path=pointer(*path))


def is_scaled_to_zero(workload: Workload | None) -> bool:
    """Return whether a workload wants no replicas."""
    return isinstance(workload, Deployment | StatefulSet) and replica_count(workload) == 0


def uses_on_delete_strategy(workload: StatefulSet | DaemonSet) -> bool:
    """Return whether the update strategy is OnDelete."""
    strategy = workload.spec.update_strategy
    return strategy is not None and strategy.type == "OnDelete"
