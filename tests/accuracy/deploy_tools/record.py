"""Deploy a scenario's revisions with the real tool on a real control plane, and record the last one's outcome."""

import json
import subprocess
import time
import uuid

import yaml

from tests.accuracy.deploy_tools import generate
from tests.accuracy.deploy_tools.generate import RELEASE, name_of
from tests.accuracy.differential.kubelet import timestamp
from tests.accuracy.differential.record import UnusableScenarioError
from tests.support import manifests as m
from tests.support.node_agents import condition, is_ready, is_terminating

_CONTROLLERS = (
    "daemonset deployment garbage-collector job persistentvolume-binder persistentvolumeclaim-protection replicaset "
    "resourcequota serviceaccount statefulset"
)
FLAGS = {
    "kube-apiserver": (
        "--audit-log-path=",
        "--disable-admission-plugins=TaintNodesByCondition",
        "--enable-priority-and-fairness=false",
        "--min-request-timeout=86400",
    ),
    "kube-controller-manager": (
        "--controllers=" + ",".join(f"{name}-controller" for name in _CONTROLLERS.split()),
        "--kube-api-burst=400",
        "--pvclaimbinder-sync-period=3s",
        "--resource-quota-sync-period=5m",
    ),
}
"""Leaves out what no scenario needs, to save CPU time."""

_WORKLOAD_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "Job")
_CORE_KINDS = ("Pod", "PersistentVolumeClaim", "ResourceQuota", "ConfigMap", "Secret", "ServiceAccount", "Event")
_NAMESPACED = {
    **dict.fromkeys((*_WORKLOAD_KINDS, "ReplicaSet", "ControllerRevision"), "apis/apps/v1"),
    "Job": "apis/batch/v1",
    **dict.fromkeys(_CORE_KINDS, "api/v1"),
}
_CLUSTER_PATHS = {
    **{kind: f"/api/v1/{kind.lower()}s" for kind in ("Node", "Namespace", "PersistentVolume")},
    "StorageClass": "/apis/storage.k8s.io/v1/storageclasses",
    "PriorityClass": "/apis/scheduling.k8s.io/v1/priorityclasses",
}
_QUIET_SECONDS = 3
"""Longer than the polls of Helm 3 (2 seconds), and of the Job controller and the scheduler's volume binder (1)."""
_MAX_SECONDS = 300


def prepare(plane):
    plane.request("POST", _CLUSTER_PATHS["StorageClass"], m.storage_class())
    plane.wait("a ServiceAccount", lambda: plane.items("/api/v1/namespaces/default/serviceaccounts"))


