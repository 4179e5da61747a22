"""The overview printed above the reports on several pending pods."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final

from msgspec import Struct

from kschedctl.reports.again import ask_again
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.medium import SHORT
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.preempt.model import OutcomeName
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.made_up import unless_made_up


class Brief(Struct, frozen=True):
    """The outcome for a set of equivalent pods.

    `pod` names the first and `pods` counts them. `why` is the most common reason, or empty if they fit.
    """

    pod: str
    pods: int
    outcome: OutcomeName
    why: str

    @property
    def who(self) -> str:
        """The first pod and the count of others: `default/web-1 +41`."""
        return self.pod if self.pods == 1 else f"{self.pod} +{self.pods - 1}"


class Reason(Struct, frozen=True):
    """Pods that are unschedulable for the same main reason."""

    text: str
    briefs: tuple[Brief, ...]

    @property
    def pods(self) -> int:
        """The number of pods."""
        return sum(brief.pods for brief in self.briefs)

    @property
    def who(self) -> str:
        """The first pod and the count of others."""
        first = self.briefs[0]
        return Brief(first.pod, self.pods, first.outcome, first.why).who


class Overview(Struct, frozen=True):
    """The outcomes for all pending pods."""

    briefs: tuple[Brief, ...]

    @property
    def pods(self) -> int:
        """The number of pods."""
        return sum(brief.pods for brief in self.briefs)

    def count(self, *outcomes: str) -> int:
        """Count the pods with any of these outcomes."""
        return sum(brief.pods for brief in self.briefs if brief.outcome in outcomes)

    @property
    def reasons(self) -> list[Reason]:
        """The main reasons, most common first."""
        found: dict[str, list[Brief]] = {}
        for brief in self.briefs:
            if brief.why:
                found.setdefault(brief.why, []).append(brief)
        reasons = [Reason(text, tuple(briefs)) for text, briefs in found.items()]
        return sorted(reasons, key=lambda reason: -reason.pods)


HeadlineOf = Callable[[Overview], str]
"""Builds an overview's headline."""

_NOTE: Final = "Each pod was evaluated alone. To schedule them together: "

_REASONS: Final = "main reason"


def overview_document(overview: Overview, headline: str, cluster: ClusterSummary) -> ReportDocument:
    """Build the overview document."""
    reasons = overview.reasons
    columns = [Column(_REASONS), Column("count", CellKind.NUMBER), Column("pods")]
    rows = [Row([reason.text, reason.pods, reason.who]) for reason in reasons]
    layout = ReportDocument(
        Headline(Tone.NO if reasons else Tone.YES, headline),
        lead=[_NOTE, ask_again("simulate", cluster)],
        blocks=[Table(columns, rows, noun="reason", limits=SHORT)] if reasons else [],
        about_all=True,
    )
    return with_findings(layout, cluster.caveats)


def explained(overview: Overview) -> str:
    """Return the headline for `explain`."""
    return _placed(overview) if overview.count("Unschedulable") == overview.pods else preempted(overview)


def preempted(overview: Overview) -> str:
    """Return the headline for `preempt`."""
    room = overview.count("Preempts")
    helps = [f"{room} more with preemption"] if room else []
    return ", ".join((_placed(overview), *helps, *_left(overview, "Unschedulable")))


def _placed(overview: Overview) -> str:
    placed, pods = overview.count("Scheduled"), overview.pods
    if placed == pods:
        return f"All {pods} pending pods are schedulable"
    return f"{placed} of {pods} pending pods are schedulable"


def _left(overview: Overview, *nowhere: str) -> list[str]:
    found, untried = overview.count(*nowhere), overview.count(*_UNTRIED)
    told = [f"{found} unschedulable"] if found else []
    return told + ([f"{untried} not evaluated"] if untried else [])


_UNTRIED: Final[Mapping[str, str]] = MappingProxyType(
    {
        "Gated": "gated",
        "NotCreated": "not created",
        "NoProfile": "uses another scheduler",
        "Terminating": "being deleted",
        "Error": "plugin error",
        "Invalid": "rejected by the API server",
    }
)


def brief_of(decision: Decision, pod: str, pods: int) -> Brief:
    """Summarize a decision. Call this before the cluster changes."""
    decision = unless_made_up(decision)
    outcome: OutcomeName = "Preempts" if decision.makes_room else decision.outcome.value
    return Brief(pod, pods, outcome, _why(decision))


def refusal_brief(pod: str, pods: int) -> Brief:
    """Summarize a pod that the API server would reject."""
    return Brief(pod, pods, "Invalid", _UNTRIED["Invalid"])


def _why(decision: Decision) -> str:
    """Return kube-scheduler's most common reason, or why the pod was not evaluated."""
    if decision.outcome is Outcome.SCHEDULED:
        return ""
    if decision.outcome is not Outcome.UNSCHEDULABLE:
        return _UNTRIED[decision.outcome.value]
    if decision.pre_filter is not None:
        return decision.pre_filter.message
    if decision.filters is None or decision.examined is None:
        return decision.event
    by_extender = {} if decision.by_extenders is None else decision.by_extenders.statuses
    own = [row for row in map(decision.cluster.row_of, by_extender) if row is not None]
    examined = decision.examined.copy()
    examined[own] = False
    counts = decision.filters.histogram(examined)
    for status in by_extender.values():
        counts[status.message] = counts.get(status.message, 0) + 1
    rest = int((~decision.examined).sum())
    if decision.absent is not None and rest:
        counts[decision.absent.message] = counts.get(decision.absent.message, 0) + rest
    return max(counts, key=lambda reason: counts[reason], default=decision.event)
