"""Choose, group and rank the risks that the summary of `check` lists.

Nothing here depends on fixes or on the groups that they merge, so every format has the same rows.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import get_args

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.check import sentences
from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.recency import Staleness
from kschedctl.whatif.risks.effects import DisruptionKind, Likelihood, RiskEffect


class RiskRow(Struct, frozen=True):
    """One cause in one event, with the `risks` of different workloads and the worst `effect` among them."""

    event: str
    effect: str
    cause: str
    risks: Sequence[WorkloadRisk]

    @property
    def first(self) -> WorkloadRisk:
        """The most urgent risk, which a step for this row serves."""
        return self.risks[0]


def has_shared_shortage(report: Check) -> bool:
    """Return whether several workloads compete for capacity, so that the story of one would not explain the rest."""
    return len({risk.workload for risk in report.risks if risk.is_open and risk.lacks}) > 1


def timing_doubt(report: Check, first: WorkloadRisk) -> Caveat | None:
    """Return the doubt that stands for the first risk, if that is only possible."""
    doubts = (caveat for caveat in report.cluster.caveats if caveat.is_open and caveat.code == "order-dependent")
    return next(doubts, None) if report.verdict == "unknown" and first.may_fail(report.fail_on) else None


def has_only_timing_advice(report: Check, first: WorkloadRisk) -> bool:
    """Return whether the advice of that doubt is the first step. Only a lack of spare nodes gets a search."""
    has_fix = bool(first.pools and report.groups[first.group].fixes_for_question)
    return timing_doubt(report, first) is not None and not has_fix


def risk_rows(report: Check) -> list[RiskRow]:
    """Return the open risks, the most urgent first."""
    return _ranked(report, _rows(report, _listed_risks(report)))


def by_design_rows(report: Check) -> list[RiskRow]:
    """Return the workloads that would stay down because of how they are built."""
    return _rows(report, sentences.worst_by_workload(report.down_by_design))


def _rows(report: Check, risks: Sequence[WorkloadRisk]) -> list[RiskRow]:
    """Give each cause a row. Only abandoned workloads share one, if that leaves room for other risks."""
    staleness = _staleness(report)
    abandoned = {id(risk): _cause(report, risk) for risk in risks if staleness(risk).is_abandoned}
    is_joined = len(set(abandoned.values())) > 1 and len(abandoned) < len(risks)

    def identity(risk: WorkloadRisk) -> Hashable:
        if risk.lacks:  # the same nodes make up for any resource
            return risk.event, risk.pool or tuple(risk.pools)
        return None if is_joined and id(risk) in abandoned else (risk.event, _cause(report, risk), staleness(risk))

    def urgency(risk: WorkloadRisk) -> tuple[object, ...]:
        return staleness(risk), not risk.fails(report.fail_on), not risk.may_fail(report.fail_on)

    rows = []
    for own in grouped(sorted(risks, key=urgency), identity):
        first = own[0]
        measured = next(filter(report.shortage_of, own), first)
        cause = _cause(report, measured) if identity(first) else "see kschedctl explain"
        event = sentences.DISRUPTION_LABELS[first.event]
        rows.append(RiskRow(event, sentences.effect_label(first), cause, sentences.worst_by_workload(own)))
    return rows


def stuck_entries(report: Check) -> dict[NamedObject, Blocked]:
    """Return the workloads that are stuck now, with the facts that say for how long."""
    return {entry.workload: entry for entry in report.blocked_workloads if entry.during == DisruptionKind.NOW}


def _staleness(report: Check) -> Callable[[WorkloadRisk], Staleness]:
    stuck = stuck_entries(report)
    return lambda risk: Staleness.of(stuck.get(risk.workload) if risk.event is DisruptionKind.NOW else None)


def _cause(report: Check, risk: WorkloadRisk) -> str:
    shortage = report.shortage_of(risk)
    is_lower_bound = shortage is not None and report.is_lower_bound(shortage)
    return sentences.short_cause(risk, report.groups[risk.group], shortage, is_lower_bound=is_lower_bound)


def _listed_risks(report: Check) -> list[WorkloadRisk]:
    """Leave out what follows from another risk."""
    risks = [risk for risk in report.risks if risk.is_open]
    implied = {
        id(risk)
        for own in grouped(risks, lambda risk: risk.workload)
        for index, risk in enumerate(own)
        if any(_implies(other, risk) for other in own[:index])
    }
    losses = [risk for risk in risks if risk.lacks and risk.event is DisruptionKind.NODE_LOSS]
    short_pools = {risk.pool for risk in losses if risk.likelihood != "possible"}
    measured_events = {risk.event for risk in risks if risk.pools}

    def repeats_node_loss(risk: WorkloadRisk) -> bool:
        """A drain moves the same pods, even if timing picks other victims."""
        return bool(risk.lacks) and risk.event is DisruptionKind.DRAIN and risk.pool in short_pools

    def is_bystander(risk: WorkloadRisk) -> bool:
        """A DaemonSet or an idle CronJob belongs to no pool, and only shares the shortages of others."""
        is_minor = risk.likelihood != "certain" and risk.effect.rank > report.fail_on.rank
        return is_minor and bool(risk.lacks) and not (risk.pool or risk.pools) and risk.event in measured_events

    return [risk for risk in risks if not (id(risk) in implied or repeats_node_loss(risk) or is_bystander(risk))]


def _implies(first: WorkloadRisk, second: WorkloadRisk) -> bool:
    """Return whether a workload's first risk has the cause of its second, and is as frequent, as bad and as likely."""
    if any(own > other for own, other in zip(_ranks(first), _ranks(second), strict=True)):
        return False
    if first.event is DisruptionKind.NOW and first.running and second.effect is RiskEffect.DOWN:
        return False
    if first.event is DisruptionKind.NOW and second.root and second.root.workload == first.workload:
        return True
    if (first.event, second.event) == (DisruptionKind.NODE_LOSS, DisruptionKind.DRAIN):
        lack_a_node = all(risk.lacks or risk.cause.code in set(CauseCode) for risk in (first, second))
        if lack_a_node and not set(second.targets).isdisjoint(first.targets):
            return True
    if first.lacks or second.lacks:  # each event needs another number of nodes
        return bool(first.lacks and second.lacks) and (first.event, first.pool) == (second.event, second.pool)
    return first.cause.code == second.cause.code


