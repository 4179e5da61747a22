"""The unschedulable pool. Equivalent pods are grouped into kinds, so that hints run once per kind."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator

from msgspec import Struct, field

from kschedctl.run.queued_pod import QueuedPod


class WaitingKind(Struct, eq=False):
    """Equivalent pods that the same plugins rejected.

    Attributes:
        number: A serial number, starting at 1.
        rejectors: The plugins that rejected them.
        pods: The pods by key. Once it is empty, later pods start a new kind with a new number.
        topics: The keys under which events find it.
    """

    number: int
    rejectors: frozenset[str]
    pods: dict[str, QueuedPod] = field(default_factory=dict)
    topics: tuple[Hashable, ...] = ()


class HelpedKinds(Struct):
    """Cached hint results for equivalent events.

    Attributes:
        asked: All kinds up to this number have been evaluated.
        helped: The kinds that such an event requeues.
    """

    asked: int = 0
    helped: list[WaitingKind] = field(default_factory=list)


class UnschedulablePods:
    """Pods that are waiting for a cluster event."""

    def __init__(self) -> None:
        self._kind_of: dict[str, Hashable] = {}
        self._kinds: dict[Hashable, WaitingKind] = {}
        self._numbered = 0
        self._rejected_by: dict[Hashable, dict[Hashable, WaitingKind]] = {}

    def __len__(self) -> int:
        return len(self._kind_of)

    def __iter__(self) -> Iterator[QueuedPod]:
        """Iterate over the pods, sorted by key."""
        found = [pod for kind in self._kinds.values() for pod in kind.pods.values()]
        return iter(sorted(found, key=lambda pod: pod.key))

    def add(self, pod: QueuedPod, kind: Hashable, topics: Iterable[Hashable] = ()) -> None:
        """Add a pod under its rejectors and `topics`. The same events must requeue all pods of one `kind`."""
        known = self._kinds.get(kind)
        if known is None:
            self._numbered += 1
            known = self._kinds[kind] = WaitingKind(self._numbered, pod.rejectors)
            known.topics = (*pod.rejectors, *dict.fromkeys(topics))
            for topic in known.topics:
                self._rejected_by.setdefault(topic, {})[kind] = known
        known.pods[pod.key] = pod
        self._kind_of[pod.key] = kind

    def remove(self, key: str) -> None:
        """Remove a pod."""
        kind = self._kind_of.pop(key)
        known = self._kinds[kind]
        del known.pods[key]
        if not known.pods:
            del self._kinds[kind]
            for topic in known.topics:
                del self._rejected_by[topic][kind]

    def helped(
        self, helps: Callable[[WaitingKind], bool], rejectors: Iterable[Hashable] | None, answers: HelpedKinds
    ) -> list[WaitingKind]:
        """Return the kinds that an event requeues, evaluating only those that are not cached yet.

        Args:
            helps: Evaluates the hints for one kind.
            rejectors: Consider only kinds with one of these rejectors or topics, or all if None.
            answers: The cache for equivalent events. It is updated.
        """
        if answers.asked < self._numbered:
            kinds = self._kinds.values() if rejectors is None else self._rejected(rejectors)
            answers.helped += [kind for kind in kinds if kind.number > answers.asked and helps(kind)]
            answers.asked = self._numbered
        if not all(kind.pods for kind in answers.helped):
            answers.helped = [kind for kind in answers.helped if kind.pods]
        return answers.helped

    def _rejected(self, rejectors: Iterable[Hashable]) -> Iterable[WaitingKind]:
        found: dict[Hashable, WaitingKind] = {}
        for plugin in rejectors:
            if plugin in self._rejected_by:
                found |= self._rejected_by[plugin]
        return found.values()
