"""Select the resources that capacity charts show."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.free_capacity.model import NodeRoom

_ALWAYS_SHOWN: Final = ("cpu", "memory")
_MAX_RESOURCES: Final = 6


def charted_resources(node_capacities: Sequence[NodeRoom]) -> list[str]:
    """Return cpu, memory, any other requested resources, and then `pods`."""
    resources = dict.fromkeys(name for node in node_capacities for name in node.allocatable)
    requested = {name for node in node_capacities for name, amount in (node.after or {}).items() if amount}
    shown_resources = [name for name in resources if name in _ALWAYS_SHOWN or (name in requested and name != "pods")]
    return [*shown_resources[:_MAX_RESOURCES], *(["pods"] if "pods" in resources else [])]
