"""Simulate the FailedScheduling messages of pending pods, to compare them with the recorded ones."""

from __future__ import annotations

from collections.abc import Callable, Collection

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.errors import KschedError
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod


def simulated_messages(
    pods: Collection[str], start_session: Callable[[SchedulingOptions], Session]
) -> dict[str, str] | None:
    """Map each pending pod's `namespace/name` to its message. Return None if no pod can be evaluated."""
    if not pods:
        return None
    message_by_pod: dict[str, str] = {}
    try:
        session = start_session(SchedulingOptions(preemption=False))
        for equivalent_pods in group_equivalent_pods(
            session, [pod for pod in session.pending() if pod.full_name in pods]
        ):
            with evaluate_pod(session, equivalent_pods[0], ()) as decision:
                message = "" if isinstance(decision, AdmissionRejection) else decision.event
            message_by_pod |= {pod.full_name: message for pod in equivalent_pods}
    except KschedError:
        return None  # `snapshot info` also describes inputs that cannot be simulated
    return message_by_pod