def _ranks(risk: WorkloadRisk) -> tuple[int, int, int]:
    return risk.effect.rank, list(DisruptionKind).index(risk.event), get_args(Likelihood).index(risk.likelihood)


def _ranked(report: Check, rows: Sequence[RiskRow]) -> list[RiskRow]:
    """Lead with what decides the verdict: what is broken now, and then what could break. Forgotten pods come last."""
    deciding = set(map(id, report.failing or [risk for risk in report.risks if risk.may_fail(report.fail_on)]))
    staleness = _staleness(report)

    def section(row: RiskRow) -> tuple[bool, ...]:
        risk = row.first
        # Many clusters have no room for a zone, and chance picks the victims, so other rows that decide come first.
        is_chance = _is_zone_shortage(risk) and risk.likelihood != "certain" and id(risk) in deciding
        return staleness(risk).is_forgotten, id(risk) not in deciding, risk.event is not DisruptionKind.NOW, is_chance

    def urgency(row: RiskRow) -> tuple[int, ...]:
        risk = row.first
        return (
            *section(row),
            *staleness(risk),
            _is_zone_shortage(risk),
            risk.likelihood == "possible" and not _is_zone_shortage(risk),
            *_ranks(risk),
            -len(row.risks),
        )

    by_event = grouped(sorted(rows, key=urgency), lambda row: (section(row), row.event))
    return [row for same in by_event for row in same]


def _is_zone_shortage(risk: WorkloadRisk) -> bool:
    return risk.event is DisruptionKind.ZONE_LOSS and bool(risk.lacks)
