"""Say why an owner deletes objects, and how to make the same change without that."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.workloads.deletion import Deletion, Fate, Trigger

_CAUSES: Final = {
    Trigger.DROPS_OBJECT: "{} prunes what it no longer has",
    Trigger.SWITCHES_PRUNING: "this change also switches pruning for {}, which may sync by either setting",
    Trigger.DELETES_OWNER: "deleting {} deletes its objects",
    Trigger.REINSTALLS: "Flux uninstalls {} first, because its release gets another name, namespace or chart",
}
_NOT_GENERATED: Final = "{} deletes an Application that it no longer generates, with its objects"
_KEEP_IN_CHART: Final = "annotate the objects of {} with helm.sh/resource-policy: keep"
_PRESERVE: Final = "set syncPolicy.preserveResourcesOnDeletion: true on {}, and remove any finalizer from its template"
_BEFORE_DELETING: Final = {
    "Kustomization": "set prune: false on {}, and remove any deletionPolicy",
    "HelmRelease": "set suspend: true on {}",
    "Application": "remove the resources finalizer from {}",
    "ApplicationSet": _PRESERVE,
}
_BEFORE_MOVING: Final = {
    "Kustomization": "set prune: false on {}",
    "HelmRelease": _KEEP_IN_CHART,
    "Application": "annotate the objects that leave {} with argocd.argoproj.io/sync-options: Prune=false",
    "ApplicationSet": _PRESERVE,
}


def what_happens(deletion: Deletion) -> str:
    """Return a clause on how a deletion starts."""
    is_generated = deletion.trigger is Trigger.DROPS_OBJECT and deletion.owner.kind == "ApplicationSet"
    cause = (_NOT_GENERATED if is_generated else _CAUSES[deletion.trigger]).format(deletion.owner.in_words)
    may_be_adopted = deletion.fate is Fate.RACE and deletion.trigger is not Trigger.SWITCHES_PRUNING
    return f"{cause}, unless a new owner adopts them first" if may_be_adopted else cause


def safe_way(deletion: Deletion) -> str:
    """Return the step that has to be deployed before the change."""
    match deletion.trigger:
        case Trigger.SWITCHES_PRUNING:
            step = "switch pruning for {}"
        case Trigger.REINSTALLS:
            step = _KEEP_IN_CHART
        case Trigger.DELETES_OWNER:
            step = _BEFORE_DELETING[deletion.owner.kind]
        case Trigger.DROPS_OBJECT:
            step = _BEFORE_MOVING[deletion.owner.kind]
    return f"In an earlier change, {step.format(deletion.owner.in_words)}"
