"""Change and observe a whole cluster on the end-to-end control plane.

`tests.e2e.cluster` covers one namespace, and waits for a probe pod. That pod would leave a node label in the
snapshots, and does not fit on a node that has reached its pod limit.
"""

import copy
import json
import subprocess
import uuid

from tests.accuracy.differential import record as differential
from tests.accuracy.faults import node_plugins, program, workload_state
from tests.accuracy.faults.activity import Activity
from tests.accuracy.faults.builders import CSI_DRIVER, WORKLOAD_KINDS
from tests.accuracy.faults.names import collection_path, create_path, key, object_path
from tests.support import node_agents
from tests.support.control_plane import ControlPlane
from tests.support.manifests import as_list

FLAGS = differential.FLAGS | {
    "kube-apiserver": (
        *differential.FLAGS["kube-apiserver"],
        # Restore two defaults, so that pods have the usual tolerations.
        "--enable-admission-plugins=",
        "--default-unreachable-toleration-seconds=300",
    )
}

_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_AT_ONCE = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
_CLEARED_KINDS = (  # controllers come before the objects that they create
    *(("apps/v1", kind) for kind in (*WORKLOAD_KINDS, "ReplicaSet", "ControllerRevision")),
    *(("v1", kind) for kind in ("Pod", "PersistentVolumeClaim", "PersistentVolume", "Node")),
    *(("storage.k8s.io/v1", kind) for kind in ("CSINode", "CSIDriver")),
    *(("resource.k8s.io/v1", kind) for kind in ("ResourceClaim", "ResourceSlice")),
)
_MAX_RETRIES = 12


