"""Say what the cause of one row of `check` does, and to which workloads."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from typing import Final

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.check.model import CapacityShortage, Check, WorkloadRisk
from kschedctl.reports.check.rows import RiskRow, stuck_entries
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import Blocked
from kschedctl.reports.recency import Staleness
from kschedctl.reports.wording.sentences import format_duration
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect

_MAX_CRASH_CYCLE_SECONDS: Final = 600
_MAX_NAMED_VICTIMS: Final = 12
"""Among more victims of timing, the name of the first says nothing."""
_NAMES_WIDTH: Final = 24
"""With more, the cell would wrap at 80 columns."""
_VERBS: Final = {
    RiskEffect.DOWN: ("stays down", "stay down"),
    RiskEffect.INTERRUPTED: ("stops for a while", "stop for a while"),
    RiskEffect.DEGRADED: ("lacks pods", "lack pods"),
    RiskEffect.BLOCKS_MAINTENANCE: ("blocks the drain", "block the drain"),
}
"""For one workload, and for several."""


def effect_text(report: Check, row: RiskRow, min_names: int = 1) -> str:
    """Name the workloads of a row with their effects. Count the pods of a shortage that has further victims."""
    if row.first.event is DisruptionKind.NOW:
        return f"{_names(row.risks, min_names)} {_present_state(report, row.risks)}"
    named = named_victims(report, row)
    clauses = [f"{_names(same, min_names)} {_predicate(same)}" for same in named]
    if (shortage := report.shortage_of(row.first)) and sum(map(len, named)) < len(row.risks):
        clauses.append(_pending_pods(report, shortage, row))
    return "; ".join(clauses)


def named_victims(report: Check, row: RiskRow) -> list[list[WorkloadRisk]]:
    """Group the risks by effect and likelihood. Of a shortage's victims, keep only those that decide the verdict.

    A report on one namespace names them all, because the pending pods include those of other namespaces.
    """
    by_effect = grouped(row.risks, lambda risk: (risk.visible_effect, risk.likelihood))
    has_namespaces = len({entry.workload.namespace for entry in report.workloads}) > 1
    if not (has_namespaces and len(row.risks) > 1 and report.shortage_of(row.first)):
        return by_effect
    if report.failing:
        return [same for same in by_effect if same[0].fails(report.fail_on)]
    return [same for same in by_effect if same[0].may_fail(report.fail_on) and len(same) <= _MAX_NAMED_VICTIMS]


def _pending_pods(report: Check, shortage: CapacityShortage, row: RiskRow) -> str:
    count = shortage.missing["pods"]
    is_rare = all(risk.likelihood == "possible" for risk in row.risks)
    verb = "may stay" if is_rare else "stays" if count == 1 else "stay"
    qualifier = "at least " if report.is_lower_bound(shortage) else "about " * (count > 1 and not is_rare)
    return f"{qualifier}{plural(count, 'pod')} {verb} pending"


def _names(risks: Sequence[WorkloadRisk], min_names: int) -> str:
    names = [short_name(risk.workload) for risk in risks]
    if len(names) > _MAX_NAMED_VICTIMS and min_names == 1 and risks[0].likelihood != "certain":
        return plural(len(names), "workload")
    count = max(sum(width <= _NAMES_WIDTH for width in accumulate(len(f"{name}, ") for name in names)), min_names)
    return ", ".join(names[:count]) + (f" and {len(names) - count} more" if names[count:] else "")


def _predicate(risks: Sequence[WorkloadRisk]) -> str:
    first = risks[0]
    effect = first.visible_effect
    for_one, for_several = _VERBS[effect]
    if first.event is not DisruptionKind.DRAIN and not any(risk.desired for risk in risks):
        for_one, for_several = "fails to start", "fail to start"
    elif effect is RiskEffect.DEGRADED and all(risk.running >= risk.desired for risk in risks):
        for_one, for_several = "gets stuck", "get stuck"
    elif effect is RiskEffect.DEGRADED and first.likelihood == "certain":
        for_one = f"runs {first.running} of {first.desired}"
    if first.likelihood == "possible":
        return f"may {for_several}"
    return f"{'probably ' * (first.likelihood == 'likely')}{for_several if len(risks) > 1 else for_one}"


def _extent(entries: Sequence[Blocked | None]) -> str:
    """Say how long workloads have been stuck. A crash loop may only show the time since its last crash."""
    facts = [entry.facts for entry in entries if entry and entry.facts]
    if len(facts) < len(entries):
        return ""
    seconds = min(workload.stuck_seconds or 0 for workload in facts)
    pods = [group for workload in facts for group in workload.pods]
    if seconds >= _MAX_CRASH_CYCLE_SECONDS or {group.state for group in pods} != {"CrashLoopBackOff"}:
        return format_duration(seconds) if seconds else ""
    restarts = max(group.restarts for group in pods)
    return plural(restarts, "restart") if restarts and len(facts) <= 1 else ""


def _present_state(report: Check, risks: Sequence[WorkloadRisk]) -> str:
    """Say how workloads are stuck, and for how long all of them have been."""
    entries = list(map(stuck_entries(report).get, (risk.workload for risk in risks)))
    age = f" ({extent})" if (extent := _extent(entries)) else ""
    first = risks[0]
    if Staleness.of(entries[0]).is_abandoned:
        return f"never started{age}"
    if len(risks) <= 1 and 0 < first.running < first.desired:
        return f"runs {first.running} of {first.desired}{age}"
    is_down = all(risk.desired and not risk.running for risk in risks)
    return f"{'are' if len(risks) > 1 else 'is'} {'down' if is_down else 'stuck'}{age}"
