"""The data model of `explain node/NAME`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.blocked_facts import QuotedRecord
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.drain.scale_down import ScaleDownReport, managed_nodes
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.model import Caveat, ClusterSummary, SchedulerSummary, SimulatedAnswer

NodeStateName = Literal["schedulable", "tainted", "full", "cordoned", "removing", "starting", "unhealthy"]


class WorkloadOnNode(ReportObject, frozen=True, kw_only=True):
    """The pods that one workload has on the node."""

    workload: Annotated[NamedObject, doc("The workload, or a pod without a controller.")]
    pods: Annotated[list[str], doc("The names of its pods.")]
    requests: Annotated[dict[str, int], doc("Their total requests: cpu in millicores, memory in bytes.")]


class NodeExplanation(DiagnosedReport, frozen=True, kw_only=True):
    """Whether a node takes pods, what fills it, and what keeps it.

    The verdict is no if the node is unhealthy, or if it is cordoned or being removed and its pods cannot be evicted.
    """

    kind: Annotated[Literal["NodeExplanation"], doc("The report kind.")] = "NodeExplanation"
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    node: Annotated[NodeRoom, doc("The node. Its `after` has the present requests.")]
    state: Annotated[NodeStateName, doc("Whether it takes pods. If several states apply, the last of these.")]
    departing: Annotated[bool, doc("Whether it is cordoned or being removed, so that its drain counts.")]
    taints: Annotated[list[str], doc("Its NoSchedule and NoExecute taints, as kubectl prints them.")]
    exhausted: Annotated[list[str], doc("The resources of which nothing is free.")]
    fault: Annotated[Caveat | None, doc("What makes it unhealthy, or has not cleared yet if it is starting.")]
    workloads: Annotated[list[WorkloadOnNode], doc("What runs on it, the largest share of a resource first.")]
    unused_local_volumes: Annotated[list[str], doc("Bound PersistentVolumes on it that no pod uses now.")]
    drain: Annotated[Drain, doc("What `drain` reports for it. Its `scaleDown` says why an autoscaler keeps it.")]
    fixes: Annotated[list[FixReport], doc("The changes that let it be drained, or its autoscaler remove it.")] = []
    stuck_pods: Annotated[dict[str, str], doc("Why pods on it do not run, by namespace/name.")] = {}
    recorded: Annotated[list[QuotedRecord], doc("What the cluster says about it and its pods.")] = []
    unhealthy_devices: Annotated[
        dict[str, int], doc("By extended resource, the devices that are in its capacity but not allocatable.")
    ] = {}

    @property
    def blocks_evictions(self) -> bool:
        """Whether a drain of the node would never finish."""
        drain = self.drain
        # If a check finds that replacements never run, a PDB that only delays the simulated drain stops the real one.
        has_blocker = bool(drain.cluster.blockers)
        waits_in_vain = has_blocker and any(pod.waited_for for pod in drain.pods)
        return drain.verdict == "no" and (drain.blocked or drain.has_eviction_blocker or waits_in_vain)

    @property
    def has_stuck_drain(self) -> bool:
        """Whether the node's pods are meant to leave, and cannot."""
        return self.departing and self.blocks_evictions

    @property
    def scale_down(self) -> ScaleDownReport | None:
        """What the node's autoscaler does with it. None if no autoscaler manages the node."""
        return next(iter(managed_nodes(self.drain.scale_down)), None)

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return "no" if self.state == "unhealthy" or self.has_stuck_drain else "yes"

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        if self.has_stuck_drain and not self.drain.succeeds:
            yield from self.drain.failures()
        if self.fault is not None and self.state == "unhealthy":
            yield self.fault


class ListedNode(ReportObject, frozen=True, kw_only=True):
    """One node of a list."""

    node: Annotated[NodeRoom, doc("The node. Its `after` has the present requests.")]
    state: Annotated[NodeStateName, doc("Whether it takes pods. If several states apply, the last of these.")]
    exhausted: Annotated[list[str], doc("The resources of which nothing is free.")]
    fault: Annotated[Caveat | None, doc("What makes it unhealthy, or has not cleared yet if it is starting.")]
