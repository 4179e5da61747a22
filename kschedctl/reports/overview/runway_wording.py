"""The words for the dates of `--rate`, and for the rate that `--since` has seen."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Final

from kschedctl.objects.text.phrases import as_sentence, lower_first, plural
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.overview.model import (
    CapacityOverview,
    Deadline,
    EarlierLimit,
    NoDate,
    PoolOverview,
)
from kschedctl.reports.overview.pool_wording import pool_name, pool_title
from kschedctl.reports.overview.runway import PLANNED_MONTHS, full_extent
from kschedctl.reports.wording.sentences import join_names
from kschedctl.whatif.growth.months import months_until
from kschedctl.whatif.growth.seen_rate import MIN_DAYS, NoTrend, SeenRate

_NO_DATES: Final[Mapping[NoDate, str]] = {
    "over-a-year": "over a year",
    "no-limit": "no limit",
    "partial-input": "unknown",
    "none-today": "none today",
    "unknown": "unknown",
}
_LIMIT_NAMES: Final = {"QuotaExceeded": "reaches a quota", "MaxReplicas": "reaches its autoscaler's maximum"}
_NO_TRENDS: Final[Mapping[NoTrend, str]] = {
    "too-short": f"A rate per month needs snapshots that are {MIN_DAYS} days apart.",
    "autoscalers": "That is no trend: autoscaled workloads made at least half of the change.",
    "one-workload": "That is no trend: one workload made at least half of the change.",
}
_MAX_LIMITS: Final = 2


def full_cell(deadline: Deadline) -> str:
    """Say when a pool is full, for a table."""
    if deadline.months is None:
        return "over ~1 year" if deadline.estimated else _NO_DATES[deadline.no_date or "unknown"]
    if not deadline.months:
        return "under ~1 month" if deadline.estimated else "under a month"
    return f"{'at least ' * deadline.at_least}{'~' * deadline.estimated}{plural(deadline.months, 'month')}"


def spare_node_cell(deadline: Deadline) -> str:
    """Say how long a pool keeps its spare node, for a table."""
    has_duration = deadline.months is not None or deadline.no_date == "over-a-year"
    return f"{'for ' * has_duration}{full_cell(deadline)}"


def _when(date: Deadline | EarlierLimit) -> str:
    if date.at_least:
        return f"in {plural(date.months, 'month')} at the earliest" if date.months else "at an unknown date"
    return f"in about {plural(date.months, 'month')}" if date.months else "in under a month"


def by_date(report: CapacityOverview) -> list[PoolOverview]:
    """Return the pools, with the one that is full soonest first."""

    def date(pool: PoolOverview) -> tuple[float, float]:
        months = pool.runway.full.months if pool.runway else None
        return (inf, 0) if months is None or pool.can_grow is None else (months, pool.can_grow.percent)

    return sorted(report.ranked_pools, key=date)


def _earlier_limits(report: CapacityOverview) -> list[EarlierLimit]:
    """Return each workload's limit once, the soonest first."""
    limits = (pool.runway.earlier_limit for pool in by_date(report) if pool.runway and pool.runway.earlier_limit)
    return list({limit.workload: limit for limit in sorted(limits, key=lambda limit: limit.months)}.values())


def runs_out_soon(report: CapacityOverview) -> bool:
    """Return whether anything may run out within the months that the step plans for."""
    runways = [pool.runway for pool in report.pools if pool.runway]
    dates = [own for runway in runways for own in (runway.full, runway.spare_node, runway.earlier_limit) if own]
    is_unknown = any(runway.full.no_date == "unknown" for runway in runways)
    return is_unknown or any(date.months is not None and date.months < PLANNED_MONTHS for date in dates)


