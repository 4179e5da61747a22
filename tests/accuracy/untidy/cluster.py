"""Change a real control plane, and let the scenario's time pass in it.

The clock jumps from one timed event to the next, and only once the control plane has nothing left to do. Real
controllers read the real clock, so a period that has passed in the scenario is cut short in the API server.
"""

import copy
import json
import subprocess
import time
import uuid

from tests.accuracy.differential.kubelet import timestamp
from tests.accuracy.untidy.clock import Clock
from tests.accuracy.untidy.kubelet import Kubelet
from tests.accuracy.untidy.view import View, is_active, is_overdue, name, uid
from tests.support import manifests as m
from tests.support.node_agents import condition, is_terminating, pod_path

TOLERATION_SECONDS = 300
_QUOTA_RESYNC_SECONDS = 150
"""Half of kube-controller-manager's default period."""
_MAX_POLLS = 200
_POLL_SECONDS = 0.4

_GROUPS = {  # in the order of deletion
    "ResourceQuota": "/api/v1",
    **dict.fromkeys(("CronJob", "Job"), "/apis/batch/v1"),
    **dict.fromkeys(("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"), "/apis/apps/v1"),
    **dict.fromkeys(("Pod", "Node"), "/api/v1"),
    "ControllerRevision": "/apis/apps/v1",
    **dict.fromkeys(("Event", "Namespace", "ServiceAccount"), "/api/v1"),
    "PodDisruptionBudget": "/apis/policy/v1",
    "PriorityClass": "/apis/scheduling.k8s.io/v1",
}
_KINDS = list(_GROUPS)
_VIEWED_KINDS = _KINDS[: _KINDS.index("ControllerRevision")]
_SCENARIO_KINDS = _KINDS[: _KINDS.index("Namespace")]


class UnusableScenarioError(Exception):
    """The control plane did not do in time what the scenario needs, so there is no outcome to record."""


