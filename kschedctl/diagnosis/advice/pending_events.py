"""Simulate the FailedScheduling Events of pending pods, so that a new snapshot can check itself.

If the real scheduler recorded "0/3 nodes are available: 3 Insufficient cpu." and the simulation gives another message,
the snapshot or the assumed scheduler configuration may not match the cluster.
"""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod


def simulated_messages(pods: Collection[str], session: Session) -> dict[str, str]:
    """Return the scheduler's message for each pending pod whose `namespace/name` is in `pods`, by that name.

    Equivalent pods are evaluated once. A pod that admission rejects gets an empty message.

    Raises:
        KschedError: A pod cannot be evaluated.
    """
    pending_pods = [pod for pod in session.pending() if pod.full_name in pods]
    message_by_pod: dict[str, str] = {}
    for equivalent_pods in group_equivalent_pods(session, pending_pods):
        with evaluate_pod(session, equivalent_pods[0], ()) as decision:
            message = "" if isinstance(decision, AdmissionRejection) else decision.event
        for pod in equivalent_pods:
            message_by_pod[pod.full_name] = message
    return message_by_pod
