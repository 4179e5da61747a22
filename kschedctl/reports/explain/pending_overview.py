"""The overview printed above the reports on several pending pods."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Final, Literal

from msgspec import Struct

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.unknown_nodes import fail_if_unknown_node
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.explain.model import OutcomeName
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.document import DocumentContext, Headline, ReportDocument
from kschedctl.reports.layout.output_media import SHORT_ROW_LIMITS
from kschedctl.reports.layout.table import CellKind, Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import Caveat, ClusterSummary
from kschedctl.reports.wording.sentences import together_block

_Outcome = OutcomeName | Literal["Preempts"]


class PodOutcome(Struct, frozen=True):
    """The outcome for a set of equivalent pods.

    `pod` names the first and `pods` counts them. `main_reason` is the most common reason, or empty if they fit.
    """

    pod: str
    pods: int
    outcome: _Outcome
    main_reason: str

    @property
    def pods_text(self) -> str:
        """The first pod and the count of others: `default/web-1 and 41 more`."""
        return self.pod if self.pods == 1 else f"{self.pod} and {self.pods - 1} more"


class MainReason(Struct, frozen=True):
    """Pods that are unschedulable for the same main reason."""

    text: str
    pod_outcomes: tuple[PodOutcome, ...]

    @property
    def pods(self) -> int:
        """The number of pods."""
        return sum(pod_outcome.pods for pod_outcome in self.pod_outcomes)

    @property
    def pods_text(self) -> str:
        """The first pod and the count of others."""
        first_outcome = self.pod_outcomes[0]
        return PodOutcome(first_outcome.pod, self.pods, first_outcome.outcome, first_outcome.main_reason).pods_text


class PendingOverview(Struct, frozen=True):
    """The outcomes for all pending pods."""

    pod_outcomes: tuple[PodOutcome, ...]

    @property
    def pods(self) -> int:
        """The number of pods."""
        return sum(pod_outcome.pods for pod_outcome in self.pod_outcomes)

    def count(self, *outcomes: str) -> int:
        """Count the pods with any of these outcomes."""
        return sum(pod_outcome.pods for pod_outcome in self.pod_outcomes if pod_outcome.outcome in outcomes)

    @property
    def reasons(self) -> list[MainReason]:
        """The main reasons, most common first."""
        failures = (outcome for outcome in self.pod_outcomes if outcome.main_reason)
        groups = grouped(failures, lambda outcome: outcome.main_reason)
        reasons = [MainReason(outcomes[0].main_reason, tuple(outcomes)) for outcomes in groups]
        return sorted(reasons, key=lambda reason: -reason.pods)


HeadlineBuilder = Callable[[PendingOverview], str]
"""Builds an overview's headline."""


_REASON_COLUMN_TITLE: Final = "main reason"


def overview_document(overview: PendingOverview, headline: str, cluster: ClusterSummary) -> ReportDocument:
    """Build the overview document."""
    reasons = overview.reasons
    columns = [Column(_REASON_COLUMN_TITLE), Column("count", CellKind.NUMBER), Column("pods")]
    rows = [Row([reason.text, reason.pods, reason.pods_text]) for reason in reasons]
    tables = [Table(columns, rows, row_noun="reason", limits=SHORT_ROW_LIMITS)] if reasons else []
    is_uncertain = any(caveat.is_open for caveat in cluster.caveats)
    is_blocked = reasons or any(caveat.blocks for caveat in cluster.caveats)
    return ReportDocument(
        Headline(Tone.NO if is_blocked else Tone.YES, headline, is_qualified=is_uncertain),
        blocks=[*tables, together_block((), cluster)],
        is_summary=True,
    )


def explain_headline(overview: PendingOverview) -> str:
    """Return the headline for `explain`."""
    return (
        _schedulable_text(overview) if overview.count("Unschedulable") == overview.pods else preempt_headline(overview)
    )


def preempt_headline(overview: PendingOverview) -> str:
    """Return the headline for `preempt`."""
    counts = {
        "more with preemption": overview.count("Preempts"),
        "unschedulable": overview.count("Unschedulable"),
        "not evaluated": overview.count(*_UNEVALUATED_REASONS),
    }
    return ", ".join([_schedulable_text(overview), *(f"{count} {state}" for state, count in counts.items() if count)])


def _schedulable_text(overview: PendingOverview) -> str:
    schedulable_count = overview.count("Scheduled")
    pending_pod_count = overview.pods
    if schedulable_count == pending_pod_count:
        return f"All {pending_pod_count} pending pods are schedulable"
    return f"{schedulable_count} of {pending_pod_count} pending pods are schedulable"


_UNEVALUATED_REASONS: Final[Mapping[str, str]] = MappingProxyType(
    {
        "Gated": "gated",
        "NotCreated": "not created",
        "NoProfile": "uses another scheduler",
        "Terminating": "being deleted",
        "Error": "plugin error",
        "Invalid": "rejected by the API server",
    }
)


def summarize_decision(decision: Decision, pod: str, pod_count: int) -> PodOutcome:
    """Summarize a decision. Call this before the cluster changes."""
    decision = fail_if_unknown_node(decision)
    outcome: _Outcome = "Preempts" if decision.nominated_by_preemption else decision.outcome.value
    return PodOutcome(pod, pod_count, outcome, _main_reason(decision))


def summarize_invalid_pod(pod: str, pod_count: int) -> PodOutcome:
    """Summarize a pod that the API server would reject."""
    return PodOutcome(pod, pod_count, "Invalid", _UNEVALUATED_REASONS["Invalid"])


def _main_reason(decision: Decision) -> str:
    """Return kube-scheduler's most common reason, or why the pod was not evaluated."""
    if decision.outcome is Outcome.SCHEDULED:
        return ""
    if decision.outcome is not Outcome.UNSCHEDULABLE:
        return _UNEVALUATED_REASONS[decision.outcome.value]
    if decision.pre_filter is not None:
        return decision.pre_filter.message
    if decision.filters is None or decision.examined is None:
        return decision.event
    extender_statuses = {} if decision.extender_result is None else decision.extender_result.statuses
    extender_rows = [row for row in map(decision.cluster.row_of, extender_statuses) if row is not None]
    examined_mask = decision.examined.copy()
    examined_mask[extender_rows] = False
    node_count_by_reason = decision.filters.reason_counts(examined_mask)
    for status in extender_statuses.values():
        node_count_by_reason[status.message] = node_count_by_reason.get(status.message, 0) + 1
    unexamined_count = int((~decision.examined).sum())
    if decision.absent_nodes_status is not None and unexamined_count:
        message = decision.absent_nodes_status.message
        node_count_by_reason[message] = node_count_by_reason.get(message, 0) + unexamined_count
    return max(node_count_by_reason, key=lambda reason: node_count_by_reason[reason], default=decision.event)


def no_pending_pods_document(
    caveats: Sequence[Caveat], context: DocumentContext, scope: str = "", hint: str = ""
) -> ReportDocument:
    """Lay out a List without items."""
    subject = ScreenSubject(
        result=f"No pending pods in {scope}" if scope else "No pending pods",
        question="whether any pod is pending",
        warnings=[hint] if hint else [],
    )
    return with_diagnostic(ReportDocument(), subject, Answer(simulated="yes", caveats=caveats), context)
