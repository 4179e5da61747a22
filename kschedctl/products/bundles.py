"""Custom resources that name a chart or a directory, from which a deploy tool renders manifests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.products.fact import ProductFact


class BundleKind(ProductFact, frozen=True, kw_only=True):
    """A kind that stands for other manifests. In its texts, `{a[b]}` is a field; the first text without gaps applies.

    Attributes:
        group: Its API group.
        kind: Its kind.
        commands: The command that renders it.
        signs: Sets of labels or annotations, any one of which shows that an object was rendered from it. A value
            that ends in a colon is a prefix.
        release_names: The value of `{release}`.
        namespaces: The value of `{namespace}`, which is where its namespaced objects go. Empty if they go anywhere.
        directory: The directory in the repository that holds its manifests.
        transforms: The fields that make its objects differ from those in that directory.
    """

    group: str
    kind: str
    commands: tuple[str, ...]
    signs: tuple[Mapping[str, str], ...] = ()
    release_names: tuple[str, ...] = ("{metadata[name]}",)
    namespaces: tuple[str, ...] = ()
    directory: str = ""
    transforms: tuple[str, ...] = ()


_HELM_SIGNS: Final = (
    {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "{release}"},
    {"heritage": "Helm", "release": "{release}"},
    {"meta.helm.sh/release-name": "{release}"},
)
BUNDLE_KINDS: Final = (
    BundleKind(
        source="fluxcd/helm-controller v1.6.3: api/v2/helmrelease_types.go",
        group="helm.toolkit.fluxcd.io",
        kind="HelmRelease",
        commands=(
            "helm template {release} CHART -n {namespace} -f VALUES",
            "helm template {release} CHART -f VALUES",
        ),
        signs=({"helm.toolkit.fluxcd.io/name": "{metadata[name]}"}, *_HELM_SIGNS),
        release_names=("{spec[releaseName]}", "{spec[targetNamespace]}-{metadata[name]}", "{metadata[name]}"),
        namespaces=("{spec[targetNamespace]}", "{metadata[namespace]}"),
    ),
    BundleKind(
        source="fluxcd/flux2 v2.9.4: cmd/flux/build_kustomization.go",
        group="kustomize.toolkit.fluxcd.io",
        kind="Kustomization",
        commands=(
            "flux build kustomization {release} -n {metadata[namespace]} --path {spec[path]} "
            "--kustomization-file FILE --dry-run",
            "flux build kustomization {release} --path {spec[path]} --kustomization-file FILE --dry-run",
            "flux build kustomization {release} --path . --kustomization-file FILE --dry-run",
        ),
        signs=({"kustomize.toolkit.fluxcd.io/name": "{metadata[name]}"},),
        directory="{spec[path]}",
        transforms=tuple(
            f"{{spec[{name}]}}"
            for name in ("patches", "components", "images", "postBuild", "targetNamespace", "namePrefix", "nameSuffix")
        ),
    ),
    BundleKind(
        source="argoproj/argo-cd v3.5.1: docs/user-guide/resource_tracking.md, docs/user-guide/helm.md",
        group="argoproj.io",
        kind="Application",
        commands=(
            "helm template {release} {spec[source][chart]} --repo {spec[source][repoURL]} "
            "--version {spec[source][targetRevision]} -n {spec[destination][namespace]} -f VALUES",
            "argocd app manifests {metadata[name]} --revision REVISION",
        ),
        signs=(
            {"argocd.argoproj.io/tracking-id": "{metadata[name]}:"},
            {"argocd.argoproj.io/tracking-id": "{metadata[namespace]}_{metadata[name]}:"},
            {"argocd.argoproj.io/instance": "{metadata[name]}"},
            {"app.kubernetes.io/instance": "{metadata[name]}"},
            *_HELM_SIGNS,
        ),
        release_names=("{spec[source][helm][releaseName]}", "{metadata[name]}"),
        directory="{spec[source][path]}",
        transforms=("{spec[source][helm]}", "{spec[source][kustomize]}", "{spec[source][plugin]}"),
    ),
    BundleKind(
        source="argoproj/argo-cd v3.5.1: cmd/argocd/commands/applicationset.go",
        group="argoproj.io",
        kind="ApplicationSet",
        commands=("argocd appset generate FILE -o yaml",),
    ),
)
_BY_GROUP_AND_KIND: Final = {(row.group, row.kind): row for row in BUNDLE_KINDS}


def bundle_kind(api_version: str, kind: str) -> BundleKind | None:
    """Return the row of a kind, if it has one."""
    return _BY_GROUP_AND_KIND.get((api_version.rpartition("/")[0], kind))
