"""Compare the simulated reasons for pending pods with those that the cluster recorded."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.objects.pod import Pod
from kschedctl.reports.snapshot.info import SelfCheck
from kschedctl.scheduler.framework.recorded_message import has_same_reasons, recorded_scheduler_message
from kschedctl.sources.load import LoadedObjects


def recorded_messages(loaded_objects: LoadedObjects) -> dict[str, str]:
    """Map each pending pod's `namespace/name` to the message that kube-scheduler recorded, if any."""
    unbound_pods = (
        api_object
        for api_object in loaded_objects.objects
        if isinstance(api_object, Pod) and not api_object.spec.node_name
    )
    return {
        unbound_pod.full_name: event_message
        for unbound_pod in unbound_pods
        if not unbound_pod.is_terminating and (event_message := recorded_scheduler_message(unbound_pod))
    }


def self_check(recorded_by_pod: Mapping[str, str], simulated_by_pod: Mapping[str, str]) -> SelfCheck:
    """Compare the reasons in each simulated message with those in the pod's recorded message."""
    mismatched_pods = sorted(
        pod
        for pod, event_message in simulated_by_pod.items()
        if not has_same_reasons(recorded_by_pod[pod], event_message)
    )
    return SelfCheck(
        compared=len(simulated_by_pod), same=len(simulated_by_pod) - len(mismatched_pods), different=mismatched_pods
    )
