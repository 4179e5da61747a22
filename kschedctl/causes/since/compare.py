"""List the differences between an earlier state and the cluster with a release."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.causes.differences import undone_differences
from kschedctl.causes.since import restorations
from kschedctl.causes.since.difference import Edit, StateDifference
from kschedctl.causes.since.fields import CONDITION_TAINTS, comparable_fields
from kschedctl.causes.since.matching import Matching, node_of, on_node, pool_and_zone
from kschedctl.causes.suspect import Suspect, SuspectField
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.core import Namespace
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import add_op, to_document
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import IN_EVERY_NAMESPACE, ObjectNames
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.workload import key_of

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
    """The differences of a `matching`. `is_known` tells whether a string names something in the cluster."""

    def __init__(self, matching: Matching, is_known: Callable[[str], bool]) -> None:
        self.matching = matching
        self._is_known = is_known
        self._earlier = matching.earlier.store
        self._current = matching.current.store
        self._in_cluster = self._merged(self._cluster_differences())

    def differences(self, release: ManifestSet) -> list[StateDifference]:
        """Return those of the manifests and of the cluster."""
        if not release.objects:
            return self._in_cluster
        return self._merged([*self._release_differences(release), *self._in_cluster])

    def _release_differences(self, release: ManifestSet) -> Iterator[StateDifference]:
        documents = release.documents_by_id()
        for manifest in release.objects:
            is_embedded = isinstance(manifest, WORKLOAD_TYPES) and embedded_template_path(manifest) is not None
            if is_embedded or type(manifest) in self.matching.earlier.unknown_kinds:
                continue
            if old := self._earlier.find(type(manifest), manifest.name, object_key(manifest)[0]):
                yield from self._changed(old, manifest, documents.get(id(manifest)) or known_document(manifest, {}))
            elif not self.matching.earlier.is_partial:
                yield from (replace(difference, restoration=None) for difference in self._added(manifest))

    def _cluster_differences(self) -> Iterator[StateDifference]:
        new_nodes = []
        lost_nodes = []
        old_names = self.matching.node_names
        names = set(old_names.values())
        for old, new in self.matching.pairs():
            if isinstance(old or new, ObjectNames):
                yield from self._lost_names(old, new)
            elif old and new:
                yield from self._changed(old, new) if old != new else ()
            elif isinstance(new, Node):
                new_nodes.append(new)
            elif isinstance(old, Node):
                lost_nodes.append(old)
            elif new and (isinstance(new, Pod) or not node_of(new) or node_of(new) in names):
                yield from self._added(new)
            elif old and (not node_of(old) or node_of(old) in old_names):
                yield from self._removed(old)
        yield from self._resized_pools(lost_nodes, new_nodes)
        yield from self._further_pods()

    def _field(self, owner: WorkloadKey, before: str, now: str, path: str = "", label: str = "") -> SuspectField:
        return SuspectField(owner, path, label, now, before, self.matching.earlier.name)

    def _changed(self, old: TopLevel, new: TopLevel, manifest: Any = None) -> Iterator[StateDifference]:
        before, now = comparable_fields(old, new, self.matching)
        if isinstance(old, Node) and isinstance(new, Node):
            yield from self._unhealthy(old, new)
        if before == now:
            return
        written = manifest or known_document(new, {})
        source = self.matching.earlier.name
        for suspect in undone_differences(key_of(new), before, now, source, self._is_known, written, is_exact=True):
            field = suspect.evidence[0]
            if manifest and field.path == REPLICAS and not field.now:  # an apply keeps the live count
                continue
            yield StateDifference(
                suspect.evidence,
                restorations.of_fields(suspect, new),
                (Edit(new, suspect.operations),),
                frees_capacity=field.path == REPLICAS and int(field.before or 1) > int(field.now or 1),
            )

    def _unhealthy(self, old: Node, new: Node) -> Iterator[StateDifference]:
        if (problems := _problems(new)) and not _problems(old):
            conditions = to_document(old).get("status", {}).get("conditions", [])
            field = self._field(key_of(new), "healthy", problems, "/status/conditions", "the node")
            yield StateDifference((field,), edits=(Edit(new, (add_op(conditions, "status", "conditions"),)),))

    def _added(self, obj: TopLevel) -> Iterator[StateDifference]:
        if isinstance(obj, Namespace | PersistentVolume):
            return
        key = key_of(obj)
        evidence = (self._field(key, "", PRESENT),)
        pods = self._current.descendant_pods(key) if isinstance(obj, WORKLOAD_TYPES) else ()
        restoration = restorations.of_added(evidence)
        yield StateDifference(
            evidence, restoration, added=(obj, *pods), frees_capacity=key.kind not in _RESTRICTING_KINDS
        )

    def _removed(self, obj: TopLevel) -> Iterator[StateDifference]:
        if isinstance(obj, Job | CronJob):
            return
        if isinstance(obj, PersistentVolume) and (reference := obj.spec.claim_ref):
            claim = self._current.find(PersistentVolumeClaim, reference.name, reference.namespace)
            if claim is None or (obj.status.phase == "Bound" and claim.spec.volume_name != obj.name):
                return  # it went with its PVC
        if isinstance(obj, PersistentVolumeClaim) and not self._current.find(PersistentVolume, obj.spec.volume_name):
            obj = replace(
                obj,
                metadata=replace(obj.metadata, annotations={}),
                spec=replace(obj.spec, volume_name=""),
                status=PersistentVolumeClaim().status,
            )
        key = key_of(obj)
        evidence = (self._field(key, PRESENT, ""),)
        obj = on_node(obj, self.matching.node_names.get(node_of(obj), ""))
        restoration = restorations.of_removed(evidence, obj)
        yield StateDifference(evidence, restoration, removed=(obj,), frees_capacity=key.kind in _RESTRICTING_KINDS)

    def _lost_names(self, old: TopLevel | None, new: TopLevel | None) -> Iterator[StateDifference]:
        if not (isinstance(old, ObjectNames) and isinstance(new, ObjectNames)):
            return
        for reference in sorted(set(old.names).difference(new.names)):
            kind, _, name = reference.partition("/")
            if IN_EVERY_NAMESPACE.get(kind) in new.names:
                field = self._field(WorkloadKey(kind, new.namespace, name), PRESENT, "")
                yield StateDifference((field,), edits=(Edit(new, (add_op(reference, "names", "-"),)),))

    def _resized_pools(self, lost_nodes: Sequence[Node], new_nodes: Sequence[Node]) -> Iterator[StateDifference]:
        if not (lost_nodes or new_nodes):
            return
        old_counts = Counter(map(pool_and_zone, self._earlier.nodes))
        nodes_by_group = group_pairs((pool_and_zone(node), node) for node in self._current.nodes)

        def evidence(nodes: Sequence[Node]) -> tuple[SuspectField, ...]:
            pool, zone = group = pool_and_zone(nodes[0])
            label = "the node count" + (f" of {pool}" if pool else "") + (f" in {zone}" if zone else "")
            counts = str(old_counts[group]), str(len(nodes_by_group.get(group, ())))
            return tuple(self._field(key_of(node), *counts, label=label) for node in nodes)

        old_objects = group_pairs((node_of(obj), obj) for obj in self.matching.earlier.objects if _stays_on_node(obj))
        for node in filter(self.matching.is_pinned, lost_nodes):
            yield StateDifference((self._field(key_of(node), PRESENT, ""),), removed=tuple(old_objects[node.name]))
        replaceable = (node for node in lost_nodes if not self.matching.is_pinned(node))
        for group, nodes in group_pairs((pool_and_zone(node), node) for node in replaceable).items():
            restoration = restorations.of_lost_nodes(evidence(nodes), nodes, nodes_by_group.get(group, ()))
            removed = tuple(obj for node in nodes for obj in old_objects[node.name])
            yield StateDifference(evidence(nodes), restoration, removed=removed)
        for nodes in group_pairs((pool_and_zone(node), node) for node in new_nodes).values():
            pods = self._current.pods_on(node.name for node in nodes)
            yield StateDifference(evidence(nodes), added=(*nodes, *pods), frees_capacity=True)

    def _further_pods(self) -> Iterator[StateDifference]:
        """Count the pods of owners without a replica count in the input. Their names mean nothing."""
        if not self.matching.covers(Pod) or self.matching.earlier.is_partial:
            return
        old_counts = Counter(map(self._earlier.workload_of, filter(_is_counted, self._earlier.pods)))
        counted = filter(_is_counted, self._current.pods)
        for key, pods in group_pairs((self._current.workload_of(pod), pod) for pod in counted).items():
            old, new = (store.ownership.workload(key) for store in (self._earlier, self._current))
            is_compared = new and self.matching.covers(type(new)) and not isinstance(old, Job | CronJob)
            if len(pods) > old_counts[key] and not is_compared:
                pods.sort(key=lambda pod: pod.metadata.creation_timestamp or "")
                field = self._field(key, str(old_counts[key]), str(len(pods)), label=f"the pod count of {key}")
                yield StateDifference((field,), added=tuple(pods[old_counts[key] :]))

    def _merged(self, differences: Iterable[StateDifference]) -> list[StateDifference]:
        groups = group_pairs((self._subject(difference), difference) for difference in differences)
        return [_as_one(group) if group[1:] else group[0] for group in groups.values()]

    def _subject(self, difference: StateDifference) -> Hashable:
        """A manifest and its live object have the same subject, and so do the nodes of a pool."""
        field = difference.evidence[0]
        obj = difference.edits[0].target if difference.edits else (*difference.added, *difference.removed)[0]
        node = self._current.find(Node, node_of(obj))
        if node is None or isinstance(obj, Pod):
            return field.owner, field.path, field.before
        return field.owner.kind, pool_and_zone(node)[0], field.label, field.before, field.now


def _as_one(group: Sequence[StateDifference]) -> StateDifference:
    """Join differences. A manifest speaks for its live object."""
    owners = [own[0] for own in group_pairs((member.evidence[0].owner, member) for member in group).values()]
    parts: list[Suspect] = [member.restoration for member in owners if member.restoration]
    return StateDifference(
        tuple(field for member in owners for field in member.evidence),
        restorations.of_several(parts) if len(parts) == len(owners) else None,
        tuple(edit for member in group for edit in member.edits),
        tuple(obj for member in group for obj in member.added),
        tuple(obj for member in group for obj in member.removed),
        group[0].frees_capacity,
    )


def _problems(node: Node) -> str:
    keys = {taint.key for taint in node.spec.taints if taint.key.startswith(CONDITION_TAINTS)}
    return ", ".join(sorted({key.removeprefix(CONDITION_TAINTS) for key in keys} - {"unschedulable"}))


def _stays_on_node(obj: TopLevel) -> bool:
    return not isinstance(obj, Pod) or is_daemon_set_pod(obj) or is_static_pod(obj)


def _is_counted(pod: Pod) -> bool:
    return bool(pod.spec.node_name and pod.metadata.controller) and not is_static_pod(pod)
