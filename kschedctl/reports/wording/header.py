"""The line below each verdict that names the scheduler and cluster."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Protocol

from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.model import ClusterSummary, SchedulerSummary
from kschedctl.reports.wording.sentences import ClusterReport, join_names, snapshot_age_text


class _Report(ClusterReport, Protocol):
    """A report on one cluster and one scheduler."""

    @property
    def scheduler(self) -> SchedulerSummary:
        """The scheduler."""


def header_line(report: _Report, now: datetime | None = None) -> str:
    """Return a line such as `kube-scheduler 1.36, prod.json.gz, taken 4 min ago`."""
    scheduler = report.scheduler
    profile_clause = (
        f", profile {scheduler.profile}" if scheduler.profile not in (None, "", "default-scheduler") else ""
    )
    return ", ".join(filter(None, (f"kube-scheduler {scheduler.version}{profile_clause}", cluster_text(report, now))))


def cluster_text(report: _Report, now: datetime | None = None) -> str:
    """Name the cluster and its age. Empty if neither is known."""
    return ", ".join(filter(None, (report.cluster.title, snapshot_age_text(report, now))))


def already_pending_facts(cluster: ClusterSummary, *, is_only_cause: bool = False) -> list[tuple[str, str]]:
    """List the pods that were already pending. If they are the `is_only_cause` of a failure, suggest ignoring them."""
    if not cluster.already_pending:
        return []
    ignore_pending_hint = (
        ". Nothing else fails; use --ignore-pending to exclude such pods from the verdict." if is_only_cause else ""
    )
    return [("already pending", format_names(cluster.already_pending) + ignore_pending_hint)]


def already_pending_warnings(cluster: ClusterSummary) -> Iterator[str]:
    """Name the pods that were pending before any change, and still are."""
    if pods := cluster.already_pending:
        yield f"{join_names(pods, 2)} {'are' if len(pods) > 1 else 'is'} already pending."
