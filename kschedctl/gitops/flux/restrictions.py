"""What keeps a Flux resource from becoming ready, although it renders."""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Key, Object, get, key_of, objects_in, short_name
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.flux.references import (
    find_object,
    installed_controller_has,
    is_deleted,
    is_generated,
    reference_key,
)
from kschedctl.objects.kinds import is_built_in_group, is_known_namespaced
from kschedctl.products.gitops_fields import REMOVED_FLUX_VERSIONS
from kschedctl.products.sync_errors import SyncErrorCode
from kschedctl.sources.parsing.untyped_data import mapping_at, scalars_in

_ADDRESS_FIELDS: Final = frozenset(("addresses", "cidr", "clusterIP", "externalIPs", "externalName", "host", "hosts"))
_VARIABLES: Final = {"self": "object", "dep": "params"}
"""Those of `readyExpr`, and their stand-ins in the environment of admission policies."""
_WRITTEN_PATHS: Final = ("metadata.name", "metadata.namespace", "metadata.labels", "metadata.annotations", "spec")


def flux_problems(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield why a Kustomization or a HelmRelease fails. A problem without a `sync_error` is only a doubt."""
    yield from _removed_version(checkout, str(application.resource["apiVersion"]))
    yield from _missing_health_checks(checkout, application)
    yield from _unmet_dependencies(checkout, application)
    yield from _unsubstituted_variables(application)


def _removed_version(checkout: Checkout, api_version: str) -> Iterator[RenderError]:
    removal = REMOVED_FLUX_VERSIONS.get(api_version)
    if removal is None:
        return
    is_removed = installed_controller_has(checkout, removal)
    if is_removed is not False:
        message = f"apiVersion {api_version} was removed in Flux {'.'.join(map(str, removal.flux_since))}"
        yield RenderError(message, SyncErrorCode.INVALID_SPEC if is_removed else None)


def _missing_health_checks(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield the health checks of objects that the repository lacks. With `wait`, Flux ignores that list."""
    if application.is_suspended or get(application.resource, "spec.wait"):
        return
    for check in get(application.resource, "spec.healthChecks", []):
        if _checked_key(checkout, check) or is_generated(checkout, reference_key(check, "")):
            continue
        subject = f"spec.healthChecks waits for {get(check, 'kind')} {get(check, 'name')}"
        old_key = _checked_key(checkout.previous, check) if checkout.previous else None
        if old_key is None:  # an operator or another repository may create it
            place = f"in namespace {check['namespace']}" if get(check, "namespace") else "without a namespace"
            yield RenderError(f"{subject} ({_api_version(check)}) {place}, which is not among the rendered objects")
        elif is_deleted(checkout, old_key):
            yield RenderError(f"{subject}, which this change deletes", SyncErrorCode.REFERENCE_NOT_FOUND)


def _unmet_dependencies(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield the dependencies whose `readyExpr` does not hold for the manifests, whatever their status will be."""
    resource = application.resource
    for entry in () if application.is_suspended else get(resource, "spec.dependsOn", []):
        key = reference_key(entry | {"kind": resource["kind"]}, application.namespace)
        dependency = find_object(checkout, key)
        if dependency and entry.get("readyExpr") and _is_never_true(str(entry["readyExpr"]), resource, dependency):
            yield RenderError(f"spec.dependsOn: the readyExpr for {key[3]} is not true for these manifests")


def _unsubstituted_variables(application: RenderedApplication) -> Iterator[RenderError]:
    """Yield the variables in names and addresses, if the Kustomization has no `postBuild` that would replace them."""
    resource = application.resource
    if application.is_suspended or resource["kind"] != "Kustomization" or get(resource, "spec.postBuild"):
        return
    for obj in objects_in(application.documents):
        spec = obj.get("spec") if is_built_in_group(str(obj.get("apiVersion"))) else None
        names = [
            get(obj, "metadata.name"),
            get(obj, "metadata.namespace"),
            *mapping_at(obj, "metadata", "labels").values(),
        ]
        names += (value for path, value in scalars_in(spec) if not _ADDRESS_FIELDS.isdisjoint(path[-2:]))
        if any("${" in str(name) for name in names):
            yield RenderError(f"{short_name(obj)} has a variable, but no spec.postBuild substitutes it")


def _is_never_true(expression: str, resource: Object, dependency: Object) -> bool:
    from kschedctl.cel.operators import tokenize  # few resources have an expression
    from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope

    words = [word for _, word in tokenize(expression)]
    renamed = (word if before == "." else _VARIABLES.get(word, word) for before, word in pairwise(["", *words]))
    values = {_VARIABLES["self"]: resource, _VARIABLES["dep"]: dependency}
    scope = PolicyScope(json.loads(json.dumps(values, default=str)), dict.fromkeys(values, _WRITTEN_PATHS), (), {})
    result = scope.evaluate("".join(renamed))
    return not result.is_unknown if isinstance(result, ExpressionFailure) else result is not True


def _checked_key(checkout: Checkout, check: Object) -> Key | None:
    """Return the key of the rendered object that a health check names."""
    api_version = _api_version(check)
    checked_namespace = get(check, "namespace", "")
    for key in map(key_of, checkout.objects_named([str(get(check, "name"))])):
        group, kind, namespace, _ = key
        if (group, kind) != (api_version.rpartition("/")[0], get(check, "kind")):
            continue
        # Kustomize also sets a namespace on the cluster-scoped kinds that it does not know.
        may_be_cluster_scoped = not (checked_namespace or is_known_namespaced(api_version, kind))
        if namespace in ("", checked_namespace) or may_be_cluster_scoped:
            return key
    return None


def _api_version(check: Object) -> str:
    """Follow ReferenceToObjMetadataSet, which has a default for the API version but none for the namespace."""
    return str(get(check, "apiVersion", "apps/v1"))
