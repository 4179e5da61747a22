"""The quota usage of the objects that a new pod needs: its PVCs, and its Deployment's ReplicaSet or CronJob's Job."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.object_quota import ObjectUsage
from kschedctl.control_plane.admission.quota import QuotaShortage
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.apps import Job, ReplicaSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import Quantity
from kschedctl.objects.storage import PersistentVolumeClaim

_INTERMEDIATE_KINDS: Mapping[str, tuple[type[TopLevel], str]] = {
    "ReplicaSet": (ReplicaSet, "Deployment"),
    "Job": (Job, "CronJob"),
}
"""The owners of pods that another controller creates, with that controller's kind."""


class ObjectRejection(Struct, frozen=True):
    """What a pod waits for because the API server rejects an object that it needs."""

    text: str
    name: str = ""
    """The name of the ResourceQuota."""


class NewObjectAdmitter:
    """Counts each new object when the first pod needs it. Forks undo its changes.

    Attributes:
        loaded: The objects that the API server has already accepted.
    """

    def __init__(self, cluster: ClusterState, loaded: ObjectStore) -> None:
        self._cluster = cluster
        self.loaded = loaded
        self._usage_by_namespace: dict[str, ObjectUsage] = {}

    def admit(self, pod: AdmittedPod, quotas: Sequence[ResourceQuota]) -> ObjectRejection | None:
        """Count all the new objects that a pod needs, or none if one is rejected."""
        if not quotas:
            return None
        object_usage = self._usage_in(pod.namespace)
        required = filter(None, self._required_objects(pod))
        new_objects = {id(obj): obj for obj in required if object_usage.get(type(obj), obj.name) is None}
        if (rejection := self.rejection(pod.namespace, list(new_objects.values()), quotas)) is None:
            for obj in new_objects.values():
                self._record_usage(object_usage, type(obj), obj.name, obj)
        return rejection

    def rejection(
        self, namespace: str, objects: Sequence[TopLevel], quotas: Sequence[ResourceQuota]
    ) -> ObjectRejection | None:
        """Return why the API server rejects one of some new objects, without counting them."""
        for quota in quotas if objects else ():
            if quota_message := self._usage_in(namespace).exceeded_quota_message([quota], objects):
                return ObjectRejection(quota_message, quota.name)
        return None

    def shortages(self, quota: ResourceQuota, pods: Iterable[AdmittedPod]) -> list[QuotaShortage]:
        """Return the limits of a quota that are too low for the new objects that some pods need."""
        objects = {id(obj): obj for pod in pods for obj in self._required_objects(pod) if obj}
        return self._usage_in(quota.namespace).shortages(quota, objects.values())

    def used(self, quota: ResourceQuota, name: str) -> Quantity:
        """Return how much the objects other than pods use of one entry of a quota."""
        return self._usage_in(quota.namespace).used(quota, name)

    def release(self, pod: Pod) -> None:
        """Stop counting the ephemeral volumes of a pod that is gone."""
        for volume in pod.spec.volumes:
            if volume.ephemeral is not None:
                claim_name = f"{pod.name}-{volume.name}"
                self._record_usage(self._usage_in(pod.namespace), PersistentVolumeClaim, claim_name, None)

    def _record_usage(self, usage: ObjectUsage, kind: type[TopLevel], name: str, obj: TopLevel | None) -> None:
        self._cluster.journal.record(partial(usage.put, kind, name, usage.get(kind, name)), visible_to_plugins=False)
        usage.put(kind, name, obj)

    def _required_objects(self, pod: AdmittedPod) -> Iterator[TopLevel | None]:
        find_object = self._cluster.objects.find
        owner = pod.metadata.controller
        if owner is not None and owner.kind in _INTERMEDIATE_KINDS:
            intermediate_type, creator_kind = _INTERMEDIATE_KINDS[owner.kind]
            workload = find_object(intermediate_type, owner.name, pod.namespace)
            if workload and (creator := workload.metadata.controller) and creator.kind == creator_kind:
                yield workload
        for volume in pod.spec.volumes:
            if volume.persistent_volume_claim is not None:
                yield find_object(PersistentVolumeClaim, volume.persistent_volume_claim.claim_name, pod.namespace)
            elif volume.ephemeral is not None:
                yield find_object(PersistentVolumeClaim, f"{pod.name}-{volume.name}", pod.namespace)

    def _usage_in(self, namespace: str) -> ObjectUsage:
        if namespace not in self._usage_by_namespace:
            self._usage_by_namespace[namespace] = ObjectUsage(self._objects_by_namespace.get(namespace, ()))
        return self._usage_by_namespace[namespace]

    @cached_property
    def _objects_by_namespace(self) -> dict[str, list[TopLevel]]:
        kinds = (PersistentVolumeClaim, ReplicaSet, Job)
        return group_pairs((obj.namespace, obj) for kind in kinds for obj in self.loaded.all(kind).values())
