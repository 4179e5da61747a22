"""Compare requests with the memory that Karpenter expects of a node, which may be less than the node has."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import MEMORY, pod_requests, to_saturated_units
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.text.units import format_distinct_amounts


class MemoryShortfall(NamedTuple):
    """The largest request and the largest estimate, as quantities."""

    requested: str
    expected: str


def memory_shortfall(
    specs: Iterable[PodSpec], claims: Iterable[NodeClaim], label: str, value: str
) -> MemoryShortfall | None:
    """Return both amounts if a pod requests more memory than any NodeClaim with a label has allocatable."""
    estimates = {
        claim.status.allocatable.get(MEMORY, 0) for claim in claims if claim.metadata.labels.get(label) == value
    }
    expected = max((to_saturated_units(MEMORY, parse_quantity(estimate)) for estimate in estimates), default=0)
    if not expected:
        return None
    requested = max((to_saturated_units(MEMORY, pod_requests(spec).get(MEMORY, ZERO)) for spec in specs), default=0)
    return MemoryShortfall(*format_distinct_amounts(MEMORY, (requested, expected))) if requested > expected else None
