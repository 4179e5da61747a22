"""The files of cluster dumps and support bundles, and the objects in them."""

import json
import tarfile
from pathlib import Path

import yaml

from tests.support.sources import list_of, node, pod

CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "flocks.example.com"},
    "spec": {
        "group": "example.com",
        "names": {"kind": "Flock", "plural": "flocks"},
        "versions": [{"name": "v1", "subresources": {"scale": {"specReplicasPath": ".spec.size"}}}],
    },
}


def served(name, namespace, version="7", **spec):
    return pod(**spec) | {"metadata": {"name": name, "namespace": namespace, "resourceVersion": version}}


def untyped(obj):
    return {key: value for key, value in obj.items() if key not in ("apiVersion", "kind")}


NODE = node("n1")
DB = served("db", "shop")
DNS = served("dns", "kube-system")
PODS = {"default": [], "kube-public": [], "kube-system": [DNS], "shop": [DB]}
CLUSTER_INFO = {
    "nodes.json": list_of(untyped(NODE), kind="NodeList"),
    **{f"{ns}/pods.json": list_of(*map(untyped, pods), kind="PodList") for ns, pods in PODS.items()},
    "shop/db/logs.txt": "a log",
}
BUNDLE = {
    "analysis.json": [{"involvedObject": {"apiVersion": "v1"}}],
    "cluster-info/cluster_version.json": {"string": "v1.35.2"},
    "cluster-resources/groups.json": [{"name": "apps"}],
    "cluster-resources/nodes.json": list_of(NODE, kind="NodeList"),
    "cluster-resources/pods-errors.json": None,
    **{f"cluster-resources/pods/{ns}.json": list_of(*pods, kind="PodList") for ns, pods in PODS.items()},
    "run-pod/collector.json": pod("collector"),
}
MUST_GATHER = {
    "a-sha256-1/cluster-scoped-resources/core/nodes/n1.yaml": NODE,
    "a-sha256-1/etcd_info/member_list.json": {"members": []},
    "a-sha256-1/namespaces/shop/core/pods.yaml": list_of(DB, kind="PodList"),
    "a-sha256-1/namespaces/shop/core/secrets.yaml": "not parsed",
    "a-sha256-1/namespaces/shop/pods/db/db.yaml": DB,
    "b-sha256-2/namespaces/kube-system/core/pods.yaml": list_of(DNS, kind="PodList"),
}
VELERO = {
    "resources/nodes/cluster/n1.json": NODE,
    "resources/nodes/v1-preferredversion/cluster/n1.json": NODE,
    "resources/pods/namespaces/shop/db.json": DB,
    "resources/pods/v1-preferredversion/namespaces/kube-system/dns.json": DNS,
    "resources/secrets/namespaces/shop/key.json": "not parsed",
}


def write(files, compression=None):
    for name, data in files.items():
        path = Path("dump", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(yaml.safe_dump(data) if name.endswith(".yaml") else json.dumps(data, indent=1))
    if compression is None:
        return "dump"
    with tarfile.open("dump.tar", f"w:{compression}") as tar:
        tar.add("dump", "." if compression == "gz" else "export/dump")
    return "dump.tar"


def codes(loaded):
    return [note.code for header in loaded.headers for note in header.notes]


def event(name="e", reason="FailedMount", about="db", time="2026-03-01T09:00:00Z", **fields):
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": "shop"},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", "name": about, "namespace": "shop"},
        "reason": reason,
        "message": "private text",
        "source": {"component": "kubelet"},
        "eventTime": None,
        "lastTimestamp": time,
    } | fields


def of_type(type_, objects):
    return [obj for obj in objects if type(obj) is type_]
