"""Leave to a question what it names. A workload that it edits continues from its present state."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import key_of, user_facing_key
from kschedctl.errors import UsageError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Cordon, LabelNodes, TaintNodes
from kschedctl.whatif.changes.targets import DEFAULT_NAMESPACE, find_nodes, find_object_or_none
from kschedctl.whatif.motion.under_way import Motion, MotionKind


class QuestionTargets:
    """The objects of the input that a question applies, changes or drains.

    Args:
        store: The input.
        manifests: The objects that it applies or prunes.
        changes: Its changes.
        nodes: Other nodes that it is about, by name or selector.
        references: Other objects that it is about.
        namespace: The namespace of the `references` that have none.
    """

    def __init__(
        self,
        store: Store,
        manifests: Iterable[TopLevel] = (),
        changes: Sequence[Change] = (),
        nodes: Iterable[str] = (),
        references: Iterable[str] = (),
        namespace: str = DEFAULT_NAMESPACE,
    ) -> None:
        self._store = store
        named = (find_object_or_none(store, reference, namespace) for reference in references)
        changed = (find_object_or_none(store, each) for each in _fields(changes, "reference", "workload", "workloads"))
        objects = [*manifests, *filter(None, (*named, *changed))]
        self._keys = {key for obj in objects for key in (key_of(obj), user_facing_key(obj))}
        self._namespaces = {obj.name if obj.kind == "Namespace" else obj.metadata.namespace for obj in objects}
        self._nodes = {obj.name for obj in objects if isinstance(obj, Node)}
        self._nodes.update(_node_names(store, (*nodes, *_fields(changes, "nodes"))))
        deciding = (change for change in changes if not _leaves_pods_alone(change))
        self._emptied_or_reopened = set(_node_names(store, (*nodes, *_fields(deciding, "nodes"))))
        # A pod that is named must outlast the rollout of its workload, and the drain of its node.
        pods = [obj for obj in objects if isinstance(obj, Pod)]
        self._keys.update(self._owners_of(pods))
        self._hosts = {pod.spec.node_name for pod in pods}

    def include(self, motion: Motion) -> bool:
        """Return whether the question takes over something that is under way."""
        kind, _, name = motion.subject
        if motion.kind in (MotionKind.RECOUNT, MotionKind.RECOVERY):
            return False
        if kind == "Namespace":
            return name in self._namespaces
        if motion.kind in (MotionKind.EVICTION, MotionKind.DRAIN):
            return name in self._emptied_or_reopened or name in self._hosts
        if kind == "Node":
            return name in self._nodes or (name in self._hosts and motion.kind is not MotionKind.NEW_NODE)
        target = motion.target
        if isinstance(target, Pod) and target.spec.node_name in self._nodes and not motion.is_final:
            return True  # a drain waits for the terminating pods on its nodes
        pods = [target] if isinstance(target, Pod) else self._store.descendant_pods(motion.subject)[:1]
        return not self._keys.isdisjoint([motion.subject, *self._owners_of(pods)])

    def _owners_of(self, pods: Iterable[Pod]) -> list[WorkloadKey]:
        return [key for pod in pods for key in self._store.ownership.owner_chain(pod)]


def _node_names(store: Store, targets: Iterable[str]) -> Iterator[str]:
    for target in targets:
        with suppress(UsageError):  # the question itself reports a node that is not found
            yield from (node.name for node in find_nodes(store, target))


def _leaves_pods_alone(change: Change) -> bool:
    """Return whether a change of nodes neither evicts their pods nor removes the reason for an eviction."""
    if isinstance(change, TaintNodes):
        return not change.remove and change.taint.effect != "NoExecute"
    return isinstance(change, LabelNodes) or (isinstance(change, Cordon) and change.cordoned)


def _fields(changes: Iterable[Change], *names: str) -> Iterator[str]:
    """Yield the targets of changes. A program's own change may have none of these fields."""
    return (str(value) for change in changes for name in names if (value := getattr(change, name, None)))