class Cluster:
    def __init__(self, plane, exit_seed=None) -> None:
        self._plane = plane
        self._clear()
        self.clock = Clock()
        self._kubelet = Kubelet(plane, self.clock, exit_seed)
        self._eviction_time = None

    # Changes

    def put(self, item):
        """Create or update an object, with the annotation that `kubectl apply` needs later."""
        item = copy.deepcopy(item)
        metadata = item["metadata"]
        if item["kind"] in ("Deployment", "StatefulSet", "CronJob"):
            metadata["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(item)}
        for owner in metadata.get("ownerReferences", ()):
            path = f"{_path(owner['kind'], metadata['namespace'])}/{owner['name']}"
            owner |= {"uid": uid(self._plane.request("GET", path).json()), "controller": True}
        if not self._plane.request("POST", _path(item["kind"], metadata.get("namespace")), item, allow=(409,)).ok:
            self._patch(item, item)

    def delete(self, item, propagation_policy):
        self._plane.request("DELETE", _object_path(item), {"propagationPolicy": propagation_policy})

    def crash_pod(self, pod_name):
        self._kubelet.crash(next(pod for pod in self._list("Pod") if name(pod) == pod_name))

    def fail_node(self, node_name, variant):
        """Set the condition from which the node lifecycle controller taints a node."""
        status, reason = ("Unknown", "NodeStatusUnknown") if variant == "unreachable" else ("False", "KubeletNotReady")
        ready = {"type": "Ready", "status": status, "reason": reason, "lastTransitionTime": timestamp()}
        self._plane.request("PATCH", f"{_path('Node')}/{node_name}/status", {"status": {"conditions": [ready]}})
        for pod in self._list("Pod"):
            if pod["spec"].get("nodeName") == node_name and is_active(pod):
                self._kubelet.mark_not_ready(pod)
        self._eviction_time = self.clock.now + TOLERATION_SECONDS

    def list_runs_in_cron_jobs(self, view):
        """Write the status that the CronJob controller would have, had it started the Jobs."""
        for cron_job in view.of_kind("CronJob"):
            jobs = [job for job in view.children(cron_job) if not condition(job, "Complete")]
            active = [{"kind": "Job", "namespace": m.NAMESPACE, "name": name(job), "uid": uid(job)} for job in jobs]
            status = {"active": active, "lastScheduleTime": timestamp()}
            self._plane.request("PATCH", f"{_object_path(cron_job)}/status", {"status": status})

    def kubectl_apply(self, manifests):
        plane = self._plane
        command = [plane.binaries / "kubectl", f"--kubeconfig={plane.kubeconfig}", "apply", "-f", "-"]
        command += ["--validate=false", "--openapi-patch=false"]
        text = json.dumps(m.as_list(manifests))
        subprocess.run(
            command, input=text, text=True, env={"HOME": plane.directory}, stdout=subprocess.PIPE, check=True
        )

    # Time

    def run_until(self, end):
        """Yield the settled cluster now, after each timed event, and at the end."""
        while True:
            yield (view := self.settle())
            if self.clock.now >= end:
                return
            self.clock.jump_to(min([end, *self._event_times(view)]))
            if self.clock.now == self._eviction_time:
                self._end_tolerations(view)
            for pod in _stranded_pods(view):
                if is_terminating(pod) and self._quota_release_time(pod) == self.clock.now:
                    self._make_overdue(pod)

    def settle(self) -> View:
        """Wait until two readings agree that neither the control plane nor the kubelet has work."""
        idle_version = None
        for poll in _polls():
            view = self._view()
            work = "the kubelet" if self._kubelet.sync(view) else view.unfinished_work()
            is_idle = not work and view.version == idle_version
            # A stuck rollout's next step cannot be told from counts alone.
            if is_idle and (not view.lacking_pods() or self._plane.queues_are_empty()):
                self._check_tolerations(view)
                return view
            idle_version = None if work else view.version
            if poll % 4 == 3:
                for controller in view.controllers_in_backoff():
                    self._patch(controller, {"metadata": {"annotations": {"example.com/retry": uuid.uuid4().hex}}})
        raise UnusableScenarioError(f"timed out waiting for {work or 'a quiet moment'}")

    def _event_times(self, view):
        times = [*self._kubelet.stop_times(view), self._eviction_time or 0]
        if view.of_kind("ResourceQuota"):
            times += [self._quota_release_time(pod) for pod in _stranded_pods(view) if is_terminating(pod)]
        return [reading for reading in times if reading > self.clock.now]

    def _quota_release_time(self, pod):
        grace = pod["spec"]["terminationGracePeriodSeconds"]
        return self._kubelet.deadlines[uid(pod)] + grace + _QUOTA_RESYNC_SECONDS

    def _make_overdue(self, pod):
        """Shorten a stranded pod's grace period, and wait until it is so long over that quotas ignore the pod."""
        shortened = self._plane.request("DELETE", pod_path(pod), {"gracePeriodSeconds": 1}).json()
        self._plane.wait("the end of a grace period", lambda: is_overdue(shortened))

    def _check_tolerations(self, view):
        if self.clock.now < (self._eviction_time or 0) and any(map(_is_evicted_by_taint, view.pods)):
            raise UnusableScenarioError("the tolerations ran out on the real clock first")

    def _end_tolerations(self, view):
        """Make the taint eviction controller delete the dead node's pods now, then restore what it read.

        It restarts a pod's timer only if the taint goes away. The node lifecycle controller puts that back.
        """
        pods = [pod for pod in _stranded_pods(view) if _tolerates_for_a_time(pod) and not is_terminating(pod)]
        (node,) = (node for node in view.of_kind("Node") if name(node) not in view.live_nodes)
        taints = node["spec"]["taints"]
        for pod in pods:
            tolerations = [entry | {"tolerationSeconds": 0} for entry in pod["spec"]["tolerations"]]
            self._patch(pod, {"spec": {"tolerations": tolerations}})
        for poll in _polls():
            if set(map(uid, pods)).isdisjoint(uid(pod) for pod in self._list("Pod") if not is_terminating(pod)):
                break
            if poll % 12 == 0:
                self._patch(node, {"spec": {"taints": [taint for taint in taints if taint["effect"] != "NoExecute"]}})
        else:
            raise UnusableScenarioError("timed out waiting for taint eviction")
        self._patch(node, {"spec": {"taints": taints}})
        for pod in pods:
            self._patch(pod, {"spec": {"tolerations": pod["spec"]["tolerations"]}})

    # Reading

    def pods_within_grace(self):
        """Return the pods that have exited, although their grace period still runs."""
        kubelet = self._kubelet
        return list(
            {uid(pod): pod for pod in kubelet.stopped_pods if kubelet.deadlines[uid(pod)] > self.clock.now}.values()
        )

    def dump(self):
        """Return the objects as a snapshot would show them at the scenario's time."""
        objects = [item for kind in _KINDS for item in self._list(kind)]
        for item in objects:
            item["metadata"].pop("managedFields", None)
        objects = json.loads(self.clock.with_scenario_times(json.dumps(objects)))
        for pod in (item for item in objects if item["kind"] == "Pod" and is_terminating(item)):
            pod["metadata"]["deletionTimestamp"] = self.clock.timestamp(self._kubelet.deadlines[uid(pod)])
            pod["metadata"]["deletionGracePeriodSeconds"] = pod["spec"]["terminationGracePeriodSeconds"]
        expiry = self.clock.timestamp(self.clock.now - 3600)
        return [item for item in objects if item["kind"] != "Event" or item["metadata"]["creationTimestamp"] > expiry]

    def _view(self):
        return View([item for kind in _VIEWED_KINDS for item in self._list(kind)])

    def _list(self, kind):
        query = "?fieldSelector=type=Warning" if kind == "Event" else ""
        response = self._plane.request("GET", _path(kind) + query).json()
        return [{"apiVersion": response["apiVersion"], "kind": kind, **item} for item in response["items"]]

    def _patch(self, item, patch):
        self._plane.request("PATCH", _object_path(item), patch, allow=(404,))

    def _clear(self):
        options = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
        is_empty = False
        while not is_empty:
            is_empty = True
            for kind in _SCENARIO_KINDS:
                items = self._list(kind)
                for item in items:
                    if item["metadata"].get("finalizers"):
                        self._patch(item, {"metadata": {"finalizers": None}})
                query = "?fieldSelector=type=Warning" if kind == "Event" else ""
                for namespace in {item["metadata"].get("namespace") for item in items}:
                    self._plane.request("DELETE", _path(kind, namespace) + query, options, allow=(404, 409))
                    is_empty = False


def _polls():
    for poll in range(_MAX_POLLS):
        yield poll
        time.sleep(_POLL_SECONDS)


def _stranded_pods(view):
    return [pod for pod in view.pods if "nodeName" in pod["spec"] and pod["spec"]["nodeName"] not in view.live_nodes]


def _tolerates_for_a_time(pod):
    return all("tolerationSeconds" in entry for entry in pod["spec"]["tolerations"])


def _is_evicted_by_taint(pod):
    return condition(pod, "DisruptionTarget").get("reason") == "DeletionByTaintManager"


def _path(kind, namespace=None):
    plural = kind.lower() + ("es" if kind.endswith("s") else "s")
    return f"{_GROUPS[kind]}/{f'namespaces/{namespace}/' if namespace else ''}{plural}"


def _object_path(item):
    return f"{_path(item['kind'], item['metadata'].get('namespace'))}/{name(item)}"
