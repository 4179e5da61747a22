"""The fixes that a cause offers if no safer one passes, each with the condition that only the user can check.

For example, a pod's host port is taken on every node. Removing the port would be disruptive, so the search leaves it
out at first. As a last resort it is tested like any fix, and reads "If clients do not need that port on the nodes,
remove hostPort 9100/TCP". A hint must not name such an edit, because a hint is also shown if the test has failed.
"""

from __future__ import annotations

from typing import Final

from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.steps.candidate import LastResort
from kschedctl.diagnosis.causes.steps.kinds import FixKind

LARGER_NODES: Final = LastResort((FixKind.NEW_NODE,))
SMALLER_REQUEST: Final = LastResort((FixKind.REQUEST,), "the pod can do with less", min_kept_share=1 / 3)
REQUEST_BELOW_LIMIT: Final = LastResort((FixKind.REQUEST,), "the pod usually needs less than its limit")
WITHOUT_HOST_PORT: Final = LastResort((FixKind.HOST_PORT,), "clients do not need that port on the nodes")
OTHER_ZONE: Final = LastResort((FixKind.SELECTOR_RELAX, FixKind.SELECTOR_DROP), "the pod may run in another zone")
ANY_NODE: Final = LastResort((FixKind.SELECTOR_DROP,), "the pod needs neither the data nor the hardware of that node")
NODES_OF_VOLUME: Final = LastResort(OTHER_ZONE.kinds, "the pod may run where its volume is")
NEXT_TO_ONE_POD: Final = LastResort((FixKind.AFFINITY_DROP,), "the pod need not run next to all of them")
DIVISIBLE_RESOURCES: Final = ("cpu", "memory", "ephemeral-storage")
"""The resources of which a pod can do with somewhat less, and of which a larger node has more."""


def for_oversized_request(shortage: ReasonGroup) -> list[LastResort]:
    """Return the last resorts for a request that fits on no empty node. The less it must shrink, the sooner it may."""
    request = shortage.needs or 0
    if shortage.cause.key not in DIVISIBLE_RESOURCES:
        return []
    if request > 2 * (shortage.max_allocatable or 0):
        # The size of a node is no plausible request for a pod that asks for several times as much.
        return [LARGER_NODES]
    keeps_half = request <= 2 * (shortage.closest_free or 0)
    return [SMALLER_REQUEST, LARGER_NODES] if keeps_half else [LARGER_NODES, SMALLER_REQUEST]
