"""Deploy generated triples with the real tools, and record a snapshot and what the API server then stores."""

import json
import subprocess
import sys

from tests.accuracy.applies import generate
from tests.support import manifests as m

_KUBECTL_FLAGS = {"server-side": ["--server-side"], "server-side-force": ["--server-side", "--force-conflicts"]}


class Recorder:
    """Runs triples on a control plane. `helms` has the path of each Helm, whose file must be named `helm`."""

    def __init__(self, plane, helms) -> None:
        self._plane = plane
        self._programs = {"kubectl": plane.binaries / "kubectl", **helms}
        self._environment = {"HOME": str(plane.directory), "KUBECONFIG": str(plane.kubeconfig), "GOGC": "off"}

    def prepare_cluster(self):
        """Stop the components that create pods, since only the stored objects are compared."""
        for component in ("kube-controller-manager", "kube-scheduler"):
            self._plane.stop(component)
        self._plane.request("POST", "/api/v1/nodes", m.node("a1"))
        for name, value in (("low", 100), ("high", 1000)):
            self._plane.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", m.priority_class(name, value))

    def record(self, seeds, pool):
        """Return the records of some seeds, without those whose history the API server refuses."""
        triples = list(map(generate.triple, seeds))
        triples = [
            triple for triple, is_ready in zip(triples, pool.map(self._set_up, triples), strict=True) if is_ready
        ]
        command = [sys.executable, "-m", "kschedctl", "snapshot", "take", "-o", "-"]
        snapshot = json.loads(subprocess.run(command, env=self._environment, capture_output=True, check=True).stdout)
        return list(pool.map(lambda triple: self._finish(triple, snapshot), triples))

    def _set_up(self, triple):
        namespace = triple["first"]["metadata"]["namespace"]
        self._plane.request("POST", "/api/v1/namespaces", m.manifest("v1", "Namespace", namespace))
        tools = filter(None, (triple["earlierTool"], triple["tool"]))
        if any(self._deploy(tool, triple["first"], is_first=True).returncode for tool in tools):
            return False
        for edit in triple["edits"]:
            is_scale = edit["path"] == "spec replicas"
            target = "/scale?fieldManager=kube-controller-manager" if is_scale else "?fieldManager=kubectl-patch"
            patch = generate.patch_of(edit["path"], edit["value"])
            path = _path_of(triple["first"]) + target
            if not self._plane.request("PATCH", path, patch, patch_type="strategic-merge", allow=(422,)).ok:
                return False
        return True

    def _finish(self, triple, snapshot):
        result = self._deploy(triple["tool"], triple["second"], is_first=False)
        stored = self._plane.request("GET", _path_of(triple["second"])).json()
        stored["metadata"].pop("managedFields", None)
        namespace = stored["metadata"]["namespace"]
        items = [item for item in snapshot["items"] if _namespace_of(item) in (None, namespace)]
        outcome = {"applied": result.returncode == 0, "message": result.stderr.strip(), "stored": stored}
        return triple | outcome | {"snapshot": snapshot | {"items": items}}

    def _deploy(self, tool, manifest, *, is_first):
        namespace = manifest["metadata"]["namespace"]
        chart = self._plane.directory / namespace
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (file := chart / "templates" / "web.yaml").write_text(f"---\n{json.dumps(manifest, indent=1)}\n")
        if tool.startswith("helm"):
            (chart / "Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
            flags = ["--server-side=true"] if tool == "helm4" else []
            command = [self._programs[tool], "upgrade", "--install", "--take-ownership", *flags, "web", chart]
        else:
            verb = "create" if tool == "create" and is_first else "apply"
            command = [self._programs["kubectl"], verb, *_KUBECTL_FLAGS.get(tool, []), "-f", file]
        return subprocess.run(
            [*command, "-n", namespace], env=self._environment, capture_output=True, text=True, check=False
        )


def _path_of(manifest):
    prefix = "api" if manifest["apiVersion"] == "v1" else "apis"
    plural = f"{manifest['kind'].lower()}s"
    return f"/{prefix}/{manifest['apiVersion']}/namespaces/{manifest['metadata']['namespace']}/{plural}/web"


def _namespace_of(item):
    metadata = item.get("metadata", {})
    return metadata["name"] if item["kind"] == "Namespace" else metadata.get("namespace")
