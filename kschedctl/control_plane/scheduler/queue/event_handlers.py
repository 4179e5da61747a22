"""The scheduler's event handlers: each watch event updates the cache first, and then the queue."""

from __future__ import annotations

from collections.abc import Callable, Collection

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Resource
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer, WatchEvent
from kschedctl.control_plane.scheduler.queue.event_factory import ClusterEventFactory
from kschedctl.control_plane.scheduler.queue.pod_groups import PodGroupTracker
from kschedctl.control_plane.scheduler.queue.scheduler_cache import SchedulerCache
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup
from kschedctl.objects.quantity import Quantity, parse_quantity

RESIZE_ADDED = "AssignedPodResize"


def node_scheduling_properties_change(old_node: Node, new_node: Node) -> list[Action]:
    """Return the actions of a node update, in the order in which the queue receives them."""
    was_uncordoned = old_node.spec.unschedulable and not new_node.spec.unschedulable
    has_new_preemption_policy = old_node.spec.pod_preemption_policy != new_node.spec.pod_preemption_policy
    change_checks = [
        # Upstream reports an uncordon as a taint change.
        (Action.UPDATE_NODE_TAINT, was_uncordoned),
        (Action.UPDATE_NODE_ALLOCATABLE, _allocatable(old_node) != _allocatable(new_node)),
        (Action.UPDATE_NODE_LABEL, old_node.metadata.labels != new_node.metadata.labels),
        (Action.UPDATE_NODE_TAINT, old_node.spec.taints != new_node.spec.taints),
        (Action.UPDATE_NODE_CONDITION, _condition_statuses(old_node) != _condition_statuses(new_node)),
        (Action.UPDATE_NODE_ANNOTATION, old_node.metadata.annotations != new_node.metadata.annotations),
        (Action.UPDATE_NODE_DECLARED_FEATURE, old_node.status.declared_features != new_node.status.declared_features),
        (Action.UPDATE_NODE_PREEMPTION_POLICY, has_new_preemption_policy),
    ]
    return [action for action, has_changed in change_checks if has_changed]


def _allocatable(node: Node) -> dict[str, Quantity]:
    return {name: parse_quantity(raw_quantity) for name, raw_quantity in node.status.allocatable.items()}


def _condition_statuses(node: Node) -> dict[str, str]:
    return {condition.type: condition.status for condition in node.status.conditions}


def pod_scheduling_properties_change(old_record: PodRecord, new_record: PodRecord) -> list[Action]:
    """Return the actions of a pod update in delivery order, or a generic update if none applies."""
    old_pod = old_record.pod
    new_pod = new_record.pod
    was_ungated = bool(old_pod.spec.scheduling_gates) and not new_pod.spec.scheduling_gates
    change_checks = [
        (Action.UPDATE_POD_LABEL, old_pod.labels != new_pod.labels),
        (Action.UPDATE_POD_SCALE_DOWN, _is_scale_down(old_record, new_record)),
        (Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED, was_ungated),
        # Upstream compares only the number of tolerations.
        (Action.UPDATE_POD_TOLERATION, len(old_pod.spec.tolerations) != len(new_pod.spec.tolerations)),
        (Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM, _claim_statuses(old_record) != _claim_statuses(new_record)),
    ]
    return [action for action, has_changed in change_checks if has_changed] or [Action.UPDATE]


def _is_scale_down(old_record: PodRecord, new_record: PodRecord) -> bool:
    if old_record.pod_class.demand is new_record.pod_class.demand:
        return False
    new_quantities = new_record.pod_class.quantities
    return any(
        name not in new_quantities or old_quantity.milli_value() > new_quantities[name].milli_value()
        for name, old_quantity in old_record.pod_class.quantities.items()
    )


def _claim_statuses(pod_record: PodRecord) -> tuple[object, object]:
    status = pod_record.pod.status
    return status.resource_claim_statuses, status.extended_resource_claim_status


