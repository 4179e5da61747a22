"""The parts that all reports share: scheduler, cluster, pod, findings and verdict."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Final, Literal, Self, cast

from msgspec.structs import force_setattr, replace

from kschedctl.control_plane.scheduler.framework.status import Code as StatusCode
from kschedctl.diagnosis.findings.finding import ChangeableAnswer, Prominence
from kschedctl.diagnosis.findings.registry import prominence_of
from kschedctl.errors import Place
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject as NamedObject
from kschedctl.objects.reporting.report_object import ReportObject as ReportObject
from kschedctl.objects.reporting.report_object import Setting as Setting
from kschedctl.objects.reporting.report_object import doc as doc
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked_facts import WorkloadFacts
from kschedctl.sources.snapshots.completeness import PARTIAL_INPUT
from kschedctl.whatif.trial_record import TrialReport

API_VERSION: Final = "kschedctl.dev/v1alpha1"


class SchedulerSummary(ReportObject, frozen=True, kw_only=True):
    """The simulated scheduler."""

    version: Annotated[str, doc("Minor version of kube-scheduler.")]
    profile: Annotated[str | None, doc("schedulerName of the profile used. Null if no profile handles the pod.")]
    configuration: Annotated[str | None, doc("The configuration file. Null for the defaults.")]
    options: Annotated[
        dict[str, str | int], doc("Settings for the choices that are nondeterministic in kube-scheduler.")
    ]
    feature_gates: Annotated[dict[str, bool], doc("Feature gates that differ from the version's defaults.")]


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


StageName = Literal["evict", "apply", "create", "hold", "schedule", "start"]
WeightName = Literal["blocker", "unknown", "note"]


Proposals = Annotated[list[Proposal], doc("Its advice as alternative changes to test. Apply only `fixes`.")]
FailedTest = Annotated[str, doc("How its advice has failed a test, which `nextStep` allows for. May be empty.")]


class Caveat(ReportObject, frozen=True, kw_only=True):
    """A finding: a failure, or an assumption or limitation behind the result."""

    code: Annotated[str, doc("A stable identifier for scripts.")]
    message: Annotated[str, doc("The evidence as a sentence.")]
    weight: Annotated[
        WeightName, doc("`blocker` makes the verdict no, `unknown` could change it, and `note` cannot.")
    ] = "note"
    accepted: Annotated[bool, doc("Whether it was allowed, so that it does not affect the verdict.")] = False
    stage: Annotated[StageName | None, doc("Where it stops or may stop a workload, if at one stage.")] = None
    objects: Annotated[list[NamedObject], doc("What it concerns. Empty if that is the whole result.")] = []
    workloads: Annotated[list[str], doc("Kind/name of the workloads that it blocks.")] = []
    source: Annotated[SourcePlace | None, doc("The responsible line in the manifests, if known.")] = None
    summary: Annotated[str, doc("A clause for headlines. May be empty.")] = ""
    next_step: Annotated[str, doc("What to do about it. May be empty.")] = ""
    next_step_tested: Annotated[bool, doc("Whether `nextStep` has passed a simulation.")] = False
    settings: Annotated[list[Setting], doc("The fields behind a refusal, if they are known.")] = []
    reason: Annotated[str, doc("The first part of `message`, which completes a headline. May be empty.")] = ""
    evidence: Annotated[list[str], doc("The other sentences of `message`.")] = []
    commands: Annotated[list[str], doc("Shell commands for `nextStep`. They were not simulated.")] = []
    asides: Annotated[list[str], doc("The sentences of `evidence` that the default view leaves out.")] = []
    alternative: Annotated[str, doc("What to do if the change is meant to stay. May be empty.")] = ""
    follows_state: Annotated[bool, doc("Whether a headline names the blocked workload before `reason`.")] = False
    asks_for_edit: Annotated[bool, doc("Whether `nextStep` edits `source`, and `commands` only show the rule.")] = (
        False
    )
    proposals: Proposals = []
    failed_test: FailedTest = ""
    can_change: Annotated[
        ChangeableAnswer,
        doc("The answer that an unknown could reverse. With `yes`, a no stands if a workload `lacksResources`."),
    ] = "both"
    nothing_evaluated: Annotated[bool, doc("Whether it is about manifests from which no pod was derived.")] = False
    narrower_id: Annotated[str, doc("An id that accepts it, but not every finding with its code. May be empty.")] = ""
    allow_values: Annotated[
        list[str], doc("The narrowest values of --allow-caveat that would accept it, or the given ones that do.")
    ] = []

    def __hash__(self) -> int:
        return hash((self.code, self.message))

    @property
    def may_change_answer(self) -> bool:
        """Whether it is more than a note, even if it is accepted."""
        return self.weight != "note"

    @property
    def blocks(self) -> bool:
        """Whether it makes the verdict no."""
        return self.weight == "blocker" and not self.accepted

    @property
    def is_open(self) -> bool:
        """Whether it keeps the verdict from being yes without making it no."""
        return self.could_reverse("yes")

    def could_reverse(self, answer: SimulatedAnswer, *, lacks_resources: bool = False) -> bool:
        """Return whether it makes an answer uncertain.

        Further pods may bring a node label, a device or a volume, so only a no that `lacks_resources` outlasts them.
        """
        if self.weight != "unknown" or self.accepted:
            return False
        if answer == "yes":
            return self.can_change != "no"
        return not (answer == "no" and lacks_resources and self.can_change == "yes")

    @property
    def offers_changes(self) -> bool:
        """Whether it gives the search for fixes something to start from."""
        return bool(self.settings) or any(proposal.is_repair for proposal in self.proposals)

    @property
    def voids_pass(self) -> bool:
        """Whether pods to apply or to displace may all be missing, so that a pass means nothing."""
        lacks_displaced_pods = self.stage == "evict" and self.code in (*PARTIAL_INPUT, "no-pods")
        return self.is_open and (self.nothing_evaluated or lacks_displaced_pods)

    @property
    def is_unevaluated(self) -> bool:
        """Whether it says that some pods could not be evaluated, so that the report has no result for them."""
        return self.code == "not-judged"

    @property
    def prominence(self) -> Prominence:
        """Where a screen shows it, as its check defines."""
        if self.weight == "blocker":
            return Prominence.NORMAL  # Blockers always lead, and some have no check to look for.
        return prominence_of(self.code)

    @property
    def is_loss(self) -> bool:
        """Whether it is a note on what the user's own change destroys, which every view shows."""
        return self.prominence is Prominence.ALWAYS

    @property
    def blames_changes(self) -> bool:
        """Whether its `settings` are the changes that `--since` has found to block a workload."""
        return bool(self.settings) and self.prominence is Prominence.REQUESTED


