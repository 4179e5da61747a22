"""ClusterState: the columnar state that scheduling reads, with assume, remove, nominate and undo."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TypeVar

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.scheduler.cache.change_log import PodMove, new_pod_move_log
from kschedctl.scheduler.cache.images import ImageSpread
from kschedctl.scheduler.cache.node_table import NodeTable
from kschedctl.scheduler.cache.node_usage import NodeUsage
from kschedctl.scheduler.cache.nominations import Nominations
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.cache.pod_classes import PodClasses
from kschedctl.scheduler.cache.pod_counts import PodCountCache
from kschedctl.scheduler.cache.pod_table import PodRecord, PodTable
from kschedctl.scheduler.cache.present_nodes import PresentNodes
from kschedctl.scheduler.cache.resource_index import ResourceIndex
from kschedctl.scheduler.cache.undo_journal import Journal, Mark

E = TypeVar("E")


class OverlookedAffinityPods(Struct):
    """Pods whose affinity terms kube-scheduler 1.36 overlooks during a pod group's cycle.

    It lists the nodes that have pods with affinity terms at the start of the cycle, and does not update the
    lists as it places group members.

    Attributes:
        with_affinity: Ids of pods with any inter-pod affinity term whose nodes are missing from the list.
        with_required_anti_affinity: The same for the list of nodes with required anti-affinity.
    """

    with_affinity: set[int] = field(default_factory=set)
    with_required_anti_affinity: set[int] = field(default_factory=set)


class ClusterState:
    """A cluster as the scheduler's cache sees it.

    Array shapes use N for nodes, P for pods, C for pod classes and R for the rows of a `Rows` view.

    Attributes:
        nodes: The node table, with rows in snapshot order.
        present: The rows currently in the cluster, and their order. A trial may remove some.
        pods: The pod table.
        usage: The resources and host ports in use on each node.
        objects: All objects other than nodes and pods.
        journal: The undo journal.
        changes: The log of pod moves, from which caches catch up. It is replaced when rows are renumbered.
        counts: Per-node pod counts shared by several plugins.
        nominations: The ids of nominated pods by node name.
        in_flight: Ids of the pods being scheduled together. Their nominations do not reserve capacity.
        unlisted: Pods whose affinity terms plugins overlook; see `OverlookedAffinityPods`.
        next_start: Where the next node search begins (upstream `nextStartNodeIndex`).
        copied_labels: Node labels that are copied to a pod when it is bound.
        looked_at: When this state was captured, in nanoseconds since 1970, or None if unknown.
    """

    def __init__(
        self,
        nodes: Sequence[Node],
        pods: Iterable[AdmittedPod | PodRecord],
        objects: ObjectStore,
        classes: PodClasses | None = None,
        schedulers: Collection[str] | None = None,
        *,
        gated_are_nominated: bool = False,
    ) -> None:
        """Build the columns.

        Args:
            nodes: Admitted nodes in the order they were added. The API server lists them by name.
            pods: Admitted, non-terminal pods in arrival order. Pass records from a cluster that shares
                `classes` to avoid reclassifying them. A pod bound to a missing node is neither assigned nor
                pending.
            objects: All other objects.
            classes: Pod classes to reuse from a similar cluster.
            schedulers: The `schedulerName`s whose pods are queued, or None for all.
            gated_are_nominated: Whether to honor the nomination of a pod with scheduling gates.
        """
        self._scheduler_names = schedulers
        self._gated_are_nominated = gated_are_nominated
        self.pods = PodTable(PodClasses() if classes is None else classes, pods)
        self._resources = self.pods.classes.resources
        self.nodes = NodeTable(nodes, self._resources)
        self.present = PresentNodes.all_rows(self.nodes.count)
        self.objects = objects
        self.journal = Journal()
        self.changes = new_pod_move_log(self.nodes.count)
        self.nominations = Nominations(self.journal, self.nodes.count)
        self._assign_loaded_pods()
        self.in_flight: frozenset[int] = frozenset()
        self.unlisted = OverlookedAffinityPods()
        self.next_start = 0
        self.copied_labels: tuple[str, ...] = ()
        self._last_bound: tuple[ObjectMeta, Mapping[str, str], ObjectMeta] | None = None
        self.looked_at: int | None = None
        self.counts = PodCountCache(self)
        self._extensions: dict[type[object], object] = {}
        self._removal_listeners: list[Callable[[PodRecord], None]] = []
        self.usage = NodeUsage(self.nodes.count, self.pods)

    def _assign_loaded_pods(self) -> None:
        """Assign pods by `spec.nodeName`, and nominate pending pods by `status.nominatedNodeName`."""
        row_of = self.nodes.row_of
        self.pods.node[:] = [row_of.get(record.pod.node_name, -1) for record in self.pods.records]
        for record in self.pods.records:
            if record.pod.status.nominated_node_name:
                self._nominate_from_status(record)

    def _nominate_from_status(self, record: PodRecord) -> None:
        """Record a pod's `status.nominatedNodeName` if kube-scheduler would.

        It ignores bound pods, other schedulers' pods and, in some versions, pods with scheduling gates.
        """
        pod = record.pod
        gated = pod.spec.scheduling_gates and not self._gated_are_nominated
        if pod.nominated_node_name and self.queues(record) and not gated and not pod.node_name:
            self.nominations.add_nominated_pod(record, pod.nominated_node_name)

    def queues(self, pod: PodRecord) -> bool:
        """Return whether a profile of this configuration handles the pod's `schedulerName`."""
        return self._scheduler_names is None or pod.pod.spec.scheduler_name in self._scheduler_names

    @property
    def resources(self) -> ResourceIndex:
        """Resource name -> column."""
        return self._resources

    def extension(self, kind: type[E], make: Callable[[ClusterState], E]) -> E:
        """Return state that a higher-level package stores here (volumes, devices), creating it on first use.

        Its changes are recorded in the journal like all others.
        """
        instance = self._extensions.get(kind)
        if instance is None:
            instance = self._extensions[kind] = make(self)
        return instance  # type: ignore[return-value]

    def known_extension(self, kind: type[E]) -> E | None:
        """Return an extension only if it has already been created."""
        return self._extensions.get(kind)  # type: ignore[return-value]

    def on_removal(self, listener: Callable[[PodRecord], None]) -> None:
        """Register a callback for pods deleted from a node. It must journal its own changes."""
        self._removal_listeners.append(listener)

    def add_pod(self, pod: AdmittedPod) -> PodRecord:
        """Add a pod that is neither assigned nor nominated, and so is invisible to plugins.

        Undo removes its row, so the record is valid only inside the current fork.
        """
        record = self.pods.add(pod)
        self.journal.record(self.pods.drop_last, visible_to_plugins=False)
        return record

    def add_pending(self, pod: AdmittedPod) -> PodRecord:
        """Add a queued pod and record its nomination, if any."""
        record = self.add_pod(pod)
        self._nominate_from_status(record)
        return record

    def assume(self, pod: int, row: int) -> None:
        """Append a pod to a node's pod list and clear its nomination.

        The pod is treated as bound immediately, so it also gets the node labels that binding copies.
        """
        assert self.pods.node[pod] < 0, "the pod is already assigned to a node"
        self.drop_nomination(pod)
        record = self.pods.records[pod]
        self._copy_labels(record, row)
        self._assign(record, row)

    def _assign(self, record: PodRecord, row: int) -> None:
        pod = record.id
        ports_in_use = self._ports_in_use(pod, row)
        self.pods.node[pod] = row
        self.usage.add(pod, row)
        self.changes.append(self._pod_move(row, pod, 1))
        self.journal.record(lambda: self._undo_assume(record, row, ports_in_use))

    def assume_copies(self, pods: Sequence[int], copies: Sequence[AdmittedPod]) -> None:
        """Add and assume copies of pods on the same node. Equivalent to `add_pod` and `assume` for each.

        Args:
            pods: Ids of the originals, which must all be on one node.
            copies: Uniquely named copies, cycling through `pods` a whole number of times.
        """
        if not copies:
            return
        (row,) = {int(self.pods.node[pod]) for pod in pods}
        assert row >= 0, "the pods are not assigned to a node"
        assert len(copies) % len(pods) == 0, "len(copies) must be a multiple of len(pods)"
        copies_per_pod, first_id = len(copies) // len(pods), len(self.pods)
        classes = [self.pods.records[pod].pod_class for pod in pods] * copies_per_pod
        records = self.pods.add_all(copies, classes)
        self.pods.node[first_id:] = row
        self.usage.add_copies(pods, copies_per_pod, row, first_id)
        self.changes.extend(PodMove(row, record, 1) for record in records)
        self.journal.record(lambda: self._drop_copies(pods, copies_per_pod, row))

    def _drop_copies(self, pods: Sequence[int], copies_per_pod: int, row: int) -> None:
        count = copies_per_pod * len(pods)
        dropped = self.pods.records[len(self.pods) - count :]
        self.usage.undo_add_copies(pods, copies_per_pod, row)
        self.pods.node[len(self.pods) - count :] = -1
        self.changes.extend(PodMove(row, record, -1) for record in dropped)
        self.pods.drop_last(count)

    def _undo_assume(self, record: PodRecord, row: int, ports_in_use: list[bool]) -> None:
        pod = record.id
        self.usage.undo_add(pod, row)
        self.pods.node[pod] = -1
        self._restore_ports(pod, row, ports_in_use)
        self.changes.append(self._pod_move(row, pod, -1))
        self.pods.replace_record(record)

    def bound_metadata(self, metadata: ObjectMeta, row: int) -> ObjectMeta:
        """Add a node's `copied_labels` to a pod's metadata, as the PodTopologyLabels admission plugin does."""
        labels, last = self.nodes.labels(row), self._last_bound
        if last is not None and last[0] is metadata and last[1] is labels:  # binding follows assuming
            return last[2]
        copied = {key: labels[key] for key in self.copied_labels if key in labels}
        if copied.items() <= metadata.labels.items():
            return metadata
        self._last_bound = metadata, labels, replace(metadata, labels={**metadata.labels, **copied})
        return self._last_bound[2]

    def _copy_labels(self, pod: PodRecord, row: int) -> None:
        if (
            self.copied_labels
            and (metadata := self.bound_metadata(pod.pod.metadata, row)) is not pod.pod.metadata
        ):
            labeled_pod = replace(pod.pod, metadata=metadata)
            pod_class = self.pods.classes.classify_relabeled(pod.pod_class, labeled_pod)
            self.pods.replace_record(PodRecord(pod.id, labeled_pod, pod_class))

    def count_anew(self, pod: int, version: AdmittedPod) -> None:
        """Update the status of the pod most recently added to a node, and recompute its resource usage."""
        row = int(self.pods.node[pod])
        old_record = self.pods.records[pod]
        self._replace_record_on_node(row, PodRecord(pod, version, self.pods.classes.classify(version)))
        self.journal.record(lambda: self._replace_record_on_node(row, old_record))

    def _replace_record_on_node(self, row: int, record: PodRecord) -> None:
        pod = record.id
        self.usage.undo_add(pod, row)
        self.changes.append(self._pod_move(row, pod, -1))
        self.pods.replace_record(record)
        self.usage.add(pod, row)
        self.changes.append(self._pod_move(row, pod, 1))

    def _pod_move(self, row: int, pod: int, sign: int) -> PodMove:
        return PodMove(row, self.pods.records[pod], sign)

    def restate(self, pod: int, version: AdmittedPod) -> PodRecord:
        """Update a pod's status in place, keeping its id and list position."""
        old_pod = self.pods.records[pod].pod
        self.journal.record(lambda: self._restore_status(pod, old_pod))
        return self.pods.update_status(pod, version)

    def _restore_status(self, pod: int, old_pod: AdmittedPod) -> None:
        self.pods.update_status(pod, old_pod)

    def replace(self, pod: int, version: AdmittedPod) -> PodRecord:
        """Replace a pod with a new record, which goes to the end of its node's pod list.

        Nominations are ignored, and removal callbacks are not called for the old record.
        """
        row = int(self.pods.node[pod])
        record = self.pods.add(version, self.pods.records[pod])
        self.journal.record(self.pods.drop_last, visible_to_plugins=False)
        if row >= 0:
            self.remove(pod, for_good=False)
            self._assign(record, row)
        return record

    def remove(self, pod: int, *, for_good: bool = True) -> None:
        """Remove a pod from its node, as if it were deleted.

        Pass `for_good=False` for a temporary removal, which skips the `on_removal` callbacks.
        """
        row = int(self.pods.node[pod])
        assert row >= 0, "the pod is not assigned to a node"
        ports_in_use = self._ports_in_use(pod, row)
        position = self.usage.remove(pod, row)
        self.pods.node[pod] = -1
        self.changes.append(self._pod_move(row, pod, -1))
        self.journal.record(lambda: self._undo_remove(pod, row, position, ports_in_use))
        for listener in self._removal_listeners if for_good else ():
            listener(self.pods.records[pod])

    def _undo_remove(self, pod: int, row: int, position: int, ports_in_use: list[bool]) -> None:
        self.usage.undo_remove(pod, row, position)
        self.pods.node[pod] = row
        self._restore_ports(pod, row, ports_in_use)
        self.changes.append(self._pod_move(row, pod, 1))

    def _ports_in_use(self, pod: int, row: int) -> list[bool]:
        """Return which of the pod's host ports are in use. Undo needs this because port sets have no owners."""
        ports = self.pods.records[pod].pod_class.demand.ports
        return [bool(self.usage.ports.column(port)[row]) for port in ports] if ports else []

    def _restore_ports(self, pod: int, row: int, ports_in_use: list[bool]) -> None:
        for port, was_in_use in (
            zip(self.pods.records[pod].pod_class.ports, ports_in_use, strict=True) if ports_in_use else ()
        ):
            self.usage.ports.column(port)[row] = was_in_use

    def nodes_by_addition(self) -> list[Node]:
        """Return the present nodes in the order they were added, as `set_nodes` expects."""
        return [self.nodes.objects[row] for row in self.nodes.insertion_order if self.present.mask[row]]

    def row_of(self, node: str) -> int | None:
        """Return a node's row, or None if the node does not exist or was removed."""
        row = self.nodes.row_of.get(node)
        return row if row is not None and self.present.mask[row] else None

    def lose_nodes(self, rows: Sequence[int]) -> None:
        """Remove empty nodes, as if the cluster had been built without them.

        Only `present` changes, so per-row caches stay valid. Plugins still evaluate the removed rows, but
        those results are ignored.
        """
        old_present, old_start = self.present, self.next_start
        assert not any(self.usage.pods[row] for row in rows), "cannot remove a node that still has pods"
        mask = old_present.mask.copy()
        mask[list(rows)] = False
        self.present = PresentNodes.from_mask(mask, np.array(self.nodes.insertion_order), self.nodes.zones)
        self.next_start = old_start % max(self.present.count, 1)

        def undo() -> None:
            self.present, self.next_start = old_present, old_start

        self.journal.record(undo)

    def patch_nodes(self, nodes: Iterable[Node], *, reorder: bool = True) -> None:
        """Replace nodes with updated versions, as if the cluster had been built with them.

        Rows do not move, so caches of per-row pod data and of unchanged columns stay valid.

        Args:
            nodes: Admitted nodes whose names are already in the table.
            reorder: Recompute the snapshot order from the new zones. A running scheduler keeps its order
                until a node is added or removed.
        """
        table, zones, present = self.nodes, self.nodes.zones, self.present
        self.nodes = table.patched({table.row_of[node.name]: node for node in nodes})
        if reorder and self.nodes.zones is not zones:
            self.present = PresentNodes.from_mask(
                present.mask, np.array(table.insertion_order), self.nodes.zones
            )

        def undo() -> None:
            self.nodes, self.present = table, present

        self.journal.record(undo)

    def see_images(self, images: Mapping[str, ImageSpread]) -> None:
        """Override the images that nodes report, to reproduce stale entries in the scheduler's cache."""
        table = self.nodes
        if not images and table.images is table.reported_images:
            return
        self.nodes = table.with_image_overrides(images)

        def undo() -> None:
            self.nodes = table

        self.journal.record(undo)

    def set_objects(self, objects: ObjectStore, *, keep_derived: bool = False) -> None:
        """Replace all objects other than nodes and pods.

        Extensions and pod counts are rebuilt, unless `keep_derived` says that they already reflect the
        change.
        """
        old_objects, old_extensions, listeners = self.objects, self._extensions, self._removal_listeners
        old_counts = self.counts
        self.objects = objects
        if not keep_derived:
            self._extensions, self._removal_listeners = {}, []
            self.counts = PodCountCache(self)  # counts may depend on namespace labels

        def undo() -> None:
            self.objects, self._extensions, self._removal_listeners = old_objects, old_extensions, listeners
            self.counts = old_counts

        self.journal.record(undo)

    def set_nodes(self, nodes: Sequence[Node], order: Sequence[str] | None = None) -> None:
        """Rebuild the node table after nodes were added, removed or changed.

        Pods keep their nodes by name, and pods on removed nodes become unassigned. `changes` is replaced,
        both now and on undo, which invalidates per-row caches.

        Args:
            nodes: Admitted nodes in the order they were added.
            order: Node names in snapshot order, or None to derive the order from `nodes`.
        """
        table, usage, old_start, present = self.nodes, self.usage, self.next_start, self.present
        old_pod_rows, old_positions = self.pods.node.copy(), self.pods.place.copy()
        self.nodes = NodeTable(nodes, self._resources, table, order)
        self.changes = new_pod_move_log(self.nodes.count)
        self.present = PresentNodes.all_rows(self.nodes.count)
        old_rows = np.fromiter((table.row_of.get(name, -1) for name in self.nodes.names), np.int64)
        new_rows = np.fromiter((self.nodes.row_of.get(name, -1) for name in table.names), np.int64)
        self.usage = usage.rearranged(old_rows)
        self.pods.node[:] = np.append(new_rows, -1)[old_pod_rows]
        self.next_start = old_start % max(self.nodes.count, 1)

        def undo() -> None:
            # Start a new log so that caches built in the meantime are not mistaken for current.
            self.nodes, self.changes, self.present = table, new_pod_move_log(table.count), present
            self.usage, self.next_start = usage, old_start
            self.pods.node[: len(old_pod_rows)] = old_pod_rows
            self.pods.place[: len(old_positions)] = old_positions

        self.journal.record(undo)

    def nominate(self, pod: int, node: str) -> None:
        """Nominate a pod to a node, replacing any earlier nomination."""
        self.drop_nomination(pod)
        self.nominations.add_nominated_pod(self.pods.records[pod], node)

    def drop_nomination(self, pod: int) -> None:
        """Clear a pod's nomination, if it has one."""
        self.nominations.delete_nominated_pod_if_exists(self.pods.records[pod])

    def nominated_node(self, pod: int) -> str:
        """Return the pod's nominated node as other pods' cycles see it, or an empty string."""
        return self.nominations.nominated_node(pod)

    def node_to_try_first(self, record: PodRecord) -> str:
        """Return the nominated node to try first in the pod's own cycle, or an empty string.

        A pod that is not queued falls back on its `status.nominatedNodeName`, which other pods do not see.
        """
        node_in_status = record.pod.nominated_node_name
        return self.nominated_node(record.id) or (
            "" if self.nominations.was_cleared(record.id) else node_in_status
        )

    def advance_start(self, examined: int, among: int | None = None) -> None:
        """Advance the next search's start by `examined`, modulo `among` (by default, the node count)."""
        old_start = self.next_start
        self.next_start = (old_start + examined) % max(self.present.count if among is None else among, 1)
        if self.next_start != old_start:
            self.journal.record(lambda: setattr(self, "next_start", old_start), visible_to_plugins=False)

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Revert all changes made in the block."""
        start = self.mark()
        try:
            yield
        finally:
            self.undo_to(start)

    def mark(self) -> Mark:
        """Start a fork. Pass the result to `undo_to` to revert all later changes."""
        return self.journal.mark()

    def undo_to(self, mark: Mark) -> None:
        """Revert all changes made since `mark`."""
        self.journal.undo_to(mark)
