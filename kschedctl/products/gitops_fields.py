"""Every field in the specs of Flux's and Argo CD's resources, by what `render` does with it."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from kschedctl.products.fact import ProductFact


class SpecFields(ProductFact, frozen=True, kw_only=True):
    """The fields of one object in a schema. Names are separated by spaces.

    Attributes:
        handled: The renderer or the gate reads them.
        no_effect: They decide when and how a sync runs, and whether it prunes, but not what it applies.
        unsupported: They change what is applied in a way that is not imitated.
        required: The API server rejects an object without them.
        choices: The supported values of some fields.
        children: The fields of nested objects, or of a list's items. Other values are not inspected.
    """

    handled: str = ""
    no_effect: str = ""
    unsupported: str = ""
    required: str = ""
    choices: Mapping[str, str] = {}
    children: Mapping[str, SpecFields] = {}


class ControllerDefault(ProductFact, frozen=True, kw_only=True):
    """A behavior that a Flux controller has since some version, unless a feature gate decides.

    `since` is the controller's version, and `flux_since` the minor release of Flux that includes it.
    """

    controller: str
    since: tuple[int, ...]
    flux_since: tuple[int, ...] = ()
    enabled_by: str = ""
    disabled_by: str = ""


_kustomize = partial(SpecFields, source="fluxcd/kustomize-controller v1.10.3: config/crd/bases")
_helm = partial(SpecFields, source="fluxcd/helm-controller v1.7.3: config/crd/bases")
_source = partial(SpecFields, source="fluxcd/source-controller v1.10.3: config/crd/bases")
_argo = partial(SpecFields, source="argoproj/argo-cd v3.6.7: manifests/crds")

_NAME: Final = _kustomize(no_effect="name")
_METADATA: Final = _kustomize(handled="annotations labels")
_REFERENCE: Final = _kustomize(handled="kind name namespace", no_effect="apiVersion", required="kind name")
_TARGET: Final = _kustomize(handled="annotationSelector group kind labelSelector name namespace version")
_IGNORE: Final = _kustomize(handled="paths target", children={"target": _TARGET})
_EDITS: Final = {
    "images": _kustomize(handled="digest name newName newTag", required="name"),
    "patches": _kustomize(handled="patch target", required="patch", children={"target": _TARGET}),
}
_FLUX_COMMON: Final = {
    "commonMetadata": _METADATA,
    "dependsOn": _kustomize(handled="name namespace readyExpr", required="name"),
    "healthCheckExprs": _kustomize(no_effect="apiVersion current failed inProgress kind"),
    "kubeConfig": _kustomize(
        handled="configMapRef secretRef",
        children={"configMapRef": _NAME, "secretRef": _kustomize(no_effect="key name")},
    ),
}
_KUSTOMIZATION: Final = _kustomize(
    handled="buildMetadata commonMetadata components decryption dependsOn force healthChecks ignore "
    "ignoreMissingComponents images kubeConfig namePrefix nameSuffix patches path postBuild prune sourceRef suspend "
    "targetNamespace wait deletionPolicy",
    no_effect="healthCheckExprs interval retryInterval serviceAccountName timeout",
    required="interval prune sourceRef",
    children={
        **_FLUX_COMMON,
        **_EDITS,
        "decryption": _kustomize(
            handled="provider",
            no_effect="secretRef serviceAccountName",
            choices={"provider": "sops"},
            children={"secretRef": _NAME},
        ),
        "healthChecks": _REFERENCE,
        "ignore": _IGNORE,
        "postBuild": _kustomize(
            handled="substitute substituteFrom substituteStrategy",
            choices={"substituteStrategy": "WithVariables Always"},
            children={
                "substituteFrom": _kustomize(
                    handled="kind name optional", required="kind name", choices={"kind": "ConfigMap Secret"}
                )
            },
        ),
        "sourceRef": _REFERENCE,
    },
)

HELM_CHART_FIELDS: Final = ("chart", "ignoreMissingValuesFiles", "sourceRef", "valuesFiles", "version")
"""The fields of a HelmRelease's `spec.chart.spec` that the kind OCIRepository must not have."""
_CHART: Final = _helm(
    handled=f"{' '.join(HELM_CHART_FIELDS)} ref suspend url",
    no_effect="certSecretRef insecure interval layerSelector provider proxySecretRef reconcileStrategy secretRef "
    "serviceAccountName timeout verify",
    unsupported="ignore",
    children={
        **dict.fromkeys(("certSecretRef", "proxySecretRef", "secretRef"), _NAME),
        "layerSelector": _helm(no_effect="mediaType operation"),
        "ref": _helm(handled="digest semver semverFilter tag"),
        "sourceRef": _REFERENCE,
        "verify": _helm(
            no_effect="matchOIDCIdentity provider secretRef trustedRootSecretRef",
            children={
                "matchOIDCIdentity": _helm(no_effect="issuer subject"),
                "secretRef": _NAME,
                "trustedRootSecretRef": _NAME,
            },
        ),
    },
)
_ACTION_SETTINGS: Final = "crds disableOpenAPIValidation remediation strategy"
_WAIT_SETTINGS: Final = "disableWait disableWaitForJobs timeout"
_RETRIES: Final = "ignoreTestFailures remediateLastFailure retries"
_STRATEGY: Final = _helm(no_effect="name retryInterval")
_HELM_RELEASE: Final = _helm(
    handled="chart chartRef commonMetadata dependsOn install kubeConfig postRenderStrategy postRenderers releaseName "
    "storageNamespace suspend targetNamespace test timeout upgrade values valuesFrom waitStrategy",
    no_effect="driftDetection healthCheckExprs interval maxHistory persistentClient rollback serviceAccountName "
    "uninstall",
    required="interval",
    choices={"postRenderStrategy": "combined nohooks separate"},
    children={
        **_FLUX_COMMON,
        "chart": _helm(
            handled="kind spec",
            no_effect="metadata",
            required="spec",
            choices={"kind": "HelmChart OCIRepository"},
            children={"metadata": _METADATA, "spec": _CHART},
        ),
        "chartRef": _REFERENCE,
        "driftDetection": _helm(no_effect="ignore mode", children={"ignore": _IGNORE}),
        "install": _helm(
            handled=f"{_WAIT_SETTINGS} createNamespace disableHooks disableSchemaValidation serverSideApply",
            no_effect=f"{_ACTION_SETTINGS} replace skipCRDs",
            unsupported="disableTakeOwnership",
            children={"remediation": _helm(no_effect=_RETRIES), "strategy": _STRATEGY},
        ),
        "postRenderers": _helm(
            handled="kustomize", children={"kustomize": _helm(handled="images patches", children=_EDITS)}
        ),
        "rollback": _helm(
            no_effect="cleanupOnFail disableHooks disableWait disableWaitForJobs force recreate serverSideApply "
            "timeout"
        ),
        "test": _helm(
            handled="enable ignoreFailures",
            no_effect="filters timeout",
            children={"filters": _helm(no_effect="exclude name")},
        ),
        "uninstall": _helm(no_effect="deletionPropagation disableHooks disableWait keepHistory timeout"),
        "upgrade": _helm(
            handled=f"{_WAIT_SETTINGS} disableHooks disableSchemaValidation serverSideApply",
            no_effect=f"{_ACTION_SETTINGS} chartNameChangeStrategy cleanupOnFail",
            unsupported="disableTakeOwnership force preserveValues",
            children={"remediation": _helm(no_effect=f"{_RETRIES} strategy"), "strategy": _STRATEGY},
        ),
        "valuesFrom": _helm(
            handled="kind literal name optional targetPath valuesKey",
            required="kind name",
            choices={"kind": "ConfigMap Secret"},
        ),
        "waitStrategy": _NAME,
    },
)
_GIT_REPOSITORY: Final = _source(
    handled="ignore ref suspend url",
    no_effect="interval provider proxySecretRef secretRef serviceAccountName timeout verify",
    unsupported="include recurseSubmodules sparseCheckout",
    children={
        "ref": _source(handled="branch commit name tag", unsupported="semver"),
        "proxySecretRef": _NAME,
        "secretRef": _NAME,
        "verify": _source(no_effect="mode secretRef", children={"secretRef": _NAME}),
    },
)

