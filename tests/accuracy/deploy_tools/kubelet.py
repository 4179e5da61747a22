"""A stand-in kubelet and CSI provisioner for several scenarios at once. Jobs complete, and pods need their config."""

import contextlib
import json
import random
import threading
import time
from collections import defaultdict

import requests

from tests.accuracy.differential.kubelet import timestamp
from tests.support import manifests as m
from tests.support.node_agents import is_terminating, pod_path, remove_pod

_RACES = (404, 409, 422)
_WATCHED = ("pods", "persistentvolumeclaims", "configmaps", "secrets")


class Kubelet:
    """Works in its own threads until the control plane stops."""

    def __init__(self, plane) -> None:
        self._plane = plane
        self._due = {}
        self._objects = {resource: {} for resource in _WATCHED}
        self.changed_at = defaultdict(time.monotonic)
        """By namespace. Helm updates its release's Secret before each hook, so that counts as a change too."""
        for resource in _WATCHED:
            threading.Thread(target=self._watch, args=(resource,), daemon=True).start()
        threading.Thread(target=self._run, daemon=True).start()

    def items(self, resource, namespace=None):
        return [item for key, item in self._objects[resource].copy().items() if namespace in (None, key[0])]

    def work(self, namespace=None):
        """Yield each action that is left to do, with its object and about how many seconds it takes."""
        for claim in self.items("persistentvolumeclaims", namespace):
            if claim["status"]["phase"] == "Pending" and _selected_node(claim) and not is_terminating(claim):
                yield self._provision, claim, 0
        for pod in self.items("pods", namespace):
            if "nodeName" not in pod["spec"]:
                continue
            if is_terminating(pod):
                if pod["metadata"]["deletionGracePeriodSeconds"]:
                    yield self._stop, pod, 0.8
            elif pod["status"]["phase"] == "Pending" and self._has_config(pod):
                yield self._start, pod, 0.4
            elif pod["status"]["phase"] == "Running" and pod["spec"]["restartPolicy"] == "Never":
                yield self._complete, pod, 0.8

    def _run(self):
        with contextlib.suppress(requests.ConnectionError):
            while True:
                for action, item, seconds in self.work():
                    task = (action.__name__, item["metadata"]["uid"])
                    if (
                        self._due.setdefault(task, time.monotonic() + seconds * random.uniform(0.5, 1))
                        <= time.monotonic()
                    ):
                        action(item)
                        self._due[task] = time.monotonic() + 5  # by then, the watch has shown the result
                time.sleep(0.1)

    def _has_config(self, pod):
        sources = (
            source for env_source in pod["spec"]["containers"][0].get("envFrom", ()) for source in env_source.items()
        )
        return all(
            (pod["metadata"]["namespace"], source["name"]) in self._objects[f"{field.removesuffix('Ref').lower()}s"]
            for field, source in sources
        )

    def _start(self, pod):
        self._set_phase(pod, "Running")

    def _complete(self, pod):
        self._set_phase(pod, "Succeeded")

    def _stop(self, pod):
        if pod["metadata"].get("finalizers") and pod["status"]["phase"] != "Succeeded":
            self._set_phase(pod, "Failed")  # the Job controller waits for a final phase
        remove_pod(self._plane, pod)

    def _set_phase(self, pod, phase):
        conditions = [entry for entry in pod["status"].get("conditions", []) if entry["type"] != "Ready"]
        conditions.append({"type": "Ready", "status": str(phase == "Running"), "lastTransitionTime": timestamp()})
        status = {"phase": phase, "startTime": pod["metadata"]["creationTimestamp"], "conditions": conditions}
        patch = {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status}
        self._plane.request("PATCH", f"{pod_path(pod)}/status", patch, allow=_RACES)

    def _provision(self, claim):
        node = self._plane.request("GET", f"/api/v1/nodes/{_selected_node(claim)}", allow=_RACES)
        if node.ok:
            volume = m.zonal_volume(claim, node.json()["metadata"]["labels"][m.ZONE])
            volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain"
            self._plane.request("POST", "/api/v1/persistentvolumes", volume, allow=_RACES)

    def _watch(self, resource):
        objects = self._objects[resource]
        with contextlib.suppress(requests.RequestException):
            for line in self._plane.watch(f"/api/v1/{resource}"):
                event = json.loads(line)
                item = event["object"]
                key = (item["metadata"]["namespace"], item["metadata"]["name"])
                if event["type"] == "DELETED":
                    del objects[key]
                else:
                    objects[key] = item
                self.changed_at[key[0]] = time.monotonic()


def _selected_node(claim):
    return claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
