"""Evaluate the queueing hints of the plugins that rejected a pod."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping
from functools import cached_property
from itertools import product

from kschedctl.cluster.state import ClusterState
from kschedctl.extenders.chain import EXTENDER
from kschedctl.framework.cluster_event import Action, ClusterEvent, Hint, Interest, Resource
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.runtime import Framework
from kschedctl.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.run.queued_pod import QueuedPod
from kschedctl.run.unschedulable import HelpedKinds

_SCHEDULABLE_NODE = "on a node that is not cordoned"
_Hints = dict[tuple[str, frozenset[str]], tuple[Hint | None, ...]]
"""Queueing hints, keyed by scheduler name and the set of plugins that rejected the pod."""


class PluginWakes:
    """The event registrations of all profiles' plugins.

    Args:
        frameworks: The profiles by scheduler name.
        cluster: The cache that hints read.
        taints_wake_whom_nodes_wake: Also register every taint update for plugins that watch node additions
            but not taints.
        skips_futile_retries: See `RunOptions`.
    """

    def __init__(
        self,
        frameworks: Mapping[str, Framework],
        cluster: ClusterState,
        *,
        taints_wake_whom_nodes_wake: bool,
        skips_futile_retries: bool = False,
    ) -> None:
        self._skips_futile_retries = skips_futile_retries
        self._cluster = cluster
        self._frameworks, self._watches_taints = frameworks, taints_wake_whom_nodes_wake
        self._listeners: dict[tuple[Resource, Action], tuple[str, ...]] = {}
        self._hints: dict[tuple[Resource, Action], _Hints] = {}
        self._latest: tuple[Resource | None, Action | None, _Hints] = (None, None, {})
        self._is_known = all(framework.is_known for framework in frameworks.values())
        self._objects = cluster.objects
        self._has_resizes = False
        self._by_nomination = {
            name for name, f in frameworks.items() if f.version.facts.shrunk_nominated_node_requeues
        }
        self._answers: dict[Hashable, HelpedKinds] = {}
        self._alike = {name for name, framework in frameworks.items() if framework.equal_pods_fail_alike}

    @cached_property
    def _interests(self) -> dict[tuple[str, str], tuple[Interest, ...]]:
        return {
            (name, plugin.name): _interests(plugin.interests(), self._watches_taints)
            for name, framework in self._frameworks.items()
            for plugin in framework.plugins
        }

    def topics_of_pod(self, pod: QueuedPod) -> Iterator[Hashable]:
        """Yield the topics of the assigned-pod events that may requeue a pod."""
        scheduler = pod.record.pod.spec.scheduler_name
        for plugin in pod.rejectors:
            interests = self._interests.get((scheduler, plugin), ())
            match [interest.labels for interest in interests if interest.resource is Resource.ASSIGNED_POD]:
                case [labels_of] if labels_of is not None and (labels := labels_of(pod.record)):
                    yield from ((plugin, label) for label in labels)
                case [_, *_] if self._needs_schedulable_node(pod, self._frameworks[scheduler].plugin(plugin)):
                    yield plugin, _SCHEDULABLE_NODE
                case _:
                    yield plugin, None

    def topics_of_event(self, event: ClusterEvent) -> Iterable[Hashable]:
        """Return the topics of an assigned-pod event."""
        labels = [label for pod in (event.old, event.new) if pod for label in pod.pod.labels.items()]
        node = None if self._is_on_cordoned_node(event) else _SCHEDULABLE_NODE
        return product(self.listeners(event), (None, node, *labels))

    def _needs_schedulable_node(self, pod: QueuedPod, plugin: AnyPlugin) -> bool:
        """Return whether a retry on behalf of a plugin is futile after a pod has left a cordoned node.

        It is not if the pod can preempt: the departure may have lifted a later filter's rejection elsewhere.
        """
        record, table = pod.record, self._cluster.pods
        if not (self._skips_futile_retries and self._is_known and plugin.spec.reads is Reads.USAGE):
            return False
        if NodeUnschedulable.spec.name not in pod.rejectors or record.pod.spec.pod_group:
            return False
        if not table.classes.has_priority_below(record.priority):
            return True
        return not ((table.classes.priority < record.priority)[table.pod_class] & (table.node >= 0)).any()

    def _is_on_cordoned_node(self, event: ClusterEvent) -> bool:
        row = self._cluster.nodes.row_of.get((event.new or event.old).pod.node_name)
        return row is not None and bool(self._cluster.nodes.unschedulable[row])

    def helps(self, pod: QueuedPod, event: ClusterEvent) -> bool:
        """Return whether a plugin that rejected a pod wants it requeued for an event.

        Any event requeues a pod that no plugin rejected, or that an extender rejected, because extenders
        register no events.
        """
        if not pod.rejectors or EXTENDER in pod.rejectors:
            return True
        if event.resource is Resource.ANYTHING:
            return event.new is None or event.new is pod.record
        if pod.record.pod.node_name and _is_elsewhere(pod.record.pod.node_name, event):
            return False
        resource, action, known = self._latest
        if resource is not event.resource or action is not event.action:
            known = self._hints.setdefault((event.resource, event.action), {})
            self._latest = event.resource, event.action, known
        asked = (pod.record.pod.spec.scheduler_name, pod.rejectors)
        hints = known.get(asked)
        if hints is None:
            hints = known[asked] = tuple(self._hints_of(pod, event))
        return any(hint is None or hint(pod.record, event, self._cluster) for hint in hints)

    def _hints_of(self, pod: QueuedPod, event: ClusterEvent) -> Iterable[Hint | None]:
        """Yield the rejecting plugins' hints for an event. None means that the pod is always requeued."""
        scheduler = pod.record.pod.spec.scheduler_name
        for plugin in sorted(pod.rejectors):
            for interest in self._interests.get((scheduler, plugin), ()):
                if interest.covers(event):
                    yield interest.hint

    def kind_of(self, pod: QueuedPod) -> Hashable:
        """Return a key shared by equivalent pods with the same rejectors. A pod with its own claims is unique."""
        of_class = pod.record.pod_class
        if pod.record.pod.node_name:
            self._has_resizes = True
            return pod.key
        if (
            pod.record.pod.status.nominated_node_name
            and pod.record.pod.spec.scheduler_name in self._by_nomination
        ):
            return pod.key
        if of_class.has_own_claims or pod.record.pod.spec.scheduler_name not in self._alike:
            return pod.key
        return of_class.index, pod.rejectors

    def answers(self, event: ClusterEvent) -> HelpedKinds | None:
        """Return the hint cache for an assigned-pod event, keyed by the pod's class and whether it is bound.

        In-tree hints read nothing else from the pod, except its node for resizes. They do read other objects,
        such as Services for default spreading, so the cache is reset when those change.
        """
        if event.resource is not Resource.ASSIGNED_POD or not self._is_known:
            return None
        if self._objects is not self._cluster.objects:
            self._objects, self._answers = self._cluster.objects, {}
        old, new = event.old, event.new
        classes = [None if pod is None else pod.pod_class.index for pod in (old, new)]
        subject = (new or old).pod
        node = self._has_resizes and (subject.node_name or subject.nominated_node_name)
        alike = (event.action, *classes, bool(subject.node_name), node, self._is_on_cordoned_node(event))
        known = self._answers.get(alike)
        if known is None:
            known = self._answers[alike] = HelpedKinds()
        return known

    def listeners(self, event: ClusterEvent) -> Iterable[str]:
        """Return the plugins of any profile that are registered for an event."""
        key = (event.resource, event.action)
        known = self._listeners.get(key)
        if known is None:
            found = {
                plugin: None
                for (_, plugin), interests in self._interests.items()
                if any(interest.covers(event) for interest in interests)
            }
            known = self._listeners[key] = (*found, EXTENDER)
        return known


def _is_elsewhere(node: str, event: ClusterEvent) -> bool:
    """Return whether an event is about another existing node or its pods, and so cannot help a resize."""
    if event.resource is Resource.ASSIGNED_POD:
        subject = (event.new or event.old).pod
        return bool((subject.node_name or subject.nominated_node_name) != node)
    return event.resource is Resource.NODE and event.old is not None and event.old.name != node


def _interests(own: tuple[Interest, ...], taints_wake_whom_nodes_wake: bool) -> tuple[Interest, ...]:
    node = [interest.actions for interest in own if interest.resource is Resource.NODE]
    hears_of_nodes = any(Action.ADD in actions for actions in node)
    hears_of_taints = any(Action.UPDATE_NODE_TAINT in actions for actions in node)
    if taints_wake_whom_nodes_wake and hears_of_nodes and not hears_of_taints:
        return (*own, Interest(Resource.NODE, Action.UPDATE_NODE_TAINT))
    return own
