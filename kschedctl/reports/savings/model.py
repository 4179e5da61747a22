"""The savings report's data model."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from msgspec import field

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.model import Caveat, ClusterSummary, SchedulerSummary, SimulatedAnswer, VerdictName, failure
from kschedctl.reports.plan.bill import Bill
from kschedctl.reports.plan.model import BoughtNodes
from kschedctl.reports.wording.set_aside import SET_ASIDE_DOC, SetAside


class NodeToRemove(ReportObject, frozen=True, kw_only=True):
    """A node to drain and delete."""

    name: Annotated[str, doc("Name of the node.")]
    pool: Annotated[str | None, doc("Its pool, if it has one.")]
    round: Annotated[int, doc("Its round, from 1. A round's nodes are cordoned together, and drained one at a time.")]


class SavingStep(ReportObject, frozen=True, kw_only=True):
    """One step, which was simulated on the result of the one before."""

    action: Annotated[Literal["right-size", "replace-pool", "remove-nodes"], doc("What it does.")]
    verdict: Annotated[VerdictName, doc("The verdict of this step. Right-sizing is verified with the next one.")]
    pool: Annotated[str, doc("The pool that gets another type. Empty for the other actions.")] = ""
    types_before: Annotated[dict[str, int], doc("That pool's nodes before the step, by instance type.")] = {}
    node_type: Annotated[str, doc("Its new type.")] = ""
    count: Annotated[int | None, doc("Its size afterward.")] = None
    add: Annotated[list[BoughtNodes], doc("The nodes to add first.")] = []
    remove: Annotated[list[NodeToRemove], doc("The nodes to drain and delete, in order.")] = []
    moved: Annotated[int, doc("Number of pods that the drains move.")] = 0
    saving: Annotated[float, doc("The hourly saving. That of right-sizing shows in the later steps.")] = 0
    monthly_saving: Annotated[int, doc("The monthly bill before the step, less that after it.")] = 0
    monthly_bill: Annotated[int, doc("The monthly cost of all priced nodes afterward.")]
    gives_up: Annotated[list[str], doc("What is less safe afterward than in the input, in sentences.")] = []


class PoolAtLimit(ReportObject, frozen=True, kw_only=True):
    """Why a pool saves nothing more."""

    pool: Annotated[str, doc("The pool.")]
    why_same_type: Annotated[str, doc("Why it keeps its type. Empty if a step changes that.")]
    why_not_fewer: Annotated[str, doc("Why it keeps its other nodes. Empty if that is not known.")]


class Savings(DiagnosedReport, frozen=True, kw_only=True):
    """Steps that lower the cost of nodes. They are a saving, and not the cheapest possible cluster."""

    kind: Annotated[Literal["Savings"], doc("The report kind.")] = "Savings"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    changes: Annotated[list[str], doc("Changes applied first, in order.")]
    catalogue: Annotated[str, doc("The catalog file.")]
    headroom: Annotated[list[str], doc("Resources kept free on every node.")]
    survives: Annotated[dict[str, int], doc("How many nodes and zones were asked to be able to fail at once.")]
    steps: Annotated[list[SavingStep], doc("The steps, in the order in which to take them.")]
    bill: Annotated[Bill, doc("The cost of all nodes today and after all steps.")]
    pools: Annotated[list[PoolAtLimit], doc("Why each pool saves nothing more.")]
    failing_pools: Annotated[
        list[str], doc("The pools that have no spare node today. Empty if --survive asks for no node loss.")
    ] = []
    failed_plan: Annotated[
        Consolidation | None, doc("The search for removals, if there is no step because pods fail with all nodes.")
    ] = None
    set_aside: Annotated[SetAside, SET_ASIDE_DOC] = field(default_factory=SetAside)

    def figures(self) -> AnswerSummary:
        """See `Report.figures`. It has the nodes of all steps."""
        steps = [] if self.verdict == "no" else self.steps
        return AnswerSummary(
            nodes_to_add=[added.summary() for step in steps for added in step.add],
            nodes_to_remove=[node.name for step in steps for node in step.remove],
        )

    @property
    def compared_cost(self) -> float:
        """See `DiagnosedReport.compared_cost`."""
        return self.bill.hourly_after

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return self.cluster.answer(bool(self.steps))

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return [failure("no-plan", "no step lowers the cost of nodes")]
