"""Queue replay statistics: wait times, queue lengths and requeue events."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.requeue_events import requeue_event_texts, retry_clause
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.model import PriorityWaits, QueuedPodReport, QueueReport, QueueSample
from kschedctl.scheduler.queue.queued_pod import Subqueue
from kschedctl.simulation.scheduler.replay import PodWait, QueueLength, QueueResult, StillQueuedPod

_MAX_SAMPLES: Final = 500


def queue_report(result: QueueResult) -> QueueReport:
    """Summarize a replay."""
    by_priority: dict[int, list[PodWait]] = {}
    for wait in result.waits:
        record = wait.tracked_pod.record
        by_priority.setdefault(0 if record is None else record.priority, []).append(wait)
    return QueueReport(
        seconds=result.seconds,
        arrived=len(result.waits),
        attempts=sum(wait.attempts for wait in result.waits),
        waits=[
            _priority_waits(priority, by_priority[priority]) for priority in sorted(by_priority, reverse=True)
        ],
        lengths=[_queue_sample(length) for length in _downsample(result.lengths)],
        most_backing_off=max((length.backoff for length in result.lengths), default=0),
        most_unschedulable=max((length.unschedulable for length in result.lengths), default=0),
        waiting=[_queued_pod_report(waiting) for waiting in result.waiting],
        to_come=result.remaining_events,
    )


def _priority_waits(priority: int, waits: Sequence[PodWait]) -> PriorityWaits:
    wait_seconds = sorted(wait.scheduled - wait.arrived for wait in waits if wait.scheduled is not None)
    return PriorityWaits(
        priority=priority,
        pods=len(waits),
        scheduled=len(wait_seconds),
        median=_percentile(wait_seconds, 50),
        p90=_percentile(wait_seconds, 90),
        p99=_percentile(wait_seconds, 99),
        longest=_percentile(wait_seconds, 100),
        most_attempts=max(wait.attempts for wait in waits),
    )


def _percentile(values: Sequence[float], percent: int) -> float | None:
    """Return the nearest-rank percentile of sorted values, or None if there are none."""
    return values[max(ceil(len(values) * percent / 100), 1) - 1] if values else None


def _downsample(lengths: Sequence[QueueLength]) -> Sequence[QueueLength]:
    """Downsample evenly for charting."""
    step = ceil(len(lengths) / _MAX_SAMPLES) or 1
    return lengths[::step]


def _queue_sample(length: QueueLength) -> QueueSample:
    return QueueSample(
        at=length.at, backoff=length.backoff, unschedulable=length.unschedulable, gated=length.gated
    )


def _queued_pod_report(waiting: StillQueuedPod) -> QueuedPodReport:
    return QueuedPodReport(
        pod=waiting.tracked_pod.name,
        queue="Gated" if waiting.gated else waiting.sub_queue.value,
        plugins=[plugin.name for plugin in waiting.plugins],
        wakes=requeue_event_texts(waiting.plugins) if waiting.sub_queue is Subqueue.UNSCHEDULABLE else [],
    )


def percentile_text(seconds: float | None) -> str:
    """Format a wait time."""
    if seconds is None:
        return "-"
    return f"{seconds:.0f} s" if seconds >= 10 or seconds == int(seconds) else f"{seconds:.1f} s"


def queue_rows(report: QueueReport) -> list[tuple[str, str]]:
    """Describe peak queue lengths and the pods still queued, grouped by what would requeue them."""
    groups: dict[tuple[str, ...], list[QueuedPodReport]] = {}
    for pod in report.waiting:
        groups.setdefault((pod.queue, *pod.wakes), []).append(pod)
    peak_text = (
        f"at most {report.most_backing_off} in backoff and {report.most_unschedulable} unschedulable at once"
    )
    return [("queue", peak_text), *(("waiting", _waiting_text(group, report)) for group in groups.values())]


def _waiting_text(pods: Sequence[QueuedPodReport], report: QueueReport) -> str:
    names = join_names([pod.pod for pod in pods], 3)
    match pods[0].queue:
        case "Active" | "Backoff":
            return f"{names}: will be retried shortly"
        case "Gated":
            return f"{names}: gated until {' or '.join(pods[0].wakes) or 'its plugin admits it'}"
        case _:
            return f"{names}: {retry_clause(pods[0].wakes)}; {remaining_events_text(report)}"


def remaining_events_text(report: QueueReport) -> str:
    """Say whether any events remain after the end of the replay."""
    if not report.to_come:
        return "no such event is expected"
    return f"{plural(report.to_come, 'more event')} still to come"
