"""The wording of a `check` report."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.check.model import Check, PoolReserve, WorkloadRisk
from kschedctl.reports.grouping import grouped
from kschedctl.whatif.risks.effects import RiskEffect, RiskEvent

EFFECT_LABELS: Final = {
    RiskEffect.STUCK: "stuck",
    RiskEffect.DOWN: "down",
    RiskEffect.INTERRUPTED: "interrupted",
    RiskEffect.DEGRADED: "degraded",
    RiskEffect.BLOCKS_MAINTENANCE: "blocks drain",
}
EVENT_LABELS: Final = {
    RiskEvent.NOW: "now",
    RiskEvent.POD_DELETION: "pod deletion",
    RiskEvent.ROLLOUT: "rollout",
    RiskEvent.NODE_LOSS: "node loss",
    RiskEvent.DRAIN: "drain",
    RiskEvent.ZONE_LOSS: "zone loss",
}
_ORDERS: Final = {"certain": "", "likely": ", in most orders of events", "possible": ", in a few orders of events"}
_PREDICATES: Final = {
    RiskEffect.DOWN: "would stay down",
    RiskEffect.INTERRUPTED: "would be down until rescheduled",
    RiskEffect.DEGRADED: "would be degraded",
    RiskEffect.BLOCKS_MAINTENANCE: "would block a drain",
}


def worst_by_workload(risks: Iterable[WorkloadRisk]) -> list[WorkloadRisk]:
    """Return the first risk of each workload. A report has them in the order of their rank."""
    return [own[0] for own in grouped(risks, lambda risk: risk.workload)]


def verdict(report: Check) -> str:
    """Count the workloads by their worst open risk."""
    total = plural(len(report.workloads), "workload")
    open_risks = worst_by_workload(risk for risk in report.risks if risk.is_open)
    by_effect = grouped(open_risks, lambda risk: (risk.effect, risk.likelihood == "possible"))
    clauses = [f"{len(same)} {_predicate(same[0], len(same))}" for same in by_effect]
    if report.failing:
        worst = by_effect[0]
        return ", ".join([f"{len(worst)} of {total} {_predicate(worst[0], len(worst))}", *clauses[1:]])
    if clauses:
        return f"Of {total}, {', '.join(clauses)}"
    if any(risk.known or risk.accepted for risk in report.risks if not risk.expected):
        return f"No new risk in {total}"
    return f"{'All ' * bool(report.workloads[1:])}{total} would come back"


def _predicate(risk: WorkloadRisk, count: int) -> str:
    if risk.effect is RiskEffect.STUCK:
        return "is stuck" if count == 1 else "are stuck"
    return _PREDICATES[risk.effect].replace("would", "may" if risk.likelihood == "possible" else "would")


def condition(risk: WorkloadRisk) -> str:
    """Say when a risk comes true."""
    names = (
        " or ".join(risk.targets)
        if len(risk.targets) < 3
        else f"{risk.targets[0]} or one of {len(risk.targets) - 1} others"
    )
    match risk.event:
        case RiskEvent.NOW:
            return "now"
        case RiskEvent.POD_DELETION if risk.effect is RiskEffect.DOWN and len(risk.targets) >= risk.desired:
            return "once its pods are deleted" if risk.desired > 1 else "once its pod is deleted"
        case RiskEvent.POD_DELETION:
            return "if a pod is deleted" if len(risk.targets) >= risk.desired > 1 else f"if pod {names} is deleted"
        case RiskEvent.ROLLOUT if risk.targets:
            return f"in the next rollout of {names}"
        case RiskEvent.ROLLOUT:
            return f"in its next {'run' if risk.workload.kind == 'CronJob' else 'rollout'}"
    unit = "zone" if risk.event is RiskEvent.ZONE_LOSS else "node"
    subject = f"any of {len(risk.targets)} {unit}s" if risk.targets[1:] else f"{unit} {names}"
    return f"if {subject} is {'drained' if risk.event is RiskEvent.DRAIN else 'lost'}"


def outcome(risk: WorkloadRisk) -> str:
    """Say how many pods run then."""
    if risk.effect is RiskEffect.INTERRUPTED:
        return "down until rescheduled"
    if risk.running >= risk.desired:
        return "it does not finish" if risk.event in (RiskEvent.ROLLOUT, RiskEvent.DRAIN) else "new pods are missing"
    return f"{risk.running}/{risk.desired} running"


def risk_text(risk: WorkloadRisk) -> str:
    """Say when a risk comes true, and what follows."""
    return f"{condition(risk)} ({outcome(risk)}{_ORDERS[risk.likelihood]})"


def status(risk: WorkloadRisk) -> str:
    """Say why a risk does not count. Empty if it does."""
    return "by design" if risk.expected else "accepted" if risk.accepted else "known" if risk.known else ""


def closed_risks_text(risks: Sequence[WorkloadRisk]) -> str:
    """Sum up the risks that have the same reason not to count."""
    names = [risk.title for risk in worst_by_workload(risks)]
    if not risks[0].expected:
        return f"{plural(len(risks), 'risk')} of {format_names(names, 2)}"
    return f"{plural(len(names), 'workload')} with a single pod, or with pods that cannot move"


def pool_name(pool: PoolReserve, report: Check) -> str:
    """Name a pool, which may have no label."""
    return pool.pool or ("(no pool label)" if any(each.pool for each in report.pools) else "all nodes")


def free_text(resource: str, requested: int, allocatable: int) -> str:
    """Say how much is free, or missing."""
    if not allocatable:
        return "no node left"
    amount = format_resource_amount(resource, abs(allocatable - requested))
    return f"{amount} ({1 - requested / allocatable:.0%})" if requested <= allocatable else f"{amount} short"
