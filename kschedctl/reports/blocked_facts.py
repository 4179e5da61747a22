"""The report model of the facts behind a blocked workload."""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc

_MAX_BRIEF_NAMES: Final = 20

LaunchState = Literal["not launched", "not registered", "not initialized", "new"]
NodeStanding = Literal["own", "other", "reserved"]


class ComparedReason(ReportObject, frozen=True):
    """One reason for which some nodes reject a pod."""

    text: Annotated[str, doc("What the pod needs and what these nodes have.")]
    cause: Annotated[Cause, doc("The reason as data.")]


class RejectingNodes(ReportObject, frozen=True, kw_only=True):
    """The nodes that reject a pod for the same reasons."""

    nodes: Annotated[list[str], doc("Their names. A summary of many reports has only the first 20.")]
    count: Annotated[int, doc("Their number.")]
    standing: Annotated[
        NodeStanding, doc("`own` if the pod belongs there, and `reserved` if a taint keeps them for other pods.")
    ]
    reasons: Annotated[list[ComparedReason], doc("All their reasons. Reserved nodes have only their taints.")]
    zones: Annotated[list[str], doc("Their zones, if those are known.")] = []


class NodeUnderWay(ReportObject, frozen=True, kw_only=True):
    """A NodeClaim that is not initialized, or whose new node has a taint, in a NodePool that suits the pod."""

    node_claim: Annotated[str, doc("Its name.")]
    pool: Annotated[str, doc("Its NodePool.")]
    node: Annotated[str | None, doc("Its Node, if that exists.")]
    state: Annotated[LaunchState, doc("How far it is.")]
    taints: Annotated[list[str], doc("The keys of the Node's taints that the pod does not tolerate.")]
    startup_taints: Annotated[list[str], doc("The keys of the taints that the NodePool expects to go away.")]


class PodsInState(ReportObject, frozen=True, kw_only=True):
    """Pods of the input that have the same workload, revision and state."""

    workload: Annotated[NamedObject, doc("The blocked one, one that it waits for, or one that its spread counts.")]
    pods: Annotated[list[str], doc("The names of the first 50.")]
    count: Annotated[int, doc("Their number.")]
    revision: Annotated[str, doc("The number in `kubectl rollout history`, for a Deployment. May be empty.")]
    old_revision: Annotated[bool, doc("Whether their controller has yet to replace them.")]
    state: Annotated[str, doc("Such as Ready, Pending or CrashLoopBackOff.")]
    nodes: Annotated[list[str], doc("The first 50 of their nodes.")]
    node_count: Annotated[int, doc("The number of their nodes.")]
    zones: Annotated[list[str], doc("The zones of those nodes.")]
    restarts: Annotated[int, doc("The most restarts of a container in CrashLoopBackOff. 0 if not known.")] = 0


class RevisionDifference(ReportObject, frozen=True):
    """A setting in which the pods of an old revision differ from the template."""

    setting: Annotated[str, doc("The setting in words.")]
    old: Annotated[str, doc("Its value in an old pod. Empty if it is not set.")]
    template: Annotated[str, doc("Its value in the template. Empty if it is not set.")]
    path: Annotated[str, doc("The JSON Pointer of its field in the workload. Empty in older reports.")] = ""


class EvictionObstacles(ReportObject, frozen=True):
    """A pod that a drain cannot evict."""

    pod: Annotated[str, doc("namespace/name.")]
    obstacles: Annotated[list[str], doc("Everything that is in the way.")]


class QuotedRecord(ReportObject, frozen=True, kw_only=True):
    """An Event, a condition or a container's state, in the cluster's own words."""

    object: Annotated[NamedObject, doc("What it is about.")]
    gone: Annotated[bool, doc("Whether that object no longer exists.")]
    others: Annotated[int, doc("How many further objects have the same record.")]
    age_seconds: Annotated[int | None, doc("Its age when the cluster was read, if known.")]
    reason: Annotated[str, doc("The recorded reason.")]
    message: Annotated[str, doc("The recorded message, which is untrusted text. May be empty.")]


class WorkloadFacts(ReportObject, frozen=True, kw_only=True):
    """What a reader can check a cause against."""

    nodes_for: Annotated[
        NamedObject | None, doc("The awaited workload, if `nodes` is about its pod and not about the blocked one's.")
    ] = None
    nodes: Annotated[list[RejectingNodes], doc("Each node that rejects the pod, once. Its own come first.")] = []
    nodes_for_pod: Annotated[str, doc("The pod that `nodes` is about, if others come from other templates.")] = ""
    under_way: Annotated[list[NodeUnderWay], doc("The nodes that Karpenter is starting.")] = []
    pods: Annotated[list[PodsInState], doc("The pods before any simulated change.")] = []
    differences: Annotated[list[RevisionDifference], doc("How the old revision differs.")] = []
    evictions: Annotated[list[EvictionObstacles], doc("Its pods that stay on the drained nodes.")] = []
    recorded: Annotated[list[QuotedRecord], doc("What the cluster says, the most telling first.")] = []
    stuck_seconds: Annotated[
        int | None, doc("How long all of its unready pods had been so when the cluster was read, if that is known.")
    ] = None
    never_started: Annotated[bool, doc("Whether it has pods in the input, and all of them are Pending.")] = False

    def brief(self) -> WorkloadFacts:
        """Return a copy that does not name every node."""
        return replace(self, nodes=[replace(row, nodes=row.nodes[:_MAX_BRIEF_NAMES]) for row in self.nodes])
