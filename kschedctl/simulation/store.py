"""API objects by kind, namespace and name, with pod indexes that are built on first use."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Container, Hashable, Iterable, KeysView, Mapping
from functools import partial
from operator import attrgetter
from typing import Any, Final, TypeAlias, TypeVar

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog, LogCursor
from kschedctl.control_plane.scheduler.cache.undo_journal import Journal
from kschedctl.control_plane.workloads import (
    WORKLOAD_TYPES,
    Ownership,
    PodsByWorkload,
    Workload,
    WorkloadKey,
    workload_key,
)
from kschedctl.objects.apps import Job, ReplicaSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.grouping import Groups
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.object_list import ObjectList, derived
from kschedctl.objects.pod import TERMINAL_PHASES, Pod
from kschedctl.objects.selectors import Selector

T = TypeVar("T", bound=TopLevel)
Key: TypeAlias = tuple[str, str]
"""Namespace and name. The namespace of a cluster-scoped object is empty."""

_BY_NODE: Final = attrgetter("spec.node_name")
_BY_NAMESPACE: Final = attrgetter("namespace")
_FULL_NAME: Final = attrgetter("full_name")
_RETAINED_POD_WRITES: Final = 4096


def pod_key(pod: Pod) -> Key:
    """Return the key of a pod."""
    metadata = pod.metadata
    return metadata.namespace or "default", metadata.name


def _owner_name(obj: TopLevel) -> Key:
    owner = obj.metadata.controller
    return obj.namespace, "" if owner is None else owner.name


class _ByLabel(Struct, frozen=True):
    label: str

    def __call__(self, pod: Pod) -> Hashable:
        metadata = pod.metadata
        return metadata.namespace or "default", metadata.labels.get(self.label)


class _PodNames(Struct, frozen=True):
    pods: Container[Key]
    namespace: str

    def __contains__(self, name: object) -> bool:
        return (self.namespace, name) in self.pods


class _Indexes(Struct):
    """Derived data, in one object so that a store and its forks share it.

    Attributes:
        base: A store that never changes, and that had the same objects at first. An index starts as a copy of its.
        written: The keys that may differ from those of `base`.
    """

    lazy_pods: Callable[[], Iterable[Pod]] | None
    base: Store | None = None
    written: defaultdict[type[TopLevel], set[Key]] = field(default_factory=partial(defaultdict, set))
    deleted: set[Key] = field(default_factory=set)
    shared_cache: dict[Hashable, Any] = field(default_factory=dict)
    pod_writes: ChangeLog[Pod] | None = None
    ownership: Ownership | None = None
    by_owner: PodsByWorkload | None = None
    by_kind: dict[type, dict[Callable[[Any], Hashable], Groups[Hashable, Key, Any]]] = field(default_factory=dict)


class Store:
    """The objects of a cluster. Pod lists omit finished pods.

    Args:
        objects: The initial objects. All stores of one `ObjectList` share the work of indexing it.
        lazy_pods: Returns further pods. It is called when pods are first listed, so that a simulation that touches
            three pods does not pay for 300,000.

    Attributes:
        journal: Records how to undo each write. None outside a fork.
    """

    def __init__(self, objects: Iterable[TopLevel], lazy_pods: Callable[[], Iterable[Pod]] | None = None) -> None:
        self._objects_by_kind: dict[type[TopLevel], dict[Key, TopLevel]] = defaultdict(dict)
        base = derived(objects, _base_store) if isinstance(objects, ObjectList) and lazy_pods is None else None
        if base is None:
            for obj in objects:
                self._objects_by_kind[type(obj)][pod_key(obj) if type(obj) is Pod else object_key(obj)] = obj
        else:  # a lookup adds an empty kind, and what others have looked up must not affect the order of kinds
            self._objects_by_kind.update(
                (kind, by_key.copy()) for kind, by_key in base._objects_by_kind.items() if by_key
            )
        self._pods: dict[Key, Pod] = self._objects_by_kind[Pod]  # type: ignore[assignment]
        self._indexes = _Indexes(lazy_pods, base)
        self.journal: Journal | None = None

    @property
    def objects(self) -> list[TopLevel]:
        """All objects, by kind in order of creation."""
        return self.objects_except(())

    def objects_except(self, pods: Collection[Key]) -> list[TopLevel]:
        """Return all objects other than some pods."""
        other_pods = self._all_pods().copy()
        for key in pods:
            other_pods.pop(key, None)
        objects: list[TopLevel] = []
        for kind, objects_by_key in self._objects_by_kind.items():
            objects += () if kind is Pod else objects_by_key.values()
        objects += other_pods.values()
        return objects

    @property
    def has_writes(self) -> bool:
        """Whether any object was stored or deleted, even if that was undone."""
        return bool(self._indexes.written)

    @property
    def pod_keys(self) -> KeysView[Key]:
        """The keys of all pods, including finished ones."""
        return self._all_pods().keys()

    @property
    def deleted_pod_keys(self) -> set[Key]:
        """The keys of the pods that have been deleted and do not exist again."""
        pods = self._all_pods()
        return {key for key in self._indexes.deleted if key not in pods}

    def snapshot(self) -> Store:
        """Return a read-only copy that later writes do not affect."""
        store_copy = Store((), self._indexes.lazy_pods)
        base = None if self.has_writes else self._indexes.base
        for kind, objects_by_key in self._objects_by_kind.items():
            store_copy._objects_by_kind[kind] = objects_by_key.copy() if base is None else base._objects_by_kind[kind]
        store_copy._pods = store_copy._objects_by_kind[Pod]  # type: ignore[assignment]
        store_copy._indexes.base = base
        return store_copy

    def all(self, kind: type[T]) -> list[T]:
        """Return the objects of a kind in order of creation."""
        return list((self._all_pods() if kind is Pod else self._objects_by_kind[kind]).values())  # type: ignore[arg-type]

    def has_any(self, kind: type[TopLevel]) -> bool:
        """Return whether there is an object of a kind other than Pod."""
        return bool(self._objects_by_kind.get(kind))

    def find(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return an object, or None."""
        return (self._all_pods() if kind is Pod else self._objects_by_kind[kind]).get((namespace, name))  # type: ignore[return-value]

    def is_namespace_terminating(self, name: str) -> bool:
        """Return whether a namespace is being deleted, with everything in it."""
        namespace = self.find(Namespace, name)
        return namespace is not None and namespace.metadata.deletion_timestamp is not None

    def pod(self, key: Key) -> Pod | None:
        """Return a pod that the simulation has created or touched, without calling `lazy_pods`."""
        return self._pods.get(key)

    @property
    def nodes(self) -> list[Node]:
        """The nodes, sorted by name."""
        return sorted(self.all(Node), key=attrgetter("metadata.name"))

    @property
    def pods(self) -> list[Pod]:
        """The pods, in the order in which the API server lists them."""
        return sorted(_unfinished_pods(self.all(Pod)), key=_FULL_NAME)

    def pods_on(self, nodes: Iterable[str], *, finished: bool = False) -> list[Pod]:
        """Return the pods of some nodes in list order. The empty name selects unbound pods."""
        pods_by_node = self.index(Pod, _BY_NODE)
        pods = [pod for node_name in dict.fromkeys(nodes) for pod in pods_by_node[node_name].values()]
        return sorted(pods if finished else _unfinished_pods(pods), key=_FULL_NAME)

    def pods_in(self, namespace: str, *, finished: bool = False) -> list[Pod]:
        """Return the pods of a namespace, in no particular order. With `finished`, also those that have ended."""
        pods = self.index(Pod, _BY_NAMESPACE)[namespace].values()
        return list(pods) if finished else _unfinished_pods(pods)

    def pods_matching(self, namespace: str, selector: Selector) -> list[Pod]:
        """Return the pods that a label selector matches, in no particular order."""
        pods = _unfinished_pods(self.candidate_pods(namespace, selector).values())
        return [pod for pod in pods if selector.matches(pod.metadata.labels)]

    def candidate_pods(self, namespace: str, selector: Selector) -> Mapping[Key, Pod]:
        """Return a superset of the pods that a label selector matches, valid until the next write."""
        for requirement in selector.requirements:
            if requirement.operator == "In" and len(requirement.values) == 1:
                return self.index(Pod, _ByLabel(requirement.key))[namespace, requirement.values[0]]
        return self.index(Pod, _BY_NAMESPACE)[namespace]

    @property
    def shared_cache(self) -> dict[Hashable, Any]:
        """A cache that a store shares with its forks. Entries must detect changes themselves."""
        return self._indexes.shared_cache

    def watch_pods(self) -> LogCursor[Pod]:
        """Return a cursor that reads the old and new versions of the pods that are written from now on."""
        if self._indexes.pod_writes is None:
            self._indexes.pod_writes = ChangeLog(_RETAINED_POD_WRITES)
        return self._indexes.pod_writes.cursor()

    def pods_of(self, workload: Workload) -> list[Pod]:
        """Return the pods that a workload owns or would adopt, sorted by name."""
        return _unfinished_pods(self._pods_by_owner().pods_for(workload))

    def descendant_pods(self, key: WorkloadKey, *, finished: bool = False) -> list[Pod]:
        """Return the pods that have an object in their chain of owners, sorted by name."""
        pods = self._pods_by_owner().pods_owned_by(key)
        return list(pods) if finished else _unfinished_pods(pods)

    def replica_sets_of(self, workload: Workload) -> list[ReplicaSet]:
        """Return the ReplicaSets whose controller has the name of a workload, sorted by name."""
        owned_replica_sets = self.index(ReplicaSet, _owner_name)[workload.namespace, workload.name]
        return [owned_replica_sets[key] for key in sorted(owned_replica_sets)]

    def pod_names_in(self, namespace: str) -> Container[str]:
        """Return a live view of the pod names in a namespace."""
        return _PodNames(self._all_pods(), namespace)

    @property
    def ownership(self) -> Ownership:
        """The workloads and their owners."""
        indexes = self._indexes
        if indexes.ownership is None:
            if indexes.base is None:
                indexes.ownership = Ownership(obj for kind in WORKLOAD_TYPES for obj in self.all(kind))
            else:  # the first write of a workload gets here, so none was missed
                indexes.ownership = indexes.base.ownership.copy()
        return indexes.ownership

    def workload_of(self, pod: Pod) -> WorkloadKey:
        """See `Ownership.root_owner`."""
        return self.ownership.root_owner(pod)

    def get_or_add_pod(self, pod: Pod) -> Pod:
        """Return the stored version of a running pod, first storing this one if `lazy_pods` has not been called."""
        if (key := pod_key(pod)) not in self._pods:
            self._indexes.written[Pod].add(key)
        return self._pods.setdefault(key, pod)

    def _write_journaled(self, kind: type[TopLevel], key: Key, obj: TopLevel | None) -> TopLevel | None:
        """Store or delete an object, and return its previous version."""
        old_object = self._set_and_reindex(kind, key, obj)
        if self.journal is not None:
            self.journal.record(partial(self._set_and_reindex, kind, key, old_object), visible_to_plugins=False)  # type: ignore[arg-type]
        return old_object

    def _set_and_reindex(self, kind: type[TopLevel], key: Key, obj: TopLevel | None) -> TopLevel | None:
        objects_by_key = self._objects_by_kind[kind]
        self._indexes.written[kind].add(key)
        old_object = objects_by_key.pop(key, None) if obj is None else objects_by_key.get(key)
        if obj is not None:
            objects_by_key[key] = obj
        for index_func, index in self._indexes.by_kind.get(kind, {}).items():
            if old_object is not None:
                del index[index_func(old_object)][key]
            if obj is not None:
                index[index_func(obj)][key] = obj
        if kind is Pod:
            self._reindex_pod(key, old_object, obj)  # type: ignore[arg-type]
        elif isinstance(workload := obj or old_object, WORKLOAD_TYPES):
            self._reindex_workload(workload, old_object, obj)
        return old_object

    def _reindex_pod(self, key: Key, old_pod: Pod | None, new_pod: Pod | None) -> None:
        indexes = self._indexes
        if new_pod is None:
            indexes.deleted.add(key)
        if indexes.pod_writes is not None:
            indexes.pod_writes.extend(filter(None, (old_pod, new_pod)))
        if indexes.by_owner is None:
            return
        if old_pod is not None and new_pod is not None:
            indexes.by_owner.update(old_pod, new_pod)
        elif old_pod is not None:
            indexes.by_owner.remove(old_pod)
        elif new_pod is not None:
            indexes.by_owner.put(new_pod)

    def _reindex_workload(self, workload: Workload, old: TopLevel | None, new: TopLevel | None) -> None:
        (self.ownership.remove if new is None else self.ownership.put)(workload)
        # Only a changed link in the middle of a chain of owners moves pods to another workload.
        is_changed_link = _has_other_owner(old, new) and isinstance(workload, ReplicaSet | Job)
        if is_changed_link and self._indexes.by_owner and self._indexes.by_owner.pods_owned_by(workload_key(workload)):
            self._indexes.by_owner = None

    def _all_pods(self) -> dict[Key, Pod]:
        lazy_pods = self._indexes.lazy_pods
        self._indexes.lazy_pods = None
        for pod in lazy_pods() if lazy_pods else ():
            if (key := pod_key(pod)) not in self._indexes.deleted:
                self._pods.setdefault(key, pod)
        return self._pods

    def index(self, kind: type[T], index_func: Callable[[T], Hashable]) -> Groups[Hashable, Key, T]:
        """Return the objects of a kind grouped by a picklable function. Writes keep the result up to date."""
        indexes = self._indexes.by_kind.setdefault(kind, {})
        if (index := indexes.get(index_func)) is None:
            index = indexes[index_func] = self._build_index(kind, index_func)
        return index

    def _build_index(self, kind: type[T], index_func: Callable[[T], Hashable]) -> Groups[Hashable, Key, T]:
        objects: dict[Key, T] = self._all_pods() if kind is Pod else self._objects_by_kind[kind]  # type: ignore[assignment]
        base = self._indexes.base
        index: Groups[Hashable, Key, T] = Groups(None if base is None else base.index(kind, index_func))
        missing_keys: Iterable[Key] = objects
        if base is not None:
            written = self._indexes.written.get(kind, set())
            versions = (store.find(kind, name, namespace) for namespace, name in written for store in (base, self))
            # A group keeps the order of the store, so one with a written object is filled again as a whole.
            outdated = {index_func(obj) for obj in versions if obj is not None}
            keys = written.union(*(index[value] for value in outdated))
            index.update((value, {}) for value in outdated)
            missing_keys = filter(keys.__contains__, objects) if keys else ()
        for key in missing_keys:
            obj = objects[key]
            index[index_func(obj)][key] = obj
        return index

    def _pods_by_owner(self) -> PodsByWorkload:
        indexes = self._indexes
        if indexes.by_owner is None:
            if (base := indexes.base) is None:
                indexes.by_owner = PodsByWorkload(self.ownership, self.all(Pod))
            else:
                keys = self._pods_to_reindex(base)
                removed, added = (filter(None, map(store.pod, keys)) for store in (base, self))
                indexes.by_owner = base._pods_by_owner().updated(self.ownership, removed, added)
        return indexes.by_owner

    def _pods_to_reindex(self, base: Store) -> list[Key]:
        """Return the pods that were written, and those whose chain of owners has a changed link."""
        written = self._indexes.written
        keys = set(written.get(Pod, ()))
        for kind in WORKLOAD_TYPES:
            for namespace, name in written.get(kind, ()):
                old, new = base.find(kind, name, namespace), self.find(kind, name, namespace)
                if (workload := old or new) is not None and _has_other_owner(old, new):
                    keys.update(map(pod_key, base.descendant_pods(workload_key(workload), finished=True)))
        return sorted(keys)


def _base_store(objects: Iterable[TopLevel]) -> Store:
    return Store(iter(objects))  # from the list itself, it would look for a base of its own


def _has_other_owner(old: TopLevel | None, new: TopLevel | None) -> bool:
    return old is None or new is None or old.metadata.controller != new.metadata.controller


def _unfinished_pods(pods: Iterable[Pod]) -> list[Pod]:
    return [pod for pod in pods if pod.status.phase not in TERMINAL_PHASES]
