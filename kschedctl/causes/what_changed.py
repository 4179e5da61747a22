"""Collect what may have changed about a blocked workload.

The input usually holds a state that worked: the base revision, the live object, the running revision, or running pods
on nodes that no longer suit them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from itertools import chain, islice
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from kschedctl.causes.comparisons.running_pods import compare_running_pods
from kschedctl.causes.differences import undone_differences
from kschedctl.causes.mismatch_edits import MismatchEdits
from kschedctl.causes.near_misses import Vocabulary, near_misses
from kschedctl.causes.spellings import Spellings
from kschedctl.causes.suspect import WITNESSES, Suspect, SuspectField, Tokens, value_text
from kschedctl.causes.witnessed_changes import NodeChanges, object_suspects
from kschedctl.causes.witnesses import Witnesses
from kschedctl.objects.apps import ReplicaSet, StatefulSet
from kschedctl.objects.core import Namespace, RuntimeClass
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.json_patch import add_op, apply_patch, pointer, remove_op, split_pointer, to_document, value_at
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.mismatch import REPLICAS, Distance, Mismatch
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.report_object import Setting
from kschedctl.objects.security_fields import security_template
from kschedctl.objects.similar_names import closest_name, is_similar
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import VERSION_LABELS
from kschedctl.scheduler.volumes.claims import claim_class_name, volume_class_name
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.whatif.changes.changes import Change, TaintNodes
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet, names_of
from kschedctl.workloads.pod_template import template_path
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.stateful_set import REVISION_LABEL
from kschedctl.workloads.workload import pod_template

T = TypeVar("T", bound=TopLevel)

_SET_BY_OTHERS: Final = ("nodeName", "hostname", "subdomain", "priority", "preemptionPolicy", "overhead", "volumes")
"""What controllers and admission put in the spec of a pod, whatever its template says."""
_PUBLISHED_BY_DRIVERS: Final = (CsiStorageCapacity, ResourceSlice)
_MAX_REFERENCES: Final = 20


class WhatChanged:
    """Finds suspects in a cluster, a `release` for it, and the `base` revision of that release.

    `restorations` undo what has blocked each workload since an earlier snapshot, and `mismatches` are the
    comparisons that each fails.
    """

    def __init__(
        self,
        session: Session,
        cluster: Store,
        release: ManifestSet,
        base: ManifestSet | None,
        restorations: Mapping[WorkloadKey, Sequence[Suspect]],
        mismatches: Mapping[WorkloadKey, Sequence[Mismatch]],
    ) -> None:
        self._mismatches = mismatches
        self._since = restorations
        self._cluster = cluster
        self._release = release
        self._vocabulary = Vocabulary(session, (*release.objects, *names_of(release.skipped_objects)))
        self._node_changes = NodeChanges(Witnesses.of(session, with_handwritten=True))
        self._manifests = {_key(obj): obj for obj in release.objects}
        self._base = {_key(obj): obj for obj in base.objects} if base else {}
        self._edits = MismatchEdits(
            cluster, cache(self.document), self._vocabulary, Spellings(cluster, release.objects)
        )
        self._suspects: dict[WorkloadKey, list[Suspect]] = {}
        self._typos: dict[WorkloadKey, set[str]] = {}

    def suspects(self, key: WorkloadKey, *, with_images: bool = False) -> list[Suspect]:
        """Return the suspects for a workload, the likeliest first. Only a policy can object to an image."""
        if key not in self._suspects:
            obj = self._manifests.get(key) or self._cluster.ownership.workload(key)
            own = self._own_suspects(key, obj) if obj is not None and embedded_template_path(obj) is None else []
            others = (suspect for suspect in self._changes_to_others if suspect.evidence[0].owner != key)
            unique: dict[object, Suspect] = {}
            for suspect in (*own, *others):
                if not _is_version_of_job(suspect.evidence[0]):
                    unique.setdefault(_effect(suspect), suspect)
            self._suspects[key] = sorted(unique.values(), key=_rank)
        unproven = (
            suspect
            for suspect in self._suspects[key]
            if with_images or not suspect.evidence[0].path.endswith("/image")
        )
        return [*self.proven(key), *unproven]

    def proven(self, key: WorkloadKey) -> list[Suspect]:
        """Return the suspects that the comparison with an earlier snapshot has singled out.

        Running pods can show that one of them is a slip, although its form looks meant.
        """
        slips = {_field(suspect) for suspect in self._suspects.get(key, ()) if not suspect.looks_meant}
        return [
            replace(suspect, is_difference=False, looks_meant=suspect.looks_meant and _field(suspect) not in slips)
            for suspect in self._since.get(key, ())
        ]

    def copies_typo(self, key: WorkloadKey, changes: Iterable[Change], evidence: Iterable[SuspectField]) -> bool:
        """Return whether some changes write a name that is misspelled where the cluster has it."""
        if key not in self._typos:
            self._typos[key] = set(self._edits.typos(self._mismatches.get(key, ())))
        patches = (change.operations for change in changes if isinstance(change, JsonPatch))
        written = (operation for patch in patches for operation in patch if operation["op"] != "remove")
        names = (name for op in written for name in _strings([op.get("value"), split_pointer(op["path"])[-1]]))
        guesses = (field for field in evidence if not field.source and field.owner.kind != "Node")
        return not self._typos[key].isdisjoint(names) or any(
            is_similar(field.before, field.now)
            and self._edits.spellings.is_misspelled(field.before, field.now, in_doubt=True)
            for field in guesses
        )

    def has_new_taint(self, key: WorkloadKey) -> bool:
        """Return whether the nodes of a workload were tainted after its pods were scheduled, and for no other pod."""
        return any(
            isinstance(change, TaintNodes)
            for suspect in self.suspects(key)
            for edit in suspect.edits
            for change in edit.changes
        )

    def removals(self, key: WorkloadKey, settings: Iterable[Setting]) -> Iterator[Suspect]:
        """Yield the removal of each refused field of a security context, of which a snapshot has no earlier value."""
        for setting in settings:
            path = (*template_path(key.kind), *split_pointer(setting.path))
            value = value_at(self.document(key), pointer(*path))
            # Without its privileges, such a container is sure to fail.
            is_optional = "securityContext" in path and path[-1] != "privileged"
            if value is not None and (is_optional or self._is_new_host_access(key, path)):
                label = ".".join(map(str, path[path.index("securityContext") if is_optional else -1 :]))
                evidence = SuspectField(key, pointer(*path), label, value_text(value))
                yield Suspect(f"Remove {label}: {evidence.now}", (evidence,), (remove_op(*path),), looks_meant=True)

    def _is_new_host_access(self, key: WorkloadKey, path: Tokens) -> bool:
        live = self._cluster.ownership.workload(key)
        template = security_template(pod_template(live)) if live and path[-1] in ("hostIPC", "hostPID") else None
        return template is not None and not template["spec"].get(path[-1])

    def misspelled_labels(self, key: WorkloadKey, settings: Iterable[Setting]) -> Iterator[Suspect]:
        """Yield the correction of each pod label whose key is nearly one that a policy reads."""
        path = (*template_path(key.kind), "metadata", "labels")
        labels = value_at(self.document(key), pointer(*path)) or {}
        for name in (split_pointer(setting.path)[-1] for setting in settings if "/labels/" in setting.path):
            if name not in labels and (typo := closest_name(name, labels)):
                evidence = SuspectField(key, pointer(*path, typo), "label", typo, name)
                operations = (remove_op(*path, typo), add_op(labels[typo], *path, name))
                note = "anything that selects the old key no longer matches"
                yield Suspect(f'Change the label key "{typo}" to "{name}"', (evidence,), operations, note=note)

    def label_changes(self, key: WorkloadKey) -> list[Suspect]:
        """Return the edits that restore the labels of a workload itself, which only a policy can object to."""
        old = self._base.get(key) or self._cluster.ownership.workload(key)
        if old is None or (new := self._manifests.get(key)) is None:
            return []
        before, now = ({"metadata": {"labels": obj.metadata.labels}} for obj in (old, new))
        source = "the base revision" if key in self._base else "the cluster"
        return undone_differences(key, before, now, source, self._vocabulary.has, self.document(key))

    def document(self, key: WorkloadKey) -> Any:
        """Return the document that a patch of an object applies to."""
        obj = self._manifests.get(key) or self._cluster.ownership.workload(key)
        if obj is None and (kind := find_kind(key.kind)):
            obj = self._cluster.find(kind.type, key.name, key.namespace)
        return obj and (self._written.get(id(obj)) or to_document(obj))

    @cached_property
    def _written(self) -> Mapping[int, Any]:
        return self._release.documents_by_id()

    def _own_suspects(self, key: WorkloadKey, obj: TopLevel) -> list[Suspect]:
        if not isinstance(obj, (Pod, *WORKLOAD_TYPES)):
            return []
        spec = obj.spec if isinstance(obj, Pod) else pod_template(obj).spec
        differences = [
            suspect for old, source in self._versions(key, obj) for suspect in self._undone(key, old, obj, source)
        ]
        running = [pod for pod in self._cluster.descendant_pods(key) if pod.spec.node_name]
        failed = compare_running_pods(running, obj, spec, self._cluster)
        witnessed = [
            *self._node_changes.suspects(self._with_runtime_class(spec), running),
            *object_suspects(failed, lambda other: _fields(self._live(other)), self._restored),
        ]
        mismatches = self._mismatches.get(key, ())
        if not _is_about_count(mismatches):  # fewer replicas would only avoid the pod that meets the fault
            differences = [suspect for suspect in differences if suspect.evidence[0].path != REPLICAS.path]
        references = chain(self._references(spec, key.namespace, obj), self._demanding_objects(mismatches, key))
        in_others = [
            suspect
            for other in islice(references, _MAX_REFERENCES)
            for suspect in near_misses(_key(other), other, (), self._vocabulary)
        ]
        return [
            *(suspect for suspect in differences if not suspect.looks_meant and _replaces_values(suspect)),
            *self._edits.corrections(mismatches, running),
            *(suspect for suspect in witnessed if not suspect.looks_meant),
            *near_misses(key, spec, (*template_path(key.kind), "spec"), self._vocabulary),
            *(
                replace(suspect, text=f"{suspect.text} in {suspect.evidence[0].owner.in_words}")
                for suspect in in_others
            ),
            *self._edits.adaptations(mismatches, key),
            *differences,
            *(suspect for suspect in witnessed if suspect.looks_meant),
        ]

    def _with_runtime_class(self, spec: PodSpec) -> PodSpec:
        runtime_class = self._cluster.find(RuntimeClass, spec.runtime_class_name or "")
        if runtime_class is None or (scheduling := runtime_class.scheduling) is None:
            return spec
        selector = (spec.node_selector or {}) | scheduling.node_selector
        return replace(spec, node_selector=selector, tolerations=(*spec.tolerations, *scheduling.tolerations))

    def _demanding_objects(self, mismatches: Sequence[Mismatch], key: WorkloadKey) -> Iterator[TopLevel]:
        """Yield the other objects that need something for a workload, such as its ClusterQueue."""
        sides = (side for mismatch in mismatches for side in mismatch.sides())
        demands = (side for side in sides if side.side == "needs" or side.path.endswith("/nominalQuota"))
        for owner in dict.fromkeys(side.object for side in demands):
            kind = find_kind(owner.kind) if owner and owner.kind != key.kind else None
            if owner and kind and kind.type not in (*WORKLOAD_TYPES, *_PUBLISHED_BY_DRIVERS):
                yield from filter(None, [self._find(kind.type, owner.name, owner.namespace or "")])

    def _live(self, key: WorkloadKey) -> TopLevel:
        kind = find_kind(key.kind)
        obj = self._cluster.find(kind.type, key.name, key.namespace) if kind else None
        assert obj is not None
        return obj

    def _restored(self, key: WorkloadKey, old: Any) -> list[Suspect]:
        suspects = self._undone(key, old, self._live(key), WITNESSES)
        return [
            replace(suspect, text=f"{suspect.text} in {suspect.evidence[0].owner.in_words}") for suspect in suspects
        ]

    def _references(self, spec: PodSpec, namespace: str, obj: TopLevel) -> Iterator[TopLevel]:
        """Yield the RuntimeClass and the unbound PVCs of a workload, with their StorageClasses and available PVs."""
        sources = filter(None, (volume.persistent_volume_claim for volume in spec.volumes))
        existing_claims = (self._find(PersistentVolumeClaim, source.claim_name, namespace) for source in sources)
        claims = [claim for claim in existing_claims if claim and claim.status.phase != "Bound"]
        templates = obj.spec.volume_claim_templates if isinstance(obj, StatefulSet) else ()
        classes = dict.fromkeys(map(claim_class_name, (*claims, *templates)))
        volumes = (*self._cluster.all(PersistentVolume), *self._manifests.values()) if classes else ()
        yield from filter(None, [self._find(RuntimeClass, spec.runtime_class_name or ""), *claims])
        yield from filter(None, (self._find(StorageClass, name) for name in classes))
        for bound_volume in volumes:
            if (
                isinstance(bound_volume, PersistentVolume)
                and not bound_volume.spec.claim_ref
                and volume_class_name(bound_volume) in classes
            ):
                yield bound_volume

    def _find(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        applied = self._manifests.get(WorkloadKey(kind.__name__, namespace, name))
        return applied if isinstance(applied, kind) else self._cluster.find(kind, name, namespace)

    @cached_property
    def _changes_to_others(self) -> list[Suspect]:
        """The release's changes to any object. They were not made for the blocked workload, so they look meant."""
        changed = (
            (key, old, obj, source)
            for key, obj in self._manifests.items()
            if not isinstance(obj, WORKLOAD_TYPES) or embedded_template_path(obj) is None
            for old, source in islice(self._stored_versions(key, obj), 1)
            if old != _fields(obj)
        )
        suspects = (suspect for arguments in changed for suspect in self._undone(*arguments))
        return [
            replace(suspect, text=f"{suspect.text} in {suspect.evidence[0].owner.in_words}", looks_meant=True)
            for suspect in suspects
        ]

    def _undone(self, key: WorkloadKey, old: Any, obj: TopLevel, source: str) -> list[Suspect]:
        return undone_differences(key, old, _fields(obj), source, self._vocabulary.has, self.document(key))

    def _stored_versions(self, key: WorkloadKey, obj: TopLevel) -> Iterator[tuple[Any, str]]:
        if key in self._base:
            yield _fields(self._base[key]), "the base revision"
        if (live := self._cluster.find(type(obj), key.name, key.namespace)) is not None and live is not obj:
            yield _fields(live), "the cluster"

    def _versions(self, key: WorkloadKey, obj: TopLevel) -> Iterator[tuple[Any, str]]:
        """Yield the earlier versions of an object. The running revision differs from it only in its template."""
        yield from self._stored_versions(key, obj)
        if key.kind in ("Deployment", "StatefulSet", "DaemonSet") and (running := self._running_spec(key)) is not None:
            fields = _fields(obj)
            current = fields["spec"]["template"].get("spec", {})
            spec = running if key.kind == "Deployment" else _as_template(running, current, key.kind)
            yield apply_patch(fields, [add_op(spec, "spec", "template", "spec")]), "the running revision"

    def _running_spec(self, key: WorkloadKey) -> Any:
        """Return the pod spec of the ready pods, if the workload is rolling out another revision."""
        pods = self._cluster.descendant_pods(key)
        live = self._cluster.ownership.workload(key)
        if live is None:
            return None
        old_pods = [
            pod
            for pod in outdated_pods(live, self._cluster.replica_sets_of(live), self._cluster.pods_of)
            if pod.spec.node_name
        ]
        if not old_pods:
            pending = {pod.metadata.labels.get(REVISION_LABEL) for pod in pods if not pod.spec.node_name}
            old_pods = [pod for pod in pods if pending and pod.metadata.labels.get(REVISION_LABEL) not in pending]
        pod = max(old_pods, key=lambda pod: (is_ready(pod), pod.metadata.creation_timestamp or ""), default=None)
        if pod is None or (owner := pod.metadata.controller) is None:
            return None
        if key.kind != "Deployment":
            return to_document(pod).get("spec", {})
        replica_set = self._cluster.find(ReplicaSet, owner.name, key.namespace)
        return value_at(to_document(replica_set), "/spec/template/spec") if replica_set else None


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for entry in value.items() if isinstance(value, dict) else value:
            yield from _strings(entry)


