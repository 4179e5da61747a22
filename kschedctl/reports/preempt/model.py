"""The data model of the `preempt` report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Annotated, Literal

from msgspec import field
from msgspec.structs import force_setattr, replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.blocked_by import BlockedBy, pod_answer, pod_failure
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.explain.figures import failing_outcome, pod_figures
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.present_model import POD_OUTCOME_DOC, TOGETHER_DOC, ReplicaFit
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.kueue.model import KueueDecision
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    Code,
    PodSummary,
    SchedulerSummary,
    SimulatedAnswer,
)

OutcomeName = Literal[
    "Scheduled",
    "Preempts",
    "Unschedulable",
    "Gated",
    "Error",
    "Invalid",
    "NoProfile",
    "Terminating",
    "NotCreated",
    "Blocked",
]
FateName = Literal["Moves", "Preempts", "Pending", "Gone", "Leaving", "Static", "Unknown"]
HindranceName = Literal["NotHelpful", "NoVictims", "StillUnfit", "UnfitByEviction"]


class BudgetCharge(ReportObject, frozen=True):
    """A PodDisruptionBudget that covers a victim."""

    namespace: Annotated[str, doc("PDB namespace.")]
    name: Annotated[str, doc("PDB name.")]
    allowed: Annotated[int, doc("Its status.disruptionsAllowed.")]
    number: Annotated[
        int,
        doc(
            "This eviction's position in the PDB's count on this node, from 1, including reprieved pods. 0 "
            "if the pod is already in disruptedPods."
        ),
    ]
    violated: Annotated[bool, doc("Whether the eviction exceeds disruptionsAllowed.")]


class EvictedPod(ReportObject, frozen=True, kw_only=True):
    """A pod that is preempted."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    node: Annotated[str, doc("The node that it is on.")] = ""
    priority: Annotated[int, doc("Priority.")]
    owner: Annotated[str | None, doc("Its workload as Kind/name. Null if it has no controller.")]
    daemon: Annotated[bool, doc("Whether it is a DaemonSet pod, which can only return to this node.")]
    static: Annotated[bool, doc("Whether it is a static pod, which keeps running after eviction.")]
    terminating: Annotated[bool, doc("Whether it was already terminating.")]
    start_time: Annotated[str | None, doc("Its status.startTime.")]
    age_seconds: Annotated[int | None, doc("How long it has run at the time of ageReference.")]
    breaks_budget: Annotated[bool, doc("Whether its eviction violates a PDB.")]
    budgets: Annotated[list[BudgetCharge], doc("The PDBs that select it.")]

    @property
    def full_name(self) -> str:
        """`namespace/name`."""
        return f"{self.namespace}/{self.name}"


class Loss(ReportObject, frozen=True):
    """Why a candidate was not chosen."""

    criterion: Annotated[str, doc("The first criterion on which it is worse.")]
    text: Annotated[str, doc("A short description of the difference.")]


class CandidateNode(ReportObject, frozen=True):
    """A node on which the pod fits after preemption."""

    node: Annotated[str, doc("Name of the node.")]
    victims: Annotated[list[str], doc("namespace/name, the most important first.")]
    pdb_violations: Annotated[int, doc("Number of victims whose eviction violates a PDB. Fewer is better.")]
    highest_priority: Annotated[int, doc("The highest priority among the victims: lower is better.")]
    priority_sum: Annotated[
        int, doc("Sum of their priorities; kube-scheduler adds 2147483648 for each, so that fewer is better.")
    ]
    start_time: Annotated[
        str | None,
        doc("The earliest start among the victims of the highest priority: later is better; null: none known."),
    ]
    lost: Annotated[Loss | None, doc("Why it was not chosen. Null if it can be.")]


class NoCandidates(ReportObject, frozen=True):
    """Nodes on which preemption fails for the same reason."""

    why: Annotated[
        HindranceName,
        doc(
            "NotHelpful: eviction cannot resolve the reason. NoVictims: no lower-priority pods. StillUnfit: "
            "the pod does not fit even without them. UnfitByEviction: the pod depends on one of them."
        ),
    ]
    plugin: Annotated[str, doc("The plugin that rejects the pod. Empty if there are no victims.")]
    code: Annotated[Code, doc("Its code.")]
    text: Annotated[str, doc("The reason for all of these nodes, in a sentence.")]
    nodes: Annotated[list[str], doc("Their names, sorted.")]
    cause: Annotated[Cause, doc("The reason as data.")] = Cause()