class Recorder:
    """Runs one scenario. `program` is the path of helm or flux_apply."""

    def __init__(self, plane, kubelet, program, seed, tool) -> None:
        self._plane = plane
        self._kubelet = kubelet
        self._program = program
        self._seed = seed
        self._tool = tool
        self._scenario = generate.scenario(seed, tool)
        self._namespace = self._scenario["namespace"]
        self._directory = plane.directory / self._namespace
        self._environment = {"HOME": str(plane.directory), "KUBECONFIG": str(plane.kubeconfig), "GOGC": "400"}

    def record(self) -> dict:
        scenario = self._scenario
        last = len(self._scenario["revisions"]) - 1
        try:
            self._set_up()
            rendered = [self._write(number, objects) for number, objects in enumerate(scenario["revisions"])]
            earlier = []
            for number in range(last):
                # Only a real timeout makes Helm follow the delete policies of a failed hook.
                is_broken = scenario["history"].startswith("failed") and number == last - 1
                earlier.append(self._deploy(number, timeout="8s" if is_broken else "5m")["result"])
            for patch in scenario["patches"]:
                path = f"{self._path(patch['kind'])}/{patch['name']}"
                self._plane.request("PATCH", path, {"metadata": patch["metadata"]}, allow=(404,))
            record = {key: scenario[key] for key in ("namespace", "history", "edits")}
            record |= {"seed": self._seed, "tool": self._tool, "earlier": earlier, "takenAt": timestamp()}
            record |= {"cluster": self._dump(), "base": rendered[-2] if last else None, "release": rendered[-1]}
            return record | self._deploy(last, timeout="5m") | {"after": self._after()}
        finally:
            self._clear()

    def _set_up(self):
        self._directory.mkdir()
        self._plane.request("POST", _CLUSTER_PATHS["Namespace"], m.manifest("v1", "Namespace", self._namespace))
        self._plane.wait("a ServiceAccount", lambda: self._list("ServiceAccount"))
        for item in self._scenario["setup"]:
            if item["kind"] != "Pod":
                item["metadata"].pop("namespace", None)
            self._plane.request("POST", self._path(item["kind"], item["metadata"].get("namespace")), item)
        self._plane.wait("quota usage", lambda: all(item["status"] for item in self._list("ResourceQuota")))
        self._plane.wait("the other team's pods", lambda: all(map(is_ready, self._other_pods())))
        self._settle()

    def _write(self, number, objects):
        """Write a revision, and return what the manual tells its user to pass to the gate."""
        (chart := self._directory / str(number)).mkdir()
        if self._tool == "flux":
            (chart / "all.yaml").write_text(text := yaml.safe_dump_all(json.loads(json.dumps(objects))))
            return text
        (chart / "templates").mkdir()
        (chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: {RELEASE}\nversion: 1.0.{number}\n")
        for item in objects:
            (chart / f"templates/{name_of(item)}-{item['kind'].lower()}.yaml").write_text(yaml.safe_dump(item))
        if number < len(self._scenario["revisions"]) - 2:
            return None
        command = [self._program, "template", RELEASE, chart, "-n", self._namespace]
        return subprocess.run(command, env=self._environment, capture_output=True, text=True, check=True).stdout

    def _deploy(self, number, timeout):
        """Return the result: "ok", "failed", or "stuck" if the tool would wait until its timeout."""
        chart = self._directory / str(number)
        log = self._directory / "log"
        if self._tool == "flux":
            arguments = [RELEASE, chart / "all.yaml", self._directory / str(max(number - 1, 0)) / "all.yaml"]
        else:
            arguments = ["upgrade", "--install", RELEASE, chart, "-n", self._namespace, "--wait", "--timeout", timeout]
        with log.open("wb") as output:
            process = subprocess.Popen(
                [self._program, *arguments], env=self._environment, stdout=output, stderr=output
            )
        try:
            self._plane.wait("the release", lambda: process.poll() is not None or self._has_started())
            while timeout != "5m" and process.poll() is None:
                time.sleep(0.2)
            self._settle(process)
            result = {None: "stuck", 0: "ok"}.get(process.poll(), "failed")
        finally:
            process.terminate()  # Helm marks the release as failed
            process.wait()
        self._settle(is_final=result == "stuck")
        return {"result": result, "output": "" if result == "ok" else log.read_text()[-600:]}

    def _has_started(self):
        secrets = self._kubelet.items("secrets", self._namespace)
        return any(item["metadata"].get("labels", {}).get("status", "").startswith("pending") for item in secrets)

    def _settle(self, process=None, *, is_final=False):
        """Wait until a process exits, or else until nothing changes.

        A process counts as stuck only if something is visibly incomplete, and stays so after every controller retried.
        """
        deadline = time.monotonic() + _MAX_SECONDS
        retried_at = None
        checked_at = 0
        while process is None or process.poll() is None:
            time.sleep(0.2)
            now = time.monotonic()
            changed_at = self._kubelet.changed_at[self._namespace]
            if now > deadline:
                raise UnusableScenarioError("the cluster does not converge")
            quiet_seconds = _QUIET_SECONDS if process or retried_at else 1.2
            if any(self._kubelet.work(self._namespace)) or now - max(changed_at, checked_at) < quiet_seconds:
                continue
            workloads = [item for kind in (*_WORKLOAD_KINDS, "ReplicaSet") for item in self._list(kind)]
            checked_at = time.monotonic()
            if not self._is_current(workloads) or self._kubelet.changed_at[self._namespace] != changed_at:
                continue
            if not self._incomplete(workloads):
                if process is None:
                    return
            elif is_final or retried_at == changed_at:
                return
            else:
                self._skip_backoff(workloads)
                retried_at = changed_at
                checked_at = time.monotonic()

    def _is_current(self, workloads):
        """Check that the scheduler has tried every pod, and that the controllers have seen every change."""
        pods = self._kubelet.items("pods", self._namespace)
        if any("nodeName" not in pod["spec"] and not condition(pod, "PodScheduled") for pod in pods):
            return False
        for item in workloads:
            owned = [pod for pod in pods if item["metadata"]["uid"] in _owner_uids(pod)]
            status = item["status"]
            if item["kind"] == "Job":
                has_succeeded = any(pod["status"]["phase"] == "Succeeded" for pod in owned)
                if not status or (has_succeeded and not condition(item, "Complete")):
                    return False
            elif status.get("observedGeneration") != item["metadata"]["generation"] or (
                item["kind"] != "Deployment"
                and status.get("readyReplicas", status.get("numberReady", 0)) != sum(map(is_ready, owned))
            ):
                return False
        uids = {item["metadata"]["uid"] for item in workloads}
        return all(uids.issuperset(_owner_uids(item)) for item in (*pods, *workloads))  # the garbage is collected

    def _incomplete(self, workloads):
        pods, claims = (self._kubelet.items(kind, self._namespace) for kind in ("pods", "persistentvolumeclaims"))
        items = [item for item in workloads if item["kind"] != "ReplicaSet" and _lacks_pods(item)]
        items += [pod for pod in pods if pod["status"]["phase"] == "Pending" and not _owner_uids(pod)]
        items += [claim for claim in claims if claim["status"]["phase"] == "Pending" or is_terminating(claim)]
        return sorted(f"{item['kind']}/{name_of(item)}" for item in items)

    def _skip_backoff(self, workloads):
        patch = {"metadata": {"annotations": {"example.com/retry": uuid.uuid4().hex}}}
        for item in workloads:
            if item["kind"] != "Deployment" and _lacks_pods(item):
                self._plane.request("PATCH", f"{self._path(item['kind'])}/{name_of(item)}", patch, allow=(404,))

    def _after(self):
        workloads = [item for kind in _WORKLOAD_KINDS for item in self._list(kind)]
        names = sorted(f"{item['kind']}/{name_of(item)}" for item in workloads)
        return {"incomplete": self._incomplete(workloads), "workloads": names}

    def _dump(self):
        """Return the scenario's part of the cluster, without the data of Helm's Secrets."""
        objects = [item for kind in _NAMESPACED for item in self._list(kind)]
        uids = {item["metadata"]["uid"] for item in objects}
        objects = [
            item
            for item in objects
            if item["kind"] != "Event" or (item["type"] == "Warning" and item["involvedObject"].get("uid") in uids)
        ]
        objects += [
            *self._other_pods(),
            *(item for kind in _CLUSTER_PATHS for item in self._list(kind) if self._owns(item)),
        ]
        # Every real namespace has this ConfigMap. Its controller is off, since it needs a CA file.
        objects.append(m.manifest("v1", "ConfigMap", "kube-root-ca.crt", self._namespace))
        omitted = ("data", "managedFields")
        return [_without(item, omitted) | {"metadata": _without(item["metadata"], omitted)} for item in objects]

    def _owns(self, item):
        name = item["spec"]["claimRef"]["namespace"] if item["kind"] == "PersistentVolume" else name_of(item)
        return (
            f"-{self._namespace}-" in f"-{name}-"
            or name in ("zonal", "default", "kube-system")
            or name.startswith("system-")
        )

    def _other_pods(self):
        return [pod for pod in self._kubelet.items("pods", "default") if self._owns(pod)]

    def _clear(self):
        options = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
        for kind in (*_WORKLOAD_KINDS, "ReplicaSet", "Pod", "PersistentVolumeClaim", "Secret"):
            self._plane.request("DELETE", self._path(kind), options, allow=(404, 409))
        for item in self._scenario["setup"]:
            if item["kind"] in ("Node", "Pod"):
                path = f"{self._path(item['kind'], 'default')}/{name_of(item)}"
                self._plane.request("DELETE", path, options, allow=(404,))

    def _list(self, kind):
        response = self._plane.request("GET", self._path(kind)).json()
        return [{"apiVersion": response["apiVersion"], "kind": kind, **item} for item in response["items"]]

    def _path(self, kind, namespace=None):
        namespace = namespace or self._namespace
        return _CLUSTER_PATHS.get(kind) or f"/{_NAMESPACED[kind]}/namespaces/{namespace}/{kind.lower()}s"


def _without(mapping, keys):
    return {key: value for key, value in mapping.items() if key not in keys}


def _owner_uids(item):
    return [owner["uid"] for owner in item["metadata"].get("ownerReferences", ())]


def _lacks_pods(item):
    spec = item["spec"]
    status = item["status"]
    if item["kind"] == "Job":
        return not condition(item, "Complete")
    if item["kind"] == "DaemonSet":
        return {status["numberReady"], status.get("updatedNumberScheduled", 0)} != {status["desiredNumberScheduled"]}
    fields = ("replicas", "readyReplicas") + ("updatedReplicas",) * (item["kind"] != "ReplicaSet")
    return not spec.get("paused") and any(status.get(field, 0) != spec["replicas"] for field in fields)
