"""The parts of an `explain` report that are about more than the one evaluated pod."""

from __future__ import annotations

from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.objects.reporting.wording import Wording
from kschedctl.reports.blocked_by import BlockedBy
from kschedctl.reports.blocked_facts import QuotedRecord
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Blocked, BlockedCause

_FindingCode = Annotated[str, doc("The code of the finding that says the same. Empty if there is none.")]
RestartProof = Literal["passes", "some-orders", "partial"]


class OwnState(ReportObject, frozen=True, kw_only=True):
    """The state of a named pod or workload that does not simply run."""

    name: Annotated[
        Literal["stuck", "failed", "unready", "terminating", "completed", "static", "no-nodes"],
        doc("A stable identifier. A stuck pod crashes, is on a node that is down, or does not terminate."),
    ]
    text: Annotated[str, doc("The state in words.")]
    blocked_by: Annotated[BlockedBy | None, doc("Why a pod is stuck or has failed. It makes the verdict no.")] = None

    @property
    def is_settled(self) -> bool:
        """Whether it needs no attention."""
        return self.name in ("completed", "static")


class UnevenPods(ReportObject, frozen=True, kw_only=True):
    """How running pods are uneven, and why."""

    topology_key: Annotated[str, doc("The node label over which they are uneven.")]
    counts: Annotated[dict[str, int], doc("The pods in each domain, the fullest first.")]
    max_skew: Annotated[int | None, doc("The maxSkew of their spread constraint. Null if they have none.")]
    cause: Annotated[str, doc("A stable identifier, such as nodes-came-later, or unknown.")]
    guess: Annotated[bool, doc("Whether the input only suggests that cause.")]
    needs_attention: Annotated[bool, doc("False for a skew that preferences leave in any busy cluster.")]
    wording: Annotated[Wording, doc("The state and its cause in words.")]
    restart: Annotated[
        RestartProof | None, doc("Set if a simulated restart evens them out, or for `partial`, lowers the skew.")
    ] = None
    fixes: Annotated[list[FixReport], doc("A change to the template that evens them out.")] = []
    finding: _FindingCode = ""


class HeldPod(ReportObject, frozen=True, kw_only=True):
    """A pod that cannot be evicted from a node that is cordoned or being removed."""

    pod: Annotated[str, doc("Its name.")]
    node: Annotated[str, doc("Its node.")]
    pdbs: Annotated[list[str], doc("The PDBs that refuse the eviction now, as namespace/name.")]
    reason: Annotated[str, doc("Why they do, in words.")]


class RunningPods(ReportObject, frozen=True, kw_only=True):
    """Where the pods of a workload run now."""

    workload: Annotated[NamedObject, doc("The workload, or a pod without a controller.")]
    ready: Annotated[int, doc("Its ready pods.")]
    desired: Annotated[int | None, doc("Its desired pods. Null if unknown, or if its pods run to completion.")]
    nodes: Annotated[dict[str, int], doc("Its pods on each node, the fullest first.")]
    zones: Annotated[dict[str, int], doc("Its pods in each zone, the fullest first.")]
    unready: Annotated[list[str], doc("Its pods that have a node, but are not ready.")]
    terminating: Annotated[list[str], doc("Its terminating pods, which are not counted.")]
    lacks_only_headroom: Annotated[
        bool, doc("Whether it has all its pods and could replace one, although one more does not fit.")
    ] = False
    one_more: Annotated[Blocked | None, doc("What stops one more pod, if that does not affect the verdict.")] = None
    irreplaceable: Annotated[str | None, doc("A pod whose replacement would get no node, if one more fails.")] = None
    held_back: Annotated[int, doc("The pods that OrderedReady creates only once the `unready` ones are ready.")] = 0
    uneven: Annotated[UnevenPods | None, doc("Set if the pods are uneven.")] = None
    blocking_drain: Annotated[list[HeldPod], doc("Its pods that a PDB keeps on a node which is being emptied.")] = []


class ReplicaFit(ReportObject, frozen=True, kw_only=True):
    """How many replicas of a manifest, or missing pods of a workload, fit together."""

    wanted: Annotated[int, doc("The pods that the workload should have.")]
    fitting: Annotated[int, doc("Those that get or keep a node.")]
    preempted: Annotated[int, doc("The running pods that they preempt.")] = 0
    new_nodes: Annotated[int, doc("The nodes that they get from autoscalers, with --autoscale.")] = 0
    cause: Annotated[BlockedCause | None, doc("Why the others do not fit.")] = None
    finding: _FindingCode = ""
    preempted_pods: Annotated[list[str], doc("The preempted pods as namespace/name. Empty before 0.12.")] = []
    nodes: Annotated[list[str], doc("The nodes that are chosen for its pods. Empty before 0.12.")] = []
    pods_by_node: Annotated[dict[str, int], doc("How many of the fitting pods each node has.")] = {}


TOGETHER_DOC = doc(
    "The result for these pods if all in question are scheduled at once. Null if the other keys cover all of them."
)
POD_OUTCOME_DOC = doc("The scheduling outcome of the evaluated pod alone. Null if `outcome` is only about that pod.")


class PastEvictionReport(ReportObject, frozen=True, kw_only=True):
    """What a pod's status and Events say about its eviction or preemption."""

    reason: Annotated[str, doc("The recorded reason, such as Evicted or Preempted.")]
    message: Annotated[str, doc("The recorded message. Empty in a redacted snapshot.")]
    node: Annotated[str | None, doc("The node that it ran on, if known.")]
    time: Annotated[str | None, doc("When it happened (RFC 3339), if known.")]
    preemptor: Annotated[NamedObject | None, doc("The workload that took its place, if known.")]
    recovered: Annotated[bool, doc("False if nothing recreates the pod, or if its workload is stuck now.")]
    wording: Annotated[Wording, doc("What happened, in words.")]
    recorded: Annotated[list[QuotedRecord], doc("What the cluster says about the pod and its node.")] = []
    finding: _FindingCode = ""
