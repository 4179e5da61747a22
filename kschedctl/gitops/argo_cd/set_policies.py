"""Tell whether the ApplicationSet controller follows the policy of a set, as `DefaultPolicy` in Argo CD does."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.documents import Object, data_of, get


def overridden_policies(checkout: Checkout, resource: Object) -> Iterator[str]:
    """Describe a policy that a set relies on to keep its Applications, if the controller's own one deletes them."""
    if get(resource, "spec.syncPolicy.applicationsSync", "sync") == "sync":
        return
    for config_map in checkout.objects_named(["argocd-cmd-params-cm"]):
        settings = data_of(config_map)
        policy = settings.get("applicationsetcontroller.policy")
        allows_override = str(settings.get("applicationsetcontroller.enable.policy.override")).lower() == "true"
        if policy in ("sync", "create-delete") and not allows_override:
            yield f"spec.syncPolicy.applicationsSync has no effect, since the controller's policy is {policy}"
