"""Stage obstacles on a real control plane, confirm them there, and update the bundled records."""

import argparse
import json
import signal
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path

from tests.accuracy.faults.names import create_path, object_path
from tests.accuracy.faults.record import find_binaries
from tests.accuracy.routes import records
from tests.accuracy.routes import workloads as w
from tests.accuracy.routes.rows import ROWS, Need, create, label_nodes
from tests.support import manifests as m
from tests.support import node_agents
from tests.support.control_plane import ControlPlane

_CONTROLLERS = (
    "daemonset deployment ephemeral-volume garbage-collector job persistentvolume-binder persistentvolume-protection "
    "persistentvolumeclaim-protection replicaset resourceclaim resourcequota serviceaccount statefulset"
)
_FLAGS = {
    "kube-apiserver": (
        "--enable-admission-plugins=PodNodeSelector",
        "--disable-admission-plugins=TaintNodesByCondition",
        "--feature-gates=MutatingAdmissionPolicy=true",
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
        "--default-unreachable-toleration-seconds=300",
        "--enable-priority-and-fairness=false",
    ),
    "kube-controller-manager": (
        "--controllers=" + ",".join(f"{name}-controller" for name in _CONTROLLERS.split()),
        "--resource-quota-sync-period=5m",
    ),
}
_UNRECORDED = ("rbac.", "flowcontrol.", "apiregistration.", "events.k8s.io", "componentstatuses")
_AT_ONCE = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
_CACHE_SECONDS = 2
"""Admission plugins read from caches, and policies are compiled once a second."""
_TIMEOUT_SECONDS = 40


class Staging:
    """One row on a control plane, with all its kinds at once."""

    def __init__(self, plane: ControlPlane, name: str) -> None:
        self._plane = plane
        self._row = ROWS[name]
        self._namespaces = {kind: records.namespace_of(name, kind) for kind in self._row.kinds}
        self._workloads = {}
        self._created = []

    def record(self, list_paths: list[str]) -> dict:
        self._start_workloads()
        self._run_for(1)  # timestamps have whole seconds, and the obstacle must be younger than the pods
        self._send(self._row.calls)
        self._run_for(_CACHE_SECONDS)
        objects = {path: items for path in list_paths if (items := self._list(path))}
        return {"time": datetime.now(UTC).isoformat(), "objects": objects, "confirmed": self._confirm()}

    def clear(self) -> None:
        """Delete everything but the namespaces."""
        for item in reversed(self._created):
            if item["kind"] != "Namespace":
                self._plane.request("DELETE", object_path(item), _AT_ONCE, allow=(404,))
            if item["kind"].endswith("AdmissionPolicy"):
                time.sleep(_CACHE_SECONDS)

        def is_empty():
            for pod in (pods := self._plane.items("/api/v1/pods")):
                node_agents.remove_pod(self._plane, pod)
            return not pods

        self._wait("an empty cluster", is_empty)
        self._plane.request("DELETE", "/api/v1/persistentvolumes")

    def _start_workloads(self):
        self._send([*create(*w.BASE, *self._row.objects), *label_nodes(w.NODE_LABELS)])
        # One after another, so that each is spread over the nodes.
        for kind, namespace in self._namespaces.items():
            workload = w.workload(kind, namespace, self._row.fields)
            if kind == "Operator":
                workload = w.owned(workload, self._create(_in_namespace(w.CUSTOM_RESOURCE, namespace)))
            self._workloads[kind] = self._create(workload)
            if kind == "CronJob":
                self._create(w.run_of(self._workloads[kind], 1))
            self._wait(f"the pods of the {kind}", lambda kind=kind: len(self._running(kind)) == w.REPLICAS)

    def _confirm(self):
        """Return the control plane's words for the obstacle, by kind. They are empty if it lets a new pod through."""
        if self._row.stops not in (Need.POD, Need.NOTHING):
            return {kind: self._wait("a refusal", lambda kind=kind: self._refusal(kind)) for kind in self._namespaces}
        old_pods = {kind: self._running(kind) for kind in self._namespaces}
        for kind, pods in old_pods.items():
            self._plane.request("DELETE", f"/api/v1/namespaces/{self._namespaces[kind]}/events")
            if kind == "CronJob":  # a Job would back off before it replaces a pod
                job = w.run_of(self._workloads[kind], 2)
                self._plane.request("POST", create_path(job), job, allow=(403,))
            else:
                node_agents.remove_pod(self._plane, next(iter(pods.values())))
        self._run_for(_CACHE_SECONDS)
        return {kind: self._outcome(kind, old_pods[kind].keys()) for kind in self._namespaces}

    def _outcome(self, kind, old_uids):
        if not self._row.stops or kind in self._row.kubelet_stops:
            self._wait(f"a new pod of the {kind}", lambda: self._running(kind).keys() - old_uids)
            return ""
        # Controllers record no Event in a terminating namespace.
        message = self._wait(f"evidence for the {kind}", lambda: self._event(kind) or self._refusal(kind))
        if self._running(kind).keys() - old_uids:
            raise RuntimeError(f"the {kind} got a new pod")
        return message

    def _event(self, kind):
        events = self._plane.items(f"/api/v1/namespaces/{self._namespaces[kind]}/events")
        return next((event["message"] for event in events if self._row.evidence in event["message"]), "")

    def _refusal(self, kind):
        pod = next(iter(self._running(kind).values()))
        pod_path = node_agents.pod_path(pod)
        workload_path = object_path(self._workloads[kind])
        probe = m.pod("probe", m.pod_spec(1), self._namespaces[kind])
        method, path, body = {
            Need.POD: ("POST", create_path(probe), probe),
            Need.EVICTION: (
                "POST",
                f"{pod_path}/eviction",
                m.manifest("policy/v1", "Eviction", pod["metadata"]["name"]),
            ),
            Need.POD_DELETION: ("DELETE", pod_path, None),
            Need.NODE_UPDATE: ("PATCH", object_path(w.NODES[0]), {"spec": {"unschedulable": True}}),
            Need.WORKLOAD_UPDATE: ("PATCH", workload_path, {"metadata": {"labels": {"edited": "true"}}}),
            Need.SCALING: ("PATCH", f"{workload_path}/scale", {"spec": {"replicas": w.REPLICAS + 1}}),
        }[self._row.stops]
        response = self._plane.request(method, f"{path}?dryRun=All", body, allow=(403, 422, 500))
        return response.json()["message"] if not response.ok and self._row.evidence in response.text else ""

    def _send(self, calls):
        """Make each call for every namespace, or once if it concerns none."""
        for call in calls:
            copies = [_in_namespace(call, namespace) for namespace in self._namespaces.values()]
            for method, path, body in copies[:1] if copies[0] == copies[-1] else copies:
                if method == "POST":
                    self._create(body)
                else:
                    self._plane.request(method, path, body)

    def _create(self, item):
        self._created.append(item)
        return self._plane.request("POST", create_path(item), item).json()

    def _list(self, path):
        items = [item for item in self._plane.items(path) if records.belongs_to(path, item, self._namespaces.values())]
        return [item for item in items if path != "/api/v1/events" or item["type"] == "Warning"]

    def _running(self, kind):
        pods = self._plane.items(f"/api/v1/namespaces/{self._namespaces[kind]}/pods?labelSelector=app=web")
        return {pod["metadata"]["uid"]: pod for pod in pods if node_agents.is_ready(pod)}

    def _run_for(self, seconds):
        for _ in range(2 * seconds):
            time.sleep(0.5)
            node_agents.sync(self._plane)

    def _wait(self, description, condition):
        deadline = time.monotonic() + _TIMEOUT_SECONDS
        while not (result := condition()):
            if time.monotonic() > deadline:
                raise TimeoutError(f"timed out waiting for {description}")
            time.sleep(0.2)
            node_agents.sync(self._plane)
        return result


