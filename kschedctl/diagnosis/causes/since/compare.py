"""List what has changed between an earlier snapshot and today's cluster, including the manifests being applied.

Examples are "the nodes of pool batch have a new taint", "ResourceQuota compute is new", and "pool web went from 5
nodes to 3 in one zone". Routine turnover, such as a replaced node or a finished Job, is left out.

Nothing is simulated here. Each `StateDifference` says how a later trial simulation undoes the change (`edits`, `added`
and `removed`), and how a user could undo it (`restoration`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.causes.since import restorations
from kschedctl.diagnosis.causes.since.difference import Edit, StateDifference
from kschedctl.diagnosis.causes.since.fields import CONDITION_TAINTS, comparable_fields
from kschedctl.diagnosis.causes.since.matching import Matching, node_of, on_node, pool_and_zone
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.diagnosis.causes.suspects.differences import undone_differences
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.core import Namespace
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op, to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import IN_EVERY_NAMESPACE, ObjectNames
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.whatif.changes.known_fields import known_document

REPLICAS: Final = "/spec/replicas"
PRESENT: Final = "present"
"""The value of a whole object that exists."""
_RESTRICTING_KINDS: Final = frozenset(
    {
        *("Pod", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "Job", "CronJob"),
        *("ResourceQuota", "LimitRange", "PodDisruptionBudget", "DeviceTaintRule", "VerticalPodAutoscaler"),
        *("ValidatingAdmissionPolicyBinding", "MutatingAdmissionPolicyBinding"),
        *("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"),
    }
)
"""Such an object usually takes something from other pods. One of another kind usually provides something."""


class StateComparison:
    """Finds the differences between the two states whose objects a `matching` has paired.

    `is_known` returns whether a string names something in the cluster, which helps to tell typos from intended
    changes.
    """

    def __init__(self, matching: Matching, is_known: Callable[[str], bool]) -> None:
        self.matching = matching
        self._is_known = is_known
        self._earlier = matching.earlier.store
        self._current = matching.current.store
        self._in_cluster = self._merged(self._cluster_differences())

    def differences(self, release: ManifestSet) -> list[StateDifference]:
        """Return how the manifests of a release, and then the live cluster, differ from the earlier state."""
        if not release.objects:
            return self._in_cluster
        return self._merged([*self._release_differences(release), *self._in_cluster])

    def _release_differences(self, release: ManifestSet) -> Iterator[StateDifference]:
        """Yield how each manifest differs from the earlier object of the same name, or that the manifest is new.

        A new manifest gets no fix, because its object may not exist in the cluster to be deleted.
        """
        documents = release.documents_by_id()
        for manifest in release.objects:
            is_embedded = isinstance(manifest, WORKLOAD_TYPES) and embedded_template_path(manifest) is not None
            if is_embedded or type(manifest) in self.matching.earlier.unknown_kinds:
                continue
            if old := self._earlier.find(type(manifest), manifest.name, object_key(manifest)[0]):
                yield from self._changed_fields(
                    old, manifest, documents.get(id(manifest)) or known_document(manifest, {})
                )
            elif not self.matching.earlier.is_partial:
                yield from (replace(difference, restoration=None) for difference in self._added_object(manifest))

    def _cluster_differences(self) -> Iterator[StateDifference]:
        """Yield the edited, new and deleted objects of the live cluster, and then changed node and pod counts."""
        new_nodes = []
        lost_nodes = []
        # A CSINode or ResourceSlice that came or went with its node is no difference of its own.
        matched_old_nodes = set(self.matching.node_names)
        matched_new_nodes = set(self.matching.node_names.values())
        for old, new in self.matching.pairs():
            if isinstance(old or new, ObjectNames):
                yield from self._lost_names(old, new)
            elif old and new:
                if old != new:
                    yield from self._changed_fields(old, new)
            elif isinstance(new, Node):
                new_nodes.append(new)
            elif isinstance(old, Node):
                lost_nodes.append(old)
            elif new and (isinstance(new, Pod) or not node_of(new) or node_of(new) in matched_new_nodes):
                yield from self._added_object(new)
            elif old and (not node_of(old) or node_of(old) in matched_old_nodes):
                yield from self._removed_object(old)
        yield from self._resized_pools(lost_nodes, new_nodes)
        yield from self._grown_pod_counts()

    def _evidence(self, owner: WorkloadKey, before: str, now: str, path: str = "", label: str = "") -> SuspectField:
        """Describe a changed value, with the earlier state as its source. An empty path means the whole object."""
        return SuspectField(owner, path, label, now, before, self.matching.earlier.name)

    def _changed_fields(self, old: TopLevel, new: TopLevel, manifest: Any = None) -> Iterator[StateDifference]:
        """Yield a difference for each edited field of an object, and for a node that has become unhealthy.

        If `new` comes from the release, `manifest` is its JSON as the user wrote it, which the patches must fit.
        """
        before, now = comparable_fields(old, new, self.matching)
        if isinstance(old, Node) and isinstance(new, Node):
            yield from self._unhealthy(old, new)
        if before == now:
            return
        written = manifest or known_document(new, {})
        source = self.matching.earlier.name
        for suspect in undone_differences(key_of(new), before, now, source, self._is_known, written, is_exact=True):
            field = suspect.evidence[0]
            if manifest and field.path == REPLICAS and not field.now:  # Applying the manifest keeps the live count.
                continue
            yield StateDifference(
                suspect.evidence,
                restorations.restore_fields(suspect, new),
                (Edit(new, suspect.operations),),
                frees_capacity=field.path == REPLICAS and int(field.before or 1) > int(field.now or 1),
            )

    def _unhealthy(self, old: Node, new: Node) -> Iterator[StateDifference]:
        """Yield a difference if a healthy node has gained taints such as `not-ready`.

        A trial undoes that by restoring the node's old conditions. A user has no such fix.
        """
        if (problems := _condition_taint_names(new)) and not _condition_taint_names(old):
            conditions = to_document(old).get("status", {}).get("conditions", [])
            field = self._evidence(key_of(new), "healthy", problems, "/status/conditions", "the node")
            yield StateDifference((field,), edits=(Edit(new, (add_op(conditions, "status", "conditions"),)),))

    def _added_object(self, obj: TopLevel) -> Iterator[StateDifference]:
        """Yield the difference for a new object, which a trial leaves out together with its pods.

        New Namespaces and PVs are ignored: they block nothing, and other objects depend on them.
        """
        if isinstance(obj, Namespace | PersistentVolume):
            return
        key = key_of(obj)
        evidence = (self._evidence(key, "", PRESENT),)
        pods = self._current.descendant_pods(key) if isinstance(obj, WORKLOAD_TYPES) else ()
        restoration = restorations.delete_new_object(evidence)
        yield StateDifference(
            evidence, restoration, added=(obj, *pods), frees_capacity=key.kind not in _RESTRICTING_KINDS
        )

    def _removed_object(self, obj: TopLevel) -> Iterator[StateDifference]:
        """Yield the difference for a deleted object, which a trial brings back, unless the deletion is routine."""
        if isinstance(obj, Job | CronJob):
            return
        if isinstance(obj, PersistentVolume) and (reference := obj.spec.claim_ref):
            claim = self._current.find(PersistentVolumeClaim, reference.name, reference.namespace)
            if claim is None or (obj.status.phase == "Bound" and claim.spec.volume_name != obj.name):
                return  # The PV was deleted together with its PVC.
        if isinstance(obj, PersistentVolumeClaim) and not self._current.find(PersistentVolume, obj.spec.volume_name):
            # The PVC's volume is gone too, so the PVC comes back unbound.
            obj = replace(
                obj,
                metadata=replace(obj.metadata, annotations={}),
                spec=replace(obj.spec, volume_name=""),
                status=PersistentVolumeClaim().status,
            )
        key = key_of(obj)
        evidence = (self._evidence(key, PRESENT, ""),)
        obj = on_node(obj, self.matching.node_names.get(node_of(obj), ""))
        restoration = restorations.recreate_object(evidence, obj)
        yield StateDifference(evidence, restoration, removed=(obj,), frees_capacity=key.kind in _RESTRICTING_KINDS)

    def _lost_names(self, old: TopLevel | None, new: TopLevel | None) -> Iterator[StateDifference]:
        """Yield a difference for each deleted object that snapshots record only by name, such as a ServiceAccount.

        A missing name counts only if its kind was recorded this time. The sign of that is the object that every
        namespace has, such as the ServiceAccount `default`.
        """
        if not (isinstance(old, ObjectNames) and isinstance(new, ObjectNames)):
            return
        for reference in sorted(set(old.names).difference(new.names)):
            kind, _, name = reference.partition("/")
            if IN_EVERY_NAMESPACE.get(kind) in new.names:
                field = self._evidence(WorkloadKey(kind, new.namespace, name), PRESENT, "")
                yield StateDifference((field,), edits=(Edit(new, (add_op(reference, "names", "-"),)),))

    def _resized_pools(self, lost_nodes: Sequence[Node], new_nodes: Sequence[Node]) -> Iterator[StateDifference]:
        """Yield one difference for the nodes that each pool has lost in a zone, and one for the nodes it has gained.

        A lost node that a PV or a workload names is a difference of its own, because no new node can replace it.
        """
        if not (lost_nodes or new_nodes):
            return
        old_groups = _by_pool_and_zone(self._earlier.nodes)
        current_groups = _by_pool_and_zone(self._current.nodes)

        def count_evidence(nodes: Sequence[Node]) -> tuple[SuspectField, ...]:
            """Return the old and new size of the nodes' common pool and zone, once for each node."""
            pool, zone = pool_and_zone(nodes[0])
            label = "the node count" + (f" of {pool}" if pool else "") + (f" in {zone}" if zone else "")
            old_count = len(old_groups.get((pool, zone), ()))
            new_count = len(current_groups.get((pool, zone), ()))
            return tuple(self._evidence(key_of(node), str(old_count), str(new_count), label=label) for node in nodes)

        # A trial brings a node back with its CSINode, ResourceSlices, DaemonSet pods and static pods.
        old_objects_by_node = group_pairs(
            (node_of(obj), obj) for obj in self.matching.earlier.objects if not _is_movable_pod(obj)
        )
        replaceable_nodes = []
        for node in lost_nodes:
            if self.matching.is_pinned(node):
                field = self._evidence(key_of(node), before=PRESENT, now="")
                yield StateDifference((field,), removed=tuple(old_objects_by_node[node.name]))
            else:
                replaceable_nodes.append(node)
        for group, nodes in _by_pool_and_zone(replaceable_nodes).items():
            evidence = count_evidence(nodes)
            restoration = restorations.replace_lost_nodes(evidence, nodes, current_groups.get(group, ()))
            removed = tuple(obj for node in nodes for obj in old_objects_by_node[node.name])
            yield StateDifference(evidence, restoration, removed=removed)
        for nodes in _by_pool_and_zone(new_nodes).values():
            pods = self._current.pods_on(node.name for node in nodes)
            yield StateDifference(count_evidence(nodes), added=(*nodes, *pods), frees_capacity=True)

    def _grown_pod_counts(self) -> Iterator[StateDifference]:
        """Yield a difference for each Job, CronJob or unrecorded controller that runs more pods than before.

        No `replicas` field shows such growth, and generated pod names cannot be paired, so the pods are counted. A
        trial leaves out the newest pods.
        """
        if not self.matching.covers(Pod) or self.matching.earlier.is_partial:
            return
        old_counts = Counter(self._earlier.workload_of(pod) for pod in self._earlier.pods if _is_bound_replica(pod))
        current_pods = filter(_is_bound_replica, self._current.pods)
        for key, pods in group_pairs((self._current.workload_of(pod), pod) for pod in current_pods).items():
            old = self._earlier.ownership.workload(key)
            new = self._current.ownership.workload(key)
            spec_shows_growth = new and self.matching.covers(type(new)) and not isinstance(old, Job | CronJob)
            old_count = old_counts[key]
            if len(pods) > old_count and not spec_shows_growth:
                pods.sort(key=lambda pod: pod.metadata.creation_timestamp or "")
                field = self._evidence(key, str(old_count), str(len(pods)), label=f"the pod count of {key}")
                yield StateDifference((field,), added=tuple(pods[old_count:]))

    def _merged(self, differences: Iterable[StateDifference]) -> list[StateDifference]:
        """Merge the differences that are really one change, so that a trial undoes them together."""
        groups = group_pairs((self._merge_key(difference), difference) for difference in differences)
        return [_merge_group(group) if len(group) > 1 else group[0] for group in groups.values()]

    def _merge_key(self, difference: StateDifference) -> Hashable:
        """Return a key that is equal for the same change in a manifest and its live object, or across a node pool."""
        field = difference.evidence[0]
        obj = difference.edits[0].target if difference.edits else (*difference.added, *difference.removed)[0]
        node = self._current.find(Node, node_of(obj))
        if node is None or isinstance(obj, Pod):
            return field.owner, field.path, field.before
        return field.owner.kind, pool_and_zone(node)[0], field.label, field.before, field.now


