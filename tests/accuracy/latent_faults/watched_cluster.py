"""Change a cluster, wait until it settles, and restore it.

A cluster gets about 20 experiments. `tests.accuracy.faults.live_cluster` lists objects while it waits, which would
cost several times as much CPU time as the watches here.
"""

import contextlib
import json
import threading
import time
import uuid

import requests

from tests.accuracy.differential.kubelet import TimedKubelet
from tests.accuracy.faults import healthy, node_plugins, workload_state
from tests.accuracy.faults.builders import CSI_DRIVER, WORKLOAD_KINDS
from tests.accuracy.faults.names import collection_path, create_path, key, object_path, owner_key
from tests.accuracy.latent_faults.checkpoints import Checkpoint, RestorablePlane
from tests.support import cli
from tests.support.manifests import ZONE, zonal_volume
from tests.support.node_agents import condition, is_ready, is_terminating, remove_pod

_WATCHED_KINDS = {
    **dict.fromkeys((*WORKLOAD_KINDS, "ReplicaSet"), "apps/v1"),
    **dict.fromkeys(("Node", "ResourceQuota"), "v1"),
    "PodDisruptionBudget": "policy/v1",
}
_MAX_SECONDS = 90
_MAX_RESTORE_ATTEMPTS = 10
_ADMISSION_SECONDS = 2  # the API server reloads admission policies once a second


class UnusableClusterError(Exception):
    """The cluster cannot be built or restored, does not settle, or is not what its kind promises."""


class _Kubelet(TimedKubelet):
    def _duration(self, action, item):
        return super()._duration(action, item) / 3

    def _provision(self, claim):
        node = claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"]
        volume = zonal_volume(claim, self._zones[node])
        volume["spec"]["csi"]["driver"] = CSI_DRIVER
        self._plane.request("POST", "/api/v1/persistentvolumes", volume, allow=(409,))