def _key(obj: TopLevel) -> WorkloadKey:
    return WorkloadKey(
        obj.kind or type(obj).__name__, obj.namespace if KIND_BY_TYPE[type(obj)].namespaced else "", obj.name
    )


def _fields(obj: TopLevel) -> Any:
    """Return what a user sets in an object."""
    document = to_document(obj)
    field = "annotations" if isinstance(obj, StorageClass) else "labels"
    values = document.get("metadata", {}).get(field, {}) if isinstance(obj, Namespace | Node | StorageClass) else {}
    return {**document, "metadata": {field: values}}


def _is_about_count(mismatches: Sequence[Mismatch]) -> bool:
    """Return whether a workload's number of pods has a say in its failure, or may."""
    first = next(iter(mismatches), None)
    return first is None or first.distance == Distance.TRANSIENT or REPLICAS in (first.needs, first.has, *first.via)


def _rank(suspect: Suspect) -> tuple[bool, bool, bool]:
    """Slips come first, led by a corrected unit or resource name, which keeps the amount that was meant.

    Taking back replicas comes last, since it hides any fault that only new pods meet.
    """
    field = suspect.evidence[0]
    corrects_resource = "/resources/" in field.path and not field.source
    return suspect.looks_meant, not corrects_resource, field.path == "/spec/replicas"


