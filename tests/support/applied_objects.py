"""Build live objects as a deploy tool and later edits leave them, with their `managedFields`."""

import copy
import json

from kschedctl.objects.patches.strategic_merge import strategic_merge
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from tests.support import manifests as m
from tests.support.cases import annotated, labeled, patched

HELM_RELEASE = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}
FLUX_LABELS = {"kustomize.toolkit.fluxcd.io/name": "apps"}
ARGO_TRACKING = {"argocd.argoproj.io/tracking-id": "shop:apps/Deployment:shop/web"}
_MANAGERS = {
    "apply": ("kubectl-client-side-apply", "Update"),
    "create": ("kubectl-create", "Update"),
    "replace": ("kubectl-replace", "Update"),
    "server-side": ("kubectl", "Apply"),
    "helm3": ("helm", "Update"),
    "helm4": ("helm", "Apply"),
    "flux": ("kustomize-controller", "Apply"),
    "argo": ("argocd-controller", "Update"),
    "argo-server-side": ("argocd-controller", "Apply"),
    "terraform": ("HashiCorp", "Update"),
}
_ATOMIC_MAPS = ("nodeSelector", "selector")


def deployed(manifest, tool):
    """Return the object that a tool creates from a manifest."""
    manager, operation = _MANAGERS[tool]
    live = marked(manifest, tool)
    fields = _fields_of(manifest)
    if tool in ("apply", "argo"):
        live = annotated(live, {LAST_APPLIED: json.dumps(manifest)})
        fields["f:metadata"].setdefault("f:annotations", {})[f"f:{LAST_APPLIED}"] = {}
    entry = {"manager": manager, "operation": operation, "fieldsV1": fields}
    live["metadata"]["managedFields"] = [entry]
    return live


def redeployed(live, manifest, tool):
    """Return a live object after another tool has later written a manifest that only adds fields."""
    written = deployed(manifest, tool)
    [entry] = written["metadata"].pop("managedFields")
    entries = copy.deepcopy(live["metadata"]["managedFields"])
    if entry["operation"] == "Update":  # it owns only what it changes
        for earlier in entries:
            entry["fieldsV1"] = _added(entry["fieldsV1"], earlier["fieldsV1"])
    entries.append(entry | {"time": f"2026-01-0{len(entries)}T00:00:00Z"})
    return patched(strategic_merge(copy.deepcopy(live), written), metadata={"managedFields": entries})


def marked(manifest, tool):
    """Return a manifest with what a tool adds to everything that it applies."""
    if tool.startswith(("helm", "argo")):
        return annotated(manifest, HELM_RELEASE if tool.startswith("helm") else ARGO_TRACKING)
    return labeled(manifest, FLUX_LABELS) if tool == "flux" else copy.deepcopy(manifest)


def edited(live, patch, manager="kubectl-patch", subresource=None):
    """Return a live object after someone's patch, which takes the changed fields from their owners."""
    result = strategic_merge(copy.deepcopy(live), patch)
    fields = _fields_of(patch)
    for entry in result["metadata"]["managedFields"]:
        _take(entry["fieldsV1"], fields)
    entry = {"manager": manager, "operation": "Update", "fieldsV1": fields}
    result["metadata"]["managedFields"].append(entry | ({"subresource": subresource} if subresource else {}))
    return result


def scaled(live, replicas):
    return edited(live, {"spec": {"replicas": replicas}}, "kubectl", "scale")


def in_pod(**fields):
    """Return the patch that writes fields of a workload's pod spec."""
    return {"spec": {"template": {"spec": fields}}}


def in_container(name="main", **fields):
    return in_pod(containers=[{"name": name, **fields}])


def _fields_of(value, name=""):
    if name == "containers":
        return {f'k:{{"name":"{entry["name"]}"}}': _fields_of(_without_name(entry)) for entry in value}
    if name in ("env", "volumes"):
        return {f'k:{{"name":"{entry["name"]}"}}': _fields_of(entry) for entry in value}
    if name == "volumeMounts":
        return {f'k:{{"mountPath":"{entry["mountPath"]}"}}': _fields_of(entry) for entry in value}
    if not isinstance(value, dict) or name in _ATOMIC_MAPS:
        return {}
    return {f"f:{key}": _fields_of(member, key) for key, member in value.items() if key not in ("apiVersion", "kind")}


def _without_name(container):
    """Only who adds a container owns its name. A patch without an image edits one that exists."""
    return container if "image" in container else {key: value for key, value in container.items() if key != "name"}


def _added(fields, earlier):
    added = {name: _added(tree, earlier[name]) if name in earlier else tree for name, tree in fields.items()}
    return {name: tree for name, tree in added.items() if tree or name not in earlier}


def _take(owned, taken):
    for name in owned.keys() & taken.keys():
        if taken[name]:
            _take(owned[name], taken[name])
        else:
            del owned[name]


def flux_controller(*flags, replicas=1):
    spec = m.pod_spec(100, image="ghcr.io/fluxcd/kustomize-controller:v1.10.3")
    spec["containers"][0]["args"] = list(flags)
    return m.deployment("kustomize-controller", replicas, spec)
