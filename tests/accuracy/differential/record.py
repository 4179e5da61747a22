"""Build a scenario on a real control plane, make the change with kubectl, and record the outcome."""

import copy
import json
import re
import subprocess
import time
import uuid

from tests.accuracy.differential import generate
from tests.accuracy.differential.generate import NAMESPACES, WORKLOAD_KINDS, key, size_field
from tests.accuracy.differential.kubelet import TimedKubelet, timestamp
from tests.support import manifests as m
from tests.support.node_agents import condition, is_ready, is_terminating, pod_path

_CONTROLLERS = (
    "daemonset deployment disruption job node-lifecycle persistentvolume-binder replicaset resourcequota "
    "serviceaccount statefulset"
)
FLAGS = {
    "kube-apiserver": (
        "--disable-admission-plugins=TaintNodesByCondition,StorageObjectInUseProtection",
        "--enable-priority-and-fairness=false",
        "--event-ttl=3m",
        "--min-request-timeout=86400",
    ),
    "kube-controller-manager": (
        "--controllers=" + ",".join(f"{name}-controller" for name in _CONTROLLERS.split()),
        "--kube-api-burst=400",
        "--node-monitor-period=1m",
        "--pvclaimbinder-sync-period=3s",
        "--resource-quota-sync-period=5m",
    ),
}
"""Leaves out what no scenario needs, to save CPU time."""

_PATHS = {  # in the order of deletion
    "PodDisruptionBudget": "/apis/policy/v1/{}poddisruptionbudgets",
    "ResourceQuota": "/api/v1/{}resourcequotas",
    "Job": "/apis/batch/v1/{}jobs",
    **{
        kind: f"/apis/apps/v1/{{}}{kind.lower()}s"
        for kind in ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ControllerRevision")
    },
    **{kind: f"/api/v1/{{}}{kind.lower()}s" for kind in ("Pod", "PersistentVolumeClaim", "PersistentVolume", "Node")},
    "StorageClass": "/apis/storage.k8s.io/v1/storageclasses",
    "PriorityClass": "/apis/scheduling.k8s.io/v1/priorityclasses",
    "Namespace": "/api/v1/namespaces",
    "ServiceAccount": "/api/v1/{}serviceaccounts",
    "Event": "/api/v1/{}events?fieldSelector=type=Warning",
}
_KEPT_KINDS = ("StorageClass", "PriorityClass", "Namespace", "ServiceAccount", "Event")
_RESTORED_KINDS = (
    *("Node", "StorageClass", "PriorityClass", "PersistentVolumeClaim", "PersistentVolume", "Pod"),
    *("ResourceQuota", "ReplicaSet", *WORKLOAD_KINDS, "PodDisruptionBudget"),
)
_MAX_SECONDS = 240


class UnusableScenarioError(Exception):
    """The starting state cannot be built, or the cluster does not converge."""


