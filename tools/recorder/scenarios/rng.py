"""The source of random draws.

A seed identifies a scenario only while the draws keep their order, so adding, removing, or moving a draw changes
every scenario of the category. Never draw from a set, whose order depends on PYTHONHASHSEED.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

Option = TypeVar("Option")


class Rng(random.Random):
    """A random number generator with the draws that scenarios need most."""

    def chance(self, probability: float) -> bool:
        """Return True with the given probability."""
        return self.random() < probability

    def pick(self, *options: Any) -> Any:
        """Return one of several JSON values. Repeat a value to make it more likely."""
        return self.choice(options)

    def subset(self, options: Sequence[Option], min_size: int = 0, max_size: int | None = None) -> list[Option]:
        """Return some of the options, in random order."""
        limit = len(options) if max_size is None else min(max_size, len(options))
        return self.sample(options, self.randint(min_size, limit))

    def indexes(self, min_count: int, max_count: int) -> range:
        """Return a range of random length that starts at zero."""
        return range(self.randint(min_count, max_count))

    def optional(self, probability: float, **fields: Any) -> dict[str, Any]:
        """Return the fields with the given probability, and otherwise no fields."""
        return fields if self.chance(probability) else {}


ScenarioGenerator = Callable[[Rng], dict[str, Any]]
"""Draws one scenario, without its name and version."""
