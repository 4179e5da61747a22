"""Keeps the scheduler's cache up to date with the writes to the API objects."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from kschedctl.admission.defaults import default_node
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.pod_creation import PodCreation, uses_quota
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World

if TYPE_CHECKING:
    from kschedctl.run.run import Run

_Change = tuple[TopLevel | None, TopLevel | None]


class Informer:
    """Applies the watch events of a world to a session, in batches.

    Attributes:
        creation: Creates the requested pods.
        run: The scheduling queue to notify, once it exists.
        bind: Records a binding. A scheduler loop may wrap it.
        reconcilers: Let each controller see the writes that a scheduler loop makes.
        resizing: The running pods whose deferred resizes take part in the simulation.
        terminated: Pods that the scheduler loop has removed from the cache, and whose deletion is not yet delivered.
    """

    def __init__(self, world: World, session: Session) -> None:
        self.world, self.session = world, session
        self.creation = PodCreation(world, session, self._start)
        self.run: Run | None = None
        self.terminated: set[Key] = set()
        self.resizing: Sequence[Pod] = ()
        self.bind: Callable[[Task, PodRecord, str], None] = world.bind
        self.reconcilers: Sequence[Callable[[World], None]] = ()

    def sync(self) -> None:
        """Deliver all writes, and create the pods that can be created."""
        world, watch = self.world, self.world.watch
        while watch.objects or watch.pods or watch.created or watch.bound:
            if any(kind is not Node for kind, _ in watch.objects):
                world.commit_claims()
            changes = [(old, world.find(kind, key[1], key[0])) for (kind, key), old in watch.objects.items()]
            changes = [(old, new) for old, new in changes if old is not new]
            pods, created, bound = watch.pods, watch.created, watch.bound
            watch.objects, watch.pods, watch.created, watch.bound = {}, [], [], []
            retried = [replica for task in bound for replica in self.creation.next_replica(task.pod)]
            self._put_nodes([default_node(new) for _, new in changes if isinstance(new, Node)])
            for old, new, pending in pods:
                self._write_pod(old, new, pending)
                retried += self.creation.on_write(old, new, pending)
            self._remove_nodes({old.name for old, new in changes if isinstance(old, Node) and new is None})
            self._write_objects([(old, new) for old, new in changes if not isinstance(old or new, Node)])
            if self.run is not None and changes:
                self.run.observe(changes)
            self.creation.create(created, retried)

    def record_of(self, pod: Pod) -> PodRecord | None:
        """Return a bound pod from the scheduler's cache, or None if it or its node is not in the cache."""
        cluster, name = self.session.cluster, pod.metadata.name
        row, records = cluster.nodes.row_of.get(pod.spec.node_name), cluster.pods.records
        for index in () if row is None else cluster.usage.pods[row]:
            if records[index].pod.metadata.name == name and records[index].namespace == pod.namespace:
                return records[index]
        return None

    def open_resizes(self) -> Iterator[PodRecord]:
        """Yield the pods among `resizing` that are still running and whose resize has not been found to fit."""
        for record in map(self.record_of, self.resizing):
            if record is not None and record.pod.awaits_resize_evaluation and not record.pod.is_terminating:
                yield record

    def _write_pod(self, old: Pod | None, new: Pod | None, pending: PodRecord | None) -> None:
        if new is None and old is not None and pod_key(old) in self.terminated:
            self.terminated.remove(pod_key(old))
            return
        cluster = self.session.cluster
        record = pending or (None if old is None else self.record_of(old))
        if record is not None and (self.run is None or not self.run.remove(record)):
            if record.pod.spec.pod_group:
                GroupMembers.of(cluster).leave(record)
            if pending is not None:
                cluster.drop_nomination(record.id)
            if cluster.pods.node[record.id] >= 0:
                cluster.remove(record.id, for_good=new is None)
        if new is None or new.is_terminal:
            return
        record = cluster.add_pending(self.session.admission.admit_existing(new))
        if cluster.row_of(new.spec.node_name) is not None:
            self._assume(record)
        elif (task := self.world.task_of.get(pod_key(new))) is not None and not new.spec.node_name:
            task.record = record
            GroupMembers.of(cluster).arrive(record)
            self.creation.schedulable.append(task)

    def _start(self, task: Task, record: PodRecord) -> None:
        self._assume(record)
        self.bind(task, record, record.pod.node_name)

    def _assume(self, record: PodRecord) -> None:
        if self.run is not None:
            self.run.add(record)
        else:
            self.session.cluster.assume(record.id, self.session.cluster.nodes.row_of[record.pod.node_name])

    def _put_nodes(self, nodes: Sequence[Node]) -> None:
        cluster = self.session.cluster
        if updated := [node for node in nodes if cluster.row_of(node.name) is not None]:
            cluster.patch_nodes(updated)
        if added := [node for node in nodes if cluster.row_of(node.name) is None]:
            cluster.set_nodes([*cluster.nodes_by_addition(), *added])

    def _remove_nodes(self, names: set[str]) -> None:
        cluster = self.session.cluster
        if names and self.world.journal is not None:
            # Masking the rows keeps the per-node caches valid for the next fork.
            cluster.lose_nodes(sorted(cluster.nodes.row_of[name] for name in names))
        elif names:
            cluster.set_nodes([node for node in cluster.nodes_by_addition() if node.name not in names])

    def _write_objects(self, changes: Sequence[_Change]) -> None:
        if changes:
            admit = self.session.admission.admit_object
            put = [admit(new) for _, new in changes if new is not None]
            deleted = [old for old, new in changes if old is not None and new is None]
            quotas, world = self.session.quotas, self.world
            untracked = {
                q.namespace for q in put if isinstance(q, ResourceQuota) and not quotas.of(q.namespace)
            }
            self.session.set_objects(self.session.cluster.objects.updated(put, deleted))
            for namespace in untracked:
                pods = (
                    p for p in world.pods_in(namespace) if uses_quota(p) and pod_key(p) not in world.requested
                )
                quotas.recount(namespace, map(self.session.admission.admit_existing, pods))
