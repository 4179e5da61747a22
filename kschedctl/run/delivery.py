"""The scheduler's event handlers: each watch event updates the cache first, and then the queue."""

from __future__ import annotations

from collections.abc import Callable, Collection

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.cluster_event import Action, Resource
from kschedctl.objects.groups import CompositePodGroup, PodGroup
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.resource import ResourceClaim
from kschedctl.run.api_server import ApiServer, Write
from kschedctl.run.changes import node_changes, pod_changes
from kschedctl.run.event_names import EventNames
from kschedctl.run.groups import RunGroups
from kschedctl.run.queue import SchedulingQueue
from kschedctl.run.scheduler_view import SchedulerView

RESIZE_ADDED = "AssignedPodResize"


class Delivery:
    """Delivers watch events to the scheduler.

    Args:
        api: The source of the events.
        view: The scheduler's cache.
        queue: The scheduling queue.
        names: Creates cluster events.
        schedulers: The scheduler names whose pods are queued.
        groups: The pod groups, if group scheduling is enabled.
        binding_frees_nomination: Whether binding a nominated pod requeues the pods that it may have blocked.
        gated_are_nominated: Whether a new pod's nomination counts while the pod is gated.
        lost: Called when an assumed pod is deleted.
        resize_schedulers: The scheduler names whose bound pods are queued for a deferred resize.
    """

    def __init__(
        self,
        api: ApiServer,
        view: SchedulerView,
        queue: SchedulingQueue,
        names: EventNames,
        schedulers: Collection[str],
        *,
        groups: RunGroups | None,
        binding_frees_nomination: bool,
        gated_are_nominated: bool,
        lost: Callable[[str], None],
        resize_schedulers: Collection[str] = (),
    ) -> None:
        self._resize_schedulers = resize_schedulers
        self._api = api
        self._view = view
        self._queue = queue
        self._names = names
        self._schedulers = schedulers
        self._groups = groups
        self._binding_frees_nomination = binding_frees_nomination
        self._gated_are_nominated = gated_are_nominated
        self._lost = lost

    def deliver(self, change: Write) -> None:
        """Handle one watch event."""
        match change.new if change.new is not None else change.old:
            case AdmittedPod():
                self._pod(change.old, change.new)  # type: ignore[arg-type]
            case Node():
                self._node(change.old, change.new)  # type: ignore[arg-type]
            case _:
                self._object(change.old, change.new)  # type: ignore[arg-type]

    def enter(self, pod: PodRecord) -> None:
        """Queue an unbound pod if one of the profiles is responsible for it."""
        if self._handles(pod.pod):
            if self._gated_are_nominated:
                self._view.nominate(pod, pod.pod.nominated_node_name)
            self._queue.add(pod, self._new_pod)
            if self._groups is not None:
                self._groups.release(self._queue, pod)

    def queue_resize(self, pod: PodRecord, before: PodRecord | None = None) -> None:
        """Keep a bound pod in the queue for as long as its deferred resize awaits evaluation."""
        if pod.pod.spec.scheduler_name not in self._resize_schedulers:
            return
        if not pod.pod.awaits_resize_evaluation:
            self._queue.delete(pod.full_name)
        elif before is None or not before.pod.awaits_resize_evaluation:
            self._queue.add(pod, RESIZE_ADDED)
        else:
            events = [
                self._names.event(Resource.TARGET_POD, action, before, pod)
                for action in pod_changes(before, pod)
            ]
            self._queue.update(pod, events, self._names.name(Resource.UNSCHEDULED_POD, Action.UPDATE))

    def start(self, pod: PodRecord) -> None:
        """Add a pod to the node in its `spec.nodeName`."""
        cluster = self._view.cluster
        self._view.records[pod.full_name] = pod
        cluster.assume(pod.id, cluster.nodes.row_of[pod.pod.node_name])
        self._queue.move(self._names.event(Resource.ASSIGNED_POD, Action.ADD, new=pod))

    @property
    def _new_pod(self) -> str:
        return self._names.name(Resource.UNSCHEDULED_POD, Action.ADD)

    def _handles(self, pod: AdmittedPod) -> bool:
        return pod.spec.scheduler_name in self._schedulers

    def _pod(self, old: AdmittedPod | None, new: AdmittedPod | None) -> None:
        if new is None:
            assert old is not None
            self._gone(old)
        elif new.node_name and old is not None and old.node_name:
            before = self._view.records[new.full_name]
            record = self._view.update_assigned(new)
            for action in pod_changes(before, record):
                self._queue.move(self._names.event(Resource.ASSIGNED_POD, action, before, record))
            self.queue_resize(record, before)
        elif new.node_name:
            self._bound(old, new)
        elif old is None:
            self.enter(self._view.put_waiting(new))
        elif not self._view.is_assumed(new.full_name):
            self._changed(old, new)

    def _gone(self, old: AdmittedPod) -> None:
        record = self._view.records[old.full_name]
        if old.node_name:
            self._view.remove_assigned(old.full_name)
            self._queue.move(self._names.event(Resource.ASSIGNED_POD, Action.DELETE, record))
            self._queue.delete(old.full_name)
            return
        if self._view.is_assumed(old.full_name):
            self._lost(old.full_name)
        self._queue.delete(old.full_name)
        self._view.remove_waiting(old.full_name)
        if old.nominated_node_name and self._handles(old):
            self._freed(record)

    def _bound(self, old: AdmittedPod | None, new: AdmittedPod) -> None:
        before = self._view.records.get(new.full_name)
        record = self._view.add_assigned(new)
        if self._queue.hears:
            self._queue.move(self._names.event(Resource.ASSIGNED_POD, Action.ADD, new=record))
        self._queue.delete(new.full_name)
        if old is None:
            self.queue_resize(record)
        if before is not None:
            self._view.cluster.drop_nomination(before.id)
            if old is not None and old.nominated_node_name and self._binding_frees_nomination:
                self._freed(before)

    def _changed(self, old: AdmittedPod, new: AdmittedPod) -> None:
        before = self._view.records[new.full_name]
        record = self._view.put_waiting(new)
        if not self._handles(new):
            return
        events = [
            self._names.event(Resource.TARGET_POD, action, before, record)
            for action in pod_changes(before, record)
        ]
        unknown = self._names.event(Resource.UNSCHEDULED_POD, Action.UPDATE).name
        self._queue.update(record, events, unknown)
        if self._groups is not None:
            self._groups.release(self._queue, record)
        if old.nominated_node_name and old.nominated_node_name != new.nominated_node_name:
            self._freed(before)

    def _freed(self, pod: PodRecord) -> None:
        """Requeue the pods of equal or lower priority that a cleared nomination may have blocked."""
        self._queue.move(
            self._names.event(Resource.ASSIGNED_POD, Action.DELETE, pod), not_above(pod.priority)
        )

    def _node(self, old: Node | None, new: Node | None) -> None:
        if new is None:
            assert old is not None
            self.requeue(old, None)
            self._view.remove_node(old.name)
            return
        self.requeue(old, self._view.put_node(new))

    def _object(self, old: TopLevel | None, new: TopLevel | None) -> None:
        self._view.set_objects(self._api.objects, known=_is_known(self._view, old, new))
        self.requeue(old, new)

    def requeue(self, old: TopLevel | None, new: TopLevel | None) -> None:
        """Requeue the pods that a change to a node or another object may make schedulable."""
        if isinstance(old, Node) and isinstance(new, Node):
            for action in node_changes(old, new):
                self._queue.move(self._names.event(Resource.NODE, action, old, new))
        elif isinstance(old or new, Node):
            self._queue.move(
                self._names.event(Resource.NODE, Action.DELETE if new is None else Action.ADD, old, new)
            )
        elif (event := self._names.of_object(old, new)) is not None:
            self._queue.move(event)
        if self._groups is not None and isinstance(new, PodGroup | CompositePodGroup):
            self._groups.release_all(self._queue)


def not_above(priority: int) -> Callable[[PodRecord], bool]:
    """Return a test for pods of this priority or lower."""
    return lambda pod: pod.priority <= priority


def _is_known(view: SchedulerView, old: TopLevel | None, new: TopLevel | None) -> bool:
    """Return whether the scheduler wrote a ResourceClaim itself, so that its cache is already current."""
    if not isinstance(new or old, ResourceClaim):
        return False
    from kschedctl.dra.cluster_devices import ClusterDevices  # needed only with DRA

    claims = ClusterDevices.of(view.cluster).claims()
    return any(claim is new for claim in claims) if new is not None else all(c is not old for c in claims)
