"""Build a base cluster on a real control plane.

A base file is a YAML list of manifests without `apiVersion` and `metadata`, in order of creation. An entry may have:

    name                 NAME or NAMESPACE/NAME
    labels, annotations  those of the object
    zones                one copy for each letter, with `$n` replaced by its number; a Node is in eu-west-1LETTER
    pod, podLabels       a workload's pod spec and further labels; the selector, names and images are filled in
    new                  true if the workload is only in the release
    grow                 the number of replicas that the release adds
"""

import json
import time

from tests.support import cli, node_agents
from tests.support.control_plane import ControlPlane
from tests.support.manifests import HOSTNAME, ZONE

CUSTOM_VERSIONS = {
    "NodePool": "karpenter.sh/v1",
    **dict.fromkeys(["ResourceFlavor", "ClusterQueue", "LocalQueue"], "kueue.x-k8s.io/v1beta2"),
}
"""No CRDs are installed, so these kinds are added to the snapshot afterwards."""

FLAGS = {
    "kube-apiserver": (
        "--enable-admission-plugins=",  # ExtendedResourceToleration would repair some mutants
        "--disable-admission-plugins=TaintNodesByCondition,StorageObjectInUseProtection",
        "--default-unreachable-toleration-seconds=300",
        "--enable-priority-and-fairness=false",
    )
}
_CSI_DRIVER = "ebs.csi.aws.com"
_QUIET_SECONDS = 3


class BaseCluster:
    def __init__(self, plane: ControlPlane) -> None:
        self.plane = plane
        self._versions = dict(CUSTOM_VERSIONS)
        self._plurals = {}
        groups = plane.request("GET", "/apis").json()["groups"]
        for version in [*(group["preferredVersion"]["groupVersion"] for group in groups), "v1"]:
            for resource in plane.request("GET", _version_path(version)).json()["resources"]:
                if "/" not in resource["name"]:
                    self._versions[resource["kind"]] = version
                    self._plurals[resource["kind"]] = resource["name"]

    def build(self, entries: list[dict]) -> tuple[dict, list[dict]]:
        """Return the base without mutants, and the objects other than workloads as they were written."""
        release = []
        others = []
        for entry in entries:
            for item in self._expand(entry):
                if item["kind"] not in CUSTOM_VERSIONS and not entry.get("new"):
                    self.plane.request("POST", self.create_path(item), item)
                    if "pod" in entry:  # later workloads may need its pods
                        self.settle()
                if "grow" in entry:
                    item["spec"]["replicas"] += entry["grow"]
                (release if "pod" in entry else others).append(_replaced(item, ':1.0"', ':1.1"'))
        cluster = self.snapshot()
        cluster["items"] += [item for item in others if item["kind"] in CUSTOM_VERSIONS]
        return {"cluster": cluster, "release": release}, others

    def snapshot(self) -> dict:
        self.settle()
        path = self.plane.directory / "snapshot.json"
        cli.run("snapshot", "take", "--kubeconfig", str(self.plane.kubeconfig), "-o", str(path))
        cluster = json.loads(path.read_text())
        del cluster["origin"]
        return cluster | {"items": [item for item in cluster["items"] if item["kind"] != "Event"]}

    def settle(self) -> None:
        """Start pods and provision volumes until the control plane has been idle for a while."""
        last_work = time.monotonic()

        def is_quiet():
            nonlocal last_work
            if node_agents.sync(self.plane, _CSI_DRIVER):
                last_work = time.monotonic()
            return time.monotonic() - last_work > _QUIET_SECONDS and self.plane.queues_are_empty()

        self.plane.wait("an idle cluster", is_quiet)

    def create_path(self, item: dict) -> str:
        namespace = item["metadata"].get("namespace")
        scope = f"/namespaces/{namespace}" if namespace else ""
        return f"{_version_path(item['apiVersion'])}{scope}/{self._plurals[item['kind']]}"

    def _expand(self, entry):
        for number, zone in enumerate(entry.get("zones", "a"), 1):
            item = _replaced(entry, "$n", str(number))
            namespace, _, name = item.pop("name").rpartition("/")
            metadata = {"name": name, "namespace": namespace}
            metadata |= {field: item.pop(field, {}) for field in ("labels", "annotations")}
            if item["kind"] == "Node":
                _complete_node(item, metadata, zone)
            if "pod" in item:
                _complete_workload(item, name)
            yield {
                "apiVersion": self._versions[item["kind"]],
                "metadata": {field: value for field, value in metadata.items() if value},
                **{field: value for field, value in item.items() if field not in ("zones", "new", "grow")},
            }


def _complete_node(item, metadata, zone):
    platform = {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
    metadata["labels"] = {HOSTNAME: metadata["name"], ZONE: f"eu-west-1{zone}", **platform, **metadata["labels"]}
    item["status"]["capacity"] = dict(item["status"]["allocatable"])
    item["status"]["conditions"] = [{"type": "Ready", "status": "True"}]


def _complete_workload(item, name):
    pod = item.pop("pod")
    for container in pod["containers"] + pod.get("initContainers", []):
        container.setdefault("name", name)
        container.setdefault("image", f"registry.example.com/{container['name']}:1.0")
    spec = item.setdefault("spec", {})
    spec["template"] = {"metadata": {"labels": {"app": name, **item.pop("podLabels", {})}}, "spec": pod}
    if item["kind"] != "Job":
        spec["selector"] = {"matchLabels": {"app": name}}


def _replaced(item, old, new):
    return json.loads(json.dumps(item).replace(old, new))


def _version_path(version):
    return "/api/v1" if version == "v1" else f"/apis/{version}"
