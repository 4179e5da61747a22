"""What a command contributes to its diagnostic."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.diagnostic import CloserLook, NextStep, Statement
from kschedctl.reports.layout.table import Table
from kschedctl.reports.model import Blocked, Caveat, ClusterSummary, SimulatedAnswer
from kschedctl.sources.snapshots.completeness import PARTIAL_INPUT

Offer = Advice | FixReport | NextStep
"""What a command proposes to do. It may pass on the finished steps of a report that it embeds."""

_PREDICATES: Final = {
    "evict": "cannot be evicted",
    "apply": "cannot be applied",
    "create": "cannot create pods",
    "hold": "would be held back",
    "schedule": "would stay pending",
    "start": "would not start",
    None: "does not run as expected",
}


def short_name(workload: NamedObject) -> str:
    """Name a workload in a sentence, as `shop/web`."""
    return f"{workload.namespace}/{workload.name}" if workload.namespace else workload.name


def predicted_state(entry: Blocked) -> str:
    """Say what would happen to a blocked workload, as in `shop/web would stay pending`."""
    name = short_name(entry.workload)
    if entry.stage == "create" and entry.workload.kind == "Pod":
        return f"{name} cannot be created"
    if entry.stage == "schedule" and entry.pods and entry.workload.kind != "Pod":
        if entry.pods > 1:
            state = "left to another scheduler" if entry.cause.code == "other-scheduler" else "pending"
            # A reason speaks of "it" and "its", so the subject must be singular.
            return f"{name} would have {entry.pods:,} pods {state}"
        name = f"1 pod of {name}"
    if entry.cause.code == "other-scheduler":
        return f"{name} would be left to another scheduler"
    return f"{name} {_PREDICATES[entry.stage]}"


def waits_for_own_pod(entry: Blocked) -> bool:
    """Return whether an eviction waits for another pod of the same workload."""
    return entry.stage == "evict" and entry.root is not None and entry.root.workload == entry.workload


def blocked_drain_state(failure: str, entry: Blocked) -> str:
    """Name the workload after a drain's `failure`, if the reason that follows calls it "it"."""
    return f"{failure} because of {short_name(entry.workload)}" if waits_for_own_pod(entry) else failure


def counts_all_pods(cluster: ClusterSummary) -> bool:
    """Return whether a sum over pods is a fact: no change is simulated, and nothing suggests that pods are missing."""
    doubts = {caveat.code for caveat in cluster.caveats if caveat.is_open}
    return not cluster.changes and doubts.isdisjoint((*PARTIAL_INPUT, "no-pods"))


class OverviewForm(Struct, frozen=True, kw_only=True):
    """The form of an answer about many things: a total, a table, up to three sentences and one step.

    The subject's `result` is the total, also of a no, and its `evidence` has the sentences.

    Attributes:
        table: The command's table, the worst row first. Leave it out of the document's blocks.
        listed: The blocked workloads that the table covers. Other causes and blockers are stated below the step.
        step_for: The workload whose cause the step removes, by one of the answer's fixes or the cause's own advice.
            It need not be among the answer's blocked ones. Without it, the subject's `steps` come first.
        first_row: The workloads that share a row with that one, if a fix for just these is to lead.
        step_scope: What that step is tested for unless it makes the whole question pass, such as `pool data`.
        closer_look: The command for another row.
        total: A sentence with the total, if `result` is the cause of the first row instead.
    """

    table: Table
    listed: Collection[NamedObject] = ()
    step_for: Blocked | None = None
    first_row: Sequence[NamedObject] = ()
    step_scope: str = ""
    closer_look: CloserLook | None = None
    total: str = ""


