"""Compare the manifests that update an object in place with that object."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.admission.rejection import FieldProblem
from kschedctl.admission.update_validation import update_problems
from kschedctl.admission.validation.field import Field
from kschedctl.admission.validation.value_types import validate_value_types, without_unknown_fields
from kschedctl.findings.subjects import AppliedObjects
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.kinds import object_key
from kschedctl.objects.kueue import LocalQueue
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.template_digest import compute_digest
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.workloads import Ownership, WorkloadKey, workload_key
from kschedctl.workloads.queued_jobs import UNMANAGED_NAMESPACES, with_kueue_fields
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.replica_sets import is_same_template

_QUEUED_KINDS: Final = (Job, Deployment, StatefulSet)


class LiveUpdates:
    """The cluster's objects that are not deleted first, and the changes to them that are refused."""

    def __init__(self, applied_objects: AppliedObjects) -> None:
        cluster = applied_objects.cluster
        deleted = {(type(obj), object_key(obj)) for obj in applied_objects.recreated}
        self._objects = cluster.objects
        if deleted:
            self._objects = [obj for obj in cluster.objects if (type(obj), object_key(obj)) not in deleted]
        self.store = ObjectStore(obj for obj in self._objects if type(obj) is not Pod)
        self.is_old_snapshot = CoreEvent in cluster.unstored  # before 0.4.0
        self._gates = cluster.session.admission.context.gates
        self._applies_pods = applied_objects.candidates is None  # a question about a pod takes it for a new one

    def find(self, applied: TopLevel) -> TopLevel | None:
        """Return the object that a manifest updates."""
        if isinstance(applied, Pod):
            return self._bare_pods.get(object_key(applied)) if self._applies_pods else None
        return self.store.all(type(applied)).get(object_key(applied))

    def problems(self, live: TopLevel, applied: TopLevel, document: Mapping[str, Any]) -> Iterator[FieldProblem]:
        """Yield the changes that the API server or Kueue refuses."""
        is_complete = bool(live.metadata.uid) and not self.is_old_snapshot  # and so not written by hand
        yield from update_problems(live, applied, self._gates, is_complete=is_complete, document=document)
        if isinstance(live, Job) and isinstance(applied, Job) and _changes_job_template(live, applied, document):
            yield FieldProblem("spec.template", "Invalid value: field is immutable", "Give the Job a new name")
        if isinstance(live, _QUEUED_KINDS) and isinstance(applied, _QUEUED_KINDS) and self._has_kueue(live):
            from kschedctl.kueue.webhooks import webhook_problems

            yield from webhook_problems(live, applied, has_ready_pod=workload_key(live) in self._ready_workloads)

    def _has_kueue(self, live: TopLevel) -> bool:
        return self.store.has_any(LocalQueue) and live.namespace not in UNMANAGED_NAMESPACES

    @cached_property
    def _bare_pods(self) -> dict[tuple[str, str], Pod]:
        pods = (obj for obj in self._objects if type(obj) is Pod and not obj.metadata.owner_references)
        return {object_key(pod): pod for pod in pods if not pod.is_terminating}

    @cached_property
    def _ready_workloads(self) -> set[WorkloadKey]:
        ownership = Ownership(self._objects)
        pods = (obj for obj in self._objects if type(obj) is Pod and obj.spec.node_name and is_ready(obj))
        return {key for pod in pods for key in ownership.owner_chain(pod)}


def _changes_job_template(live_job: Job, applied_job: Job, document: Mapping[str, Any]) -> bool:
    """Return whether a Job's template changes in a way that is forbidden. A suspended Job allows some changes."""
    live, applied = live_job.spec.template, with_kueue_fields(applied_job, live_job).spec.template
    if live_job.spec.suspend:
        return [each.image for each in live.spec.containers] != [each.image for each in applied.spec.containers]
    stored = Field("", without_unknown_fields(document)).at("spec.template").mapping
    if stored and not any(validate_value_types(document)) and compute_digest(stored) == live.kschedctl_digest:
        applied = replace(applied, kschedctl_digest=live.kschedctl_digest)  # the server dropped the other fields
    labels = {**live.metadata.labels, **applied.metadata.labels}
    return not is_same_template(replace(applied, metadata=replace(live.metadata, labels=labels)), live)
