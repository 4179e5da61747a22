"""What a pod of each class adds to a count. A selector usually matches a few of thousands of classes."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import numpy.typing as npt

from kschedctl.control_plane.scheduler.cache.arrays import Ints


class ClassWeights:
    """A sparse int64 (C,) array.

    Attributes:
        amounts: The nonzero weights by class index.
        size: The number of classes C that have been evaluated.
    """

    __slots__ = ("_index_weight_arrays", "amounts", "size")

    def __init__(self, amounts: Mapping[int, int], size: int) -> None:
        self.amounts = dict(amounts)
        self.size = size
        self._index_weight_arrays: Ints | None = None

    @classmethod
    def from_dense(cls, dense_weights: Ints) -> ClassWeights:
        """Convert an int64 (C,) array."""
        indexes = np.flatnonzero(dense_weights)
        return cls(dict(zip(indexes.tolist(), dense_weights[indexes].tolist(), strict=True)), len(dense_weights))

    def to_dense(self) -> Ints:
        """Return a new int64 (C,) array."""
        if self._index_weight_arrays is None or self._index_weight_arrays.shape[1] < len(self.amounts):
            self._index_weight_arrays = np.array([list(self.amounts), list(self.amounts.values())], np.int64)
        dense_weights = np.zeros(self.size, np.int64)
        dense_weights[self._index_weight_arrays[0]] = self._index_weight_arrays[1]
        return dense_weights

    def __array__(self, dtype: npt.DTypeLike | None = None, copy: bool | None = None) -> Ints:
        return self.to_dense()

    def __getitem__(self, classes: Ints) -> Ints:
        return self.to_dense()[classes]

    def __len__(self) -> int:
        return self.size
