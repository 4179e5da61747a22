"""Build the cluster as it would be if some changes had never been made, as the input of a trial simulation.

To test whether a neighbor's higher cpu request blocks a workload, the trial gives the neighbor's Deployment,
ReplicaSet and running pods the old request. The pods keep their nodes, because a rollout would move them, and that
alone could make the trial pass.

The objects are rewritten directly and not through an API server, so immutable fields and a node's status can go back
too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import total_usage
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import pod_ordinal
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.diagnosis.causes.since.difference import Edit, StateDifference
from kschedctl.diagnosis.causes.since.fields import CONDITION_TAINTS
from kschedctl.diagnosis.causes.since.rewind_pods import rewind_pods, with_old_template_values
from kschedctl.diagnosis.causes.since.state import RecordedState
from kschedctl.diagnosis.causes.suspects.differences import in_one_patch
from kschedctl.errors import UsageError
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget, ResourceQuota
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import Operation
from kschedctl.objects.pod import Pod
from kschedctl.sources.operators.custom_workloads import PodTemplates
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import JsonPatch, with_patches
from kschedctl.whatif.changes.patch_formats import with_json_patch
from kschedctl.whatif.changes.patching import patched_object

_Replacements = dict[int, TopLevel | None]
"""New versions by the `id()` of the current ones. None deletes an object."""


class Rewound(Struct, frozen=True):
    """The inputs of a trial.

    Attributes:
        objects: The cluster. It has no Events, since those describe what really happened.
        release: The manifests.
        omitted: The manifests that are not applied.
        unsettled: The workloads whose controllers have pods to create or delete.
    """

    objects: Sequence[TopLevel]
    release: ManifestSet
    omitted: frozenset[WorkloadKey] = frozenset()
    unsettled: tuple[WorkloadKey, ...] = ()


class Rewinder:
    """Undoes differences in the `current` cluster and in the manifests of a `release`, without modifying either."""

    def __init__(self, current: RecordedState, release: ManifestSet, pod_templates: PodTemplates | None) -> None:
        self._store = current.store
        self._objects = [obj for obj in current.objects if type(obj) is not CoreEvent]
        self._release = release
        self._pod_templates = pod_templates
        self._manifest_ids = set(map(id, release.objects))
        self._documents = release.documents_by_id()
        # `explain` searches once for each workload, with the same edits.
        self._replacements_by_edits: dict[frozenset[Edit], _Replacements] = self._store.shared_cache.setdefault(
            Rewinder, {}
        )

    def without(self, differences: Sequence[StateDifference]) -> Rewound:
        """Return the cluster and manifests with edits undone, new objects left out, and deleted objects back."""
        deleted_objects = [obj for difference in differences for obj in difference.removed]
        new_objects = [obj for difference in differences for obj in difference.added]
        all_edits = [edit for difference in differences for edit in difference.edits]

        release = self._release
        replacements: _Replacements = {}
        unsettled = [key_of(obj) for obj in deleted_objects if isinstance(obj, WORKLOAD_TYPES)]
        for edits in group_pairs((id(edit.target), edit) for edit in all_edits).values():
            target = edits[0].target
            # An old value may be valid only with another that this trial does not restore. The object then stays.
            with suppress(UsageError):
                if id(target) in self._manifest_ids:
                    release = self._with_patched_manifest(release, target, edits)
                else:
                    replacements |= self._cached_replacements(target, edits)
                    if _needs_controller(target, replacements[id(target)]):
                        unsettled.append(key_of(target))
        for obj in new_objects:
            replacements[id(obj)] = None
        return Rewound(
            objects=[*self._objects_with(replacements), *deleted_objects],
            release=release,
            omitted=frozenset(key_of(obj) for obj in new_objects if id(obj) in self._manifest_ids),
            unsettled=tuple(unsettled),
        )

    def _objects_with(self, replacements: _Replacements) -> Iterator[TopLevel]:
        """Yield the cluster's objects after replacements. Quota usage is reset in namespaces whose pods change."""
        changed_namespaces = {obj.namespace for obj in self._objects if id(obj) in replacements and type(obj) is Pod}
        for current in self._objects:
            obj = replacements.get(id(current), current)
            if type(obj) is ResourceQuota and obj.namespace in changed_namespaces:
                yield _without_pod_usage(obj)
            elif obj is not None:
                yield obj

    def _cached_replacements(self, current: TopLevel, edits: Sequence[Edit]) -> _Replacements:
        cache_key = frozenset(edits)
        if cache_key not in self._replacements_by_edits:
            self._replacements_by_edits[cache_key] = self._replacements(current, edits)
        return self._replacements_by_edits[cache_key]

    def _with_patched_manifest(self, release: ManifestSet, manifest: TopLevel, edits: Sequence[Edit]) -> ManifestSet:
        """Return a copy of the release in which the edits are applied to one manifest."""
        kind, namespace, name = key_of(manifest)
        operations = _combined_patch(self._documents.get(id(manifest)) or known_document(manifest, {}), edits)
        patch = JsonPatch("/".join(filter(None, (namespace, kind, name))), operations)
        return with_patches(release, [patch], self._pod_templates)

    def _replacements(self, current: TopLevel, edits: Sequence[Edit]) -> _Replacements:
        """Apply edits to a live object, and return the new versions of that object and of what follows from it.

        A node loses the taints that no longer apply, a PDB loses the status that was computed from its newer spec, and
        a workload passes the edits on to its pods.
        """
        operations = _combined_patch(known_document(current, {}), edits)
        restored, _ = patched_object(current, partial(with_json_patch, operations=operations), "", {})
        if isinstance(restored, Node):
            restored = _without_stale_taints(restored, operations)
        elif isinstance(restored, PodDisruptionBudget) and any(op["path"].startswith("/spec") for op in operations):
            restored = replace(restored, status=PodDisruptionBudget().status)
        elif isinstance(restored, WORKLOAD_TYPES) and isinstance(current, WORKLOAD_TYPES):
            return self._with_dependents(current, restored)
        return {id(current): restored}

    def _with_dependents(self, current: Workload, restored: Workload) -> _Replacements:
        """Return a restored workload with pods, ReplicaSets and Jobs that match it, as if it had never changed.

        Pods of the current revision take the old template in place, and pods beyond the old replica count are deleted.
        """
        store = self._store
        template = pod_template(current)
        if isinstance(restored, Deployment | StatefulSet | DaemonSet):
            # The patch has changed the template's digest, which would start a rollout.
            with_same_digest = replace(restored.spec.template, kschedctl_digest=template.kschedctl_digest)
            restored = replace(restored, spec=replace(restored.spec, template=with_same_digest))
        old_template = pod_template(restored)
        replacements: _Replacements = {id(current): restored}

        replica_sets = store.replica_sets_of(current) if isinstance(current, Deployment) else []
        pods = store.descendant_pods(key_of(current))
        if old_template != template:
            outdated_ids = {id(pod) for pod in outdated_pods(current, replica_sets, store.pods_of)}
            up_to_date = [pod for pod in pods if id(pod) not in outdated_ids]
            for pod, rewound_pod in zip(up_to_date, rewind_pods(up_to_date, template, old_template), strict=True):
                replacements[id(pod)] = rewound_pod

        old_count = replica_count(restored)
        was_scaled_up = (replica_count(current) or 0) > (old_count or 0)
        if was_scaled_up:
            for pod in sorted(pods, key=_seniority)[old_count:]:
                replacements[id(pod)] = None

        children: list[ReplicaSet | Job] = [
            child for child in replica_sets if is_same_template(template, child.spec.template)
        ]
        if key_of(current).kind == "CronJob":
            job_names = [pod.metadata.controller.name for pod in pods if pod.metadata.controller]
            jobs = [store.find(Job, name, current.namespace) for name in job_names]
            children += [job for job in jobs if job is not None]
        for child in children:
            spec_fields: dict[str, Any] = {
                "template": with_old_template_values(child.spec.template, template, old_template)
            }
            if isinstance(child, ReplicaSet) and was_scaled_up:
                spec_fields["replicas"] = min(child.spec.replicas or 0, old_count or 0)
            replacements[id(child)] = replace(child, spec=replace(child.spec, **spec_fields))
        return replacements


