"""Why Kueue does not admit a workload."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from kschedctl.objects.node import Taint


class WaitCode(StrEnum):
    """The reasons, under the names that the recorded cases use."""

    NO_WORKLOAD = "NoWorkload"
    """The priority class does not exist, so Kueue creates no Workload."""
    DEACTIVATED = "Deactivated"
    NO_LOCAL_QUEUE = "NoLocalQueue"
    LOCAL_QUEUE_INACTIVE = "LocalQueueInactive"
    NO_CLUSTER_QUEUE = "NoClusterQueue"
    CLUSTER_QUEUE_INACTIVE = "ClusterQueueInactive"
    NAMESPACE_MISMATCH = "NamespaceMismatch"
    INVALID_RESOURCES = "InvalidResources"
    LIMIT_RANGE = "LimitRange"
    UNCOVERED_RESOURCE = "UncoveredResource"
    NO_MATCHING_FLAVOR = "NoMatchingFlavor"
    EXCEEDS_MAXIMUM = "ExceedsMaximum"
    QUOTA_IN_USE = "QuotaInUse"
    SKIPPED = "Skipped"
    """It fits, but the head of another ClusterQueue in the cohort reserves the quota."""
    BEHIND_HEAD = "BehindHead"
    """It has not been tried since it was queued."""
    ENDLESS_PREEMPTION = "EndlessPreemption"
    """Kueue would admit and preempt it forever."""

    @property
    def depends_on_requests(self) -> bool:
        """Whether other requests could end the wait."""
        return self in (WaitCode.UNCOVERED_RESOURCE, WaitCode.EXCEEDS_MAXIMUM, WaitCode.QUOTA_IN_USE)

    @property
    def is_temporary(self) -> bool:
        """Whether the wait can end without a change to the workload or the queues."""
        return self in (WaitCode.QUOTA_IN_USE, WaitCode.SKIPPED, WaitCode.BEHIND_HEAD)

    @property
    def is_paused(self) -> bool:
        """Whether an administrator may have stopped the queue on purpose."""
        return self in (WaitCode.LOCAL_QUEUE_INACTIVE, WaitCode.CLUSTER_QUEUE_INACTIVE)


class FlavorMismatch(Struct, frozen=True, gc=False):
    """A flavor that a pod set cannot use: because of a taint or, if there is none, its node labels."""

    flavor: str
    taint: Taint | None = None


class Shortage(Struct, frozen=True, gc=False):
    """A resource of which a flavor has too little, in millicores, bytes or counts.

    Attributes:
        flavor: The flavor.
        resource: The resource.
        requested: What this pod set and the earlier ones request.
        available: What is unused and may be borrowed, or the most that the queue could ever use if `is_maximum`.
        is_maximum: Whether the request would not fit even if nothing else ran.
    """

    flavor: str
    resource: str
    requested: int
    available: int
    is_maximum: bool = False


FlavorProblem = FlavorMismatch | Shortage


class Waiting(Struct, frozen=True, gc=False):
    """The equivalent of the message of a Workload's QuotaReserved condition.

    Attributes:
        code: The reason.
        detail: The uncovered resource, the invalid field, or why the ClusterQueue is inactive.
        pod_set: The pod set that gets no flavor.
        problems: Why each flavor does not fit it.
        missing_class: The kind and name of the priority class that does not exist.
    """

    code: WaitCode
    detail: str = ""
    pod_set: str = ""
    problems: tuple[FlavorProblem, ...] = ()
    missing_class: tuple[str, str] = ("", "")


def waiting_for_flavor(pod_set: str, problems: list[FlavorProblem]) -> Waiting:
    """Classify the problems of a pod set by its most promising flavor."""
    shortages = [problem for problem in problems if isinstance(problem, Shortage)]
    too_small = {shortage.flavor for shortage in shortages if shortage.is_maximum}
    if not shortages:
        code = WaitCode.NO_MATCHING_FLAVOR
    elif all(shortage.flavor in too_small for shortage in shortages):
        code = WaitCode.EXCEEDS_MAXIMUM
    else:
        code = WaitCode.QUOTA_IN_USE
    return Waiting(code, "", pod_set, tuple(problems))
