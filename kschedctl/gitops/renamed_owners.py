"""Find the applications that cannot be rendered in full, and that a change only renames."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.workloads.deletion import Fate
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Object, get, key_of
from kschedctl.gitops.owner_rules import fate_with_owner
from kschedctl.gitops.unrendered import reduced_resource


def renamed_owners(base: Checkout, head: Checkout) -> Iterator[tuple[str, str]]:
    """Yield the old and the new name of each that takes over the same objects, which the old one leaves in place."""
    removed = {name: each for name, each in base.applications.items() if name not in head.applications}
    for new_name, after in head.applications.items():
        if new_name in base.applications or after.state == "true" or _may_read_own_name(after.resource):
            continue
        for old_name, before in removed.items():
            if _deploys_the_same(before, after) and _leaves_objects(base, before):
                yield old_name, new_name


def _may_read_own_name(resource: Object) -> bool:
    """An Application names its Helm release by default. A HelmRelease is uninstalled, or else it was suspended."""
    if resource["kind"] != "Application":
        return key_of(resource)[1] != "Kustomization"
    sources = get(resource, "spec.sources") or [get(resource, "spec.source")]
    if not isinstance(sources, list) or "ARGOCD_APP_NAME" in str(sources):
        return True
    rendered = (source for source in sources if get(source, "chart") or get(source, "path") or not get(source, "ref"))
    return not all(get(source, "helm.releaseName") or get(source, "directory") for source in rendered)


def _deploys_the_same(before: RenderedApplication, after: RenderedApplication) -> bool:
    if before.state != after.state or before.is_suspended or (after.failure and after.failure.sync_error):
        return False
    # References are resolved in the namespace of the resource.
    is_same_place = key_of(before.resource)[:3] == key_of(after.resource)[:3]
    return is_same_place and reduced_resource(before)["spec"] == reduced_resource(after)["spec"]


def _leaves_objects(base: Checkout, application: RenderedApplication) -> bool:
    parents = (base.applications[name].resource for name in base.owners.get(key_of(application.resource), ()))
    any_object = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {}}
    return fate_with_owner(application.resource, any_object, filter(None, parents)) is Fate.KEPT
