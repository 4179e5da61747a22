"""How deploy tools order, replace and prune the objects of a release."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, IntEnum, auto
from typing import Final

from kschedctl.products.fact import ProductFact


class Phase(IntEnum):
    """The parts of a release, in order."""

    PRE = auto()
    MAIN = auto()
    POST = auto()


class Option(Enum):
    """What an annotation on an object asks its deploy tool to do."""

    KEEP = auto()
    """Do not prune it."""
    PRUNE_LAST = auto()
    """Prune it after the last wave of the main phase."""
    SKIP = auto()
    """Do not apply it."""
    CREATE_ONLY = auto()
    """Do not apply it if it exists."""
    RECREATE = auto()
    """Delete and create it in every release."""
    FORCE = auto()
    """Delete and create it if an immutable field changed."""


class DeployTool(ProductFact, frozen=True, kw_only=True):
    """A tool that applies rendered manifests.

    Attributes:
        name: Its name in reports.
        markers: The labels and annotations that it puts on the objects that it manages.
        hooks: By annotation, the phase of each event that is part of a release, and whether it needs an `install` or
            an `upgrade`. The first annotation that an object has applies. Empty if the tool has no hooks.
        weights: The annotations that order objects within a phase, by precedence.
        has_waves: Whether weights order all objects into waves, which start together and must become healthy.
            Otherwise they order hooks, which run one by one, and only those hold back the rest.
        options: For each option, the annotation and the comma-separated values that it must all have.
        ignores_case: Whether events and values are case-insensitive.
    """

    name: str
    markers: tuple[str, ...]
    hooks: Mapping[str, Mapping[str, tuple[Phase, str]]] = {}
    weights: tuple[str, ...] = ()
    has_waves: bool = False
    options: tuple[tuple[Option, str, str], ...] = ()
    ignores_case: bool = False

    @property
    def annotations(self) -> set[str]:
        """The annotations that it reads."""
        return {*self.hooks, *self.weights, *(annotation for _, annotation, _ in self.options)}


_HELM_HOOK: Final = "helm.sh/hook"
_HELM_WEIGHT: Final = "helm.sh/hook-weight"
_HELM_EVENTS: Final = {
    "pre-install": (Phase.PRE, "install"),
    "pre-upgrade": (Phase.PRE, "upgrade"),
    "post-install": (Phase.POST, "install"),
    "post-upgrade": (Phase.POST, "upgrade"),
}
_SYNC_OPTIONS: Final = "argocd.argoproj.io/sync-options"

HELM: Final = DeployTool(
    name="Helm",
    source="helm/helm: pkg/action/hooks.go, pkg/action/upgrade.go, pkg/kube/client.go",
    markers=("meta.helm.sh/release-name",),
    hooks={_HELM_HOOK: _HELM_EVENTS},
    weights=(_HELM_WEIGHT,),
    options=((Option.KEEP, "helm.sh/resource-policy", "keep"),),
    ignores_case=True,
)
DEPLOY_TOOLS: Final = (
    DeployTool(
        name="Argo CD",
        source="argoproj/gitops-engine: pkg/sync/sync_context.go, pkg/sync/hook, pkg/sync/syncwaves, pkg/health",
        markers=("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"),
        hooks={
            "argocd.argoproj.io/hook": {
                "PreSync": (Phase.PRE, ""),
                "Sync": (Phase.MAIN, ""),
                "PostSync": (Phase.POST, ""),
            },
            _HELM_HOOK: {event: (phase, "") for event, (phase, _) in _HELM_EVENTS.items()},
        },
        weights=("argocd.argoproj.io/sync-wave", _HELM_WEIGHT),
        has_waves=True,
        options=(
            (Option.KEEP, _SYNC_OPTIONS, "Prune=false"),
            (Option.PRUNE_LAST, _SYNC_OPTIONS, "PruneLast=true"),
            (Option.RECREATE, _SYNC_OPTIONS, "Force=true,Replace=true"),
            (Option.FORCE, _SYNC_OPTIONS, "Force=true"),
        ),
    ),
    DeployTool(
        name="Flux",
        source="fluxcd/kustomize-controller: internal/controller/kustomization_controller.go",
        markers=("kustomize.toolkit.fluxcd.io/name",),
        options=(
            (Option.KEEP, "kustomize.toolkit.fluxcd.io/prune", "disabled"),
            (Option.KEEP, "kustomize.toolkit.fluxcd.io/reconcile", "disabled"),
            (Option.SKIP, "kustomize.toolkit.fluxcd.io/reconcile", "disabled"),
            (Option.KEEP, "kustomize.toolkit.fluxcd.io/ssa", "ignore"),
            (Option.SKIP, "kustomize.toolkit.fluxcd.io/ssa", "ignore"),
            (Option.CREATE_ONLY, "kustomize.toolkit.fluxcd.io/ssa", "ifnotpresent"),
            (Option.FORCE, "kustomize.toolkit.fluxcd.io/force", "enabled"),
        ),
        ignores_case=True,
    ),
    HELM,
)
"""By precedence. Helm is last, because the others deploy charts too, and it is the default."""

DEPLOY_ANNOTATIONS: Final = frozenset(annotation for tool in DEPLOY_TOOLS for annotation in tool.annotations)
HOOK_ANNOTATIONS: Final = frozenset(annotation for tool in DEPLOY_TOOLS for annotation in tool.hooks)
KEEP_ANNOTATIONS: Final = frozenset(
    annotation for tool in DEPLOY_TOOLS for option, annotation, _ in tool.options if option is Option.KEEP
)
"""The tools read these from the live object, where `kubectl annotate` may have put them."""
