"""The ResourceQuota limits that blocked pods need, and the next step that names them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, Annotated, Final

from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.report_object import ReportObject, doc
from kschedctl.objects.units import format_quantity
from kschedctl.simulation.tracked_pod import quota_blocked_pods

if TYPE_CHECKING:
    from kschedctl.objects.core import LimitRange
    from kschedctl.objects.pod import PodSpec
    from kschedctl.simulation.quota import ExceededLimit, QuotaLedger
    from kschedctl.simulation.tracked_pod import TrackedPod

_Amounts = dict[str, Quantity]
_EXCEEDED_QUOTA: Final = re.compile(r"exceeded quota: (\S+), requested: (\S+), used: (\S+), limited: (\S+)$")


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
    from kschedctl.simulation.quota import multiply

    if (own := _parse_refusal(message)) is None:
        return []
    quota, _, used, hard = own
    needed = dict(used)
    for other_message, pod_count in refusals:
        if (other := _parse_refusal(other_message)) is not None and other[0] == quota:
            for name in needed.keys() & other[1].keys():
                needed[name] += multiply(other[1][name], 1 if name.endswith((".apps", ".batch")) else pod_count)
    return [QuotaIncrease(f"{namespace}/{quota}", name, str(limit), str(needed[name])) for name, limit in hard.items()]


def quota_refusal_facts(message: str) -> list[str]:
    """Replace the three lists of amounts in an API server's message with what the pod needs and what is left."""
    if (refusal := _parse_refusal(message)) is None:
        return [message]
    _, requested, used, hard = refusal
    names_by_amounts: dict[str, list[str]] = {}
    for name, limit in hard.items():
        needed_text, used_text, hard_text = (
            format_quantity(name, str(amount)) for amount in (requested[name], used[name], limit)
        )
        names_by_amounts.setdefault(f"{needed_text} ({used_text} of {hard_text} used)", []).append(name)
    needs = "; ".join(f"{' and '.join(names)}: {amounts}" for amounts, names in names_by_amounts.items())
    return [message.partition(", requested: ")[0], f"a new pod needs {needs}"]


def defaults_remark(increases: Iterable[QuotaIncrease], spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> str:
    """Name the LimitRange default that counts toward an exceeded limit, since the template does not show it."""
    from kschedctl.causes.stages.quota import defaults_text  # only a failure needs it

    return defaults_text([increase.resource for increase in increases], spec, limit_ranges)


def _parse_refusal(message: str) -> tuple[str, _Amounts, _Amounts, _Amounts] | None:
    """Return the quota's name, and what is requested, used and allowed."""
    if (match := _EXCEEDED_QUOTA.search(message)) is None:
        return None
    try:
        requested, used, hard = (
            {name: parse_quantity(amount) for name, _, amount in (entry.partition("=") for entry in text.split(","))}
            for text in match.groups()[1:]
        )
    except ValueError:
        return None
    return (match[1], requested, used, hard) if requested.keys() == used.keys() == hard.keys() else None


def quota_advice(increases: Sequence[QuotaIncrease], *, in_rollout: bool = False) -> str:
    """Return the next step for some limits that are too low."""
    quota_texts = [
        f"ResourceQuota {quota} to at least "
        + " and ".join(
            f"{limit_increase.resource}: {format_quantity(limit_increase.resource, limit_increase.needed)} "
            f"(now {format_quantity(limit_increase.resource, limit_increase.hard)})"
            for limit_increase in limit_increases
        )
        for quota, limit_increases in groupby(increases, lambda increase: increase.quota)
    ]
    rollout_note = ". Later steps of the rollout can need more, so simulate the change first" if in_rollout else ""
    counts_objects = any(
        increase.resource.endswith(("persistentvolumeclaims", ".apps", ".batch")) for increase in increases
    )
    alternative = "" if counts_objects else ", or change the pods to use less"
    return f"Ask the quota's owner to raise {', and '.join(quota_texts)}{alternative}{rollout_note}"