def failure(
    code: str,
    message: str,
    stage: StageName | None = None,
    *,
    objects: Iterable[NamedObject] = (),
    workloads: Iterable[str] = (),
    source: SourcePlace | None = None,
) -> Caveat:
    """Return a blocker that is part of the simulated result. Unlike those of checks, it cannot be accepted."""
    return Caveat(
        code=code,
        message=message,
        weight="blocker",
        stage=stage,
        objects=list(objects),
        workloads=list(workloads),
        source=source,
    )


class BlockedCause(ReportObject, frozen=True, kw_only=True):
    """Why a workload does not get its pods."""

    code: Annotated[str, doc("A stable identifier for scripts.")]
    type: Annotated[str, doc("The precise cause, such as QuotaExceeded. It is the same in every command.")] = ""
    text: Annotated[str, doc("The cause in words.")]
    settings: Annotated[list[Setting], doc("The fields that are responsible, the most likely first.")] = []
    reason: Annotated[str, doc("The clause that completes a headline. Empty in reports before 0.9.")] = ""
    names_workload: Annotated[bool, doc("Whether `reason` itself says what happens to which workload.")] = False
    evidence: Annotated[list[str], doc("Whole sentences that support it.")] = []
    asides: Annotated[list[str], doc("The sentences of `evidence` that the default view leaves out.")] = []
    key: Annotated[str, doc("Equal for workloads with the same cause. May be empty.")] = ""
    next_step: Annotated[str, doc("Advice that is not a list of changes. May be empty.")] = ""
    commands: Annotated[list[str], doc("Shell commands for `nextStep`.")] = []
    next_step_first: Annotated[bool, doc("Whether `nextStep` precedes the fixes, which only work around it.")] = False
    next_step_tested: Annotated[bool, doc("Whether `nextStep` has passed a simulation.")] = False
    next_step_stops_pods: Annotated[bool, doc("Whether `nextStep` stops running pods. Only before 0.17.")] = False
    alternative: Annotated[str, doc("What to do in place of adding nodes. May be empty.")] = ""
    stated_changes: Annotated[list[str], doc("The ends of the paths whose earlier values `text` gives.")] = []
    proposals: Proposals = []
    failed_test: FailedTest = ""
    shared_reason: Annotated[
        str, doc("`reason` without this workload's own names and figures, for a group. Empty if it has no such form.")
    ] = ""

    @property
    def reason_or_text(self) -> str:
        """Its `reason`, or its `text` if the report is too old to have one."""
        return self.reason or self.text


