"""One order of the events that a real cluster runs concurrently, or decides at random."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, TypeVar

from kschedctl.control_plane.scheduler.cycle.options import TiePreference
from kschedctl.control_plane.workloads import WorkloadKey

_T = TypeVar("_T")
_RANK_BYTES: Final = 7
Ties = tuple[TiePreference, ...]


class LateDeletion(NamedTuple):
    """Makes a rollout delete some old pods as late as its ReplicaSet's ranking allows.

    Attributes:
        workload: The workload. Its pods also arrive after those of others.
        pods: The names of those old pods, which lose every tie.
        ties: Sends its new pods to the nodes of its other old pods, which then rank first.
    """

    workload: WorkloadKey
    pods: frozenset[str]
    ties: TiePreference


class EventOrder:
    """Decides races and random choices.

    A choice depends only on the seed and on the names involved. So a fork, a worker process and a repeated run all
    decide alike.

    Attributes:
        late_deletions: The choices that are made on purpose, and not by the seed.
        ties: The score ties that are broken on purpose.
        read_count: How often the seed has been read. What reads it not once would go the same way with every seed.
    """

    def __init__(self, seed: int = 0, late_deletions: tuple[LateDeletion, ...] = (), ties: Ties = ()) -> None:
        self._seed = seed
        self.late_deletions = late_deletions
        self.ties = ties
        self._last: set[tuple[object, ...]] = {late.workload for late in late_deletions}
        self._last.update((name,) for late in late_deletions for name in late.pods)
        self.read_count = 0

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, EventOrder):
            return False
        return (self._seed, self._last, self.ties) == (other._seed, other._last, other.ties)

    def __hash__(self) -> int:
        return hash(self._seed)

    def __repr__(self) -> str:
        return f"EventOrder(seed={self._seed})"

    def __reduce__(self) -> tuple[type[EventOrder], tuple[int, tuple[LateDeletion, ...], Ties]]:
        # This counts as a read, because the copy's reads are not seen here.
        return EventOrder, (self.seed, self.late_deletions, self.ties)

    @property
    def was_read(self) -> bool:
        """Whether anything has read the seed."""
        return self.read_count > 0

    @property
    def seed(self) -> int:
        """0 keeps everything in the order of the input."""
        self.read_count += 1
        return self._seed

    def rank(self, *names: object) -> int:
        """Return a sort key that breaks a tie. In the order of the input, all ranks are 0."""
        if not self.seed:
            return 0
        from hashlib import blake2b  # slow to import, and most commands use one order

        rank = int.from_bytes(blake2b(repr((self.seed, *names)).encode(), digest_size=_RANK_BYTES).digest())
        return rank + (1 << 8 * _RANK_BYTES) if self._last and names in self._last else rank

    def arrival_rank(self, workload: WorkloadKey, pod: tuple[str, str]) -> int:
        """Return the `rank` of a new pod: that of its workload for odd seeds, and its own for even ones."""
        return self.rank(*(workload if self.seed % 2 else pod))

    def shuffled(self, items: Iterable[_T], name: Callable[[_T], object]) -> list[_T]:
        """Return concurrent items in this order. Items of the same name keep their own order."""
        return sorted(items, key=lambda item: self.rank(name(item))) if self.seed else list(items)