class ScreenSubject(Struct, frozen=True, kw_only=True):
    """A command's question and result in its own words. None of the clauses has a full stop.

    Attributes:
        result: The simulated result, such as `n3 can be drained: 7 pods move`. It is the headline of a yes, and of
            a no that has neither a blocked workload nor a blocker.
        question: What follows "Cannot tell", such as `whether n3 can be drained`.
        failure: What precedes a reason that names its own subject, such as `n3 cannot be drained`. May be empty.
        context: What starts the headline of a no in place of `failure`, such as `even without this change`.
        state: Returns what precedes the reason of a blocked workload.
        short_result: Replaces `result` with `-q`, if it is set.
        evidence: Whole sentences about the result. They follow those of the cause.
        warnings: Whole sentences that the reader must know before acting, such as a lost pod or safety margin.
        uncounted_nodes: A clause such as `Karpenter adds 2 nodes`, if the pending pods fit on those nodes but the
            verdict does not count them.
        autoscale_hint: The sentence that points to --autoscale, unless the next step does.
        is_qualified: Whether a yes gets `!` in place of a check mark.
        adds_nodes: Whether a yes rests on nodes that the cluster does not have yet.
        is_observed: Whether `result` only states what the input has, so that no doubt applies to it.
        allows_for_missing_pods: Whether a yes still means something if the input lacks pods.
        steps: The command's own next steps. They follow the fixes and the advice of the cause.
        failures: What fails without blocking a workload, such as an expectation about utilization.
        leads_with_failure: Whether the first of `failures` precedes the blocked workloads.
        first_obstacle: What the user would run into before any of the causes. It leads the screen of a no.
        overview: Set if the answer leads with a total and a table, and not with one workload.
        has_scenario_file: Whether the user has a scenario in which to accept a doubt.
    """

    result: str
    question: str
    failure: str = ""
    context: str = ""
    state: Callable[[Blocked], str] = predicted_state
    short_result: str = ""
    evidence: Sequence[str] = ()
    warnings: Sequence[str] = ()
    uncounted_nodes: str = ""
    autoscale_hint: str = ""
    is_qualified: bool = False
    adds_nodes: bool = False
    is_observed: bool = False
    allows_for_missing_pods: bool = False
    steps: Sequence[Offer] = ()
    failures: Sequence[Statement] = ()
    leads_with_failure: bool = False
    first_obstacle: Statement | None = None
    overview: OverviewForm | None = None
    has_scenario_file: bool = False


class Answer(Struct, frozen=True, kw_only=True):
    """The data of one or several reports that a diagnostic is made from.

    Attributes:
        simulated: The answer without the caveats.
        blocked: The blocked workloads.
        caveats: The findings of the checks.
        fixes: The fixes to show, the preferred one first.
        cluster: The cluster that printed commands must refer to.
        other_clusters: Those of further reports, each after the name of its scenario, which may be empty.
        lists_all_fixes: Whether the user has asked for every fix, including the disruptive ones.
        figures: The counts of the whole input, if a headline about one workload must give them too.
    """

    simulated: SimulatedAnswer
    blocked: Sequence[Blocked] = ()
    caveats: Sequence[Caveat] = ()
    fixes: Sequence[FixReport] = ()
    cluster: ClusterSummary | None = None
    other_clusters: Sequence[tuple[str, ClusterSummary]] = ()
    lists_all_fixes: bool = False
    figures: AnswerSummary | None = None

    @property
    def shown_fixes(self) -> list[FixReport]:
        """The fixes to offer as next steps. One that destroys data is shown for its warning, without its commands."""
        return [
            fix
            for fix in self.fixes
            if self.lists_all_fixes or fix.risk != "disruptive" or fix.destroys_data or self._reverses_preemption(fix)
        ]

    def _reverses_preemption(self, fix: FixReport) -> bool:
        """Return whether a fix raises the priority of a preempted workload, as an alternative to a milder one."""
        preempted = {entry.workload for entry in self.blocked if entry.cause.type == "Preempted"}
        return fix.kinds == ["priority"] and not preempted.isdisjoint(fix.helps) and self.fixes[0].risk != "disruptive"

    @classmethod
    def of(cls, report: Any, fixes: Sequence[FixReport] | None = None) -> Answer:
        """Read a `DiagnosedReport`. By default, its own `fixes` are shown."""
        return cls(
            simulated=report.simulated_answer(),
            blocked=report.blocked_workloads,
            caveats=report.all_caveats(),
            fixes=report.fixes if fixes is None else fixes,
            cluster=getattr(report, "cluster", None),
        )