def _combined_patch(document: Any, edits: Iterable[Edit]) -> Sequence[Operation]:
    return in_one_patch(document, [operation for edit in edits for operation in edit.operations])


def _needs_controller(current: TopLevel, restored: TopLevel | None) -> bool:
    """Return whether a trial must run a restored workload's controller to get the right pods.

    That is so if the workload had more replicas, or if it is a DaemonSet that may have run on other nodes.
    """
    if not (isinstance(current, WORKLOAD_TYPES) and isinstance(restored, WORKLOAD_TYPES)):
        return False
    if isinstance(current, DaemonSet):
        now = pod_template(current).spec
        before = pod_template(restored).spec
        return any(
            getattr(now, name) != getattr(before, name) for name in ("node_selector", "affinity", "tolerations")
        )
    return (replica_count(restored) or 0) > (replica_count(current) or 0)


def _seniority(pod: Pod) -> tuple[int, bool, str]:
    """Return a sort key that puts first the pods that a scale-down keeps: low ordinals, bound pods, older pods."""
    is_numbered = pod.metadata.controller is not None and pod.metadata.controller.kind == "StatefulSet"
    ordinal = (pod_ordinal(pod.name) or 0) if is_numbered else 0
    return ordinal, not pod.spec.node_name, pod.metadata.creation_timestamp or ""


def _without_pod_usage(quota: ResourceQuota) -> ResourceQuota:
    """Return a quota without the `status.used` entries that pods cause, so that the trial counts its own pods."""
    pod_resources = total_usage(quota, ())
    used = {name: amount for name, amount in quota.status.used.items() if name not in pod_resources}
    return replace(quota, status=replace(quota.status, used=used))


def _without_stale_taints(node: Node, operations: Sequence[Operation]) -> Node:
    """Return a patched node without the taints that the node lifecycle controller would now remove.

    The cordon's taint goes if the node is schedulable. The other condition taints go if the `operations` restored the
    node's healthy conditions.
    """
    is_healed = any(operation["path"] == "/status/conditions" for operation in operations)

    def stays(key: str) -> bool:
        if key == f"{CONDITION_TAINTS}unschedulable":
            return node.spec.unschedulable
        return not (is_healed and key.startswith(CONDITION_TAINTS))

    taints = tuple(taint for taint in node.spec.taints if stays(taint.key))
    return replace(node, spec=replace(node.spec, taints=taints))
