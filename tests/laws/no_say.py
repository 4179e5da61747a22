"""Additions to a cluster or a release that have no say, and the parts of a screen that they must leave alone."""

import json
import re
from copy import deepcopy
from pathlib import Path
from typing import NamedTuple

import yaml

from kschedctl.objects.digests.template_digest import compute_digest
from tests.laws.files import write_unique
from tests.laws.screens import Screen, show
from tests.support import manifests as m
from tests.support.running_workloads import on_nodes

_POD_DEFAULTS = {
    "dnsPolicy": "ClusterFirst",
    "restartPolicy": "Always",
    "schedulerName": "default-scheduler",
    "securityContext": {},
    "terminationGracePeriodSeconds": 30,
    "hostNetwork": False,
    "nodeSelector": {},
    "tolerations": [],
    "topologySpreadConstraints": [],
    "volumes": [],
}
_DEFAULTS = {
    "PodSpec": _POD_DEFAULTS,
    "containers": {"terminationMessagePolicy": "File", "resources": {}, "env": [], "ports": []},
    "ports": {"protocol": "TCP"},
    "volumeClaimTemplates": {"apiVersion": "v1", "kind": "PersistentVolumeClaim"},
    "Deployment.spec": {
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}},
        "progressDeadlineSeconds": 600,
        "revisionHistoryLimit": 10,
        "minReadySeconds": 0,
        "paused": False,
    },
    "StatefulSet.spec": {
        "podManagementPolicy": "OrderedReady",
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
    },
    "DaemonSet.spec": {
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    },
    "Job.spec": {"parallelism": 1, "completionMode": "NonIndexed", "suspend": False},
    "CronJob.spec": {"concurrencyPolicy": "Allow", "suspend": False},
    "PersistentVolumeClaim.spec": {"volumeMode": "Filesystem"},
    "PodDisruptionBudget.spec": {"unhealthyPodEvictionPolicy": "IfHealthyBudget"},
    "HorizontalPodAutoscaler.spec": {"minReplicas": 1},
    "PriorityClass": {"preemptionPolicy": "PreemptLowerPriority", "globalDefault": False},
    "StorageClass": {"volumeBindingMode": "Immediate", "allowVolumeExpansion": False},
}
_IMPLIED = {
    "tolerations": {"operator": "Equal"},
    "topologySpreadConstraints": {"nodeAffinityPolicy": "Honor", "nodeTaintsPolicy": "Ignore"},
}
"""The API server does not fill these in, so adding one to a template starts a rollout."""
_DEPLOYED_KINDS = {
    *("Deployment", "StatefulSet", "DaemonSet", "HorizontalPodAutoscaler", "PodDisruptionBudget"),
    *("Namespace", "ResourceQuota", "LimitRange", "PriorityClass", "RuntimeClass", "StorageClass"),
    *("PersistentVolumeClaim", "CSIDriver", "NodePool", "CronJob"),
}
ADDITIONS = ("defaults", "manifests", "node", "pod")
NEIGHBOR = "neighbor"
WALL = {"key": "example.com/walled", "effect": "NoSchedule"}


class Reading(NamedTuple):
    """What a user takes from a screen. The headline's tense and its counts of nodes may follow the input."""

    exit_code: int
    mark: str
    doubts: set[str]
    causes: set[tuple[str, str]]
    remarks: set[str]
    step: list

    @classmethod
    def of(cls, screen: Screen) -> "Reading":
        diagnostic = screen.diagnostic
        statements = (*diagnostic.doubts, *diagnostic.notes)
        return cls(
            screen.exit_code,
            screen.text[:1],
            {caveat.code for answer in screen.answers for caveat in answer.caveats if caveat.is_open},
            {(entry.workload.name, entry.leading_cause.type) for entry in screen.blocked},
            {*diagnostic.warnings, *(statement.text for statement in statements)},
            first_step(screen),
        )


def first_step(screen: Screen) -> list:
    """Return what a fix changes. Its words and patches depend on the manifest that it edits."""
    if screen.first_fix is not None:
        added_nodes = [(change.entry or {}).get("add-node") for change in screen.first_fix.changes]
        return [screen.first_fix.kinds, [change.object for change in screen.first_fix.changes], added_nodes]
    return [action.instruction for action in screen.first_step.actions] if screen.first_step else []


def with_additions(command: str, additions) -> str:
    """Return a command line whose inputs have some of the `ADDITIONS`."""
    cluster_file = re.search(r"-c (\S+)", command)[1]
    cluster = json.loads(Path(cluster_file).read_text())
    release_file = "".join(re.findall(r"-f (\S+)", command))
    release = read_manifests(release_file) if release_file else []
    if "manifests" in additions:
        # The manifest of a workload that lacks pods would put it in question.
        blocked = show(f"simulate -c {cluster_file} --no-fixes --orders 1").blocked
        taken = {*map(key_of, release), *((e.workload.kind, e.workload.namespace, e.workload.name) for e in blocked)}
        manifests = [obj for obj in deployed_manifests(cluster["items"]) if key_of(obj) not in taken]
        manifests = with_defaults(manifests) if "defaults" in additions else manifests
        if release and command.startswith(("gate", "drain", "plan")):
            command += f" -f {write_unique('deployed', m.as_list(manifests))}"
        elif command.startswith(("explain", "check", "drain")):
            command += f" --changes {write_unique('patches', [{'patch': obj} for obj in manifests])}"
    if "defaults" in additions and release:
        spelled_out = write_unique("release", m.as_list(with_defaults(release, may_roll_out=True)))
        command = command.replace(release_file, spelled_out)
    cluster = with_walled_node(cluster) if "node" in additions else cluster
    cluster = with_hopeless_pod(cluster) if "pod" in additions else cluster
    return command.replace(f"-c {cluster_file}", f"-c {write_unique('cluster', cluster)}")


