"""Mark the objects of a base revision that Argo CD leaves running although the change removes them.

The gate takes whatever only the base has for deleted, unless its sync options say otherwise. Argo CD deletes an object
only if its Application prunes, or if that Application is itself deleted and has the resources finalizer.
"""

from __future__ import annotations

from typing import Final

from kschedctl.gitops.argo_cd.applications import SYNC_OPTIONS, sync_options_of
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Object, get, has_built_in_kind, key_of, mark, objects_in
from kschedctl.gitops.flux.references import is_disabled
from kschedctl.sources.parsing.untyped_data import mapping_at

_KEEP: Final = "Prune=false"
_CONFIRM: Final = "Prune=confirm"
_FINALIZER: Final = "resources-finalizer.argocd.argoproj.io"
"""It may have the suffix `/background` or `/foreground`."""


def mark_surviving_objects(base: Checkout, head: Checkout) -> None:
    """Add `Prune=false` or `Prune=confirm` to the removed objects. A parent comes before the Applications in it."""
    for name, before in base.applications.items():
        if before.resource.get("kind") not in ("Application", "ApplicationSet"):
            continue
        after = head.applications.get(name)
        for obj in objects_in(before.documents):
            own_options = sync_options_of(obj)
            if key_of(obj) in head.objects or _KEEP in own_options:
                continue
            option = _option_in_sync(after, obj) if after else _option_in_deletion(base, before, obj)
            if option and option not in own_options:
                mark([obj], "annotations", {SYNC_OPTIONS: ",".join([*own_options, option])}, overwrites=True)


def _option_in_sync(application: RenderedApplication, obj: Object) -> str:
    """Return what protects an object that an application no longer has, or an empty string if it is pruned."""
    if application.resource["kind"] == "ApplicationSet":
        return ""
    policy = get(application.resource, "spec.syncPolicy", {})
    automated = policy.get("automated") if isinstance(policy, dict) else None
    if not isinstance(automated, dict) or automated.get("enabled") is False:
        # Whoever syncs by hand may prune or not. So count neither on the pods' room, nor on a ConfigMap or PVC.
        if _may_own_pods(obj):
            return _KEEP
    elif not automated.get("prune") or not (application.documents or automated.get("allowEmpty")):
        return _KEEP
    return next((option for option in (_KEEP, _CONFIRM) if option in _application_options(application)), "")


def _option_in_deletion(base: Checkout, application: RenderedApplication, obj: Object) -> str:
    """Return what protects an object of a removed application, or an empty string if it is deleted too."""
    resource = application.resource
    if _KEEP in sync_options_of(resource) or is_disabled(resource, "prune") or not _cascades(base, resource):
        return _KEEP
    options = [*sync_options_of(obj), *_application_options(application)]
    annotations = mapping_at(obj, "metadata", "annotations")
    if "Delete=false" in options or annotations.get("helm.sh/resource-policy") == "keep":
        return _KEEP
    return _CONFIRM if "Delete=confirm" in options or _CONFIRM in sync_options_of(resource) else ""


def _cascades(base: Checkout, resource: Object) -> bool:
    """Return whether deleting a resource deletes its objects. An ApplicationSet adds the finalizer by default."""
    if resource["kind"] == "ApplicationSet":
        return True
    if finalizers := get(resource, "metadata.finalizers"):
        return _FINALIZER in str(finalizers)
    parents = [base.applications[name].resource for name in base.owners.get(key_of(resource), ())]
    return any(
        parent.get("kind") == "ApplicationSet" and not get(parent, "spec.syncPolicy.preserveResourcesOnDeletion")
        for parent in parents
    )


def _application_options(application: RenderedApplication) -> list[str]:
    options = get(application.resource, "spec.syncPolicy.syncOptions")
    return options if isinstance(options, list) else []


def _may_own_pods(obj: Object) -> bool:
    group, kind, _, _ = key_of(obj)
    is_core_owner = kind in ("Namespace", "Pod", "ReplicationController")
    return is_core_owner or group in ("apps", "batch") or not has_built_in_kind(obj)
