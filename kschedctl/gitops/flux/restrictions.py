"""What keeps a Flux resource from becoming ready, although it renders."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import get, key_of
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.flux.references import installed_controller_has, is_deleted
from kschedctl.products.gitops_fields import REMOVED_FLUX_VERSIONS
from kschedctl.products.sync_errors import SyncErrorCode


def flux_problems(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield why a Kustomization or a HelmRelease fails. A problem without a `sync_error` is only a doubt."""
    yield from _removed_version(checkout, str(application.resource["apiVersion"]))
    yield from _deleted_health_checks(checkout, application)


def _removed_version(checkout: Checkout, api_version: str) -> Iterator[RenderError]:
    removal = REMOVED_FLUX_VERSIONS.get(api_version)
    if removal is None:
        return
    is_removed = installed_controller_has(checkout, removal)
    if is_removed is not False:
        message = f"apiVersion {api_version} was removed in Flux {'.'.join(map(str, removal.flux_since))}"
        yield RenderError(message, SyncErrorCode.INVALID_SPEC if is_removed else None)


def _deleted_health_checks(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield the health checks of objects that the change deletes. With `wait`, Flux ignores that list."""
    if checkout.previous is None or application.is_suspended or get(application.resource, "spec.wait"):
        return
    for check in get(application.resource, "spec.healthChecks", []):
        for key in map(key_of, checkout.previous.objects_named([str(get(check, "name"))])):
            _, kind, namespace, name = key
            if (kind, namespace) == (get(check, "kind"), get(check, "namespace", "")) and is_deleted(checkout, key):
                message = f"spec.healthChecks waits for {kind} {name}, which this change deletes"
                yield RenderError(message, SyncErrorCode.REFERENCE_NOT_FOUND)
