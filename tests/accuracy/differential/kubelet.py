"""A stand-in kubelet and CSI provisioner that watch the API server and take time, as the real ones do."""

import contextlib
import json
import random
import threading
import time

import requests

from tests.accuracy.differential.generate import BROKEN_TAG
from tests.support import node_agents
from tests.support.manifests import zonal_volume
from tests.support.node_agents import is_terminating, pod_path

SPEEDUP = 25
"""How much faster than real pods these start and stop."""

_RACES = (404, 409, 422)


class TimedKubelet:
    """Acts only in `sync`. `pace` is "instant" while a cluster is built, then "frozen" or "timed"."""

    def __init__(self, plane) -> None:
        self._plane = plane
        self._objects = {"pods": {}, "persistentvolumeclaims": {}}
        self.changed_at = time.monotonic()
        self.reset(0, {})
        for resource in self._objects:
            threading.Thread(target=self._watch, args=(resource,), daemon=True).start()

    def reset(self, seed, zones):
        self.pace = "instant"
        self.preempted = {}
        self._seed = seed
        self._zones = zones
        self._due = {}
        self._done = set()

    @property
    def pods(self):
        return list(self._objects["pods"].values())

    def sync(self) -> bool:
        """Do the work that is due, and return whether there was or is any."""
        work = [(self._provision, claim) for claim in self._claims_to_provision()]
        for pod in self.pods:
            if self.pace != "frozen" and "nodeName" in pod["spec"]:
                if is_terminating(pod):
                    work.append((self._stop, pod))
                elif pod["status"]["phase"] == "Pending":
                    work.append((self._start, pod))
        for action, item in work:
            task = (action.__name__, item["metadata"]["uid"])
            if task not in self._due:
                self._due[task] = time.monotonic() + self._duration(action, item) / SPEEDUP
            if task not in self._done and self._due[task] <= time.monotonic():
                self._done.add(task)
                action(item)
        return bool(work)

    def set_ready(self, pod, ready, age=0.0):
        since = timestamp(age)
        conditions = [entry for entry in pod["status"].get("conditions", []) if entry["type"] != "Ready"]
        conditions.append({"type": "Ready", "status": str(ready), "lastTransitionTime": since})
        self._set_status(pod, {"phase": "Running", "startTime": since, "conditions": conditions})

    def _duration(self, action, item):
        """Each app starts in 2 to 15 seconds, and uses between a tenth and all of its grace period."""
        if self.pace == "instant" or action == self._provision:
            return 0
        rng = random.Random(f"{self._seed} {item['metadata']['labels']['app']}")
        startup = rng.uniform(2, 15)
        share = rng.uniform(0.1, 1)
        seconds = startup if action == self._start else share * item["spec"]["terminationGracePeriodSeconds"]
        return seconds * random.uniform(0.8, 1)

    def _start(self, pod):
        # ReplicaSets compare how long pods have been ready, so the first pods are hours or days old.
        age = 3600 * 2 ** random.uniform(3, 6) if self.pace == "instant" else 0
        self.set_ready(pod, not pod["spec"]["containers"][0]["image"].endswith(BROKEN_TAG), age)

    def _stop(self, pod):
        if pod["metadata"].get("finalizers"):  # the Job controller waits for a final phase
            self._set_status(pod, {"phase": "Failed"})
        node_agents.remove_pod(self._plane, pod)

    def _set_status(self, pod, status):
        patch = {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status}
        self._plane.request("PATCH", f"{pod_path(pod)}/status", patch, allow=_RACES)

    def _claims_to_provision(self):
        claims = list(self._objects["persistentvolumeclaims"].values())
        return [claim for claim in claims if claim["status"]["phase"] == "Pending" and _selected_node(claim)]

    def _provision(self, claim):
        volume = zonal_volume(claim, self._zones[_selected_node(claim)])
        self._plane.request("POST", "/api/v1/persistentvolumes", volume, allow=_RACES)

    def _watch(self, resource):
        objects = self._objects[resource]
        with contextlib.suppress(requests.RequestException):  # the control plane has stopped
            for line in self._plane.watch(f"/api/v1/{resource}"):
                event = json.loads(line)
                item = event["object"]
                if node_agents.condition(item, "DisruptionTarget").get("reason") == "PreemptionByScheduler":
                    self.preempted[item["metadata"]["uid"]] = item
                if event["type"] == "DELETED":
                    del objects[item["metadata"]["uid"]]
                else:
                    objects[item["metadata"]["uid"]] = item
                self.changed_at = time.monotonic()


def timestamp(age=0.0):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - age))


def _selected_node(claim):
    return claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
