"""Name in a word or two what keeps a pod pending, for a table or a clause."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from kschedctl.simulation.tracked_pod import TrackedPod

_LIMIT_BY_REASON: Final = {
    "Too many pods": "pod limit",
    "max volume count": "attach limit",
    "anti-affinity": "anti-affinity",
    "free ports": "host ports",
    "topology spread": "topology spread",
    "PersistentVolume": "volumes",
    "volume": "volumes",
    "affinity/selector": "node selector",
    "taint": "taints",
}
"""By a part of kube-scheduler's own message, since the trials inspect no decision."""


def lacking_resources(pod: TrackedPod) -> list[str]:
    """Return the resources of which some node has too little for a pending pod."""
    return [reason.removeprefix("Insufficient ") for reason in pod.event_reasons if reason.startswith("Insufficient ")]


def lacks_room(pod: TrackedPod) -> bool:
    """Return whether some node is too full for a pending pod."""
    return bool(lacking_resources(pod)) or "pod limit" in limit_names(pod)


def limit_names(pod: TrackedPod, scarce: Container[str] = ()) -> list[str]:
    """Return what keeps a pod pending: the resources first, or only the `scarce` ones, and then the rules."""
    resources = [name for name in lacking_resources(pod) if name in scarce] or lacking_resources(pod)
    rules = [name for part, name in _LIMIT_BY_REASON.items() if any(part in reason for reason in pod.event_reasons)]
    # Selectors, taints and volumes also rule out the nodes of other pools and zones, so they count only alone.
    own_rules = [name for name in rules if name not in ("volumes", "node selector", "taints")]
    return [*resources, *own_rules] or rules[:1]