def _field(suspect: Suspect) -> tuple[WorkloadKey, str]:
    return suspect.evidence[0].owner, suspect.evidence[0].path


def _effect(suspect: Suspect) -> object:
    edits = sorted((operation["path"], repr(operation.get("value"))) for operation in suspect.operations)
    return suspect.evidence[0].owner, *edits, repr(suspect.changes)


def _replaces_values(suspect: Suspect) -> bool:
    """Return whether an edit only brings values back. Removing one comes after correcting it."""
    return any(operation["op"] != "remove" for operation in suspect.operations)


def _as_template(pod_spec: Any, template_spec: Any, kind: str) -> Any:
    """Return the spec of a running pod without what was added to its template."""
    added = (*_SET_BY_OTHERS, *(["affinity"] if kind == "DaemonSet" else []))
    spec = {name: value for name, value in pod_spec.items() if name not in added}
    spec |= {name: template_spec[name] for name in added if name in template_spec}
    own = template_spec.get("tolerations", [])
    tolerations = pod_spec.get("tolerations", [])
    spec["tolerations"] = [
        toleration
        for toleration in tolerations
        if toleration in own or not toleration.get("key", "").startswith("node.kubernetes.io/")
    ]
    return {name: value for name, value in spec.items() if value != []}


def _is_version_of_job(field: SuspectField) -> bool:
    """Return whether Helm generates this label of a Job's pods, so that the next release would change it again."""
    paths = (pointer(*template_path("Job"), "metadata", "labels", label) for label in VERSION_LABELS)
    return field.owner.kind == "Job" and field.path in paths