def _in_namespace(value, namespace):
    return json.loads(json.dumps(value).replace(m.NAMESPACE, namespace))


def _discover(plane):
    """Return the responses of the discovery API, and the paths of the lists to record."""
    groups = plane.request("GET", "/apis").json()["groups"]
    versions = ["/api/v1", *(f"/apis/{version['groupVersion']}" for group in groups for version in group["versions"])]
    responses = {path: plane.request("GET", path).json() for path in ("/version", "/apis", *versions)}
    paths = [
        f"{version}/{resource['name']}"
        for version in versions
        for resource in responses[version]["resources"]
        if "list" in resource["verbs"]
    ]
    return responses, [path for path in paths if not any(part in path for part in _UNRECORDED)]


def _record(binaries, names):
    """Record some rows on one control plane, and return those that it did not confirm."""
    rows = records.read()["rows"]
    failed = []
    with tempfile.TemporaryDirectory() as logs, ControlPlane(binaries, Path(logs), _FLAGS) as plane:
        plane.request("POST", create_path(w.DEFINITION), w.DEFINITION)
        time.sleep(_CACHE_SECONDS)
        discovery, list_paths = _discover(plane)
        try:
            for name in names:
                staging = Staging(plane, name)
                try:
                    rows[name] = staging.record(list_paths)
                    print(f"{name}: {rows[name]['confirmed']['Deployment'] or 'a new pod is bound'}", flush=True)
                except (OSError, RuntimeError) as error:
                    print(f"{name}: not recorded: {error}", flush=True)
                    failed.append(name)
                staging.clear()
        finally:
            records.write({"discovery": discovery, "rows": {name: rows[name] for name in ROWS if name in rows}})
    return failed


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.routes.record", description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="default: all")
    names = dict.fromkeys(parser.parse_args().rows or ROWS)
    if unknown := names.keys() - ROWS.keys():
        parser.error(f"row {min(unknown)!r} not found; choose from {', '.join(ROWS)}")
    if not ((binaries := find_binaries()) / "kube-apiserver").exists():
        parser.error(f"kube-apiserver not found in {binaries}; run .ci/e2e to install it, or set E2E_BINARIES")
    for number in (signal.SIGTERM, signal.SIGHUP):  # these must stop the servers too
        signal.signal(number, signal.default_int_handler)
    return int(bool(_record(binaries, names)))


if __name__ == "__main__":
    raise SystemExit(main())
