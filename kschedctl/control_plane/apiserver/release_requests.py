"""The requests with which a deploy tool applies and prunes a release.

Their answers do not depend on what the controllers do, so they are asked once and not in every simulation.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast

from msgspec.structs import replace

from kschedctl.control_plane.admission.dry_run import DryRunOutcome, DryRunResults, ObjectName
from kschedctl.control_plane.admission.object_quota import ObjectUsage
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.control import AdmissionControl
from kschedctl.control_plane.apiserver.request import AdmissionRequest, AdmissionResponse, Verb
from kschedctl.control_plane.apiserver.state import AdmissionInputs, KnownCluster
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import record_of
from kschedctl.control_plane.workloads.merge.stored_object import stored_object
from kschedctl.control_plane.workloads.release import Release, ignored_hooks
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import Job
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.operators.embedded_template import embedded_template_path, running_pods
from kschedctl.sources.parsing.provenance import SkippedObject

if TYPE_CHECKING:
    from kschedctl.control_plane.apiserver.apply_method import ApplyMethods

T = TypeVar("T", bound=TopLevel)

_CLUSTER_KINDS: Final = re.compile(r"Cluster.*|.*(Class|WebhookConfiguration)|CustomResourceDefinition|APIService")


class ReleaseAdmission:
    """Sends a release to admission.

    Args:
        inputs: The cluster and the release.
        recreated: The manifests whose live objects are deleted first.
        updates_pods: Whether a Pod manifest updates the pod of its name. `explain` takes it for a new one.
    """

    def __init__(
        self, inputs: AdmissionInputs, recreated: Iterable[TopLevel] = (), *, updates_pods: bool = True
    ) -> None:
        self._inputs = inputs
        self._manifests = inputs.release
        self._recreated = set(map(key_of, recreated))
        self._updates_pods = updates_pods
        self._ignored_ids = ignored_hooks(self._manifests.objects, inputs.cluster.objects)
        self._release = Release(self._manifests.objects, inputs.cluster.objects)
        self._usage_in = cache(self._initial_usage)

    def objections(
        self, generated: Iterable[TopLevel] = (), pruned: Sequence[TopLevel] = (), prepared: Sequence[TopLevel] = ()
    ) -> list[AdmissionResponse]:
        """Return the answers that have violations.

        Args:
            generated: What controllers create for single pods. No simulation charges it to the quotas.
            pruned: The manifests that only the base revision has.
            prepared: The objects of the cluster that are changed ahead of the release.
        """
        applied = [obj for obj in self._manifests.objects if id(obj) not in self._ignored_ids and type(obj) is not Pod]
        objects = self._inputs.cluster.store.updated([*prepared, *map(self._as_stored, applied)], [])
        control = AdmissionControl.of(self._inputs, objects.all)
        requests = [*self._writes(), *self._expansions(), *self._other_writes(), *self._deletions(pruned)]
        requests += self._creations(generated, objects)
        return [response for response in map(control.admit, requests) if response.request.violations]

    @cached_property
    def _methods(self) -> ApplyMethods:
        from kschedctl.control_plane.apiserver.apply_method import (
            ApplyMethods,  # only a question with manifests needs it
        )

        return ApplyMethods(self._manifests, self._release)

    def _as_stored(self, manifest: TopLevel) -> TopLevel:
        return stored_object(manifest, self._live(manifest))

    def _writes(self) -> Iterator[AdmissionRequest]:
        documents = self._manifests.documents_by_id()
        dry_run = self._manifests.dry_run or DryRunResults()
        seen_specs = set()
        for obj in self._manifests.objects:
            if id(obj) in self._ignored_ids or embedded_template_path(obj) is not None:
                continue
            document = documents.get(id(obj))
            live = self._live(obj)
            if type(obj) is Pod and live is None:
                # The input reader shares equal specs. Each pod meets the plugins when it is created.
                if (spec_id := id((document or {}).get("spec"))) in seen_specs:
                    continue
                seen_specs.add(spec_id)
            if live is not None and self._release.recreates(obj):
                yield AdmissionRequest.deletion(live)
                live = None
            outcome = dry_run.outcome(obj)
            yield AdmissionRequest.write(
                obj,
                live,
                document=document,
                is_answered=outcome.is_decisive,
                may_recreate=self._release.may_recreate(obj),
                usage=None if outcome is DryRunOutcome.REJECTED else self._usage_in,
                method=self._methods.of_object(obj),
            )

    def _expansions(self) -> Iterator[AdmissionRequest]:
        """Yield the requests with which operators grow their PVCs."""
        for obj in self._manifests.objects:
            for name, (size, path) in running.grown_claims.items() if (running := running_pods(obj)) else ():
                if live := self._inputs.cluster.store.find(PersistentVolumeClaim, name, obj.namespace):
                    spec = replace(live.spec, resources=replace(live.spec.resources, requests={"storage": size}))
                    place = self._manifests.locate_field(key_of(obj), path)
                    yield AdmissionRequest.write(
                        replace(live, spec=spec), live, sender="operator", place=place, usage=self._usage_in
                    )

    def _other_writes(self) -> Iterator[AdmissionRequest]:
        """Yield the manifests of the kinds that are not simulated. The input cannot show whether they exist."""
        manifests = self._manifests
        answers = (manifests.dry_run or DryRunResults()).manifests
        secrets = (skipped.data for skipped in manifests.skipped_objects if skipped.kind == "Secret")
        for source in manifests.raw_input.documents if manifests.raw_input else ():
            objects = [manifests.objects[index] for index in source.object_indexes]
            if objects and all(embedded_template_path(obj) is None for obj in objects):  # an operator adds PVCs too
                continue
            document = {**source.data, **next(secrets, {})} if source.data["kind"] == "Secret" else source.data
            key = self._key_of(document)
            answer = answers.get(ObjectName(*key))
            is_answered = answer is not None and answer.outcome.is_decisive
            yield AdmissionRequest(
                Verb.CREATE,
                key,
                document=document,
                place=source.place,
                is_answered=is_answered,
                method=self._methods.of_document(document),
            )

    def _deletions(self, pruned: Sequence[TopLevel]) -> Iterator[AdmissionRequest]:
        manifests = self._manifests
        kept = {self._key_of(_document_of(obj)) for obj in manifests.skipped_objects if manifests.base_objects}
        removed = [obj for obj in manifests.base_objects or () if self._key_of(_document_of(obj)) not in kept]
        if not (pruned or removed):
            return
        records = list(map(record_of, removed))
        documents = {id(record): _document_of(obj) for record, obj in zip(records, removed, strict=True)}
        for step in Release(manifests.objects, self._inputs.cluster.objects, [*pruned, *records]).steps:
            for obj in step.pruned:
                if (document := documents.get(id(obj))) is not None:
                    yield AdmissionRequest(Verb.DELETE, self._key_of(document), document=document)
                elif (live := self._live(obj)) is not None:
                    yield AdmissionRequest.deletion(live)

    def _creations(self, generated: Iterable[TopLevel], objects: ObjectStore) -> Iterator[AdmissionRequest]:
        for obj in generated:
            if not isinstance(obj, PersistentVolumeClaim | Job):
                continue
            if objects.find(type(obj), obj.name, obj.namespace) is not None:
                owner = obj.metadata.controller
                if owner is None or owner.kind != "Pod":
                    continue
                # The PVC of an ephemeral volume is deleted with the pod that the new one replaces.
                self._usage_in(obj.namespace).put(type(obj), obj.name, None)
            yield AdmissionRequest.write(obj, sender="controller", usage=self._usage_in)

    def _key_of(self, document: Mapping[str, Any]) -> WorkloadKey:
        metadata = Field("", document)["metadata"]
        namespace = metadata["namespace"].text or self._manifests.namespace
        kind = document["kind"]
        return WorkloadKey(kind, "" if _CLUSTER_KINDS.fullmatch(kind) else namespace, metadata["name"].text)

    def _live(self, manifest: T) -> T | None:
        if self._recreated and key_of(manifest) in self._recreated:
            return None
        if type(manifest) is Pod:
            pods = self._inputs.cluster.cached(_bare_pods) if self._updates_pods else {}
            return cast("T | None", pods.get(object_key(manifest)))
        return self._inputs.cluster.store.all(type(manifest)).get(object_key(manifest))

    def _initial_usage(self, namespace: str) -> ObjectUsage:
        objects = self._inputs.cluster.cached(_objects_by_namespace).get(namespace, ())
        usage = ObjectUsage(objects)
        for obj in objects if self._recreated else ():
            if key_of(obj) in self._recreated:
                usage.put(type(obj), obj.name, None)
        return usage


def _objects_by_namespace(cluster: KnownCluster) -> dict[str, list[TopLevel]]:
    return group_pairs((obj.namespace, obj) for obj in cluster.store)


def _document_of(obj: SkippedObject) -> dict[str, Any]:
    return {**obj.data, "apiVersion": obj.api_version, "kind": obj.kind}


def _bare_pods(cluster: KnownCluster) -> dict[tuple[str, str], Pod]:
    pods = (obj for obj in cluster.objects if type(obj) is Pod and not obj.metadata.owner_references)
    return {object_key(pod): pod for pod in pods if not pod.is_terminating}
