"""Keeps the scheduler's cache up to date with the writes to the API objects."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from kschedctl.admission.defaults import default_node
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.pod_creation import PodCreation, uses_quota
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.tracked_pod import TrackedPod

if TYPE_CHECKING:
    from kschedctl.scheduler.queue.event_loop import SchedulerRun

_Change = tuple[TopLevel | None, TopLevel | None]


class Informer:
    """Applies the watch events of a world to a session, in batches.

    Attributes:
        pod_creation: Creates the requested pods.
        run: The scheduling queue to notify, once it exists.
        bind: Records a binding. A scheduler loop may wrap it.
        reconcilers: Let each controller see the writes that a scheduler loop makes.
        resizing_pods: The running pods whose deferred resizes take part in the simulation.
        terminated: Pods that the scheduler loop has removed from the cache, and whose deletion is not yet delivered.
    """

    def __init__(self, api_state: ApiState, session: Session) -> None:
        self.api_state, self.session = api_state, session
        self.pod_creation = PodCreation(api_state, session, self._start_on_node)
        self.run: SchedulerRun | None = None
        self.terminated: set[Key] = set()
        self.resizing_pods: Sequence[Pod] = ()
        self.bind: Callable[[TrackedPod, PodRecord, str], None] = api_state.bind
        self.reconcilers: Sequence[Callable[[ApiState], None]] = ()

    def sync(self) -> None:
        """Deliver all writes, and create the pods that can be created."""
        api_state, watch = self.api_state, self.api_state.watch
        while watch.objects or watch.pods or watch.created or watch.bound:
            if any(kind is not Node for kind, _ in watch.objects):
                api_state.commit_claims()
            changes = [
                (old, api_state.find(kind, key[1], key[0])) for (kind, key), old in watch.objects.items()
            ]
            changes = [(old, new) for old, new in changes if old is not new]
            pods, created, bound = watch.pods, watch.created, watch.bound
            watch.objects, watch.pods, watch.created, watch.bound = {}, [], [], []
            retried = [
                replica
                for tracked_pod in bound
                for replica in self.pod_creation.next_replica(tracked_pod.pod)
            ]
            self._put_nodes([default_node(new) for _, new in changes if isinstance(new, Node)])
            for old, new, pending in pods:
                self._write_pod(old, new, pending)
                retried += self.pod_creation.on_write(old, new, pending)
            self._remove_nodes({old.name for old, new in changes if isinstance(old, Node) and new is None})
            self._write_objects([(old, new) for old, new in changes if not isinstance(old or new, Node)])
            if self.run is not None and changes:
                self.run.requeue_for_changes(changes)
            self.pod_creation.create(created, retried)

    def find_record(self, pod: Pod) -> PodRecord | None:
        """Return a bound pod from the scheduler's cache, or None if it or its node is not in the cache."""
        cluster, name = self.session.cluster, pod.metadata.name
        row, records = cluster.nodes.row_of.get(pod.spec.node_name), cluster.pods.records
        for index in () if row is None else cluster.usage.pods[row]:
            if records[index].pod.metadata.name == name and records[index].namespace == pod.namespace:
                return records[index]
        return None

    def deferred_resizes(self) -> Iterator[PodRecord]:
        """Yield the pods among `resizing_pods` that are still running and whose resize has not been found to fit."""
        for record in map(self.find_record, self.resizing_pods):
            if record is not None and record.pod.awaits_resize_evaluation and not record.pod.is_terminating:
                yield record

    def _write_pod(self, old: Pod | None, new: Pod | None, pending: PodRecord | None) -> None:
        if new is None and old is not None and pod_key(old) in self.terminated:
            self.terminated.remove(pod_key(old))
            return
        cluster = self.session.cluster
        record = pending or (None if old is None else self.find_record(old))
        if record is not None and (self.run is None or not self.run.remove(record)):
            if record.pod.spec.pod_group:
                GroupMembers.for_cluster(cluster).remove_pod(record)
            if pending is not None:
                cluster.drop_nomination(record.id)
            if cluster.pods.node[record.id] >= 0:
                cluster.remove(record.id, for_good=new is None)
        if new is None or new.is_terminal:
            return
        record = cluster.add_pending(self.session.admission.admit_existing(new))
        if cluster.row_of(new.spec.node_name) is not None:
            self._assume(record)
        elif (
            tracked_pod := self.api_state.tracked_by_key.get(pod_key(new))
        ) is not None and not new.spec.node_name:
            tracked_pod.record = record
            GroupMembers.for_cluster(cluster).add_queued_pod(record)
            self.pod_creation.schedulable.append(tracked_pod)

    def _start_on_node(self, tracked_pod: TrackedPod, record: PodRecord) -> None:
        self._assume(record)
        self.bind(tracked_pod, record, record.pod.node_name)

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
        if names and self.api_state.journal is not None:
            # Masking the rows keeps the per-node caches valid for the next fork.
            cluster.lose_nodes(sorted(cluster.nodes.row_of[name] for name in names))
        elif names:
            cluster.set_nodes([node for node in cluster.nodes_by_addition() if node.name not in names])

    def _write_objects(self, changes: Sequence[_Change]) -> None:
        if changes:
            admit = self.session.admission.admit_object
            upserted = [admit(new) for _, new in changes if new is not None]
            deleted = [old for old, new in changes if old is not None and new is None]
            quotas, api_state = self.session.quotas, self.api_state
            untracked = {
                q.namespace
                for q in upserted
                if isinstance(q, ResourceQuota) and not quotas.quotas_in(q.namespace)
            }
            self.session.set_objects(self.session.cluster.objects.updated(upserted, deleted))
            for namespace in untracked:
                pods = (
                    p
                    for p in api_state.pods_in(namespace)
                    if uses_quota(p) and pod_key(p) not in api_state.uncreated_pods
                )
                quotas.recount(namespace, map(self.session.admission.admit_existing, pods))
