"""The workloads that have no running pod, in the reports of `simulate` and `drain`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.wording.sentences import join_names


class Outage(ReportObject, frozen=True, kw_only=True):
    """A workload that loses all its running pods. Jobs, DaemonSets and pods without a controller are not listed."""

    workload: NamedObject
    pods: Annotated[int, doc("Number of pods that were running.")]
    recovers: Annotated[bool, doc("Whether a replacement pod is scheduled.")]


def down_workloads(outages: Sequence[Outage]) -> list[NamedObject]:
    """Return the workloads that stay down."""
    return [outage.workload for outage in outages if not outage.recovers]


def outage_warnings(outages: Sequence[Outage], *, is_failure: bool) -> Iterator[str]:
    """Name the workloads that stay down. Unless the screen is about a failure, add those that recover."""
    if down := down_workloads(outages):
        yield f"{join_names(list(map(short_name, down)), 2)} would be down, with no running pod."
    moving = [outage for outage in outages if outage.recovers]
    if is_failure or not moving:
        return
    names = format_names([short_name(outage.workload) for outage in moving])
    if len(moving) > 1:
        yield f"{len(moving):,} workloads are down while their pods move: {names}."
    elif moving[0].pods == 1:
        yield f"The only running replica of {names} is down while it moves."
    else:
        yield f"{names} is down while its {moving[0].pods:,} replicas move at the same time."
