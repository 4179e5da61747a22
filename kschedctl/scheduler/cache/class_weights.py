"""What a pod of each class adds to a count. A selector usually matches a few of thousands of classes."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import numpy.typing as npt

from kschedctl.scheduler.cache.arrays import Ints


class ClassWeights:
    """A sparse int64 (C,) array.

    Attributes:
        amounts: The nonzero weights by class index.
        size: The number of classes C that have been evaluated.
    """

    __slots__ = ("_columns", "amounts", "size")

    def __init__(self, amounts: Mapping[int, int], size: int) -> None:
        self.amounts, self.size = dict(amounts), size
        self._columns: Ints | None = None

    @classmethod
    def from_dense(cls, dense: Ints) -> ClassWeights:
        """Convert an int64 (C,) array."""
        indexes = np.flatnonzero(dense)
        return cls(dict(zip(indexes.tolist(), dense[indexes].tolist(), strict=True)), len(dense))

    def to_dense(self) -> Ints:
        """Return a new int64 (C,) array."""
        if self._columns is None or self._columns.shape[1] < len(self.amounts):
            self._columns = np.array([list(self.amounts), list(self.amounts.values())], np.int64)
        dense = np.zeros(self.size, np.int64)
        dense[self._columns[0]] = self._columns[1]
        return dense

    def __array__(self, dtype: npt.DTypeLike | None = None, copy: bool | None = None) -> Ints:
        return self.to_dense()

    def __getitem__(self, classes: Ints) -> Ints:
        return self.to_dense()[classes]

    def __len__(self) -> int:
        return self.size