_ARGO_SOURCE: Final = _argo(
    handled="chart directory helm kustomize path ref repoURL targetRevision",
    no_effect="name",
    unsupported="plugin tagPrefix",
    required="repoURL",
    children={
        "directory": _argo(handled="exclude include recurse", unsupported="disableExtensionFilter jsonnet"),
        "helm": _argo(
            handled="apiVersions fileParameters ignoreMissingValueFiles kubeVersion namespace parameters releaseName "
            "skipCrds skipSchemaValidation valueFiles values valuesObject",
            no_effect="passCredentials skipTests version",
            children={
                "fileParameters": _argo(handled="name path"),
                "parameters": _argo(handled="forceString name value"),
            },
        ),
        "kustomize": _argo(
            handled="commonAnnotations commonAnnotationsEnvsubst commonLabels components ignoreMissingComponents "
            "images labelIncludeTemplates labelWithoutSelector namePrefix nameSuffix namespace patches replicas "
            "forceCommonAnnotations forceCommonLabels",
            unsupported="apiVersions kubeVersion version",
            children={
                "patches": _argo(handled="options patch path target", children={"target": _TARGET}),
                "replicas": _argo(handled="count name", required="count name"),
            },
        ),
    },
)
_APPLICATION: Final = _argo(
    handled="destination ignoreDifferences project source sources syncPolicy",
    no_effect="info revisionHistoryLimit",
    unsupported="sourceHydrator",
    required="destination project",
    children={
        "destination": _argo(handled="name namespace server"),
        "ignoreDifferences": _argo(
            handled="group jqPathExpressions jsonPointers kind managedFieldsManagers name namespace"
        ),
        "info": _argo(no_effect="name value"),
        "source": _ARGO_SOURCE,
        "sources": _ARGO_SOURCE,
        "syncPolicy": _argo(
            handled="managedNamespaceMetadata syncOptions",
            no_effect="automated retry",
            children={
                "automated": _argo(no_effect="allowEmpty enabled prune selfHeal"),
                "managedNamespaceMetadata": _METADATA,
                "retry": _argo(
                    no_effect="backoff limit refresh",
                    children={"backoff": _argo(no_effect="duration factor maxDuration")},
                ),
            },
        ),
    },
)

