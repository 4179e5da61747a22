"""Queue replay statistics: wait times, queue lengths and requeue events."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import Final

from kschedctl.control_plane.scheduler.queue.queued_pod import Subqueue
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.simulate.model import PriorityWaits, QueuedPodReport, QueueReport, QueueSample
from kschedctl.reports.wording.requeue_events import requeue_event_texts, retry_clause
from kschedctl.reports.wording.sentences import join_names
from kschedctl.simulation.scheduler.replay import PodWait, QueueLength, QueueResult, StillQueuedPod

_MAX_SAMPLES: Final = 500


def queue_report(queue_result: QueueResult) -> QueueReport:
    """Summarize a replay."""
    waits_by_priority: dict[int, list[PodWait]] = {}
    for pod_wait in queue_result.waits:
        pod_record = pod_wait.tracked_pod.record
        waits_by_priority.setdefault(0 if pod_record is None else pod_record.priority, []).append(pod_wait)
    return QueueReport(
        seconds=queue_result.seconds,
        arrived=len(queue_result.waits),
        attempts=sum(pod_wait.attempts for pod_wait in queue_result.waits),
        waits=[
            _priority_waits(priority, waits) for priority, waits in sorted(waits_by_priority.items(), reverse=True)
        ],
        lengths=[_queue_sample(queue_length) for queue_length in _downsample(queue_result.lengths)],
        most_backing_off=max((queue_length.backoff for queue_length in queue_result.lengths), default=0),
        most_unschedulable=max((queue_length.unschedulable for queue_length in queue_result.lengths), default=0),
        waiting=[_queued_pod_report(queued_pod) for queued_pod in queue_result.waiting],
        to_come=queue_result.remaining_events,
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


def _percentile(sorted_values: Sequence[float], percent: int) -> float | None:
    """Return the nearest-rank percentile of sorted values, or None if there are none."""
    return sorted_values[max(ceil(len(sorted_values) * percent / 100), 1) - 1] if sorted_values else None


def _downsample(queue_lengths: Sequence[QueueLength]) -> Sequence[QueueLength]:
    """Downsample evenly for charting."""
    sample_stride = ceil(len(queue_lengths) / _MAX_SAMPLES) or 1
    return queue_lengths[::sample_stride]


def _queue_sample(length: QueueLength) -> QueueSample:
    return QueueSample(at=length.at, backoff=length.backoff, unschedulable=length.unschedulable, gated=length.gated)


def _queued_pod_report(queued_pod: StillQueuedPod) -> QueuedPodReport:
    return QueuedPodReport(
        pod=queued_pod.tracked_pod.name,
        queue="Gated" if queued_pod.gated else queued_pod.sub_queue.value,
        plugins=[plugin.name for plugin in queued_pod.plugins],
        wakes=requeue_event_texts(queued_pod.plugins) if queued_pod.sub_queue is Subqueue.UNSCHEDULABLE else [],
    )


def percentile_text(seconds: float | None) -> str:
    """Format a wait time."""
    if seconds is None:
        return "-"
    return f"{seconds:.0f} s" if seconds >= 10 or seconds == int(seconds) else f"{seconds:.1f} s"


def queue_rows(report: QueueReport) -> list[tuple[str, str]]:
    """Describe peak queue lengths and the pods still queued, grouped by what would requeue them."""
    pods_by_queue_state = group_pairs(((pod.queue, *pod.wakes), pod) for pod in report.waiting)
    peak_text = f"at most {report.most_backing_off} in backoff and {report.most_unschedulable} unschedulable at once"
    return [("queue", peak_text), *(("waiting", _waiting_text(pods, report)) for pods in pods_by_queue_state.values())]


def _waiting_text(pods: Sequence[QueuedPodReport], report: QueueReport) -> str:
    pod_names_text = join_names([pod.pod for pod in pods], 3)
    match pods[0].queue:
        case "Active" | "Backoff":
            return f"{pod_names_text}: will be retried shortly"
        case "Gated":
            return f"{pod_names_text}: gated until {' or '.join(pods[0].wakes) or 'its plugin admits it'}"
        case _:
            return f"{pod_names_text}: {retry_clause(pods[0].wakes)}; {remaining_events_text(report)}"


def remaining_events_text(report: QueueReport) -> str:
    """Say whether any events remain after the end of the replay."""
    if not report.to_come:
        return "no such event is expected"
    return f"{plural(report.to_come, 'more event')} still to come"
