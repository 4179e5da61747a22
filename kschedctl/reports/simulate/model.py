"""The `simulate` report's data model."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Annotated, Literal, Self

from msgspec import field
from msgspec.structs import replace

from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.blocked_by import BlockedBy
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.explain.model import Explanation, OutcomeName
from kschedctl.reports.fixes.model import FIXES_DOC, OWN_FIXES_DOC, FixReport, question_fixes, workload_fixes
from kschedctl.reports.free_capacity.fragmentation import FragmentationField
from kschedctl.reports.free_capacity.model import NodeCapacitiesField
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    SchedulerSummary,
    SimulatedAnswer,
    SourcePlace,
)
from kschedctl.reports.quota_increases import QuotaIncrease
from kschedctl.reports.simulate.allocation import AllocationSample
from kschedctl.reports.simulate.outages import Outage
from kschedctl.reports.simulate.pod_groups import GroupOfPods

PlacementOutcome = OutcomeName | Literal["Refused"]
OriginName = Literal["pending", "new", "displaced", "preempted", "daemon"]


class PodPlacement(ReportObject, frozen=True):
    """One pod's scheduling result."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name. Generated names differ from those in a real cluster.")]
    workload: Annotated[str, doc("Kind/name of the top-level owner.")]
    origin: Annotated[
        OriginName,
        doc(
            "pending: already pending in the cluster. new: created by a manifest or change. displaced: "
            "replaces a pod that a change removed from its node. preempted: replaces a preempted pod. daemon:"
            " a DaemonSet pod for a new or changed node."
        ),
    ]
    priority: Annotated[int | None, doc("Priority after admission. Null if the pod was rejected.")]
    outcome: Annotated[
        PlacementOutcome,
        doc(
            "Result of the last scheduling attempt. NotCreated: a ResourceQuota or another pod blocks its "
            "creation. Refused: the kubelet of its spec.nodeName rejects it."
        ),
    ]
    node: Annotated[str | None, doc("The node that it was scheduled on.")]
    came_from: Annotated[str | None, doc("The node of the pod that it replaces, if any.")]
    message: Annotated[
        str, doc("Why it was not scheduled: the event, why it is gated or rejected, or what blocks its creation.")
    ]
    evicts: Annotated[list[str], doc("Pods that it preempts, as namespace/name.")]
    detail: Annotated[
        Explanation | None, doc("With --detail: filter results and scores of its last scheduling attempt.")
    ]


class WorkloadPlacement(ReportObject, frozen=True, kw_only=True):
    """The pods of one workload."""

    kind: Annotated[str, doc("Kind. Pod for a pod without a controller.")]
    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    source: Annotated[SourcePlace | None, doc("Location of its manifest. Null if it comes from the cluster.")]
    wanted: Annotated[int, doc("Number of pods to schedule.")]
    placed: Annotated[int, doc("Number of scheduled pods.")]
    pending: Annotated[int, doc("Number of pods that exist but have no node.")]
    not_created: Annotated[int, doc("Number of pods that cannot be created.")]
    refused: Annotated[int, doc("Number of pods with spec.nodeName that the kubelet rejects.")] = 0
    nodes: Annotated[dict[str, int], doc("Number of scheduled pods by node.")]
    blocked_by: Annotated[
        BlockedBy | None, doc("What blocks the workload at the earliest stage. Null if it is complete.")
    ] = None

    @property
    def title(self) -> str:
        """`Kind/name`, prefixed with the namespace unless it is `default`."""
        kind_and_name = f"{self.kind}/{self.name}"
        return kind_and_name if self.namespace == "default" else f"{self.namespace}/{kind_and_name}"


class CountedPods(ReportObject, frozen=True, kw_only=True):
    """Pods that share a result."""

    pods: Annotated[list[str], doc("Pods, as namespace/name.")]
    counted: Annotated[int, doc("Number of additional equivalent pods that were counted but not simulated.")] = 0

    @property
    def count(self) -> int:
        """The number of pods, including unnamed ones."""
        return len(self.pods) + self.counted