class WatchedCluster:
    """The stand-in kubelet runs whenever a method waits."""

    def __init__(self, plane: RestorablePlane) -> None:
        self.plane = plane
        self._kubelet = _Kubelet(plane)
        self._objects = {kind: {} for kind in _WATCHED_KINDS}
        self._seed = 0
        self._zones = {}
        for kind in _WATCHED_KINDS:
            threading.Thread(target=self._watch, args=(kind,), daemon=True).start()
        for namespace in healthy.namespaces():
            self.put(namespace)
        self._empty = self.save()

    # Observing

    @property
    def pods(self) -> list[dict]:
        return self._kubelet.pods

    def items(self, *kinds: str) -> list[dict]:
        return [item for kind in kinds for item in list(self._objects[kind].values())]

    def states(self) -> dict[str, dict]:
        """Return the state of each workload by its key. A pod without a controller is a workload of its own."""
        pods = [pod for pod in self.pods if not is_terminating(pod)]
        owned = [pod for pod in pods if "ownerReferences" in pod["metadata"]]
        states = {}
        for item in self.items(*WORKLOAD_KINDS):
            summary = workload_state.summarize(item, owned)
            states[key(item)] = {"desired": summary["wanted"], "complete": not workload_state.is_stuck(summary)}
        for pod in pods:
            state = states.setdefault(workload_key(pod), {"desired": 1, "complete": True})
            if is_ready(pod):
                state.setdefault("pods", {})[pod["metadata"]["name"]] = pod["spec"]["nodeName"]
        return {name: {"pods": {}} | state for name, state in sorted(states.items())}

    def snapshot(self) -> dict:
        path = self.plane.directory / "snapshot.json"
        path.unlink(missing_ok=True)
        cli.run("snapshot", "take", "--kubeconfig", str(self.plane.kubeconfig), "-o", str(path))
        return json.loads(path.read_text())

    def _watch(self, kind):
        with contextlib.suppress(requests.RequestException):  # the control plane has stopped
            for line in self.plane.watch(collection_path(_WATCHED_KINDS[kind], kind)):
                event = json.loads(line)
                if event["type"] == "DELETED":
                    del self._objects[kind][key(event["object"])]
                else:
                    self._objects[kind][key(event["object"])] = event["object"]
                self._kubelet.changed_at = time.monotonic()

    # Changing

    def start_over(self, seed: int, objects: list[dict]) -> None:
        """Empty the cluster, and prepare the stand-ins for the nodes among `objects`."""
        nodes = [item["metadata"] for item in objects if item["kind"] == "Node"]
        self._seed = seed
        self._zones = {node["name"]: node["labels"][ZONE] for node in nodes}
        self.restore(self._empty)
        self._kubelet.pace = "instant"

    def put(self, item: dict) -> None:
        """Create or update an object."""
        if self.plane.request("POST", create_path(item), item, allow=(409,)).status_code == 409:
            self.plane.request("PATCH", object_path(item), item)
        if item["kind"] == "Namespace":
            self.plane.wait("a ServiceAccount", lambda: self.plane.items(f"{object_path(item)}/serviceaccounts"))

    def send(self, calls: list[dict]) -> None:
        """Make API calls, and wait for their effects."""
        for call in calls:
            self.plane.request(call["method"], call["path"], call["body"])
        self.settle()
        node_plugins.sync(self.plane)
        self.wait_for_admission()
        self.final_states()

    def delete_nodes(self, names: list[str]) -> None:
        """Delete nodes, and then their pods, as the pod garbage collector would."""
        for name in names:
            self.plane.request("DELETE", f"/api/v1/nodes/{name}")
        self.run_until(lambda: not any(node["metadata"]["name"] in names for node in self.items("Node")))
        self.settle()  # the scheduler must see that the nodes are gone
        orphans = [pod for pod in self.pods if pod["spec"].get("nodeName") in names]
        for pod in sorted(orphans, key=lambda pod: pod["metadata"]["uid"]):  # in no particular order
            remove_pod(self.plane, pod)
        self.run_until(lambda: not any(pod["spec"].get("nodeName") in names for pod in self.pods))

    def save(self) -> tuple[Checkpoint, dict]:
        for item in self.items(*WORKLOAD_KINDS, "ReplicaSet", "PodDisruptionBudget", "ResourceQuota"):
            if "managedFields" in item["metadata"]:  # tracking them is most of the cost of a status update
                self.plane.request("PATCH", object_path(item), {"metadata": {"managedFields": [{}]}})
        self.settle(0.3, check_queues=True)
        return self.plane.save(), self._fingerprint()

    def restore(self, saved: tuple[Checkpoint, dict]) -> None:
        checkpoint, fingerprint = saved
        self._kubelet.reset(self._seed, self._zones)
        self._kubelet.pace = "frozen"
        for _ in range(_MAX_RESTORE_ATTEMPTS):
            self.plane.write_back(checkpoint)
            self._wait_until_quiet(0.2, lambda: self._fingerprint() != fingerprint or self.plane.queues_are_empty())
            if self._fingerprint() == fingerprint:
                self._kubelet.pace = "timed"
                return
        current = self._fingerprint()
        names = [name for name in current | fingerprint if current.get(name) != fingerprint.get(name)]
        raise UnusableClusterError(f"cannot restore {', '.join(names)}")

    def _fingerprint(self):
        """Return what an experiment depends on. Controllers rewrite the rest, such as the times of conditions."""
        return {
            key(item): (
                item["metadata"]["uid"],
                is_terminating(item),
                item["spec"],
                [item["status"].get(name) for name in ("phase", "used", "disruptionsAllowed", "readyReplicas")],
            )
            for item in self.pods + self.items(*_WATCHED_KINDS)
        }

    # Waiting

    def run_until(self, is_done) -> None:
        """Run the stand-in kubelet until it has no work and `is_done` returns true."""
        deadline = time.monotonic() + _MAX_SECONDS
        while (self._kubelet.pace != "frozen" and self._kubelet.sync()) or not is_done():
            if time.monotonic() > deadline:
                raise UnusableClusterError("the cluster does not settle")
            time.sleep(0.04)

    def settle(self, quiet_seconds: float = 0.15, *, check_queues: bool = False) -> None:
        self._wait_until_quiet(
            quiet_seconds, lambda: self._statuses_are_current() and (not check_queues or self.plane.queues_are_empty())
        )

    def wait_for_admission(self) -> None:
        self.settle(_ADMISSION_SECONDS)

    def final_states(self) -> dict[str, dict]:
        """Return the states once the cluster has settled. An incomplete one must outlast a retry by its controller."""
        self.settle()
        previous = None
        states = self.states()
        while states != previous and (names := [name for name, state in states.items() if not state["complete"]]):
            self._skip_backoff({name.rsplit("/", 1)[1] for name in names})
            self.settle(1.1, check_queues=True)  # the scheduler polls once a second while it binds volumes
            previous = states
            states = self.states()
        return states

    def _wait_until_quiet(self, seconds, is_idle):
        checked_at = time.monotonic()

        def is_quiet():
            nonlocal checked_at
            changed_at = self._kubelet.changed_at
            if time.monotonic() - max(changed_at, checked_at) < seconds:
                return False
            checked_at = time.monotonic()
            return is_idle() and self._kubelet.changed_at == changed_at

        self.run_until(is_quiet)

    def _skip_backoff(self, apps):
        patch = {"metadata": {"annotations": {"example.com/retry": uuid.uuid4().hex}}}
        for item in self.items("ReplicaSet", "StatefulSet", "DaemonSet"):
            if item["spec"]["selector"]["matchLabels"]["app"] in apps:
                self.plane.request("PATCH", object_path(item), patch, allow=(404,))

    def _statuses_are_current(self):
        pending = [pod for pod in self.pods if "nodeName" not in pod["spec"]]
        controllers = self.items(*WORKLOAD_KINDS, "ReplicaSet", "PodDisruptionBudget")
        return (
            all(condition(pod, "PodScheduled").get("status") == "False" for pod in pending)
            and all(item["status"].get("observedGeneration") == item["metadata"]["generation"] for item in controllers)
            and all(quota["status"].get("hard") == quota["spec"]["hard"] for quota in self.items("ResourceQuota"))
        )


def workload_key(pod: dict) -> str:
    return owner_key(pod) if "ownerReferences" in pod["metadata"] else key(pod)
