"""Simulate the FailedScheduling messages of pending pods, to compare them with the recorded ones."""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod


def simulated_messages(pods: Collection[str], session: Session) -> dict[str, str]:
    """Map the `namespace/name` of each of some pending pods to its message.

    Raises:
        KschedError: A pod cannot be evaluated.
    """
    message_by_pod: dict[str, str] = {}
    for equivalent_pods in group_equivalent_pods(session, [pod for pod in session.pending() if pod.full_name in pods]):
        with evaluate_pod(session, equivalent_pods[0], ()) as decision:
            message = "" if isinstance(decision, AdmissionRejection) else decision.event
        message_by_pod |= {pod.full_name: message for pod in equivalent_pods}
    return message_by_pod
