"""The purchase calendar's data model."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from msgspec import field

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.model import Caveat, ClusterSummary, SchedulerSummary, SimulatedAnswer, VerdictName
from kschedctl.reports.plan.bill import Bill
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, PlannedPool
from kschedctl.reports.plan.needs import PoolNeed
from kschedctl.reports.plan.safety import GROWN_SHARE_DOC
from kschedctl.reports.simulate.model import EvictedVictim
from kschedctl.reports.wording.set_aside import SET_ASIDE_DOC, SetAside


class DatedPurchase(ReportObject, frozen=True, kw_only=True):
    """The nodes to add at one time, on top of all earlier ones."""

    month: Annotated[int, doc("When to add them, in months from the snapshot.")]
    until_month: Annotated[int, doc("The month until which they suffice. 0 for today's needs.")]
    date: Annotated[str | None, doc("`month` as YYYY-MM. Null if the time of the input is unknown.")]
    growth: Annotated[float, doc("The growth from today to `untilMonth`, in percent.")]
    verdict: Annotated[VerdictName, doc("The verdict of this purchase alone.")]
    doubts: Annotated[list[str], doc("The codes of the findings that make it uncertain.")]
    nodes: Annotated[list[BoughtNodes], doc("The nodes to add. Empty if no plan was found.")]
    needs: Annotated[list[PoolNeed], doc("The same nodes by pool, with their reasons.")]
    cost: Annotated[float, doc("Their hourly cost, or their number if there are no prices.")]
    monthly_bill: Annotated[int | None, doc("The monthly cost of all priced nodes afterward. Null without prices.")]
    pools: Annotated[list[PlannedPool], doc("The pools that have changed by `untilMonth`, compared with today.")]
    evictions: Annotated[list[EvictedVictim], doc("The running pods that the growth until then preempts.")]

    @property
    def node_count(self) -> int:
        """The number of nodes."""
        return sum(added.count for added in self.nodes)


class ReachedLimit(ReportObject, frozen=True, kw_only=True):
    """A limit that the growth reaches within the calendar."""

    kind: Annotated[
        Literal["quota", "autoscaler"],
        doc("The calendar assumes that a `quota` is raised in time, and that an `autoscaler` stops at its maximum."),
    ]
    object: Annotated[NamedObject, doc("The ResourceQuota, HorizontalPodAutoscaler or ScaledObject.")]
    entry: Annotated[str, doc("What it limits. Of a quota's entries, the one that fills first.")]
    maximum: Annotated[str, doc("The limit.")]
    months: Annotated[int, doc("The whole months for which it suffices. An estimate.")]


class CalendarTotal(ReportObject, frozen=True, kw_only=True):
    """The monthly bills of all months together. A node is paid for from the month in which it is added."""

    cost: Annotated[int, doc("With the purchases.")]
    cost_without: Annotated[int, doc("With only today's nodes.")]


class PurchaseCalendar(DiagnosedReport, frozen=True, kw_only=True):
    """The nodes to add today and in each quarter. The verdict is the worst of its purchases."""

    kind: Annotated[Literal["PurchaseCalendar"], doc("The report kind.")] = "PurchaseCalendar"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    changes: Annotated[list[str], doc("Changes applied first, in order.")]
    catalogue: Annotated[str, doc("The catalog file.")]
    headroom: Annotated[list[str], doc("Resources kept free on every node.")]
    survives: Annotated[dict[str, int], doc("How many nodes and zones may fail at once.")]
    fail_mode: Annotated[Literal["gone", "unreachable"], doc("What happens to failed nodes.")]
    rate: Annotated[float, doc("The growth per month, in percent.")]
    months: Annotated[int, doc("How many months were asked for.")]
    max_cost: Annotated[float | None, doc("The limit on the hourly cost of all new nodes, if any.")]
    purchases: Annotated[list[DatedPurchase], doc("Today's, then one for each quarter, up to the first that fails.")]
    failed_plan: Annotated[NodePlan | None, doc("The search for the last purchase, if it has found no plan.")] = None
    bill: Annotated[Bill | None, doc("The cost of all nodes today and after all purchases. Null without prices.")]
    total: Annotated[CalendarTotal | None, doc("Null without prices, or if a purchase has no plan.")] = None
    limits: Annotated[list[ReachedLimit], doc("The quotas and maxima that the growth reaches, the earliest first.")]
    all_tried: Annotated[bool, doc("Whether each search finished before its limit.")]
    already_failing: Annotated[
        list[NamedObject], doc("Workloads that the required failures already leave with pending pods today.")
    ] = []
    set_aside: Annotated[SetAside, SET_ASIDE_DOC] = field(default_factory=SetAside)
    grown_share: Annotated[float | None, GROWN_SHARE_DOC] = None

    @property
    def first_purchases(self) -> list[DatedPurchase]:
        """Those that are due now, unless the calendar fails that early."""
        due = [purchase for purchase in self.purchases if not purchase.month]
        return [] if any(purchase.verdict == "no" for purchase in due) else due

    def figures(self) -> AnswerSummary:
        """See `Report.figures`. It has the nodes that are due now."""
        due = (added for purchase in self.first_purchases for added in purchase.nodes)
        return AnswerSummary(nodes_to_add=[] if self.verdict == "no" else [added.summary() for added in due])

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return self.failed_plan.simulated_answer() if self.failed_plan else "yes"

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return self.failed_plan.failures() if self.failed_plan else ()
