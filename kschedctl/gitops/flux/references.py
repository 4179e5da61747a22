"""Find the objects and files that a Flux resource refers to.

An object that the repository lacks may exist in the cluster. The base revision decides: if it has the object, the
change deletes it, and if it has the reference, that works.
"""

from __future__ import annotations

import re
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Final

from kschedctl.control_plane.workloads.deletion import Fate
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Key, Object, application_name, get, key_of, strings_in
from kschedctl.gitops.failures import RenderError, reading_repository
from kschedctl.gitops.fields import unsupported_fields
from kschedctl.gitops.owner_rules import fate_in_sync
from kschedctl.products.gitops_fields import SPEC_FIELDS, ControllerDefault
from kschedctl.products.sync_errors import SyncErrorCode

BOOTSTRAP_NAME: Final = "flux-system"
KUSTOMIZE_GROUP: Final = "kustomize.toolkit.fluxcd.io"
HELM_GROUP: Final = "helm.toolkit.fluxcd.io"
SOURCE_GROUP: Final = "source.toolkit.fluxcd.io"
_GROUPS: Final = {"ConfigMap": "", "Secret": "", "Kustomization": KUSTOMIZE_GROUP, "HelmRelease": HELM_GROUP}


def reference_key(reference: Object, namespace: str) -> Key:
    """Return the key of the object that a reference names."""
    kind = str(get(reference, "kind"))
    name = str(get(reference, "name"))
    return _GROUPS.get(kind, SOURCE_GROUP), kind, str(get(reference, "namespace", namespace)), name


def find_object(checkout: Checkout | None, key: Key) -> Object | None:
    """Return an object if it has been rendered, with this namespace or without any."""
    return (checkout.objects.get(key) or checkout.objects.get((*key[:2], "", key[3]))) if checkout else None


def resolve(checkout: Checkout, application: RenderedApplication, reference: Object) -> Object | None:
    """Return the object that a reference names, or None if only the cluster can have it."""
    key = reference_key(reference, application.namespace)
    label = f"{key[1]} {key[2]}/{key[3]}"
    if not reference.get("optional"):
        checkout.references.add(key)
    obj = find_object(checkout, key) or _surviving_object(checkout, key)
    if obj is not None and key[0] == SOURCE_GROUP:
        application.is_suspended |= bool(get(obj, "spec.suspend"))
        for problem in unsupported_fields(obj) if key[1] in SPEC_FIELDS else ():
            application.doubts[f"{label}: {problem}"] = None
    if obj is not None or reference.get("optional") or checkout.previous is None or is_generated(checkout, key):
        return obj
    if find_object(checkout.previous, key):
        raise RenderError(f"this change deletes {label}, which it needs", SyncErrorCode.REFERENCE_NOT_FOUND)
    if checkout.previous.references and key not in checkout.previous.references:
        application.doubts[f"{label} is not in the repository, and the base does not use it"] = None
    return None


def is_deleted(checkout: Checkout, key: Key) -> bool:
    """Return whether the change makes Flux prune an object of the base revision."""
    return not (find_object(checkout, key) or _surviving_object(checkout, key))


def _surviving_object(checkout: Checkout, key: Key) -> Object | None:
    """Return an object of the base revision that Flux does not prune."""
    if checkout.previous is None or (obj := find_object(checkout.previous, key)) is None:
        return None
    owners = checkout.previous.owners[key_of(obj)]
    successors = [checkout.applications[name] for name in owners if name in checkout.applications]
    is_unrendered = any(owner.error or key in owner.withheld_keys for owner in successors)
    resources = filter(None, (checkout.previous.applications[name].resource for name in owners))
    is_kept = any(fate_in_sync(resource, obj, is_emptied=False) is Fate.KEPT for resource in resources)
    return obj if is_unrendered or is_kept or is_disabled(obj, "prune") else None


def is_generated(checkout: Checkout, key: Key) -> bool:
    """Return whether a bootstrap, or a resource such as a SealedSecret or an ExternalSecret, creates an object."""
    if key[1] != "Secret":
        return key[2:] == (BOOTSTRAP_NAME, BOOTSTRAP_NAME) and key[1] != "ConfigMap"
    return any((namespace, key[3]) in checkout.generated_secrets for namespace in ("", key[2]))