class PendingGroup(CountedPods, frozen=True, kw_only=True):
    """Pods that stay pending for the same reasons, from workloads of one kind and namespace."""

    workload: Annotated[str, doc("Kind/name of the workload, the first of several.")]
    workloads: Annotated[int, doc("Number of workloads. A pod without a controller counts as one.")] = 1
    outcome: Annotated[OutcomeName, doc("Result of their last scheduling attempt.")]
    message: Annotated[str, doc("The event, or why the pods are gated or rejected.")]
    reasons: Annotated[list[ReasonGroup], doc("Why nodes are rejected, most nodes first.")]
    other_scheduler: Annotated[str | None, doc("For outcome NoProfile: the pods' schedulerName.")] = None
    already_pending: Annotated[
        bool, doc("Whether the pods were pending before any change, and lost no node to it.")
    ] = False
    held_by: Annotated[BlockedBy | None, doc("For outcome Gated: the controller's reason, if one holds them.")] = None
    cause: Annotated[RootCause | None, doc("For outcome Unschedulable: the setting that is responsible.")] = None
    other_workloads: Annotated[list[str], doc("Kind/name of the further workloads in the group.")] = []
    workload_pods: Annotated[list[int], doc("The number of pods of `workload`, then of each further one.")] = []
    fixes: Annotated[list[FixReport], OWN_FIXES_DOC] = []

    @property
    def fixes_for_workload(self) -> list[FixReport]:
        """The fixes that were sought for this workload alone."""
        return workload_fixes(self.fixes)


class NotCreatedGroup(CountedPods, frozen=True, kw_only=True):
    """Pods whose creation is blocked by a ResourceQuota or by another pod."""

    workload: Annotated[str, doc("Kind/name of the workload.")]
    waits_for: Annotated[str, doc("The pod or ResourceQuota that blocks their creation.")]
    blocked_by_quota: Annotated[bool, doc("Whether a ResourceQuota blocks them.")] = False
    blocked_by_admission: Annotated[bool, doc("Whether admission refuses them, other than for a quota.")] = False
    blocked_by: Annotated[BlockedBy | None, doc("The stage and the object that blocks them.")] = None


class RefusedGroup(CountedPods, frozen=True, kw_only=True):
    """Pods with spec.nodeName that fail kubelet admission."""

    workload: Annotated[str, doc("Kind/name of the workload.")]
    node: Annotated[str, doc("Their spec.nodeName.")]
    reason: Annotated[str, doc("The pods' status.reason, such as OutOfcpu or NodeAffinity.")]
    message: Annotated[str, doc("Details of the rejection.")]
    controller: Annotated[str | None, doc("Kind of the controller that replaces them, if any.")]


class EvictedVictim(ReportObject, frozen=True):
    """A preempted pod."""

    pod: Annotated[str, doc("namespace/name.")]
    workload: Annotated[str, doc("Kind/name of its workload.")]
    priority: Annotated[int, doc("Priority.")]
    node: Annotated[str, doc("The node it was on.")]
    by: Annotated[str, doc("The preemptor.")]
    recreated: Annotated[bool, doc("Whether its controller creates a replacement.")]
    rolled: Annotated[bool, doc("Whether a rollout replaces it with a pod of the new revision.")]
    placed_on: Annotated[str | None, doc("The replacement's node. Null if it is pending or does not exist.")]
    other_scheduler: Annotated[
        str | None, doc("The replacement's schedulerName, if no simulated profile handles it.")
    ] = None


class RemovedPod(ReportObject, frozen=True):
    """A pod deleted because its workload was scaled down or deleted."""

    pod: Annotated[str, doc("namespace/name.")]
    workload: Annotated[str, doc("Kind/name of its workload.")]
    node: Annotated[str | None, doc("The node that it ran on. Null if it was pending.")]


class Rollout(ReportObject, frozen=True):
    """A rolling update."""

    workload: Annotated[str, doc("Kind/name of the workload.")]
    steps: Annotated[int, doc("How many steps it took, or took until it was stuck.")]
    updated: Annotated[int, doc("Number of new pods that are scheduled.")]
    old: Annotated[int, doc("Number of old pods that remain.")]
    stuck: Annotated[str, doc("Why it cannot continue. Empty if it is complete.")]
    kept: Annotated[str, doc("Why old pods remain after it completes. Empty if none do.")]