class ChainLink(ReportObject, frozen=True, kw_only=True):
    """One workload waits for another."""

    workload: Annotated[NamedObject, doc("The one that waits.")]
    waits_for: Annotated[NamedObject, doc("The other one. It is the same if it waits for its own pods.")]
    code: Annotated[str, doc("The kind of link, such as PodAffinity, ReleaseOrder or Webhook.")]
    text: Annotated[str, doc("The link in words.")]


class ChainRoot(ReportObject, frozen=True, kw_only=True):
    """The cause at the end of a chain of workloads that wait for each other."""

    workload: Annotated[NamedObject, doc("The workload with that cause. The question need not be about it.")]
    code: Annotated[str, doc("The `type` of its cause, or Cycle if the chain leads back to it.")]
    facts: Annotated[list[str], doc("Its cause in words, the main fact first.")]
    next_step: Annotated[str, doc("What to do about it. Not verified by simulation, and may be empty.")]
    links: Annotated[list[ChainLink], doc("The way there.")]
    cause: Annotated[BlockedCause | None, doc("Its cause.")] = None
    stage: Annotated[StageName | None, doc("Where it stops, if that is known.")] = None

    @property
    def is_cycle(self) -> bool:
        """Whether the chain leads back to this workload."""
        return self.code == "Cycle"

    @property
    def is_simulated(self) -> bool:
        """Whether a simulation shows the wait end. None shows what an agent or a webhook does once it runs."""
        return all(link.code == "PodAffinity" for link in self.links)


class Blocked(ReportObject, frozen=True, kw_only=True):
    """A workload that does not get its pods, or whose pods cannot be evicted."""

    workload: Annotated[NamedObject, doc("The workload, or a pod without a controller.")]
    stage: Annotated[StageName | None, doc("Where it stops. Null if its pods run, but not as expected.")] = None
    pods: Annotated[int | None, doc("How many of its pods that affects, if known.")] = None
    during: Annotated[str | None, doc("The event that blocks it, such as node-loss, if several were tried.")] = None
    cause: BlockedCause
    waits_for: Annotated[NamedObject | None, doc("The blocked workload that it waits for, if any.")] = None
    root: Annotated[ChainRoot | None, doc("Where that leads. The root's settings come first in `cause`.")] = None
    facts: Annotated[
        WorkloadFacts | None, doc("Its nodes, pods and records. Null before 0.10, and after the first 100 entries.")
    ] = None
    lacks_resources: Annotated[
        bool, doc("Whether it lacks quota or node capacity that no further pod could make up for.")
    ] = False

    def brief(self) -> Blocked:
        """Return a copy that does not name every node."""
        return replace(self, facts=self.facts and self.facts.brief())

    @property
    def leading_cause(self) -> BlockedCause:
        """The cause whose advice a screen shows: that at the end of its chain, or else its own."""
        return self.root.cause if self.root and self.root.cause else self.cause


BlockedList = Annotated[list[Blocked], doc("The workloads that make the verdict no, each with its cause.")]
VerdictName = Literal["yes", "no", "unknown"]
Verdict = Annotated[VerdictName, doc("No if a finding blocks, unknown if one could change the result, else yes.")]
Findings = Annotated[list[Caveat], doc("The failures of the simulation, then the caveats.")]
SimulatedAnswer = Literal["yes", "no", "undecided", "error"]
"""`undecided` if it fails only for pods that were not evaluated, and `error` if a pod or scenario is invalid."""


class Report(ReportObject, frozen=True, kw_only=True):
    """Base class of the reports that answer yes or no.

    Each declares the fields `verdict` and `findings`. They are derived from its other fields whenever it is built,
    copied or read, so they cannot disagree with them.
    """

    def __post_init__(self) -> None:
        answer = self.simulated_answer()
        caveats = self.all_caveats()
        findings = [*(self.failures() if answer == "no" else ()), *caveats]
        if answer == "error":
            findings[:0] = (replace(failure, weight="unknown") for failure in self.failures())
        force_setattr(self, "verdict", verdict_of(answer, caveats))
        force_setattr(self, "findings", list(dict.fromkeys(findings)))

    def simulated_answer(self) -> SimulatedAnswer:
        """Return the answer without the caveats."""
        raise NotImplementedError

    def figures(self) -> AnswerSummary:
        """Return its `summary` without the headline, which is worded last."""
        return AnswerSummary()

    def outline(self) -> Self:
        """Return a copy that is enough for a summary of many reports."""
        return cast("Self", self.brief())

    def failures(self) -> Iterable[Caveat]:
        """Return why the simulated answer is no, or an error."""
        return ()

    def all_clusters(self) -> Sequence[ClusterSummary]:
        """Return the clusters that it is about."""
        return [getattr(self, "cluster")]  # noqa: B009

    def all_caveats(self) -> Sequence[Caveat]:
        """Return the findings of the checks."""
        return cast("ClusterSummary", getattr(self, "cluster")).caveats  # noqa: B009


