"""Put the changes of memory limits first. A pod that outgrows one is OOM-killed, which no simulation shows."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.quantity import is_quantity, parse_quantity
from kschedctl.reports.gate.model import ChangedField, ChangedWorkload

_CUT: Final = 0
_NEW_LIMIT: Final = 1
_NO_RISK: Final = (2, 0.0)


def riskiest_first(workloads: Iterable[ChangedWorkload]) -> list[ChangedWorkload]:
    """Sort workloads and their fields: the deepest cuts of memory limits, then new limits. Others keep their order."""

    def field_order(change: ChangedField) -> tuple[bool, tuple[int, float]]:
        return not is_memory_limit(change), _rank(change)

    ordered = [replace(workload, fields=sorted(workload.fields, key=field_order)) for workload in workloads]
    return sorted(ordered, key=lambda workload: min(map(_rank, workload.fields), default=_NO_RISK))


def is_memory_limit(change: ChangedField) -> bool:
    """Return whether a field is the memory limit of a container or a pod."""
    return change.field.endswith("resources.limits.memory")


def _rank(change: ChangedField) -> tuple[int, float]:
    if not is_memory_limit(change):
        return _NO_RISK
    before, after = _limit(change.before), _limit(change.after)
    if after and not before:
        return _NEW_LIMIT, 0.0
    return (_CUT, after / before) if 0 < after < before else _NO_RISK


def _limit(amount: str | None) -> int:
    """Zero means no limit, as for the kubelet."""
    return parse_quantity(amount).nano if amount and is_quantity(amount) else 0
