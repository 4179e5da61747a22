"""Play several plans side by side on a real control plane, each in its own namespace.

Only the real controller creates pods, so every snapshot shows a state that a cluster can reach.
"""

import json
import re
import uuid
from datetime import datetime, timedelta

from tests.accuracy.differential.kubelet import timestamp
from tests.accuracy.stateful_sets import generate
from tests.accuracy.stateful_sets.generate import NAME
from tests.support import manifests as m
from tests.support import node_agents
from tests.support.node_agents import is_ready, is_terminating, pod_path

FLAGS = {
    "kube-apiserver": ("--audit-log-path=", "--disable-admission-plugins=TaintNodesByCondition"),
    "kube-controller-manager": (
        "--controllers=resourcequota-controller,serviceaccount-controller,statefulset-controller",
        "--kube-api-burst=400",
        "--resource-quota-sync-period=10s",
    ),
}
_SLOW_GRACE_SECONDS = 7200
"""A quota counts a terminating pod for that long, and the stand-in kubelet leaves it alone."""
_QUIET_POLLS = 12
_TIMESTAMP = re.compile(r'(?<=")\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?=Z")')
_PATHS = {
    "StatefulSet": "/apis/apps/v1/{}statefulsets",
    "Pod": "/api/v1/{}pods",
    "ResourceQuota": "/api/v1/{}resourcequotas",
    "ServiceAccount": "/api/v1/{}serviceaccounts",
    "Event": "/api/v1/{}events",
}


def add_node(plane):
    node = m.node("a1", cpu=1_000_000)
    for resources in (node["status"]["capacity"], node["status"]["allocatable"]):
        resources |= {"memory": "1000Gi", "pods": "2000"}
    plane.request("POST", "/api/v1/nodes", node)


def record(plane, seeds) -> list[dict]:
    plans = [generate.plan(seed) for seed in seeds]
    runs = [_Run(plane, plan) for plan in plans]

    def play(step):
        for run in runs:
            step(run)
        _settle(plane)

    for step in (_Run.create, _Run.close_quota, _Run.remove_pods, _Run.damage_pods, _Run.edit, _Run.open_quota):
        play(step)
    snapshots = [run.snapshot() for run in runs]
    play(lambda run: run.plan.pods_end_first and run.end_slow_pods())
    play(_Run.release)
    play(_Run.end_slow_pods)
    records = [
        {"seed": run.plan.seed, **snapshot, "head": [run.head], "unfinished": run.unfinished_work()}
        for run, snapshot in zip(runs, snapshots, strict=True)
    ]
    for run in runs:
        run.clear()
    return records