def _merge_group(group: Sequence[StateDifference]) -> StateDifference:
    """Merge several occurrences of one change into a difference that undoes them all.

    The evidence and the fix mention each object once. A manifest comes before its live object, so the manifest is the
    one that the step edits.
    """
    first_by_object: dict[WorkloadKey, StateDifference] = {}
    for difference in group:
        first_by_object.setdefault(difference.evidence[0].owner, difference)
    reported = first_by_object.values()
    fixes = [difference.restoration for difference in reported if difference.restoration]
    return StateDifference(
        evidence=tuple(field for difference in reported for field in difference.evidence),
        restoration=restorations.combine_across_nodes(fixes) if len(fixes) == len(reported) else None,
        edits=tuple(edit for difference in group for edit in difference.edits),
        added=tuple(obj for difference in group for obj in difference.added),
        removed=tuple(obj for difference in group for obj in difference.removed),
        frees_capacity=group[0].frees_capacity,
    )


def _by_pool_and_zone(nodes: Iterable[Node]) -> dict[tuple[str | None, str | None], list[Node]]:
    return group_pairs((pool_and_zone(node), node) for node in nodes)


def _condition_taint_names(node: Node) -> str:
    """Return a node's health problems as text, such as `disk-pressure, not-ready`. A cordon is not one."""
    keys = {taint.key for taint in node.spec.taints if taint.key.startswith(CONDITION_TAINTS)}
    return ", ".join(sorted({key.removeprefix(CONDITION_TAINTS) for key in keys} - {"unschedulable"}))


def _is_movable_pod(obj: TopLevel) -> bool:
    """Return whether an object is a pod that could run on another node, unlike a DaemonSet pod or a static pod."""
    return isinstance(obj, Pod) and not is_daemon_set_pod(obj) and not is_static_pod(obj)


def _is_bound_replica(pod: Pod) -> bool:
    """Return whether a pod has a node and was created by a controller. A static pod's owner is only its node."""
    return bool(pod.spec.node_name and pod.metadata.controller) and not is_static_pod(pod)
