"""Compare the simulated reasons for pending pods with those that the cluster recorded."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.scheduler.framework.recorded_message import has_same_reasons, recorded_scheduler_message
from kschedctl.objects.pod import Pod
from kschedctl.reports.snapshot.info import SelfCheck
from kschedctl.sources.load import LoadedObjects


def recorded_messages(loaded_objects: LoadedObjects) -> dict[str, str]:
    """Map each pending pod's `namespace/name` to the message that kube-scheduler recorded, if any."""
    unbound_pods = (pod for pod in loaded_objects.objects if isinstance(pod, Pod) and not pod.spec.node_name)
    return {
        pod.full_name: message
        for pod in unbound_pods
        if not pod.is_terminating and (message := recorded_scheduler_message(pod))
    }


def self_check(recorded_by_pod: Mapping[str, str], simulated_by_pod: Mapping[str, str]) -> SelfCheck:
    """Compare the reasons in each simulated message with those in the pod's recorded message."""
    mismatched_pods = sorted(
        pod for pod, message in simulated_by_pod.items() if not has_same_reasons(recorded_by_pod[pod], message)
    )
    return SelfCheck(
        compared=len(simulated_by_pod), same=len(simulated_by_pod) - len(mismatched_pods), different=mismatched_pods
    )