def verdict_of(answer: SimulatedAnswer, caveats: Sequence[Caveat]) -> VerdictName:
    """Return the verdict for a simulated answer and the findings of the checks."""
    if answer == "error":
        return "unknown"
    if answer == "no" or any(caveat.blocks for caveat in caveats):
        return "no"
    return "unknown" if answer == "undecided" or any(caveat.is_open for caveat in caveats) else "yes"


def worst_answer(answers: Iterable[SimulatedAnswer]) -> SimulatedAnswer:
    """Combine answers. A definite no outranks a pod that was not evaluated."""
    return max(answers, key=("yes", "undecided", "no", "error").index, default="yes")


def worst_verdict(verdicts: Iterable[VerdictName]) -> VerdictName:
    """Combine the verdicts of several reports. A no stands, whatever the others are."""
    return max(verdicts, key=("yes", "unknown", "no").index, default="yes")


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
    code: Annotated[Literal["limit", "incompatible", "unavailable", "ignored", "unknown"], doc("The kind of reason.")]
    message: Annotated[str, doc("The reason as text.")]
    limits: Annotated[list[PoolLimitReport], doc("The limits that were reached.")]
    remedy: Annotated[str, doc("The change to the pool that would help, if the pod suits it otherwise.")] = ""
    requirement: Annotated[str, doc("The key of the NodePool's requirement that `remedy` changes, if known.")] = ""
    too_small: Annotated[bool, doc("Whether the pod suits the pool, but fits on none of its node types.")] = False
    unusable_node: Annotated[str | None, doc("The node that the pool has already added for the pod, in vain.")] = None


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
    count_range: Annotated[
        list[int], doc("The fewest and the most new nodes in the orders of events that were tried. Empty if equal.")
    ] = []
    trial: Annotated[TrialReport, doc("What the nodes do for the workloads that get pods on them.")] = TrialReport()

    @property
    def count(self) -> int:
        """The number of new nodes."""
        return sum(len(group.nodes) for group in self.new_nodes)


Arguments = list[list[str]]
"""Command-line options, each as its flag and any value."""


class ClusterSummary(ReportObject, frozen=True, kw_only=True):
    """The cluster that was analyzed."""

    source: Annotated[list[str], doc("Files, directories or contexts, as given.")]
    taken_at: Annotated[str | None, doc("When the snapshot was taken (RFC 3339). Null if unknown.")]
    nodes: Annotated[int, doc("Number of nodes.")]
    pods: Annotated[int, doc("Number of pods bound to a node.")]
    pending: Annotated[int, doc("Number of pods without a node.")]
    caveats: Annotated[list[Caveat], doc("The findings of the checks, from blockers to notes.")]
    changes: Annotated[list[str], doc("Changes applied before single pods were evaluated, in order.")] = []
    already_pending: Annotated[
        list[str], doc("Pods that were pending before any change and still are. Empty in reports on a single pod.")
    ] = []
    scale_up: Annotated[
        ScaleUpReport | None, doc("What the node autoscalers do. Null if they were not simulated.")
    ] = None
    live_context: Annotated[
        str | None, doc("If the last source is a live cluster: its kubeconfig context, or empty if it has none.")
    ] = None
    arguments: Annotated[
        Arguments | None, doc("The options that printed commands repeat. Null if no command line states the question.")
    ] = None
    kubeconfig: Annotated[str | None, doc("The --kubeconfig with which a live cluster was read, if any.")] = None
    snapshot_contexts: Annotated[list[str], doc("The kubeconfig contexts in which the snapshots were taken.")] = []
    command_context: Annotated[
        str | None, doc("The context of a snapshot that the kubectl commands name. Null for a live cluster.")
    ] = None
    redacted: Annotated[bool, doc("Whether the names are pseudonyms, which no cluster knows.")] = False
    kubeconfig_files: Annotated[
        list[str], doc("The files of KUBECONFIG with which a live cluster was read. Empty for the default file.")
    ] = []

    @property
    def live_options(self) -> list[str]:
        """The options with which kubectl or kschedctl reaches the live cluster. Empty for files."""
        kubeconfig = self.kubeconfig_files[0] if len(self.kubeconfig_files) == 1 else self.kubeconfig
        options = {"--context": self.live_context, "--kubeconfig": kubeconfig}
        return [word for flag, value in options.items() if value for word in (flag, value)]

    @property
    def kubectl_options(self) -> list[str]:
        """The options with which kubectl reaches the cluster that was read, live or into a snapshot."""
        return ["--context", self.command_context] if self.command_context else self.live_options

    @property
    def title(self) -> str:
        """The sources, with the cluster that a snapshot is of."""
        sources = ", ".join(self.source)
        if self.redacted:
            return f"{sources} (names are redacted)"
        return f"{sources} ({', '.join(self.snapshot_contexts)})" if self.snapshot_contexts else sources

    @property
    def blockers(self) -> list[Caveat]:
        """The caveats that make the verdict no."""
        return [caveat for caveat in self.caveats if caveat.blocks]

    @property
    def unevaluated(self) -> list[str]:
        """The messages about pods that cannot be evaluated, because objects that they need could not be read."""
        return [caveat.message for caveat in self.caveats if caveat.is_unevaluated]

    @property
    def rejects_manifests(self) -> bool:
        """Whether the API server rejects the release, so that the answer is no even if a pod is invalid."""
        return any(blocker.stage in ("apply", "create") for blocker in self.blockers)

    def answer(self, succeeds: bool) -> SimulatedAnswer:
        """Return the answer to a question about this cluster, which is open if it fails for such pods."""
        return "yes" if succeeds else "undecided" if self.unevaluated else "no"


