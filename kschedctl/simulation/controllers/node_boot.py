"""How many nodes autoscalers may add in a simulation, and when those become ready."""

from __future__ import annotations

from enum import Enum
from typing import Final

from kschedctl.simulation.state.api_state import ApiState

MAX_NEW_NODES: Final = 5000
"""The most nodes that one simulation adds. Kubernetes supports no larger cluster."""
MAX_RETRIES: Final = 2000
"""How many retries of pending pods to spend on nodes that become ready at different times."""


class BootOrder(Enum):
    """When the nodes that Cluster Autoscaler orders become ready."""

    INSTANT = 0
    """Before its next round."""
    STAGGERED = 1
    """One by one, once a round orders no more."""
    TOGETHER = 2
    """All at once, once a round orders no more."""


def boot_order(api_state: ApiState) -> BootOrder:
    """Return how nodes boot in an API state's order of events.

    Each round with instant nodes makes the scheduler retry all pending pods. A scale-up that goes on for long
    would outlast a real node's boot anyway, so its remaining nodes become ready together.
    """
    boot = BootOrder(api_state.order.seed % len(BootOrder))
    return BootOrder.TOGETHER if boot is BootOrder.INSTANT and api_state.scale_up.waited_pods > MAX_RETRIES else boot