class Recorder:
    def __init__(self, plane) -> None:
        self._plane = plane
        self._kubelet = TimedKubelet(plane)
        for name in NAMESPACES:
            self._put(m.manifest("v1", "Namespace", name))
            plane.wait("a ServiceAccount", lambda name=name: plane.items(_path("ServiceAccount", name)))

    def record(self, seed) -> dict:
        self._clear()
        change = self._build(seed)
        before = self._workloads()
        record = {"seed": seed, **change, "takenAt": timestamp(), "cluster": self._dump(), "before": before}
        return record | self._make_change(record)

    def rerun(self, record) -> dict:
        """Make a recorded change again from the same placement, with other start and stop times."""
        self._clear()
        self._restore(record["cluster"], f"{record['seed']}.{len(record.get('reruns', ()))}")
        if self._workloads() != record["before"]:
            raise UnusableScenarioError("the starting state cannot be restored")
        return self._make_change(record)

    def _make_change(self, record):
        self._kubelet.preempted.clear()
        self._kubelet.pace = "timed"
        kubectl = self._drain(record["drain"]) if "drain" in record else self._apply(record["release"])
        after = self._converge()
        victims = sorted({_owner(pod) for pod in self._kubelet.preempted.values()})
        return {"kubectl": kubectl, "after": after, "preempted": victims}

    # The starting state

    def _clear(self):
        self._kubelet.pace = "instant"
        options = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
        self._plane.request("DELETE", f"{_path('PriorityClass')}/fallback", allow=(404,))
        is_empty = False
        while not is_empty:
            is_empty = True
            for kind in (kind for kind in _PATHS if kind not in _KEPT_KINDS):
                for namespace in {item["metadata"].get("namespace") for item in self._list(kind)}:
                    self._plane.request("DELETE", _path(kind, namespace), options, allow=(404, 409))
                    is_empty = False

    def _build(self, seed):
        objects = generate.cluster(seed)
        self._kubelet.reset(seed, _zones(objects))
        for item in objects:
            self._put(item)
            if item["kind"] == "DaemonSet":  # its pods need their nodes before those fill up
                self._settle(0.1)
        self._shrink_to_fit(objects)
        for item in generate.policies(seed, objects):
            self._put(item)
        self._plane.wait("quota usage", lambda: all(item["status"] for item in self._list("ResourceQuota")))
        change = generate.change(seed, objects)
        self._cause_trouble(change["trouble"], change["troubled"], change.pop("earlier"))
        return change

    def _restore(self, dump, seed):
        """Create the objects without owners, pods before controllers, so that each controller adopts its pods."""
        self._kubelet.reset(seed, _zones(dump))
        self._kubelet.pace = "frozen"
        for item in sorted((item for item in dump if item["kind"] in _RESTORED_KINDS), key=_restore_order):
            metadata = item["metadata"]
            body = copy.deepcopy(item)
            body["metadata"] = {
                f: metadata[f] for f in ("name", "namespace", "labels", "annotations") if f in metadata
            }
            if item["kind"] == "Job":
                body["spec"]["manualSelector"] = True
            elif item["kind"] == "Pod":
                for constraint in body["spec"].get("topologySpreadConstraints", ()):
                    constraint["labelSelector"].pop("matchExpressions", None)  # merged from matchLabelKeys
            elif item["kind"] == "PersistentVolume":
                del body["spec"]["claimRef"]["uid"]
            path = _path(item["kind"], metadata.get("namespace"))
            if not metadata["name"].startswith("system-"):
                self._plane.request("POST", path, body, allow=(409,))
            if item["kind"] == "Pod" and "nodeName" in item["spec"]:
                self._plane.request("PATCH", f"{pod_path(item)}/status", {"status": item["status"]})
                if is_terminating(item):
                    self._plane.request("DELETE", pod_path(item))
        self._plane.wait("quota usage", lambda: all(item["status"] for item in self._list("ResourceQuota")))
        self._settle(1)

    def _shrink_to_fit(self, objects):
        for _ in range(4):
            states = self._converge()
            short = [item for item in objects if item["kind"] in WORKLOAD_KINDS and _is_short(states[key(item)])]
            if not short:
                return
            for item in short:
                if item["kind"] == "DaemonSet":
                    raise UnusableScenarioError("a DaemonSet does not fit")
                item["spec"][size_field(item)] = states[key(item)]["scheduled"]
                self._put(item)
        raise UnusableScenarioError("the workloads do not fit")

    def _cause_trouble(self, trouble, troubled, earlier):
        self._kubelet.pace = "frozen" if trouble in ("in-flight", "paused") else "timed"
        if earlier:
            self._put(earlier)
            self._converge()
        if trouble == "paused":
            self._put(earlier | {"spec": earlier["spec"] | {"paused": True}})
            self._settle(0.2)
            self._kubelet.pace = "timed"
        if trouble == "unready":
            for pod in [pod for pod in self._kubelet.pods if _owner(pod) == troubled][:1]:
                self._kubelet.set_ready(pod, False)
        self._settle(0.2)

    def _put(self, item):
        """Create or update an object, with the annotation that `kubectl apply` needs later."""
        metadata = item["metadata"]
        item = copy.deepcopy(item)
        if item["kind"] in WORKLOAD_KINDS:
            item["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(item)}
        path = _path(item["kind"], metadata.get("namespace"))
        if not self._plane.request("POST", path, item, allow=(409,)).ok and item["kind"] in WORKLOAD_KINDS:
            self._plane.request("PATCH", f"{path}/{metadata['name']}", item)

    def _dump(self):
        objects = [item for kind in _PATHS for item in self._list(kind)]
        uids = {item["metadata"]["uid"] for item in objects}
        for item in objects:
            item["metadata"].pop("managedFields", None)
        return [item for item in objects if item["kind"] != "Event" or item["involvedObject"].get("uid") in uids]

    # The change

    def _apply(self, release):
        path = self._plane.directory / "release.json"
        path.write_text(json.dumps(m.as_list(release)))
        return self._kubectl("apply", "--validate=false", "--openapi-patch=false", "-f", str(path))

    def _drain(self, nodes):
        def is_blocked(output):
            names = re.findall(r"^evicting pod \S+/(\S+)$", output, re.MULTILINE)
            if not names or time.monotonic() - self._kubelet.changed_at < 2:
                return False
            self._converge()
            pods = [pod for pod in self._kubelet.pods if pod["spec"].get("nodeName") in nodes]
            pods = [pod for pod in pods if pod["metadata"]["name"] in names]
            return bool(pods) and all(map(self._eviction_is_denied, pods))

        return self._kubectl("drain", *nodes, "--ignore-daemonsets", is_blocked=is_blocked)

    def _eviction_is_denied(self, pod):
        eviction = m.manifest("policy/v1", "Eviction", pod["metadata"]["name"], pod["metadata"]["namespace"])
        path = f"{pod_path(pod)}/eviction?dryRun=All"
        return self._plane.request("POST", path, eviction, allow=(404, 409, 429)).status_code == 429

    def _kubectl(self, *arguments, is_blocked=lambda output: False):
        """Return "ok", "failed", or "blocked" if kubectl would retry forever."""
        plane = self._plane
        log = self._plane.directory / "kubectl.log"
        command = [plane.binaries / "kubectl", f"--kubeconfig={plane.kubeconfig}", *arguments]
        with log.open("wb") as output:
            process = subprocess.Popen(command, env={"HOME": str(plane.directory)}, stdout=output, stderr=output)
        try:
            self._run_until(lambda _: process.poll() is not None or is_blocked(log.read_text()))
            return {None: "blocked", 0: "ok"}.get(process.poll(), "failed")
        finally:
            process.kill()
            process.wait()

    # Waiting

    def _converge(self):
        """Return the final state of the workloads. An incomplete one must outlast a retry by every controller."""
        self._settle(0.2)
        previous = None
        states = self._workloads()
        while states != previous and (short := [name for name, state in states.items() if _is_short(state)]):
            self._skip_backoff({name.rsplit("/", 1)[1] for name in short})
            self._settle(1.3)  # the scheduler polls once a second while it binds volumes
            previous = states
            states = self._workloads()
        return states

    def _skip_backoff(self, apps):
        patch = {"metadata": {"annotations": {"example.com/retry": uuid.uuid4().hex}}}
        for kind in ("ReplicaSet", "StatefulSet", "DaemonSet"):
            for item in self._list(kind):
                if item["spec"]["selector"]["matchLabels"]["app"] in apps:
                    path = f"{_path(kind, item['metadata']['namespace'])}/{item['metadata']['name']}"
                    self._plane.request("PATCH", path, patch, allow=(404,))

    def _settle(self, quiet_seconds):
        checked_at = time.monotonic()

        def has_settled(is_busy):
            nonlocal checked_at
            changed_at = self._kubelet.changed_at
            if is_busy or time.monotonic() - max(changed_at, checked_at) < quiet_seconds:
                return False
            is_idle = self._statuses_are_current() and (quiet_seconds < 1 or self._plane.queues_are_empty())
            checked_at = time.monotonic()
            return is_idle and self._kubelet.changed_at == changed_at

        self._run_until(has_settled)

    def _run_until(self, is_done):
        deadline = time.monotonic() + _MAX_SECONDS
        while not is_done(self._kubelet.sync()):
            if time.monotonic() > deadline:
                raise UnusableScenarioError("the cluster does not converge")
            time.sleep(0.04)

    def _statuses_are_current(self):
        """Check that the scheduler and every controller have seen the pods as they are now."""
        pods = self._kubelet.pods
        for pod in (pod for pod in pods if "nodeName" not in pod["spec"]):
            is_waiting = pod["status"].get("nominatedNodeName") and self._kubelet.pace != "frozen"
            if is_waiting or condition(pod, "PodScheduled").get("status") != "False":
                return False
        kinds = ("ReplicaSet", *WORKLOAD_KINDS, "PodDisruptionBudget")
        return all(_is_current(item, pods) for kind in kinds for item in self._list(kind))

    def _workloads(self):
        pods = [pod for pod in self._kubelet.pods if _is_active(pod)]
        items = [item for kind in WORKLOAD_KINDS for item in self._list(kind)]
        return {key(item): _state(item, _selected(item, pods)) for item in items}

    def _list(self, kind):
        response = self._plane.request("GET", _path(kind)).json()
        return [{"apiVersion": response["apiVersion"], "kind": kind, **item} for item in response["items"]]


def _restore_order(item):
    """Pending pods follow bound ones, and a default PriorityClass follows the pods that predate it."""
    kind = "ResourceQuota" if item.get("globalDefault") else item["kind"]
    return _RESTORED_KINDS.index(kind), "nodeName" not in item.get("spec", {})


def _zones(objects):
    return {item["metadata"]["name"]: item["metadata"]["labels"][m.ZONE] for item in objects if item["kind"] == "Node"}


def _is_current(item, pods):
    kind = item["kind"]
    spec = item["spec"]
    status = item["status"]
    pods = _selected(item, pods)
    active = [pod for pod in pods if _is_active(pod)]
    ready = sum(map(is_ready, active))
    if kind == "Job":  # it replaces a pod after a back-off of 10 seconds or more
        return len(active) == spec["parallelism"] or bool(condition(item, "Failed"))
    if status.get("observedGeneration") != item["metadata"]["generation"]:
        return False
    if kind == "PodDisruptionBudget":
        return status["currentHealthy"] == ready and not status.get("disruptedPods")
    if kind == "DaemonSet":
        return status["currentNumberScheduled"] == status["desiredNumberScheduled"] or len(active) < len(pods)
    if kind == "StatefulSet":
        return (status["replicas"], status.get("readyReplicas", 0)) == (len(pods), sum(map(is_ready, pods)))
    if kind == "ReplicaSet" and len(active) != spec["replicas"] and not condition(item, "ReplicaFailure"):
        return False
    return (status.get("replicas", 0), status.get("readyReplicas", 0)) == (len(active), ready)


def _state(item, pods):
    """Summarize a workload. `outdated` counts the pods that its controller has yet to replace."""
    kind = item["kind"]
    spec = item["spec"]
    status = item["status"]
    desired = status["desiredNumberScheduled"] if kind == "DaemonSet" else spec[size_field(item)]
    strategy = spec.get("updateStrategy", {})
    outdated = [pod for pod in pods if _image(pod["spec"]) != _image(generate.pod_spec(item))]
    if spec.get("paused") or strategy.get("type") == "OnDelete":
        outdated = []
    elif kind == "StatefulSet":
        partition = strategy.get("rollingUpdate", {}).get("partition", 0)
        outdated = [pod for pod in outdated if int(pod["metadata"]["name"].rsplit("-", 1)[1]) >= partition]
    scheduled = sum("nodeName" in pod["spec"] for pod in pods)
    return {
        "desired": desired,
        "scheduled": scheduled,
        "pending": len(pods) - scheduled,
        "missing": max(0, desired - len(pods)),
        "outdated": len(outdated),
        "pods": sorted([pod["spec"].get("nodeName", ""), _image(pod["spec"]), is_ready(pod)] for pod in pods),
    }


def _is_short(state):
    return state["pending"] or state["outdated"] or state["scheduled"] != state["desired"]


def _is_active(pod):
    return not is_terminating(pod) and pod["status"]["phase"] in ("Pending", "Running")


def _selected(item, pods):
    labels = item["spec"]["selector"]["matchLabels"].items()
    return [pod for pod in pods if labels <= pod["metadata"]["labels"].items()]


def _image(spec):
    return spec["containers"][0]["image"].rsplit(":", 1)[1]


def _owner(pod):
    metadata = pod["metadata"]
    kind = metadata["ownerReferences"][0]["kind"].replace("ReplicaSet", "Deployment")
    return f"{metadata['namespace']}/{kind}/{metadata['labels']['app']}"


def _path(kind, namespace=None):
    return _PATHS[kind].format(f"namespaces/{namespace}/" if namespace else "")
