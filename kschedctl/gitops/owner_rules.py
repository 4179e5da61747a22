"""What each kind of owner deletes: when it no longer has an object, and when it goes itself."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.control_plane.workloads.deletion import Fate
from kschedctl.gitops.argo_cd.applications import sync_options_of
from kschedctl.gitops.documents import Object, get, has_built_in_kind, key_of
from kschedctl.products.deploy_tools import OWNER_TOOLS, Option
from kschedctl.sources.parsing.untyped_data import mapping_at

_FINALIZER: Final = "resources-finalizer.argocd.argoproj.io"
"""It may have the suffix `/background` or `/foreground`."""
_FATES_BY_SYNC_OPTION: Final = {"false": Fate.KEPT, "confirm": Fate.UNCONFIRMED}


def fate_in_sync(resource: Object, obj: Object, *, is_emptied: bool) -> Fate:
    """Return what an owner does with an object that it no longer has. It `is_emptied` if it has no others either."""
    if _is_protected(resource, obj, Option.KEEP):
        return Fate.KEPT
    match resource["kind"]:
        case "Kustomization":
            return Fate.DELETED if get(resource, "spec.prune") else Fate.KEPT
        case "Application" if not _application_prunes(resource, obj, is_emptied=is_emptied):
            return Fate.KEPT
        case "Application":
            return _fate_by_sync_option("Prune", resource, obj)
        case "ApplicationSet" if not _deletes_applications(resource):
            return Fate.KEPT
    return Fate.DELETED


def fate_with_owner(resource: Object, obj: Object, parents: Iterable[Object]) -> Fate:
    """Return what happens to an object if its owner is deleted. `parents` are the owners of that owner."""
    if _is_protected(resource, obj, Option.OUTLIVE_OWNER) or get(resource, "spec.suspend"):
        return Fate.KEPT
    match resource["kind"]:
        case "Kustomization":  # finalizerShouldDeleteResources
            policy = get(resource, "spec.deletionPolicy", "MirrorPrune")
            deletes = get(resource, "spec.prune") if policy == "MirrorPrune" else policy != "Orphan"
            return Fate.DELETED if deletes else Fate.KEPT
        case "Application":  # shouldBeDeleted
            if obj["kind"] == "CustomResourceDefinition" or not _has_finalizer(resource, parents):
                return Fate.KEPT
            return _fate_by_sync_option("Delete", resource, obj)
        case "ApplicationSet" if not _deletes_applications(resource) and _has_finalizer(resource, ()):
            return Fate.KEPT  # removeOwnerReferencesOnDeleteAppSet, which only a finalizer leaves time for
    return Fate.DELETED


def syncs_by_itself(resource: Object) -> bool:
    """Return whether an owner applies a new revision without a person."""
    if resource["kind"] != "Application":
        return not get(resource, "spec.suspend")
    automated = mapping_at(resource, "spec", "syncPolicy").get("automated")
    return isinstance(automated, dict) and automated.get("enabled") is not False


def _is_protected(resource: Object, obj: Object, option: Option) -> bool:
    labels, annotations = (mapping_at(obj, "metadata", field) for field in ("labels", "annotations"))
    tool = OWNER_TOOLS[resource["kind"]]
    is_hook = any(annotations.get(annotation) for annotation in tool.hooks)
    return is_hook or any(rule.is_set(labels, annotations) for rule in tool.rules_for(option))


def _application_prunes(resource: Object, obj: Object, *, is_emptied: bool) -> bool:
    if not syncs_by_itself(resource):
        # Whoever syncs by hand may prune or not. So count neither on the pods' room, nor on a ConfigMap or PVC.
        return not _may_own_pods(obj)
    automated = mapping_at(resource, "spec", "syncPolicy", "automated")
    return bool(automated.get("prune") and (automated.get("allowEmpty") or not is_emptied))


def _deletes_applications(application_set: Object) -> bool:
    """Follow `AllowDelete`. `render` doubts a policy that the controller is shown to override."""
    return get(application_set, "spec.syncPolicy.applicationsSync") not in ("create-only", "create-update")


def _may_own_pods(obj: Object) -> bool:
    group, kind, _, _ = key_of(obj)
    is_core_owner = kind in ("Namespace", "Pod", "ReplicationController")
    return is_core_owner or group in ("apps", "batch") or not has_built_in_kind(obj)


def _fate_by_sync_option(name: str, resource: Object, obj: Object) -> Fate:
    """An object's own sync option overrides that of its Application."""
    defaults = get(resource, "spec.syncPolicy.syncOptions")
    for option in (*sync_options_of(obj), *(defaults if isinstance(defaults, list) else ())):
        option_name, _, value = str(option).partition("=")
        if option_name == name:
            return _FATES_BY_SYNC_OPTION.get(value, Fate.DELETED)
    return Fate.DELETED


def _has_finalizer(resource: Object, parents: Iterable[Object]) -> bool:
    """An ApplicationSet adds the resources finalizer to an Application that has no other."""
    if finalizers := get(resource, "metadata.finalizers"):
        return _FINALIZER in str(finalizers)
    return any(
        parent["kind"] == "ApplicationSet" and not get(parent, "spec.syncPolicy.preserveResourcesOnDeletion")
        for parent in parents
    )
