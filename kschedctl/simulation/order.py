"""One order of the events that a real cluster runs concurrently, or decides at random."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

from msgspec import Struct

_T = TypeVar("_T")


class EventOrder(Struct, frozen=True):
    """Decides races and random choices.

    A choice depends only on the seed and on the names involved. It has no state, so a fork, a worker process and a
    repeated run all decide alike.

    Attributes:
        seed: 0 keeps everything in the order of the input.
    """

    seed: int = 0

    def rank(self, *names: object) -> int:
        """Return a sort key that breaks a tie. In the order of the input, all ranks are 0."""
        if not self.seed:
            return 0
        from hashlib import blake2b  # slow to import, and most commands use one order

        return int.from_bytes(blake2b(repr((self.seed, *names)).encode(), digest_size=7).digest())

    def shuffled(self, items: Iterable[_T], name: Callable[[_T], object]) -> list[_T]:
        """Return concurrent items in this order. Items of the same name keep their own order."""
        return sorted(items, key=lambda item: self.rank(name(item))) if self.seed else list(items)
