"""The Python API of `plan --rate`: which nodes to add today, and in each quarter of a steady growth.

    from kschedctl import CalendarQuestion, Cluster, purchase_calendar

    question = CalendarQuestion(rate=6, survive_nodes=1, catalogue="catalogue.yaml")
    for purchase in purchase_calendar(Cluster.load("prod.json.gz"), question).purchases:
        print(purchase.date, purchase.verdict, sum(added.count for added in purchase.nodes))

The result is a `kschedctl.reports.calendar.model.PurchaseCalendar`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace as replace_change
from math import ceil
from typing import BinaryIO, Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile
from kschedctl.errors import UsageError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.plan.api import PlanQuestion, find_plan, read_question
from kschedctl.operations.plan.calendar_limits import reached_limits, with_raised_quotas
from kschedctl.operations.plan.size_limit import check_new_pod_count
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.calendar.build import Period, calendar_report
from kschedctl.reports.calendar.model import PurchaseCalendar
from kschedctl.reports.plan.model import NodePlan
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.growth import MAX_GROWTH, Grow
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.growth.months import growth_after, months_until
from kschedctl.whatif.growth.seen_rate import check_rate

DEFAULT_MONTHS: Final = 12
MAX_MONTHS: Final = 36
_QUARTER: Final = 3


class CalendarQuestion(PlanQuestion, frozen=True, kw_only=True):
    """Options for `purchase_calendar`, in addition to those of `PlanQuestion`. `max_cost` limits all purchases.

    Attributes:
        rate: The growth per month in percent, such as 6. It compounds.
        months: How far to plan.
    """

    rate: float
    months: int = DEFAULT_MONTHS


def purchase_calendar(
    cluster: Cluster, question: CalendarQuestion, *, stdin: BinaryIO | None = None, observer: Observer = SILENT
) -> PurchaseCalendar:
    """Plan the nodes for today, and then those of each quarter on top of the earlier ones.

    The quarters assume that each quota is raised in time, and that an autoscaler stops at its maximum. The calendar
    ends with the first purchase that has no plan.

    Raises:
        UsageError: The rate or the months are out of range, a change is a growth or replaces a pool, or as for `plan`.
        InputError: The catalogue or the manifests are invalid.
    """
    _check(question)
    periods = list(_periods(question))
    prepared, type_file = read_question(_repeating_options(cluster, question), question, stdin, observer)
    check_new_pod_count(_grown(prepared, periods[-1]))
    plans = list(_chained_plans(prepared, question, type_file, periods, observer))
    limits = reached_limits(prepared, question.rate, periods[-1].growth)
    return calendar_report(periods, plans, limits, rate=question.rate, max_cost=question.max_cost)


def _check(question: CalendarQuestion) -> None:
    check_rate(question.rate)
    if not 1 <= question.months <= MAX_MONTHS:
        raise UsageError(f"--months must be from 1 to {MAX_MONTHS}, got {question.months}")
    if growth_after(question.months, question.rate) > MAX_GROWTH:
        raise UsageError(
            f"{question.rate:g}% a month is more than {MAX_GROWTH}% of growth after {question.months} months",
            hint=f"Plan for fewer months, with --months {months_until(MAX_GROWTH, question.rate)}.",
        )
    for kind, flag in ((Grow, "--grow"), (ReplacePool, "--replace-pool")):
        if any(isinstance(change, kind) for change in question.changes):
            raise UsageError(f"--rate cannot be combined with {flag}")


def _periods(question: CalendarQuestion) -> Iterator[Period]:
    """Yield today, and then the quarters. Each growth is rounded up to what `--grow` accepts."""
    yield Period(0, 0, 0)
    for start in range(0, question.months, _QUARTER):
        end = min(start + _QUARTER, question.months)
        yield Period(start, end, ceil(round(growth_after(end, question.rate) * 100, 4)) / 100)


def _repeating_options(cluster: Cluster, question: CalendarQuestion) -> Cluster:
    """Let a printed command that repeats the question ask for the same calendar."""
    if (arguments := cluster.question.arguments) is None:
        return cluster
    own = [["--rate", f"{question.rate:g}%"], ["--months", str(question.months)]]
    return cluster.with_question(arguments=[*own, *arguments])


def _grown(prepared: PreparedSimulation, period: Period) -> PreparedSimulation:
    changes = [*prepared.options.changes, Grow(period.growth, accepts_maxima=True)]
    return replace(prepared, options=replace(prepared.options, changes=changes))


def _chained_plans(
    prepared: PreparedSimulation,
    question: CalendarQuestion,
    type_file: InstanceTypeFile | None,
    periods: Sequence[Period],
    observer: Observer,
) -> Iterator[NodePlan]:
    observer.progress("purchases planned", 0, len(periods))
    found = find_plan(prepared, question, type_file, observer, precedes_growth=True)
    yield found.report
    unlimited = replace(prepared, cluster=with_raised_quotas(prepared.cluster))
    bought: list[AddNode] = []
    for number, period in enumerate(periods[1:], 1):
        if found.report.verdict == "no" or not found.report.is_found:
            return
        observer.progress("purchases planned", number, len(periods))
        bought += (replace_change(change, name=f"{change.name}-p{number}") for change in found.additions)
        if question.max_cost is not None:
            question = replace(question, max_cost=round(question.max_cost - found.report.cost, 6))
        type_file = type_file and _with_remaining_limits(type_file, found.report)
        found = find_plan(_grown(unlimited, period), question, type_file, SILENT, bought=bought)
        yield found.report


def _with_remaining_limits(type_file: InstanceTypeFile, earlier: NodePlan) -> InstanceTypeFile:
    """Count the nodes of a plan against the catalogue's limits."""
    counts = Counter[str]()
    for added in earlier.nodes:
        counts[added.shape] += added.count
    entries = tuple(
        entry if entry.limit is None else replace(entry, limit=entry.limit - counts[entry.name])
        for entry in type_file.entries
    )
    return replace(type_file, entries=entries)