_EXPRESSIONS: Final = {"matchExpressions": _argo(handled="key operator values")}
_SELECTOR: Final = _argo(handled="matchExpressions matchLabels", children=_EXPRESSIONS)
_PATHS: Final = _argo(handled="exclude path")
# The spec of a template is checked in the Applications that it generates.
_TEMPLATE: Final = _argo(
    handled="metadata spec", children={"metadata": _argo(handled="annotations finalizers labels name namespace")}
)


def _generator(max_depth: int) -> SpecFields:
    """Return the fields of a generator, in which `matrix` and `merge` may nest this deep."""
    children = {
        "clusters": _argo(
            handled="selector template values",
            unsupported="flatList",
            children={"selector": _SELECTOR, "template": _TEMPLATE},
        ),
        "git": _argo(
            handled="directories files pathParamPrefix repoURL revision template values",
            no_effect="requeueAfterSeconds",
            children={"directories": _PATHS, "files": _PATHS, "template": _TEMPLATE},
        ),
        "list": _argo(handled="elements elementsYaml template", children={"template": _TEMPLATE}),
        "selector": _SELECTOR,
    }
    if max_depth:
        nested = {"generators": _generator(max_depth - 1), "template": _TEMPLATE}
        children["matrix"] = _argo(handled="generators template", children=nested)
        children["merge"] = _argo(handled="generators mergeKeys template", children=nested)
    unsupported = "clusterDecisionResource oci plugin pullRequest scmProvider"
    return _argo(handled=" ".join(children), unsupported=unsupported, children=children)


_APPLICATION_SET: Final = _argo(
    handled="generators goTemplate goTemplateOptions syncPolicy template templatePatch",
    no_effect="applyNestedSelectors preservedFields strategy",
    unsupported="ignoreApplicationDifferences",
    required="generators template",
    children={
        "generators": _generator(2),
        "preservedFields": _METADATA,
        "strategy": _argo(
            no_effect="deletionOrder rollingSync type",
            children={
                "rollingSync": _argo(
                    no_effect="steps",
                    children={"steps": _argo(no_effect="matchExpressions maxUpdate", children=_EXPRESSIONS)},
                )
            },
        ),
        "syncPolicy": _argo(
            handled="applicationsSync preserveResourcesOnDeletion", choices={"applicationsSync": "sync create-update"}
        ),
        "template": _TEMPLATE,
    },
)

SPEC_FIELDS: Final = {
    "Kustomization": _KUSTOMIZATION,
    "HelmRelease": _HELM_RELEASE,
    "HelmChart": _CHART,
    "GitRepository": _GIT_REPOSITORY,
    "Application": _APPLICATION,
    "ApplicationSet": _APPLICATION_SET,
}

STRICT_SUBSTITUTION: Final = ControllerDefault(
    source="fluxcd/kustomize-controller v1.10.3: CHANGELOG.md, internal/features/features.go",
    controller="kustomize-controller",
    since=(1, 9),
    flux_since=(2, 9),
    enabled_by="StrictPostBuildSubstitutions=true",
    disabled_by="StrictPostBuildSubstitutions=false",
)
MERGED_IMAGES: Final = ControllerDefault(
    source="fluxcd/kustomize-controller v1.10.3: CHANGELOG.md",
    controller="kustomize-controller",
    since=(1, 9, 4),
    flux_since=(2, 9),
)
POST_RENDERED_HOOKS: Final = ControllerDefault(
    source="fluxcd/helm-controller v1.7.3: CHANGELOG.md, internal/action",
    controller="helm-controller",
    since=(1, 6),
    flux_since=(2, 9),
    disabled_by="UseHelm3Defaults=true",
)
INLINE_OCI_SOURCES: Final = ControllerDefault(
    source="fluxcd/helm-controller v1.7.3: CHANGELOG.md, api/v2/helmrelease_types.go",
    controller="helm-controller",
    since=(1, 7),
    flux_since=(2, 10),
)
_helm_removal = partial(
    ControllerDefault, source="fluxcd/helm-controller v1.7.3: CHANGELOG.md", controller="helm-controller"
)
_kustomize_removal = partial(
    ControllerDefault, source="fluxcd/flux2 issues 5474 and 5711", controller="kustomize-controller"
)
REMOVED_FLUX_VERSIONS: Final = {
    "kustomize.toolkit.fluxcd.io/v1beta1": _kustomize_removal(since=(1, 7), flux_since=(2, 7)),
    "kustomize.toolkit.fluxcd.io/v1beta2": _kustomize_removal(since=(1, 8), flux_since=(2, 8)),
    "helm.toolkit.fluxcd.io/v2beta1": _helm_removal(since=(1, 4), flux_since=(2, 7)),
    "helm.toolkit.fluxcd.io/v2beta2": _helm_removal(since=(1, 5), flux_since=(2, 8)),
}
