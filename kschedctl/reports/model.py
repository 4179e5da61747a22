"""The parts that all reports share: scheduler, cluster, pod and caveats."""

from __future__ import annotations

from typing import Annotated, Final, Literal, cast

import msgspec

from kschedctl.errors import Place
from kschedctl.framework.status import Code as StatusCode

API_VERSION: Final = "kschedctl.dev/v1alpha1"


def doc(text: str) -> msgspec.Meta:
    """Attach a JSON Schema description to a field."""
    return msgspec.Meta(description=text)


class ReportObject(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base class of report parts. Every key is always written, as `null` if it has no value."""

    def brief(self) -> ReportObject:
        """Return a copy without per-node data, which dominates the size on large clusters."""
        return self


class SchedulerSummary(ReportObject, frozen=True, kw_only=True):
    """The simulated scheduler."""

    version: Annotated[str, doc("Minor version of kube-scheduler.")]
    profile: Annotated[
        str | None, doc("schedulerName of the profile used. Null if no profile handles the pod.")
    ]
    configuration: Annotated[str | None, doc("The configuration file. Null for the defaults.")]
    options: Annotated[
        dict[str, str | int], doc("Settings for the choices that are nondeterministic in kube-scheduler.")
    ]
    feature_gates: Annotated[dict[str, bool], doc("Feature gates that differ from the version's defaults.")]


class Caveat(ReportObject, frozen=True, kw_only=True):
    """An assumption or limitation behind the result."""

    code: Annotated[str, doc("A stable identifier for scripts.")]
    message: Annotated[str, doc("The caveat as a sentence.")]
    may_change_answer: Annotated[bool, doc("Whether it could change the verdict.")]


AutoscalerTitle = Literal["Karpenter", "Cluster Autoscaler"]
ScaleUpVerdict = Literal["fits-now", "fits-with-new-nodes", "does-not-fit", "unknown"]


class NewNodeGroup(ReportObject, frozen=True, kw_only=True):
    """Equivalent nodes that an autoscaler adds."""

    autoscaler: Annotated[AutoscalerTitle, doc("The autoscaler.")]
    pool: Annotated[str, doc("The NodePool or node group.")]
    instance_type: Annotated[str | None, doc("The instance type, if known.")]
    zone: Annotated[str | None, doc("The zone, if known.")]
    capacity_type: Annotated[str | None, doc("The capacity type, such as on-demand or spot, if known.")]
    price_per_hour: Annotated[float | None, doc("The price of one node, if known.")]
    nodes: Annotated[list[str], doc("The names of the nodes in this simulation.")]


class PoolLimitReport(ReportObject, frozen=True, kw_only=True):
    """A limit that prevents a new node."""

    resource: Annotated[str, doc("A resource name, or `nodes`.")]
    maximum: Annotated[str, doc("The limit, as a quantity.")]
    used: Annotated[str, doc("The amount in use, including new nodes.")]
    cluster_wide: Annotated[bool, doc("Whether it limits the cluster rather than the pool.")]


class PoolReason(ReportObject, frozen=True, kw_only=True):
    """Why a NodePool or node group adds no node."""

    autoscaler: Annotated[AutoscalerTitle, doc("The autoscaler.")]
    pool: Annotated[str | None, doc("The NodePool or node group. Null if the reason applies to all.")]
    code: Annotated[
        Literal["limit", "incompatible", "unavailable", "ignored", "unknown"], doc("The kind of reason.")
    ]
    message: Annotated[str, doc("The reason as text.")]
    limits: Annotated[list[PoolLimitReport], doc("The limits that were reached.")]


class NoNodeGroup(ReportObject, frozen=True, kw_only=True):
    """Pods that get no new node for the same reasons."""

    workloads: Annotated[list[str], doc("Kind/name of their workloads.")]
    pods: Annotated[list[str], doc("Namespace and name of each pod.")]
    reasons: Annotated[list[PoolReason], doc("The reason for each pool, most relevant first.")]
    event: Annotated[str | None, doc("Cluster Autoscaler's NotTriggerScaleUp message, if any.")] = None


class ScaleUpReport(ReportObject, frozen=True, kw_only=True):
    """What the node autoscalers do."""

    verdict: Annotated[ScaleUpVerdict, doc("The result with autoscaling.")]
    counted: Annotated[bool, doc("Whether the rest of the report and the exit code include the new nodes.")]
    new_nodes: Annotated[list[NewNodeGroup], doc("The nodes that are added.")]
    cost_per_hour: Annotated[float | None, doc("Their total price. Null unless all of them have one.")]
    no_node: Annotated[list[NoNodeGroup], doc("The pods that get no new node.")]
    notes: Annotated[list[str], doc("Remarks on the choice of nodes.")]

    @property
    def count(self) -> int:
        """The number of new nodes."""
        return sum(len(group.nodes) for group in self.new_nodes)


class ClusterSummary(ReportObject, frozen=True, kw_only=True):
    """The cluster that was analyzed."""

    source: Annotated[list[str], doc("Files, directories or contexts, as given.")]
    taken_at: Annotated[str | None, doc("When the snapshot was taken (RFC 3339). Null if unknown.")]
    nodes: Annotated[int, doc("Number of nodes.")]
    pods: Annotated[int, doc("Number of pods bound to a node.")]
    pending: Annotated[int, doc("Number of pods without a node.")]
    caveats: Annotated[list[Caveat], doc("Assumptions and limitations behind the result.")]
    changes: Annotated[list[str], doc("Changes applied before single pods were evaluated, in order.")] = []
    already_pending: Annotated[
        list[str],
        doc("Pods that were pending before any change and still are. Empty in reports on a single pod."),
    ] = []
    scale_up: Annotated[
        ScaleUpReport | None, doc("What the node autoscalers do. Null if they were not simulated.")
    ] = None
    live_context: Annotated[
        str | None,
        doc("If the last source is a live cluster: its kubeconfig context, or empty if it has none."),
    ] = None


class SourcePlace(ReportObject, frozen=True, kw_only=True):
    """An object's location in the input."""

    file: Annotated[str | None, doc("The file as given.")]
    document: Annotated[int | None, doc("YAML document number, from 1. Null if the file has only one.")]
    line: Annotated[int | None, doc("Line, from 1.")]
    template: Annotated[str | None, doc("The Helm template it was rendered from, if known.")] = None

    @classmethod
    def of(cls, place: Place) -> SourcePlace:
        """Convert a source location."""
        return cls(file=place.file, document=place.document, line=place.line, template=place.template)

    def __str__(self) -> str:
        return str(Place(self.file, self.document, self.line, template=self.template))


class WorkloadSummary(ReportObject, frozen=True, kw_only=True):
    """The workload whose replica was evaluated."""

    kind: Annotated[str, doc("Kind.")]
    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    pods: Annotated[int | None, doc("Desired replicas or parallelism. Null if the kind has neither.")]
    from_cluster: Annotated[bool, doc("Whether it was taken from the cluster rather than from a manifest.")]


class PodSummary(ReportObject, frozen=True, kw_only=True):
    """The evaluated pod."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    priority: Annotated[int | None, doc("Priority after admission. Null if the pod was rejected.")]
    source: Annotated[SourcePlace | None, doc("Where it was read.")]
    running_on: Annotated[
        str | None,
        doc("The node that the pod is currently bound to, if any."),
    ]
    workload: Annotated[
        WorkloadSummary | None,
        doc("The requested workload. Null if a pod was requested directly."),
    ] = None
    equal_pods: Annotated[
        list[str],
        doc(
            "Equivalent pending pods in the same namespace, each of which gets this result when evaluated "
            "alone."
        ),
    ] = []

    @property
    def count(self) -> int:
        """The number of pods that the report covers."""
        return 1 + len(self.equal_pods)

    @property
    def full_name(self) -> str:
        """`namespace/name`, with a placeholder if an invalid pod has no name."""
        return f"{self.namespace}/{self.name or '(without a name)'}"


Code = Literal["Error", "Unschedulable", "UnschedulableAndUnresolvable"]


def rejection_code(code: StatusCode) -> Code:
    """Return kube-scheduler's name for a rejection or error code."""
    return cast(Code, code.upstream)
