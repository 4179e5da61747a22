"""The pods that need what a new node does not get."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.volumes.pod_drivers import csi_drivers
from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.simulation.nodes.agents.new_nodes import lacks_of
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.added_nodes import Lack, Role
from kschedctl.simulation.state.api_state import ApiState


def is_needed_by(lack: Lack, pod: Pod | AdmittedPod, find: ObjectLookup) -> bool:
    """Return whether a pod cannot run on a node with some lack."""
    provision = lack.provision
    if lack.taint is not None:
        return not is_tolerated(pod.spec.tolerations, lack.taint)
    if provision.is_resource:
        return provision.key in pod_requests(pod.spec)
    if provision.role is Role.DRA_PLUGIN:
        return bool(pod.spec.resource_claims)
    return provision.key in csi_drivers(pod, find)


def is_needed_by_tracked(lack: Lack, pod: TrackedPod, api_state: ApiState) -> bool:
    """Like `is_needed_by`. It reads the pod after admission, which derives requests from limits."""
    return is_needed_by(lack, pod.record.pod if pod.record else pod.pod, api_state.find)


def pods_without_driver(api_state: ApiState, pods: Iterable[TrackedPod]) -> Iterator[tuple[TrackedPod, Lack]]:
    """Yield the pods that are bound to an added node which cannot mount their volumes.

    The scheduler avoids such a node only if the volume asks for one of the driver's own labels.
    """
    if not any(added.lacks for added in api_state.added_nodes.values()):
        return
    for pod in pods:
        for lack in lacks_of(api_state, pod.node or ""):
            if lack.provision.role is Role.CSI_PLUGIN and is_needed_by_tracked(lack, pod, api_state):
                yield pod, lack
