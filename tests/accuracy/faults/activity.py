"""Watch a control plane for changes and preemptions."""

import contextlib
import json
import threading

import requests

from tests.accuracy.faults.builders import WORKLOAD_KINDS
from tests.accuracy.faults.names import collection_path, owner_key
from tests.support.control_plane import ControlPlane
from tests.support.node_agents import condition

_PATHS = (
    "/api/v1/pods",
    "/api/v1/persistentvolumeclaims",
    *(collection_path("apps/v1", kind) for kind in WORKLOAD_KINDS),
)


class Activity:
    """Watches pods, PVCs and workloads until the control plane stops."""

    def __init__(self, plane: ControlPlane) -> None:
        self.preempted: set[str] = set()  # the keys of workloads that lost a pod to preemption
        self._event_counts = dict.fromkeys(_PATHS, 0)
        for path in _PATHS:
            threading.Thread(target=self._watch, args=(plane, path), daemon=True).start()

    @property
    def event_count(self) -> int:
        return sum(self._event_counts.values())

    def _watch(self, plane, path):
        with contextlib.suppress(requests.RequestException):  # the control plane has stopped
            while True:  # the server may close a watch
                for line in plane.watch(path):
                    event = json.loads(line)
                    if event["object"]["kind"] == "Pod" and _is_preempted(event["object"]):
                        self.preempted.add(owner_key(event["object"]))
                    self._event_counts[path] += 1


def _is_preempted(pod):
    return condition(pod, "DisruptionTarget").get("reason") == "PreemptionByScheduler"
