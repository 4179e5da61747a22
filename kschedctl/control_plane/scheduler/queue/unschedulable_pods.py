"""The unschedulable pool. Equivalent pods are grouped into kinds, so that hints run once per kind."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod


class EquivalentPods(Struct, eq=False):
    """Equivalent pods that the same plugins rejected.

    Attributes:
        serial: A serial number, starting at 1.
        unschedulable_plugins: The plugins that rejected them.
        pods: The pods by key. Once it is empty, later pods start a new kind with a new number.
        topics: The keys under which events find it.
    """

    serial: int
    unschedulable_plugins: frozenset[str]
    pods: dict[str, QueuedPod] = field(default_factory=dict)
    topics: tuple[Hashable, ...] = ()


class HintCache(Struct):
    """Cached hint results for equivalent events.

    Attributes:
        last_evaluated_serial: All kinds up to this number have been evaluated.
        buckets_to_requeue: The kinds that such an event requeues.
    """

    last_evaluated_serial: int = 0
    buckets_to_requeue: list[EquivalentPods] = field(default_factory=list)


class UnschedulablePods:
    """Pods that are waiting for a cluster event."""

    def __init__(self) -> None:
        self._bucket_key_by_pod: dict[str, Hashable] = {}
        self._buckets: dict[Hashable, EquivalentPods] = {}
        self._last_serial = 0
        self._buckets_by_topic: dict[Hashable, dict[Hashable, EquivalentPods]] = {}

    def __len__(self) -> int:
        return len(self._bucket_key_by_pod)

    def waiting_since_before(self, timestamp: int) -> list[QueuedPod]:
        """Return the pods that entered the pool before a time, sorted by key."""
        pods = [pod for bucket in self._buckets.values() for pod in bucket.pods.values() if pod.timestamp < timestamp]
        return sorted(pods, key=lambda pod: pod.key)

    def add(self, pod: QueuedPod, bucket_key: Hashable, topics: Iterable[Hashable] = ()) -> None:
        """Add a pod under its rejectors and `topics`. The same events must requeue all pods of one `bucket_key`."""
        bucket = self._buckets.get(bucket_key)
        if bucket is None:
            self._last_serial += 1
            bucket = self._buckets[bucket_key] = EquivalentPods(self._last_serial, pod.unschedulable_plugins)
            bucket.topics = (*pod.unschedulable_plugins, *dict.fromkeys(topics))
            for topic in bucket.topics:
                self._buckets_by_topic.setdefault(topic, {})[bucket_key] = bucket
        bucket.pods[pod.key] = pod
        self._bucket_key_by_pod[pod.key] = bucket_key

    def remove(self, pod_key: str) -> None:
        """Remove a pod."""
        bucket_key = self._bucket_key_by_pod.pop(pod_key)
        bucket = self._buckets[bucket_key]
        del bucket.pods[pod_key]
        if not bucket.pods:
            del self._buckets[bucket_key]
            for topic in bucket.topics:
                del self._buckets_by_topic[topic][bucket_key]

    def has_rejector(self, plugins: Iterable[str]) -> bool:
        """Return whether one of some plugins has rejected a waiting pod."""
        return any(map(self._buckets_by_topic.get, plugins))

    def buckets_to_requeue(
        self,
        should_requeue: Callable[[EquivalentPods], bool],
        topics: Iterable[Hashable] | None,
        hint_cache: HintCache,
    ) -> list[EquivalentPods]:
        """Return the kinds that an event requeues, evaluating only those that are not cached yet.

        Args:
            should_requeue: Evaluates the hints for one kind.
            topics: Consider only kinds with one of these rejectors or topics, or all if None.
            hint_cache: The cache for equivalent events. It is updated.
        """
        if hint_cache.last_evaluated_serial < self._last_serial:
            buckets = self._buckets.values() if topics is None else self._buckets_with_topics(topics)
            hint_cache.buckets_to_requeue += [
                bucket
                for bucket in buckets
                if bucket.serial > hint_cache.last_evaluated_serial and should_requeue(bucket)
            ]
            hint_cache.last_evaluated_serial = self._last_serial
        if not all(bucket.pods for bucket in hint_cache.buckets_to_requeue):
            hint_cache.buckets_to_requeue = [bucket for bucket in hint_cache.buckets_to_requeue if bucket.pods]
        return hint_cache.buckets_to_requeue

    def _buckets_with_topics(self, topics: Iterable[Hashable]) -> Iterable[EquivalentPods]:
        buckets: dict[Hashable, EquivalentPods] = {}
        for topic in topics:
            if topic in self._buckets_by_topic:
                buckets |= self._buckets_by_topic[topic]
        return buckets.values()
