"""Limits on generated pods and nodes. They exceed what Kubernetes supports but bound time and memory."""

from __future__ import annotations

from typing import Final

from kschedctl.errors import UsageError
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel

SUPPORTED_PODS: Final = 150_000
"""The maximum number of pods that Kubernetes supports in a cluster."""

SUPPORTED_NODES: Final = 5_000
"""The maximum number of nodes that Kubernetes supports in a cluster."""

MOST_PODS: Final = 200_000
"""The maximum number of pods generated per command. Each takes about half a millisecond."""

ONE_BY_ONE: Final = 1_000
"""Up to this many pods per workload are always generated, even if they cannot all fit."""

MOST_REPLICAS: Final = 2**31 - 1
"""The largest value of an int32 `replicas` field."""

MOST_NODES: Final = 50_000
"""The maximum number of added nodes."""


def pods_made(wanted: int, most: int | None, owner: TopLevel) -> tuple[int, int]:
    """Split a replica count into pods to generate and pods that are only counted.

    Args:
        wanted: The desired number of pods.
        most: Generate at most `max(most, ONE_BY_ONE)` pods. None generates all.
        owner: The workload, for the error message.

    Raises:
        UsageError: More than `MOST_PODS` pods would be generated.
    """
    made = wanted if most is None else min(wanted, max(most, ONE_BY_ONE))
    if made > MOST_PODS:
        kind = BY_TYPE[type(owner)].kind
        raise UsageError(f"{kind} {owner.full_name} requests {wanted:,} pods; {_AT_MOST}", hint=_HINT)
    return max(made, 0), max(wanted - made, 0)


def check_pods_made(count: int) -> None:
    """Raise UsageError if all workloads together generate more than `MOST_PODS` pods."""
    if count > MOST_PODS:
        raise UsageError(
            f"the workloads request more than {MOST_PODS:,} pods in total; {_AT_MOST}", hint=_HINT
        )


_AT_MOST: Final = (
    f"at most {MOST_PODS:,} can be simulated, and Kubernetes supports {SUPPORTED_PODS:,} in a cluster"
)
_HINT: Final = "Use `kschedctl capacity` to count how many fit without creating each pod."