class Load(ReportObject, frozen=True):
    """A resource's requests and allocatable."""

    requested: Annotated[int, doc("Total requests: cpu in millicores, memory in bytes, others as counts.")]
    allocatable: Annotated[int, doc("Total allocatable of schedulable nodes, in the same unit.")]

    @property
    def share(self) -> float:
        """Requests as a fraction of allocatable."""
        return self.requested / self.allocatable if self.allocatable else 0.0


class LoadChange(ReportObject, frozen=True):
    """A resource before and after."""

    before: Annotated[Load | None, doc("Before the simulation. Null if the group had no nodes.")]
    after: Annotated[Load | None, doc("After the simulation. Null if the group has no nodes left.")]


class FullestNode(ReportObject, frozen=True):
    """One of the most utilized nodes."""

    node: Annotated[str, doc("Name.")]
    share: Annotated[float, doc("Requests as a fraction of allocatable.")]


class ResourceLoad(ReportObject, frozen=True):
    """One resource's utilization on schedulable nodes. The fullest nodes may be unschedulable."""

    resource: Annotated[str, doc("Name; pods is the number of pods.")]
    before: Annotated[Load | None, doc("Before the simulation. Null if no node had the resource.")]
    after: Annotated[Load | None, doc("After the simulation. Null if no node has the resource.")]
    fullest: Annotated[list[FullestNode], doc("The fullest nodes at the end, at most ten.")]
    zones: Annotated[dict[str, LoadChange], doc("By zone.")]
    pools: Annotated[dict[str, LoadChange], doc("By node pool, or by instance type where nodes have no pool.")]


class ClosedNode(ReportObject, frozen=True):
    """A cordoned or NotReady node. Utilization excludes its allocatable and its pods."""

    name: Annotated[str, doc("Name.")]
    before: Annotated[
        Literal["cordoned", "not ready"] | None, doc("Its state before the simulation. Null if schedulable.")
    ]
    after: Annotated[
        Literal["cordoned", "not ready"] | None, doc("Its state after the simulation. Null if schedulable.")
    ]


EventName = Literal[
    "Queued",
    "Gated",
    "WaitingOnPermit",
    "Scheduled",
    "FailedScheduling",
    "Preempted",
    "Nominated",
    "Gone",
    "ResizeFits",
]


class TimelineEvent(ReportObject, frozen=True):
    """An event in a pod's lifecycle."""

    at: Annotated[float, doc("Seconds since the beginning.")]
    event: Annotated[
        EventName,
        doc(
            "Queued: the pod entered or reentered the queue. Gated: a PreEnqueue plugin holds it. "
            "WaitingOnPermit: a node is reserved and a Permit plugin holds it. Scheduled: it is bound. "
            "FailedScheduling: an attempt failed. Preempted: its deletion began. Nominated: its nominated "
            "node was set or cleared. Gone: it terminated."
        ),
    ]
    pod: Annotated[str, doc("namespace/name. A replacement gets a number while the old pod still exists.")]
    node: Annotated[str | None, doc("The node involved, if any. Empty if a nomination was cleared.")]
    message: Annotated[str, doc("For FailedScheduling: the event message.")]
    plugins: Annotated[list[str], doc("The plugins that rejected or gated the pod.")]
    queue: Annotated[str, doc("Its queue afterward: Active, Backoff or Unschedulable. Empty if it is not queued.")]
    by: Annotated[str, doc("The cluster event that requeued it, or its preemptor.")]


class PriorityWaits(ReportObject, frozen=True):
    """Wait times in seconds for one priority. They are null if no pod was scheduled."""

    priority: Annotated[int, doc("Priority.")]
    pods: Annotated[int, doc("Number of pods that arrived.")]
    scheduled: Annotated[int, doc("Number of scheduled pods.")]
    median: Annotated[float | None, doc("The median wait.")]
    p90: Annotated[float | None, doc("The 90th percentile wait.")]
    p99: Annotated[float | None, doc("The 99th percentile wait.")]
    longest: Annotated[float | None, doc("The longest wait.")]
    most_attempts: Annotated[int, doc("The most scheduling attempts for one pod.")]


class QueueSample(ReportObject, frozen=True):
    """Queue lengths at a moment when the scheduler was idle."""

    at: Annotated[float, doc("Seconds since the beginning.")]
    backoff: Annotated[int, doc("Pods in the backoff queue.")]
    unschedulable: Annotated[int, doc("Pods waiting for a cluster event.")]
    gated: Annotated[int, doc("Pods gated by a plugin.")]


