"""The mapping from resource names to column indices."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.objects.go.semantics import wrap_int64
from kschedctl.objects.pods.pod_requests import is_scalar_resource, to_resource_units, to_saturated_units
from kschedctl.objects.quantity import Quantity

CPU = 0
MEMORY = 1
EPHEMERAL_STORAGE = 2
_FIXED_COLUMNS = ("cpu", "memory", "ephemeral-storage")
_MAX_SAFE_AMOUNT = 2**49
"""Below this amount, neither a score nor the sum over 16,000 pods on a node overflows int64."""


class ResourceIndex:
    """An append-only mapping from resource name to column.

    Columns hold millicores for cpu and whole units otherwise. Apart from cpu, memory and ephemeral-storage,
    the scheduler tracks only scalar resources (`is_scalar_resource`), so other names get no column.

    Attributes:
        saturates: Whether amounts and their sums stop at the int64 limits instead of wrapping around.
        may_overflow: Whether an extreme amount has been seen.
        may_saturate: Whether both of the above hold. Sums and scores then need exact arithmetic, which is slower.
    """

    __slots__ = ("_column_by_resource", "may_overflow", "may_saturate", "names", "saturates")

    def __init__(self, *, saturates: bool = False) -> None:
        self.saturates = saturates
        self.may_overflow = False
        self.may_saturate = False
        self.names: list[str] = list(_FIXED_COLUMNS)
        self._column_by_resource: dict[str, int] = {resource_name: i for i, resource_name in enumerate(_FIXED_COLUMNS)}

    def __len__(self) -> int:
        return len(self.names)

    def find(self, resource_name: str) -> int | None:
        """Return the column of a resource that some node or pod has named, else None."""
        return self._column_by_resource.get(resource_name)

    def column(self, resource_name: str) -> int | None:
        """Return a resource's column, creating it if needed, or None if the scheduler ignores the resource."""
        column_index = self._column_by_resource.get(resource_name)
        if column_index is None and is_scalar_resource(resource_name):
            column_index = self._column_by_resource[resource_name] = len(self.names)
            self.names.append(resource_name)
        return column_index

    def units(self, name: str, quantity: Quantity) -> int:
        """Convert a quantity to the int64 units of its column."""
        return to_saturated_units(name, quantity) if self.saturates else to_resource_units(name, quantity)

    def to_stored_amount(self, amount: int) -> int:
        """Return an amount as it is stored in a column, and note whether it is extreme."""
        if 0 <= amount < _MAX_SAFE_AMOUNT:
            return amount
        self.may_overflow = True
        self.may_saturate = self.saturates
        return wrap_int64(amount)

    def vector(self, amounts: Mapping[str, int]) -> Ints:
        """Convert amounts by name to an int64 (len(self),) vector, dropping ignored resources."""
        column_amounts = [
            (column_index, amount)
            for resource_name, amount in amounts.items()
            if (column_index := self.column(resource_name)) is not None
        ]
        amount_vector = np.zeros(len(self), np.int64)
        for column_index, amount in column_amounts:
            amount_vector[column_index] = self.to_stored_amount(amount)
        return amount_vector


def pad_columns(table: Ints, columns: int) -> Ints:
    """Return the table, int64 (rows, c), with zero columns added up to `columns`."""
    missing_columns = columns - table.shape[1]
    return table if missing_columns <= 0 else np.pad(table, ((0, 0), (0, missing_columns)))
