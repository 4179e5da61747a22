"""Limits on generated pods and nodes. They exceed what Kubernetes supports but bound time and memory."""

from __future__ import annotations

from typing import Final

from kschedctl.errors import UsageError
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel

SUPPORTED_PODS: Final = 150_000
"""The maximum number of pods that Kubernetes supports in a cluster."""

SUPPORTED_NODES: Final = 5_000
"""The maximum number of nodes that Kubernetes supports in a cluster."""

MAX_GENERATED_PODS: Final = 200_000
"""The maximum number of pods generated per command. Each takes about half a millisecond."""

MIN_GENERATED_PODS: Final = 1_000
"""Up to this many pods per workload are always generated, even if they cannot all fit."""

MAX_REPLICAS: Final = 2**31 - 1
"""The largest value of an int32 `replicas` field."""

MAX_ADDED_NODES: Final = 50_000
"""The maximum number of added nodes."""


class TooManyPodsError(UsageError):
    """A simulation would generate more than `MAX_GENERATED_PODS` pods."""


def split_pod_count(desired_count: int, max_pods: int | None, owner: TopLevel) -> tuple[int, int]:
    """Split a replica count into pods to generate and pods that are only counted.

    Args:
        desired_count: The desired number of pods.
        max_pods: Generate at most `max(most, ONE_BY_ONE)` pods. None generates all.
        owner: The workload, for the error message.

    Raises:
        UsageError: More than `MAX_GENERATED_PODS` pods would be generated.
    """
    generated_count = desired_count if max_pods is None else min(desired_count, max(max_pods, MIN_GENERATED_PODS))
    if generated_count > MAX_GENERATED_PODS:
        kind = KIND_BY_TYPE[type(owner)].kind
        raise TooManyPodsError(
            f"{kind} {owner.full_name} requests {desired_count:,} pods; {_LIMIT_MESSAGE}", hint=_HINT
        )
    return max(generated_count, 0), max(desired_count - generated_count, 0)


def check_generated_pod_count(pod_count: int) -> None:
    """Raise UsageError if all workloads together generate more than `MAX_GENERATED_PODS` pods."""
    if pod_count > MAX_GENERATED_PODS:
        raise TooManyPodsError(
            f"the workloads request more than {MAX_GENERATED_PODS:,} pods in total; {_LIMIT_MESSAGE}", hint=_HINT
        )


_LIMIT_MESSAGE: Final = (
    f"at most {MAX_GENERATED_PODS:,} can be simulated, and Kubernetes supports {SUPPORTED_PODS:,} in a cluster"
)
_HINT: Final = "Use `kschedctl capacity` to count how many fit without creating each pod."