def with_defaults(manifests: list[dict], *, may_roll_out: bool = False) -> list[dict]:
    """Spell out the defaults of the API."""
    defaults_by_place = _DEFAULTS | _IMPLIED if may_roll_out else _DEFAULTS
    return _edited(manifests, lambda fields, place: defaults_by_place.get(place, {}) | fields)


def without_defaults(manifests: list[dict]) -> list[dict]:
    def strip(fields, place):
        return dict(item for item in fields.items() if item not in _DEFAULTS.get(place, {}).items())

    return _edited(manifests, strip)


def _edited(value, edit, place=""):
    """Call `edit` with each mapping and its place: a field, a kind, the spec of a kind or `PodSpec`."""
    if isinstance(value, list):
        return [_edited(item, edit, place) for item in value]
    if not isinstance(value, dict):
        return value
    kind = "" if place else value.get("kind")
    fields = {key: _edited(item, edit, f"{kind}.{key}" if kind else key) for key, item in value.items()}
    return edit(fields, "PodSpec" if "containers" in value else kind or place)


def read_manifests(name: str) -> list[dict]:
    documents = filter(None, yaml.safe_load_all(Path(name).read_text()))
    return [obj for document in documents for obj in document.get("items", [document])]


def key_of(obj: dict) -> tuple[str, str, str]:
    return obj["kind"], obj["metadata"].get("namespace") or "", obj["metadata"]["name"]


def deployed_manifests(objects: list[dict]) -> list[dict]:
    """Return the manifests of the live objects, except those of which the cluster file has only a part."""
    manifests = []
    for obj in objects:
        metadata = obj["metadata"]
        if (
            obj["kind"] not in _DEPLOYED_KINDS
            or "ownerReferences" in metadata
            or metadata["name"].startswith("system-")
        ):
            continue
        manifest = _without_own_fields({key: value for key, value in obj.items() if key != "status"})
        manifest["metadata"] = {
            key: metadata[key] for key in ("name", "namespace", "labels", "annotations") if key in metadata
        }
        if obj["kind"] == "PersistentVolumeClaim":  # the binder has set this
            manifest["spec"].pop("volumeName", None)
        if obj["kind"] == "CronJob":  # a snapshot omits this
            manifest["spec"].setdefault("schedule", "@daily")
        digest = obj.get("spec", {}).get("template", {}).get("kschedctlDigest")
        if digest is None or digest == compute_digest(manifest["spec"]["template"]):
            manifests.append(manifest)
    return without_defaults(manifests)


def _without_own_fields(value):
    if isinstance(value, dict):
        return {key: _without_own_fields(item) for key, item in value.items() if not key.startswith("kschedctl")}
    return [_without_own_fields(item) for item in value] if isinstance(value, list) else value


def with_walled_node(cluster: dict) -> dict:
    """Add a large node of another pool with a taint. It runs the DaemonSets that tolerate every taint."""
    cluster = deepcopy(cluster)
    nodes = [obj for obj in cluster["items"] if obj["kind"] == "Node"]
    model = nodes[-1]
    node = m.node("walled", cpu=64_000) | {"spec": {"taints": [WALL]}}
    kept = (m.ZONE, "topology.kubernetes.io/region", "kubernetes.io/os", "kubernetes.io/arch")
    labels = {key: value for key, value in model["metadata"]["labels"].items() if key in kept}
    node["metadata"] |= {"labels": labels | {m.HOSTNAME: "walled", "pool": "walled"}, "uid": "uid-of-walled"}
    node["status"]["nodeInfo"] = model["status"].get("nodeInfo", {})
    cluster["items"].append(node)
    copy_daemon_pods(cluster, model, node, lambda spec: {"operator": "Exists"} in spec.get("tolerations", []))
    return cluster


def copy_daemon_pods(cluster: dict, model: dict, node: dict, is_tolerated=lambda spec: True) -> None:
    """Give a new node of a snapshot the DaemonSet pods of another, as far as they select and tolerate it."""
    name = node["metadata"]["name"]
    for pod in [pod for pod in cluster.get("pods", []) if pod.get("nodeName") == model["metadata"]["name"]]:
        template = cluster["podTemplates"][pod["template"]]
        spec = template["spec"]
        is_daemon = any(owner["kind"] == "DaemonSet" for owner in template["metadata"].get("ownerReferences", []))
        selects_node = spec.get("nodeSelector", {}).items() <= node["metadata"]["labels"].items()
        if is_daemon and selects_node and is_tolerated(spec):
            pinned = re.sub(f'"{re.escape(pod["nodeName"])}"', f'"{name}"', json.dumps(template))
            own = {"name": pod["name"] + name[0], "uid": pod["uid"] + name[0], "nodeName": name}
            cluster["pods"].append(pod | own | {"template": len(cluster["podTemplates"])})
            cluster["podTemplates"].append(json.loads(pinned))


def with_hopeless_pod(cluster: dict) -> dict:
    """Add a namespace with a Deployment whose pod is larger than any node, and has been rejected."""
    objects = on_nodes(m.deployment("hopeless", 1, m.pod_spec(900_000)), "")
    message = "0/3 nodes are available: 3 Insufficient cpu."
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    objects[-1]["status"]["conditions"] = [rejection]
    for obj in objects:
        obj["metadata"] |= {"namespace": NEIGHBOR, "creationTimestamp": "2026-01-01T00:00:00Z"}
    return cluster | {"items": [*cluster["items"], m.manifest("v1", "Namespace", NEIGHBOR), *objects]}