class WorkloadSummary(ReportObject, frozen=True, kw_only=True):
    """The workload whose replica was evaluated."""

    kind: Annotated[str, doc("Kind.")]
    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    pods: Annotated[int | None, doc("Desired replicas or parallelism. Null if the kind has neither.")]
    from_cluster: Annotated[bool, doc("Whether it was taken from the cluster rather than from a manifest.")]
    role: Annotated[str, doc("Which of a custom resource's pod templates it is, such as worker. May be empty.")] = ""


class WorkloadProgress(ReportObject, frozen=True, kw_only=True):
    """How many pods a workload of the cluster has."""

    workload: Annotated[NamedObject, doc("The workload, or a pod without a controller.")]
    ready: Annotated[int, doc("Its ready pods.")]
    desired: Annotated[int | None, doc("Its desired pods, if known.")]
    lacking: Annotated[int, doc("Its pods that the report is about. 0 if it is about an additional one.")]
    has_one_revision: Annotated[bool, doc("Whether its pods show that no rollout is in progress.")] = False


class PodSummary(ReportObject, frozen=True, kw_only=True):
    """The evaluated pod."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    priority: Annotated[int | None, doc("Priority after admission. Null if the pod was rejected.")]
    source: Annotated[SourcePlace | None, doc("Where it was read.")]
    running_on: Annotated[str | None, doc("The node that the pod is currently bound to, if any.")]
    workload: Annotated[
        WorkloadSummary | None, doc("The requested workload. Null if a pod was requested directly.")
    ] = None
    owner: Annotated[NamedObject | None, doc("The top of its chain of owners. Null if that is not known.")] = None
    equal_pods: Annotated[
        list[str],
        doc("Equivalent pending pods in the same namespace, each of which gets this result when evaluated alone."),
    ] = []
    exists: Annotated[bool, doc("Whether it is a pod of the cluster. False in reports before 0.9.")] = False
    statuses: Annotated[
        list[WorkloadProgress],
        doc("The workloads of these pods, if `explain` was asked about workloads or a cluster."),
    ] = []

    @property
    def count(self) -> int:
        """The number of pods that the report covers."""
        return 1 + len(self.equal_pods)

    @property
    def full_name(self) -> str:
        """`namespace/name`, with a placeholder if an invalid pod has no name."""
        return f"{self.namespace}/{self.name or '(without a name)'}"

    @property
    def is_from_manifest(self) -> bool:
        """Whether the manifests would create it."""
        return not self.exists and not (self.workload and self.workload.from_cluster) and not self.statuses


Code = Literal["Error", "Unschedulable", "UnschedulableAndUnresolvable"]


def rejection_code(code: StatusCode) -> Code:
    """Return kube-scheduler's name for a rejection or error code."""
    return cast(Code, code.upstream)
