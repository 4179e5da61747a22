"""Say what happened to an evicted or preempted pod."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.objects.times import epoch_seconds
from kschedctl.simulation.recorded.evictions import PastEviction

# These match the kubelet's messages, from pkg/kubelet/eviction/helpers.go.
_LOW_RESOURCE: Final = re.compile(r"The node was low on resource: ([\w-]+)")
_NODE_CONDITION: Final = re.compile(r"The node had condition: \[?(\w+)")
_USAGE: Final = re.compile(r"Container (?P<container>\S+) was using (?P<usage>\w+), request is (?P<request>\w+)")
_STORAGE_LIMIT: Final = re.compile(r"ephemeral (local )?storage (limit|usage)|Usage of EmptyDir volume")


def eviction_clause(eviction: PastEviction) -> str:
    """Say in a clause what happened to the pod, and why."""
    subject = f"{eviction.pod.full_name} was {eviction.evictor.outcome}"
    if eviction.preemptor is not None:
        return f"{subject} by {title_of(eviction.preemptor)}"
    if shortage := _LOW_RESOURCE.search(eviction.message):
        return f"{subject} because its node was low on {shortage[1]}"
    if condition := _NODE_CONDITION.search(eviction.message):
        return f"{subject} because its node had {condition[1]}"
    if _STORAGE_LIMIT.search(eviction.message):
        return f"{subject} because it exceeded its own limit for local storage"
    return subject


def eviction_wording(eviction: PastEviction) -> Wording:
    """Describe an eviction with its place, its time and what the cluster recorded."""
    evidence = [_place_and_time(eviction)]
    advice = ""
    shortage = _LOW_RESOURCE.search(eviction.message)
    if shortage and (usage := _largest_excess(eviction.message)):
        request = "no request" if usage["request"] == "0" else f"a request of {usage['request']}"
        evidence.append(f"Container {usage['container']} was using {usage['usage']}, with {request}.")
        advice = (
            f"If that usage is normal, raise resources.requests.{shortage[1]} of container {usage['container']} to "
            f"{usage['usage']}. The kubelet first evicts pods that exceed their requests"
        )
    elif eviction.message and not eviction.is_preemption:
        evidence.append(as_sentence(f"The cluster recorded: {eviction.message}"))
    if _STORAGE_LIMIT.search(eviction.message):
        advice = f"Raise that limit in {title_of(eviction.workload)}, or make it write less to local storage"
    return Wording(eviction_clause(eviction), tuple(filter(None, evidence)), advice)


def evictions_summary(evictions: Sequence[PastEviction]) -> str:
    """Describe the latest of some evictions in a clause, and count the others."""
    latest = eviction_clause(evictions[0])
    noun = "recent evictions" if all(eviction.time for eviction in evictions) else "evictions"
    return f"{latest} (one of {len(evictions):,} {noun})" if len(evictions) > 1 else latest


def _largest_excess(message: str) -> re.Match[str] | None:
    """Return the container furthest above its request, or None if an unreadable quantity leaves that open."""
    try:
        return max(_USAGE.finditer(message), key=_excess, default=None)
    except QuantityError:
        return None


def _excess(usage: re.Match[str]) -> int:
    """Return the bytes by which a container exceeded its request. The kubelet lists all that did, unsorted."""
    used, requested = (to_resource_units("memory", parse_quantity(usage[name])) for name in ("usage", "request"))
    return used - requested


def _place_and_time(eviction: PastEviction) -> str:
    place = f" on {eviction.node}" if eviction.node else ""
    seconds = epoch_seconds(eviction.time)
    time = f" at {datetime.fromtimestamp(seconds, UTC):%H:%M UTC on %Y-%m-%d}" if seconds else ""
    return f"That happened{place}{time}." if place or time else ""
