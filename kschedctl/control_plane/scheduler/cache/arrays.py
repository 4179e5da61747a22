"""Type aliases for NumPy arrays, and grouping by their values."""

from collections.abc import Sequence
from typing import TypeAlias

import numpy as np
import numpy.typing as npt

Ints: TypeAlias = npt.NDArray[np.int64]
Mask: TypeAlias = npt.NDArray[np.bool_]
Floats: TypeAlias = npt.NDArray[np.float64]
Column: TypeAlias = npt.NDArray[np.generic]


def group_by_values(rows: Ints, columns: Sequence[Column]) -> list[Ints]:
    """Split ascending rows, int64 (k,), into groups that are equal in every column, in order of first appearance."""
    if not len(rows):
        return []
    values = [column_values for column in columns if ((column_values := column[rows]) != column_values[0]).any()]
    if not values:
        return [rows]
    order = np.lexsort(values)
    starts_group = np.zeros(len(rows) - 1, bool)
    for column_values in values:
        sorted_values = column_values[order]
        starts_group |= sorted_values[1:] != sorted_values[:-1]
    sorted_rows = rows[order]
    starts = [0, *(np.flatnonzero(starts_group) + 1).tolist()]
    groups = (sorted_rows[start:end] for start, end in zip(starts, [*starts[1:], len(rows)], strict=True))
    return sorted(groups, key=lambda group: group.item(0))


def take_rows(array: Ints, rows: Ints) -> Ints:
    """Return some rows of an array. The index -1 gives a row of zeros."""
    return np.concatenate((array, np.zeros((1, *array.shape[1:]), np.int64)))[rows]