class _Run:
    def __init__(self, plane, plan) -> None:
        self._plane = plane
        self.plan = plan
        self.head = plan.release.manifest(plan.namespace)

    def create(self):
        self._plane.request("POST", "/api/v1/namespaces", m.manifest("v1", "Namespace", self.plan.namespace))
        self._plane.wait("a ServiceAccount", lambda: self._list("ServiceAccount"))
        self._plane.request("POST", self._path("StatefulSet"), self.plan.first.manifest(self.plan.namespace))

    def close_quota(self):
        quota = m.manifest("v1", "ResourceQuota", "team", spec={"hard": {self.plan.quota_entry: "0"}})
        self._plane.request("POST", self._path("ResourceQuota"), quota)

    def remove_pods(self):
        for pod in self._damaged(generate.GAP):
            node_agents.remove_pod(self._plane, pod)
        for pod in self._damaged(generate.TERMINATING):
            self._plane.request("DELETE", pod_path(pod), {"gracePeriodSeconds": _SLOW_GRACE_SECONDS})

    def damage_pods(self):
        """A Failed pod stays only if the controller stops before it, so this follows the removals."""
        unready = {"type": "Ready", "status": "False", "lastTransitionTime": timestamp()}
        for pod in self._damaged(generate.CRASHING):
            container = {"name": "main", "image": "example.com/app:1", "imageID": "", "ready": False}
            container |= {"restartCount": 9, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
            self._patch_status(pod, {"conditions": [unready], "containerStatuses": [container]})
        for pod in self._damaged(generate.FINALIZER):
            self._plane.request("PATCH", pod_path(pod), {"metadata": {"finalizers": ["example.com/hold"]}})
            node_agents.remove_pod(self._plane, pod)
        for pod in self._damaged(generate.FAILED, generate.FINALIZER):
            self._patch_status(pod, {"phase": "Failed", "conditions": [unready]})

    def edit(self):
        self._update(self.plan.live.manifest(self.plan.namespace))

    def open_quota(self):
        entry = self.plan.quota_entry
        is_cpu = entry == "requests.cpu"
        limit = _usage(entry, self._list("Pod")) + self.plan.slack * (self.plan.live.cpu if is_cpu else 1)
        hard = {entry: f"{limit}m" if is_cpu else str(limit)}
        self._plane.request("PATCH", f"{self._path('ResourceQuota')}/team", {"spec": {"hard": hard}})

    def snapshot(self):
        """Return the objects as if all but the Events and the slow deletions had happened an hour ago."""
        paths = {"Node": "/api/v1/nodes/a1", "Namespace": f"/api/v1/namespaces/{self.plan.namespace}"}
        objects = [self._plane.request("GET", path).json() for path in paths.values()]
        objects += (item for kind in _PATHS if kind != "Event" for item in self._list(kind))
        objects = json.loads(_TIMESTAMP.sub(_an_hour_earlier, json.dumps(objects)))
        objects += (event for event in self._list("Event") if event["type"] == "Warning")
        for item in objects:
            item["metadata"].pop("managedFields", None)
            if _is_slow(item):
                item["metadata"] |= {"deletionTimestamp": timestamp(-20), "deletionGracePeriodSeconds": 30}
        return {"takenAt": timestamp(), "cluster": objects}

    def release(self):
        self._update(self.head)

    def end_slow_pods(self):
        for pod in filter(_is_slow, self._list("Pod")):
            node_agents.remove_pod(self._plane, pod)

    def unfinished_work(self):
        """Return what keeps the set from having exactly its ordinals, ready and at their due revision."""
        (stateful_set,) = self._list("StatefulSet")
        release = self.plan.release
        pods = {_ordinal(pod): pod for pod in self._list("Pod") if not is_terminating(pod)}
        desired = range(release.start, release.start + release.replicas)
        updated = () if release.on_delete else desired[release.partition :]
        revisions = {ordinal: pod["metadata"]["labels"]["controller-revision-hash"] for ordinal, pod in pods.items()}
        latest = stateful_set["status"]["updateRevision"]
        work = {
            "missing": [ordinal for ordinal in desired if ordinal not in pods],
            "unready": [ordinal for ordinal in desired if ordinal in pods and not is_ready(pods[ordinal])],
            "outdated": [ordinal for ordinal in updated if revisions.get(ordinal, latest) != latest],
            "surplus": sorted(pods.keys() - desired),
        }
        return {state: ordinals for state, ordinals in work.items() if ordinals}

    def clear(self):
        for kind in ("StatefulSet", "ResourceQuota"):
            self._plane.request("DELETE", self._path(kind), {"propagationPolicy": "Background"})
        for pod in self._list("Pod"):
            if pod["metadata"].get("finalizers"):
                self._plane.request("PATCH", pod_path(pod), {"metadata": {"finalizers": None}}, allow=(404,))
        self._plane.request("DELETE", self._path("Pod"), {"gracePeriodSeconds": 0})

    def _update(self, manifest):
        patch = [{"op": "replace", "path": "/spec", "value": manifest["spec"]}]
        self._plane.request("PATCH", f"{self._path('StatefulSet')}/{NAME}", patch, patch_type="json")

    def _damaged(self, *damages):
        return [pod for pod in self._list("Pod") if self.plan.damages.get(_ordinal(pod)) in damages]

    def _patch_status(self, pod, status):
        self._plane.request("PATCH", f"{pod_path(pod)}/status", {"status": status})

    def _path(self, kind):
        return _PATHS[kind].format(f"namespaces/{self.plan.namespace}/")

    def _list(self, kind):
        response = self._plane.request("GET", self._path(kind)).json()
        return [{"apiVersion": response["apiVersion"], "kind": kind, **item} for item in response["items"]]


def _settle(plane):
    """Run the stand-in kubelet until no pod changes, even after each controller was made to skip its backoff."""
    versions = None
    quiet_polls = 0

    def is_settled():
        nonlocal versions, quiet_polls
        pods = plane.items(_PATHS["Pod"].format(""))
        previous_versions = versions
        versions = [pod["metadata"]["resourceVersion"] for pod in pods]
        is_busy = _run_kubelet(plane, pods) or versions != previous_versions
        is_checked = quiet_polls in (1, _QUIET_POLLS - 1)
        if is_busy or (is_checked and not _statuses_are_current(plane, pods)):
            quiet_polls = 0
            return False
        quiet_polls += 1
        if quiet_polls == 2:
            _retry_controllers(plane)
        return quiet_polls == _QUIET_POLLS

    plane.wait("the StatefulSets", is_settled)


def _run_kubelet(plane, pods):
    """Start and stop the pods that are due, and return whether any is, or still awaits the scheduler."""
    ending = [pod for pod in pods if is_terminating(pod) and not (_is_slow(pod) or pod["metadata"].get("finalizers"))]
    starting = [pod for pod in pods if pod["status"]["phase"] == "Pending" and not is_terminating(pod)]
    for pod in ending:
        node_agents.remove_pod(plane, pod)
    for pod in starting:
        if "nodeName" in pod["spec"]:
            node_agents.start_pod(plane, pod)
    return bool(ending or starting)


def _statuses_are_current(plane, pods):
    for quota in plane.items(_PATHS["ResourceQuota"].format("")):
        ((entry, _),) = quota["spec"]["hard"].items()
        if quota["status"].get("hard") != quota["spec"]["hard"]:
            return False
        used = quota["status"]["used"][entry]
        amount = int(used[:-1]) if used.endswith("m") else int(used) * (1000 if entry == "requests.cpu" else 1)
        namespace = quota["metadata"]["namespace"]
        if amount != _usage(entry, [pod for pod in pods if pod["metadata"]["namespace"] == namespace]):
            return False
    sets = plane.items(_PATHS["StatefulSet"].format(""))
    are_observed = all(item["status"].get("observedGeneration") == item["metadata"]["generation"] for item in sets)
    return are_observed and plane.queues_are_empty()


def _retry_controllers(plane):
    for item in plane.items(_PATHS["StatefulSet"].format("")):
        path = _PATHS["StatefulSet"].format(f"namespaces/{item['metadata']['namespace']}/")
        patch = {"metadata": {"annotations": {"example.com/retry": uuid.uuid4().hex}}}
        plane.request("PATCH", f"{path}/{NAME}", patch)


def _usage(entry, pods):
    if entry == "count/pods":
        return len(pods)
    running = [pod for pod in pods if pod["status"]["phase"] != "Failed"]
    return len(running) if entry == "pods" else sum(m.cpu_request(pod["spec"]) for pod in running)


def _is_slow(item):
    return item["metadata"].get("deletionGracePeriodSeconds") == _SLOW_GRACE_SECONDS


def _ordinal(pod):
    return int(pod["metadata"]["name"].rpartition("-")[2])


def _an_hour_earlier(match):
    return (datetime.fromisoformat(match[0]) - timedelta(hours=1)).isoformat()
