"""Records of the pods that a simulation schedules, deletes and preempts."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Any

from msgspec import Struct, field

from kschedctl.autoscaling.results import NoNodeReason
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.simulation.kubelet import KubeletRefusal
from kschedctl.workloads import WorkloadKey


class PodOrigin(StrEnum):
    """Why a pod needs to be scheduled."""

    PENDING = "pending"
    """It was already pending."""
    NEW = "new"
    """A manifest or a change created it."""
    DISPLACED = "displaced"
    """It replaces a pod that was evicted or lost its node."""
    PREEMPTED = "preempted"
    """It replaces a preempted pod."""
    DAEMON = "daemon"
    """It is a DaemonSet pod for a new or changed node."""


class Task(Struct, eq=False):
    """A pod to schedule, and its result. If the pod is evicted later, the task continues with its replacement.

    Attributes:
        pod: The pod before admission. A replacement is reported under the name of the pod that it replaces.
        record: The pod in the scheduler's cache, or None if it was not admitted.
        workload: The top of its chain of owners.
        origin: Why it needs to be scheduled.
        outcome: The result of the last scheduling attempt, if any.
        node: The node that it is bound to.
        message: Why it is not bound: the FailedScheduling event, or why it is gated or rejected.
        evicted: The pods that it preempted, as `namespace/name`.
        inspected: What the simulation's `inspect` callback returned for the last decision.
        running_on: The node of the pod that it replaces.
        waits_for: What blocks its creation. Empty once the pod exists.
        blocked_by_quota: Whether `waits_for` describes a ResourceQuota.
        blocked_by_admission: Whether it describes a LimitRange or a deleted PriorityClass.
        refusal: Why the kubelet of the node in its `spec.nodeName` rejects it.
        counted: The number of additional equivalent pods that cannot fit and were only counted.
        key: The namespace and name under which the pod is stored now.
        post_filter: The end of `message` that PostFilter plugins added.
        withdrawn: Whether its controller deleted it without a replacement.
        invalid_field: The path of the first field that the API server rejects.
        no_node: Why each NodePool or node group adds no node for it.
    """

    pod: Pod
    record: PodRecord | None
    workload: WorkloadKey
    origin: PodOrigin
    outcome: Outcome | None = None
    node: str | None = None
    message: str = ""
    evicted: list[str] = field(default_factory=list)
    inspected: Any = None
    running_on: str = ""
    waits_for: str = ""
    refusal: KubeletRefusal | None = None
    counted: int = 0
    key: tuple[str, str] = ("", "")
    post_filter: str = ""
    withdrawn: bool = False
    invalid_field: str = ""
    blocked_by_quota: bool = False
    no_node: tuple[NoNodeReason, ...] = ()
    blocked_by_admission: bool = False

    @property
    def name(self) -> str:
        """`namespace/name`."""
        return self.pod.full_name

    @property
    def placed(self) -> bool:
        """Whether the pod is bound to a node."""
        return self.node is not None

    @property
    def pending(self) -> bool:
        """Whether the pod exists and is waiting for the scheduler."""
        return not self.placed and not self.waits_for and self.refusal is None

    @property
    def was_pending(self) -> bool:
        """Whether the pod was pending before the simulation changed anything."""
        return self.origin is PodOrigin.PENDING

    @property
    def why(self) -> str:
        """Why the pod is not bound. Empty if it is."""
        return f"not created: waits for {self.waits_for}" if self.waits_for else self.message

    @property
    def cause(self) -> str:
        """`why` without the preemption result, and with the first few reasons why no node is added."""
        cause = self.why.removesuffix(self.post_filter).rstrip(". ")
        return f"{cause}. No scale-up: {'; '.join(map(str, self.no_node[:3]))}" if self.no_node else cause

    def fail(self, decision: Decision) -> None:
        """Record a failed scheduling attempt."""
        self.outcome, self.message = decision.outcome, decision.event or decision.message
        self.post_filter = decision.message if decision.event else ""


def pod_count(tasks: Iterable[Task]) -> int:
    """Count the pods of the tasks, including those that were only counted."""
    return sum(1 + task.counted for task in tasks)


class Deletion(Struct, eq=False):
    """A pod that is terminating or deleted.

    Attributes:
        pod: The pod before its deletion.
        origin: The origin of its replacement, or None if its controller does not want one.
        task: Its task, if this simulation scheduled it.
        replacement: The replacement pod, once its controller has requested it.
    """

    pod: Pod
    origin: PodOrigin | None
    task: Task | None = None
    replacement: Task | None = None


class Eviction(Struct, frozen=True, eq=False):
    """A preempted pod.

    Attributes:
        victim: Its `namespace/name`.
        workload: The top of its chain of owners.
        record: The victim in the scheduler's cache.
        by: The preemptor's `namespace/name`.
        deletion: The victim's deletion.
        breaks_budget: Whether preempting it violates a PodDisruptionBudget.
    """

    victim: str
    workload: WorkloadKey
    record: PodRecord
    by: str
    deletion: Deletion
    breaks_budget: bool = False

    @property
    def pod(self) -> Pod:
        """The victim."""
        return self.deletion.pod

    @property
    def priority(self) -> int:
        """The victim's priority."""
        return self.record.priority

    @property
    def node(self) -> str:
        """The victim's node."""
        return self.pod.spec.node_name

    @property
    def placed_here(self) -> bool:
        """Whether this simulation had scheduled the victim."""
        return self.deletion.task is not None

    @property
    def retired(self) -> bool:
        """Whether a rollout replaces the victim with a pod of the new revision."""
        replacement = self.deletion.replacement
        return self.deletion.origin is None or (replacement is not None and replacement.withdrawn)

    @property
    def successor(self) -> Task | None:
        """The replacement pod of the same revision, if any."""
        return None if self.retired else self.deletion.replacement
