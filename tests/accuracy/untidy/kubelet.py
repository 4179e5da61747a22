"""A stand-in kubelet on the scenario's clock. Pods start at once, and exit within their grace period."""

import random

from tests.accuracy.differential.kubelet import timestamp
from tests.accuracy.untidy.scenario import CRASHING, FINISHING, FIRST_ONLY, UNPULLABLE
from tests.accuracy.untidy.view import is_active, name, uid
from tests.support import node_agents
from tests.support.node_agents import is_ready, is_terminating, pod_path

_RACES = (404, 409, 422)
_FIRST_PODS_READY_SECONDS = 5 * 3600
"""The ReplicaSet controller compares `minReadySeconds` with the real clock."""


class Kubelet:
    def __init__(self, plane, clock, exit_seed=None) -> None:
        self._plane = plane
        self._clock = clock
        self.deadlines = {}
        """When each terminating pod's grace period ends, by uid."""
        self.stopped_pods = []
        self._exit_times = {}
        self._exits = random.Random(exit_seed) if exit_seed else None

    def sync(self, view) -> bool:
        """Start and stop the pods that are due, and return whether there were any."""
        for pod in sorted(filter(is_terminating, view.pods), key=name):
            if uid(pod) not in self.deadlines:
                grace = pod["spec"]["terminationGracePeriodSeconds"]
                seconds = self._exits.choice((5, grace // 4, grace // 2, grace, grace)) if self._exits else grace
                self.deadlines[uid(pod)] = self._clock.now + grace
                self._exit_times[uid(pod)] = self._clock.now + seconds
        due = [
            pod
            for pod in self._own_pods(view)
            if is_terminating(pod) and self._exit_times[uid(pod)] <= self._clock.now
        ]
        new = [pod for pod in self._own_pods(view) if is_active(pod) and "startTime" not in pod["status"]]
        for pod in due:
            self._stop(pod)
        has_first = any(_tag(pod) == FIRST_ONLY and is_ready(pod) for pod in view.pods)
        for pod in new:
            self._start(pod, CRASHING if _tag(pod) == FIRST_ONLY and has_first else _tag(pod))
            has_first |= _tag(pod) == FIRST_ONLY
        return bool(due or new)

    def stop_times(self, view):
        return [self._exit_times[uid(pod)] for pod in self._own_pods(view) if is_terminating(pod)]

    def crash(self, pod):
        self._report(pod, "Running", {"waiting": {"reason": "CrashLoopBackOff"}}, restart_count=3)

    def mark_not_ready(self, pod):
        self._patch_status(pod, {"conditions": _conditions(pod, False, timestamp())})

    def _own_pods(self, view):
        return [pod for pod in view.pods if pod["spec"].get("nodeName") in view.live_nodes]

    def _start(self, pod, tag):
        if tag == CRASHING:
            self.crash(pod)
        elif tag == UNPULLABLE:
            self._report(pod, "Pending", {"waiting": {"reason": "ImagePullBackOff"}})
        elif tag == FINISHING:
            self._report(pod, "Succeeded", {"terminated": {"exitCode": 0, "reason": "Completed"}})
        else:
            self._report(pod, "Running", {"running": {}})

    def _stop(self, pod):
        if pod["metadata"].get("finalizers"):  # the Job controller waits for a final phase
            self._patch_status(pod, {"phase": "Failed"})
        node_agents.remove_pod(self._plane, pod)
        self.stopped_pods.append(pod)

    def _report(self, pod, phase, state, restart_count=0):
        since = timestamp(0 if self._clock.now else _FIRST_PODS_READY_SECONDS)
        ready = "running" in state
        (container,) = pod["spec"]["containers"]
        container_status = {"name": container["name"], "image": container["image"], "imageID": "", "state": state}
        container_status |= {"ready": ready, "restartCount": restart_count}
        status = {"phase": phase, "startTime": pod["status"].get("startTime", since)}
        self._patch_status(
            pod, status | {"conditions": _conditions(pod, ready, since), "containerStatuses": [container_status]}
        )

    def _patch_status(self, pod, status):
        patch = {"metadata": {"uid": uid(pod)}, "status": status}
        self._plane.request("PATCH", f"{pod_path(pod)}/status", patch, allow=_RACES)


def _conditions(pod, ready, since):
    others = [entry for entry in pod["status"].get("conditions", ()) if entry["type"] != "Ready"]
    return [*others, {"type": "Ready", "status": str(ready), "lastTransitionTime": since}]


def _tag(pod):
    return pod["spec"]["containers"][0]["image"].rpartition(":")[2]