class LiveCluster:
    """The stand-in kubelet runs whenever a method waits."""

    def __init__(self, plane: ControlPlane) -> None:
        self._plane = plane
        self._activity = Activity(plane)
        self._created_paths: set[str] = set()
        self._synced_event_count = None

    @property
    def preempted(self) -> set[str]:
        return self._activity.preempted

    # Changing the cluster

    def clear(self) -> None:
        """Delete everything but the namespaces."""
        for path in sorted(self._created_paths):
            self._plane.request("DELETE", path, _AT_ONCE, allow=(404,))
        self._created_paths.clear()
        self._plane.wait("an empty cluster", lambda: sum(self._delete_all(*kind) for kind in _CLEARED_KINDS) == 0)
        self.settle(quiet_polls=3)
        self._delete_all("v1", "Event")

    def put(self, item: dict) -> None:
        """Create or replace an object, as if with kubectl apply."""
        self._remember(item)
        item = copy.deepcopy(item)
        if "namespace" in item["metadata"]:
            item["metadata"]["annotations"] = {_LAST_APPLIED: json.dumps(item)}
        if self._plane.request("POST", create_path(item), item, allow=(409,)).status_code == 409:
            self._plane.request("PUT", object_path(item), item)
        if item["kind"] == "Namespace":
            self._plane.wait("a ServiceAccount", lambda: self._plane.items(f"{object_path(item)}/serviceaccounts"))

    def send(self, calls: list[dict]) -> None:
        """Make API calls, and wait for their effects."""
        for call in calls:
            if call["method"] == "POST":
                self._remember(call["body"])
            self._plane.request(call["method"], call["path"], call["body"])
        if calls:
            self.settle()
            self.run_node_plugins()
            self.settle()

    def run_node_plugins(self) -> None:
        node_plugins.sync(self._plane)

    def apply(self, objects: list[dict]) -> dict:
        for item in objects:
            self._remember(item)
        (self._plane.directory / "release.json").write_text(json.dumps(as_list(objects)))
        return self._kubectl("apply", "-f", "release.json")

    def drain(self, nodes: list[str]) -> dict:
        return self._kubectl("drain", *nodes, "--ignore-daemonsets", "--timeout=25s")

    def _remember(self, item):
        if item["kind"] != "Namespace":  # no controller would finish its deletion
            self._created_paths.add(object_path(item))

    def _delete_all(self, api_version, kind):
        """Return whether there was anything to delete."""
        namespaces = {item["metadata"].get("namespace") for item in self._list(api_version, kind)}
        for namespace in namespaces:
            self._plane.request("DELETE", collection_path(api_version, kind, namespace), _AT_ONCE, allow=(404, 409))
        return bool(namespaces)

    def _kubectl(self, *arguments):
        """Return the exit code and the first errors, as records store them."""
        plane = self._plane
        log = self._plane.directory / "kubectl.log"
        command = [plane.binaries / "kubectl", f"--kubeconfig={plane.kubeconfig}", *arguments]
        with log.open("wb") as errors:
            streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": errors}
            process = subprocess.Popen(command, cwd=plane.directory, env={"HOME": str(plane.directory)}, **streams)
        try:
            plane.wait("kubectl", lambda: not self._run_kubelet() and process.poll() is not None)
        finally:
            process.kill()
            process.wait()
        return {"kubectl": process.returncode, "errors": sorted(set(log.read_text().splitlines()))[:8]}

    # Observing the cluster

    def pods(self) -> list[dict]:
        return self._list("v1", "Pod")

    def states(self) -> dict[str, dict]:
        """Return the state of each workload by its key."""
        pods = self.pods()
        return {key(item): workload_state.summarize(item, pods) for item in self._workloads()}

    def snapshot(self) -> dict:
        path = self._plane.directory / "snapshot.json"
        path.unlink(missing_ok=True)
        code, output = program.run("snapshot", "take", "--kubeconfig", str(self._plane.kubeconfig), "-o", str(path))
        if code:
            raise RuntimeError(f"kschedctl snapshot take exited with {code}: {output}")
        return json.loads(path.read_text())

    def _workloads(self):
        return [item for kind in WORKLOAD_KINDS for item in self._list("apps/v1", kind)]

    def _list(self, api_version, kind):
        items = self._plane.items(collection_path(api_version, kind))
        return [{"apiVersion": api_version, "kind": kind, **item} for item in items]

    # Waiting

    def settle(self, quiet_polls: int = 10) -> None:
        """Wait until no component has work, and nothing has changed for some polls, which are 0.1 seconds apart."""
        polls = 0

        def has_settled():
            nonlocal polls
            polls = 0 if self._run_kubelet() else polls + 1
            if polls < quiet_polls:
                return False
            is_idle = self._statuses_are_current() and self._plane.queues_are_empty()
            return is_idle and self._activity.event_count == self._synced_event_count

        self._plane.wait("convergence", has_settled)

    def final_states(self) -> dict[str, dict]:
        """Wait until the states outlast a retry by the controllers of incomplete workloads, and return them."""
        previous = None
        for _ in range(_MAX_RETRIES):
            self.settle(quiet_polls=22)
            states = self.states()
            apps = {name.rsplit("/", 1)[1] for name, state in states.items() if workload_state.is_incomplete(state)}
            if not apps or states == previous:
                break
            previous = states
            self._skip_backoff(apps)
        return self.states()

    def _skip_backoff(self, apps):
        patch = {"metadata": {"annotations": {"example.com/resync": uuid.uuid4().hex}}}
        for kind in ("ReplicaSet", "StatefulSet", "DaemonSet"):
            for item in self._list("apps/v1", kind):
                if item["spec"]["selector"]["matchLabels"]["app"] in apps:
                    self._plane.request("PATCH", object_path(item), patch, allow=(404,))

    def _run_kubelet(self):
        """Run the stand-ins if anything changed since they were last idle. Return whether it did."""
        event_count = self._activity.event_count
        if event_count == self._synced_event_count:
            return False
        if not node_agents.sync(self._plane, CSI_DRIVER):
            self._synced_event_count = event_count
        return True

    def _statuses_are_current(self):
        return all(map(_pod_is_current, self.pods())) and all(
            item["status"].get("observedGeneration") == item["metadata"]["generation"] for item in self._workloads()
        )


def _pod_is_current(pod):
    if node_agents.is_terminating(pod):
        return False
    if pod["status"]["phase"] != "Pending":
        return True
    has_scheduler = pod["spec"]["schedulerName"] == "default-scheduler"
    return "nodeName" not in pod["spec"] and (bool(pod["status"].get("conditions")) or not has_scheduler)
