"""Ask a real API server about a case."""

import copy
import json
import subprocess

import requests

from tests.accuracy.admission_differential.generator import CLUSTER_OBJECTS, NAMESPACES
from tests.support import manifests as m
from tests.support.control_plane import ControlPlane

_REJECTIONS = (400, 403, 422, 500)
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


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
        """Return the live object, and the errors for the manifest and for its pod or Job, or empty strings."""
        manifest = case["manifest"]
        previous = case["previous"]
        live = None
        if previous is None:
            message = self._dry_run("POST", _collection(manifest), manifest)
        elif previous["kind"] == "Pod":
            return self._apply_pod(previous, manifest)
        else:
            live = self.request("POST", _collection(previous), _as_applied(previous)).json()
            if previous["kind"] == "PersistentVolumeClaim" and case["bound"]:
                status = {"phase": "Bound", "capacity": previous["spec"]["resources"]["requests"]}
                live = self.request("PATCH", f"{_path(previous)}/status", {"status": status}).json()
            del live["metadata"]["managedFields"]
            message = self._dry_run("PATCH", _path(previous), _merge_patch(previous, manifest))
        rejections = (self._dry_run("POST", _collection(obj), obj) for obj in (() if message else _created(manifest)))
        return {"live": live, "apply": message, "create": next(filter(None, rejections), "")}

    def enforce(self, policies: list[dict], probe: dict) -> None:
        """Create policies, and wait until the last one denies an object."""
        for obj in policies:
            self.request("POST", _collection(obj).replace("policys", "policies"), obj)
        self.wait("the policies", lambda: "denied" in self._dry_run("POST", _collection(probe), probe))

    def answer_change(self, case: dict) -> str:
        """Return the error for a case's patch or scaling, after `answer` has created its object."""
        ((change_type, argument),) = case["change"].items()
        path = _path(case["previous"])
        if change_type == "scale":
            return self._dry_run(
                "PATCH", f"{path}/scale", {"spec": {"replicas": case["manifest"]["spec"]["replicas"]}}
            )
        if change_type == "patch":
            return self._dry_run("PATCH", path, argument)
        patch_type = "json" if change_type == "json-patch" else "strategic-merge"
        return self._dry_run("PATCH", path, argument["patch"], patch_type=patch_type)

    def _apply_pod(self, previous, manifest):
        """Use kubectl, whose patch keeps what admission added to the lists of the live pod."""
        live = self.request("POST", _collection(previous), _as_applied(previous)).json()
        del live["metadata"]["managedFields"]
        command = [self.binaries / "kubectl", "--kubeconfig", self.kubeconfig, "--cache-dir", self.directory / "cache"]
        command += ["apply", "--dry-run=server", "--validate=false", "--openapi-patch=false", "-f", "-"]
        result = subprocess.run(command, input=json.dumps(manifest), capture_output=True, text=True, check=False)
        assert "connection" not in result.stderr, result.stderr
        return {"live": live, "apply": result.stderr[-2000:] if result.returncode else "", "create": ""}

    def _dry_run(self, method, path, body, **options):
        try:
            response = self.request(method, f"{path}?dryRun=All", body, allow=_REJECTIONS, **options)
        except requests.ConnectionError:
            # Validation panics on a success policy without completions, and merging on some malformed patches.
            # Any other failure is not an answer.
            log = (self.directory / "kube-apiserver.log").read_text()[-30_000:]
            if "ValidateJob" not in log and "strategicpatch." not in log:
                raise
            return "validation panicked"
        return "" if response.ok else response.json()["message"]


def namespace_objects(name: str) -> list[dict]:
    labels, quota = NAMESPACES[name]
    namespace = m.manifest("v1", "Namespace", name, metadata={"name": name, "labels": labels})
    if quota is None:
        return [namespace]
    status = {"hard": quota["hard"], "used": dict.fromkeys(quota["hard"], "0")}
    return [namespace, m.manifest("v1", "ResourceQuota", "team", name, spec=quota, status=status)]


def _as_applied(manifest):
    annotations = manifest["metadata"].get("annotations", {}) | {_LAST_APPLIED: json.dumps(manifest)}
    return manifest | {"metadata": manifest["metadata"] | {"annotations": annotations}}


def _merge_patch(old, new):
    """Compute the patch of `kubectl apply`, which also removes what the previous manifest set."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    patch = dict.fromkeys(old) | {key: _merge_patch(old.get(key), value) for key, value in new.items()}
    if new.get("type") == "Recreate":  # the retainKeys patch strategy
        patch.setdefault("rollingUpdate", None)
    return patch


def _created(manifest):
    """Yield what the controllers create first for a manifest."""
    spec = manifest.get("spec", {})
    metadata = manifest["metadata"]
    job_spec = spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec
    is_cron_job = manifest["kind"] == "CronJob"
    has_pods = job_spec.get("completions") != 0 and not (
        is_cron_job and (job_spec.get("suspend") or job_spec.get("parallelism") == 0)
    )
    # A quota on Jobs stops no pod of a CronJob that has none.
    if is_cron_job and (has_pods or "count/jobs.batch" not in str(NAMESPACES[metadata["namespace"]])):
        job = m.manifest("batch/v1", "Job", f"{metadata['name']}-29000000", metadata["namespace"], spec=job_spec)
        yield job | {"metadata": (spec["jobTemplate"].get("metadata") or {}) | job["metadata"]}
    if has_pods and "template" in job_spec:
        yield _pod(manifest)


def _pod(manifest):
    spec = manifest["spec"]
    template = copy.deepcopy(spec.get("jobTemplate", manifest)["spec"]["template"])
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
    namespace = obj["metadata"].get("namespace")
    kind = obj["kind"].lower()
    return f"{prefix}{f'/namespaces/{namespace}' if namespace else ''}/{kind}{'es' if kind[-1] == 's' else 's'}"


def _path(obj):
    return f"{_collection(obj)}/{obj['metadata']['name']}"
