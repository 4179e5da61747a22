"""The terminating pods on which a drain hangs."""

from __future__ import annotations

from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.node_drainer import DrainAction, drain_action
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.state.api_state import TERMINATION_GRACE, ApiState
from kschedctl.simulation.store import pod_key


def hangs_drain(api_state: ApiState, pod: Pod) -> bool:
    """Return whether `kubectl drain` waits for a pod whose grace period the input shows to be long over.

    It waits until the Pod object is gone, so a finished pod that a finalizer keeps counts too.
    """
    if not pod.is_terminating or drain_action(pod, force=True) in (DrainAction.DAEMON, DrainAction.STATIC):
        return False
    loaded_pod = api_state.original.pod(pod_key(pod))  # a simulated deletion has no real time
    records = loaded_records(api_state.autoscaling.loaded)
    return loaded_pod is not None and records.is_older(TERMINATION_GRACE, loaded_pod.metadata.deletion_timestamp)