class EventHandlers:
    """Delivers watch events to the scheduler.

    Args:
        api: The source of the events.
        cache: The scheduler's cache.
        queue: The scheduling queue.
        event_factory: Creates cluster events.
        scheduler_names: The scheduler names whose pods are queued.
        groups: The pod groups, if group scheduling is enabled.
        binding_frees_nomination: Whether binding a nominated pod requeues the pods that it may have blocked.
        gated_are_nominated: Whether a new pod's nomination counts while the pod is gated.
        on_assumed_pod_deleted: Called when an assumed pod is deleted.
        resize_schedulers: The scheduler names whose bound pods are queued for a deferred resize.
    """

    def __init__(
        self,
        api: ApiServer,
        cache: SchedulerCache,
        queue: SchedulingQueue,
        event_factory: ClusterEventFactory,
        scheduler_names: Collection[str],
        *,
        groups: PodGroupTracker | None,
        binding_frees_nomination: bool,
        gated_are_nominated: bool,
        on_assumed_pod_deleted: Callable[[str], None],
        resize_schedulers: Collection[str] = (),
    ) -> None:
        self._resize_schedulers = resize_schedulers
        self._api = api
        self._cache = cache
        self._queue = queue
        self._event_factory = event_factory
        self._scheduler_names = scheduler_names
        self._groups = groups
        self._binding_frees_nomination = binding_frees_nomination
        self._gated_are_nominated = gated_are_nominated
        self._on_assumed_pod_deleted = on_assumed_pod_deleted

    def handle(self, watch_event: WatchEvent) -> None:
        """Handle one watch event."""
        match watch_event.new if watch_event.new is not None else watch_event.old:
            case AdmittedPod():
                self._handle_pod_event(watch_event.old, watch_event.new)  # type: ignore[arg-type]
            case Node():
                self._handle_node_event(watch_event.old, watch_event.new)  # type: ignore[arg-type]
            case _:
                self._handle_object_event(watch_event.old, watch_event.new)  # type: ignore[arg-type]

    def add_pod_to_scheduling_queue(self, pod: PodRecord) -> None:
        """Queue an unbound pod if one of the profiles is responsible for it."""
        if self._responsible_for_pod(pod.pod):
            if self._gated_are_nominated:
                self._cache.nominate(pod, pod.pod.nominated_node_name)
            self._queue.add(pod, self._event_factory.name(Resource.UNSCHEDULED_POD, Action.ADD))
            if self._groups is not None:
                self._groups.retry_gated_members(self._queue, pod)

    def queue_resize(self, pod: PodRecord, old_record: PodRecord | None = None) -> None:
        """Keep a bound pod in the queue for as long as its deferred resize awaits evaluation."""
        if pod.pod.spec.scheduler_name not in self._resize_schedulers:
            return
        if not pod.pod.awaits_resize_evaluation:
            self._queue.delete(pod.full_name)
        elif old_record is None or not old_record.pod.awaits_resize_evaluation:
            self._queue.add(pod, RESIZE_ADDED)
        else:
            self._update_in_queue(old_record, pod)

    def _update_in_queue(self, old_record: PodRecord, new_record: PodRecord) -> None:
        actions = pod_scheduling_properties_change(old_record, new_record)
        events = [self._event_factory.event(Resource.TARGET_POD, action, old_record, new_record) for action in actions]
        self._queue.update(new_record, events, self._event_factory.name(Resource.UNSCHEDULED_POD, Action.UPDATE))

    def _requeue_for(self, resource: Resource, action: Action, old: object, new: object) -> None:
        self._queue.move_all_to_active_or_backoff_queue(self._event_factory.event(resource, action, old, new))

    def start(self, pod: PodRecord) -> None:
        """Add a pod to the node in its `spec.nodeName`."""
        cluster = self._cache.cluster
        self._cache.records[pod.full_name] = pod
        cluster.assume(pod.id, cluster.nodes.row_of[pod.pod.node_name])
        self._requeue_for(Resource.ASSIGNED_POD, Action.ADD, None, pod)

    def _responsible_for_pod(self, pod: AdmittedPod) -> bool:
        return pod.spec.scheduler_name in self._scheduler_names

    def _handle_pod_event(self, old_pod: AdmittedPod | None, new_pod: AdmittedPod | None) -> None:
        if new_pod is None:
            assert old_pod is not None
            self._delete_pod(old_pod)
        elif new_pod.node_name and old_pod is not None and old_pod.node_name:
            old_record = self._cache.records[new_pod.full_name]
            pod_record = self._cache.update_assigned(new_pod)
            for action in pod_scheduling_properties_change(old_record, pod_record):
                self._requeue_for(Resource.ASSIGNED_POD, action, old_record, pod_record)
            self.queue_resize(pod_record, old_record)
        elif new_pod.node_name:
            self._handle_bound_pod(old_pod, new_pod)
        elif old_pod is None:
            self.add_pod_to_scheduling_queue(self._cache.put_unassigned(new_pod))
        elif not self._cache.is_assumed(new_pod.full_name):
            self._update_pod_in_scheduling_queue(old_pod, new_pod)

    def _delete_pod(self, deleted_pod: AdmittedPod) -> None:
        pod_record = self._cache.records[deleted_pod.full_name]
        if deleted_pod.node_name:
            self._cache.remove_assigned(deleted_pod.full_name)
            self._requeue_for(Resource.ASSIGNED_POD, Action.DELETE, pod_record, None)
            self._queue.delete(deleted_pod.full_name)
            return
        if self._cache.is_assumed(deleted_pod.full_name):
            self._on_assumed_pod_deleted(deleted_pod.full_name)
        self._queue.delete(deleted_pod.full_name)
        self._cache.remove_unassigned(deleted_pod.full_name)
        if deleted_pod.nominated_node_name and self._responsible_for_pod(deleted_pod):
            self._requeue_after_nomination_cleared(pod_record)

    def _handle_bound_pod(self, old_pod: AdmittedPod | None, new_pod: AdmittedPod) -> None:
        old_record = self._cache.records.get(new_pod.full_name)
        pod_record = self._cache.add_assigned(new_pod)
        if self._queue.needs_events:
            self._requeue_for(Resource.ASSIGNED_POD, Action.ADD, None, pod_record)
        self._queue.delete(new_pod.full_name)
        if old_pod is None:
            self.queue_resize(pod_record)
        if old_record is not None:
            self._cache.cluster.drop_nomination(old_record.id)
            if old_pod is not None and old_pod.nominated_node_name and self._binding_frees_nomination:
                self._requeue_after_nomination_cleared(old_record)

    def _update_pod_in_scheduling_queue(self, old_pod: AdmittedPod, new_pod: AdmittedPod) -> None:
        old_record = self._cache.records[new_pod.full_name]
        pod_record = self._cache.put_unassigned(new_pod)
        if not self._responsible_for_pod(new_pod):
            return
        self._update_in_queue(old_record, pod_record)
        if self._groups is not None:
            self._groups.retry_gated_members(self._queue, pod_record)
        if old_pod.nominated_node_name and old_pod.nominated_node_name != new_pod.nominated_node_name:
            self._requeue_after_nomination_cleared(old_record)

    def _requeue_after_nomination_cleared(self, pod: PodRecord) -> None:
        """Requeue the pods of equal or lower priority that a cleared nomination may have blocked."""
        event = self._event_factory.event(Resource.ASSIGNED_POD, Action.DELETE, pod)
        self._queue.move_all_to_active_or_backoff_queue(event, priority_at_most(pod.priority))

    def _handle_node_event(self, old_node: Node | None, new_node: Node | None) -> None:
        if new_node is None:
            assert old_node is not None
            self.requeue(old_node, None)
            self._cache.remove_node(old_node.name)
            return
        self.requeue(old_node, self._cache.put_node(new_node))

    def _handle_object_event(self, old_object: TopLevel | None, new_object: TopLevel | None) -> None:
        is_own_write = _is_own_claim_write(self._cache, old_object, new_object)
        self._cache.set_objects(self._api.objects, is_own_write=is_own_write)
        self.requeue(old_object, new_object)

    def requeue(self, old_object: TopLevel | None, new_object: TopLevel | None) -> None:
        """Requeue the pods that a change to a node or another object may make schedulable."""
        if isinstance(old_object, Node) and isinstance(new_object, Node):
            for action in node_scheduling_properties_change(old_object, new_object):
                self._requeue_for(Resource.NODE, action, old_object, new_object)
        elif isinstance(old_object or new_object, Node):
            self._requeue_for(
                Resource.NODE, Action.DELETE if new_object is None else Action.ADD, old_object, new_object
            )
        elif (event := self._event_factory.event_for_object(old_object, new_object)) is not None:
            self._queue.move_all_to_active_or_backoff_queue(event)
        if self._groups is not None and isinstance(new_object, PodGroup | CompositePodGroup):
            self._groups.retry_all_gated_members(self._queue)


def priority_at_most(priority: int) -> Callable[[PodRecord], bool]:
    """Return a test for pods of this priority or lower."""
    return lambda pod: pod.priority <= priority


def _is_own_claim_write(cache: SchedulerCache, old_object: TopLevel | None, new_object: TopLevel | None) -> bool:
    """Return whether the scheduler wrote a ResourceClaim itself, so that its cache is already current."""
    if not isinstance(new_object or old_object, ResourceClaim):
        return False
    from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices  # needed only with DRA

    claims = ClusterDevices.for_cluster(cache.cluster).claims()
    if new_object is None:
        return all(claim is not old_object for claim in claims)
    return any(claim is new_object for claim in claims)