def runway_headline(report: CapacityOverview) -> str:
    """Name the pool that is full first, and a limit that comes even sooner. Empty if nothing can be said."""
    dated = [(pool, pool.runway.full) for pool in by_date(report) if pool.runway]
    if not dated or report.lacks_pods:
        return ""
    pool, first = dated[0]
    unknown = [other for other, deadline in dated if deadline.no_date == "unknown"]
    if first.months is not None:
        verb = "may be" if first.estimated else "is"
        clause = f"{lower_first(pool_title(report, pool))} {verb} full {_when(first)}"
        if unknown:
            clause += f", and {_unknown_dates(report, unknown)}"
    elif unknown:
        clause = _unknown_dates(report, unknown)
    elif any(deadline.estimated for _, deadline in dated):
        clause = "no pool is expected to be full within a year"
    else:
        clause = "no pool is full within a year"
    for limit in _earlier_limits(report)[:1]:
        if first.months is None or limit.months <= first.months:
            clause = f"{_limit_clause(limit)}, and {clause}"
    return f"At {report.rate:g}% a month, {clause}"


def _unknown_dates(report: CapacityOverview, pools: Sequence[PoolOverview]) -> str:
    if pools[1:]:
        return f"it is unknown when pools {join_names(list(map(pool_name, pools)), 2)} are full"
    return f"it is unknown when {lower_first(pool_title(report, pools[0]))} is full"


def _limit_clause(limit: EarlierLimit) -> str:
    return f"{short_name(limit.workload)} {_LIMIT_NAMES.get(limit.type, 'is blocked')} {_when(limit)}"


def runway_sentences(report: CapacityOverview) -> Iterator[str]:
    """Name what comes before the pools are full, or say why there are no dates."""
    if report.lacks_pods:
        yield "There are no dates, because the input lacks pods."
    elif not any(pool.runway for pool in report.pools):
        yield "There are no dates, because no pool has workloads that could grow."
    spare_nodes = ((pool, pool.runway.spare_node) for pool in by_date(report) if pool.runway)
    if names := [pool_name(pool) for pool, deadline in spare_nodes if deadline.no_date == "none-today"]:
        place = f" in {'pools' if names[1:] else 'pool'} {join_names(names, 4)}" if report.pools[1:] else ""
        yield f"Already today, the loss of one node can leave pods pending{place}."
    stated = report.growth.limit if report.growth and report.simulated_answer() == "no" else None
    limits = [limit for limit in _earlier_limits(report) if not (stated and limit.workload == stated.first.workload)]
    for limit in limits[:_MAX_LIMITS]:
        yield as_sentence(f"{_when(limit)}, {short_name(limit.workload)} cannot grow further: {limit.reason}")


def offered_rate(report: CapacityOverview) -> SeenRate | None:
    """Return the rate that is worth a forecast: of several, the one that fills its pools soonest."""

    def months(rate: SeenRate) -> float:
        pools = (pool for pool in report.pools if pool.pool in rate.pools)
        extents = (full_extent(report, pool, pool.can_grow).percent for pool in pools if pool.can_grow)
        percent = min(extents, default=inf)
        return inf if percent == inf else months_until(percent, rate.percent_per_month or 1)

    trends = (rate for rate in report.since.rates if rate.no_trend is None) if report.since else ()
    return min(trends, key=lambda rate: (months(rate), -rate.percent), default=None)


def seen_rate_sentences(report: CapacityOverview) -> Iterator[str]:
    """State the offered rate, or else the steepest one, and why it gives no forecast."""
    if report.since is None or not (days := report.since.days):
        return
    rate = offered_rate(report) or max(report.since.rates, key=lambda rate: abs(rate.percent), default=None)
    if rate is None or not rate.percent:
        return
    names = [pool_name(pool) for pool in report.pools if pool.pool in rate.pools]
    place = f" in {'pools' if names[1:] else 'pool'} {join_names(names, 3)}" if len(names) < len(report.pools) else ""
    span = plural(round(days), "day") if days >= 1 else "under a day"
    verb = "rose" if rate.percent > 0 else "fell"
    text = f"In {span}, {rate.resource} requests{place} {verb} {abs(rate.percent):g}%"
    yield f"{text}." if rate.percent_per_month is None else f"{text}, or {abs(rate.percent_per_month):g}% a month."
    if rate.no_trend and rate.no_trend in _NO_TRENDS:
        yield _NO_TRENDS[rate.no_trend]
