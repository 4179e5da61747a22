"""Custom resources whose controller creates a Secret."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.products.fact import ProductFact


class SecretGenerator(ProductFact, frozen=True, kw_only=True):
    """A kind that stands for a Secret in its namespace.

    Attributes:
        group: Its API group.
        kind: Its kind.
        names: The fields that name the Secret. The first one that is set applies.
        requires: The values that other fields must have. An empty one means unset.
        is_owner: Whether the Secret is deleted with it.
        orphan_flag: The path of a field that keeps the Secret after all, if it is "true".
        recreates: Whether it creates the Secret once a namesake that it does not own is deleted.
    """

    group: str
    kind: str
    names: tuple[str, ...]
    requires: Mapping[str, tuple[str, ...]] = {}
    is_owner: bool = False
    orphan_flag: tuple[str, ...] = ()
    recreates: bool = True


SECRET_GENERATORS: Final = (
    SecretGenerator(
        source="external-secrets/external-secrets cc5bfbc22: pkg/controllers/externalsecret/",
        group="external-secrets.io",
        kind="ExternalSecret",
        names=("spec.target.name", "metadata.name"),
        requires={"spec.target.creationPolicy": ("", "Owner"), "spec.target.manifest.kind": ("",)},
        is_owner=True,
    ),
    SecretGenerator(
        source="cert-manager/cert-manager 2d0d7f7f7: internal/controller/certificates/policies/checks.go",
        group="cert-manager.io",
        kind="Certificate",
        names=("spec.secretName",),
    ),
    SecretGenerator(
        source="bitnami-labs/sealed-secrets v0.40.0: pkg/apis/sealedsecrets/v1alpha1/sealedsecret_expansion.go",
        group="bitnami.com",
        kind="SealedSecret",
        names=("metadata.name",),
        is_owner=True,
        orphan_flag=(
            "spec",
            "template",
            "metadata",
            "annotations",
            "sealedsecrets.bitnami.com/skip-set-owner-references",
        ),
        recreates=False,
    ),
)


def secret_generator(api_version: str, kind: str) -> SecretGenerator | None:
    """Return the row of a kind, if it has one."""
    group = api_version.rpartition("/")[0]
    return next((row for row in SECRET_GENERATORS if (row.group, row.kind) == (group, kind)), None)