class QueuedPodReport(ReportObject, frozen=True):
    """A pod that is still queued at the end."""

    pod: Annotated[str, doc("namespace/name.")]
    queue: Annotated[Literal["Active", "Backoff", "Unschedulable", "Gated"], doc("Where it waits.")]
    plugins: Annotated[list[str], doc("The plugins that rejected or gated it. Empty after an error.")]
    wakes: Annotated[list[str], doc("Events that would requeue it. Empty if it will be retried anyway.")]


class QueueReport(ReportObject, frozen=True):
    """A replay of the queue."""

    seconds: Annotated[float, doc("Simulated duration.")]
    arrived: Annotated[int, doc("Number of pods that entered the queue.")]
    attempts: Annotated[int, doc("Total scheduling attempts.")]
    waits: Annotated[list[PriorityWaits], doc("By priority, the highest first.")]
    lengths: Annotated[list[QueueSample], doc("The length over time, at most 500 samples.")]
    most_backing_off: Annotated[int, doc("Peak length of the backoff queue.")]
    most_unschedulable: Annotated[int, doc("Peak number of pods waiting for a cluster event.")]
    waiting: Annotated[list[QueuedPodReport], doc("Pods still queued at the end.")]
    to_come: Annotated[int, doc("Number of changes and pod terminations after the end of the replay.")]


def workload_failures(workloads: Iterable[WorkloadPlacement], cluster: ClusterSummary) -> Iterator[Caveat]:
    """Yield a finding for each blocked workload, unless a check has reported it."""
    reported_messages = {caveat.message for caveat in cluster.caveats}
    for workload in workloads:
        if workload.blocked_by is not None and workload.blocked_by.message not in reported_messages:
            yield workload.blocked_by.failure([workload.title], workload.source)


def placement_figures(
    wanted: int, placed: int, workloads: Iterable[WorkloadPlacement], evictions: Iterable[EvictedVictim]
) -> AnswerSummary:
    """Return the figures of a simulation."""
    nodes = (node for workload in workloads for node in workload.nodes)
    return AnswerSummary.of_pods(wanted, placed, (victim.pod for victim in evictions), nodes)


