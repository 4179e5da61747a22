"""Infer a pending pod's scheduling queue, and the events that would requeue it."""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.objects.meta import Condition
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.wording.requeue_events import requeue_event_texts, retry_clause

_POD_SCHEDULED: Final = "PodScheduled"

QueueName = Literal["Active", "Backoff", "Unschedulable", "Gated"]


class QueueState(ReportObject, frozen=True):
    """A pending pod's state in the scheduling queue."""

    queue: Annotated[
        QueueName,
        doc(
            "Active: about to be tried. Backoff: waiting to retry after an error. Unschedulable: waiting "
            "for a cluster event. Gated: kept out of the queue by a plugin."
        ),
    ]
    certain: Annotated[bool, doc("False if the pod could also be in a brief backoff after an event.")]
    text: Annotated[str, doc("The state as a sentence.")]
    wakes: Annotated[list[str], doc("Events that would requeue the pod.")]


def queue_state(decision: Decision) -> QueueState | None:
    """Infer an unbound pod's queue from its conditions. Call this before the cluster changes."""
    if decision.outcome in (Outcome.NO_PROFILE, Outcome.TERMINATING) or decision.framework is None:
        return None
    if decision.outcome is Outcome.GATED:
        gating_plugins = [
            plugin
            for plugin in decision.framework.plugins_at(ExtensionPoint.PRE_ENQUEUE)
            if plugin.pre_enqueue(decision.pod, decision.cluster)
        ]
        events = requeue_event_texts(gating_plugins)
        return QueueState(queue="Gated", certain=True, text=f"Gated; {retry_clause(events)}", wakes=events)
    condition = next(
        (condition for condition in decision.pod.pod.status.conditions if condition.type == _POD_SCHEDULED), None
    )
    if condition is None or condition.status != "False":
        return QueueState(
            queue="Active", certain=True, text="Active; its conditions show no scheduling attempt yet", wakes=[]
        )
    if condition.reason == "SchedulerError":
        return QueueState(
            queue="Backoff", certain=True, text=f"The last attempt ended in an error; {retry_clause([])}", wakes=[]
        )
    return _state_after_failure(decision, condition)


def under_other_configuration(queue_state_report: QueueState | None) -> QueueState | None:
    """Drop the promise of a successful retry, for a cluster whose scheduler is not configured as assumed."""
    if queue_state_report is None or queue_state_report.queue != "Unschedulable":
        return queue_state_report
    return replace(queue_state_report, text="Rejected by the cluster's scheduler; a retry may fail the same way")


def _state_after_failure(decision: Decision, condition: Condition) -> QueueState | None:
    if condition.reason != "Unschedulable":
        return None
    assert decision.framework is not None
    rejecting_plugins: list[AnyPlugin] = [
        plugin for plugin in decision.framework.plugins if plugin.name in decision.unschedulable_plugins
    ]
    events = requeue_event_texts(rejecting_plugins)
    if decision.outcome is Outcome.SCHEDULED:
        state_text = "Failed earlier but fits now; retried on the next relevant event, or within 6 min"
        return QueueState(queue="Unschedulable", certain=False, text=state_text, wakes=[])
    state_text = f"Unschedulable; {retry_clause(events)}, or within 6 min" if events else "Unschedulable"
    return QueueState(queue="Unschedulable", certain=False, text=state_text, wakes=events)