class Displaced(ReportObject, frozen=True):
    """A victim and the outcome for its replacement pod."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name of the victim.")]
    priority: Annotated[int, doc("Priority.")]
    owner: Annotated[str | None, doc("Its workload as Kind/name. Null if it has no controller.")]
    evicted_from: Annotated[str, doc("The node it was on.")]
    breaks_budget: Annotated[bool, doc("Whether its eviction violates a PDB.")]
    fate: Annotated[
        FateName,
        doc(
            "Moves, Preempts or Pending: the replacement pod's outcome. Gone: no controller. Leaving: "
            "already terminating. Static: keeps running. Unknown: the simulation reached its limit."
        ),
    ]
    node: Annotated[str | None, doc("The replacement pod's node.")]
    message: Annotated[str, doc("Why the replacement stays pending, without the preemption part.")]
    keeps_claims: Annotated[
        bool, doc("Whether the replacement was evaluated with the victim's generated PVCs or ResourceClaims.")
    ]
    victims: Annotated[list[Displaced], doc("The pods that the replacement preempts.")]
    other_scheduler: Annotated[str | None, doc("The pod's schedulerName, if no profile handles it.")] = None

    @property
    def full_name(self) -> str:
        """`namespace/name`."""
        return f"{self.namespace}/{self.name}"


def walk_victims(victims: Sequence[Displaced]) -> Iterator[Displaced]:
    """Walk the victim tree in preorder."""
    for victim in victims:
        yield victim
        yield from walk_victims(victim.victims)


class Aftermath(ReportObject, frozen=True):
    """The result of carrying out the preemption."""

    placed_on: Annotated[str | None, doc("The node that the pod is scheduled on. Null if it is still unschedulable.")]
    message: Annotated[str, doc("Why it is still unschedulable.")]
    victims: Annotated[list[Displaced], doc("The victims, the most important first.")]
    dropped_nominations: Annotated[
        list[str], doc("Pending pods of lower priority that lose their nomination to the node.")
    ]
    decided: Annotated[int, doc("Number of replacement pods evaluated.")]
    cut: Annotated[bool, doc("Whether the simulation stopped before evaluating all of them.")]


class Preemptor(ReportObject, frozen=True):
    """A replica that preempts other pods."""

    pod: Annotated[str, doc("namespace/name. The name of a new pod is made up.")]
    node: Annotated[str | None, doc("The node that it is scheduled on. Null if it is still unschedulable.")]
    victims: Annotated[list[Displaced], doc("Its victims, and what happens to them after all replicas are tried.")]


class ReplicaPreemptions(ReplicaFit, frozen=True, kw_only=True):
    """How many replicas of a workload fit together, and which pods they preempt."""

    preemptors: Annotated[list[Preemptor], doc("The replicas that have victims.")] = []

    @property
    def victims(self) -> list[Displaced]:
        """The direct victims of all replicas."""
        return [victim for preemptor in self.preemptors for victim in preemptor.victims]


class Preemption(DiagnosedReport, frozen=True, kw_only=True):
    """Which pods a pod would preempt, on which node, and what happens to them."""

    kind: Annotated[Literal["Preemption"], doc("The report kind.")] = "Preemption"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    pod: PodSummary
    outcome: Annotated[
        OutcomeName,
        doc("Scheduled: all pods fit without preemption. Preempts: they fit after it. Otherwise, what stops them."),
    ] = "Error"
    pod_outcome: Annotated[OutcomeName | None, POD_OUTCOME_DOC] = None
    eligible: Annotated[bool, doc("For an unschedulable pod: whether it may preempt.")]
    message: Annotated[str, doc("Why the pod was rejected, gated or not allowed to preempt, or the error.")]
    problems: Annotated[list[str], doc("For outcome Invalid: the API server's validation errors.")]
    selected_node: Annotated[str | None, doc("The selected node if no preemption is needed.")]
    nominated_node: Annotated[str | None, doc("The nominated node.")]
    equal_nodes: Annotated[list[str], doc("Tied candidates, among which kube-scheduler picks at random.")]
    victims: Annotated[
        list[EvictedPod],
        doc("The direct victims of all replicas or of a pod group, most important first."),
    ]
    pod_victims: Annotated[
        list[EvictedPod] | None, doc("The victims of the evaluated pod alone. Null if they are the same.")
    ] = None
    age_reference: Annotated[
        str | None, doc("The reference time for ages: the snapshot time, or else the latest pod start.")
    ]
    candidates: Annotated[list[CandidateNode], doc("Nodes on which preemption helps, best first.")]
    no_candidates: Annotated[
        list[NoCandidates], doc("Why the other nodes are not candidates, most common reason first.")
    ]
    aftermath: Annotated[
        Aftermath | None,
        doc("What happens to the victims. Null if there are none, or if a group preempts (see `simulate`)."),
    ]
    group: Annotated[GroupReport | None, doc("The pod's group, if any.")] = None
    resize: Annotated[bool, doc("Whether a running pod's deferred resize was evaluated.")] = False
    past_victims: Annotated[list[str], doc("For a running pod: the pods that Events show it to have preempted.")] = []
    event: Annotated[str | None, doc("The event message. Null if kube-scheduler emits none.")]
    rooms: Annotated[
        list[NodeRoom], doc("Every node's capacity. Empty with -q or when all pending pods are evaluated.")
    ] = field(default_factory=list)
    blocked_by: Annotated[
        BlockedBy | None, doc("For outcomes Gated and NotCreated: what keeps the pod from the scheduler.")
    ] = None
    kueue: Annotated[KueueDecision | None, doc("Kueue's decision, if the pod's workload is in a queue.")] = None
    cause: Annotated[RootCause | None, doc("For outcome Unschedulable: the setting that is responsible.")] = None
    replicas: Annotated[
        ReplicaPreemptions | None,
        doc(
            "The result for all replicas of the workload, if this pod gets a node. "
            "For a workload in the cluster, null unless its pods preempt or stay pending."
        ),
    ] = None
    together: Annotated[ReplicaPreemptions | None, TOGETHER_DOC] = None

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.pod_outcome is None:  # a stored report keeps its outcome
            return
        outcome = self.pod_outcome
        if outcome in ("Scheduled", "Preempts"):
            if self.verdict == "no":
                outcome = failing_outcome(self)
            elif self.victims:
                outcome = "Preempts"
        force_setattr(self, "outcome", outcome)

    @property
    def evaluated_outcome(self) -> OutcomeName:
        """The outcome of the evaluated pod alone."""
        return self.pod_outcome or self.outcome

    @property
    def evaluated_victims(self) -> list[EvictedPod]:
        """The victims of the evaluated pod alone."""
        return self.victims if self.pod_victims is None else self.pod_victims

    @property
    def shortage(self) -> ReplicaPreemptions | None:
        """The attempt with all pods, if the verdict is no because of it."""
        fits = (fit for fit in (self.replicas, self.together) if fit and fit.finding)
        return next(fits, None) if self.blocked_workloads else None

    @property
    def displaced(self) -> list[Displaced]:
        """The direct victims of all replicas, or else of this pod, with what happens to them."""
        if self.replicas is not None and self.replicas.preemptors:
            return self.replicas.victims
        return self.aftermath.victims if self.aftermath else []

    @property
    def preempts(self) -> bool:
        """Whether this pod or another replica needs preemption."""
        return self.evaluated_outcome == "Preempts" or bool(self.displaced)

    def brief(self) -> Preemption:
        """Return a copy without per-node capacity."""
        return replace(self, rooms=[])

    def figures(self) -> AnswerSummary:
        """See `Report.figures`."""
        victims = [victim.full_name for victim in walk_victims(self.displaced)]
        node = self.nominated_node or self.selected_node
        figures = pod_figures(self, node, victims or [victim.full_name for victim in self.evaluated_victims])
        if self.together is None and (fit := self.replicas) is not None and not fit.nodes:  # a report before 0.12
            nodes = [*figures.nodes, *(preemptor.node for preemptor in fit.preemptors)]
            return AnswerSummary.of_pods(figures.wanted, figures.scheduled, figures.victims, nodes)
        return figures

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return pod_answer(self.evaluated_outcome, self.cluster)

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return [pod_failure(self.evaluated_outcome, self.event or self.message, self.pod, self.blocked_by)]