class Simulation(DiagnosedReport, frozen=True, kw_only=True):
    """The result of scheduling many pods."""

    kind: Annotated[Literal["Simulation"], doc("The report kind.")] = "Simulation"
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    changes: Annotated[list[str], doc("The changes, in the order in which they were applied.")]
    rollout: Annotated[str, doc("How the running pods of updated workloads were replaced (--rollout).")]
    wanted: Annotated[int, doc("Number of pods to schedule.")]
    placed: Annotated[int, doc("Number of scheduled pods.")]
    failed: Annotated[int, doc("Number of pods that the API server rejects or that cause a plugin error.")]
    effects: Annotated[
        Literal["in-flight", "immediate"],
        doc("in-flight: victims hold their resources until they terminate. immediate: they are removed at once."),
    ] = "immediate"
    order: Annotated[str, doc("The order in which pods entered the queue.")] = "not recorded"
    seconds: Annotated[float, doc("Simulated time until the cluster converges, including grace periods.")] = 0.0
    passes: Annotated[int, doc("Number of passes over the queue.")]
    workloads: Annotated[list[WorkloadPlacement], doc("By workload, in order of arrival.")]
    groups: Annotated[
        list[GroupOfPods], doc("PodGroups, in order of arrival. Empty if gang scheduling is disabled.")
    ] = []
    pending: Annotated[list[PendingGroup], doc("Pending pods and their reasons.")]
    not_created: Annotated[list[NotCreatedGroup], doc("Pods that cannot be created, and what blocks them.")]
    quota_increases: Annotated[
        list[QuotaIncrease], doc("The ResourceQuota limits that are too low for those pods.")
    ] = []
    refused: Annotated[list[RefusedGroup], doc("Pods that a kubelet rejects.")] = []
    not_judged: Annotated[
        list[str], doc("Pending pods that were not evaluated because objects they depend on could not be read.")
    ] = []
    evictions: Annotated[list[EvictedVictim], doc("Preempted pods, in order.")]
    removed: Annotated[
        list[RemovedPod], doc("Pods deleted because their workload was scaled down or deleted, in order.")
    ] = []
    lost: Annotated[list[str], doc("Pods that a change removes and no controller recreates.")]
    outages: Annotated[list[Outage], doc("Workloads that lose all their running pods.")] = []
    rollouts: Annotated[list[Rollout], doc("Rolling updates, in order.")]
    load: Annotated[list[ResourceLoad], doc("By resource, before and after.")]
    not_counted: Annotated[list[ClosedNode], doc("Nodes excluded from load, sorted by name.")]
    rooms: NodeCapacitiesField = field(default_factory=list)
    fragmentation: FragmentationField = None
    allocation: Annotated[
        list[AllocationSample], doc("Allocation as pods arrive, in at most 201 samples. Empty for fewer than 20 pods.")
    ] = field(default_factory=list)
    pods: Annotated[list[PodPlacement], doc("Every pod that was to be scheduled, in order of arrival.")]
    queue: Annotated[QueueReport | None, doc("Queue statistics. Null without --queue replay.")] = None
    timeline: Annotated[list[TimelineEvent] | None, doc("Events in order. Null without --timeline.")] = None
    notes: Annotated[list[str], doc("Remarks on the changes and rollouts.")]
    next_steps: Annotated[list[str], doc("The notes that say how to complete a stuck rollout.")] = []
    background_notes: Annotated[list[str], doc("The notes that need no action.")] = []
    note_kinds: Annotated[dict[str, str], doc("For some notes: `deletion`, or `unchanged` for no rollout.")] = {}
    asked_namespaces: Annotated[list[str], doc("The namespaces of `-n` and the manifests. They come first.")] = []
    fixes: Annotated[list[FixReport], FIXES_DOC] = []

    @property
    def fixes_for_question(self) -> list[FixReport]:
        """The fixes that were sought for all that fails."""
        return question_fixes(self.fixes)

    @property
    def left(self) -> int:
        """The number of unscheduled pods."""
        return self.wanted - self.placed

    @property
    def undecided(self) -> bool:
        """Whether the verdict depends only on pods that could not be evaluated."""
        unsimulated_count = sum(group.counted for group in (*self.pending, *self.not_created, *self.refused))
        return bool(self.not_judged) and self.left - unsimulated_count == len(self.not_judged)

    @property
    def fits(self) -> bool:
        """Whether every pod is scheduled and every rollout completes."""
        return not self.left and not any(rollout_update.stuck for rollout_update in self.rollouts)

    @property
    def only_already_pending(self) -> bool:
        """Whether the simulation fails only because of pods that were pending before any change."""
        already_pending_count = sum(group.count for group in self.pending if group.already_pending)
        return 0 < already_pending_count == self.left and not any(rollout.stuck for rollout in self.rollouts)

    @property
    def fails_only_for_others(self) -> bool:
        """Whether the manifests get all their pods, and only other pods that were already pending do not."""
        own = [workload for workload in self.workloads if workload.source]
        is_complete = bool(own) and all(workload.placed == workload.wanted for workload in own)
        return is_complete and self.only_already_pending and not (self.cluster.blockers or self.not_judged)

    def with_fixes_in_details(self) -> Self:
        """Repeat the fixes of pending pods in their explanations, if the report has those."""
        if not any(pod.detail for pod in self.pods):
            return self
        groups = {name: group for group in self.pending for name in group.pods if group.fixes}

        def with_fixes(pod: PodPlacement) -> PodPlacement:
            if pod.detail is None or (group := groups.get(f"{pod.namespace}/{pod.name}")) is None:
                return pod
            detail = replace(pod.detail, fixes=group.fixes, searched="briefly")
            return replace(pod, detail=detail.with_only_savable_fixes())

        return replace(self, pods=list(map(with_fixes, self.pods)))

    def brief(self) -> Simulation:
        """Return a copy without per-node data."""
        return replace(self, rooms=[], fragmentation=None)

    def figures(self) -> AnswerSummary:
        """See `Report.figures`."""
        return placement_figures(self.wanted, self.placed, self.workloads, self.evictions)

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        if self.failed and not self.undecided:
            return "no" if self.cluster.rejects_manifests else "error"
        return "yes" if self.fits else "undecided" if self.undecided else "no"

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return workload_failures(self.workloads, self.cluster)
