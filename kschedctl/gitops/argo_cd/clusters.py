"""Read the clusters that Argo CD knows from their Secrets."""

from __future__ import annotations

from contextlib import suppress

from kschedctl.gitops.argo_cd.applications import IN_CLUSTER
from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.documents import Object, data_of
from kschedctl.sources.parsing.untyped_data import mapping_at

SECRET_TYPE_LABEL = "argocd.argoproj.io/secret-type"


def cluster_secrets(checkout: Checkout) -> list[Object]:
    """Return the rendered Secrets that register a cluster."""
    secrets = checkout.objects_of_kind("Secret")
    return [obj for obj in secrets if mapping_at(obj, "metadata", "labels").get(SECRET_TYPE_LABEL) == "cluster"]


def unify_destinations(checkout: Checkout) -> None:
    """Give the name and the server of a cluster one spelling, as `GetDestinationCluster` takes both for the same."""
    chosen = checkout.options.destination
    spellings: dict[str, str] = {}
    for secret in cluster_secrets(checkout):
        with suppress(ValueError, AttributeError, KeyError):  # the gate reports a malformed Secret
            data = data_of(secret)
            name, server = data["name"].strip(), data["server"].strip().rstrip("/")
            aliases = (name, server, f"{server}/", *(["in-cluster"] if server == IN_CLUSTER else []))
            spellings |= dict.fromkeys(aliases, chosen if chosen in aliases else name)
    for application in checkout.applications.values():
        application.destination = spellings.get(application.destination, application.destination)
