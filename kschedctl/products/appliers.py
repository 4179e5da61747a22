"""How each deploy tool sends a manifest to the API server: as a client-side or as a server-side apply."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.products.controller_flags import EARLY_OVERRIDE_FLAG, OVERRIDE_MANAGER_FLAG, ControllerFlag
from kschedctl.products.fact import ProductFact


class ApplySetting(ProductFact, frozen=True, kw_only=True):
    """The field of a resource, such as an Application, that chooses the kind of apply for all its objects.

    Attributes:
        kind: The kind of the resource.
        name_key: The label or annotation in which an object names the resource, up to any colon.
        namespace_key: The label in which an object names the resource's namespace, if there is one.
        path: The field, which holds one value or a list of them.
        install_path: The field that decides instead while none of the objects exists, if there is one.
        choices: For each value, by precedence, whether it means a server-side apply.
        default: The same for a resource without such a value. None if the tool's version or history decides.
        annotation: The annotation in which a single object can list those values too.
        replacing_value: The value with which the objects overwrite the live ones, if there is one.
        force_path: The field with which a client-side apply does so, if there is one.
    """

    kind: str
    name_key: str
    namespace_key: str = ""
    path: str
    install_path: str = ""
    choices: Mapping[str | bool, bool]
    default: bool | None = None
    annotation: str = ""
    replacing_value: str = ""
    force_path: str = ""


class Applier(ProductFact, frozen=True, kw_only=True):
    """A program that applies manifests.

    Attributes:
        name: Its name in reports.
        manager: Its name in `metadata.managedFields`.
        client_side_manager: Its name there after a client-side apply, if that is another one.
        creation_manager: Its name there after it has created an object without applying it, if that is another one.
        markers: The labels and annotations that show that it applies an object.
        is_server_side: How it applies if nothing else shows that. None if both kinds of apply are common.
        force_flag: The flag without which it does not overwrite another manager's fields. Empty if it always does.
        adopted_managers: How the names of the managers start whose fields its server-side apply takes over.
        adoption_flag: The flag with which its controller names further ones.
        early_adoption_flag: The same for those that it takes over before its dry run, by their whole names.
        no_adoption_mark: The label or annotation, and its value in lower case, with which it takes over none.
        dry_runs_first: Whether an object must pass a dry run before it takes over those fields.
        replaces: Whether it always overwrites the live object.
        reconciles: Whether it is a controller, which applies an object again for as long as it tracks it.
        reads_last_applied: Whether its client-side apply takes the previous manifest from kubectl's annotation.
        stores_manifest: Whether it takes that from a Helm release instead, and patches a custom resource two-way.
        drops_unknown_fields: Whether it removes the unknown fields of built-in kinds before it applies them.
        validates_fields: Whether its client-side apply rejects unknown fields by default.
        refuses_repeated_keys: Whether it reads manifests with Kustomize, which refuses a repeated YAML key.
        recreation_annotation: The annotation with which it recreates an object only if an immutable field changes.
        setting: Where users choose the kind of apply.
    """

    name: str
    manager: str
    client_side_manager: str = ""
    creation_manager: str = ""
    markers: tuple[str, ...] = ()
    is_server_side: bool | None = None
    force_flag: str = ""
    adopted_managers: tuple[str, ...] = ()
    adoption_flag: ControllerFlag | None = None
    early_adoption_flag: ControllerFlag | None = None
    no_adoption_mark: tuple[str, str] | None = None
    dry_runs_first: bool = False
    replaces: bool = False
    reconciles: bool = False
    reads_last_applied: bool = False
    stores_manifest: bool = False
    drops_unknown_fields: bool = False
    validates_fields: bool = False
    refuses_repeated_keys: bool = False
    recreation_annotation: str = ""
    setting: ApplySetting | None = None


class PruningMark(ProductFact, frozen=True, kw_only=True):
    """A label by which a tool that applies with kubectl finds the objects to prune."""

    label: str


_HELM_CONTROLLER: Final = "fluxcd/helm-controller v1.7.3: internal/action/install.go, upgrade.go"
_ARGO_CD: Final = "argoproj/argo-cd v3.6.7: gitops-engine/pkg/sync/sync_context.go"

HELM_CLI: Final = Applier(
    name="Helm",
    source="helm/helm v4.2.0: pkg/kube/client.go. An upgrade keeps the kind of apply of the previous revision.",
    manager="helm",
    markers=("meta.helm.sh/release-name",),
    force_flag="--force-conflicts",
    stores_manifest=True,
)
KUBECTL: Final = Applier(
    name="kubectl",
    source="kubernetes/kubectl v0.34.3: pkg/cmd/apply/apply.go",
    manager="kubectl",
    client_side_manager="kubectl-client-side-apply",
    creation_manager="kubectl-create",
    is_server_side=False,
    force_flag="--force-conflicts",
    reads_last_applied=True,
    validates_fields=True,
)
KUBECTL_REPLACE: Final = Applier(
    name="kubectl replace",
    source="kubernetes/kubectl v0.34.3: pkg/cmd/replace/replace.go",
    manager="kubectl-replace",
    is_server_side=False,
    replaces=True,
    validates_fields=True,
)
KUBECTL_COMMANDS: Final = (KUBECTL, KUBECTL_REPLACE)
"""People run them on the objects of every tool. They leave no mark on an object, and prune nothing."""
APPLIERS: Final = (
    Applier(
        name="Flux",
        source=_HELM_CONTROLLER,
        manager="helm-controller",
        markers=("helm.toolkit.fluxcd.io/name",),
        reconciles=True,
        stores_manifest=True,
        refuses_repeated_keys=True,
        setting=ApplySetting(
            source=_HELM_CONTROLLER,
            kind="HelmRelease",
            name_key="helm.toolkit.fluxcd.io/name",
            namespace_key="helm.toolkit.fluxcd.io/namespace",
            path="spec.upgrade.serverSideApply",
            install_path="spec.install.serverSideApply",
            force_path="spec.upgrade.force",
            choices={"enabled": True, "disabled": False, True: True, False: False},
        ),
    ),
    Applier(
        name="Flux",
        source="fluxcd/kustomize-controller v1.10.3: internal/controller/kustomization_controller.go; "
        "fluxcd/pkg: ssa/manager_apply.go (ApplyAll)",
        manager="kustomize-controller",
        markers=("kustomize.toolkit.fluxcd.io/name",),
        is_server_side=True,
        adopted_managers=("kubectl", "before-first-apply"),
        adoption_flag=OVERRIDE_MANAGER_FLAG,
        early_adoption_flag=EARLY_OVERRIDE_FLAG,
        no_adoption_mark=("kustomize.toolkit.fluxcd.io/ssa", "merge"),
        dry_runs_first=True,
        reconciles=True,
        drops_unknown_fields=True,
        refuses_repeated_keys=True,
        recreation_annotation="kustomize.toolkit.fluxcd.io/force: enabled",
    ),
    Applier(
        name="Argo CD",
        source=_ARGO_CD,
        manager="argocd-controller",
        markers=("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"),
        adopted_managers=("kubectl-client-side-apply",),
        reconciles=True,
        reads_last_applied=True,
        setting=ApplySetting(
            source=_ARGO_CD,
            kind="Application",
            name_key="argocd.argoproj.io/tracking-id",
            path="spec.syncPolicy.syncOptions",
            choices={"Replace=true": False, "ServerSideApply=false": False, "ServerSideApply=true": True},
            default=False,
            annotation="argocd.argoproj.io/sync-options",
            replacing_value="Replace=true",
        ),
    ),
    HELM_CLI,
    *KUBECTL_COMMANDS,
)
"""By precedence, if no time shows the latest: a controller takes over from Helm, and both from kubectl."""
PRUNING_MARKS: Final = (
    PruningMark(
        source="kubernetes/kubectl v0.34.3: pkg/cmd/apply/applyset.go", label="applyset.kubernetes.io/part-of"
    ),
)


def applier_of(manager: str) -> Applier | None:
    """Return the tool with a name in `managedFields`, if it is known."""
    return next((applier for applier in APPLIERS if applier.manager == manager), None)
