"""The ResourceQuota limits that blocked pods need, and the next step that names them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, Annotated, Final

from kschedctl.control_plane.admission.quota import recorded_shortages
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.simulation.pods.tracked_pod import quota_blocked_pods

if TYPE_CHECKING:
    from kschedctl.simulation.pods.tracked_pod import TrackedPod
    from kschedctl.simulation.quota import ExceededLimit, QuotaLedger

_EXCEEDED_QUOTA: Final = re.compile(r"exceeded quota: (\S+),")


class QuotaIncrease(ReportObject, frozen=True):
    """A ResourceQuota limit that is too low for the pods that cannot be created."""

    quota: Annotated[str, doc("namespace/name of the ResourceQuota.")]
    resource: Annotated[str, doc("The key in its spec.hard.")]
    hard: Annotated[str, doc("The current limit.")]
    needed: Annotated[str, doc("Its usage plus that of those pods. Later steps of a rollout can need more.")]


def quota_increases(exceeded_limits: Iterable[ExceededLimit]) -> list[QuotaIncrease]:
    """Report the limits with exact quantities, because a rounded one might not be enough."""
    return [
        QuotaIncrease(quota.full_name, limit.name, str(limit.hard), str(limit.used + limit.requested))
        for quota, limit in exceeded_limits
    ]


def increases_for_blocked_pods(tracked_pods: Sequence[TrackedPod], quota_ledger: QuotaLedger) -> list[QuotaIncrease]:
    """Count the pods that a quota blocks, and the StatefulSet replicas that wait for them."""
    return quota_increases(quota_ledger.exceeded_limits(quota_blocked_pods(tracked_pods)))


def recorded_increases(message: str, namespace: str, refusals: Iterable[tuple[str, int]]) -> list[QuotaIncrease]:
    """Return the limits that the quota in an API server's message needs. Empty if the message is cut off.

    `refusals` are the message and pod count of each workload in the namespace that lacks pods, including this one.
    """
    from kschedctl.diagnosis.causes.stages.quota import for_pods  # only a failure needs it

    if (quota := _EXCEEDED_QUOTA.search(message)) is None:
        return []
    demands = [
        for_pods(shortage, pod_count)
        for other, pod_count in refusals
        if quota[0] in other
        for shortage in recorded_shortages(other)
    ]
    increases = []
    for shortage in recorded_shortages(message):
        needed = sum((demand.requested for demand in demands if demand.name == shortage.name), shortage.used)
        increases.append(QuotaIncrease(f"{namespace}/{quota[1]}", shortage.name, str(shortage.hard), str(needed)))
    return increases


def highest_increases(increases: Iterable[QuotaIncrease]) -> list[QuotaIncrease]:
    """Keep the highest increase of each limit, and order the limits by quota."""
    by_limit = group_pairs(((increase.quota, increase.resource), increase) for increase in increases)
    highest = [max(own, key=lambda increase: parse_quantity(increase.needed)) for own in by_limit.values()]
    return sorted(highest, key=lambda increase: increase.quota)


def quota_advice(increases: Sequence[QuotaIncrease], *, in_rollout: bool = False) -> str:
    """Return the next step for some limits that are too low."""
    from kschedctl.diagnosis.causes.stages.quota import increase_advice  # only a failure needs it

    steps = [
        increase_advice(f"ResourceQuota {quota}", {increase.resource: increase.needed for increase in own})
        for quota, own in groupby(increases, lambda increase: increase.quota)
    ]
    return ". ".join([*steps, "Later steps of the rollout can need more"] if in_rollout else steps)
