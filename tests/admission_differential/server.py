"""Ask a real API server about a case."""

import copy

from tests.consistency import manifests as m
from tests.e2e.control_plane import ControlPlane

from .generator import CLUSTER_OBJECTS, NAMESPACES

_REJECTIONS = (400, 403, 422, 500)


class ApiServer(ControlPlane):
    """A control plane without controllers, so that nothing changes between requests."""

    def _start_server(self, name, *flags):
        if name == "kube-apiserver":
            super()._start_server(name, *flags)

    def _wait_until_healthy(self, component, path):
        if component == "kube-apiserver":
            super()._wait_until_healthy(component, path)

    def set_up(self) -> None:
        for obj in CLUSTER_OBJECTS:
            self.request("POST", _collection(obj), obj)
        for name in NAMESPACES:
            for obj in (*namespace_objects(name), m.manifest("v1", "ServiceAccount", "default", name)):
                stored = self.request("POST", _collection(obj), obj).json()
                if "status" in obj:
                    self.request("PUT", f"{_path(obj)}/status", stored | {"status": obj["status"]})
        # Admission plugins read through caches. The last namespace has a quota that allows no PVC.
        claim = m.manifest("v1", "PersistentVolumeClaim", "probe", name, spec=m.CLAIM_SPEC)
        self.wait("the admission caches", lambda: "exceeded quota" in self._dry_run("POST", _collection(claim), claim))

    def answer(self, case: dict) -> dict:
        """Return the live object, and the messages for the manifest and its pod. An empty message is acceptance."""
        manifest, previous, live = case["manifest"], case["previous"], None
        if previous is None:
            message = self._dry_run("POST", _collection(manifest), manifest)
        else:
            live = self.request("POST", _collection(previous), previous).json()
            if previous["kind"] == "PersistentVolumeClaim" and case["bound"]:
                status = {"phase": "Bound", "capacity": previous["spec"]["resources"]["requests"]}
                live = self.request("PATCH", f"{_path(previous)}/status", {"status": status}).json()
            del live["metadata"]["managedFields"]
            message = self._dry_run("PATCH", _path(previous), _merge_patch(previous, manifest))
        pod = None if message else _pod(manifest)
        return {"live": live, "apply": message, "create": self._dry_run("POST", _collection(pod), pod) if pod else ""}

    def _dry_run(self, method, path, body):
        response = self.request(method, f"{path}?dryRun=All", body, allow=_REJECTIONS)
        return "" if response.ok else response.json()["message"]


def namespace_objects(name: str) -> list[dict]:
    labels, quota = NAMESPACES[name]
    namespace = m.manifest("v1", "Namespace", name, metadata={"name": name, "labels": labels})
    if quota is None:
        return [namespace]
    status = {"hard": quota["hard"], "used": dict.fromkeys(quota["hard"], "0")}
    return [namespace, m.manifest("v1", "ResourceQuota", "team", name, spec=quota, status=status)]


def _merge_patch(old, new):
    """Compute the patch of `kubectl apply`, which also removes what the previous manifest set."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    patch = dict.fromkeys(old) | {key: _merge_patch(old.get(key), value) for key, value in new.items()}
    if new.get("type") == "Recreate":  # the retainKeys patch strategy
        patch.setdefault("rollingUpdate", None)
    return patch


def _pod(manifest):
    """Build a pod as the workload's controller would. Return None for other kinds."""
    spec = manifest["spec"]
    template = copy.deepcopy(spec.get("jobTemplate", manifest)["spec"].get("template"))
    if template is None:
        return None
    claims = [(claim.get("metadata") or {}).get("name") or "" for claim in spec.get("volumeClaimTemplates") or ()]
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in dict.fromkeys(claims)]
    volumes += [volume for volume in template["spec"].get("volumes") or () if volume.get("name") not in claims]
    metadata = {key: (template.get("metadata") or {}).get(key) for key in ("labels", "annotations", "finalizers")}
    if manifest["kind"] == "StatefulSet":  # with a long name, this label makes the pod invalid
        revision = {"controller-revision-hash": f"{manifest['metadata']['name']}-5d4b8c7f96"}
        metadata["labels"] = (metadata["labels"] or {}) | revision
    metadata |= {"name": "pod", "namespace": manifest["metadata"]["namespace"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"] | {"volumes": volumes}}


def _collection(obj):
    prefix = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
    namespace, kind = obj["metadata"].get("namespace"), obj["kind"].lower()
    return f"{prefix}{f'/namespaces/{namespace}' if namespace else ''}/{kind}{'es' if kind[-1] == 's' else 's'}"


def _path(obj):
    return f"{_collection(obj)}/{obj['metadata']['name']}"
