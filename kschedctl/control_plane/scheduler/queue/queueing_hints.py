"""Evaluate the queueing hints of the plugins that rejected a pod."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping
from functools import cached_property
from itertools import product

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.extenders.chain import EXTENDER_PLUGIN_NAME
from kschedctl.control_plane.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    Interest,
    QueueingHintFn,
    Resource,
)
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod
from kschedctl.control_plane.scheduler.queue.unschedulable_pods import HintCache

_SCHEDULABLE_NODE_TOPIC = "on a node that is not cordoned"
_Hints = dict[tuple[str, frozenset[str]], tuple[QueueingHintFn | None, ...]]
"""Queueing hints, keyed by scheduler name and the set of plugins that rejected the pod."""


class PluginQueueingHints:
    """The event registrations of all profiles' plugins.

    Args:
        frameworks: The profiles by scheduler name.
        cluster: The cache that hints read.
        node_add_implies_taint_event: Also register every taint update for plugins that watch node additions
            but not taints.
        skips_futile_retries: See `RunOptions`.
    """

    def __init__(
        self,
        frameworks: Mapping[str, Framework],
        cluster: ClusterState,
        *,
        node_add_implies_taint_event: bool,
        skips_futile_retries: bool = False,
    ) -> None:
        self._skips_futile_retries = skips_futile_retries
        self._cluster = cluster
        self._frameworks = frameworks
        self._node_add_implies_taint_event = node_add_implies_taint_event
        self._plugins_by_event: dict[tuple[Resource, Action], tuple[str, ...]] = {}
        self._hints_by_event: dict[tuple[Resource, Action], _Hints] = {}
        self._last_lookup: tuple[Resource | None, Action | None, _Hints] = (None, None, {})
        self._only_in_tree_plugins = all(framework.has_only_in_tree_plugins for framework in frameworks.values())
        self._objects = cluster.objects
        self._has_resizes = False
        self._profiles_reading_nomination = {
            name for name, framework in frameworks.items() if framework.version.facts.shrunk_nominated_node_requeues
        }
        self._hint_caches: dict[Hashable, HintCache] = {}
        self._profiles_sharing_hints = {name for name, framework in frameworks.items() if framework.can_reuse_failures}

    @cached_property
    def _interests(self) -> dict[tuple[str, str], tuple[Interest, ...]]:
        return {
            (name, plugin.name): _with_implied_taint_interest(plugin.interests(), self._node_add_implies_taint_event)
            for name, framework in self._frameworks.items()
            for plugin in framework.plugins
        }

    def pod_topics(self, pod: QueuedPod) -> Iterator[Hashable]:
        """Yield the topics of the assigned-pod events that may requeue a pod."""
        scheduler_name = pod.record.pod.spec.scheduler_name
        for plugin in pod.unschedulable_plugins:
            interests = self._interests.get((scheduler_name, plugin), ())
            match [interest.labels for interest in interests if interest.resource is Resource.ASSIGNED_POD]:
                case [get_labels] if get_labels is not None and (labels := get_labels(pod.record)):
                    yield from ((plugin, label) for label in labels)
                case [_, *_] if self._needs_schedulable_node(pod, self._frameworks[scheduler_name].plugin(plugin)):
                    yield plugin, _SCHEDULABLE_NODE_TOPIC
                case _:
                    yield plugin, None

    def event_topics(self, event: ClusterEvent) -> Iterable[Hashable]:
        """Return the topics of an assigned-pod event."""
        labels = [label for pod in (event.old, event.new) if pod for label in pod.pod.labels.items()]
        node_topic = None if self._is_on_cordoned_node(event) else _SCHEDULABLE_NODE_TOPIC
        return product(self.registered_plugins(event), (None, node_topic, *labels))

    def _needs_schedulable_node(self, pod: QueuedPod, plugin: AnyPlugin) -> bool:
        """Return whether a retry on behalf of a plugin is futile after a pod has left a cordoned node.

        It is not if the pod can preempt: the departure may have lifted a later filter's rejection elsewhere.
        """
        pod_record = pod.record
        pod_table = self._cluster.pods
        if not (self._skips_futile_retries and self._only_in_tree_plugins and plugin.spec.reads is Reads.USAGE):
            return False
        if NodeUnschedulable.spec.name not in pod.unschedulable_plugins or pod_record.pod.spec.pod_group:
            return False
        if not pod_table.classes.has_priority_below(pod_record.priority):
            return True
        has_lower_priority = (pod_table.classes.priority < pod_record.priority)[pod_table.pod_class]
        return not (has_lower_priority & (pod_table.node >= 0)).any()

    def _is_on_cordoned_node(self, event: ClusterEvent) -> bool:
        row = self._cluster.nodes.row_of.get((event.new or event.old).pod.node_name)
        return row is not None and bool(self._cluster.nodes.unschedulable[row])

    def is_pod_worth_requeuing(self, pod: QueuedPod, event: ClusterEvent) -> bool:
        """Return whether a plugin that rejected a pod wants it requeued for an event.

        Any event requeues a pod that no plugin rejected, or that an extender rejected, because extenders
        register no events.
        """
        if not pod.unschedulable_plugins or EXTENDER_PLUGIN_NAME in pod.unschedulable_plugins:
            return True
        if event.resource is Resource.ANYTHING:
            return event.new is None or event.new is pod.record
        if pod.record.pod.node_name and _is_about_other_node(pod.record.pod.node_name, event):
            return False
        resource, action, hints_by_key = self._last_lookup
        if resource is not event.resource or action is not event.action:
            hints_by_key = self._hints_by_event.setdefault((event.resource, event.action), {})
            self._last_lookup = event.resource, event.action, hints_by_key
        cache_key = (pod.record.pod.spec.scheduler_name, pod.unschedulable_plugins)
        hints = hints_by_key.get(cache_key)
        if hints is None:
            hints = hints_by_key[cache_key] = tuple(self._matching_hints(pod, event))
        return any(hint is None or hint(pod.record, event, self._cluster) for hint in hints)

    def _matching_hints(self, pod: QueuedPod, event: ClusterEvent) -> Iterable[QueueingHintFn | None]:
        """Yield the rejecting plugins' hints for an event. None means that the pod is always requeued."""
        scheduler_name = pod.record.pod.spec.scheduler_name
        for plugin in sorted(pod.unschedulable_plugins):
            for interest in self._interests.get((scheduler_name, plugin), ()):
                if interest.covers(event):
                    yield interest.hint

    def equivalence_key(self, pod: QueuedPod) -> Hashable:
        """Return a key shared by equivalent pods with the same rejectors. A pod with its own claims is unique."""
        pod_class = pod.record.pod_class
        if pod.record.pod.node_name:
            self._has_resizes = True
            return pod.key
        scheduler_name = pod.record.pod.spec.scheduler_name
        if pod.record.pod.status.nominated_node_name and scheduler_name in self._profiles_reading_nomination:
            return pod.key
        if pod_class.has_own_claims or scheduler_name not in self._profiles_sharing_hints:
            return pod.key
        return pod_class.index, pod.unschedulable_plugins

    def hint_cache_for(self, event: ClusterEvent) -> HintCache | None:
        """Return the hint cache for an assigned-pod event, keyed by the pod's class and whether it is bound.

        In-tree hints read nothing else from the pod, except its node for resizes. They do read other objects,
        such as Services for default spreading, so the cache is reset when those change.
        """
        if event.resource is not Resource.ASSIGNED_POD or not self._only_in_tree_plugins:
            return None
        if self._objects is not self._cluster.objects:
            self._objects = self._cluster.objects
            self._hint_caches = {}
        old_pod = event.old
        new_pod = event.new
        classes = [None if pod is None else pod.pod_class.index for pod in (old_pod, new_pod)]
        event_pod = (new_pod or old_pod).pod
        node = self._has_resizes and (event_pod.node_name or event_pod.nominated_node_name)
        cache_key = (event.action, *classes, bool(event_pod.node_name), node, self._is_on_cordoned_node(event))
        hint_cache = self._hint_caches.get(cache_key)
        if hint_cache is None:
            hint_cache = self._hint_caches[cache_key] = HintCache()
        return hint_cache

    def registered_plugins(self, event: ClusterEvent) -> Iterable[str]:
        """Return the plugins of any profile that are registered for an event."""
        cache_key = (event.resource, event.action)
        plugins = self._plugins_by_event.get(cache_key)
        if plugins is None:
            matching_plugins = {
                plugin: None
                for (_, plugin), interests in self._interests.items()
                if any(interest.covers(event) for interest in interests)
            }
            plugins = self._plugins_by_event[cache_key] = (*matching_plugins, EXTENDER_PLUGIN_NAME)
        return plugins


def _is_about_other_node(node: str, event: ClusterEvent) -> bool:
    """Return whether an event is about another existing node or its pods, and so cannot help a resize."""
    if event.resource is Resource.ASSIGNED_POD:
        event_pod = (event.new or event.old).pod
        return bool((event_pod.node_name or event_pod.nominated_node_name) != node)
    return event.resource is Resource.NODE and event.old is not None and event.old.name != node


def _with_implied_taint_interest(
    interests: tuple[Interest, ...], node_add_implies_taint_event: bool
) -> tuple[Interest, ...]:
    node_actions = [interest.actions for interest in interests if interest.resource is Resource.NODE]
    watches_node_add = any(Action.ADD in actions for actions in node_actions)
    watches_taints = any(Action.UPDATE_NODE_TAINT in actions for actions in node_actions)
    if node_add_implies_taint_event and watches_node_add and not watches_taints:
        return (*interests, Interest(Resource.NODE, Action.UPDATE_NODE_TAINT))
    return interests