def is_disabled(obj: Object, feature: str) -> bool:
    """Return whether a label or an annotation turns off a feature of kustomize-controller."""
    name = f"{KUSTOMIZE_GROUP}/{feature}"
    return any(get(obj, f"metadata.{field}", {}).get(name) == "disabled" for field in ("labels", "annotations"))


def source_files(checkout: Checkout, application: RenderedApplication, reference: Object, path: str) -> Path:
    """Return the root of a source's artifact."""
    source = resolve(checkout, application, reference)
    # The source that points at this repository is often created by a bootstrap, and is not in it.
    if reference["name"] == BOOTSTRAP_NAME or (source is None and reference["kind"] == "GitRepository"):
        checkout.branches.add("")
        root = checkout.root
    elif source is None or source["kind"] != "GitRepository":
        raise RenderError(f"cannot get the files of {reference['kind']} {reference['name']}")
    else:
        revisions = (get(source, f"spec.ref.{field}") for field in ("commit", "name", "tag", "branch"))
        root = checkout.git_source(source["spec"]["url"], str(next(filter(None, revisions), "")), path)
    return checkout.programs.artifact(root, get(source, "spec.ignore", ""))


def check_dependencies(checkout: Checkout, application: RenderedApplication) -> None:
    """Fail if a resource would wait forever for one in `dependsOn`."""
    for reference in _dependencies(application.resource):
        resolve(checkout, application, reference)
    own_key = key_of(application.resource)
    graph = {own_key: _awaited_keys(application.resource)}
    reachable = list(graph[own_key])
    for key in reachable:
        if key == own_key:
            raise RenderError("spec.dependsOn has a cycle", SyncErrorCode.INVALID_SPEC)
        if key not in graph and key not in checkout.acyclic_keys:
            graph[key] = _awaited_keys(find_object(checkout, key) or {})
            reachable += graph[key]
    with suppress(CycleError):  # the resources on that cycle report it
        checkout.acyclic_keys.update(TopologicalSorter(graph).static_order())


def health_checked_dependencies(checkout: Checkout, resource: Object) -> list[str]:
    """Name the direct and indirect dependencies of a Kustomization, provided that one of them waits for objects."""
    reached = [resource] if resource.get("kind") == "Kustomization" else []
    for dependent in reached:
        with suppress(RenderError), reading_repository():  # `check_dependencies` reports a malformed list
            found = filter(None, (find_object(checkout, key) for key in _awaited_keys(dependent)))
            reached += [obj for obj in found if obj not in reached]
    has_checks = any(get(obj, "spec.wait") or get(obj, "spec.healthChecks") for obj in reached[1:])
    return list(map(application_name, reached[1:])) if has_checks else []


def _awaited_keys(resource: Object) -> list[Key]:
    references = (reference for reference in _dependencies(resource) if not reference.get("readyExpr"))
    return [reference_key(reference, key_of(resource)[2]) for reference in references]


def _dependencies(resource: Object) -> list[Object]:
    return [entry | {"kind": resource["kind"]} for entry in get(resource, "spec.dependsOn", [])]


def controller_has(checkout: Checkout, behavior: ControllerDefault) -> bool:
    """Return whether the repository's own Flux installation has a behavior. Without one, assume a current Flux."""
    return installed_controller_has(checkout, behavior) is not False


def installed_controller_has(checkout: Checkout, behavior: ControllerDefault) -> bool | None:
    """Return whether Flux has a behavior, or None if the repository does not show its version."""
    installations = [obj for obj in checkout.objects_named([behavior.controller]) if obj["kind"] == "Deployment"]
    installations += checkout.objects_of_kind("FluxInstance")
    text = " ".join(strings_in(installations))
    for feature_gate in filter(None, (behavior.enabled_by, behavior.disabled_by)):
        if feature_gate in text:
            return feature_gate == behavior.enabled_by
    version = re.search(rf"/{behavior.controller}:v(\d+)\.(\d+)\.(\d+)", text)
    if version:
        return tuple(map(int, version.groups())) >= behavior.since
    # A FluxInstance may also come from the values of its chart. A range such as 2.x means the latest release.
    for obj in (*installations, *checkout.objects_of_kind("HelmRelease")):
        wanted = get(obj, "spec.distribution.version") or get(obj, "spec.values.instance.distribution.version")
        if release := re.match(r"[~=v]*(\d+)\.(\d+)", str(wanted)):
            return tuple(map(int, release.groups())) >= behavior.flux_since
    return None
