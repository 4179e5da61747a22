"""The API server of a simulation. Changes and controllers create, evict and delete pods here and nowhere else."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from copy import copy
from enum import Enum, auto
from functools import partial
from typing import Final

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.autoscaling.results import ScaleUp
from kschedctl.autoscaling.settings import Autoscaling, LoadedCluster
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import DeviceClass, ResourceClaim
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.claims import admit_claim, bound_volumes
from kschedctl.simulation.modes import ReplicaMode, RolloutMode
from kschedctl.simulation.replacement import from_current_template, replacement_for, running_pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Key, Store, pod_key
from kschedctl.simulation.task import Deletion, Eviction, PodOrigin, Task
from kschedctl.workloads import Workload, WorkloadKey, with_generated_claims
from kschedctl.workloads.claims_of_pods import claims_made_for, released_claims
from kschedctl.workloads.limits import check_pods_made
from kschedctl.workloads.succession import is_replaced_once_gone

OVERDUE: Final = "1970-01-01T00:00:00Z"
"""The deletionTimestamp of a pod that is stuck terminating after its grace period."""
_TERMINATING: Final = "9999-01-01T00:00:00Z"


class Shutdown(Enum):
    """How a deleted pod leaves its node."""

    IMMEDIATE = auto()
    GRACEFUL = auto()
    STUCK = auto()
    """Never, because the node is unreachable."""
    STARTED = auto()
    """Gracefully, and the scheduler loop has already started the grace period."""


class Deployed(Struct, frozen=True):
    """An applied workload that its controller has not reconciled yet.

    Attributes:
        rollout: What happens to its existing pods.
        before: The workload before it was applied, if it existed.
        old: The pods that its rollout had to replace at that time.
        rolls: Whether its template changed, so that a rollout starts.
        scaled: Whether it was scaled after it was applied.
    """

    rollout: RolloutMode
    before: Workload | None = None
    old: tuple[Pod, ...] = ()
    rolls: bool = False
    scaled: bool = False


class Watch(Struct):
    """The writes that the scheduler has not seen yet.

    Attributes:
        objects: The previous versions of changed objects other than pods.
        pods: The old version, the new version and, if the pod was pending, its record.
        created: New pods, in order.
        terminating: Gracefully deleted pods, with a grace period if it overrides their own.
        bound: StatefulSet pods that were bound, which later ordinals may be waiting for.
    """

    objects: dict[tuple[type[TopLevel], Key], TopLevel | None] = field(default_factory=dict)
    pods: list[tuple[Pod | None, Pod | None, PodRecord | None]] = field(default_factory=list)
    created: list[Task] = field(default_factory=list)
    terminating: dict[Key, tuple[Pod, int | None]] = field(default_factory=dict)
    bound: list[Task] = field(default_factory=list)


class World(Store):
    """The objects of a simulated cluster, and what has happened to its pods.

    Attributes:
        loaded: The objects before any change.
        session: The scheduler and its cache. None until the simulation starts.
        autoscaling: Whether and how node autoscalers act. The simulator sets it from the session.
        scale_up: The nodes that autoscalers added, and why other pods got none.
        watch: The writes that the scheduler has not seen yet.
        tasks: The pods to schedule, as an ordered set.
        task_of: The task of each stored pod that has one.
        requested: Stored pods that admission, quota or their controller has not let through yet. The value tells
            whether the spec comes from a pod that was admitted before.
        retiring: Pods that a rollout will replace. They are not recreated from their old template.
        deployed: Applied workloads to reconcile.
        release_steps: The steps of a Helm release that have not started: single hooks, and the release itself.
        resized: Scaled workloads to reconcile, as an ordered set.
        replica_mode: The bound that autoscaled workloads are to be moved to.
        unscaled: Why requested replica counts were not simulated.
        changed_nodes: The previous versions of updated nodes whose DaemonSet pods need reconciling.
        max_equivalent: How many equivalent pods a workload creates at most. None means no limit.
        counted: How many more pods each workload wants beyond that limit.
        evictions: The preempted pods, in order.
        removed: Pods that were scaled down or deleted with their workload.
        lost: Evicted pods that have no controller to replace them.
        notes: Remarks for the report.
        maybe_changed: Applied workloads that were not rolled out, although their template may have changed.
        bypassed: The PDBs that would have refused an eviction, and whether they would refuse it permanently.
    """

    def __init__(
        self, objects: Iterable[TopLevel], more_pods: Callable[[], Iterable[Pod]] | None = None
    ) -> None:
        super().__init__(objects, more_pods)
        self.session: Session | None = None
        self.autoscaling = Autoscaling(LoadedCluster(()))
        self.requested: dict[Key, bool] = {}
        self.max_equivalent: int | None = None
        self.loaded = self.snapshot()
        self._reset()

    @classmethod
    def of_cache(cls, cluster: ClusterState) -> World:
        """Return the objects of a scheduler's cache, without its pending pods. Bound pods are read on demand."""
        return cls([*cluster.nodes_by_addition(), *cluster.objects], partial(_bound_pods, cluster))

    def _reset(self) -> None:
        self.watch = Watch()
        self.scale_up = ScaleUp()
        self.tasks: dict[Task, None] = {}
        self.task_of: dict[Key, Task] = {}
        self.retiring: set[Key] = set()
        self.deployed: dict[WorkloadKey, Deployed] = {}
        self.release_steps: list[list[TopLevel]] = []
        self.resized: dict[WorkloadKey, None] = {}
        self.replica_mode = ReplicaMode.CURRENT
        self.unscaled: list[str] = []
        self.changed_nodes: dict[str, Node] = {}
        self.counted: dict[WorkloadKey, int] = {}
        self.evictions: list[Eviction] = []
        self.removed: list[tuple[Pod, WorkloadKey]] = []
        self.lost: list[Pod] = []
        self.notes: list[str] = []
        self.maybe_changed: list[WorkloadKey] = []
        self.bypassed: dict[str, bool] = {}
        self._deletions: dict[Key, Deletion] = {}
        self._waiting_for_name: dict[Key, Task] = {}
        self._new_pods = 0
        self._committed = -1

    def forked(self) -> World:
        """Return a view of the same objects whose writes can be undone, with an empty history."""
        assert self.session is not None
        fork = copy(self)
        fork._reset()
        fork.scale_up.unmodeled = self.scale_up.unmodeled  # a verdict may rest on a fork
        fork.watch.terminating = dict(self.watch.terminating)
        fork._deletions = {key: copy(self._deletions[key]) for key in self.watch.terminating}
        fork.journal, fork.requested = self.session.cluster.journal, dict(self.requested)
        return fork

    @property
    def original(self) -> Store:
        """The cluster as it was first loaded. Unlike `loaded`, it also predates the changes of earlier simulations."""
        loaded = self.autoscaling.loaded
        return loaded.cached(Store, lambda: Store(loaded.objects))

    def fail_domains(self, labels: Iterable[tuple[str, str]]) -> None:
        """Keep autoscalers from adding nodes with any of these labels."""
        self.autoscaling = replace(
            self.autoscaling, failed_domains=self.autoscaling.failed_domains.union(labels)
        )

    def pods_on(self, nodes: Iterable[str], *, finished: bool = False) -> list[Pod]:
        """Like `Store.pods_on`, but omit pods that name a node whose kubelet has not admitted them."""
        pods = super().pods_on(nodes, finished=finished)
        return (
            [p for p in pods if not (p.spec.node_name and pod_key(p) in self.requested)]
            if self.requested
            else pods
        )

    def put(self, obj: TopLevel) -> None:
        """Create or update an object as it is. Use `create_pod` for a pod that needs scheduling."""
        self._update(type(obj), object_key(obj), obj)

    def drop(self, obj: TopLevel) -> None:
        """Delete an object as it is. Use `evict_pod` or `delete_pod` for a pod."""
        self._update(type(obj), object_key(obj), None)

    def _update(self, kind: type[TopLevel], key: Key, new: TopLevel | None) -> None:
        old = self._write(kind, key, new)
        if kind is not Pod:
            self.watch.objects.setdefault((kind, key), old)
            if isinstance(old, Node):
                self.changed_nodes.setdefault(old.name, old)
            return
        task = self.task_of.get(key)
        if key not in self.requested:
            self.watch.pods.append((old, new, None if task is None or task.placed else task.record))  # type: ignore[arg-type]
        elif task is not None and isinstance(new, Pod):
            task.pod, task.record = replace(task.pod, spec=new.spec), None

    def create(self, obj: TopLevel) -> None:
        """Create an object that pods depend on. An existing PVC keeps its volume."""
        if not isinstance(obj, PersistentVolumeClaim):
            self.put(obj)
        elif self.find(PersistentVolumeClaim, obj.name, obj.namespace) is None:
            self.sync_claim(obj)

    def sync_claim(self, claim: PersistentVolumeClaim, *, provision: bool = True) -> None:
        """Store a PVC, bound to an available or a new volume unless it waits for a pod."""
        claim, volume = admit_claim(self, claim, provision=provision)
        if volume is not None and self.find(PersistentVolume, volume.name) is None:
            note = (
                f"StorageClass {volume.spec.storage_class_name} has volumeBindingMode Immediate; assuming that "
                "new volumes are reachable from every node that it allows"
            )
            self.notes += [] if note in self.notes else [note]
        if self.find(PersistentVolumeClaim, claim.name, claim.namespace) is not claim:
            self.put(claim)
        if volume is not None:
            self.put(volume)

    def create_pod(self, pod: Pod, origin: PodOrigin = PodOrigin.NEW, *, admitted: bool = False) -> Task:
        """Request a pod. It is created once admission, quota and its controller allow it (see `pod_creation`).

        Args:
            pod: The pod as its controller submits it.
            origin: Why it is created.
            admitted: Whether its spec comes from an existing pod.
        """
        self._new_pods += 1
        check_pods_made(self._new_pods)
        task = Task(pod, None, self.workload_of(pod), origin)
        self._request(task, pod, admitted=admitted)
        return task

    def _request(self, task: Task, pod: Pod, *, admitted: bool) -> None:
        key = task.key = pod_key(pod)
        self.tasks[task] = None
        if pod.name and key in self._pods and not self._pods[key].is_terminal:
            text = f"the old pod {pod.name} to finish terminating"
            task.blocked = BlockReason(
                Stage.CREATE, BlockCode.OLD_POD_TERMINATING, WorkloadKey("Pod", *key), text
            )
            self._waiting_for_name[key] = task
            return
        stored = self.with_claims(pod)
        if task.pod is pod:
            task.pod = stored
        self._write(Pod, key, stored)
        self.task_of[key], self.requested[key] = task, admitted
        task.record = task.blocked = None
        self.watch.created.append(task)

    def enqueue(self, pod: Pod, record: PodRecord | None) -> Task:
        """Have the scheduler try a pod that is already pending."""
        task = Task(self.remember(pod), record, self.workload_of(pod), PodOrigin.PENDING, key=pod_key(pod))
        self.tasks[task], self.task_of[task.key] = None, task
        self.watch.created.append(task)
        return task

    def track(self, pod: Pod) -> Task:
        """Store a requested pod that the caller creates itself. It replaces any pod of the same name."""
        task = Task(pod, None, self.workload_of(pod), PodOrigin.NEW, key=pod_key(pod))
        self._write(Pod, task.key, pod)
        self.tasks[task], self.task_of[task.key], self.requested[task.key] = None, task, False
        return task

    def with_claims(self, pod: Pod) -> Pod:
        """Create the PVCs and ResourceClaims that are generated for a pod, and return the pod that uses them."""
        if pod.spec.volumes or pod.spec.resource_claims:
            pod, claims = with_generated_claims(pod, self.find)
            for claim in claims:
                self.create(claim)
        return pod

    def bind(self, task: Task, record: PodRecord, node: str) -> None:
        """Record that the scheduler bound a pod."""
        task.outcome, task.node, task.message, task.record = Outcome.SCHEDULED, node, "", record
        self._write(Pod, task.key, running_pod(record.pod, node))
        for owner in record.pod.metadata.owner_references:
            if owner.kind == "StatefulSet":
                self.watch.bound.append(task)

    def assign(self, task: Task, record: PodRecord, node: str) -> None:
        """Hand a pending pod to a node's kubelet, as a scheduler other than kube-scheduler does."""
        self._update(Pod, task.key, None)
        self._request(task, running_pod(record.pod, node), admitted=True)

    def evict_pod(
        self,
        pod: Pod,
        shutdown: Shutdown = Shutdown.IMMEDIATE,
        origin: PodOrigin | None = PodOrigin.DISPLACED,
        grace: int | None = None,
    ) -> Deletion:
        """Terminate a pod, release its claims and let its controller, if any, create a replacement.

        Callers that use the Eviction API check `DisruptionBudgets` first.

        Args:
            pod: The stored pod.
            shutdown: How it leaves its node.
            origin: The origin of the replacement, or None for no replacement.
            grace: Overrides the pod's grace period, in seconds.
        """
        key = pod_key(pod)
        deletion = self._deletions.get(key)
        if deletion is None:
            deletion = Deletion(pod, None if key in self.retiring else origin, self.task_of.get(key))
            if origin is PodOrigin.DISPLACED and not pod.is_terminating and pod.metadata.controller is None:
                self.lost.append(pod)
        elif deletion.replacement is None:  # the pod or its controller may have changed while it terminated
            deletion.pod = replace(deletion.pod, spec=pod.spec)
            deletion.origin = origin and deletion.origin
        gone = shutdown is Shutdown.IMMEDIATE or not pod.spec.node_name or key in self.requested
        if shutdown is Shutdown.GRACEFUL and not gone and pod.metadata.deletion_timestamp == _TERMINATING:
            return deletion
        if gone:
            self._remove(key, pod)
        else:
            self._deletions[key] = deletion
            stamp = OVERDUE if shutdown is Shutdown.STUCK else _TERMINATING
            marked = replace(pod, metadata=replace(pod.metadata, deletion_timestamp=stamp))
            (self._update if shutdown is Shutdown.STUCK else self._write)(Pod, key, marked)
            if shutdown is Shutdown.GRACEFUL:
                self.watch.terminating[key] = pod, grace
        if (task := self.task_of.pop(key, None)) is not None:
            task.node, task.outcome, task.message = None, Outcome.UNSCHEDULABLE, "evicted and not recreated"
            if deletion.origin is None or (origin is PodOrigin.DISPLACED and pod.metadata.controller is None):
                task.withdrawn = True
                self.tasks.pop(task, None)
        if gone and (waiting := self._waiting_for_name.pop(key, None)) is not None:
            self._request(waiting, waiting.pod, admitted=waiting.origin is not PodOrigin.NEW)
        elif deletion.origin is not None:
            # A replacement that waits for a stuck pod is requested now, so that reports show it as not created.
            due = gone or (shutdown is Shutdown.STUCK and is_replaced_once_gone(pod, self.find))
            if (new := replacement_for(self, deletion, gone=due)) is not None:
                self._replace(deletion, new, deletion.origin)
        return deletion

    def delete_pod(self, pod: Pod, shutdown: Shutdown = Shutdown.IMMEDIATE) -> None:
        """Delete a pod that its controller no longer wants."""
        self.evict_pod(pod, shutdown, None)

    def is_active(self, pod: Pod) -> bool:
        """Return whether a pod counts as a replica: it is not terminating, or is replaced once it is gone."""
        deletion = self._deletions.get(pod_key(pod)) if pod.is_terminating else None
        return not pod.is_terminating or bool(deletion and deletion.origin and deletion.replacement is None)

    def finish_pod(self, pod: Pod) -> None:
        """Remove a pod that has reached its end time. Its task keeps its result."""
        self._remove(pod_key(pod), pod)
        self.task_of.pop(pod_key(pod), None)

    def remove(self, pod: Pod) -> None:
        """Delete a pod because its workload is scaled down or deleted, and list it in the report."""
        self.removed.append((pod, self.workload_of(pod)))
        self.delete_pod(pod)

    def preempt(
        self, victim: PodRecord, node: str, by: Task | str, shutdown: Shutdown, *, breaks: bool
    ) -> None:
        """Evict a victim of a pod or a pod group. `breaks` tells whether that violates a PDB."""
        pod = self.remember(running_pod(victim.pod, node))
        deletion = self.evict_pod(pod, shutdown, PodOrigin.PREEMPTED)
        name = pod.full_name if deletion.task is None else deletion.task.name
        if isinstance(by, Task):
            by.evicted.append(name)
            by = by.name
        if deletion.task is not None and not deletion.task.placed:
            deletion.task.message = f"preempted by {by}"
        self.evictions.append(Eviction(name, self.workload_of(pod), victim, by, deletion, breaks))

    def _replace(self, deletion: Deletion, new: Pod, origin: PodOrigin) -> None:
        old, task = deletion.pod, deletion.task
        rebuilt = from_current_template(self, self.loaded, new)
        new = rebuilt or new
        if task is None:
            shown = (
                new if new.name == old.name else replace(new, metadata=replace(new.metadata, name=old.name))
            )
            task = Task(shown, None, self.workload_of(old), origin)
        if task is not deletion.task or origin is PodOrigin.DISPLACED:
            task.running_on = old.spec.node_name
        deletion.replacement = task
        self._request(task, new, admitted=rebuilt is None)

    def _remove(self, key: Key, pod: Pod) -> None:
        self._update(Pod, key, None)
        self.requested.pop(key, None)
        self._deletions.pop(key, None)
        self.watch.terminating.pop(key, None)
        self.retiring.discard(key)
        spec = pod.spec
        has_volumes = spec.volumes and any(v.ephemeral or v.persistent_volume_claim for v in spec.volumes)
        if not (has_volumes or spec.resource_claims or pod.status.extended_resource_claim_status):
            return
        self.commit_claims()
        for released in released_claims(pod, self.find):
            self.put(released)
        for claim in claims_made_for(pod, self.find):
            self.drop(claim)
            # The replacement's PVC may get the same name, and must not bind to the old volume.
            name = claim.spec.volume_name if isinstance(claim, PersistentVolumeClaim) else ""
            if (volume := self.find(PersistentVolume, name)) is not None:
                self.drop(volume)

    def commit_claims(self) -> None:
        """Store the volume bindings and device allocations that so far exist only in the scheduler's cache.

        This is deferred until it matters, because a changed object makes the scheduler rebuild its caches.
        """
        if self.session is None or self._committed == self.session.cluster.journal.revision:
            return
        cluster = self.session.cluster
        self._committed = cluster.journal.revision
        updates: dict[tuple[type[TopLevel], Key], TopLevel | None] = {}
        objects = list(bound_volumes(self, cluster))
        if self._kinds[ResourceClaim] or self._kinds[DeviceClass]:
            from kschedctl.dra.cluster_devices import ClusterDevices  # slow to import

            updates = {(ResourceClaim, key): None for key in self._kinds[ResourceClaim]}
            objects += ClusterDevices.of(cluster).claims()
        updates |= {(type(obj), object_key(obj)): obj for obj in objects}
        for (kind, key), obj in updates.items():
            if (kind, key) not in self.watch.objects and self._kinds[kind].get(key) is not obj:
                self._update(kind, key, obj)


def _bound_pods(cluster: ClusterState) -> Iterator[Pod]:
    rows, names = cluster.pods.node, cluster.nodes.names
    for index in np.flatnonzero(rows >= 0).tolist():
        yield running_pod(cluster.pods.records[index].pod, names[rows[index]])
